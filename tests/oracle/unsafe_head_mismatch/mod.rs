//! Tests the documented fixes for a chain that is halted because the execution clients and the Raft
//! state have different unsafe heads.
//!
//! The commands come from the sections of docs/runbooks/chain-halted.md that `explain` prints for
//! op-conductor's log message, and from the output of `verify --execution-rpc`.

mod cluster;
pub(crate) mod runbook;

use std::time::SystemTime;

use serde_json::Value;

use self::cluster::{BlockId, MismatchCluster};
use self::runbook::RunbookCommands;
use crate::devnet::namespace::run_in_namespace;
use crate::devnet::{Devnet, SERVERS, rpc};

/// The error that op-conductor logs if it cannot start the sequencer on the unsafe head in Raft.
const MISMATCH_MESSAGE: &str = "unsafe head mismatch";

#[tokio::test(flavor = "multi_thread")]
async fn documented_commands_fix_each_kind_of_unsafe_head_mismatch() {
    let name = "unsafe_head_mismatch::documented_commands_fix_each_kind_of_unsafe_head_mismatch";
    run_in_namespace(name, 2, run_scenarios).await;
}

/// Runs all scenarios on one devnet, because starting its programs takes most of the time.
fn run_scenarios() {
    let mut cluster = MismatchCluster {
        devnet: Devnet::start(),
    };
    cluster.devnet.stop_transactions();

    start_cluster_on_outdated_head(&mut cluster);
    let leader = fix_outdated_head_by_manual_start(&cluster);
    fix_lagging_leader_by_transfer(&mut cluster, leader);
    fix_lost_blocks_by_replay(&mut cluster);
    fix_lost_blocks_by_reorg(&mut cluster);
}

/// Generates state from block 2 while a standalone sequencer keeps producing blocks, and starts the
/// cluster on that state.
fn start_cluster_on_outdated_head(cluster: &mut MismatchCluster) {
    // Server 0 sequences on its own, and server 2 follows it.
    cluster.start_managed_nodes(&[2]);
    cluster.start_node(0, &[]);
    wait_for_block(cluster, 2, 3);

    let addresses = SERVERS
        .map(|server| cluster.devnet.raft_address(server))
        .join(",");
    let generate = "op-conductor-init generate --server-ids sequencer-0,sequencer-1,sequencer-2 \
                    --initial-leader sequencer-1";
    cluster.run_commands(
        0,
        &format!("{generate} --nodes {addresses} --execution-rpc URL --block 2"),
    );
    wait_for_block(cluster, 2, 5);

    // The execution client of the initial leader has no block yet.
    cluster.start_managed_nodes(&[0, 1]);
    cluster.start_conductors();
    assert!(cluster.wait_for_halt(0, u64::MAX));
}

/// Fixes a cluster whose Raft state is behind the execution clients. Returns the leader.
fn fix_outdated_head_by_manual_start(cluster: &MismatchCluster) -> usize {
    let last_block = cluster.block(2, "latest").unwrap();

    start_sequencer_manually(cluster);

    let leader = cluster.wait_for_block_production("the generated unsafe head is outdated");
    assert_block_is_kept(cluster, leader, last_block);
    leader
}

/// Makes a server with a rolled-back execution client the leader, and fixes that by transferring
/// leadership.
fn fix_lagging_leader_by_transfer(cluster: &mut MismatchCluster, current_leader: usize) {
    let lagging_server = (current_leader + 1) % 3;
    let rollback = cluster.roll_back_clients(&[lagging_server], Some(lagging_server));

    let transfer_command = RunbookCommands::from_runbook()
        .transfer_to_id
        .replace(" ID ", &format!(" sequencer-{current_leader} "))
        .replace("--members config.toml", "--conductor-rpc CONDUCTOR --yes");
    if rollback.is_halted {
        cluster.run_commands(lagging_server, &transfer_command);
    }
    cluster.wait_for_block_production("the leader's execution client is behind");
}

/// Rolls back all execution clients, and replays the missing blocks from the Raft log.
fn fix_lost_blocks_by_replay(cluster: &mut MismatchCluster) {
    let rollback = cluster.roll_back_clients(&SERVERS, None);
    assert!(
        rollback.is_halted,
        "the chain must halt if no client has the blocks"
    );

    let command = RunbookCommands::from_runbook().replay;
    for server in SERVERS {
        let commands = format!("{command} --yes")
            .replace("sequencer-1", &format!("sequencer-{server}"))
            .replace("CLIENT", "URL");
        cluster.run_commands(server, &commands);
    }

    let leader = cluster.wait_for_block_production("all clients lost blocks that Raft has");
    assert_block_is_kept(cluster, leader, rollback.last_block);
}

