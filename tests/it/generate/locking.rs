//! Tests of `generate` while a server or another command holds a lock.

use std::fs::File;
use std::process::Stdio;
use std::{fs, thread};

use insta::assert_snapshot;

use crate::common::command::{THREE_SERVER_FLAGS, command};
use crate::common::temp_dir;
use crate::fixtures::command_line::file_names;
use crate::fixtures::sample_state::run_generate;

#[test]
fn running_server_is_reported_and_nothing_is_replaced() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    let log = File::open(dir.path().join("raft-state/sequencer-2/raft-log.db")).unwrap();
    log.lock().unwrap();

    let output = run_generate(
        dir.path(),
        &["--force", "--initial-term", "5", "--lock-timeout", "60ms"],
    );
    assert_snapshot!(output.transcript());
    assert_eq!(file_names(&dir.path().join("raft-state")).len(), 4);
}

#[test]
fn locked_output_directory_is_reported_after_the_timeout() {
    let dir = temp_dir();
    fs::create_dir(dir.path().join("raft-state")).unwrap();
    let locked_dir = File::open(dir.path().join("raft-state")).unwrap();
    locked_dir.lock().unwrap();
    assert_snapshot!(run_generate(dir.path(), &["--lock-timeout", "0s"]).transcript());
}

#[test]
fn lock_released_before_the_timeout_is_acquired() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    let log = File::open(dir.path().join("raft-state/sequencer-2/raft-log.db")).unwrap();
    log.lock().unwrap();

    let flags = ["--force", "--initial-term", "5", "--lock-timeout", "30s"];
    let mut generate = command(
        dir.path(),
        &[&["generate"], &THREE_SERVER_FLAGS[..], &flags].concat(),
    );
    let mut child = generate
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    thread::sleep(std::time::Duration::from_millis(300));
    assert!(child.try_wait().unwrap().is_none(), "it waits");

    drop(log);
    assert!(child.wait().unwrap().success());
}

#[test]
fn init_containers_can_run_concurrently_on_a_shared_volume() {
    let dir = temp_dir();

    let mut children = Vec::new();
    for id in ["sequencer-1", "sequencer-2", "sequencer-3"] {
        let flags = [
            "--output-dir",
            "a/b/c",
            "--lock-timeout",
            "30s",
            "--only",
            id,
        ];
        let mut generate = command(
            dir.path(),
            &[&["generate"], &THREE_SERVER_FLAGS[..], &flags].concat(),
        );
        children.push(generate.stdout(Stdio::null()).spawn().unwrap());
    }
    for mut child in children {
        assert!(child.wait().unwrap().success());
    }

    let expected = ["cluster.json", "sequencer-1", "sequencer-2", "sequencer-3"];
    assert_eq!(file_names(&dir.path().join("a/b/c")), expected);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn log_that_is_written_during_the_wait_for_its_lock_is_kept() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    let state = dir.path().canonicalize().unwrap().join("raft-state");
    // Two servers are incomplete, so they need no --force.
    fs::remove_file(state.join("sequencer-1/raft-stable.db")).unwrap();
    fs::remove_file(state.join("sequencer-2/raft-stable.db")).unwrap();
    let path = state.join("sequencer-2/raft-log.db");
    let log = File::open(&path).unwrap();
    log.lock().unwrap();

    let args = [
        &["generate", "--lock-timeout", "60s"],
        &THREE_SERVER_FLAGS[..],
    ]
    .concat();
    let mut child = command(dir.path(), &args)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    // The comparison is over when the command holds two locks: the directory and the first log.
    let pid = format!(" {} ", child.id());
    while fs::read_to_string("/proc/locks")
        .unwrap()
        .matches(&pid)
        .count()
        < 2
    {
        assert!(child.try_wait().unwrap().is_none());
        thread::sleep(std::time::Duration::from_millis(10));
    }
    fs::write(&path, "new entries").unwrap();
    log.unlock().unwrap();

    assert_eq!(child.wait().unwrap().code(), Some(1));
    assert_eq!(fs::read(&path).unwrap(), b"new entries");
}
