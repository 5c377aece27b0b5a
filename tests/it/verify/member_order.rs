//! Each host has generated its own state from the same members, and has listed itself first.

use std::path::Path;

use op_conductor_init::raft::{LOG_FILE, LogType};

use super::finding_ids::LOGS_DIVERGE;
use super::findings::fixture::{V4, encode, encode_voters, entry};
use crate::common::command::run_in;
use crate::common::state::{V3_PAYLOAD_PATH, append_log_entry, put_store_value};
use crate::common::temp_dir;
use crate::fixtures::cluster::ABC;
use crate::fixtures::command_line::run_line;

const HOSTS: &str = "host-a host-b host-c";

fn generate_on_each_host(dir: &Path, election: &str) {
    for ids in [["a", "b", "c"], ["b", "a", "c"], ["c", "a", "b"]] {
        let nodes = ids.map(|id| format!("{id}={id}.example:50050")).join(",");
        let line = format!(
            "generate --nodes {nodes} --initial-leader a --election {election} --only {0} \
             --output-dir host-{0} --unsafe-head",
            ids[0]
        );
        let args: Vec<&str> = line.split(' ').chain([V3_PAYLOAD_PATH]).collect();
        run_in(dir, &args).expect_exit(0);
    }
}

/// Stores an entry without a timestamp on server `id`.
fn put_generated_entry(dir: &Path, id: &str, index: u64, term: u64, kind: LogType, data: &[u8]) {
    let log = dir.join(format!("host-{id}/{id}/{LOG_FILE}"));
    let value = encode(&entry(index, term, kind, data));
    put_store_value(&log, b"logs", &index.to_be_bytes(), &value);
}

/// Gives the servers `ids` the last generated entry of the initial leader, and one that it appended.
fn replicate_to(dir: &Path, ids: &[&str]) {
    for id in ids {
        put_generated_entry(dir, id, 3, 4, LogType::Configuration, &encode_voters(ABC));
        let log = dir.join(format!("host-{id}/{id}/{LOG_FILE}"));
        append_log_entry(&log, 4, 1004, LogType::Noop, None);
    }
}

#[test]
fn order_of_the_members_is_no_error() {
    for (election, used_ids) in [("open", &[][..]), ("named", &["a", "b"]), ("named", ABC)] {
        let dir = temp_dir();
        generate_on_each_host(dir.path(), election);
        replicate_to(dir.path(), used_ids);
        run_line(dir.path(), &format!("verify {HOSTS}")).expect_exit(0);
    }
}

#[test]
fn order_of_the_members_does_not_prevent_a_recovery() {
    let dir = temp_dir();
    generate_on_each_host(dir.path(), "named");
    replicate_to(dir.path(), ABC);
    run_line(dir.path(), &format!("recover plan {HOSTS}")).expect_exit(0);
}

#[test]
fn order_of_the_members_does_not_hide_different_blocks() {
    let dir = temp_dir();
    generate_on_each_host(dir.path(), "named");
    put_generated_entry(dir.path(), "c", 2, 1, LogType::Command, V4);
    replicate_to(dir.path(), ABC);
    run_line(dir.path(), &format!("verify {HOSTS} --json"))
        .expect_exit(1)
        .expect_in_stdout(LOGS_DIVERGE);
}
