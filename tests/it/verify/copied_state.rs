//! `verify` suspects a bad copy, move or rename before it advises anything that stops a cluster.

use std::fs;
use std::fs::File;
use std::io::Write;
use std::path::Path;

use op_conductor_init::raft::{Index, LogType, Term};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::verify::{Cause, Repair, causes, repair};
use serde_json::json;

use crate::common::command::run_in;
use crate::common::state::{append_log_entry, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, Entry, block, identical_servers, noop};
use crate::fixtures::files::{copy_dir, first_path_in};
use crate::fixtures::verify_report::{
    all_steps, commands, finding_labels, first_step_is_a_check_of, start_groups, step_command,
    steps_text, typed_report, verify_json,
};
use crate::verify::finding_ids::{
    DATABASE_COPIED_AS_TEXT, DIRECTORY_OF_OTHER_SERVER, NESTED_DIRECTORY, SERVERS_ROLLED_BACK,
};
use crate::verify::fixture::write_snapshot;

/// Runs `verify`, asserts its exit status, and returns its advice: the situation, followed by each
/// step with its command.
#[track_caller]
fn advice_lines(dir: &Path, exit_code: i32) -> Vec<String> {
    let report = verify_json(dir, ".", &[]).expect_exit(exit_code).json();
    let situation = report["what_to_do"]["situation"]
        .as_str()
        .unwrap_or_default();
    let mut lines = vec![situation.to_owned()];
    for step in all_steps(&report) {
        let text = step["text"].as_str().unwrap_or_default();
        let command = step_command(step).unwrap_or_default();
        lines.push(format!("{text} {command}").trim().to_owned());
    }
    lines
}

/// Returns servers a, b and c in `term`, whose logs have block 100 followed by `later_entries`.
fn used_cluster(term: u64, later_entries: &[Entry]) -> Cluster {
    let cluster = Cluster::new();
    let entries = [&[(2, noop()), (2, block(100))], later_entries].concat();
    for id in ABC {
        cluster.server(id, term, ABC, &entries);
    }
    cluster
}

fn remove_stable_stores(dir: &Path) {
    for id in ABC {
        fs::remove_file(dir.join(id).join(STABLE_FILE)).unwrap();
    }
}

/// Compresses all databases, as if the copies had never been unpacked.
fn compress_databases(dir: &Path) {
    for id in ABC {
        for name in [LOG_FILE, STABLE_FILE] {
            let path = dir.join(id).join(name);
            let bytes = fs::read(&path).unwrap();
            let file = File::create(path).unwrap();
            let mut compressed = flate2::write::GzEncoder::new(file, flate2::Compression::fast());
            compressed.write_all(&bytes).unwrap();
            compressed.finish().unwrap();
        }
    }
}

/// Removes the second half of the log of server a, as an interrupted copy does.
fn truncate_one_log(dir: &Path) {
    let path = dir.join("a").join(LOG_FILE);
    let len = path.metadata().unwrap().len();
    let log = File::options().write(true).open(path).unwrap();
    log.set_len(len / 2).unwrap();
}

/// Replaces server c with a copy from after the next election.
fn copy_one_server_later(dir: &Path) {
    let later = used_cluster(3, &[(3, noop())]);
    fs::remove_dir_all(dir.join("c")).unwrap();
    copy_dir(&later.path().join("c"), &dir.join("c"));
}

/// Replaces every database except the log of server a with a copy from after the next election.
/// The log of the leader of term 3 is then older than its vote.
fn copy_all_but_one_log_later(dir: &Path) {
    let later = used_cluster(3, &[(3, noop())]);
    for id in ABC {
        fs::copy(
            later.path().join(id).join(STABLE_FILE),
            dir.join(id).join(STABLE_FILE),
        )
        .unwrap();
    }
    for id in ["b", "c"] {
        fs::copy(
            later.path().join(id).join(LOG_FILE),
            dir.join(id).join(LOG_FILE),
        )
        .unwrap();
    }
}

