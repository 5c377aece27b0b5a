//! Scripts that were written for earlier releases keep working, although later releases validate
//! more strictly.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::path::Path;
use std::process::Command;
use std::{fs, thread};

use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::plan::{Plan, StateFiles};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::{THREE_SERVER_FLAGS, command, run_in};
use crate::common::output::{Capture, RunOutput};
use crate::common::state::{V3_PAYLOAD_PATH, create_test_cluster, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::command_line::{file_names, split_args};

/// Writes generated state without validating the addresses and ids, as earlier releases did.
fn write_unvalidated_state(directory: &Path, nodes: &str, ids: &str, leader: &str) {
    let spec = ClusterSpec::parse(&SpecText::new(nodes, ids, leader)).unwrap();
    for node in Plan::new(&spec).nodes() {
        let StateFiles { log, stable } = node.files(4096).unwrap();
        let server = directory.join(&node.server.id);
        fs::create_dir_all(&server).unwrap();
        fs::write(server.join("raft-log.db"), log).unwrap();
        fs::write(server.join("raft-stable.db"), stable).unwrap();
    }
}

/// Runs a command line in `dir` with additional arguments.
fn run_with(dir: &TempDir, line: &str, extra_args: &[&str]) -> RunOutput {
    run_in(dir.path(), &[&split_args(line), extra_args].concat())
}

/// Makes `id` the uid and the gid of everything below `dir`.
fn chown_recursively(dir: &Path, id: u32) {
    for path in read_file_tree(dir).keys() {
        chown(dir.join(path), Some(id), Some(id)).unwrap();
    }
}

#[test]
fn raft_prefix_and_log_flags_of_the_go_tool_are_accepted() {
    let dir = temp_dir();
    let log_flags = [
        "--log.level=debug",
        "--log.format",
        "json",
        "--log.color",
        "--log.pid=true",
    ];
    run_in(
        dir.path(),
        &[&["raft", "generate"], &THREE_SERVER_FLAGS[..], &log_flags].concat(),
    )
    .expect_exit(0);
    assert_eq!(file_names(dir.path()), ["raft-state"]);
}

#[test]
fn unreachable_address_is_accepted_only_for_existing_state() {
    let dir = temp_dir();
    for (index, address) in [
        "127.0.0.1:50050",
        "0.0.0.0:50050",
        "host.docker.internal:50050",
    ]
    .into_iter()
    .enumerate()
    {
        let existing_dir = format!("state-{index}");
        let new_dir = format!("new-{index}");
        let nodes = format!("{address},b.example:50050,c.example:50050");
        write_unvalidated_state(&dir.path().join(&existing_dir), &nodes, "a,b,c", "a");
        let generate = format!("generate --nodes {nodes} --server-ids a,b,c --initial-leader a");

        for extra_flags in [&[][..], &["--dry-run"], &["--only", "a", "--if-absent"]] {
            let output = run_with(
                &dir,
                &format!("{generate} --output-dir {existing_dir}"),
                extra_flags,
            )
            .expect_exit(0);
            assert!(
                output.stderr.contains("warning: ") && output.stderr.contains(address),
                "{extra_flags:?}: {output}"
            );
        }
        for extra_flags in [
            &[][..],
            &["--dry-run"],
            &["--only", "a", "--if-absent", "--first-start"],
        ] {
            run_with(
                &dir,
                &format!("{generate} --output-dir {new_dir}"),
                extra_flags,
            )
            .expect_exit(2)
            .expect_in_stderr("error: --nodes: item 1");
            assert!(!dir.path().join(&new_dir).join("a").exists());
        }
    }
}

#[test]
fn invalid_id_is_accepted_only_for_existing_state() {
    let dir = temp_dir();
    let nodes = "a.example:50050,b.example:50050,c.example:50050";
    let ids = "zone=a,{b},c*";
    write_unvalidated_state(&dir.path().join("state"), nodes, ids, "zone=a");
    let generate = format!("generate --nodes {nodes} --server-ids {ids} --initial-leader zone=a");

    for extra_flags in [&[][..], &["--dry-run"], &["--only", "{b}", "--if-absent"]] {
        run_with(&dir, &format!("{generate} --output-dir state"), extra_flags).expect_exit(0);
    }
    for extra_flags in [
        &[][..],
        &["--dry-run"],
        &["--only", "{b}", "--if-absent", "--first-start"],
    ] {
        let output =
            run_with(&dir, &format!("{generate} --output-dir new"), extra_flags).expect_exit(2);
        let expected = "error: --server-ids: item 1 \"zone=a\"";
        assert!(
            output.stderr.contains(expected),
            "{extra_flags:?}: {output}"
        );
    }
}

#[test]
fn recovery_keeps_an_unreachable_address_but_refuses_a_new_one() {
    let dir = temp_dir();
    write_unvalidated_state(
        &dir.path().join("state"),
        "127.0.0.1:50050,b.example:50050,c.example:50050",
        "a,b,c",
        "a",
    );
    let plan = [
        "recover",
        "plan",
        "state",
        "--unsafe-head",
        V3_PAYLOAD_PATH,
        "--allow",
        "RECOVER-001,RECOVER-002",
    ];

    run_in(
        dir.path(),
        &[&plan[..], &["--output", "plan.json"]].concat(),
    )
    .expect_exit(0)
    .expect_in_stdout("CLUSTER-020");
    run_in(
        dir.path(),
        &["recover", "apply", "plan.json", "--output-dir", "new"],
    )
    .expect_exit(0);

    run_in(
        dir.path(),
        &[&plan[..], &["--set", "b=localhost:50051"]].concat(),
    )
    .expect_exit(2)
    .expect_in_stderr("localhost:50051");
}

#[test]
fn members_file_may_have_unknown_keys() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let servers = ["a", "b", "c"]
        .map(|id| format!(r#"{{"id":"{id}","address":"{id}.example:50050","zone":"eu"}}"#));
    let list = format!("[{}]", servers.join(","));

    // `verify` accepts a bare list and an object.
    for text in [
        &list,
        &format!(r#"{{"comment":"prod","network":7,"servers":{list}}}"#),
    ] {
        fs::write(dir.path().join("members.json"), text).unwrap();
        run_in(
            dir.path(),
            &["verify", "--state-dir", "state", "--expect", "members.json"],
        )
        .expect_exit(0);
    }

    // `generate` ignores the unknown keys too.
    fs::write(
        dir.path().join("members.json"),
        format!(r#"{{"comment":"prod","servers":{list}}}"#),
    )
    .unwrap();
    let generate = "generate --initial-leader a --output-dir new --force --members";
    run_with(&dir, generate, &["members.json"]).expect_exit(0);

    // `--network` overrides the label in cluster.json.
    let cluster_file = state.join("cluster.json");
    for label in ["one", "other"] {
        run_with(
            &dir,
            generate,
            &[cluster_file.to_str().unwrap(), "--network", label],
        )
        .expect_exit(0);
        fs::copy(dir.path().join("new/cluster.json"), &cluster_file).unwrap();
        let file: Value = serde_json::from_slice(&fs::read(&cluster_file).unwrap()).unwrap();
        assert_eq!(file["network"], label);
    }
}

#[test]
#[ignore = "extended: needs root"]
fn restore_uses_the_recorded_owner_if_root_owns_the_target() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let log = state.join("a/raft-log.db");

    chown_recursively(&state, 1000);
    run_in(
        dir.path(),
        &["backup", "--state-dir", "state", "--backup-dir", "backups"],
    )
    .expect_exit(0);

    // After `docker cp`, root owns all files.
    chown_recursively(&state, 0);
    let backup = fs::read_dir(dir.path().join("backups"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let flags = [
        "restore",
        "--backup-dir",
        backup.to_str().unwrap(),
        "--state-dir",
        "state",
        "--force",
    ];
    let output = run_in(dir.path(), &flags).expect_exit(0);
    assert_eq!(
        (
            log.metadata().unwrap().uid(),
            state.join("a").metadata().unwrap().uid()
        ),
        (1000, 1000)
    );
    assert!(!output.stderr.contains("chown"), "{output}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn report_is_written_to_any_kind_of_file_or_the_failure_is_reported() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let verify_with_junit = "verify --state-dir state --junit";

    // A missing directory is an error.
    let output = run_with(&dir, verify_with_junit, &["missing/report.xml"]).expect_exit(2);
    assert!(
        output.stdout.is_empty() && output.stderr.contains("missing/report.xml"),
        "{output}"
    );

    // A full disk is a warning, which `--quiet` does not suppress.
    let output = run_with(&dir, verify_with_junit, &["/dev/full"]).expect_exit(0);
    assert!(output.stderr.starts_with("warning: --junit"), "{output}");
    let output =
        run_with(&dir, "verify -q --state-dir state --html", &["/dev/full"]).expect_exit(0);
    assert!(output.stderr.starts_with("warning: --html"), "{output}");

    // Two reports cannot share a file.
    let both = [
        "verify",
        "--state-dir",
        "state",
        "--junit",
        "both",
        "--html",
        "./both",
    ];
    let output = run_in(dir.path(), &both).expect_exit(2);
    assert!(
        output.stderr.contains("--junit") && output.stderr.contains("--html"),
        "{output}"
    );
    assert!(
        fs::read_to_string(dir.path().join("both"))
            .unwrap()
            .starts_with("<?xml"),
        "the file explains why there is no report"
    );

    // A symlink to a named pipe is followed, not replaced.
    let pipe = dir.path().join("pipe");
    let link = dir.path().join("link");
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    symlink(&pipe, &link).unwrap();
    let received = thread::spawn(move || {
        let mut text = String::new();
        File::open(pipe).unwrap().read_to_string(&mut text).unwrap();
        text
    });
    run_with(&dir, verify_with_junit, &["link"]).expect_exit(0);
    assert!(received.join().unwrap().contains("<testsuites") && link.is_symlink());

    // If standard output is a regular file, `/dev/stdout` appends to that file.
    let mut stdout_file = File::create(dir.path().join("answer")).unwrap();
    writeln!(stdout_file, "before").unwrap();
    let mut verify = command(
        dir.path(),
        &["verify", "--state-dir", "state", "--junit", "/dev/stdout"],
    );
    verify.stdout(stdout_file).capture().expect_exit(0);
    let stdout = fs::read_to_string(dir.path().join("answer")).unwrap();
    assert!(
        stdout.starts_with("before\n<?xml") && stdout.contains("OK: "),
        "{stdout}"
    );
}

#[test]
fn state_dir_variable_may_be_one_path_with_a_comma() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    fs::rename(dir.path().join("state"), dir.path().join("raft,prod")).unwrap();
    for variable in [
        "OP_CONDUCTOR_INIT_STATE_DIR",
        "OP_CONDUCTOR_INIT_VERIFY_STATE_DIR",
    ] {
        command(dir.path(), &["verify"])
            .env(variable, "raft,prod")
            .capture()
            .expect_exit(0);

        // A value that is not an existing path is split at every comma.
        let two_paths = command(dir.path(), &["verify"])
            .env(variable, "raft,prod/a,raft,prod/b")
            .capture()
            .expect_exit(2);
        let text = two_paths.transcript();
        assert!(text.contains(" raft:"), "{text}");
    }
}
