//! Temporary directories that are named after their process, so that a later run can remove those
//! of a killed run.

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use super::labels::{host_identity, is_owner_alive};
use crate::durable::{IoError, Sha256};

/// Creates a temporary directory. If this process is killed, a later run removes the directory.
pub(super) fn create_temp_dir() -> Result<TempDir, IoError> {
    let prefix = format!(
        "op-conductor-init-{}oci{}-",
        host_prefix(),
        std::process::id()
    );
    TempDir::with_prefix(prefix).map_err(IoError::context(
        "creating a directory in",
        &std::env::temp_dir(),
    ))
}

/// Removes the temporary directories in `parent` that killed runs on this host left behind.
///
/// Errors are ignored, because a failed clean-up must not prevent the current run.
pub(super) fn remove_abandoned_temp_dirs(parent: &Path) {
    let prefix = format!("op-conductor-init-{}", host_prefix());
    let Ok(entries) = fs::read_dir(parent) else {
        return;
    };
    for entry in entries.flatten() {
        let file_name = entry.file_name();
        let owner = file_name
            .to_str()
            .and_then(|name| name.strip_prefix(&prefix));
        if owner.is_some_and(|owner| !is_owner_alive(owner)) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Returns the part of a directory's name that identifies this host. On another host, the same
/// process id means a different process.
fn host_prefix() -> String {
    let mut hash = Sha256::default();
    hash.update(host_identity());
    format!("gate-{}-", &hash.finish()[..12])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::labels::tests::name_of_exited_run;

    #[test]
    fn only_directories_of_exited_runs_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let own_dir = create_temp_dir().unwrap();
        let live = parent.path().join(own_dir.path().file_name().unwrap());
        let unrelated = parent.path().join("op-conductor-init-gate-of-mine");
        let abandoned = parent.path().join(format!(
            "op-conductor-init-{}{}",
            host_prefix(),
            name_of_exited_run()
        ));
        for path in [&live, &unrelated, &abandoned] {
            fs::create_dir(path).unwrap();
        }

        remove_abandoned_temp_dirs(parent.path());

        assert!(live.is_dir());
        assert!(unrelated.is_dir());
        assert!(!abandoned.is_dir());
    }
}
