//! Checks that volumes are writable and have enough free bytes and inodes.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::VolumeForecast;
use crate::durable::{Volume, free_inodes};
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::verify::forecast::VolumeFault;
use crate::verify::node_queries::newest_snapshot;

/// bbolt grows a file by up to this many bytes at a time. (bbolt db.go DefaultAllocSize)
const BOLT_ALLOC_LEN: u64 = 16 << 20;
/// Bytes for the first writes after a start: a term, a vote, an entry and the first block.
const STARTUP_WRITE_LEN: u64 = 1 << 20;
/// A snapshot is a directory with two files.
const INODES_PER_SNAPSHOT: u64 = 3;

const ENLARGE_HINT: &str = "enlarge the volume, or delete unrelated files from it. To shrink a \
                            database that has free pages, run `compact` with --output-dir on \
                            another disk";

/// Returns what is wrong with a volume that is known to lack writable space.
pub(super) fn fault_kind(volume: &Volume) -> VolumeFault {
    if volume.is_read_only {
        VolumeFault::ReadOnly
    } else {
        VolumeFault::Full
    }
}

/// Reports a volume that is read-only, is almost full, or will be full before log compaction starts
/// to remove as much as is appended.
pub(super) fn check_volume(forecast: &VolumeForecast) -> Option<Finding> {
    let VolumeForecast { volume, growth, .. } = forecast;
    if volume.is_read_only {
        let message = "the volume is read-only, so op-conductor cannot start on it";
        return Some(Finding::error(FindingId::VolumeFullOrReadOnly, message));
    }

    // bbolt reuses a file's free pages before it grows the file.
    let available = volume
        .free
        .saturating_add(growth.map_or(0, |growth| growth.free_bytes));
    if volume.free < BOLT_ALLOC_LEN {
        let severity = if available < STARTUP_WRITE_LEN {
            Severity::Error
        } else {
            Severity::Warning
        };
        let message = format!(
            "the volume has only {} bytes free, but bbolt grows a file by up to {BOLT_ALLOC_LEN} \
             bytes at a time. Raft panics if the disk is full",
            volume.free
        );
        return Some(
            Finding::with_severity(FindingId::VolumeFullOrReadOnly, severity, message)
                .hint(ENLARGE_HINT),
        );
    }

    let growth = growth.filter(|growth| growth.bytes_to_come > available)?;
    let hours = growth.hours_to_fill(volume.free)?;
    let message = format!(
        "the volume will be full in {hours} hours. It has {} bytes free, and the Raft logs grow \
         by {} bytes per hour and need {} more bytes before compaction limits their size",
        volume.free, growth.bytes_per_hour, growth.bytes_to_come
    );
    Some(Finding::warning(FindingId::VolumeFullOrReadOnly, message).hint(ENLARGE_HINT))
}

/// Checks that files can be created in a server's directory, and that each part of it that is on
/// another volume, by a mount or a symbolic link, can be written to.
pub(super) fn check_server_directory(node: &Node) -> Vec<(Finding, VolumeFault)> {
    let mut faults = Vec::new();
    let snapshot_len = newest_snapshot(node)
        .map_or(0, |snapshot| snapshot.size)
        .max(STARTUP_WRITE_LEN);
    for (name, needed_len) in [
        (LOG_FILE, BOLT_ALLOC_LEN),
        (STABLE_FILE, STARTUP_WRITE_LEN),
        (SNAPSHOTS_DIR, snapshot_len),
    ] {
        let path = node.path.join(name);
        if device_id(&path) != device_id(&node.path)
            && let Ok(volume) = Volume::from_path(&path)
            && let Some(finding) = check_separate_volume(name, &volume, needed_len)
        {
            faults.push((finding, fault_kind(&volume)));
        }
    }

    // At startup, Raft creates a test file in snapshots/. (hashicorp/raft file_snapshot.go
    // testPermissions)
    let snapshots = node.path.join(SNAPSHOTS_DIR);
    let directory = if snapshots.is_dir() {
        &snapshots
    } else {
        &node.path
    };
    if let Some(finding) = free_inodes(directory).and_then(check_free_inodes) {
        faults.push((finding, VolumeFault::Full));
    }
    faults
}