/// Applies `change` to a used cluster, asserts that `verify` fails and first asks for a check of a
/// server, and returns the cause that `verify` suspects first.
#[track_caller]
fn first_cause_after(change: fn(&Path)) -> Cause {
    let cluster = used_cluster(2, &[]);
    change(cluster.path());

    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert!(
        ABC.iter().any(|id| first_step_is_a_check_of(&report, id)),
        "{report:#}"
    );
    causes(&typed_report(cluster.path())).remove(0)
}

#[test]
fn bad_copy_is_suspected_before_the_servers() {
    // The copy is incomplete.
    let cause = first_cause_after(remove_stable_stores);
    assert!(matches!(cause, Cause::IncompleteCopy { .. }), "{cause:?}");
    let cause = first_cause_after(compress_databases);
    assert!(matches!(cause, Cause::IncompleteCopy { .. }), "{cause:?}");
    let cause = first_cause_after(truncate_one_log);
    assert!(matches!(cause, Cause::IncompleteCopy { .. }), "{cause:?}");

    // The files were copied at different times.
    let cause = first_cause_after(copy_one_server_later);
    assert!(
        matches!(cause, Cause::CopiedWhileRunning { .. }),
        "{cause:?}"
    );
    let cause = first_cause_after(copy_all_but_one_log_later);
    assert!(
        matches!(cause, Cause::CopiedWhileRunning { .. }),
        "{cause:?}"
    );
}

#[test]
fn unused_generated_directories_suggest_that_their_servers_run_elsewhere() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for (index, kind) in [(3, LogType::Noop), (4, LogType::Barrier)] {
        append_log_entry(&state.join("a").join(LOG_FILE), index, 4, kind, None);
    }

    let report = verify_json(&state, ".", &[]).expect_exit(1).json();
    assert!(
        ["b", "c"]
            .iter()
            .all(|id| first_step_is_a_check_of(&report, id)),
        "{report:#}"
    );
    assert!(matches!(
        causes(&typed_report(&state))[0],
        Cause::RunningElsewhere { .. }
    ));

    // The first line of `verify` and both kinds of backup give the same explanation.
    let text = run_in(&state, &["verify", "."]).stdout;
    assert!(text.lines().next().unwrap().contains("unused"), "{text}");
    for destination in ["-", "backups"] {
        let output = run_in(dir.path(), &["backup", "state", destination]);
        assert!(output.single_line().contains("unused copy"), "{output}");
    }

    // Without the unused directories, the remaining server is valid.
    for id in ["b", "c"] {
        fs::remove_dir_all(state.join(id)).unwrap();
    }
    verify_json(&state, ".", &[]).expect_exit(0);
}

#[test]
fn absent_initial_leader_may_already_be_on_its_host() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    fs::remove_dir_all(state.join("a")).unwrap();
    let steps = advice_lines(&state, 0);
    assert_eq!(steps.len(), 2, "{steps:#?}");
    assert!(steps[1].contains("--initial-leader"), "{steps:#?}");
}

#[test]
fn copies_with_other_names_are_renamed_to_their_server_ids() {
    let cluster = used_cluster(2, &[]);
    for id in ABC {
        fs::rename(
            cluster.path().join(id),
            cluster.path().join(format!("host-{id}")),
        )
        .unwrap();
    }
    let steps = advice_lines(cluster.path(), 1);
    assert!(steps[1].ends_with("mv ./host-a ./a"), "{steps:#?}");
    assert!(
        steps.iter().all(|step| !step.contains("recover plan")),
        "{steps:#?}"
    );
}

