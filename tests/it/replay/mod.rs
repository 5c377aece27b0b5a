//! Tests `replay` on a simulated cluster. tests/it/cluster_simulation combines its watcher with
//! random faults.

mod watcher_checks;
mod watcher_names;

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use op_conductor_init::raft::LogType;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::common::command::{command, run_in};
use crate::common::simulated_cluster::{
    Block, Failure, FollowSource, Interference, Layout, MAX_REQUEST_LEN, Process, SimulatedCluster,
    World,
};
use crate::common::state::read_file_tree;
use crate::common::{assert_matches_schema, temp_dir};
use crate::fixtures::cluster::{ABC, identical_servers, noop};
use crate::fixtures::hard_fork::{with_longer_layout, with_other_encoding};
use crate::fixtures::watcher::Watcher;

const SERVERS: [usize; 3] = [0, 1, 2];
const LOST_COUNT: u64 = 20;

/// A cluster whose execution clients have lost their latest blocks.
struct Outage {
    cluster: SimulatedCluster,
    /// The last block that was produced.
    head: Block,
}

impl Outage {
    /// Lets a cluster produce blocks, and then applies `fault`. No node gets blocks from its peers
    /// afterwards.
    fn new(fault: impl FnOnce(&mut World)) -> Outage {
        let mut world = World::new(1_000, 100_000);
        let servers = ["a", "b", "c"].map(|id| world.add_server(id));
        world.form_cluster(&servers);
        world.keep_logs(10_000);
        world.activate_cluster(0);
        world.advance(30_000);
        let head = world.servers[0].node.head;
        for server in &mut world.servers {
            server.node.fills_gaps = false;
        }
        fault(&mut world);
        Outage {
            cluster: SimulatedCluster::start(world, Layout::SeparateHosts),
            head,
        }
    }

    fn after_power_failure() -> Outage {
        Outage::new(fail_power)
    }

    /// Returns a power failure after which the third server is a paused nonvoter.
    fn with_standby() -> Outage {
        Outage::new(|world| {
            world.clusters[0].members[2].is_voter = false;
            fail_power(world);
            world.servers[2].conductor.is_paused = true;
        })
    }

    fn arguments(&self, source: &Path, flags: &[&str]) -> Vec<String> {
        let mut arguments = vec![
            "replay".to_owned(),
            source.display().to_string(),
            format!("--node-rpc={}", self.cluster.url(Process::Node(1))),
            format!("--execution-rpc={}", self.cluster.url(Process::Client(1))),
            "--format=json".to_owned(),
        ];
        if !flags.contains(&"--members") {
            let url = self.cluster.url(Process::Conductor(1));
            arguments.push(format!("--conductor-rpc={url}"));
        }
        arguments.extend(flags.iter().map(ToString::to_string));
        arguments
    }

    /// Replays from `source` to the second server, and checks the exit status and the schema.
    fn replay_from(&self, source: &Path, flags: &[&str], exit_status: i32) -> Value {
        let arguments = self.arguments(source, flags);
        let report = run_in(
            Path::new("/"),
            &Vec::from_iter(arguments.iter().map(String::as_str)),
        )
        .expect_exit(exit_status)
        .json();
        assert_matches_schema("replay", &report);
        report
    }

    fn replay(&self, flags: &[&str], exit_status: i32) -> Value {
        self.replay_from(&self.cluster.state_dir(1), flags, exit_status)
    }

    fn start_watcher(&self) -> Watcher {
        self.start_watcher_with(&[])
    }

    fn start_watcher_with(&self, flags: &[&str]) -> Watcher {
        self.start_watcher_on(&self.cluster.state_dir(1), flags)
    }

    fn start_watcher_on(&self, source: &Path, flags: &[&str]) -> Watcher {
        let arguments = self.arguments(source, &[&["--watch"], flags].concat());
        let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
        let child = command(Path::new("/"), &arguments)
            .stdout(Stdio::piped())
            .spawn();
        Watcher(child.unwrap())
    }

    fn client_number(&self) -> u64 {
        self.cluster.state().world.servers[1]
            .node
            .execution_head()
            .number
    }

    fn call_count(&self, method: &str) -> usize {
        let state = self.cluster.state();
        state
            .calls
            .iter()
            .filter(|call| call.method == method)
            .count()
    }

