//! `verify` handles what volumes, links and copies leave in and around server directories.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use op_conductor_init::state::dir::LOG_FILE;
use op_conductor_init::testing::verify::{Cause, Repair, causes, repair};
use serde_json::{Value, json};

use crate::common::command::run_in;
use crate::common::output::Capture;
use crate::common::program::launcher;
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, block, identical_servers, noop};
use crate::fixtures::execution_client::{BLOCK_100, start_client_at};
use crate::fixtures::files::first_path_in;
use crate::fixtures::verify_report::{
    all_steps, finding_labels, step_command, steps_text, typed_report, verify_json,
};
use crate::verify::finding_ids::{
    DANGLING_SYMLINK, FILE_TOO_LONG, FILES_OUTSIDE_SERVER_DIRECTORY, MEMBER_DIRECTORY_EMPTY,
    NESTED_DIRECTORY, NOT_A_REGULAR_FILE,
};
use crate::verify::fixture::json_report;

/// Runs `verify` on the path `state` in `dir`, and returns the labels of its errors.
fn error_labels(dir: &Path) -> Vec<String> {
    let report = verify_json(dir, "state", &[]).json();
    finding_labels(&report, "error")
}

/// Returns the JSON output of `info` for the path `state` in `dir`.
fn info_json(dir: &Path, state: &str) -> Value {
    run_in(dir, &["info", "--state-dir", state, "--format", "json"]).json()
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
        let report = verify_json(dir.path(), "state", &[]).expect_exit(0).json();
        assert_eq!(server_ids(&report), ["a", "b", "c"], "{report:#}");
        assert_eq!(finding_labels(&report, "error"), [""; 0], "{report:#}");
        assert!(
            report.to_string().contains(FILES_OUTSIDE_SERVER_DIRECTORY),
            "{report:#}"
        );

        // `backup` and `info` mention the files, and read the three servers.
        let backups = if is_empty { "two" } else { "one" };
        run_in(
            dir.path(),
            &["backup", "--state-dir", "state", "--backup-dir", backups],
        )
        .expect_exit(0)
        .expect_in_stderr("state/raft-log.db");
        let backup = first_path_in(dir.path().join(backups));
        assert!(
            ["a", "b", "c"]
                .iter()
                .all(|id| backup.join(id).join("raft-log.db").exists())
        );
        run_in(dir.path(), &["info", "--state-dir", "state"])
            .expect_exit(0)
            .expect_in_stderr("raft-log.db");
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
            run_in(dir.path(), args).expect_exit(0);
            assert_eq!(
                fs::read(state.join("raft-log.db")).unwrap(),
                stray,
                "{args:?}"
            );
        }
        verify_json(dir.path(), "state", &[]).expect_exit(0);
    }
}

#[test]
fn empty_server_is_pointed_to_its_misplaced_copy() {
    let dir = temp_dir();
    let generated = create_test_cluster(dir.path()).join("a");
    for location in [".", "raft-state/a", "a/raft-state/a"] {
        let host = Cluster::new();
        host.empty_server("a", 0);
        let copy = host.path().join(location);
        fs::create_dir_all(&copy).unwrap();
        copy_databases(&generated, &copy);

        for path in [".", "a"] {
            let report = json_report(host.path(), path, &[]);
            let label = format!("{FILES_OUTSIDE_SERVER_DIRECTORY} a");
            assert!(
                finding_labels(&report, "warning").contains(&label),
                "{report:#}"
            );
            let steps = steps_text(&report);
            assert!(
                steps.contains(location) && !steps.contains("recover"),
                "{steps}"
            );
        }

        // Beside servers that have run, the empty server has probably lost newer state.
        for id in ["b", "c"] {
            host.server(id, 2, ABC, &[(2, block(100))]);
        }
        let report = json_report(host.path(), ".", &[]);
        let is_added_again = all_steps(&report)
            .iter()
            .any(|step| step["action"] == "add_server");
        assert!(is_added_again, "{report:#}");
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
    assert_eq!(error_labels(dir.path()), [""; 0]);

    // Server c is a member, so its directory must have state.
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::remove_file(state.join("c").join(name)).unwrap();
    }

    let report = verify_json(dir.path(), "state", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [format!("{MEMBER_DIRECTORY_EMPTY} c")],
        "{report:#}"
    );
    let what_to_do = report["what_to_do"].to_string();
    assert!(what_to_do.contains("mv state/c "), "{what_to_do}");
    assert!(matches!(
        repair(&typed_report(&state)),
        Repair::MountVolumes { .. }
    ));

    fs::remove_dir(state.join("c")).unwrap();
    assert_eq!(
        error_labels(dir.path()),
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

    // Both links are errors, and the report names their targets.
    let report = verify_json(dir.path(), "state", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [
            format!("{DANGLING_SYMLINK} b"),
            format!("{DANGLING_SYMLINK} c")
        ],
        "{report:#}"
    );
    let text = report.to_string();
    assert!(text.contains("/not/mounted/raft-log.db"), "{report:#}");
    assert!(text.contains("/not/mounted/c"), "{report:#}");

    // The forecast gives the link as the reason why b does not start.
    let start = &report["outlook"]["start"][1];
    assert_eq!(start["id"], "b", "{start}");
    assert_eq!(start["starts"], false, "{start}");
    assert!(
        start["reason"].as_str().unwrap().contains(DANGLING_SYMLINK),
        "{start}"
    );
}

#[test]
fn file_in_place_of_the_snapshot_directory_is_an_error() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    fs::write(state.join("b/snapshots"), "").unwrap();
    let report = verify_json(dir.path(), "state", &[]).expect_exit(1).json();
    assert_eq!(
        finding_labels(&report, "error"),
        [format!("{NOT_A_REGULAR_FILE} b")],
        "{report:#}"
    );
}