#[test]
fn restore_with_new_addresses_on_one_server_is_repeated_on_all() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for id in ABC {
        append_log_entry(&state.join(id).join(LOG_FILE), 3, 4, LogType::Noop, None);
    }

    // Restore a backup with new addresses, and give only server a the result.
    run_in(
        dir.path(),
        &["backup", "--state-dir", "state", "--backup-dir", "backups"],
    )
    .expect_exit(0);
    let backup = first_path_in(dir.path().join("backups"));
    let renamed = ABC
        .iter()
        .map(|id| format!("{id}.example:50050={id}.stage:50050"))
        .collect::<Vec<_>>()
        .join(",");
    let backup = backup.to_str().unwrap();
    run_in(
        dir.path(),
        &[
            "restore",
            "--backup-dir",
            backup,
            "--state-dir",
            "stage",
            "--force",
            "--rename-address",
            &renamed,
        ],
    )
    .expect_exit(0);
    fs::remove_dir_all(state.join("a")).unwrap();
    copy_dir(&dir.path().join("stage/a"), &state.join("a"));
    let steps = advice_lines(&state, 1);
    assert!(steps[1].contains("--rename-address"), "{steps:#?}");
    assert_eq!(steps.len(), 3, "{steps:#?}");

    // If the others have appended entries since, the renamed disk belongs to another site, and the
    // others keep their state.
    for id in ["b", "c"] {
        append_log_entry(&state.join(id).join(LOG_FILE), 4, 4, LogType::Noop, None);
    }
    let report = verify_json(&state, ".", &[]).expect_exit(1).json();
    assert_eq!(commands(&report), ["mv ./a ./.a-old"]);
    assert_eq!(start_groups(&report), json!([["b", "c"], ["a"]]));
}

#[test]
fn corrupt_backup_causes_no_advice_to_change_servers() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let args = [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        "backups",
    ];
    run_in(dir.path(), &args).expect_exit(0);

    // Truncate one log in the backup.
    let backup = first_path_in(dir.path().join("backups"));
    let log = backup.join("b").join(LOG_FILE);
    fs::set_permissions(&log, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    File::options()
        .write(true)
        .open(&log)
        .unwrap()
        .set_len(8192)
        .unwrap();

    // The advice is about backups only.
    let steps = advice_lines(&backup, 1);
    assert_eq!(repair(&typed_report(&backup)), Repair::ReplaceBackup);
    assert!(steps[1].contains("backups verify"), "{steps:#?}");
    assert!(
        steps
            .iter()
            .all(|step| !step.contains("mv ") && !step.contains("recover")),
        "{steps:#?}"
    );
}

#[test]
fn directory_named_after_its_server_is_nested_only_beside_other_state() {
    let cluster = used_cluster(2, &[]);
    copy_dir(&cluster.path().join("a"), &cluster.path().join("data/a/a"));

    assert!(!reports_nesting(&cluster, "data/a"));
    copy_dir(&cluster.path().join("b"), &cluster.path().join("data/b"));
    assert!(reports_nesting(&cluster, "data/a"));
    assert!(reports_nesting(&cluster, "data"));
}

/// Returns whether `verify` reports state that is one directory level too deep.
fn reports_nesting(cluster: &Cluster, state_dir: &str) -> bool {
    let stdout = run_in(
        cluster.path(),
        &["verify", "--state-dir", state_dir, "--format", "json"],
    )
    .stdout;
    stdout.contains(NESTED_DIRECTORY)
}

#[test]
fn log_newer_than_its_stable_store_suggests_a_copy_of_a_running_server() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    let later = Cluster::new();
    later.server("b", 3, ABC, &[(2, noop()), (2, block(100)), (3, noop())]);
    fs::copy(
        later.path().join("b").join(LOG_FILE),
        cluster.path().join("b").join(LOG_FILE),
    )
    .unwrap();
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert!(first_step_is_a_check_of(&report, "b"), "{report:#}");
    assert!(matches!(
        causes(&typed_report(cluster.path()))[0],
        Cause::CopiedWhileRunning { .. }
    ));
}

