//! `verify` handles what volumes, links and copies leave in and around server directories.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use op_conductor_init::state::dir::LOG_FILE;
use op_conductor_init::verify::{Advice, Cause};
use serde_json::{Value, json};

use crate::common::state::{create_test_cluster, run_in};
use crate::common::{command, temp_dir};
use crate::fixtures::cluster::{ABC, Cluster, block, identical_servers, noop};
use crate::fixtures::execution_client::{BLOCK_100, start_client_at};
use crate::fixtures::files::first_path_in;
use crate::fixtures::verify_report::{
    all_steps, finding_labels, step_command, steps_text, typed_report, verify_json,
};

/// Runs `verify` on `state`, and returns its exit status, its report and the labels of its errors.
fn verify_with_errors(dir: &Path, flags: &[&str]) -> (i32, Value, Vec<String>) {
    let (code, report) = verify_json(dir, "state", flags);
    let errors = finding_labels(&report, "error");
    (code, report, errors)
}

/// Returns the JSON output of `info` for the path `state` in `dir`.
fn info_json(dir: &Path, state: &str) -> Value {
    let (_, stdout, _) = run_in(dir, &["info", "--state-dir", state, "--format", "json"]);
    serde_json::from_str(&stdout).unwrap()
}

/// Returns the ids of the servers in a report.
fn server_ids(report: &Value) -> Vec<&str> {
    report["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| node["id"].as_str().unwrap())
        .collect()
}

/// Copies the two database files, as a mistaken `rsync -a a/ .` does.
fn copy_databases(from: &Path, to: &Path) {
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::copy(from.join(name), to.join(name)).unwrap();
    }
}

#[test]
fn stray_databases_beside_server_directories_are_reported_and_left_alone() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for is_empty in [false, true] {
        copy_databases(&state.join("a"), &state);
        if is_empty {
            fs::write(state.join("raft-log.db"), "").unwrap();
            fs::remove_file(state.join("raft-stable.db")).unwrap();
        }
        let stray = fs::read(state.join("raft-log.db")).unwrap();

        // `verify` reports the stray files, but does not treat them as a server.
        let (code, report, errors) = verify_with_errors(dir.path(), &[]);
        assert_eq!(
            (code, server_ids(&report), errors),
            (0, vec!["a", "b", "c"], vec![]),
            "{report:#}"
        );
        assert!(report.to_string().contains("NODE-026"), "{report:#}");

        // `backup` and `info` mention the files, and read the three servers.
        let backups = if is_empty { "two" } else { "one" };
        let (code, _, stderr) = run_in(
            dir.path(),
            &["backup", "--state-dir", "state", "--backup-dir", backups],
        );
        assert!(
            code == 0 && stderr.contains("state/raft-log.db"),
            "{stderr}"
        );
        let backup = first_path_in(dir.path().join(backups));
        assert!(
            ["a", "b", "c"]
                .iter()
                .all(|id| backup.join(id).join("raft-log.db").exists())
        );
        let (code, stdout, stderr) = run_in(dir.path(), &["info", "--state-dir", "state"]);
        assert!(
            code == 0 && stderr.contains("raft-log.db"),
            "{stdout}{stderr}"
        );
        assert_eq!(server_ids(&info_json(dir.path(), "state")), ["a", "b", "c"]);

        // Commands that replace state do not touch the files.
        let backup = backup.to_str().unwrap();
        for args in [
            &["compact", "--state-dir", "state", "--in-place"][..],
            &["compact", "--state-dir", "state/b", "--in-place"],
            &[
                "restore",
                "--force",
                "--state-dir",
                "state",
                "--backup-dir",
                backup,
            ],
        ] {
            let (code, _, stderr) = run_in(dir.path(), args);
            assert_eq!(code, 0, "{args:?}: {stderr}");
            assert_eq!(
                fs::read(state.join("raft-log.db")).unwrap(),
                stray,
                "{args:?}"
            );
        }
        assert_eq!(verify_with_errors(dir.path(), &[]).0, 0);
    }
}

#[test]
fn server_with_an_old_copy_in_its_directory_is_one_server() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    fs::create_dir(state.join("a/old")).unwrap();
    copy_databases(&state.join("a"), &state.join("a/old"));
    assert_eq!(server_ids(&info_json(dir.path(), "state/a")), ["a"]);

    // A renamed directory is also one server, because no member is called `old`.
    fs::rename(state.join("a"), dir.path().join("copy")).unwrap();
    assert_eq!(server_ids(&info_json(dir.path(), "copy")), ["copy"]);
}

