//! Tests the arguments, the calls and the output of `member` on a simulated cluster.
//! tests/it/cluster_simulation runs it under random faults.

mod draft;
mod gossip;
mod pause;
mod transfer_faults;
mod unmanaged;

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use crate::common::assert_matches_schema;
use crate::common::command::{command, run_in};
use crate::common::output::RunOutput;
use crate::common::simulated_cluster::{Call, Interference, Layout, Process};
use crate::fixtures::site::Site;

impl Site {
    pub(crate) fn run(&self, line: &str, exit_status: i32) -> RunOutput {
        run_in(self.dir.path(), &Vec::from_iter(line.split(' '))).expect_exit(exit_status)
    }

    pub(crate) fn member(&self, line: &str, exit_status: i32) -> Value {
        let line = format!("member {line} --members config.toml --timeout 10s --format json");
        let report = self.run(&line, exit_status).json();
        let schema = if line.starts_with("member list") {
            "member-list"
        } else {
            "member"
        };
        assert_matches_schema(schema, &report);
        report
    }

    /// Starts `member`, and returns the process and the lines of its progress.
    fn spawn_member(&self, line: &str) -> (Child, impl Iterator<Item = String>) {
        let line = format!("member {line} --members config.toml --timeout 10s --wait 3m");
        let mut child = command(self.dir.path(), &Vec::from_iter(line.split(' ')))
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let progress = BufReader::new(child.stderr.take().unwrap()).lines();
        (child, progress.map(Result::unwrap))
    }

    /// Returns the JSON object that `status` prints for a cluster that passes.
    fn status(&self, flags: &str) -> Value {
        let line = format!("status --members config.toml --timeout 10s --format json {flags}");
        let mut report = self.run(line.trim_end(), 0).json();
        assert_matches_schema("verify", &report);
        report["live"][0].take()
    }

    /// Adds the key `voting` to config.toml. It is false for the servers in `nonvoter_ids`.
    fn list_nonvoters(&self, nonvoter_ids: &[&str]) {
        let path = self.dir.path().join("config.toml");
        let mut config = fs::read_to_string(&path).unwrap();
        for id in ["a", "b", "c", "d"] {
            let header = format!("[sequencers.{id}]");
            let is_voting = !nonvoter_ids.contains(&id);
            config = config.replace(&header, &format!("{header}\nvoting = {is_voting}"));
        }
        fs::write(path, config).unwrap();
    }

    pub(crate) fn change_count(&self) -> usize {
        let state = self.cluster.state();
        state.calls.iter().filter(|call| call.is_mutating()).count()
    }
}

fn methods(report: &Value) -> Vec<&str> {
    let calls = report["calls"].as_array().unwrap().iter();
    calls.map(|call| call["method"].as_str().unwrap()).collect()
}

#[test]
fn dry_run_names_the_calls_of_the_real_run_and_sends_none() {
    let site = Site::start(Layout::SeparateHosts);
    let add = format!(
        "add d={}",
        site.cluster.state().world.servers[3].raft_address
    );
    let dry_run = site.member(&format!("{add} --dry-run"), 0);
    assert_eq!(dry_run["not_checked"], json!(["server_id", "promotion"]));
    assert_eq!(site.change_count(), 0);

    let report = site.member(&add, 0);
    assert_eq!(
        methods(&report),
        [
            "conductor_addServerAsNonvoter",
            "conductor_addServerAsVoter"
        ]
    );
    assert_eq!(methods(&dry_run), methods(&report));
    assert_eq!(
        site.cluster.state().world.clusters[0].voters(),
        [0, 1, 2, 3]
    );
    assert_eq!(site.member(&add, 0)["result"], "unchanged");
}

#[test]
fn removal_needs_a_member_and_a_confirmation() {
    let site = Site::start(Layout::SeparateHosts);
    assert_eq!(site.member("remove x", 1)["reason"], "not_a_member");
    assert_eq!(
        site.member("remove x --if-present", 0)["result"],
        "unchanged"
    );
    let unconfirmed = site.member("remove c", 1);
    assert_eq!(unconfirmed["reason"], "not_confirmed");
    assert!(unconfirmed["hint"].as_str().unwrap().contains("--yes"));
    assert_eq!(site.change_count(), 0);
}

