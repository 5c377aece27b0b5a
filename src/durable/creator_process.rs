//! Identifies the process that created a stage, and decides whether it may still be running.
//!
//! Acquiring the lock on a directory proves that its previous holder has exited only if both
//! processes see the same locks. On NFS and FUSE, a directory lock is local to one mount on one
//! host, and the exporting server does not see the locks of its clients. (Linux fs/nfs/dir.c
//! nfs_dir_operations and fs/fuse/dir.c fuse_dir_operations have no flock)
//!
//! A stage therefore has its creator in its name, from the moment it exists:
//!
//! ```text
//! .op-conductor-init~new-3fg0q1vk2m7d.seq-1.4242.7f3a9c0e.fe01.disk
//!                        random       host  pid  boot id  device, file system kind
//! ```
//!
//! If we cannot see the creator's locks, its stage is neither removed nor recovered until it has
//! been idle for a long time.
//!
//! The partial files of a backup are thus deleted by the same host's next backup, or by another
//! host's after 12 hours.

use std::ffi::OsStr;
use std::time::Duration;
use std::{fmt, io};

use rustix::system::uname;

use super::directory::Directory;
use super::names::utc_now;
use crate::bolt::is_local_file_system;

/// The idle time after which an uncommitted stage counts as abandoned. It is shorter than a day, so
/// that a daily backup removes what the previous one left.
pub(super) const STAGING_IDLE_TIMEOUT: Duration = Duration::from_secs(12 * 60 * 60);
/// The idle time after which a committed stage counts as interrupted. Only renames remain by then.
pub(super) const SWAP_IDLE_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// The maximum number of characters of the host name in a stage's name.
const MAX_HOST_LEN: usize = 64;
/// The number of digits of the boot id in a stage's name.
const BOOT_ID_LEN: usize = 8;
/// The maximum depth of the directories that are searched for recent changes.
const MAX_DEPTH: u32 = 8;

/// A process that creates stages. `Display` formats it as the suffix of a stage's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CreatorProcess {
    /// The name of the host or container.
    pub(super) host: String,
    /// The process id on that host.
    pub(super) pid: u32,
    /// The first digits of the kernel's boot id, if the kernel has one.
    boot_id: Option<String>,
    /// The device number of the mount through which the process accesses the stage.
    device: u64,
    /// Whether that file system is local, so that only one kernel uses it at a time.
    is_local: bool,
}

impl CreatorProcess {
    /// Describes the current process as the creator of a stage in `directory`.
    pub(super) fn current(directory: &Directory) -> io::Result<CreatorProcess> {
        let boot_id = read_boot_id();
        let host = sanitized_host_name();
        let pid = std::process::id();
        let device = directory.id()?.device;
        let is_local = is_local_file_system(directory)?;
        Ok(CreatorProcess {
            host,
            pid,
            boot_id,
            device,
            is_local,
        })
    }

    /// Parses the creator from a stage's name. Releases up to 0.2.0 did not record one.
    pub(super) fn from_stage_name(name: &OsStr) -> Option<CreatorProcess> {
        let mut fields = name.to_str()?.split('.').rev();
        let is_local = match fields.next()? {
            "disk" => true,
            "shared" => false,
            _ => return None,
        };
        let device = u64::from_str_radix(fields.next()?, 16).ok()?;
        let boot_id = match fields.next()? {
            "" => None,
            id => Some(id.to_owned()),
        };
        let pid = fields.next()?.parse().ok()?;
        let host = fields.next()?.to_owned();
        Some(CreatorProcess {
            host,
            pid,
            boot_id,
            device,
            is_local,
        })
    }

    /// Returns whether both processes see the same locks, because they use the same mounted file
    /// system under the same kernel.
    fn shares_locks_with(&self, other: &CreatorProcess) -> bool {
        // Without boot ids, only a local file system rules out a second kernel.
        let is_kernel_identifiable = self.boot_id.is_some() || (self.is_local && other.is_local);
        is_kernel_identifiable && self.boot_id == other.boot_id && self.device == other.device
    }

    /// Returns whether this process ran under a kernel that has since stopped. That is certain if
    /// `current` accesses the same local disk under a different boot id.
    fn is_from_earlier_boot(&self, current: &CreatorProcess) -> bool {
        self.is_local && current.is_local && self.boot_id != current.boot_id
    }
}

impl fmt::Display for CreatorProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let boot_id = self.boot_id.as_deref().unwrap_or_default();
        let kind = if self.is_local { "disk" } else { "shared" };
        write!(
            f,
            "{}.{}.{boot_id}.{:x}.{kind}",
            self.host, self.pid, self.device
        )
    }
}

/// Returns the first digits of the boot id, which only Linux provides.
fn read_boot_id() -> Option<String> {
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    boot_id.get(..BOOT_ID_LEN).map(str::to_owned)
}

/// Returns the truncated host name, with a hyphen for each character that is not alphanumeric.
fn sanitized_host_name() -> String {
    uname()
        .nodename()
        .to_string_lossy()
        .chars()
        .take(MAX_HOST_LEN)
        .map(|character| {
            if character.is_ascii_alphanumeric() {
                character
            } else {
                '-'
            }
        })
        .collect()
}

