//! `--wait`, `--watch` and `--timeout`.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use super::test_cluster::{ClosedPort, TestCluster};
use super::{assert_state, status};
use crate::common::command::command;
use crate::common::simulated_cluster::{Failure, Process};
use crate::common::temp_dir;

#[test]
fn wait_outlasts_an_outage() {
    let servers = TestCluster::start();
    servers.state().gateway(Process::Conductor(0)).outage = Some(Failure::Hang);
    thread::scope(|scope| {
        let waiting = scope.spawn(|| status(&format!("{} --wait 10m", servers.conductor_urls[0])));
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
fn watch_repeats_until_its_reader_is_gone() {
    let port = ClosedPort::new();
    let dir = temp_dir();
    let mut child = command(dir.path(), &["status", &port.url(), "--watch"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap())
        .lines()
        .map_while(Result::ok);
    let report_count = lines
        .filter(|line| line.starts_with("UNKNOWN: "))
        .take(2)
        .count();
    assert_eq!(child.wait().unwrap().code(), Some(2));
    assert_eq!(report_count, 2);
}

#[test]
fn timeout_allows_for_a_slow_gateway() {
    let servers = TestCluster::start();
    servers.state().gateway(Process::Conductor(0)).delay = Duration::from_millis(2500);
    let url = &servers.conductor_urls[0];
    assert_state(&status(url), "unknown", 2);
    assert_state(&status(&format!("{url} --timeout 1m")), "healthy", 0);
}