#[test]
fn empty_directory_of_a_member_is_an_error() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());

    // Server d is not a member yet.
    fs::create_dir(state.join("d")).unwrap();
    assert_eq!(verify_with_errors(dir.path(), &[]).2, [""; 0]);
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::remove_file(state.join("c").join(name)).unwrap();
    }

    let (code, report, errors) = verify_with_errors(dir.path(), &[]);
    assert_eq!(
        (code, errors),
        (1, vec!["NODE-027 c".to_owned()]),
        "{report:#}"
    );
    let what_to_do = report["what_to_do"].to_string();
    assert!(what_to_do.contains("mv state/c "), "{what_to_do}");
    assert!(matches!(
        typed_report(&state).advice(),
        Advice::Mount { .. }
    ));
    fs::remove_dir(state.join("c")).unwrap();
    assert_eq!(
        verify_with_errors(dir.path(), &[]).2,
        [""; 0],
        "a missing directory may be on another host"
    );
}

#[test]
fn dangling_link_is_reported_with_its_target() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    fs::remove_file(state.join("b/raft-log.db")).unwrap();
    symlink("/not/mounted/raft-log.db", state.join("b/raft-log.db")).unwrap();
    fs::remove_dir_all(state.join("c")).unwrap();
    symlink("/not/mounted/c", state.join("c")).unwrap();
    let (code, report, errors) = verify_with_errors(dir.path(), &[]);
    assert_eq!(
        (code, errors),
        (1, vec!["NODE-028 b".to_owned(), "NODE-028 c".to_owned()]),
        "{report:#}"
    );
    let text = report.to_string();
    assert!(
        text.contains("/not/mounted/raft-log.db") && text.contains("/not/mounted/c"),
        "{report:#}"
    );
    let start = &report["outlook"]["start"][1];
    assert!(start["id"] == "b" && start["starts"] == false, "{start}");
    assert!(
        start["reason"].as_str().unwrap().contains("NODE-028"),
        "{start}"
    );
}

#[test]
fn file_in_place_of_the_snapshot_directory_is_an_error() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    fs::write(state.join("b/snapshots"), "").unwrap();
    let (code, report, errors) = verify_with_errors(dir.path(), &[]);
    assert_eq!(
        (code, errors),
        (1, vec!["NODE-024 b".to_owned()]),
        "{report:#}"
    );
}

#[test]
fn git_lfs_pointer_is_not_mistaken_for_a_copy_in_text_mode() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 65536\n";
    fs::write(state.join("b/raft-log.db"), pointer).unwrap();
    let (code, report, _) = verify_with_errors(dir.path(), &[]);
    let text = report.to_string();
    assert!(code == 1 && text.contains("git lfs pull"), "{report:#}");
    assert!(matches!(
        typed_report(&state).causes()[..],
        [Cause::TextInstead { .. }]
    ));
}

#[test]
fn huge_sparse_log_is_a_warning() {
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &[(2, noop()), (2, block(100))]);
    let log = fs::File::options()
        .write(true)
        .open(cluster.path().join("a").join(LOG_FILE))
        .unwrap();

    // Use 8 TiB, because not every file system supports files above 16 TiB.
    log.set_len(8 << 40).unwrap();
    let (code, report) = verify_json(cluster.path(), ".", &[]);
    assert_eq!(
        (code, finding_labels(&report, "warning")),
        (0, vec!["NODE-021 a".to_owned()])
    );
}

#[test]
fn directory_with_an_unknown_name_may_belong_to_the_absent_member() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    for name in ["seq-3", "c.old"] {
        fs::rename(cluster.path().join("c"), cluster.path().join(name)).unwrap();
        let (code, report) = verify_json(cluster.path(), ".", &[]);
        let steps = steps_text(&report);
        assert!(
            code == 0 && steps.contains(&format!("mv ./{name} ./c\n")),
            "{steps}"
        );
        assert!(!steps.contains("conductor_removeServer"), "{steps}");
        fs::rename(cluster.path().join(name), cluster.path().join("c")).unwrap();
    }

    cluster.empty_server("d", 0);
    let (code, report) = verify_json(cluster.path(), ".", &[]);
    let steps = report["what_to_do"]["steps"].to_string();
    assert!(
        code == 0 && steps.contains("conductor_addServerAsVoter") && !steps.contains("mv ./d"),
        "{steps}"
    );
}