#[test]
fn placeholder_is_accepted_only_as_the_id_of_a_member() {
    let site = site_without_stray_server();
    site.cluster.state().world.servers[2].id = "$(POD_NAME)".to_owned();
    let flags = format!(
        "--conductor-rpc {} --timeout 10s",
        site.cluster.url(Process::Conductor(0))
    );
    for command in ["remove --if-present", "drain", "transfer", "pause"] {
        site.run(&format!("member {command} $SERVER {flags}"), 2)
            .expect_in_stderr("placeholder");
    }
    site.run(&format!("member remove $(POD_NAME) --yes {flags}"), 0);
    assert_eq!(site.cluster.state().world.clusters[0].voters(), [0, 1]);
}

#[test]
fn drain_names_the_disks_that_it_cannot_see() {
    Site::start(Layout::SeparateHosts)
        .run("member drain c --members config.toml --timeout 10s", 0)
        .expect_in_stdout("Not checked: the disk speed of the remaining voters")
        .expect_in_stdout("Not checked: the disks and Raft logs of a, b");
}

#[test]
fn removal_applies_only_to_the_membership_that_was_checked() {
    let site = Site::start(Layout::SeparateHosts);
    site.cluster.state().world.clusters[0].members_index = 7;
    let report = site.member("remove c --yes", 0);
    assert_eq!(report["calls"][0]["params"], json!(["c", 7]));
    assert_eq!(report["fault_tolerance"], 0);
    assert_eq!(report["not_checked"], json!(["disk_speed"]));
    assert_eq!(report["unseen_disks"], json!(["a", "b"]));
    assert_eq!(site.cluster.state().world.clusters[0].voters(), [0, 1]);
}

#[test]
fn transfer_ends_once_the_target_produces_blocks() {
    let site = Site::start(Layout::SeparateHosts);
    let report = site.member("transfer c", 0);
    assert_eq!(methods(&report), ["conductor_transferLeaderToServer"]);
    assert_eq!(site.cluster.state().world.producers(), [2]);
}

#[test]
fn transfer_that_halts_the_chain_is_undone() {
    let site = Site::start(Layout::SeparateHosts);
    {
        // Nothing shows this fault before the start fails, and op-conductor stays healthy.
        let world = &mut site.cluster.state().world;
        world.servers[1].node.flags.has_conductor_url = false;
        world.unsafe_interval_ms = u64::MAX;
    }
    let report = site.member("transfer b", 1);
    assert_eq!(report["reason"], "moved_back", "{report}");
    assert_eq!(report["halted"], false);
    for flag in ["--conductor.rpc", "--node.rpc"] {
        assert!(report["hint"].as_str().unwrap().contains(flag), "{report}");
    }
    assert_eq!(site.cluster.state().world.producers(), [0]);
}

#[test]
fn leadership_moves_back_only_once_and_a_remaining_halt_is_reported_first() {
    let site = site_without_stray_server();
    site.cluster.state().intercept(|world, call, _| {
        if call.is_mutating() {
            for server in &mut world.servers {
                server.node.flags.has_conductor_url = false;
            }
        }
        None
    });
    let report = site.member("transfer b", 1);
    assert_eq!(site.change_count(), 2, "{report}");
    assert_eq!(report["halted"], true);
    assert!(
        report["message"]
            .as_str()
            .unwrap()
            .starts_with("the chain is halted")
    );
}

#[test]
fn transfer_fails_and_stays_if_the_new_blocks_reach_no_follower() {
    let site = site_without_stray_server();
    site.cluster.state().world.servers[1]
        .node
        .flags
        .has_signing_key = false;
    for result in ["failed", "refused"] {
        let report = site.member("transfer b", 1);
        assert_eq!(report["reason"], "blocks_not_propagating", "{report}");
        assert_eq!(report["result"], result);
    }
    assert_eq!(site.change_count(), 1);
    assert_eq!(site.cluster.state().world.producers(), [1]);
}

fn is_head_query(call: &Call, server: usize) -> bool {
    call.process == Process::Node(server) && call.method == "optimism_syncStatus"
}

#[test]
fn transfer_is_not_sent_if_its_target_loses_gossip_during_the_wait() {
    let site = site_without_stray_server();
    site.cluster.state().intercept(|world, call, earlier| {
        // The wait begins by querying the head of the leader, and then that of the target.
        if is_head_query(call, 1) && earlier.last().is_some_and(|last| is_head_query(last, 0)) {
            let node = &mut world.servers[1].node;
            if node.partition == 0 {
                node.partition = 1;
                node.head = world.blocks.ancestor(node.head, node.head.number - 5)?;
            }
        }
        None
    });
    let report = site.member("transfer b", 1);
    assert_eq!(report["reason"], "not_ready", "{report}");
    assert_eq!(site.change_count(), 0);
    assert_eq!(site.cluster.state().world.servers[1].node.partition, 1);
}