    /// Returns a config.toml with the URLs of all servers.
    fn members_file(&self) -> String {
        let mut config = "[networks.test]\nsequencers = ['a', 'b', 'c']\n".to_owned();
        let servers = self.cluster.state().world.servers.clone();
        for (index, server) in servers.iter().enumerate() {
            config += &format!(
                "[sequencers.{}]\nraft_addr = '{}'\nconductor_rpc_url = '{}'\nnode_rpc_url = '{}'\n",
                server.id,
                server.raft_address,
                self.cluster.url(Process::Conductor(index)),
                self.cluster.url(Process::Node(index)),
            );
        }
        config
    }

    /// Applies `interference` to every call of `method`.
    fn interfere(&self, method: &'static str, interference: Interference) {
        self.cluster
            .state()
            .intercept(move |_, call, _| (call.method == method).then(|| interference.clone()));
    }

    fn assert_nothing_posted(&self) {
        assert_eq!(self.call_count("admin_postUnsafePayload"), 0);
        assert_eq!(self.call_count("admin_resetDerivationPipeline"), 0);
    }
}

fn fail_power(world: &mut World) {
    for server in SERVERS {
        world.cut_power(server, LOST_COUNT);
    }
    for server in SERVERS {
        world.boot(server);
    }
    world.advance(15_000);
}

fn kill_clients(world: &mut World) {
    for server in SERVERS {
        world.kill_client(server, LOST_COUNT);
        world.restart(Process::Client(server));
    }
    world.advance(30_000);
}

/// No op-conductor runs on a rebuilt site, so a manual start of the sequencer is no way forward there.
#[test]
fn refusal_for_missing_blocks_names_the_procedure_for_a_restored_client() {
    let outage = Outage::new(|world| {
        fail_power(world);
        world.push_blocks_out_of_logs(0);
    });
    let report = outage.replay(&["--yes"], 1);
    assert_eq!(report["reason"], "blocks_missing");
    let hint = report["hint"].as_str().unwrap();
    assert!(hint.contains("runbooks/disaster-recovery#"), "{hint}");
    outage.assert_nothing_posted();
}

#[test]
fn dry_run_and_refusal_post_nothing_and_agree_with_the_replay() {
    let outage = Outage::after_power_failure();
    let head = outage.head.number;
    let dry_run = outage.replay(&["--dry-run"], 0);
    assert_eq!(outage.replay(&[], 1)["reason"], "not_confirmed");
    outage.assert_nothing_posted();

    let report = outage.replay(&["--yes"], 0);
    assert_eq!(
        (&dry_run["result"], &report["result"]),
        (&json!("would_replay"), &json!("replayed"))
    );
    for (key, expected) in [
        ("first_block", head - LOST_COUNT + 1),
        ("last_block", head - 1),
        ("left_to_conductor", head),
    ] {
        assert_eq!(
            (&dry_run[key], &report[key]),
            (&json!(expected), &json!(expected)),
            "{key}"
        );
    }
    assert!(outage.client_number() >= head - 1);
}

#[test]
fn advice_for_the_last_block_of_a_backup_gets_that_block_imported() {
    let outage = Outage::new(|_| {});
    let backups = temp_dir();
    let state_dir = outage.cluster.state_dir(1);
    run_in(
        backups.path(),
        &["backup", state_dir.to_str().unwrap(), "backups"],
    )
    .expect_exit(0);
    let source = backups.path().join("backups");
    let last_block = outage.replay_from(&source, &[], 0)["raft_head"]
        .as_u64()
        .unwrap();
    {
        let world = &mut outage.cluster.state().world;
        world.advance(5_000);
        let head = world
            .blocks
            .ancestor(world.servers[0].node.head, last_block - 1);
        let node = &mut world.servers[1].node;
        node.head = head.unwrap();
        node.forget_received_blocks();
    }

    let mut arguments = outage.arguments(&source, &["--yes"]);
    arguments.retain(|flag| !flag.starts_with("--conductor-rpc") && !flag.starts_with("--format"));
    let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
    run_in(Path::new("/"), &arguments)
        .expect_exit(0)
        .expect_in_stdout("--conductor-rpc");
    assert_eq!(outage.client_number(), last_block - 1);

    outage.replay_from(&source, &["--yes"], 0);
    assert!(outage.client_number() >= last_block);
}

#[test]
fn healthy_server_needs_nothing() {
    let outage = Outage::new(|_| {});
    assert_eq!(outage.replay(&[], 0)["result"], "up_to_date");
    outage.assert_nothing_posted();
}

