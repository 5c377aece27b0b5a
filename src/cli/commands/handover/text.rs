//! The text output of `handover`.

use crate::cli::render::next_steps::{NextStep, next_steps};
use crate::cli::render::text::{ResultWord, paragraph, result_line, table};
use crate::handover::nodes::Conductor;
use crate::handover::{HandoverOutcome, InitialState, Nodes, PlannedCalls, SequencingStatus};
use crate::text::{one_line, shell_quote};

/// The advice if `--to` is already active. The op-nodes do not show whether an earlier run
/// completed the handover or the flags are swapped.
const ALREADY_ACTIVE: &str = "The op-node in --to is already the active sequencer. If it is the \
                              old sequencer, swap --from and --to, and run the command again.";

/// Renders the current status of the servers, and the RPC calls that a handover would make.
pub(super) fn render_dry_run(
    calls: &PlannedCalls,
    status: &SequencingStatus,
    unlisted_voters: &[&str],
) -> String {
    let mut text = result_line(
        ResultWord::Ok,
        "all checks passed (dry run, nothing was changed)",
    );
    text += &current_status(status);
    text += "\nThe handover would make these RPC calls:\n";
    for (url, method) in calls {
        text += &format!("  {method:<22}  {}\n", one_line(url));
    }
    if !calls
        .iter()
        .any(|(_, method)| *method == "admin_startSequencer")
    {
        text += "\n";
        text += &paragraph(ALREADY_ACTIVE);
    }
    if !unlisted_voters.is_empty() {
        text += "\n";
        text += &paragraph(&format!(
            "The handover resumes only the listed op-conductors, and no URL is known to belong to \
             these voters: {}. Pass each running op-conductor with --follower.",
            unlisted_voters.join(", ")
        ));
    }
    text
}

/// Renders the result of a completed handover, and the next steps.
pub(super) fn render_success(
    done: &HandoverOutcome,
    nodes: &Nodes,
    initial: Option<&InitialState>,
) -> String {
    let mut text;
    if done.is_moved {
        text = result_line(ResultWord::Ok, "the new op-node is the active sequencer");
        text += &paragraph(&format!(
            "Its first block, {}, arrived {:.2} s after the previous block.",
            done.block.number,
            done.gap.as_secs_f32()
        ));
    } else {
        text = result_line(ResultWord::Ok, "the active sequencer was not changed");
        text += &paragraph(&format!(
            "{ALREADY_ACTIVE} Otherwise, the handover is complete."
        ));
    }
    if done.is_cluster {
        text += &paragraph(
            "The listed op-conductors of the new sequencer are resumed, and now select the active \
             sequencer.",
        );
    }
    let mut steps = Vec::new();
    if let Some(initial) = initial {
        steps.extend(resume_step(&initial.unlisted_new_voters(), nodes));
        steps.extend(remaining_steps(done, initial));
    }
    if !steps.is_empty() {
        text += "\n";
        text += &next_steps(&steps);
    }
    text
}

/// Returns the step that resumes the `voters` that the handover has not resumed, if there are any.
fn resume_step(voters: &[&str], nodes: &Nodes) -> Option<NextStep> {
    if voters.is_empty() {
        return None;
    }
    let mut step = NextStep::new(format!(
        "Resume each of these voters whose op-conductor is running, because no listed URL is known \
         to belong to it: {}. A paused voter can win an election, and then halts the chain.",
        voters.join(", ")
    ));
    let leader_url = nodes.conductors.first().and_then(Conductor::printable_url);
    if leader_url.is_none() {
        step = step.with_line(
            "List the servers in config.toml, and add any --rpc-header that they need.".to_owned(),
        );
    }
    for id in voters {
        let id = shell_quote(id);
        step = step.with_command(match leader_url.as_deref().map(shell_quote) {
            Some(url) => format!("op-conductor-init member resume {id} --conductor-rpc {url}"),
            None => format!("op-conductor-init member resume {id} --members config.toml"),
        });
    }
    Some(step)
}

/// Returns what the operator must still do to make a successful handover permanent.
fn remaining_steps(done: &HandoverOutcome, initial: &InitialState) -> Vec<NextStep> {
    if !done.is_cluster && !done.is_moved {
        return Vec::new();
    }

    let mut instructions = Vec::new();
    if initial.leaves_cluster() {
        instructions.push(
            "Shut down the op-conductors of the old cluster permanently. They are paused now, but \
             after a restart they would start a second sequencer.",
        );
    } else if done.is_cluster && initial.is_new_cluster_complete() {
        instructions.push(
            "Shut down the old op-node, or keep --sequencer.stopped in its flags. Otherwise it \
             forks the chain when it restarts.",
        );
    } else if done.is_cluster && initial.has_spare_new_voter() {
        instructions.push(
            "Add the old server to the cluster now (`explain guides/migrate-to-ha`). Until then, \
             the old op-node forks the chain if it restarts without --sequencer.stopped.",
        );
    } else if done.is_cluster {
        instructions.push(
            "Add the old server to the cluster now (`explain guides/migrate-to-ha`). Until then, \
             the chain halts if one server of the cluster fails, and the old op-node forks the \
             chain if it restarts without --sequencer.stopped.",
        );
    }
    if done.is_cluster {
        instructions.push(
            "Remove --paused from the flags of the new cluster's op-conductors. Otherwise they are \
             paused again after a restart, and do not start a sequencer.",
        );
    } else {
        instructions.push(
            "Remove --sequencer.stopped from the flags of the new op-node. Otherwise its next \
             restart halts the chain.",
        );
    }
    instructions.into_iter().map(NextStep::new).collect()
}

/// Renders whether the chain is producing blocks, and the status of each server.
pub(super) fn current_status(status: &SequencingStatus) -> String {
    let rows = status
        .servers
        .iter()
        .map(|(url, description)| vec![url.clone(), description.clone()]);
    format!(
        "{}\n\n{}",
        one_line(&status.summary()),
        table(&["SERVER", "STATUS"], rows)
    )
}
