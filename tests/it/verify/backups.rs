//! `verify` on backups, on copies of them, and on directories of backups.

use std::fs::{self, File};

use op_conductor_init::raft::LogType;

use super::findings::catalog::CASES;
use super::findings::fixture::{GeneratedCluster, finding_ids};
use super::fixture::json_report;
use crate::backup::back_up;
use crate::common::state::{append_log_entry, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::cluster::{block_chain, identical_servers};
use crate::fixtures::command_line::run_line;
use crate::fixtures::verify_report::{commands, run_accepting_risks};

#[test]
fn renamed_backup_that_differs_is_a_warning_until_a_server_has_run_on_it() {
    let dir = temp_dir();
    let cluster = identical_servers(&block_chain(1));
    let backup = back_up(cluster.path(), &dir.path().join("backups"), &[]);
    let copy = dir.path().join("backups/copy");
    fs::rename(backup, &copy).unwrap();
    run_line(dir.path(), "verify backups/copy --fail-on warning").expect_exit(0);

    fs::remove_dir_all(copy.join("c")).unwrap();
    run_line(dir.path(), "verify backups/copy")
        .expect_exit(0)
        .expect_in_stdout("BACKUP-008");
    run_line(dir.path(), "verify backups")
        .expect_exit(1)
        .expect_in_stdout("BACKUP-001");
    for line in [
        "info backups",
        "log backups/copy/a",
        "backup backups/copy again",
    ] {
        run_line(dir.path(), line).expect_exit(0);
    }

    append_log_entry(&copy.join("a/raft-log.db"), 4, 2, LogType::Noop, None);
    let report = json_report(dir.path(), "backups/copy", &[]);
    assert!(!finding_ids(&report).contains(&"BACKUP-008"), "{report:#}");
}

#[cfg(feature = "gate")]
#[test]
fn gate_finds_the_missing_server_of_a_backup() {
    let dir = temp_dir();
    let backup = back_up(
        &create_test_cluster(dir.path()),
        &dir.path().join("backups"),
        &[],
    );
    fs::remove_dir_all(backup.join("c")).unwrap();
    let copy = op_conductor_init::gate::StateCopy::copy(&backup).unwrap();
    assert!(copy.errors.concat().contains("BACKUP-001"), "{copy:?}");
}

#[test]
fn truncated_backup_of_any_host_fails_the_directory() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let archives = ["a", "b", "c"]
        .map(|id| back_up(&state.join(id), &dir.path().join("backups"), &["--archive"]));
    run_line(dir.path(), "verify backups")
        .expect_exit(0)
        .expect_in_stdout("3 backups checked for a cluster of 3 servers");
    for archive in archives {
        let bytes = fs::read(&archive).unwrap();
        File::options()
            .write(true)
            .open(&archive)
            .unwrap()
            .set_len(bytes.len() as u64 - 2)
            .unwrap();
        let output = run_line(dir.path(), "verify backups").expect_exit(1);
        assert_eq!(output.stdout, "");
        fs::write(archive, bytes).unwrap();
    }
}

#[test]
fn no_step_changes_a_backup() {
    const NAME: &str = "raft-backup-20260131-235959";
    const READERS: [&str; 3] = ["verify ", "backups verify ", "recover plan "];
    for (id, _, change) in CASES {
        let cluster = GeneratedCluster::new();
        change(&cluster);
        let dir = temp_dir();
        fs::write(cluster.join("backup-metadata.txt"), "").unwrap();
        fs::rename(cluster.path(), dir.path().join(NAME)).unwrap();

        let report = json_report(dir.path(), NAME, &[]);
        for step in report["what_to_do"]["steps"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let command = step.get("only_if").unwrap_or(step)["command"]
                .as_str()
                .unwrap_or_default();
            let subcommand = command.trim_start_matches("op-conductor-init ");
            let only_reads = READERS.iter().any(|reader| subcommand.starts_with(reader))
                || (subcommand.starts_with("salvage ") && !command.contains("--in-place"));
            assert!(only_reads || !command.contains(NAME), "{id}: {command}");
        }
    }
}

#[test]
fn plain_copy_is_not_called_corrupt_and_leads_to_a_recovery() {
    const NAMED: &str = "backups/raft-backup-20260131-235959";
    let dir = temp_dir();
    fs::create_dir(dir.path().join("backups")).unwrap();
    for name in ["copy", NAMED] {
        let cluster = identical_servers(&block_chain(1));
        fs::rename(cluster.path(), dir.path().join(name)).unwrap();
    }
    run_line(dir.path(), "verify copy").expect_exit(0);
    for line in [
        &format!("verify {NAMED}"),
        &format!("backups verify {NAMED}"),
        "verify backups",
        "restore backups new --force",
        "restore copy new --force",
    ] {
        let output = run_line(dir.path(), line).expect_exit(1);
        assert!(output.single_line().contains("recover plan"), "{output}");
        assert!(!output.text().contains("corrupt"), "{output}");
    }
    let report = json_report(dir.path(), NAMED, &[]);
    run_accepting_risks(dir.path(), commands(&report)[0]);
    assert!(dir.path().join("plan.json").exists());
}

#[test]
fn empty_backup_is_not_taken_for_a_lost_disk() {
    const EMPTY: &str = "raft-backup-20260131-235959";
    let dir = temp_dir();
    fs::create_dir(dir.path().join(EMPTY)).unwrap();
    let output = run_line(dir.path(), &format!("verify {EMPTY}")).expect_exit(2);
    assert!(output.single_line().contains("backups verify"), "{output}");
    assert!(!output.text().contains("member remove"), "{output}");
}