#[test]
fn op_node_that_has_outlived_its_client_is_reset_once() {
    let outage = Outage::new(kill_clients);
    let report = outage.replay(&["--yes"], 0);
    assert_eq!(report["resets_op_node"], true);
    assert_eq!(outage.call_count("admin_resetDerivationPipeline"), 1);
    assert_eq!(report["first_block"], outage.head.number - LOST_COUNT + 1);
    assert!(outage.client_number() >= outage.head.number - 1);
}

/// A reset also needs the client's answer to `eth_syncing`.
#[test]
fn client_behind_rollup_boost_gets_the_blocks() {
    let outage = Outage::new(kill_clients);
    outage
        .cluster
        .state()
        .gateway(Process::Client(1))
        .refuses_batches = true;
    assert_eq!(outage.replay(&["--yes"], 0)["resets_op_node"], true);
    assert!(outage.client_number() >= outage.head.number - 1);
}

#[test]
fn watcher_replays_to_a_client_behind_rollup_boost() {
    let outage = Outage::after_power_failure();
    outage
        .cluster
        .state()
        .gateway(Process::Client(1))
        .refuses_batches = true;
    assert_eq!(outage.start_watcher().first_events(3)[2], "replaying");
}

#[test]
fn urls_of_another_cluster_stop_a_replay_but_not_the_saving_of_blocks() {
    let outage = Outage::after_power_failure();
    let other = Outage::new(|_| {});
    let config = outage.members_file();
    let other_config = other.members_file();
    // The file lists the other cluster under aliases, and has its URLs for both networks.
    let mut misdirected = String::new();
    for (own_line, other_line) in config.lines().zip(other_config.lines()) {
        let is_url = own_line.contains("_url");
        misdirected += if is_url { other_line } else { own_line };
        misdirected += "\n";
    }
    misdirected += "[networks.other]\nsequencers = ['x']\n[sequencers.x]\n";
    let address = other.cluster.state().world.servers[0].raft_address.clone();
    misdirected += &format!("raft_addr = '{address}'\n");
    let dir = temp_dir();
    let path = dir.path().join("config.toml");
    std::fs::write(&path, misdirected).unwrap();
    let flags = ["--members", path.to_str().unwrap(), "--network", "test"];

    let report = outage.replay(&[&flags[..], &["--yes"]].concat(), 1);
    assert_eq!(report["reason"], "other_cluster");
    assert_eq!(
        outage.start_watcher_with(&flags).first_events(2),
        ["saved", "started other_cluster"]
    );
    outage.assert_nothing_posted();
    other.assert_nothing_posted();
}

#[test]
fn follower_whose_client_has_lost_one_block_catches_up_with_a_running_chain() {
    let outage = Outage::new(|world| {
        world.kill_client(1, 1);
        world.restart(Process::Client(1));
        world.advance(10_000);
    });
    assert_eq!(outage.client_number(), outage.head.number - 1);
    assert_eq!(outage.replay(&[], 0)["resets_op_node"], true);
    assert!(outage.client_number() > outage.head.number + 5);
}

/// To an observer, a leader that catches up slowly looks the same as one whose clock is ahead.
#[test]
fn follower_catches_up_with_a_leader_whose_blocks_stay_old() {
    let outage = Outage::new(|world| {
        world.cut_power(1, LOST_COUNT);
        world.boot(1);
        world.advance(15_000);
    });
    outage
        .cluster
        .state()
        .gateway(Process::Conductor(0))
        .clock_offset_seconds = 600;
    let report = outage.replay(&["--dry-run"], 0);
    assert_eq!(report["result"], "would_replay");
    assert_eq!(report["needs_confirmation"], false);
}

#[test]
fn reset_without_effect_asks_for_a_restart() {
    let outage = Outage::new(|world| {
        world.servers[1].node.follow_source = FollowSource::Reached;
        kill_clients(world);
    });
    assert_eq!(
        outage.replay(&["--yes", "--timeout=1s"], 1)["reason"],
        "op_node_ahead"
    );
    assert_eq!(outage.call_count("admin_resetDerivationPipeline"), 1);
    assert_eq!(outage.call_count("admin_postUnsafePayload"), 0);
}

