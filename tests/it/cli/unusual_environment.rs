//! Commands in an unusual process environment: variables that are not UTF-8, and no way to start a
//! thread.

use std::ffi::OsStr;
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::execution_client::start_execution_client;

/// A stack size that no system can map.
const UNMAPPABLE_STACK_LEN: u64 = 1 << 60;

fn command_line(dir: &Path, line: &str) -> Command {
    command(dir, &line.split(' ').collect::<Vec<_>>())
}

/// Runs a command in which every attempt to start a thread fails, because no stack of that size can
/// be mapped.
fn run_without_threads(dir: &Path, line: &str) -> RunOutput {
    command_line(dir, line)
        .env("RUST_MIN_STACK", UNMAPPABLE_STACK_LEN.to_string())
        .capture()
}

/// Returns the URL of a server that closes every connection without a response.
fn start_unresponsive_server() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for connection in listener.incoming() {
            drop(connection);
        }
    });
    url
}

#[test]
fn non_utf8_variable_changes_no_exit_status() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    command_line(dir.path(), "backup state backups")
        .capture()
        .expect_exit(0);
    let latin1 = OsStr::from_bytes(b"caf\xe9");
    for (line, expected_status) in [
        ("verify state", 0),
        ("info state", 0),
        // Freshly generated state does not count toward a quorum, so the plan is refused.
        ("recover plan state", 1),
        ("restore backups new --dry-run", 0),
    ] {
        command_line(dir.path(), line)
            .capture()
            .expect_exit(expected_status);

        let variables = [
            (OsStr::new("X"), latin1),
            (latin1, OsStr::new("x")),
            (OsStr::new("OP_CONDUCTOR_X"), latin1),
        ];
        command_line(dir.path(), line)
            .envs(variables)
            .capture()
            .expect_exit(expected_status);
    }
}

#[test]
fn execution_client_is_queried_without_threads() {
    let dir = temp_dir();
    let url = start_execution_client(vec![
        serde_json::from_str(include_str!("../../vectors/payload/v3.block.json")).unwrap(),
    ]);
    for url in [url.clone(), url.replace("127.0.0.1", "localhost")] {
        let line = format!(
            "generate --nodes a:1 --server-ids a --initial-leader a --dry-run --execution-rpc \
             {url}"
        );
        run_without_threads(dir.path(), &line).expect_exit(0);
    }
}

#[test]
fn unreachable_servers_give_the_same_exit_status_without_threads() {
    let dir = temp_dir();
    let url = start_unresponsive_server();
    let generate = "generate --nodes a:1,b:1 --server-ids a,b --initial-leader a --only a \
                    --if-absent --output-dir new";
    for (line, expected_status) in [
        // `verify` has nothing to check.
        (format!("verify {url}"), 2),
        // `generate` refuses, because no peer can confirm that the cluster has never run.
        (format!("{generate} --peer-rpc {url}"), 1),
    ] {
        command_line(dir.path(), &line)
            .capture()
            .expect_exit(expected_status);

        run_without_threads(dir.path(), &line).expect_exit(expected_status);
    }
}

#[test]
fn local_server_is_checked_without_threads() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    // A stopped server is only inspected further if its state has an error.
    std::fs::write(dir.path().join("state/a/raft-log.db"), "not a database").unwrap();
    let mut verify = command_line(dir.path(), "verify state/a --format json");
    verify
        .env("OP_CONDUCTOR_RAFT_SERVER_ID", "a")
        .env("OP_CONDUCTOR_RAFT_STORAGE_DIR", dir.path().join("state"));
    let report = verify
        .env("RUST_MIN_STACK", UNMAPPABLE_STACK_LEN.to_string())
        .capture()
        .expect_exit(1)
        .json();
    assert!(!report["live"].as_array().unwrap().is_empty(), "{report}");
}

#[cfg(feature = "gate")]
#[test]
fn gate_is_inconclusive_without_threads() {
    run_without_threads(temp_dir().path(), "gate --state-dir missing").expect_exit(2);
}
