//! An operator who does what a step of `status` says, and nothing else.

use serde_json::Value;

use super::access::Access;
use super::faults::settle_ms;
use super::repairs::{repair_conductor, repair_host, repair_node, repair_raft_address};
use super::run::{Violation, elements};
use super::runbooks::{
    discard_invalid_blocks, replay_blocks, resolve_fork, return_to_raft, start_manually,
};
use super::truth::produces_steadily;
use crate::common::program::launcher;
use crate::common::simulated_cluster::{Call, Process, SimulatedCluster, World};

/// Stand-ins for curl and sleep, which print their arguments and a form feed to stderr, and succeed.
const FAKE_PROGRAMS: &str = r#"
curl() { printf '%s\t' "$@" >&2; printf '\f' >&2; echo '{"result":null}'; }
sleep() { printf 'sleep %s\f' "$1" >&2; }"#;

/// One part of a step that changes the cluster.
#[derive(Debug, Clone)]
pub(super) enum Change {
    Call(Call),
    Sleep {
        duration_ms: u64,
    },
    RestartNode(usize),
    /// The procedure "Return to Raft after an override".
    ReturnToRaft,
}

/// Returns the changes that `step` asks for. A conditional command is included if its condition is
/// true in `world`.
pub(super) fn read_changes(
    step: &Value,
    world: &World,
    cluster: &SimulatedCluster,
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
                "address_changed" => {
                    let mut members = world.clusters[0].members.iter();
                    members.any(|member| !member.has_right_address())
                }
                _ => return Err(Violation::safety("unknown condition", condition)),
            };
            if !is_true {
                return Ok(Vec::new());
            }
        }
        command = &only_if["command"];
    }
    if is_return_to_raft {
        return Ok(vec![Change::ReturnToRaft]);
    }

    let mut changes = Vec::new();
    let mut later_restarts = Vec::new();
    for change in read_command(command.as_str().unwrap_or_default(), cluster)? {
        if let Change::Call(call) = &change {
            match call.process {
                Process::Conductor(server) if conditions(step).contains(&"op_node_restarted") => {
                    changes.insert(0, Change::RestartNode(server));
                }
                Process::Node(server) if text.contains("afterwards, restart") => {
                    later_restarts.push(Change::RestartNode(server));
                }
                _ => {}
            }
        }
        changes.push(change);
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

/// Runs a printed command in a shell, and returns its calls and its pauses.
fn read_command(command: &str, cluster: &SimulatedCluster) -> Result<Vec<Change>, Violation> {
    if !command.contains("curl ") {
        return Ok(Vec::new());
    }
    let output = launcher("/bin/sh")
        .args(["-c", &format!("{FAKE_PROGRAMS}\n{command}")])
        .output()
        .unwrap();
    if !output.status.success() {
        return Err(Violation::safety("command does not run", command));
    }
    let mut changes = Vec::new();
    for line in String::from_utf8_lossy(&output.stderr).split_terminator('\x0c') {
        if let Some(seconds) = line.strip_prefix("sleep ") {
            let duration_ms = seconds.parse::<u64>().unwrap() * 1_000;
            changes.push(Change::Sleep { duration_ms });
            continue;
        }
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
        changes.push(Change::Call(Call {
            process,
            method: request["method"].as_str().unwrap().to_owned(),
            params: request["params"].clone(),
        }));
    }
    Ok(changes)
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
            Change::Sleep { duration_ms } => world.advance(*duration_ms),
            Change::RestartNode(server) => world.restart(Process::Node(*server)),
            Change::ReturnToRaft => return_to_raft(&mut world),
        }
        // The servers react before the next command arrives.
        world.advance(100);
    }
    world
}

/// Follows a step without a command. The operator looks only at the servers and the programs that
/// the step names, and repairs what is broken there.
pub(super) fn follow_instructions(world: &mut World, step: &Value, access: &Access) {
    let text = step["text"].as_str().unwrap_or_default();
    let servers = access.servers_named_in(world, text);
    let text = text.to_lowercase();
    match step["action"].as_str().unwrap_or_default() {
        "check_dependency" => check_dependency(world, &text, &servers),
        // The log of op-conductor names the program that fails its health check or its calls.
        "check_logs" | "check_unhealthy_server" => {
            for server in servers {
                repair_host(world, server);
            }
        }
        "check_raft_connectivity" => {
            for server in servers {
                world.servers[server].conductor.partition = 0;
            }
        }
        "verify_other_servers" | "start_servers" | "transfer_leadership" => {
            if text.contains("leader's host") {
                run_status_on_hosts(world, &Vec::from_iter(world.clusters[0].leader));
            } else {
                run_status_on_hosts(world, &servers);
            }
        }
        "restart_conductor" => {
            for server in servers {
                world.restart(Process::Conductor(server));
            }
        }
        "choose_branch" => resolve_fork(world),
        "compare_unsafe_heads" => start_manually(world),
        "follow_runbook" => follow_runbook(world, &text),
        _ => {}
    }
}

fn check_dependency(world: &mut World, text: &str, servers: &[usize]) {
    if text.contains("discard invalid blocks") {
        discard_invalid_blocks(world);
    }
    if text.contains("l1 ") {
        for server in &mut world.servers {
            server.node.is_l1_down = false;
        }
    }
    for &server in servers {
        if text.contains("op-node") || text.contains("execution client") {
            repair_node(world, server);
        }
        if text.contains("restart op-conductor") || text.contains("restart its op-conductor") {
            world.restart(Process::Conductor(server));
        }
    }
    if text.contains("run `status` there") && !produces_steadily(&mut world.clone()) {
        run_status_on_hosts(world, servers);
    }
}

/// Stands in for `status` on the hosts of `servers`. There it finds the faults of the local
/// programs, and compares the Raft log with the chain.
fn run_status_on_hosts(world: &mut World, servers: &[usize]) {
    for &server in servers {
        repair_host(world, server);
        repair_raft_address(world, server);
    }
    world.advance(settle_ms(world));
    let raft_head = world.clusters[0].unsafe_head;
    let differs_from_log = servers
        .iter()
        .any(|&server| Some(world.servers[server].node.head) != raft_head);
    if world.producers().is_empty() && differs_from_log && !replay_blocks(world) {
        start_manually(world);
    }
}

fn follow_runbook(world: &mut World, text: &str) {
    if text.contains("start the sequencer manually") {
        start_manually(world);
    } else if text.contains("replay blocks") {
        replay_blocks(world);
    }
    // These procedures begin by finding the server, in the membership or by its own cluster.
    for server in world.clusters[0].servers() {
        let can_change_address =
            world.clusters[0].leader.is_some() || text.contains("recover plan");
        if text.contains("address") && can_change_address {
            repair_raft_address(world, server);
        }
        if text.contains("replace-server.md") && world.servers[server].conductor.cluster != Some(0)
        {
            repair_conductor(world, server);
        }
    }
}
