//! The scripts that back up and prune on a schedule: the checklist's, and that for Docker Compose.

use std::fs;

use crate::common::log_corruption::corrupt_block;
use crate::common::output::Capture;
use crate::common::program::{launcher, search_path};
use crate::common::state::{V3_PAYLOAD, create_test_cluster};
use crate::common::{temp_dir, write_executable};

/// Runs the command that follows `docker compose --progress quiet run --rm -T`.
pub(super) const DOCKER: &str = "#!/bin/sh\nshift 6\nexec \"$@\"\n";

pub(super) fn checklist_script() -> String {
    let guide = fs::read_to_string("docs/guides/checklist.md").unwrap();
    let mut blocks = guide
        .split("```")
        .filter_map(|block| block.strip_prefix("sh\n"));
    blocks
        .find(|block| block.contains("backups prune"))
        .unwrap()
        .replace("/var/lib/op-conductor", "state")
        .replace("/backups", "backups")
}

#[test]
fn supplied_scripts_prune_after_an_invalid_backup_and_then_fail() {
    let compose_script = fs::read_to_string("docker/backup.sh").unwrap();
    for script in [
        checklist_script(),
        compose_script.replace("raft-state", "state"),
    ] {
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        write_executable(dir.path().join("docker"), DOCKER);
        fs::write(
            dir.path().join("job"),
            script.replace("--keep 14", "--keep 1"),
        )
        .unwrap();
        let run_job = || {
            launcher("bash")
                .arg("job")
                .current_dir(dir.path())
                .env("PATH", search_path(&[dir.path()]))
                .capture()
        };

        run_job().expect_exit(0);
        corrupt_block(&state.join("b/raft-log.db"), V3_PAYLOAD);
        for _ in 0..2 {
            run_job().expect_exit(1);
        }
        // The last valid backup and the latest one remain.
        let backups = fs::read_dir(dir.path().join("backups")).unwrap();
        assert_eq!(backups.count(), 2, "{script}");
    }
}
