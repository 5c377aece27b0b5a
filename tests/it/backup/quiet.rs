//! `--quiet` hides nothing that a scheduled job must know about its backups.

use super::{back_up, run_backup};
use crate::common::log_corruption::corrupt_block;
use crate::common::state::{V3_PAYLOAD, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::cluster::{block_chain, identical_servers};
use crate::fixtures::command_line::run_line;

#[test]
fn restore_names_the_backup_that_it_skips() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    back_up(&state, &dir.path().join("backups"), &["--archive"]);
    corrupt_block(&state.join("b/raft-log.db"), V3_PAYLOAD);
    let latest = back_up(&state, &dir.path().join("backups"), &["--archive"]);

    run_line(dir.path(), "restore backups new --force --quiet")
        .expect_exit(0)
        .expect_in_stderr(latest.file_name().unwrap().to_str().unwrap());
    run_line(dir.path(), "verify new").expect_exit(0);
}

#[test]
fn prune_warns_if_no_backup_is_valid() {
    let dir = temp_dir();
    corrupt_block(
        &create_test_cluster(dir.path()).join("b/raft-log.db"),
        V3_PAYLOAD,
    );
    for line in [
        "backup state backups",
        "backup state backups",
        "backups prune backups --keep 1",
    ] {
        run_line(dir.path(), &format!("{line} --quiet"))
            .expect_exit(0)
            .expect_in_stderr("verif");
    }
}

#[test]
fn backup_warns_only_if_the_state_is_unused() {
    let dir = temp_dir();
    let backups = dir.path().join("backups");
    run_backup(&create_test_cluster(dir.path()), &backups, &["--quiet"])
        .expect_exit(0)
        .expect_in_stderr("warning");

    let used = identical_servers(&block_chain(1));
    let output = run_backup(used.path(), &backups, &["--quiet"]).expect_exit(0);
    assert_eq!(output.stderr, "");
}