fn device_id(path: &Path) -> Option<u64> {
    path.metadata().ok().map(|metadata| metadata.dev())
}

/// Reports a volume with too few free inodes for Raft to start or to write a snapshot.
fn check_free_inodes(count: u64) -> Option<Finding> {
    let (severity, consequence) = match count {
        0 => (
            Severity::Error,
            "Raft cannot create files and does not start (\"permissions test failed\")",
        ),
        1..INODES_PER_SNAPSHOT => (Severity::Warning, "Raft cannot write its next snapshot"),
        _ => return None,
    };
    let message = format!("the volume is running out of inodes ({count} free), so {consequence}");
    Some(
        Finding::with_severity(FindingId::VolumeFullOrReadOnly, severity, message)
            .in_file(SNAPSHOTS_DIR)
            .hint("delete unneeded files from the volume"),
    )
}

/// Reports the file or directory `name` if its own volume is read-only or has fewer than
/// `needed_len` bytes free.
fn check_separate_volume(name: &str, volume: &Volume, needed_len: u64) -> Option<Finding> {
    if volume.is_read_only {
        let message = "this path is on a separate volume that is read-only, so \
                       op-conductor cannot start";
        return Some(Finding::error(FindingId::VolumeFullOrReadOnly, message).in_file(name));
    }
    if volume.free >= needed_len {
        return None;
    }
    let (severity, consequence) = if name == SNAPSHOTS_DIR {
        (
            Severity::Warning,
            "The next snapshot will not fit, and without snapshots the log keeps growing",
        )
    } else if volume.free < STARTUP_WRITE_LEN {
        (Severity::Error, "Raft panics if the disk is full")
    } else {
        (
            Severity::Warning,
            "bbolt grows a file by up to 16 MiB at a time, and Raft panics if the disk is full",
        )
    };
    let message = format!(
        "this path is on a separate volume that has only {} bytes free. {consequence}",
        volume.free
    );
    let hint = "enlarge the volume, or delete unrelated files from it";
    Some(
        Finding::with_severity(FindingId::VolumeFullOrReadOnly, severity, message)
            .in_file(name)
            .hint(hint),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writable_volume(free: u64) -> Volume {
        Volume {
            device: 1,
            file_system: None,
            free,
            is_read_only: false,
            has_fast_commits: None,
        }
    }

    fn severity_on(name: &str, volume: &Volume) -> Option<Severity> {
        check_separate_volume(name, volume, BOLT_ALLOC_LEN).map(|finding| finding.severity)
    }

    #[test]
    fn volume_needs_one_inode_to_start_and_three_for_a_snapshot() {
        let severities =
            [0, 2, 3].map(|count| check_free_inodes(count).map(|finding| finding.severity));
        assert_eq!(
            severities,
            [Some(Severity::Error), Some(Severity::Warning), None]
        );
    }

    #[test]
    fn path_on_separate_volume_is_checked_against_that_volume() {
        let read_only = Volume {
            is_read_only: true,
            ..writable_volume(1 << 40)
        };
        assert_eq!(
            severity_on(SNAPSHOTS_DIR, &read_only),
            Some(Severity::Error)
        );
        assert_eq!(
            severity_on(SNAPSHOTS_DIR, &writable_volume(0)),
            Some(Severity::Warning)
        );
        assert_eq!(
            severity_on(LOG_FILE, &writable_volume(0)),
            Some(Severity::Error)
        );
        assert_eq!(
            severity_on(LOG_FILE, &writable_volume(BOLT_ALLOC_LEN - 1)),
            Some(Severity::Warning)
        );
        assert_eq!(
            severity_on(LOG_FILE, &writable_volume(BOLT_ALLOC_LEN)),
            None
        );
    }
}