#[test]
fn slow_gossip_fails_no_transfer() {
    let site = site_without_stray_server();
    for follower in [0, 2] {
        site.cluster.state().world.servers[follower].node.lag_ms = 2_500;
    }
    assert_eq!(site.member("transfer b", 0)["not_checked"], json!([]));
}

#[test]
fn drain_blames_a_leader_that_publishes_nothing_and_names_replay() {
    let site = site_with_silent_leader();
    let report = site.member("drain a --wait 1s", 1);
    assert_eq!(report["reason"], "blocks_not_propagating", "{report}");
    assert!(report["hint"].as_str().unwrap().contains("`replay"));

    let report = site.member("drain b --allow last_peer", 0);
    assert_eq!(report["not_checked"], json!(["propagation", "disk_speed"]));
    assert_eq!(site.change_count(), 0);
}

#[test]
fn transfer_from_a_leader_that_publishes_nothing_waits_for_the_target() {
    let site = site_with_silent_leader();
    let (mut transfer, mut progress) = site.spawn_member("transfer b --dry-run");
    let has_waited = progress.any(|line| line.starts_with("waiting"));

    supply_blocks_to_b(&site);
    assert!(transfer.wait().unwrap().success());
    assert!(has_waited);
}

#[test]
fn drain_of_a_leader_that_publishes_nothing_chooses_its_target_after_the_gossip_check() {
    for (line, change_count) in [("drain a --dry-run", 0), ("drain a", 1)] {
        let site = site_with_silent_leader();
        supply_blocks_to_b(&site);
        let (mut drain, mut progress) = site.spawn_member(line);
        let has_checked = progress.any(|line| line.starts_with("checking"));

        site.cluster.state().after_tick = None;
        let has_waited = progress.any(|line| line.starts_with("waiting"));

        supply_blocks_to_b(&site);
        assert!(drain.wait().unwrap().success(), "{line}");
        assert!(has_checked && has_waited, "{line}");
        assert_eq!(site.change_count(), change_count);
    }
}

/// Gives b the blocks of a from now on. Server c stays behind until b sequences.
fn supply_blocks_to_b(site: &Site) {
    site.cluster.state().after_tick = Some(Box::new(|world| {
        if world.servers[1].node.is_active {
            world.servers[2].node.head = world.servers[1].node.head;
        } else {
            world.servers[1].node.head = world.servers[0].node.head;
        }
    }));
}

/// Returns a site whose followers lag because the leader a publishes no blocks.
fn site_with_silent_leader() -> Site {
    let site = site_without_stray_server();
    {
        let world = &mut site.cluster.state().world;
        world.servers[0].node.flags.has_signing_key = false;
        world.advance(10_000);
    }
    site
}

/// Returns a healthy site, in which d is down and no health check causes a transfer.
pub(crate) fn site_without_stray_server() -> Site {
    let site = Site::start(Layout::SeparateHosts);
    {
        let world = &mut site.cluster.state().world;
        world.cut_power(3, 0);
        world.unsafe_interval_ms = u64::MAX;
    }
    site
}

#[test]
fn rollout_waits_until_the_leader_replicates_to_the_restarted_server() {
    let site = site_without_stray_server();
    {
        let world = &mut site.cluster.state().world;
        world.crash_until_longest_backoff(2);
        world.restart(Process::Conductor(2));
    }
    assert!(!survives_loss_of_b(&site));
    site.status("--wait 5m");
    assert!(survives_loss_of_b(&site));
}

/// Returns whether the next block would be on time if the op-conductor of b stopped now.
fn survives_loss_of_b(site: &Site) -> bool {
    let mut future = site.cluster.state().world.clone();
    future.crash(Process::Conductor(1));
    future.advance(future.block_time_ms);
    future.is_producing(0)
}

#[test]
fn status_prints_the_command_for_a_missing_promotion() {
    let site = site_without_stray_server();
    site.cluster.state().world.clusters[0].members[2].is_voter = false;
    // A file without the key does not say which servers vote.
    assert_eq!(site.status("")["voting_mismatches"], json!([]));

    site.list_nonvoters(&[]);
    let status = site.status("");
    assert_eq!(status["voting_mismatches"], json!(["c"]));
    let (_, arguments) = status["step"]["command"]
        .as_str()
        .unwrap()
        .split_once(' ')
        .unwrap();
    site.run(&format!("{arguments} --timeout 10s"), 0);
    assert_eq!(site.cluster.state().world.clusters[0].voters(), [0, 1, 2]);
}