#[test]
fn watcher_reports_a_reset_without_effect_and_does_not_repeat_it() {
    let outage = Outage::new(|world| {
        world.servers[1].node.follow_source = FollowSource::Reached;
        kill_clients(world);
    });
    assert_eq!(
        outage.start_watcher_with(&["--timeout=1s"]).first_events(4),
        ["saved", "started", "reset", "waiting op_node_ahead"]
    );
    assert_eq!(outage.call_count("admin_resetDerivationPipeline"), 1);
}

#[test]
fn reset_is_reported_although_op_node_fails_afterwards() {
    let outage = Outage::new(kill_clients);
    outage.cluster.state().intercept(|_, _, earlier_calls| {
        let mut calls = earlier_calls.iter();
        let has_reset = calls.any(|call| call.method == "admin_resetDerivationPipeline");
        has_reset.then(|| Failure::Status("502 Bad Gateway").into())
    });
    assert_eq!(outage.replay(&["--yes"], 2)["resets_op_node"], true);
}

#[test]
fn slow_reset_is_awaited() {
    let outage = Outage::new(|world| {
        world.servers[1].node.reset_delay_ms = 8_000;
        kill_clients(world);
    });
    assert_eq!(outage.replay(&["--yes"], 0)["result"], "replayed");
}

#[test]
fn client_that_is_ahead_on_another_branch_is_not_up_to_date() {
    let outage = Outage::new(|world| {
        for server in SERVERS {
            world.crash(Process::Conductor(server));
        }
        world.advance(1_000);
        let node = &mut world.servers[1].node;
        node.head = world
            .blocks
            .ancestor(node.head, node.head.number - 5)
            .unwrap();
        for _ in 0..20 {
            node.head = world.blocks.add_child(node.head, 1, true);
        }
    });
    assert_eq!(outage.replay(&["--yes"], 1)["reason"], "other_branch");
}

#[test]
fn op_node_that_waits_for_an_execution_layer_sync_gets_the_blocks() {
    let outage = Outage::new(|world| {
        world.servers[1].node.has_el_sync = true;
        fail_power(world);
    });
    assert_eq!(outage.replay(&["--yes"], 0)["result"], "replayed");
    assert!(outage.client_number() >= outage.head.number - 1);
}

/// Causes a power failure that loses no block, after which every op-node waits for one.
fn fail_power_without_loss(world: &mut World) {
    for server in SERVERS {
        world.servers[server].node.has_el_sync = true;
        world.servers[server].node.head = world.servers[0].node.head;
        world.cut_power(server, 0);
    }
    for server in SERVERS {
        world.boot(server);
    }
    world.advance(15_000);
}

#[test]
fn waiting_op_node_gets_the_head_of_its_client_after_a_confirmation() {
    let outage = Outage::new(fail_power_without_loss);
    assert_eq!(outage.replay(&[], 1)["reason"], "not_confirmed");
    outage.assert_nothing_posted();

    assert_eq!(
        outage.replay(&["--yes"], 0)["first_block"],
        outage.head.number
    );
    assert!(!outage.cluster.state().world.is_starting(1));
}

#[test]
fn watcher_posts_the_head_of_the_client_to_a_waiting_op_node() {
    let outage = Outage::new(fail_power_without_loss);
    assert_eq!(outage.start_watcher().first_events(4)[3], "replayed");
    assert!(!outage.cluster.state().world.is_starting(1));
}

#[test]
fn op_node_that_stays_without_a_head_is_no_success() {
    let outage = Outage::new(fail_power_without_loss);
    outage.interfere(
        "admin_postUnsafePayload",
        Interference::Reply(Ok(Value::Null)),
    );
    assert_eq!(
        outage.replay(&["--yes", "--timeout=1s"], 1)["reason"],
        "op_node_without_head"
    );
}

#[test]
fn op_node_that_searches_for_its_head_does_not_get_that_of_its_client() {
    let outage = Outage::new(fail_power_without_loss);
    outage.interfere("optimism_outputAtBlock", Failure::Hang.into());
    assert_eq!(outage.replay(&["--yes"], 2)["reason"], "op_node_starting");
    outage.assert_nothing_posted();
}