/// Returns whether the creator of `stage` may still be running.
///
/// The `current` process must hold the lock that a running creator would hold.
pub(super) fn may_be_in_use(
    stage: &Directory,
    current: &CreatorProcess,
    idle_timeout: Duration,
) -> io::Result<bool> {
    // A creator that shares our locks would still hold its lock if it were running.
    let has_creator_exited = match CreatorProcess::from_stage_name(stage.name()) {
        Some(creator) => {
            creator.shares_locks_with(current) || creator.is_from_earlier_boot(current)
        }
        // The name has no creator, so only a local file system rules out another host.
        None => current.is_local,
    };
    Ok(!has_creator_exited && !is_idle(stage, idle_timeout)?)
}

/// Returns whether nothing in `stage` was modified during the last `idle_timeout`. This compares
/// the file system's timestamps with the local clock.
fn is_idle(stage: &Directory, idle_timeout: Duration) -> io::Result<bool> {
    let modified_secs = latest_mtime_secs(stage, MAX_DEPTH)?;
    let idle_secs = utc_now().as_second().saturating_sub(modified_secs);
    Ok(idle_secs > i64::try_from(idle_timeout.as_secs()).unwrap_or(i64::MAX))
}

/// Returns the latest modification time in a directory tree, in seconds since the Unix epoch.
#[allow(
    clippy::unnecessary_cast,
    reason = "the field type differs between platforms"
)]
fn latest_mtime_secs(directory: &Directory, remaining_depth: u32) -> io::Result<i64> {
    let mut latest = directory.stat()?.st_mtime as i64;
    for (name, _) in directory.entries()? {
        let Some(stat) = directory.lstat(&name)? else {
            continue;
        };
        latest = latest.max(stat.st_mtime as i64);
        if remaining_depth > 0
            && let Ok(subdir) = directory.child(&name)
        {
            latest = latest.max(latest_mtime_secs(&subdir, remaining_depth - 1)?);
        }
    }
    Ok(latest)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::time::SystemTime;

    use super::*;

    /// Returns a process that uses a local disk.
    fn on_local_disk(boot_id: Option<&str>, device: u64) -> CreatorProcess {
        CreatorProcess {
            host: "seq-1".to_owned(),
            pid: 42,
            boot_id: boot_id.map(str::to_owned),
            device,
            is_local: true,
        }
    }

    /// Returns a process that uses a network mount.
    fn on_network(boot_id: Option<&str>, device: u64) -> CreatorProcess {
        CreatorProcess {
            is_local: false,
            ..on_local_disk(boot_id, device)
        }
    }

    fn create_stage(parent: &Path, creator: &CreatorProcess) -> Directory {
        let path = parent.join(format!("x.{creator}"));
        fs::create_dir(&path).unwrap();
        Directory::open(&path).unwrap()
    }

    /// Sets the modification time of `path` to well before the idle timeout.
    fn backdate(path: &Path) {
        let modified = SystemTime::now() - STAGING_IDLE_TIMEOUT * 2;
        fs::File::open(path)
            .unwrap()
            .set_modified(modified)
            .unwrap();
    }

    #[test]
    fn creator_round_trips_through_stage_name() {
        for creator in [on_local_disk(Some("7f3a9c0e"), 0xfe01), on_network(None, 0)] {
            let name = format!(".op-conductor-init-x7rq2w.{creator}");
            assert_eq!(
                CreatorProcess::from_stage_name(name.as_ref()),
                Some(creator)
            );
        }
        for legacy_name in [
            ".op-conductor-init-x7Rq2w",
            ".op-conductor-init~new-raft-backup-20260131-235959.tar.zst",
        ] {
            assert_eq!(CreatorProcess::from_stage_name(legacy_name.as_ref()), None);
        }
    }

    #[test]
    fn stage_is_in_use_unless_lock_or_reboot_proves_that_creator_exited() {
        let local = on_local_disk(Some("a"), 1);
        let mount = on_network(Some("a"), 2);
        let other_mount = on_network(Some("a"), 3);
        for (creator, current, is_in_use) in [
            (on_local_disk(Some("a"), 1), &local, false),
            // The host was rebooted.
            (on_local_disk(Some("b"), 7), &local, false),
            // The creator is an NFS client of this host.
            (on_network(Some("b"), 7), &local, true),
            // The creator runs on the host that exports the directory.
            (on_local_disk(Some("b"), 7), &mount, true),
            (on_network(Some("a"), 2), &mount, false),
            (on_network(Some("a"), 3), &mount, true),
            (on_network(Some("a"), 2), &other_mount, true),
            (on_network(Some("b"), 2), &mount, true),
            // Without boot ids, the kernels cannot be distinguished.
            (on_network(None, 2), &on_network(None, 2), true),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let stage = create_stage(dir.path(), &creator);
            let actual = may_be_in_use(&stage, current, STAGING_IDLE_TIMEOUT).unwrap();
            assert_eq!(actual, is_in_use, "{creator} seen by {current}");
        }
    }

    #[test]
    fn stage_of_another_host_is_abandoned_once_all_its_files_are_idle() {
        let dir = tempfile::tempdir().unwrap();
        let stage = create_stage(dir.path(), &on_network(Some("b"), 7));
        fs::create_dir(stage.path().join("new")).unwrap();
        fs::write(stage.path().join("new/db"), "").unwrap();
        let current = on_local_disk(Some("a"), 1);

        backdate(stage.path());
        backdate(&stage.path().join("new"));
        assert!(may_be_in_use(&stage, &current, STAGING_IDLE_TIMEOUT).unwrap());

        backdate(&stage.path().join("new/db"));
        assert!(!may_be_in_use(&stage, &current, STAGING_IDLE_TIMEOUT).unwrap());
    }
}