#[test]
fn only_an_existing_nonvoter_is_promoted_against_the_members_file() {
    let site = Site::start(Layout::SeparateHosts);
    site.list_nonvoters(&["d"]);
    let add = format!(
        "add d={}",
        site.cluster.state().world.servers[3].raft_address
    );
    assert_eq!(site.member(&add, 1)["reason"], "listed_as_nonvoter");
    assert_eq!(site.change_count(), 0);

    site.member(&format!("{add} --nonvoter"), 0);
    site.run(
        &format!("member {add} --members config.toml --timeout 10s"),
        0,
    )
    .expect_in_stderr("voting = false");
    let status = site.status("");
    assert_eq!(status["voting_mismatches"], json!(["d"]));
    assert!(status["text"].as_str().unwrap().contains("voting = false"));
    assert_eq!(status["step"], Value::Null);
}

#[test]
fn add_looks_again_for_the_process_of_a_server_without_a_url() {
    let site = Site::start(Layout::SeparateHosts);
    let url = site.cluster.url(Process::Conductor(0));
    let address = site.cluster.state().world.servers[3].raft_address.clone();
    let line =
        format!("member add d={address} --conductor-rpc {url} --timeout 10s --wait 1s --json");
    let output = site.run(&line, 1).expect_in_stderr("waiting");
    assert_eq!(output.json()["reason"], "server_rpc_unknown");
}

#[test]
fn removed_server_is_added_only_after_the_leader_has_stopped_contacting_it() {
    let is_leader_query = |call: &Call| {
        call.process == Process::Conductor(3) && call.method == "conductor_leaderWithID"
    };
    let site = Site::start(Layout::SeparateHosts);
    // The server has just started, so the first heartbeat arrives after the first query.
    let mut leader_ids = ["", "a", "a"].into_iter();
    site.cluster.state().intercept(move |_, call, _| {
        if !is_leader_query(call) {
            return None;
        }
        let leader = json!({"id": leader_ids.next()?, "addr": "", "suffrage": 0});
        Some(Interference::Reply(Ok(leader)))
    });

    let address = site.cluster.state().world.servers[3].raft_address.clone();
    let line = format!(
        "member add d={address} --nonvoter --conductor-rpc {} --server-rpc {} --timeout 10s",
        site.cluster.url(Process::Conductor(0)),
        site.cluster.url(Process::Conductor(3)),
    );
    site.run(&line, 0)
        .expect_in_stderr("d still follows the leader");

    let state = site.cluster.state();
    let before_change = state.calls.iter().take_while(|call| !call.is_mutating());
    assert!(before_change.filter(|call| is_leader_query(call)).count() > 3);
}

#[test]
fn server_that_never_gets_the_log_is_not_promoted() {
    let site = Site::start(Layout::SeparateHosts);
    site.cluster.state().world.servers[3]
        .conductor
        .catches_up_at_ms = u64::MAX;
    let address = site.cluster.state().world.servers[3].raft_address.clone();
    let report = site.member(&format!("add d={address} --wait 1s"), 1);
    assert_eq!(methods(&report), ["conductor_addServerAsNonvoter"]);
    assert_eq!(site.cluster.state().world.clusters[0].voters(), [0, 1, 2]);

    let line = format!("member add d={address} --members config.toml --timeout 10s --dry-run");
    let dry_run = site.run(&line, 1);
    assert!(!dry_run.stderr.contains("waiting, because"), "{dry_run}");
}

#[test]
fn host_without_a_cluster_is_an_error_that_names_the_flags() {
    let dir = tempfile::tempdir().unwrap();
    for command in ["drain", "pause", "resume"] {
        run_in(dir.path(), &["member", command, "a"])
            .expect_exit(2)
            .expect_in_stderr("no op-conductor was found")
            .expect_in_stderr("--conductor-rpc");
    }
}

/// Returns a site whose only member is a, with an outdated Raft address. The other servers are empty.
fn site_with_one_moved_voter() -> Site {
    let site = Site::start(Layout::SeparateHosts);
    {
        let world = &mut site.cluster.state().world;
        world.clusters[0].members.truncate(1);
        world.clusters[0].members[0].has_old_address = true;
        world.start_empty_conductor(1);
        world.start_empty_conductor(2);
    }
    site
}