#[test]
fn post_to_a_starting_op_node_costs_no_attempt() {
    let outage = Outage::after_power_failure();
    outage.cluster.state().world.servers[1]
        .node
        .starting_until_ms = u64::MAX;
    outage.interfere("admin_postUnsafePayload", Failure::Hang.into());
    let saved_dir = temp_dir();
    let flag = format!("--saved-blocks={}", saved_dir.path().display());
    let mut watcher = outage.start_watcher_with(&["--timeout=1s", &flag]);
    assert_eq!(
        watcher.first_events(5)[2..],
        ["replaying", "waiting op_node_starting", "replaying"]
    );

    let history = std::fs::read(saved_dir.path().join("watcher.json")).unwrap();
    let history: Value = serde_json::from_slice(&history).unwrap();
    assert!(
        history["attempts"].as_array().unwrap().len() < 2,
        "{history}"
    );
}

#[test]
fn block_that_gossip_has_overtaken_is_not_blamed() {
    let outage = Outage::after_power_failure();
    let head = outage.head;
    outage.cluster.state().intercept(move |world, call, _| {
        if call.method == "admin_postUnsafePayload" {
            let posted = world.posted_block(&call.params[0]);
            world.servers[1].node.client_head = posted;
            world.servers[1].node.head = head;
        }
        None
    });
    assert_eq!(
        outage.replay(&["--yes", "--timeout=1s"], 1)["reason"],
        "op_node_ahead"
    );
    assert_eq!(outage.call_count("admin_postUnsafePayload"), 1);
}

#[test]
fn only_headers_above_the_head_of_op_reth_are_a_backfill() {
    for (stage, reason, exit_status) in [
        ("0x40", json!("client_syncing"), 1),
        ("0x10", Value::Null, 0),
    ] {
        let outage = Outage::new(kill_clients);
        let stages = json!([{"name": "Headers", "block": stage}, {"name": "Era", "block": "0x40"}]);
        let progress = json!({"currentBlock": "0x10", "highestBlock": "0x10", "stages": stages});
        outage.interfere("eth_syncing", Interference::Reply(Ok(progress)));
        assert_eq!(outage.replay(&["--dry-run"], exit_status)["reason"], reason);
    }
}

#[test]
fn client_that_has_kept_blocks_without_their_state_is_recognized() {
    for fault in [fail_power, kill_clients] {
        let outage = Outage::new(fault);
        let number = format!("{:#x}", outage.client_number() + 1);
        let child = json!({"number": number, "hash": outage.head.hash(), "timestamp": "0x1"});
        outage.cluster.state().intercept(move |_, call, _| {
            let asks_for_child = call.process == Process::Client(1) && call.params[0] == number;
            asks_for_child.then(|| Interference::Reply(Ok(child.clone())))
        });
        outage.interfere(
            "admin_postUnsafePayload",
            Interference::Reply(Ok(Value::Null)),
        );
        assert_eq!(
            outage.replay(&["--yes", "--timeout=1s"], 1)["reason"],
            "client_state_missing"
        );
        assert_eq!(outage.call_count("admin_resetDerivationPipeline"), 0);
    }
}

/// Returns a power failure in which the block that is `depth` below the last one is longer by
/// `padding_len`.
fn outage_with_large_block(depth: u64, padding_len: usize) -> Outage {
    Outage::new(|world| {
        let number = world.servers[0].node.head.number - depth;
        world.padding_lens.insert(number, padding_len);
        fail_power(world);
        // Each change of leader would make the simulated cluster write the large block again.
        for server in &mut world.servers {
            server.conductor.is_paused = true;
        }
    })
}

#[test]
fn replay_ends_before_a_block_that_op_node_refuses_unread() {
    // op-conductor would have to post the last block, and fail in the same way.
    for depth in [5, 0] {
        let outage = outage_with_large_block(depth, MAX_REQUEST_LEN / 2);
        let report = outage.replay(&["--yes"], 1);
        assert_eq!(report["reason"], "block_too_large", "{report:#}");
        assert_eq!(outage.client_number(), outage.head.number - depth - 1);
        assert!(!report["hint"].as_str().unwrap().contains("gateway"));
        assert_eq!(outage.replay(&["--yes"], 1)["reason"], "block_too_large");
    }
}

#[test]
fn block_just_below_the_limit_of_op_node_is_replayed() {
    let outage = outage_with_large_block(5, MAX_REQUEST_LEN / 2 - 2_000);
    outage.replay(&["--yes"], 0);
    assert!(outage.client_number() >= outage.head.number - 1);
}

