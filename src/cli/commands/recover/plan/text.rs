//! The text output of `recover plan`.

use std::path::Path;

use super::next_steps::plan_steps;
use super::summary::{clients_summary, inputs_summary, members_summary};
use super::tables::{inputs_table, members_table};
use crate::cli::render::clients::clients_table;
use crate::cli::render::findings::{findings_text, findings_with_accepted_risks};
use crate::cli::render::next_steps::next_steps;
use crate::cli::render::text::{ResultWord, name_list, paragraph, result_line, wrap};
use crate::cli::render::verbosity::Verbosity;
use crate::recover::{CatchUp, Input, PlanFile, PlanOutcome, PlannedHead};
use crate::report::Severity;

/// Everything that the text shows about a plan.
pub(super) struct PlanReport<'a> {
    pub planned: &'a PlanOutcome,
    pub inputs: &'a [Input],
    /// The file that an accepted plan was written to.
    pub output: Option<&'a Path>,
    /// The values of `--allow`.
    pub allowed_ids: &'a [String],
    pub catch_up: CatchUp,
}

impl PlanReport<'_> {
    /// Renders the result, the facts and the findings, and for an accepted plan also the new
    /// cluster and the next steps.
    pub(super) fn render(&self, verbosity: Verbosity) -> String {
        let PlanReport {
            planned, output, ..
        } = *self;
        let file = &planned.file;
        let mut text = headline(planned, output);
        text += &paragraph(&file.coverage.summary);
        if let Some(network) = &file.network {
            text += &wrap("", 2, &format!("Network: {network}"));
        }
        text += &wrap("", 2, &source_line(file));
        text += &match verbosity {
            Verbosity::Normal => {
                self.summaries()
                    + &findings_with_accepted_risks(&planned.findings, self.allowed_ids)
            }
            Verbosity::Verbose => self.tables() + &findings_text(&planned.findings),
        };
        if self.is_accepted() {
            text += &next_steps(&plan_steps(planned, output, self.catch_up, verbosity));
        }
        text
    }

    fn is_accepted(&self) -> bool {
        self.planned.refused_by.is_empty()
    }

    fn summaries(&self) -> String {
        let file = &self.planned.file;
        let mut text = inputs_summary(file) + &clients_summary(&self.planned.clients);
        text += &head_text(&file.head);
        if self.is_accepted() {
            text += &members_summary(file);
        } else {
            text += "Add --verbose to see the log of each input.\n";
        }
        text + "\n"
    }

    fn tables(&self) -> String {
        let file = &self.planned.file;
        let mut text = format!("\n{}\n", inputs_table(file, self.inputs));
        if !self.planned.clients.is_empty() {
            text += &format!("{}\n", clients_table(&self.planned.clients));
        }
        text += &format!("{}\n", head_text(&file.head));
        if self.is_accepted() {
            text += &format!("{}\n", members_table(file));
        }
        text
    }
}

/// Renders the first line, which states whether the plan was refused, written or only previewed.
fn headline(planned: &PlanOutcome, output: Option<&Path>) -> String {
    if !planned.refused_by.is_empty() {
        let reason = if planned.file.coverage.covered_by_inputs {
            "the plan failed a safety check"
        } else {
            "blocks may be lost"
        };
        return result_line(ResultWord::Refused, reason);
    }

    let has_warnings = planned
        .findings
        .iter()
        .any(|finding| finding.severity >= Severity::Warning);
    let result_word = if has_warnings {
        ResultWord::Warning
    } else {
        ResultWord::Ok
    };
    let summary = match output {
        Some(path) => format!("wrote the recovery plan to {}", path.display()),
        None => "the cluster can be recovered (preview, no plan was written)".to_owned(),
    };
    result_line(result_word, &summary)
}

/// Names the source server and the missing members, and explains if a more recent log was passed
/// over.
fn source_line(file: &PlanFile) -> String {
    let source = &file.source_server;
    let mut line = format!(
        "Source: {} (last index {} in term {}).",
        source.id, source.index, source.term
    );
    let missing = file.missing_members(&file.members_before);
    if !missing.is_empty() {
        line += &format!(" Missing: {}.", name_list(&missing));
    }
    if let Some(newer) = file
        .inputs
        .iter()
        .find(|input| input.facts.last_log_id() > Some((source.term, source.index)))
    {
        let reason = newer
            .uncounted
            .as_deref()
            .unwrap_or("the state has never been used");
        line += &format!(
            " Server {} has a more recent log, which is not used ({reason}).",
            newer.facts.id
        );
    }
    line
}

/// Renders the planned unsafe head and its origin.
fn head_text(head: &PlannedHead) -> String {
    let description = format!(
        "Planned unsafe head: block {} ({}), from {}",
        head.number, head.payload_version, head.source
    );
    format!("{}  {}\n", wrap("", 2, &description), head.hash)
}
