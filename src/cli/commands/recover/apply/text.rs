//! The text output of `recover apply`.

use super::{ApplyReport, Options};
use crate::cli::render::findings::findings_with_accepted_risks;
use crate::cli::render::next_steps::{NextStep, next_steps};
use crate::cli::render::replacement_notices::undo_command;
use crate::cli::render::text::{
    ResultWord, narrow_table, paragraph, pluralize, result_line, shell_quote_path,
};
use crate::recover::{CatchUp, ServerOutcome};
use crate::report::Severity;

/// Renders the result, the effect on each server, and the next steps.
pub(super) fn render(options: &Options, outcome: &ApplyReport<'_>) -> String {
    let servers = &outcome.applied.servers;
    let written_count = servers
        .iter()
        .filter(|(_, change)| *change == ServerOutcome::Written)
        .count();
    let summary = if written_count == 0 {
        "the plan is already applied, and nothing was changed".to_owned()
    } else {
        let written = pluralize(written_count as u64, "server", "servers");
        let directory = outcome.directory.display();
        if options.dry_run {
            format!("would apply the plan to {written} in {directory} (dry run)")
        } else {
            format!("applied the plan to {written} in {directory}")
        }
    };

    let rows = servers
        .iter()
        .map(|(id, change)| vec![id.clone(), describe_change(*change, options).to_owned()]);
    let has_warnings = outcome
        .applied
        .findings
        .iter()
        .any(|finding| finding.severity >= Severity::Warning);
    let result_word = if has_warnings {
        ResultWord::Warning
    } else {
        ResultWord::Ok
    };
    let mut sections = vec![
        result_line(result_word, &summary),
        narrow_table(&["SERVER", "STATE"], rows),
    ];
    if !outcome.applied.findings.is_empty() {
        let findings = findings_with_accepted_risks(&outcome.applied.findings, &options.allow);
        sections.push(format!("{}\n", findings.trim_end()));
    }
    if !outcome.applied.replaced_dirs.is_empty() {
        let mut section = "The old state is kept. To undo this:\n".to_owned();
        for replaced in &outcome.applied.replaced_dirs {
            section += &format!("  {}\n", undo_command(replaced));
        }
        section += "Never start a server on the old state while recovered servers are running.\n";
        sections.push(section);
    }

    if servers
        .iter()
        .any(|(_, change)| *change == ServerOutcome::UsedSincePlan)
    {
        sections.push(paragraph(
            "The planned head cannot be checked after Raft has compacted the block that follows \
             it. If you made several plans, check that the execution client has this plan's head.",
        ));
    }

    // The steps below start the servers, which must wait until the state has been written.
    if options.dry_run && written_count > 0 {
        sections.push(paragraph(
            "To write this state, run the command again without --dry-run.",
        ));
        return sections.join("\n");
    }
    // If every server has already been started on the recovered state, no steps remain.
    if servers
        .iter()
        .all(|(_, change)| *change == ServerOutcome::UsedSincePlan)
    {
        return sections.join("\n");
    }
    if let Some(id) = &options.only
        && written_count > 0
        && outcome.applied.replaced_dirs.is_empty()
    {
        sections.push(paragraph(&format!(
            "Use this state only if the recovered cluster has not started yet. If that cluster \
             has already run with server {id}, follow `explain runbooks/replace-server` instead."
        )));
    }
    sections.push(next_steps(&remaining_steps(options, outcome)));
    sections.join("\n")
}

fn describe_change(change: ServerOutcome, options: &Options) -> &'static str {
    match change {
        ServerOutcome::Written if options.dry_run => "would be written",
        ServerOutcome::Written => "written and verified",
        ServerOutcome::Unchanged => "unchanged (already has the planned state)",
        ServerOutcome::UsedSincePlan => {
            "unchanged (has been used, and is consistent with this plan)"
        }
    }
}

/// Returns the steps that put the state where op-conductor expects it, and start the cluster.
fn remaining_steps(options: &Options, outcome: &ApplyReport<'_>) -> Vec<NextStep> {
    let mut steps = Vec::new();
    if options.output_dir.is_some() {
        steps.push(
            NextStep::new(
                "Copy each server's directory into --raft.storage.dir on its host, in place of the \
             old directory, and check the copy.",
            )
            .with_command(format!(
                "op-conductor-init verify DIR --expect {}",
                shell_quote_path(&options.plan)
            )),
        );
    } else if let Some(storage_dir) = &outcome.applied.storage_dir {
        steps.push(NextStep::new(format!(
            "Check that op-conductor uses --raft.storage.dir={}",
            shell_quote_path(storage_dir)
        )));
    } else if let Some(id) = &options.only {
        steps.push(NextStep::new(format!(
            "Rename or mount this directory as {id} inside --raft.storage.dir."
        )));
    }

    steps.extend(start_steps(&outcome.plan.leader, outcome.catch_up));
    steps
}

/// Returns the steps that lead from the written state to a healthy cluster with its watchers.
fn start_steps(leader: &str, catch_up: CatchUp) -> Vec<NextStep> {
    let mut steps = vec![NextStep::new(format!(
        "When the plan is applied to every member, start every op-conductor with \
         --raft.bootstrap=false. Server {leader} must be running for the first election. If \
         op-batcher is stopped, start it as soon as a sequencer is active."
    ))];
    let mut check = "Check the cluster.".to_owned();
    if catch_up == CatchUp::Replay {
        steps.push(
            NextStep::new(
                "Replay the new Raft log on every host, because gossip does not bring the first \
                 blocks to the followers. --yes confirms that no other sequencer is active.",
            )
            .with_command("op-conductor-init replay --yes".to_owned()),
        );
        check += " While a follower is behind, repeat the replay.";
    }
    steps.push(NextStep::new(check).with_command("op-conductor-init status --wait 1m".to_owned()));
    steps.push(NextStep::new(
        "Start the watcher (`replay --watch`) on each host where it is not running. After a \
         rollback, wait until the new branch is higher than the discarded one.",
    ));
    steps
}
