//! Checks the behavior of op-node and op-conductor that `handover` relies on, as
//! docs/development/upstream-contracts.md lists it.

use serde_json::{Value, json};

use super::fixture::HandoverFixture;
use crate::devnet::{Devnet, rpc, wait_for};

/// The active sequencer, which runs without op-conductor.
const SEQUENCER: usize = 0;
/// The server whose op-conductor is the leader.
const LEADER: usize = 1;
/// The server whose op-conductor is a follower.
const FOLLOWER: usize = 2;

/// Asserts that the real programs fulfill `contract`. `documented_commands` checks that this text is
/// a row of the document.
pub(super) fn assert_contract(contract: &str, is_fulfilled: bool) {
    assert!(
        is_fulfilled,
        "upstream has changed, so `handover` relies on a contract that no longer holds: {contract}"
    );
}

/// Checks all contracts that can be checked before the first handover. Afterwards, all programs run
/// with their original flags.
pub(super) fn check_contracts(fixture: &mut HandoverFixture) {
    check_start_sequencer_errors(fixture.devnet());
    check_node_identity(fixture.devnet());
    check_leader_forwards_calls(fixture.devnet());
    check_node_status(fixture.devnet());
    check_removal_of_unknown_server(fixture.devnet());
    check_pause_is_not_persistent(fixture.devnet_mut());
    check_node_starts_with_stopped_sequencer(fixture);

    let original_flags = fixture.node_flags(FOLLOWER);
    let devnet = fixture.devnet_mut();
    check_disabled_sequencer_cannot_start(devnet, &original_flags);
    check_admin_state_conflicts_with_conductor(devnet, &original_flags);
    devnet.start_program(&devnet.host(FOLLOWER), "op-node", &original_flags);

    check_node_shutdown_order();
}

fn check_start_sequencer_errors(devnet: &Devnet) {
    assert_contract(
        "op-node rejects `admin_startSequencer` if the hash is not that of its unsafe head, and \
         the call has no effect.",
        start_sequencer_error(devnet, LEADER).contains("block hash does not match")
            && devnet.active_sequencers() == [SEQUENCER],
    );
    assert_contract(
        "op-node rejects `admin_startSequencer` with \"not the leader\" if its op-conductor is \
         not the leader.",
        start_sequencer_error(devnet, FOLLOWER).contains("sequencer is not the leader"),
    );
    assert_contract(
        "op-node rejects `admin_startSequencer` with \"already running\" if it is already \
         sequencing.",
        start_sequencer_error(devnet, SEQUENCER).contains("sequencer already running"),
    );
    assert_contract(
        "op-node rejects `admin_stopSequencer` with \"not running\" if it is not sequencing.",
        rpc::error_message(&devnet.node_url(LEADER), "admin_stopSequencer", &json!([]))
            .contains("sequencer not running"),
    );
}

/// Calls `admin_startSequencer` with a hash of zero, and returns the error message.
fn start_sequencer_error(devnet: &Devnet, server: usize) -> String {
    let zero_hash = format!("0x{:064x}", 0);
    rpc::error_message(
        &devnet.node_url(server),
        "admin_startSequencer",
        &json!([zero_hash]),
    )
}

fn check_node_identity(devnet: &Devnet) {
    let sequencer_url = devnet.node_url(SEQUENCER);
    assert_contract(
        "op-node lists `admin` in its response to `rpc_modules`. kona-node lacks that method, and \
         before v1.10.0 starts sequencing without checking the hash or the leadership.",
        has_rpc_module(&sequencer_url, "admin"),
    );
    assert_contract(
        "op-node has the field `pending_safe_l2` in `optimism_syncStatus`. kona-node does not.",
        rpc::call(&sequencer_url, "optimism_syncStatus").unwrap()["pending_safe_l2"].is_object(),
    );

    let identity = rpc::call(&devnet.node_url(LEADER), "opp2p_self").unwrap();
    assert_contract(
        "op-node returns the addresses of its host from `opp2p_self`.",
        identity["addresses"]
            .to_string()
            .contains(&format!("/ip4/{}/", devnet.host(LEADER))),
    );
}

fn check_node_status(devnet: &Devnet) {
    let sequencer_url = devnet.node_url(SEQUENCER);
    let head = &rpc::call(&sequencer_url, "optimism_syncStatus").unwrap()["unsafe_l2"];
    let peer_count = rpc::call(&sequencer_url, "opp2p_peerStats").unwrap()["connected"].as_u64();
    assert_contract(
        "op-node returns the number, hash and time of its unsafe head from `optimism_syncStatus`, \
         and its peer count from `opp2p_peerStats`.",
        head["number"].is_u64()
            && head["hash"].is_string()
            && head["timestamp"].is_u64()
            && peer_count > Some(0),
    );

    let number = format!("{:#x}", head["number"].as_u64().unwrap());
    let output = rpc::call_with(&sequencer_url, "optimism_outputAtBlock", &json!([number]));
    assert_contract(
        "op-node returns the hash of a recent unsafe block from `optimism_outputAtBlock`.",
        output.is_some_and(|output| output["blockRef"]["hash"] == head["hash"]),
    );
}

fn has_rpc_module(url: &str, module: &str) -> bool {
    rpc::call(url, "rpc_modules").unwrap()[module].is_string()
}

