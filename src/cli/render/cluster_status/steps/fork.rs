//! Steps in a fork. Each says what the operator's choice discards.

use super::calls::{start_sequencer, stop_sequencers};
use super::{OLD_VOLUME, lowercase_initial, manual_step};
use crate::cli::render::actions::{ActionId, ConditionId, RenderedStep};
use crate::cli::render::server_lists::join_with_and;
use crate::payload::Hash;
use crate::status::observation::{Observations, ServerKey};
use crate::text::one_line;

const RESOLVE_FORK: &str = "the steps of `explain \"Resolve a fork\"`";

pub(super) fn choose_branch(observations: &Observations) -> RenderedStep {
    manual_step(
        ActionId::ChooseBranch,
        &format!(
            "{} Then follow {RESOLVE_FORK}",
            describe_choice(observations)
        ),
    )
}

pub(super) fn abandon_other_branches(
    servers: &[ServerKey],
    leader: &ServerKey,
    observations: &Observations,
) -> RenderedStep {
    let choice = format!("{} See {RESOLVE_FORK}.", describe_choice(observations));
    let condition = format!(
        "you keep the branch of {}, and discard that of {}",
        one_line(leader.as_str()),
        join_with_and(servers)
    );
    after_choice(&choice, &condition, stop_sequencers(servers, observations))
}

pub(super) fn abandon_raft_branch(
    server: &ServerKey,
    hash: Hash,
    log_block: u64,
    observations: &Observations,
) -> RenderedStep {
    let choice = format!(
        "Decide whether to keep the branch of Raft or that of the op-nodes. See {RESOLVE_FORK}. \
         {OLD_VOLUME}."
    );
    let condition =
        format!("you discard Raft's branch, with its committed blocks up to {log_block}");
    after_choice(
        &choice,
        &condition,
        start_sequencer(server, hash, observations),
    )
}

/// Puts `step` behind the `condition` that the operator has made a certain `choice`.
fn after_choice(choice: &str, condition: &str, mut step: RenderedStep) -> RenderedStep {
    step.text = format!(
        "{choice} Only if {condition}, {}",
        lowercase_initial(&step.text)
    );
    step.with_condition(ConditionId::BranchChosen, condition)
}

/// Returns full sentences that give the extent of each server's branch.
fn describe_choice(observations: &Observations) -> String {
    let mut heads = Vec::new();
    let mut overridden = Vec::new();
    for server in observations.all_servers() {
        if let Some(op_node) = server.op_node.status() {
            heads.push(format!(
                "{} on {}",
                op_node.unsafe_head.number,
                one_line(&server.id)
            ));
        }
        if server.has_override() {
            overridden.push(server.id.clone());
        }
    }
    let fork = observations
        .chain
        .last_common_block
        .map_or_else(|| "the fork".to_owned(), |number| format!("block {number}"));
    let mut text = format!(
        "Decide which branch to keep. Every other branch loses its blocks after {fork}, up to its \
         unsafe head ({}).",
        heads.join(", ")
    );
    if !overridden.is_empty() {
        text += &format!(
            " Users have probably seen the branch of {}, because of its override.",
            join_with_and(&overridden)
        );
    }
    text
}
