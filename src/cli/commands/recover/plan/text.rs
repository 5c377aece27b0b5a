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
use crate::clients::ClientFit;
use crate::recover::{CatchUp, Input, PlanFile, PlanOutcome, PlanRemedy, PlannedHead};
use crate::report::{FindingId, Severity};

/// The safety checks that ask for a fact which only the operator can know, each with that fact.
const CONFIRMATIONS: [(FindingId, &str); 2] = [
    (
        FindingId::RecoveryMayLoseEntries,
        "no other node has a later block",
    ),
    (
        FindingId::RecoveryRisksSplitBrain,
        "no lost server can return with its old state",
    ),
];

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
        let mut text = if self.is_accepted() {
            headline(planned, output)
        } else {
            refusal_summary(planned)
        };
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

/// Renders the first lines of a refused plan: the block that it keeps, whether the clients agree, and
/// what the operator must confirm. Every recovery from a backup begins with such a refusal.
fn refusal_summary(planned: &PlanOutcome) -> String {
    let mut confirmations = Vec::new();
    if let Some(PlanRemedy::FixOrAllow { checks }) = &planned.remedy {
        for (id, fact) in CONFIRMATIONS {
            if checks.contains(&id.code()) {
                confirmations.push(fact);
            }
        }
    }
    let client_count = planned.clients.len();
    let fits = planned.clients.iter().map(|(_, fit)| *fit);
    let ready_count = fits.filter(|fit| *fit == ClientFit::Ready).count();

    let reason = if ready_count > 0 && confirmations.len() == planned.refused_by.len() {
        "needs your confirmation"
    } else if planned.file.coverage.covered_by_inputs {
        "failed a safety check"
    } else {
        "other blocks may be lost"
    };
    let number = planned.file.head.number;
    let headline = format!("the plan keeps the chain up to block {number}, but {reason}");

    let mut details = match client_count {
        0 => "No client was compared with that block.".to_owned(),
        _ => format!("Clients that agree with that block: {ready_count} of {client_count}."),
    };
    if !confirmations.is_empty() {
        details += &format!(" Confirm that {}.", confirmations.join(", and that "));
    }
    result_line(ResultWord::Refused, &headline) + &paragraph(&details)
}

/// Renders the first line of an accepted plan, which states whether it was written or only previewed.
fn headline(planned: &PlanOutcome, output: Option<&Path>) -> String {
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
        .find(|input| input.facts.last > Some(source.log_id()))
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
