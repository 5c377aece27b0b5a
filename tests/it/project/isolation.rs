//! The tests depend neither on the user's environment, nor on the op-conductors of the host, nor on
//! each other.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use crate::common::command::command;
use crate::common::output::Capture;
use crate::common::program::{HIDE_CONDUCTORS, launcher};
use crate::common::state::read_file_tree;
use crate::common::{for_each_concurrently, temp_dir, write_executable};
use crate::fixtures::sample_state::generate_three;

#[test]
fn only_one_helper_knows_the_path_of_the_program() {
    let variable = ["CARGO_BIN", "EXE"].join("_");
    let mut files = read_file_tree(Path::new("tests"));
    files.retain(|path, content| {
        path.ends_with(".rs") && String::from_utf8_lossy(content).contains(&variable)
    });
    assert_eq!(files.into_keys().collect::<Vec<_>>(), ["common/program.rs"]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn program_does_not_see_an_op_conductor_of_the_host() {
    // The process is a shell with op-conductor's name and settings. It ends with its input.
    let host = generate_three(&[]);
    let executable = host.path().join("op-conductor");
    symlink("/bin/sh", &executable).unwrap();
    let storage_dir = fs::canonicalize(host.path().join("raft-state")).unwrap();
    let mut conductor = launcher(executable)
        .args(["-c", "echo started; read line"])
        .env("OP_CONDUCTOR_RAFT_SERVER_ID", "sequencer-1")
        .env("OP_CONDUCTOR_RAFT_STORAGE_DIR", &storage_dir)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    BufReader::new(conductor.stdout.take().unwrap())
        .read_line(&mut String::new())
        .unwrap();

    let dir = temp_dir();
    let isolated = command(dir.path(), &["info"]).capture();
    let exposed = command(dir.path(), &["info"])
        .env_remove(HIDE_CONDUCTORS)
        .capture();
    conductor.wait().unwrap();

    let storage_dir = storage_dir.to_str().unwrap();
    assert!(exposed.stderr.contains(storage_dir), "{exposed}");
    assert_eq!(isolated.exit_code(), 2, "{isolated}");
    assert!(!isolated.stderr.contains(storage_dir), "{isolated}");
}

#[test]
fn new_executable_starts_while_other_threads_spawn_processes() {
    let dir = temp_dir();
    let paths: Vec<_> = (0..400)
        .map(|number| dir.path().join(number.to_string()))
        .collect();

    for_each_concurrently(&paths, 8, |path| {
        write_executable(path, "#!/bin/sh\n");
        launcher(path).capture().expect_exit(0);
    });
}
