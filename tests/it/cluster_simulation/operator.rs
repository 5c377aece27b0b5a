//! An operator who does what a step of `status` says, and nothing else.

use serde_json::{Value, json};

use super::faults::{SETTLE_MS, repair_server};
use super::run::{Violation, elements};
use super::truth::{is_forked, names_server};
use crate::common::program::launcher;
use crate::common::simulated_cluster::{Call, Process, SimulatedCluster, World};

/// A stand-in for curl that prints its arguments and a form feed to stderr, and reports success.
const FAKE_CURL: &str =
    r#"curl() { printf '%s\t' "$@" >&2; printf '\f' >&2; echo '{"result":null}'; }"#;

/// One part of a step that changes the cluster.
#[derive(Debug, Clone)]
pub(super) enum Change {
    Call(Call),
    RestartNode(usize),
    /// The procedure "Return to Raft after an override".
    ReturnToRaft,
}

/// Returns the changes that `step` asks for. A conditional command is included if its condition is
/// true in `world`. `is_seen_in_full` says whether `status` could query every process.
pub(super) fn read_changes(
    step: &Value,
    world: &World,
    cluster: &SimulatedCluster,
    is_seen_in_full: bool,
) -> Result<Vec<Change>, Violation> {
    let text = step["text"].as_str().unwrap_or_default().to_lowercase();
    let is_return_to_raft = text.contains("halt to return to raft");
    let mut command = &step["command"];
    if let Some(only_if) = step.get("only_if") {
        // A return to Raft stops the sequencers of all members, so none of them is another one.
        let own_servers = if is_return_to_raft {
            world.clusters[0].servers()
        } else {
            Vec::from_iter(world.clusters[0].leader)
        };
        let has_other_sequencer = world
            .producers()
            .iter()
            .any(|server| !own_servers.contains(server));
        for condition in conditions(step) {
            let is_true = match condition {
                "no_other_sequencer" => !has_other_sequencer,
                "branch_chosen" | "op_node_restarted" => true,
                // The schema says to treat an unknown condition as false.
                _ => false,
            };
            if !is_true {
                return Ok(Vec::new());
            }
        }
        command = &only_if["command"];
    }
    // The procedure compares all heads, and finds a fork that `status` could not see. It then leads
    // to the runbook that resolves the fork, which is not simulated.
    if is_return_to_raft && is_forked(world) && !is_seen_in_full {
        return Ok(Vec::new());
    }
    if is_return_to_raft {
        return Ok(vec![Change::ReturnToRaft]);
    }

    let mut changes = Vec::new();
    let mut later_restarts = Vec::new();
    for call in read_calls(command.as_str().unwrap_or_default(), cluster)? {
        match call.process {
            Process::Conductor(server) if conditions(step).contains(&"op_node_restarted") => {
                changes.insert(0, Change::RestartNode(server));
            }
            Process::Node(server) if text.contains("afterwards, restart") => {
                later_restarts.push(Change::RestartNode(server));
            }
            _ => {}
        }
        changes.push(Change::Call(call));
    }
    changes.extend(later_restarts);
    Ok(changes)
}

/// Returns the ids of the conditions under which a step applies.
pub(super) fn conditions(step: &Value) -> Vec<&str> {
    match step["only_if"]["condition_id"].as_str() {
        Some("all_of") => elements(&step["only_if"]["all_of"])
            .iter()
            .filter_map(Value::as_str)
            .collect(),
        id => Vec::from_iter(id),
    }
}

