//! An operator who does what a step of `status` says, and nothing else.

use std::mem::replace;

use serde_json::{Value, json};

use super::access::Access;
use super::faults::settle_ms;
use super::member::execute;
use super::phrases::says;
use super::repairs::{repair_conductor, repair_host, repair_node, repair_raft_address};
use super::run::{Run, Violation, elements};
use super::runbooks::{
    discard_invalid_blocks, replay_blocks, resolve_fork, return_to_raft, start_manually,
};
use super::truth::produces_steadily;
use crate::common::output::Capture;
use crate::common::program::launcher;
use crate::common::simulated_cluster::{Call, Process, SimulatedCluster, World};

/// Stand-ins for the programs of a step. Each prints its arguments and a form feed to stderr, and
/// succeeds.
const FAKE_PROGRAMS: &str = r#"
curl() { printf '%s\t' "$@" >&2; printf '\f' >&2; echo '{"result":null}'; }
member() { printf '%s\t' member "$@" >&2; printf '\f' >&2; }
sleep() { printf 'sleep %s\f' "$1" >&2; }"#;

/// One part of a step that changes the cluster.
#[derive(Debug, Clone)]
pub(super) enum Change {
    Call(Call),
    /// The arguments of a `member` command. [`run_member_commands`] replaces it with its calls.
    Member(Vec<String>),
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
    let text = step["text"].as_str().unwrap_or_default();
    let is_return_to_raft = says(text, "halt to return to raft");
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
                Process::Node(server) if says(text, "afterwards, restart") => {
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
    if !command.contains("curl ") && !command.contains("op-conductor-init member ") {
        return Ok(Vec::new());
    }
    let script = command.replace("op-conductor-init member ", "member ");
    let output = launcher("/bin/sh")
        .args(["-c", &format!("{FAKE_PROGRAMS}\n{script}")])
        .capture();
    if !output.status.success() {
        return Err(Violation::safety("command does not run", command));
    }
    let mut changes = Vec::new();
    for line in output.stderr.split_terminator('\x0c') {
        if let Some(seconds) = line.strip_prefix("sleep ") {
            let duration_ms = seconds.parse::<u64>().unwrap() * 1_000;
            changes.push(Change::Sleep { duration_ms });
            continue;
        }
        if line.starts_with("member\t") {
            let args = line.split_terminator('\t').map(str::to_owned);
            changes.push(Change::Member(args.collect()));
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

/// Runs the `member` commands among `changes` on a copy of `world`, and replaces each with the calls
/// that it has made. Also returns the reason if a command was refused.
pub(super) fn run_member_commands(
    run: &mut Run,
    cluster: &SimulatedCluster,
    world: &World,
    changes: Vec<Change>,
) -> Result<(Vec<Change>, Option<String>), Violation> {
    let mut calls = Vec::new();
    for change in changes {
        let Change::Member(args) = change else {
            calls.push(change);
            continue;
        };
        let start = apply(world, &calls);
        let mut time_ms = None;
        let original = replace(&mut cluster.state().world, start);
        let execution = execute(run, cluster, &args, None)?;
        cluster.state().world = original;

        let report = &execution.report;
        run.count("steps", "ran `member`");
        run.log(format!(
            "{}: {}: {}",
            args.join(" "),
            report["result"],
            report["message"]
        ));
        for sent in &execution.changes {
            if let Some(previous_ms) = time_ms.replace(sent.before.now_ms) {
                let duration_ms = sent.before.now_ms - previous_ms;
                calls.push(Change::Sleep { duration_ms });
            }
            calls.push(Change::Call(without_version(&sent.call)));
        }
        if execution.exit_status != Some(0) {
            let refusal = (report["result"] == "refused").then(|| report["reason"].to_string());
            return Ok((calls, refusal));
        }
    }
    Ok((calls, None))
}

/// Returns a call that has the same effect in a world with another version of the membership.
pub(super) fn without_version(call: &Call) -> Call {
    let mut call = call.clone();
    let last = call
        .params
        .as_array_mut()
        .and_then(|params| params.last_mut());
    if let Some(version @ Value::Number(_)) = last {
        *version = json!(0);
    }
    call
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
            Change::Member(args) => panic!("{args:?} has not been run"),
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
    match step["action"].as_str().unwrap_or_default() {
        "check_dependency" => check_dependency(world, text, &servers),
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
            if says(text, "leader's host") {
                run_status_on_hosts(world, &Vec::from_iter(world.clusters[0].leader));
            } else {
                run_status_on_hosts(world, &servers);
            }
        }
        "wait_for_execution_clients" => {
            for server in servers {
                world.finish_client_sync(server);
            }
        }
        "restart_conductor" => {
            for server in servers {
                world.restart(Process::Conductor(server));
            }
        }
        "choose_branch" => resolve_fork(world),
        "compare_unsafe_heads" => start_manually(world),
        "follow_runbook" => follow_runbook(world, text),
        _ => {}
    }
}

fn check_dependency(world: &mut World, text: &str, servers: &[usize]) {
    if says(text, "discard invalid blocks") {
        discard_invalid_blocks(world);
    }
    if says(text, "l1 ") {
        for server in &mut world.servers {
            server.node.is_l1_down = false;
        }
    }
    for &server in servers {
        if says(text, "op-node") || says(text, "execution client") {
            repair_node(world, server);
        }
        if says(text, "restart op-conductor") {
            world.restart(Process::Conductor(server));
        }
    }
    if says(text, "run `status` there") && !produces_steadily(&mut world.clone()) {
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
    if says(text, "start the sequencer manually") {
        start_manually(world);
    } else if says(text, "replay blocks") {
        replay_blocks(world);
    }
    // These procedures begin by finding the server, in the membership or by its own cluster.
    for server in world.clusters[0].servers() {
        let can_change_address = world.clusters[0].leader.is_some() || says(text, "recover plan");
        if says(text, "address") && can_change_address {
            repair_raft_address(world, server);
        }
        if says(text, "runbooks/replace-server")
            && world.servers[server].conductor.cluster != Some(0)
        {
            repair_conductor(world, server);
        }
    }
}
