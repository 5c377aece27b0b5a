//! Checks for file systems and kernels on which bbolt is known to fail or to lose data.

use crate::durable::{Volume, parse_linux_version};
use crate::report::{Finding, FindingId, Severity};

const NETWORK_RISK: &str = "where locking and fsync depend on the file server and the mount \
                            options. Two servers could open the same database, and committed \
                            entries could be lost";

/// Reports a volume whose file system is unsuitable for a database.
pub(super) fn check_type(volume: &Volume) -> Option<Finding> {
    let file_system = volume.file_system.as_deref()?;
    let (severity, risk) = known_risk(file_system)?;
    let message = format!("the file system is {file_system}, {risk}");
    let hint = "store the state on a dedicated ext4 or XFS volume on a local disk or block device";
    Some(Finding::with_severity(FindingId::UnsuitableFileSystem, severity, message).hint(hint))
}

/// Returns the severity and the description of a file system's known risk.
fn known_risk(file_system: &str) -> Option<(Severity, &'static str)> {
    let risk = match file_system {
        // bbolt #102, boltdb #459, #592
        "9p" | "vboxsf" | "prl_fs" | "fuse.vmhgfs-fuse" | "jffs2" => {
            "where bbolt's memory mapping fails with \"invalid argument\" or returns stale data"
        }
        // docker/for-mac #6690, #7494
        "virtiofs" | "fakeowner" | "fuse.grpcfuse" | "fuse.osxfs" | "osxfs" => {
            "which shares files between a virtual machine and its host, and is known to return \
             stale data"
        }
        // bbolt #257, boltdb #690
        "nfs" | "nfs4" | "cifs" | "smb3" | "smbfs" | "afs" | "ncpfs" | "ceph" => NETWORK_RISK,
        "tmpfs" | "ramfs" => {
            let risk = "which is held in memory, so the server loses its votes and entries when \
                        the host restarts";
            return Some((Severity::Error, risk));
        }
        // Unlike memory, an overlay survives a reboot, and can be a host's permanent root.
        "overlay" | "aufs" => {
            "which is a container's writable layer, so the server loses its votes and entries when \
             the container is removed"
        }
        _ if file_system.starts_with("fuse.") => return Some((Severity::Note, NETWORK_RISK)),
        _ => return None,
    };
    Some((Severity::Warning, risk))
}

/// Reports an ext4 volume that may use `fast_commit` on a kernel where that loses flushed data.
pub(super) fn check_fast_commit(volume: &Volume, kernel: &str) -> Option<Finding> {
    if volume.file_system.as_deref() != Some("ext4") || !has_fast_commit_bug(kernel) {
        return None;
    }
    let (severity, status) = match volume.has_fast_commits {
        Some(false) => return None,
        Some(true) => (Severity::Warning, "This volume has fast_commit enabled"),
        None => (
            Severity::Note,
            "Run `tune2fs -l` to see whether this volume has fast_commit enabled",
        ),
    };
    let message = format!(
        "Linux {kernel} can lose flushed data in a power failure if ext4 uses fast_commit, unless \
         your distribution has backported the fix. {status}"
    );
    let hint =
        "update the kernel to 5.10.94, 5.15.27, 5.17 or later, or disable fast_commit with tune2fs";
    Some(Finding::with_severity(FindingId::UnsafeKernel, severity, message).hint(hint))
}

/// Returns whether the kernel has the bug. Linux 5.10 introduced `fast_commit`, and 5.10.94,
/// 5.15.27 and 5.17 fixed it. (bbolt README, Known Issues; bbolt #562)
fn has_fast_commit_bug(kernel: &str) -> bool {
    match parse_linux_version(kernel) {
        Some((5, 10, patch)) => patch < 94,
        Some((5, 15, patch)) => patch < 27,
        Some((5, 11..=14 | 16, _)) => true,
        _ => false,
    }
}