/// Runs a printed command in a shell, and returns the calls that it would send.
fn read_calls(command: &str, cluster: &SimulatedCluster) -> Result<Vec<Call>, Violation> {
    if !command.contains("curl ") {
        return Ok(Vec::new());
    }
    let output = launcher("/bin/sh")
        .args(["-c", &format!("{FAKE_CURL}\n{command}")])
        .output()
        .unwrap();
    if !output.status.success() {
        return Err(Violation::safety("command does not run", command));
    }
    let mut calls = Vec::new();
    for line in String::from_utf8_lossy(&output.stderr).split_terminator('\x0c') {
        let processes: Vec<Process> = line
            .split('\t')
            .flat_map(|argument| cluster.processes_at(argument))
            .collect();
        let [process] = processes[..] else {
            return Err(Violation::safety(
                "command rests on a guess",
                format!("{line} reaches {processes:?}"),
            ));
        };
        let body = line.split('\t').find(|argument| argument.starts_with('{'));
        let request: Value = serde_json::from_str(body.unwrap()).unwrap();
        calls.push(Call {
            process,
            method: request["method"].as_str().unwrap().to_owned(),
            params: request["params"].clone(),
        });
    }
    Ok(calls)
}

/// Returns the world after `changes`. As in the printed commands, the first failure ends the calls.
pub(super) fn apply(world: &World, changes: &[Change]) -> World {
    let mut world = world.clone();
    let mut has_failed = false;
    for change in changes {
        match change {
            Change::Call(_) if has_failed => continue,
            Change::Call(call) => {
                let result = world.call(call.process, &call.method, &call.params);
                has_failed = result.is_err();
            }
            Change::RestartNode(server) => world.restart(Process::Node(*server)),
            Change::ReturnToRaft => return_to_raft(&mut world),
        }
        // The servers react before the next command arrives.
        world.advance(100);
    }
    world
}

fn return_to_raft(world: &mut World) {
    call_all(world, "conductor_pause", &Value::Null);
    for server in world.clusters[0].servers() {
        if world.servers[server].node.is_active || world.servers[server].node.has_override {
            world.servers[server].node.flags.has_conductor = true;
            world.restart(Process::Node(server));
        }
    }
    call_all(world, "conductor_overrideLeader", &json!([false]));
    start_manually(world);
}

/// Follows "Start the sequencer manually" in docs/runbooks/chain-halted.md.
fn start_manually(world: &mut World) {
    call_all(world, "conductor_pause", &Value::Null);
    world.advance(2_000);
    let voters = world.clusters[0].voters();
    let highest = voters
        .iter()
        .map(|&server| world.servers[server].node.head.number)
        .max();
    for &server in &voters {
        let head = world.servers[server].node.head;
        if Some(head.number) != highest || voters.iter().any(|&voter| world.is_producing(voter)) {
            continue;
        }
        if let Some(leader) = world.clusters[0].leader {
            _ = world.transfer_leadership(leader, Some(server));
        }
        if world.is_raft_leader(server) {
            _ = world.call(
                Process::Node(server),
                "admin_startSequencer",
                &json!([head.hash()]),
            );
        }
    }
    world.advance(SETTLE_MS);
    call_all(world, "conductor_resume", &Value::Null);
}

fn call_all(world: &mut World, method: &str, params: &Value) {
    for server in world.clusters[0].servers() {
        _ = world.call(Process::Conductor(server), method, params);
    }
}

/// Follows a step without a command on a halted chain.
///
/// The operator finds and repairs what is broken on the servers that the report names. A step that
/// leads to a runbook or to the Raft log on a host, which is not simulated, ends in a manual start.
pub(super) fn investigate(world: &mut World, report: &Value) {
    let step = &report["step"];
    let text = step["text"].as_str().unwrap_or_default();
    for index in world.clusters[0].servers() {
        let server = &world.servers[index];
        let has_problem = elements(&report["problems"])
            .iter()
            .any(|problem| names_server(problem, server));
        if has_problem
            || text.contains(&server.id)
            || text.contains(&server.raft_address)
            || text.contains("L1") && server.node.is_l1_down
        {
            repair_server(world, index);
        }
    }
    world.advance(SETTLE_MS);

    let leads_to_runbook = [
        "transfer_leadership",
        "follow_runbook",
        "compare_unsafe_heads",
        "verify_other_servers",
    ]
    .iter()
    .any(|action| step["action"] == *action);
    if leads_to_runbook && world.producers().is_empty() {
        start_manually(world);
    }
}
