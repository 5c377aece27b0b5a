//! The next steps that `recover plan` prints for an accepted plan.

use std::path::Path;

use crate::cli::render::next_steps::NextStep;
use crate::cli::render::output_file::unused_plan_name;
use crate::cli::render::shell::{CLIENTS_FLAG, CLIENTS_NOTE};
use crate::cli::render::text::{name_list, shell_quote, shell_quote_path};
use crate::cli::render::verbosity::Verbosity;
use crate::clients::{ClientFit, ObservedClient, ROLLBACK_RUNBOOK, Rollback};
use crate::raft::Suffrage;
use crate::recover::{CatchUp, PlanFile, PlanOutcome};
use crate::report::group_by_key;
use crate::text::flag_with_value;

/// Returns the steps that carry out a plan. `output` is the file that the plan was written to.
pub(super) fn plan_steps(
    planned: &PlanOutcome,
    output: Option<&Path>,
    catch_up: CatchUp,
    verbosity: Verbosity,
) -> Vec<NextStep> {
    let file = &planned.file;
    let plan_path = output.map_or_else(unused_plan_name, shell_quote_path);
    let mut steps = Vec::new();
    if output.is_none() {
        steps.push(NextStep::new(format!(
            "To write the plan, run this command again with --output {plan_path}."
        )));
    }
    steps.push(NextStep::new(
        "Keep every op-conductor and sequencer stopped. Never start the old state.",
    ));
    steps.extend(missing_members_step(file));
    steps.extend(unchecked_clients_step(file, &planned.clients));
    steps.extend(rollback_step(file, &planned.rollbacks));
    steps.push(apply_step(file, &plan_path));
    steps.push(start_step(file, catch_up, verbosity));

    // A cluster needs three servers to tolerate a failure.
    if file.members.len() < file.members_before.len().min(3) {
        steps.push(NextStep::new(
            "Re-add the other servers. Start each on an empty directory with \
             --raft.bootstrap=false, and run `member add` for it.",
        ));
    }
    steps
}

/// Returns a step if the plan keeps members whose state is missing.
fn missing_members_step(file: &PlanFile) -> Option<NextStep> {
    let missing = file.missing_members(&file.members);
    if missing.is_empty() {
        return None;
    }
    let remaining_voters = file.members.iter().filter(|server| {
        server.suffrage == Suffrage::Voter && !missing.contains(&server.id.as_str())
    });
    // op-conductor stops sequencing permanently when its op-node has no peers.
    if remaining_voters.count() < 2 {
        return Some(NextStep::new(format!(
            "Provide a host for {}. If you cannot, see `explain runbooks/disaster-recovery`.",
            missing.join(", ")
        )));
    }
    Some(NextStep::new(format!(
        "Provide a host for {}, or plan again with {}.",
        missing.join(", "),
        flag_with_value("--remove", &shell_quote(&missing.join(",")))
    )))
}

/// Returns a step if the client of some member was not compared with the plan.
fn unchecked_clients_step(
    file: &PlanFile,
    clients: &[(ObservedClient, ClientFit)],
) -> Option<NextStep> {
    let mut unchecked = file.ids();
    unchecked.retain(|id| {
        !clients
            .iter()
            .any(|(client, _)| client.server.as_ref() == Some(id) && client.latest.is_ok())
    });
    if unchecked.is_empty() {
        return None;
    }
    Some(NextStep::new(format!(
        "The plan discards any block after {} that the execution clients of {} have. To check \
         them, plan again with --execution-rpc ID=URL for each.",
        file.head.number,
        name_list(&unchecked)
    )))
}

/// Returns a step if clients have blocks that the plan discards. `recover apply` refuses until they
/// are rolled back, and their servers could not start sequencing.
fn rollback_step(file: &PlanFile, rollbacks: &[Rollback]) -> Option<NextStep> {
    if rollbacks.is_empty() {
        return None;
    }
    let mut step = NextStep::new("Roll back the execution clients whose blocks the plan discards.");
    let by_target = rollbacks.iter().map(|rollback| {
        let server = rollback.server.as_deref();
        (rollback.target, server.unwrap_or("the URL without an id"))
    });
    for (target, servers) in group_by_key(by_target) {
        let block = match target {
            Some(number) => format!("block {number}"),
            None => format!(
                "the last block that it has in common with block {} of the plan",
                file.head.number
            ),
        };
        let servers = servers.join(", ");
        step = step.with_line(format!("Roll back the client of {servers} to {block}."));
    }
    Some(step.with_command(format!("op-conductor-init {ROLLBACK_RUNBOOK}")))
}

/// Returns the step that applies the plan, with the runbook's command for the initial leader.
fn apply_step(file: &PlanFile, plan_path: &str) -> NextStep {
    let only = flag_with_value("--only", &shell_quote(&file.leader));
    NextStep::new(format!(
        "Apply the plan on every host, with its id after --only. Replace DIR with \
         --raft.storage.dir. {CLIENTS_NOTE}"
    ))
    .with_command(format!(
        "op-conductor-init recover apply {plan_path} DIR {only} {CLIENTS_FLAG}"
    ))
}

/// Returns the step that starts the cluster, with a warning if it has a single voter. The step
/// only names what follows the start, so that the plan fits on one screen.
fn start_step(file: &PlanFile, catch_up: CatchUp, verbosity: Verbosity) -> NextStep {
    let leader = &file.leader;
    let mut instruction = format!(
        "Start every op-conductor with --raft.bootstrap=false. Server {leader} must be running \
         for the first election."
    );
    if verbosity == Verbosity::Verbose {
        instruction += &format!(
            " If {leader} cannot start, plan again from the recovered directories with another \
             --initial-leader."
        );
    }
    instruction += match catch_up {
        CatchUp::Unaided => {
            " Then check the cluster and start the watchers, as `recover apply` shows."
        }
        CatchUp::Replay => {
            " Then run `replay` on every host, check the cluster and start the watchers, as \
             `recover apply` shows."
        }
    };
    let voters = file
        .members
        .iter()
        .filter(|server| server.suffrage == Suffrage::Voter);
    if voters.count() == 1 {
        instruction += " A single op-conductor stops permanently when its op-node loses its only \
                        peer. If only one host is left, do not use this plan, and see `explain \
                        runbooks/disaster-recovery`.";
    }
    NextStep::new(instruction)
}
