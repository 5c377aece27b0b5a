//! `--wait`, `--watch` and `--timeout`.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread;
use std::time::Duration;

use super::test_cluster::{ClosedPort, TestCluster};
use super::{assert_state, run_json, status};
use crate::common::command::command;
use crate::common::simulated_cluster::{Failure, Interference, Process};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

#[test]
fn wait_outlasts_an_outage() {
    let servers = TestCluster::start();
    servers.state().gateway(Process::Conductor(0)).outage = Some(Failure::Hang);
    thread::scope(|scope| {
        let waiting = scope.spawn(|| {
            status(&format!(
                "{} --wait 10m --healthy-for 1s",
                servers.conductor_urls[0]
            ))
        });
        // The first check gets no response, which would end a run without --wait.
        while servers.calls().is_empty() && !waiting.is_finished() {
            thread::sleep(Duration::from_millis(10));
        }
        servers.state().clear_access_faults();
        assert_state(&waiting.join().unwrap(), "healthy", 0);
    });
}

#[test]
fn wait_ends_with_the_last_state() {
    let port = ClosedPort::new();
    assert_state(&status(&format!("{} --wait 1s", port.url())), "unknown", 2);
}

#[test]
fn wait_says_what_it_is_waiting_for() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
    for (arguments, expected) in [
        (
            "--members config.toml --healthy-for 0s".to_owned(),
            "a new block",
        ),
        (
            format!("{} --healthy-for 2s", servers.urls()),
            "healthy for 2s",
        ),
    ] {
        let line = format!("status {arguments} --wait 10m --timeout 1m");
        run_line(dir.path(), &line)
            .expect_exit(0)
            .expect_in_stderr(expected);
    }
}

#[test]
fn standby_site_passes_only_if_that_is_allowed() {
    let servers = TestCluster::start_halted();
    servers.start_external_sequencer();
    let urls = servers.urls();
    let allowed = status(&format!(
        "{urls} --wait 10m --healthy-for 1s --allow-standby"
    ));
    assert_state(&allowed, "standby", 0);
    assert_state(
        &status(&format!("{urls} --wait 1s --timeout 1m")),
        "standby",
        1,
    );
}

/// Starts `status --watch`, and returns the process and the lines of its output.
fn watch(arguments: &[&str]) -> (Child, impl Iterator<Item = String> + use<>) {
    let mut child = command(
        Path::new("/"),
        &[&["status", "--watch"], arguments].concat(),
    )
    .stdout(Stdio::piped())
    .spawn()
    .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    (child, lines.map_while(Result::ok))
}

#[test]
fn watch_repeats_json_until_its_reader_is_gone() {
    let port = ClosedPort::new();
    let (mut child, lines) = watch(&[&port.url(), "--format=json"]);
    let report_count = lines.filter(|line| line == "{").take(2).count();
    assert_eq!(child.wait().unwrap().code(), Some(2));
    assert_eq!(report_count, 2);
}

#[test]
fn watch_prints_text_only_when_something_changes() {
    let servers = TestCluster::start();
    let (mut child, lines) = watch(&[&servers.conductor_urls[0], "--timeout=1m"]);
    // Each check ends by asking the leader for its version.
    let is_check = |(id, method): &&(_, String)| *id == "n1" && method == "health_status";
    while servers.calls().iter().filter(is_check).count() < 3 {
        thread::sleep(Duration::from_millis(10));
    }
    servers.state().world.servers[2].conductor.is_paused = true;

    let first_words: Vec<String> = lines
        .filter_map(|line| Some(line.split(' ').next()?.to_owned()))
        .filter(|word| ["HEALTHY:", "Unconfirmed", "DEGRADED:"].contains(&word.as_str()))
        .take(3)
        .collect();
    // The process notices the closed pipe although it has nothing to print.
    assert_eq!(child.wait().unwrap().code(), Some(1));
    assert_eq!(first_words, ["HEALTHY:", "Unconfirmed", "DEGRADED:"]);
}

#[test]
fn stopped_op_node_is_found_before_the_health_check_finds_it() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
    servers.state().world.crash(Process::Node(2));
    servers.state().intercept(|_, call, _| {
        (call.method == "conductor_sequencerHealthy").then(|| Interference::Reply(Ok(true.into())))
    });
    let json = run_json(
        dir.path(),
        "status --members config.toml --wait 1s --timeout 1m",
    );
    assert_state(&json["live"][0], "degraded", 1);
    assert_eq!(json["live"][0]["problems"][0]["id"], "op_node_down");
}

#[test]
fn timeout_allows_for_a_slow_gateway() {
    let servers = TestCluster::start();
    servers.state().gateway(Process::Conductor(0)).delay = Duration::from_millis(5500);
    let url = &servers.conductor_urls[0];
    assert_state(&status(url), "unknown", 2);
    assert_state(&status(&format!("{url} --timeout 1m")), "healthy", 0);
}