fn check_leader_forwards_calls(devnet: &Devnet) {
    let leader_url = devnet.conductor_url(LEADER);
    let follower_url = devnet.conductor_url(FOLLOWER);
    let params = json!(["latest", false]);
    assert_contract(
        "The leader's op-conductor forwards `eth_getBlockByNumber` to its execution client. A \
         follower rejects the call with \"non-leader\".",
        has_rpc_module(&leader_url, "eth")
            && rpc::error_message(&leader_url, "eth_getBlockByNumber", &params).is_empty()
            && rpc::error_message(&follower_url, "eth_getBlockByNumber", &params)
                .contains("non-leader"),
    );
    assert_contract(
        "The leader's op-conductor forwards `optimism_rollupConfig` to its op-node.",
        rollup_genesis(&leader_url) == rollup_genesis(&devnet.node_url(SEQUENCER)),
    );
    assert_contract(
        "The leader's op-conductor forwards `admin_sequencerActive` to its op-node.",
        rpc::call(&leader_url, "admin_sequencerActive") == Some(json!(false)),
    );
}

fn rollup_genesis(url: &str) -> Value {
    rpc::call(url, "optimism_rollupConfig").unwrap()["genesis"].clone()
}

fn check_removal_of_unknown_server(devnet: &Devnet) {
    let leader_url = devnet.conductor_url(LEADER);
    let members_before = cluster_members(&leader_url);
    let result = rpc::call_with(&leader_url, "conductor_removeServer", &json!(["nobody", 0]));
    assert_contract(
        "If the server id is not a member of the cluster, `conductor_removeServer` changes \
         nothing and returns no error.",
        result.is_some() && cluster_members(&leader_url) == members_before,
    );
}

fn cluster_members(leader_url: &str) -> Value {
    rpc::call(leader_url, "conductor_clusterMembership").unwrap()["servers"].clone()
}

fn check_pause_is_not_persistent(devnet: &mut Devnet) {
    let paused_flags = devnet.program_flags(&devnet.host(FOLLOWER), "op-conductor");
    let mut unpaused_flags = paused_flags.clone();
    unpaused_flags.retain(|flag| flag != "--paused");

    let initially_paused = is_paused_after_restart(devnet, &unpaused_flags);
    rpc::call(&devnet.conductor_url(FOLLOWER), "conductor_pause").unwrap();
    assert_contract(
        "op-conductor does not store its paused state, so it resumes if it restarts without \
         `--paused`.",
        !initially_paused
            && !is_paused_after_restart(devnet, &unpaused_flags)
            && is_paused_after_restart(devnet, &paused_flags),
    );
}

/// Restarts the follower's op-conductor with `flags`, and returns whether it is paused.
fn is_paused_after_restart(devnet: &mut Devnet, flags: &[String]) -> bool {
    devnet.start_program(&devnet.host(FOLLOWER), "op-conductor", flags);
    let paused = wait_for("op-conductor", || {
        rpc::call(&devnet.conductor_url(FOLLOWER), "conductor_paused")
    });
    paused.as_bool().unwrap()
}

fn check_node_starts_with_stopped_sequencer(fixture: &mut HandoverFixture) {
    fixture.restart_node(LEADER);
    assert_contract(
        "With `--conductor.enabled`, op-node always starts with its sequencer stopped.",
        fixture.devnet().active_sequencers() == [SEQUENCER],
    );
}

fn check_disabled_sequencer_cannot_start(devnet: &mut Devnet, original_flags: &[String]) {
    let mut flags = original_flags.to_vec();
    flags.retain(|flag| !flag.starts_with("--sequencer") && !flag.starts_with("--conductor"));
    devnet.start_program(&devnet.host(FOLLOWER), "op-node", &flags);
    wait_for("op-node", || {
        rpc::call(&devnet.node_url(FOLLOWER), "optimism_rollupConfig")
    });

    assert_contract(
        "op-node rejects `admin_startSequencer` with \"not enabled\" if it runs without \
         `--sequencer.enabled`.",
        start_sequencer_error(devnet, FOLLOWER).contains("sequencer is not enabled"),
    );
}

fn check_admin_state_conflicts_with_conductor(devnet: &mut Devnet, original_flags: &[String]) {
    let first_start_succeeds = starts_with_admin_state(devnet, original_flags);
    let second_start_succeeds = starts_with_admin_state(devnet, original_flags);
    assert_contract(
        "With both `--conductor.enabled` and `--rpc.admin-state`, op-node starts once, but fails \
         at every restart.",
        first_start_succeeds && !second_start_succeeds,
    );
}

/// Restarts the follower's op-node with `--rpc.admin-state`. Returns true once it has written that
/// file and responds, or false once it has rejected its configuration.
fn starts_with_admin_state(devnet: &mut Devnet, original_flags: &[String]) -> bool {
    let host = devnet.host(FOLLOWER);
    let mut flags = original_flags.to_vec();
    flags.push("--rpc.admin-state=admin-state.json".to_owned());
    devnet.start_program(&host, "op-node", &flags);

    wait_for("op-node", || {
        let has_failed = devnet
            .log_tails()
            .contains("config persistence must be disabled");
        let has_state_file = devnet.home_dir(&host).join("admin-state.json").exists();
        let is_running =
            has_state_file && rpc::call(&rpc::node_url(&host), "admin_sequencerActive").is_some();
        (is_running || has_failed).then_some(is_running)
    })
}

/// Checks the order of the two calls in op-node's source code.
fn check_node_shutdown_order() {
    let source = std::fs::read_to_string(
        crate::upstream_claims::download_optimism_source().join("op-node/node/node.go"),
    )
    .unwrap();
    let stop_rpc_offset = source.find("n.server.Stop()");
    let stop_sequencer_offset = source.find("n.l2Driver.StopSequencer(ctx)");
    assert_contract(
        "During shutdown, op-node closes its RPC server before it stops sequencing.",
        stop_rpc_offset.is_some() && stop_rpc_offset < stop_sequencer_offset,
    );
}