#[test]
fn body_limit_of_a_gateway_is_not_taken_for_a_stopped_op_node() {
    let outage = Outage::after_power_failure();
    outage.interfere(
        "admin_postUnsafePayload",
        Failure::Status("413 Content Too Large").into(),
    );
    let report = outage.replay(&["--yes"], 1);
    assert_eq!(report["reason"], "block_too_large");
    assert!(report["hint"].as_str().unwrap().contains("gateway"));
}

#[test]
fn accepted_request_is_no_success_without_an_import() {
    let outage = Outage::new(|world| {
        fail_power(world);
        world.servers[1].node.import_ms = 3_600_000;
    });
    let report = outage.replay(&["--yes", "--timeout=2s"], 1);
    assert_eq!(
        (&report["result"], &report["last_block"]),
        (&json!("not_imported"), &json!(outage.client_number()))
    );
    assert!(outage.client_number() < outage.head.number - 1);
}

fn put_op_node_behind_its_client(world: &mut World) {
    for server in SERVERS {
        world.crash(Process::Conductor(server));
    }
    let head = world.servers[1].node.head;
    let node = &mut world.servers[1].node;
    node.client_head = Some(head);
    node.head = world.blocks.ancestor(head, head.number - 5).unwrap();
}

#[test]
fn watcher_does_not_stand_down_for_a_client_that_syncs_from_its_peers() {
    let outage = Outage::new(put_op_node_behind_its_client);
    let progress = json!({"currentBlock": "0x10", "highestBlock": "0x40"});
    outage.interfere("eth_syncing", Interference::Reply(Ok(progress)));
    assert_eq!(
        outage.start_watcher().first_events(3)[2],
        "waiting client_syncing"
    );
    outage.assert_nothing_posted();
}

#[test]
fn op_node_that_notices_its_clients_sync_late_is_not_reported_as_a_reorg() {
    let outage = Outage::new(put_op_node_behind_its_client);
    let mut catches_up_at = None;
    outage.cluster.state().intercept(move |world, call, _| {
        // This request follows the second reading of op-node's unchanged head.
        if call.method == "eth_syncing" {
            catches_up_at
                .get_or_insert(Instant::now() + Duration::from_millis(2 * world.block_time_ms));
        }
        let node = &mut world.servers[1].node;
        if catches_up_at.is_some_and(|time| Instant::now() >= time)
            && let Some(head) = node.client_head.take()
        {
            node.head = head;
        }
        None
    });
    assert_eq!(outage.replay(&["--yes"], 0)["reason"], Value::Null);
    outage.assert_nothing_posted();
}

#[test]
fn op_node_that_has_gone_back_is_reported_as_a_reorg() {
    let outage = Outage::new(put_op_node_behind_its_client);
    assert_eq!(outage.replay(&["--yes"], 1)["reason"], "client_ahead");
    assert_eq!(
        outage.start_watcher().first_events(3)[2],
        "stood_down client_ahead"
    );
    outage.assert_nothing_posted();
}

#[test]
fn client_on_a_branch_that_was_rolled_back_is_not_up_to_date() {
    let outage = Outage::new(|world| {
        let call = |world: &mut World, process, method, params| {
            world.call(process, method, &params).unwrap();
        };
        for server in SERVERS {
            call(
                world,
                Process::Conductor(server),
                "conductor_pause",
                json!([]),
            );
        }
        call(world, Process::Node(0), "admin_stopSequencer", json!([]));
        world.advance(2_000);
        let head = world.servers[0].node.head;
        let kept = world.blocks.ancestor(head, head.number - 20).unwrap();
        world.servers[0].node.head = kept;
        world.restart(Process::Node(0));
        world.servers[0].node.partition = 1;
        call(
            world,
            Process::Node(0),
            "admin_startSequencer",
            json!([kept.hash()]),
        );
        world.advance(200);
        call(world, Process::Node(0), "admin_stopSequencer", json!([]));
        world.advance(1_000);
    });
    assert_eq!(outage.replay(&["--yes"], 1)["reason"], "rolled_back");
}

#[test]
fn silent_client_is_inconclusive() {
    let outage = Outage::new(|world| {
        fail_power(world);
        world.crash(Process::Client(1));
    });
    assert_eq!(outage.replay(&["--yes"], 2)["reason"], "client_down");
}