#[test]
fn converted_line_endings_suggest_a_copy_in_text_mode() {
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &[(2, noop()), (2, block(100))]);
    for name in [LOG_FILE, STABLE_FILE] {
        let path = cluster.path().join("a").join(name);
        let text = fs::read(&path)
            .unwrap()
            .into_iter()
            .flat_map(|byte| match byte {
                b'\n' => vec![b'\r', b'\n'],
                byte => vec![byte],
            });
        fs::write(&path, text.collect::<Vec<u8>>()).unwrap();
    }

    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert!(
        finding_labels(&report, "error").contains(&format!("{DATABASE_COPIED_AS_TEXT} a")),
        "{report:#}"
    );
    assert!(first_step_is_a_check_of(&report, "a"), "{report:#}");
    assert!(matches!(
        causes(&typed_report(cluster.path()))[0],
        Cause::CopiedAsText { .. }
    ));
}

/// Each host has its own directory, and the operator collects copies of them.
#[test]
fn copies_from_several_hosts_are_verified_as_one_cluster() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    for id in ["a", "b"] {
        fs::create_dir(cluster.path().join(format!("from-{id}"))).unwrap();
        fs::rename(
            cluster.path().join(id),
            cluster.path().join(format!("from-{id}/{id}")),
        )
        .unwrap();
    }

    let report = verify_json(
        cluster.path(),
        "from-a",
        &["--state-dir", "from-b/b", "--state-dir", "c"],
    )
    .expect_exit(0)
    .json();
    assert_eq!(report["nodes"].as_array().unwrap().len(), 3, "{report:#}");
    assert_eq!(report["outlook"]["good"], true, "{report:#}");

    // Two paths that lead to the same server are refused.
    let stderr = run_in(
        cluster.path(),
        &["verify", "--state-dir", "from-a", "--state-dir", "from-a/a"],
    )
    .expect_exit(2)
    .stderr;
    assert_eq!(stderr.matches("from-a/a").count(), 2, "{stderr}");
}

#[test]
fn copies_with_the_same_name_are_refused_with_the_member_ids() {
    let cluster = identical_servers(&[(2, noop())]);
    let host_dirs = ["a", "b", "c"].map(|id| format!("from-{id}"));
    for (id, host_dir) in ABC.iter().zip(&host_dirs) {
        fs::create_dir(cluster.path().join(host_dir)).unwrap();
        fs::rename(
            cluster.path().join(id),
            cluster.path().join(host_dir).join("raft"),
        )
        .unwrap();
    }

    run_in(
        cluster.path(),
        &[
            "verify",
            "--state-dir",
            "from-a/raft",
            "--state-dir",
            "from-b/raft",
        ],
    )
    .expect_exit(2)
    .expect_in_stderr("from-b/raft")
    .expect_in_stderr("a, b, c");
}

#[test]
fn restore_with_renames_on_some_servers_is_repeated_on_all() {
    let id_flags = [
        "--rename-server",
        "a=x",
        "--rename-server",
        "b=y",
        "--rename-server",
        "c=z",
    ];
    let addresses =
        "a.example:50050=10.9.0.1:1,b.example:50050=10.9.0.2:1,c.example:50050=10.9.0.3:1";
    for (rename_flags, expected_flag) in [
        (&id_flags[..], "--rename-server"),
        (&["--rename-address", addresses], "--rename-address"),
    ] {
        let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
        let work_dir = temp_dir();
        let old = cluster.path();
        let new = work_dir.path().join("new");
        let backup = work_dir.path().join("backup");
        let new = new.to_str().unwrap();
        let backup = backup.to_str().unwrap();

        // Back up the cluster, and restore it with new names.
        run_in(old, &["backup", "--state-dir", ".", "--backup-dir", backup]).expect_exit(0);
        let backup = first_path_in(backup);
        let flags = [
            "restore",
            "--force",
            "--backup-dir",
            backup.to_str().unwrap(),
            "--state-dir",
            new,
        ];
        run_in(old, &[&flags[..], rename_flags].concat()).expect_exit(0);

        // The operator forgot to restore the third server.
        let forgotten = fs::read_dir(new)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.is_dir())
            .max();
        fs::remove_dir_all(forgotten.unwrap()).unwrap();
        fs::rename(old.join("c"), Path::new(new).join("c")).unwrap();

        // The advice repeats the restore with the kind of rename that was used, and no other.
        let report = verify_json(old, new, &[]).expect_exit(1).json();
        assert!(steps_text(&report).contains(expected_flag), "{report:#}");
        assert_eq!(
            steps_text(&report).matches("--rename-").count(),
            1,
            "{report:#}"
        );
        if rename_flags == id_flags {
            let next_leaders = report["next_leaders"].as_array().unwrap();
            assert!(!next_leaders.contains(&"c".into()), "{report:#}");
        }
    }
}

