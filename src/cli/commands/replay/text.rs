//! The result of a replay as text.

use crate::cli::render::text::{ResultWord, paragraph, result_line, wrap};
use crate::replay::manual::Report;
use crate::replay::{BlockRange, Obstacle};
use crate::status::next_step::NO_OTHER_SEQUENCER;

pub(super) fn render(report: &Report, is_dry_run: bool) -> String {
    let word = match &report.obstacle {
        None => ResultWord::Ok,
        Some(obstacle) if obstacle.is_inconclusive() => ResultWord::Incomplete,
        Some(_) if report.has_begun => ResultWord::Failed,
        Some(_) => ResultWord::Refused,
    };
    let mut text = result_line(word, &summary(report, is_dry_run));
    if report.resets_op_node {
        let verb = if is_dry_run { "would be" } else { "was" };
        text += &paragraph(&format!(
            "op-node {verb} reset to the head of its execution client."
        ));
    }
    if let Some(obstacle) = &report.obstacle {
        if let Some(blocks) = report.blocks {
            text += &paragraph(&format!("The execution client has imported {blocks}."));
        }
        if *obstacle == Obstacle::NotConfirmed {
            text += &doubt_line(report);
        }
        return text + &wrap("hint: ", 6, &obstacle.hint());
    }

    if let Some(number) = report.left_to_conductor {
        let next_step = if report.has_seen_cluster {
            "run `replay` again. If the block is still missing then, replay from the current state \
             of the leader"
        } else {
            "run `replay` again with the running cluster in --members or --conductor-rpc, so that \
             the leader can confirm the block"
        };
        text += &paragraph(&format!(
            "Block {number} is not known to be committed, so the leader's op-conductor posts it. If \
             this op-node does not follow once the chain advances, {next_step}."
        ));
    }
    if report.needs_confirmation {
        text += &doubt_line(report);
    }
    if is_dry_run && report.needs_confirmation {
        text += &paragraph(&format!("You must confirm that {NO_OTHER_SEQUENCER}."));
    }
    text
}

/// Returns the result in one clause.
pub(super) fn summary(report: &Report, is_dry_run: bool) -> String {
    match (&report.obstacle, report.blocks) {
        (Some(obstacle), _) => obstacle.to_string(),
        (None, Some(blocks)) if is_dry_run => format!("would replay {blocks}"),
        (None, Some(head)) if report.posts_client_head => client_head_taken(head),
        (None, Some(blocks)) => format!("the execution client has imported {blocks}"),
        (None, None) if report.left_to_conductor.is_some() => {
            "the execution client lacks only the last block of the log".to_owned()
        }
        (None, None) => "the execution client has every block of the log".to_owned(),
    }
}

/// Returns the result for an op-node that has waited for its first block.
pub(super) fn client_head_taken(head: BlockRange) -> String {
    format!("op-node has taken {head}, the head of its execution client, as its first block")
}

/// Returns the prompt for a replay that needs a confirmation.
pub(super) fn question(report: &Report) -> String {
    let text = paragraph(&format!(
        "A replay can let the leader start its sequencer. The chain forks unless \
         {NO_OTHER_SEQUENCER}."
    ));
    text + &doubt_line(report) + "Replay the blocks?"
}

fn doubt_line(report: &Report) -> String {
    match &report.doubt {
        Some(doubt) => wrap(
            "Note: ",
            6,
            &format!("another sequencer cannot be ruled out, because {doubt}."),
        ),
        None => String::new(),
    }
}