#[test]
fn only_voter_gets_a_new_address_and_can_be_added_again() {
    let site = site_with_one_moved_voter();
    let address = site.cluster.state().world.servers[0].raft_address.clone();
    assert_eq!(
        site.member(&format!("set-address a={address}"), 0)["result"],
        "changed"
    );
    assert!(site.cluster.state().world.clusters[0].members[0].has_right_address());
    assert_eq!(
        site.member(&format!("add a={address}"), 0)["result"],
        "unchanged"
    );
}

#[test]
fn only_voter_gets_a_new_address_without_a_members_file() {
    let site = site_with_one_moved_voter();
    let address = site.cluster.state().world.servers[0].raft_address.clone();
    let url = site.cluster.url(Process::Conductor(0));
    let flags = format!("--conductor-rpc {url} --server-rpc {url} --timeout 10s");
    site.run(&format!("member set-address a={address} {flags}"), 0);
    assert!(site.cluster.state().world.clusters[0].members[0].has_right_address());
}

#[test]
fn transfer_chooses_the_follower_whose_proxy_shows_a_current_client() {
    let site = site_without_stray_server();
    site.cluster.state().world.crash(Process::Client(1));
    let url = site.cluster.url(Process::Conductor(0));
    let line = format!("member transfer --conductor-rpc {url} --timeout 10s --json");
    let report = site.run(&line, 0).json();
    assert_eq!(report["not_checked"], json!(["target_op_node"]));
    assert_eq!(site.change_count(), 1);
    assert_eq!(site.cluster.state().world.producers(), [2]);
}

#[test]
fn follower_that_refuses_every_call_is_not_taken_for_ready() {
    let site = site_without_stray_server();
    site.cluster.state().world.servers[1].conductor.hides_errors = true;
    let url = site.cluster.url(Process::Conductor(0));
    let line = format!("member transfer b --conductor-rpc {url} --timeout 10s --json");
    assert_eq!(site.run(&line, 1).json()["reason"], "op_node_not_visible");
    site.member("transfer b --dry-run", 0);
}

#[test]
fn client_that_a_gateway_hides_is_listed_as_not_checked() {
    let site = site_without_stray_server();
    for process in [Process::Conductor(1), Process::Node(1)] {
        site.cluster.state().gateway(process).blocked_methods = vec!["optimism_outputAtBlock"];
    }
    let report = site.member("transfer b --dry-run", 0);
    assert_eq!(report["not_checked"], json!(["target_client"]));
}

#[test]
fn hint_offers_node_rpc_only_to_a_command_that_accepts_it() {
    let site = Site::start(Layout::SeparateHosts);
    for follower in [1, 2] {
        site.cluster.state().world.servers[follower]
            .conductor
            .has_proxy = false;
    }
    let url = site.cluster.url(Process::Conductor(0));
    for (command, is_offered) in [
        ("transfer b", true),
        ("transfer", false),
        ("drain a", false),
        ("remove a", false),
    ] {
        let line = format!("member {command} --conductor-rpc {url} --timeout 10s --json");
        let report = site.run(&line, 1).json();
        assert_eq!(report["reason"], "op_node_not_visible");
        let hint = report["hint"].as_str().unwrap();
        assert_eq!(hint.contains("--node-rpc"), is_offered, "{command}: {hint}");
    }
}

#[test]
fn list_is_valid_input_for_generate() {
    let site = Site::start(Layout::SeparateHosts);
    let list = site.member("list", 0);
    fs::write(site.dir.path().join("members.json"), list.to_string()).unwrap();
    site.run("generate --members members.json --output-dir state", 0);
    for id in ["a", "b", "c"] {
        assert!(site.dir.path().join("state").join(id).is_dir());
    }
    assert!(!site.dir.path().join("state/d").exists());
}

#[test]
fn first_guesses_suggest_the_command() {
    let dir = tempfile::tempdir().unwrap();
    for (guess, suggestion) in [
        ("add", "'member add'"),
        ("join", "'member add'"),
        ("replace", "'member'"),
        ("transfer-leader", "'member transfer'"),
        ("member join", "'add'"),
    ] {
        let output = run_in(dir.path(), &Vec::from_iter(guess.split(' '))).expect_exit(2);
        assert!(output.text().contains(suggestion), "{output}");
    }
}

#[test]
fn rpc_methods_appear_only_on_request() {
    let site = Site::start(Layout::SeparateHosts);
    for (arguments, has_method) in [("b --dry-run", true), ("b", false), ("c -v", true)] {
        let line = format!("member transfer {arguments} --members config.toml --timeout 10s");
        let output = site.run(&line, 0);
        let method = "conductor_transferLeaderToServer";
        assert_eq!(output.text().contains(method), has_method, "{output}");
    }
}