#[test]
fn later_block_on_a_hidden_follower_refuses_even_a_confirmed_replay() {
    let outage = Outage::new(|world| {
        let head = world.servers[0].node.head;
        fail_power(world);
        for server in SERVERS {
            world
                .call(Process::Conductor(server), "conductor_pause", &json!([]))
                .unwrap();
        }
        let follower = SERVERS
            .into_iter()
            .find(|&server| server != 1 && !world.is_raft_leader(server));
        let follower = follower.unwrap();
        world.servers[follower].node.partition = 1;
        world.servers[follower].node.head = world.blocks.add_child(head, follower, true);
    });
    assert_eq!(outage.replay(&["--yes"], 1)["reason"], "later_block");
    outage.assert_nothing_posted();
}

#[test]
fn blocks_that_have_left_the_log_are_named_and_an_archive_brings_them_back() {
    let outage = Outage::after_power_failure();
    let backups = tempfile::tempdir().unwrap();
    let state_dir = outage.cluster.state_dir(1);
    run_in(
        backups.path(),
        &["backup", "--archive", state_dir.to_str().unwrap(), "."],
    )
    .expect_exit(0);
    outage.cluster.state().world.push_blocks_out_of_logs(0);

    let head = outage.head.number;
    let missing = json!({"first": head - LOST_COUNT + 1, "last": head - 1});
    assert_eq!(outage.replay(&["--yes"], 1)["missing"], missing);
    outage.assert_nothing_posted();
    assert_eq!(
        outage.replay_from(backups.path(), &["--yes"], 0)["result"],
        "replayed"
    );
}

#[test]
fn watcher_saves_the_blocks_for_an_operator_while_a_host_is_off() {
    let outage = Outage::new(|world| {
        fail_power(world);
        world.cut_power(2, 0);
        world.advance(5_000);
    });
    let mut watcher = outage.start_watcher();
    assert_eq!(
        watcher.first_events(3),
        [
            "saved",
            "started voter_unreachable",
            "waiting voter_unreachable"
        ]
    );
    kill_process(Pid::from_child(&watcher.0), Signal::TERM).unwrap();
    assert!(watcher.0.wait().unwrap().success());
    outage.assert_nothing_posted();

    outage.cluster.state().world.push_blocks_out_of_logs(0);
    let report = outage.replay(&["--yes"], 0);
    assert_eq!(
        (&report["result"], &report["doubt"]),
        (&json!("replayed"), &json!("voter_unreachable"))
    );
}

#[test]
fn watcher_waits_for_a_nonvoter_that_may_have_taken_over() {
    let cut_off = Outage::with_standby();
    cut_off
        .cluster
        .state()
        .gateway(Process::Conductor(2))
        .outage = Some(Failure::Disconnect);
    let recovered_alone = Outage::with_standby();
    recovered_alone.cluster.state().world.form_cluster(&[2]);

    for outage in [cut_off, recovered_alone] {
        assert_eq!(
            outage.start_watcher().first_events(3)[1..],
            ["started voter_unreachable", "waiting voter_unreachable"]
        );
        outage.assert_nothing_posted();
        assert_eq!(outage.replay(&["--yes"], 0)["doubt"], "voter_unreachable");
    }
}

#[test]
fn watcher_waits_for_a_nonvoter_whose_blocks_are_unknown() {
    let outage = Outage::with_standby();
    outage.cluster.state().world.crash(Process::Node(2));
    assert_eq!(
        outage.start_watcher().first_events(3)[2],
        "waiting op_node_unknown"
    );
    outage.assert_nothing_posted();
}

#[test]
fn watcher_follows_the_members_file_and_keeps_its_last_valid_version() {
    let outage = Outage::after_power_failure();
    let dir = temp_dir();
    let path = dir.path().join("config.toml");
    let current = outage.members_file();
    // The outdated URL leads to a program that is not op-conductor.
    let outdated = current.replace(
        &outage.cluster.url(Process::Conductor(2)),
        &outage.cluster.url(Process::Client(2)),
    );
    replace_file(&path, &outdated);
    let mut watcher = outage.start_watcher_with(&["--members", path.to_str().unwrap()]);
    watcher.wait_for_event("waiting voter_unreachable");
    outage.assert_nothing_posted();

    outage.cluster.state().world.crash(Process::Node(2));
    replace_file(&path, &current);
    watcher.wait_for_event("waiting op_node_unknown");

    replace_file(&path, "[networks");
    watcher.wait_for_event("error");
    outage.cluster.state().world.restart(Process::Node(2));
    watcher.wait_for_event("replayed");
}