/// An older copy overwrote all directories, and the newer snapshots stayed.
#[test]
fn databases_older_than_all_snapshots_are_compared_with_a_client_first() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    for id in ABC {
        write_snapshot(&cluster, id, Index(9), Term(2), ABC);
    }
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
    assert_eq!(finding_labels(&report, "error"), [SERVERS_ROLLED_BACK]);
    assert!(
        first_step_is_a_check_of(&report, "--execution-rpc"),
        "{report:#}"
    );
    assert!(matches!(
        causes(&typed_report(cluster.path()))[0],
        Cause::OlderThanSnapshots { .. }
    ));
}

/// Staging was restored from an older backup of production, and one of its directories ended up
/// among those of production.
#[test]
fn one_staging_directory_does_not_roll_back_a_production_quorum() {
    let old = identical_servers(&[(2, noop()), (2, block(100))]);
    let cluster = identical_servers(&[(2, noop()), (2, block(100)), (2, noop())]);
    let addresses =
        "a.example:50050=10.9.0.1:1,b.example:50050=10.9.0.2:1,c.example:50050=10.9.0.3:1";

    // Restore the older state as staging, with other addresses.
    let work_dir = temp_dir();
    run_in(
        work_dir.path(),
        &["backup", old.path().to_str().unwrap(), "backups"],
    )
    .expect_exit(0);
    let backup = first_path_in(work_dir.path().join("backups"));
    let restore = [
        "restore",
        backup.to_str().unwrap(),
        "staging",
        "--force",
        "--rename-address",
        addresses,
    ];
    run_in(work_dir.path(), &restore).expect_exit(0);

    // Put server c of staging into production. Only that server is replaced.
    fs::remove_dir_all(cluster.path().join("c")).unwrap();
    fs::rename(work_dir.path().join("staging/c"), cluster.path().join("c")).unwrap();
    let report = verify_json(cluster.path(), ".", &[]).json();
    assert_eq!(commands(&report), ["mv ./c ./.c-old"]);
    assert_eq!(start_groups(&report), json!([["a", "b"], ["c"]]));
}

/// For example, the directory of b was copied to the host of a.
#[test]
fn state_copied_from_another_server_is_detected_without_the_others() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for (from, to, expected) in [("b", "a", "b"), ("a", "c", "a")] {
        let host_dir = dir.path().join(format!("machine-{to}"));
        fs::create_dir(&host_dir).unwrap();
        fs::rename(state.join(from), host_dir.join(to)).unwrap();
        let output = verify_json(&host_dir, ".", &[]);
        let report = output.json();
        assert_eq!(output.exit_code(), 1, "{expected}: {output}");
        assert_eq!(
            finding_labels(&report, "error"),
            [format!("{DIRECTORY_OF_OTHER_SERVER} {to}")],
            "{expected}: {report:#}"
        );
        // The others may have run since, so their state must not be generated again.
        let steps = steps_text(&report);
        assert!(steps.contains(&format!("mv ./{to} ./.{to}-old")), "{steps}");
        assert!(!steps.contains("generate"), "{steps}");
    }
}