/// Rolls back all execution clients, and follows the steps of `verify` to continue from the
/// clients' head.
fn fix_lost_blocks_by_reorg(cluster: &mut MismatchCluster) {
    let rollback = cluster.roll_back_clients(&SERVERS, None);
    assert!(
        rollback.is_halted,
        "the chain must halt if no client has the blocks"
    );
    for server in SERVERS {
        cluster
            .devnet
            .stop_program(&cluster.devnet.host(server), "op-conductor");
    }

    // `verify` offers two alternatives, a replay of the missing blocks and a reorg. This scenario
    // follows the reorg.
    let output = cluster.run_commands(
        0,
        "op-conductor-init verify --state-dir raft-state --execution-rpc URL --format json",
    );
    let report: Value = serde_json::from_str(&output).unwrap();
    let steps = report["what_to_do"]["steps"].as_array().unwrap();
    let commands: Vec<&str> = steps
        .iter()
        .map(|step| step.get("only_if").unwrap_or(step))
        .filter_map(|action| action["command"].as_str())
        .filter(|command| !command.contains("op-conductor-init replay"))
        .collect();
    assert!(!commands.is_empty(), "{steps:#?}");
    for command in commands {
        cluster.run_commands(0, command);
    }

    cluster.start_conductors();
    cluster.wait_for_block_production("the clients were rolled back as in a reorg");
}

/// Follows the runbook's section "Start the sequencer manually".
fn start_sequencer_manually(cluster: &MismatchCluster) {
    let [
        pause,
        is_active,
        sync_status,
        get_block,
        transfer,
        start,
        resume,
    ] = RunbookCommands::from_runbook().manual_start;

    // Pause the cluster, and find the server with the highest block. The leader wins a tie.
    repeat_until_ok(cluster, pause);
    for response in cluster.run_commands_on_all(is_active) {
        assert!(response.contains("\"result\":false"), "{response}");
    }
    let heads = cluster
        .run_commands_on_all(sync_status)
        .map(|response| parse_unsafe_head(&response));
    let leader = cluster.wait_for_leader();
    let best_server = SERVERS
        .into_iter()
        .max_by_key(|&server| (heads[server].number, server == leader))
        .unwrap();

    // Check that all heads are on its branch. An op-node that has just started reports block 0.
    for head in heads.iter().filter(|head| head.number > 0) {
        let request = get_block
            .replace("CLIENT", "URL")
            .replace("0x1267", &format!("{:#x}", head.number));
        let response = cluster.run_commands(best_server, &request);
        assert!(response.contains(&head.hash), "{response}");
    }

    // Make that server the leader.
    if best_server != leader {
        let transfer = transfer.replace("sequencer-2", &format!("sequencer-{best_server}"));
        cluster.run_commands(leader, &transfer);
        cluster.wait_until("the next leader", || cluster.leaders() == [best_server]);
    }

    // Start its sequencer, and resume the cluster once the chain has caught up.
    cluster.run_commands(
        best_server,
        &start.replace("HASH", &heads[best_server].hash),
    );
    cluster.wait_for("recent blocks", || {
        let block = rpc::get_block(&cluster.devnet.execution_url(best_server), "latest")?;
        let timestamp = rpc::parse_quantity(&block["timestamp"])?;
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
        (timestamp + 5 > now).then_some(())
    });
    repeat_until_ok(cluster, &format!("{resume} --yes"));
}

/// Runs a `member` command until it succeeds, because a busy host can make a server miss a request.
fn repeat_until_ok(cluster: &MismatchCluster, command: &str) {
    cluster.wait_until(command, || {
        cluster.run_commands(0, command).starts_with("OK")
    });
}

/// Extracts the unsafe head from a response to `optimism_syncStatus`.
fn parse_unsafe_head(response: &str) -> BlockId {
    let response: Value = serde_json::from_str(response).unwrap();
    let head = &response["result"]["unsafe_l2"];
    BlockId {
        number: head["number"].as_u64().unwrap(),
        hash: head["hash"].as_str().unwrap().to_owned(),
    }
}

/// Waits until the execution client of `server` has the block with this number.
fn wait_for_block(cluster: &MismatchCluster, server: usize, number: u64) {
    cluster.wait_until("blocks", || {
        cluster
            .block(server, "latest")
            .is_some_and(|block| block.number >= number)
    });
}

/// Asserts that `block` is still part of the chain on `server`.
fn assert_block_is_kept(cluster: &MismatchCluster, server: usize, block: BlockId) {
    assert_eq!(
        cluster.block(server, &format!("{:#x}", block.number)),
        Some(block),
        "a block was lost"
    );
}