fn replace_file(path: &Path, text: &str) {
    let temporary = path.with_extension("new");
    std::fs::write(&temporary, text).unwrap();
    std::fs::rename(temporary, path).unwrap();
}

#[test]
fn watcher_replays_while_a_nonvoter_is_paused() {
    let outage = Outage::with_standby();
    assert_eq!(
        outage.start_watcher().first_events(4),
        ["saved", "started", "replaying", "replayed"]
    );
    assert!(outage.client_number() >= outage.head.number - 1);
}

#[test]
fn watcher_remembers_a_pause_across_its_restart() {
    let outage = Outage::after_power_failure();
    let call = |method| {
        let mut state = outage.cluster.state();
        state
            .world
            .call(Process::Conductor(2), method, &json!([]))
            .unwrap();
    };
    call("conductor_pause");
    assert_eq!(
        outage.start_watcher().first_events(3)[2],
        "stood_down conductor_paused"
    );

    call("conductor_resume");
    assert_eq!(
        outage.start_watcher().first_events(2),
        ["started", "waiting operator_took_over"]
    );
    outage.assert_nothing_posted();
}

#[test]
fn watcher_stands_down_for_a_pause_that_it_sees_while_it_posts() {
    let outage = Outage::new(|world| {
        fail_power(world);
        world.servers[1].node.import_ms = 5_000;
    });
    let mut watcher = outage.start_watcher();
    assert_eq!(watcher.first_events(3)[2], "replaying");
    outage.cluster.state().world.servers[2].conductor.is_paused = true;
    assert_eq!(
        watcher.first_events(3),
        [
            "replayed",
            "stood_down conductor_paused",
            "waiting conductor_paused"
        ]
    );
}

#[test]
fn log_that_ends_in_an_unknown_format_is_not_replayed() {
    let outage = Outage::after_power_failure();
    let block = outage.cluster.state().world.encode_envelope(outage.head);
    let state = identical_servers(&[(2, (LogType::Command, with_other_encoding(&block)))]);
    let report = outage.replay_from(&state.path().join("b"), &["--yes"], 1);
    assert_eq!(report["reason"], "newer_format");
    outage.assert_nothing_posted();
}

#[test]
fn empty_snapshot_hides_no_block_but_one_in_an_unknown_format_does() {
    let outage = Outage::after_power_failure();
    let head = outage.head.number;
    let mut entries = vec![(2, noop())];
    for number in head - LOST_COUNT..=head {
        let world = &outage.cluster.state().world;
        let bytes = world.encode_envelope(world.blocks.ancestor(outage.head, number).unwrap());
        entries.push((2, (LogType::Command, bytes)));
    }
    let state = identical_servers(&entries);
    let source = state.path().join("b");

    state.snapshot_of(b"unknown", "b", 2, 2, 1, ABC);
    let report = outage.replay_from(&source, &["--yes"], 1);
    assert_eq!(report["reason"], "newer_format");
    outage.assert_nothing_posted();

    state.snapshot_of(b"", "b", 2, 2, 1, ABC);
    outage.replay_from(&source, &["--yes"], 0);
    assert!(outage.client_number() >= head - 1);
}

#[test]
fn blocks_in_a_newer_layout_are_saved_but_not_posted() {
    let outage = Outage::after_power_failure();
    let head = outage.head.number;
    let mut entries = Vec::new();
    for number in head - LOST_COUNT..=head {
        let world = &outage.cluster.state().world;
        let mut bytes = world.encode_envelope(world.blocks.ancestor(outage.head, number).unwrap());
        if number > head - LOST_COUNT / 2 {
            bytes = with_longer_layout(&bytes);
        }
        entries.push((2, (LogType::Command, bytes)));
    }
    let state = identical_servers(&entries);
    let source = state.path().join("b");
    for flag in ["--dry-run", "--yes"] {
        assert_eq!(
            outage.replay_from(&source, &[flag], 1)["reason"],
            "newer_format"
        );
    }

    let saved_dir = temp_dir();
    let flag = format!("--saved-blocks={}", saved_dir.path().display());
    assert_eq!(
        outage.start_watcher_on(&source, &[&flag]).first_events(3),
        ["saved", "started newer_format", "waiting newer_format"]
    );
    let saved = read_file_tree(saved_dir.path());
    for (_, (_, block)) in &entries {
        assert!(saved.values().any(|file| file == block));
    }
    outage.assert_nothing_posted();
}
