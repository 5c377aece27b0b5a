//! The text output of `salvage`.

use std::path::Path;

use crate::cli::render::findings::findings_text;
use crate::cli::render::next_steps::{NextStep, next_steps};
use crate::cli::render::replacement_notices::undo_instructions;
use crate::cli::render::shell::{CLIENTS_FLAG, CLIENTS_NOTE};
use crate::cli::render::text::{ResultWord, fields, result_line, shell_quote_path, table};
use crate::report::{Finding, FindingId};
use crate::salvage::{Origin, Salvaged, Span};
use crate::state::RunMode;
use crate::state::Validity;

/// Renders the result, the salvaged data, the findings, and the next steps after a data loss.
pub(super) fn render(salvaged: &Salvaged, original: &Path, mode: RunMode) -> String {
    let mut sections = vec![
        outcome_line(salvaged, mode),
        detail_fields(salvaged, mode),
        entry_table(&salvaged.entries),
    ];
    if !salvaged.corruption.is_empty() {
        sections.push(findings_section(
            "Problems in the original files",
            &salvaged.corruption,
        ));
    }
    if !salvaged.possible_losses.is_empty() {
        sections.push(findings_section(
            "Effects on the salvaged state",
            &salvaged.possible_losses,
        ));
    }
    if let Some(replaced) = &salvaged.replaced {
        sections.push(undo_instructions(replaced));
    }
    if !salvaged.nothing_lost {
        sections.push(steps_after_data_loss(salvaged, original, mode));
    }
    sections.join("\n")
}

/// Renders the first line, which states whether data was lost and whether anything was written.
fn outcome_line(salvaged: &Salvaged, mode: RunMode) -> String {
    let id = &salvaged.id;
    let verb = match mode {
        RunMode::Real => "salvaged",
        RunMode::DryRun => "a run without --dry-run would salvage",
    };
    let has_unchecked_blocks = salvaged.possible_losses.iter().any(|finding| {
        finding.is_any(&[FindingId::NewerPayloadFormat, FindingId::CommandNotAPayload])
    });
    if salvaged.nothing_lost && !Validity::new(&salvaged.corruption).passes() {
        result_line(
            ResultWord::Warning,
            &format!("{verb} all data of server {id}, but errors may remain. Run `verify`."),
        )
    } else if salvaged.nothing_lost && has_unchecked_blocks {
        result_line(
            ResultWord::Warning,
            &format!("{verb} all entries of server {id}, but not all blocks can be checked"),
        )
    } else if salvaged.nothing_lost
        && salvaged.corruption.is_empty()
        && salvaged.possible_losses.is_empty()
    {
        result_line(
            ResultWord::Ok,
            &format!("{verb} all data of server {id}. No corruption was found."),
        )
    } else if salvaged.nothing_lost {
        result_line(
            ResultWord::Ok,
            &format!("{verb} all data of server {id}. The corruption caused no data loss."),
        )
    } else if salvaged.directory.is_some() {
        result_line(
            ResultWord::Incomplete,
            &format!("{verb} server {id}, but log entries or a vote may be lost"),
        )
    } else {
        result_line(
            ResultWord::Refused,
            &format!("server {id} may have lost data, so nothing was replaced"),
        )
    }
}

/// Renders the output directory, and the salvaged term and vote.
fn detail_fields(salvaged: &Salvaged, mode: RunMode) -> String {
    let vote = match &salvaged.vote {
        Some(vote) => format!("{}, in term {}", vote.candidate, vote.term),
        None => "none".to_owned(),
    };
    let mut details = Vec::new();
    if let Some(directory) = &salvaged.directory {
        let label = match mode {
            RunMode::Real => "Written to",
            RunMode::DryRun => "Destination",
        };
        details.push((label, directory.display().to_string()));
    }
    details.push(("Term", salvaged.current_term.to_string()));
    details.push(("Last vote", vote));
    fields(&details)
}

/// Renders the ranges of salvaged entries, and where each was found.
fn entry_table(spans: &[Span]) -> String {
    if spans.is_empty() {
        return "No log entries were found.\n".to_owned();
    }
    table(
        &["FIRST INDEX", "LAST INDEX", "ENTRIES", "SOURCE"],
        spans.iter().map(span_row),
    )
}

fn span_row(span: &Span) -> Vec<String> {
    let source = match span.origin {
        Origin::LastState => "current database version",
        Origin::StateBefore => "previous database version",
        Origin::LostPages => "unreachable pages",
    };
    let entry_count = span.last_index.0 - span.first_index.0 + 1;
    vec![
        span.first_index.to_string(),
        span.last_index.to_string(),
        entry_count.to_string(),
        source.to_owned(),
    ]
}

fn findings_section(title: &str, findings: &[Finding]) -> String {
    let text = findings_text(findings);
    format!("{title}:\n{}\n", text.trim_end())
}

fn steps_after_data_loss(salvaged: &Salvaged, original: &Path, mode: RunMode) -> String {
    let original = shell_quote_path(original);
    let mut recovery = NextStep::new(format!(
        "If there is no quorum, plan a recovery from both the salvaged state and its corrupt \
         original, which may hold later blocks. Add the state of all other servers to the plan. \
         See `explain runbooks/disaster-recovery`. {CLIENTS_NOTE}"
    ));
    let copy = if let Some(directory) = &salvaged.directory
        && mode == RunMode::Real
    {
        shell_quote_path(directory)
    } else {
        recovery = recovery.with_command(format!(
            "op-conductor-init salvage {original} --output-dir salvaged"
        ));
        "salvaged".to_owned()
    };

    next_steps(&[
        NextStep::new("Do not start op-conductor on this state."),
        NextStep::new(
            "If a quorum of the other servers is healthy, remove this server from the cluster and \
             re-add it with an empty directory. See `explain runbooks/replace-server`",
        ),
        recovery.with_command(format!(
            "op-conductor-init recover plan {copy} {original} {CLIENTS_FLAG}"
        )),
    ])
}