#[test]
fn git_lfs_pointer_is_not_mistaken_for_a_copy_in_text_mode() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 65536\n";
    fs::write(state.join("b/raft-log.db"), pointer).unwrap();
    let report = verify_json(dir.path(), "state", &[]).expect_exit(1).json();
    let text = report.to_string();
    assert!(text.contains("git lfs pull"), "{report:#}");
    assert!(matches!(
        causes(&typed_report(&state))[..],
        [Cause::PlaceholderText { .. }]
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
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    assert_eq!(
        finding_labels(&report, "warning"),
        [format!("{FILE_TOO_LONG} a")]
    );
}

#[test]
fn directory_with_an_unknown_name_may_belong_to_the_absent_member() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    for name in ["seq-3", "c.old"] {
        fs::rename(cluster.path().join("c"), cluster.path().join(name)).unwrap();
        let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
        let steps = steps_text(&report);
        assert!(steps.contains(&format!("mv ./{name} ./c\n")), "{steps}");
        assert!(!steps.contains("Remove member"), "{steps}");
        fs::rename(cluster.path().join(name), cluster.path().join("c")).unwrap();
    }

    // If no member is absent, an empty directory is a server that is yet to be added.
    cluster.empty_server("d", 0);
    let report = verify_json(cluster.path(), ".", &[]).expect_exit(0).json();
    let steps = report["what_to_do"]["steps"].to_string();
    assert!(steps.contains("conductor_addServerAsVoter"), "{steps}");
    assert!(!steps.contains("mv ./d"), "{steps}");
}

#[test]
fn empty_directory_with_nearly_a_members_name_suggests_a_mistyped_id() {
    let cluster = identical_servers(&[(2, noop()), (2, block(100))]);
    for other in ["A", "\"a\"", "a\n"] {
        cluster.empty_server(other, 0);
        let report = verify_json(cluster.path(), ".", &[]).expect_exit(1).json();
        assert_eq!(finding_labels(&report, "error").len(), 1, "{report:#}");
        let steps = steps_text(&report);
        assert!(steps.contains("--raft.server.id=a,"), "{steps}");
        assert!(!steps.contains("from its own host"), "{steps}");
        fs::remove_dir_all(cluster.path().join(other)).unwrap();
    }
}

#[test]
fn empty_directory_gets_the_calls_that_re_add_its_server() {
    let cluster = Cluster::new();
    cluster.server("n1", 2, &["n1", "n2", "n3"], &[]);
    fs::create_dir(cluster.path().join("n2")).unwrap();
    let output = run_in(cluster.path(), &["verify", "n2"]).expect_exit(2);
    let [condition, removal, parameters, start] = [
        "Only if ",
        "member remove n2 ",
        "--if-present",
        "--raft.bootstrap=false",
    ]
    .map(|text| {
        output
            .stderr
            .find(text)
            .unwrap_or_else(|| panic!("{output}"))
    });
    assert!(condition < removal, "{output}");
    assert!(parameters < start, "{output}");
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

    let output = run_in(cluster.path(), &["verify", "volumes"]).expect_exit(2);
    let command = "verify volumes/a/raft volumes/b/raft volumes/c/raft";
    assert!(output.stderr.contains(command), "{output}");
}

/// Runs the command of each step in a shell, and asserts that it succeeds.
fn run_steps_in_shell(dir: &Path, report: &Value) {
    for command in all_steps(report).iter().filter_map(step_command) {
        launcher("sh")
            .args(["-c", command])
            .current_dir(dir)
            .capture()
            .expect_exit(0);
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

        // The advised steps fix every finding.
        let report = verify_json(cluster.path(), ".", &[]).json();
        assert!(matches!(
            repair(&typed_report(cluster.path())),
            Repair::FixFiles { finding, .. } if finding.code() == NESTED_DIRECTORY
        ));
        run_steps_in_shell(cluster.path(), &report);
        assert_eq!(json_report(cluster.path(), ".", &[])["findings"], json!([]));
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

    // Fill in the clients that the advised command leaves to the operator.
    let mut report = verify_json(dir.path(), "state", &[]).json();
    let url = start_client_at(BLOCK_100);
    let clients = format!("a={url},b={url},c={url}");
    report = serde_json::from_str(&report.to_string().replace("ID=URL,...", &clients)).unwrap();
    assert!(
        !steps_text(&report).contains("--force"),
        "{}",
        steps_text(&report)
    );

    // The advised steps leave a working cluster.
    run_steps_in_shell(dir.path(), &report);
    let report = verify_json(dir.path(), "state", &[]).expect_exit(0).json();
    assert_eq!(report["outlook"]["good"], true, "{report:#}");
}