#[test]
fn empty_directory_with_nearly_a_members_name_suggests_a_mistyped_id() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    for other in ["A", "\"a\"", "a\n"] {
        cluster.empty_server(other, 0);
        let (code, report) = verify_json(cluster.path(), ".", &[]);
        assert_eq!(
            (code, finding_labels(&report, "error").len()),
            (1, 1),
            "{report:#}"
        );
        let steps = steps_text(&report);
        assert!(
            steps.contains("--raft.server.id=a,") && !steps.contains("conductor_addServer"),
            "{steps}"
        );
        fs::remove_dir_all(cluster.path().join(other)).unwrap();
    }
}

#[test]
fn empty_directory_gets_the_calls_that_re_add_its_server() {
    let cluster = Cluster::new();
    cluster.server("n1", 2, &["n1", "n2", "n3"], &[]);
    fs::create_dir(cluster.path().join("n2")).unwrap();
    let (code, _, stderr) = run_in(cluster.path(), &["verify", "n2"]);
    let [condition, removal, parameters, start] = [
        "Only if ",
        "conductor_removeServer",
        "[\"n2\",0]",
        "--raft.bootstrap=false",
    ]
    .map(|text| stderr.find(text).unwrap_or_else(|| panic!("{stderr}")));
    assert!(code == 2 && condition < removal, "{stderr}");
    assert!(parameters < start, "{stderr}");
}

#[test]
fn state_below_mounted_volumes_is_suggested_as_the_path() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    for id in ABC {
        fs::create_dir_all(cluster.path().join(format!("volumes/{id}/raft"))).unwrap();
        fs::rename(
            cluster.path().join(id),
            cluster.path().join(format!("volumes/{id}/raft/{id}")),
        )
        .unwrap();
    }

    let (code, _, stderr) = run_in(cluster.path(), &["verify", "volumes"]);
    let command =
        "verify --state-dir volumes/a/raft --state-dir volumes/b/raft --state-dir volumes/c/raft";
    assert!(code == 2 && stderr.contains(command), "{stderr}");
}

/// Runs the command of each step in a shell, and asserts that it succeeds.
fn run_steps_in_shell(dir: &Path, report: &Value) {
    let program = format!("{} ", env!("CARGO_BIN_EXE_op-conductor-init"));
    for command in all_steps(report).iter().filter_map(step_command) {
        let command = command.replace("op-conductor-init ", &program);
        let output = std::process::Command::new("sh")
            .args(["-c", &command])
            .current_dir(dir)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{command}: {}",
            command::format_output(&output)
        );
    }
}

/// `scp -r` into an existing directory has this result. op-conductor may have been started since.
#[test]
fn state_that_is_one_level_too_deep_is_moved_up() {
    for was_started in [false, true] {
        let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
        let root = cluster.path();
        fs::rename(root.join("a"), root.join("copy")).unwrap();
        if was_started {
            cluster.empty_server("a", 0);
        } else {
            fs::create_dir(root.join("a")).unwrap();
        }
        fs::rename(root.join("copy"), root.join("a/a")).unwrap();
        let (_, report) = verify_json(cluster.path(), ".", &[]);
        assert!(matches!(
            typed_report(cluster.path()).advice(),
            Advice::Mend {
                finding: "NODE-023",
                ..
            }
        ));
        run_steps_in_shell(cluster.path(), &report);
        assert_eq!(
            verify_json(cluster.path(), ".", &[]).1["findings"],
            json!([])
        );
    }
}

/// An operator freed disk space by deleting the largest file of each server.
#[test]
fn deleted_logs_are_generated_again_from_the_head_of_a_client() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for id in ABC {
        fs::remove_file(state.join(id).join(LOG_FILE)).unwrap();
    }
    let (_, mut report) = verify_json(dir.path(), "state", &[]);
    let url = start_client_at(BLOCK_100);
    report = serde_json::from_str(&report.to_string().replace("rpc URL", &format!("rpc {url}")))
        .unwrap();
    assert!(
        !steps_text(&report).contains("--force"),
        "{}",
        steps_text(&report)
    );
    run_steps_in_shell(dir.path(), &report);
    let (code, report) = verify_json(dir.path(), "state", &[]);
    assert_eq!(
        (code, &report["outlook"]["good"]),
        (0, &Value::Bool(true)),
        "{report:#}"
    );
}
