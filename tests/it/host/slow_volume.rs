//! Tests a log that takes as long to read as that of a busy chain. strace delays each read.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use op_conductor_init::raft::LogType;

use crate::common::state::append_log_entry;
use crate::fixtures::cluster::{Cluster, encode_members};
use crate::fixtures::running_log::{corrupt_database, server_with_large_entries, simulate_commits};
use crate::host::local_host::{assert_contains, run_on_new_host};

/// Runs the program on a host whose op-conductor is the server `a` in `storage_dir`.
fn run_with_read_delay(storage_dir: &Path, delay: Duration, arguments: &str) -> String {
    let storage_dir = storage_dir.display();
    let delay_us = delay.as_micros();
    run_on_new_host(&format!(
        r#"
        ip link set lo up
        strace -f -qq -o trace -P {storage_dir}/a/raft-log.db -e trace=pread64 \
            -e inject=pread64:delay_enter={delay_us} env -i PATH="$PWD/bin" \
            OP_CONDUCTOR_RAFT_SERVER_ID=a OP_CONDUCTOR_RAFT_STORAGE_DIR={storage_dir} \
            "$BINARY" {arguments} && echo "status 0" || echo "status $?"
        "#
    ))
}

/// Returns a server whose log is too large to be copied into memory, and whose cluster is on
/// loopback addresses.
fn server_with_long_log() -> (Cluster, PathBuf) {
    let (cluster, log) = server_with_large_entries(230);
    let members = encode_members(&[
        ("a", "127.0.0.1:50050"),
        ("b", "127.0.0.2:50050"),
        ("c", "127.0.0.3:50050"),
    ]);
    append_log_entry(&log, 1, 1, LogType::Configuration, Some(&members));
    (cluster, log)
}

#[test]
#[ignore = "extended: needs root, unshare, ip and strace"]
fn status_does_not_blame_a_volume_for_the_length_of_the_log() {
    let (cluster, _) = server_with_long_log();
    let output = run_with_read_delay(cluster.path(), Duration::from_millis(50), "status --json");
    assert!(!output.contains("volume_unresponsive"), "{output}");
    assert_contains(&output, &["127.0.0.3:50050", "server_down"]);
}

#[test]
#[ignore = "extended: needs root, unshare, ip and strace"]
fn status_blames_a_volume_on_which_a_small_read_times_out() {
    let (cluster, _) = server_with_large_entries(1);
    let output = run_with_read_delay(cluster.path(), Duration::from_secs(3), "status --json");
    assert_contains(&output, &["volume_unresponsive"]);
}

/// Runs `verify` without an argument, while the server commits faster than the pages can be read.
fn verify_busy_server(cluster: &Cluster, log: &Path) -> String {
    thread::scope(|scope| {
        let run =
            scope.spawn(|| run_with_read_delay(cluster.path(), Duration::from_millis(2), "verify"));
        while !run.is_finished() {
            simulate_commits(log);
            thread::sleep(Duration::from_millis(150));
        }
        run.join().unwrap()
    })
}

#[test]
#[ignore = "extended: needs root, unshare, ip and strace"]
fn verify_says_that_the_pages_were_not_checked() {
    let (cluster, log) = server_with_long_log();
    assert_contains(
        &verify_busy_server(&cluster, &log),
        &["no errors", "NODE-006"],
    );
}

#[test]
#[ignore = "extended: needs root, unshare, ip and strace"]
fn verify_reports_a_corrupt_leaf_even_if_the_pages_cannot_be_checked() {
    let (cluster, log) = server_with_long_log();
    corrupt_database(&log, |file| file.zero_page(file.child(50)));
    assert_contains(
        &verify_busy_server(&cluster, &log),
        &["BOLT-016", "NODE-006", "status 1"],
    );
}
