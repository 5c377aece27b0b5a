//! Tests of a host that returns with its old state after the other servers were recovered.

use op_conductor_init::raft::{Index, LOGS_BUCKET};
use op_conductor_init::state::entries::Entries;

use super::kept_blocks::{main_branch, severity, start_client};
use super::*;
use crate::common::state::{read_file_tree, write_file_tree};
use crate::fixtures::command_line::run_line;

/// The last block of the recovered cluster.
const RECOVERED_HEAD: u64 = 103;

/// Returns a cluster that was recovered from `b` alone, and has elected a leader. Server `a` has
/// its old log, which ends with the block `old_head`.
fn recover_without_a(old_head: u64) -> StoppedCluster {
    let cluster = StoppedCluster::new();
    cluster.store_blocks("a", &main_branch(old_head));
    let client = start_client(main_branch(RECOVERED_HEAD));
    let plan = format!(
        "plan state/b --execution-rpc {client} --output plan.json --allow RECOVER-001,RECOVER-002"
    );
    let output = cluster.recover(&plan).expect_exit(0).json();
    cluster
        .recover("apply plan.json state --only b")
        .expect_exit(0);

    let index = output["plan"]["index"].as_u64().unwrap() + 3;
    let term = output["plan"]["term"].as_u64().unwrap() + 4;
    let leader = cluster.state.join("b");
    append_log_entry(&leader.join(LOG_FILE), index, term, LogType::Noop, None);
    put_store_value(
        &leader.join(STABLE_FILE),
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &term.to_be_bytes(),
    );
    fs::remove_dir_all(cluster.server("c")).unwrap();
    write_file_tree(&cluster.state.join("c"), &read_file_tree(&leader));
    cluster
}

/// Gives `a` the leader's snapshot, term and entries. As in Raft, it keeps its old entries.
fn catch_up(cluster: &StoppedCluster) {
    let leader = cluster.state.join("b");
    let returned = cluster.state.join("a");
    let mut files = read_file_tree(&leader);
    files.insert(
        LOG_FILE.to_owned(),
        fs::read(returned.join(LOG_FILE)).unwrap(),
    );
    fs::remove_dir_all(&returned).unwrap();
    write_file_tree(&returned, &files);
    let mut entries = Entries::open(&leader, Index(0)).unwrap();
    while let Some((index, value)) = entries.next_bytes().unwrap() {
        put_store_value(
            &returned.join(LOG_FILE),
            LOGS_BUCKET,
            &index.to_key(),
            value,
        );
    }
}

fn run_with_json(cluster: &StoppedCluster, line: &str) -> RunOutput {
    run_line(cluster.dir.path(), &format!("{line} --format json"))
}

#[test]
fn apply_and_verify_advise_replacing_the_server() {
    let cluster = recover_without_a(RECOVERED_HEAD);
    run_line(cluster.dir.path(), "recover apply plan.json state --only a")
        .expect_exit(1)
        .expect_in_stderr("runbooks/replace-server");

    let report = run_with_json(&cluster, "verify state").json();
    assert_eq!(severity(&report, "CLUSTER-030"), Some("warning"));
    assert_eq!(
        report["what_to_do"]["steps"][0]["action"], "rejoin_servers",
        "{report}"
    );

    catch_up(&cluster);
    assert_eq!(
        severity(
            &run_with_json(&cluster, "verify state").json(),
            "CLUSTER-030"
        ),
        None
    );
}

#[test]
fn skipped_indexes_do_not_hide_blocks_that_the_recovery_lacks() {
    let report = run_with_json(&recover_without_a(140), "verify state")
        .expect_exit(1)
        .json();
    assert_eq!(severity(&report, "CLUSTER-002"), Some("error"));
}

#[test]
fn discarded_blocks_are_neither_the_head_nor_a_rollback() {
    let cluster = recover_without_a(110);
    catch_up(&cluster);
    let info = run_with_json(&cluster, "info state/a")
        .expect_exit(0)
        .json();
    assert_eq!(
        info["nodes"][0]["unsafe_head"]["number"], RECOVERED_HEAD,
        "{info}"
    );

    let client = start_client(main_branch(RECOVERED_HEAD));
    let verify = format!("verify state/a --execution-rpc {client} --fail-on warning");
    for line in [
        &verify,
        "backup state backups",
        "restore backups copy --force",
        "log stats state/a",
        "log diff state/a copy/a",
        "compact state/a --output-dir compacted",
        "salvage state/a --output-dir salvaged",
        "recover plan state --output second.json",
        "recover apply second.json state",
        // The old entries are now in an undo point.
        &verify,
    ] {
        run_with_json(&cluster, line).expect_exit(0);
    }
}

#[test]
fn advice_to_replace_the_server_names_a_block_that_only_it_has() {
    let cluster = recover_without_a(110);
    let output = run_line(cluster.dir.path(), "verify state");
    assert!(output.single_line().contains("lacks block 110"), "{output}");
}
