//! The status of all networks of a members file as text: a row for each network, and then the next
//! step of each one that needs attention.

use super::ClusterReport;
use super::text::{UNKNOWN, headline, render_text, state_word, step_section};
use crate::cli::failure::Verdict;
use crate::cli::render::text::{narrow_table, paragraph, wrap};
use crate::cli::render::verbosity::Verbosity;
use crate::status::cluster_status::{ClusterStatus, State};

const HEADER: [&str; 6] = ["NETWORK", "STATE", "LEADER", "HEAD", "READY", "TOLERANCE"];
const DETAILS_POINTER: &str =
    "To see the servers and the notes of a network, add --network NAME.\n";

/// Renders the `reports`, which are sorted by urgency. With `--verbose`, each network follows in full.
pub(crate) fn render_overview(reports: &[ClusterReport], verbosity: Verbosity) -> String {
    let failing: Vec<&ClusterReport> = reports
        .iter()
        .filter(|report| report.verdict() != Verdict::Passed)
        .collect();
    let mut sections = vec![
        paragraph(&summarize(reports, &failing)),
        narrow_table(&HEADER, reports.iter().map(row)),
    ];
    if verbosity == Verbosity::Verbose {
        sections.push(render_text(reports, verbosity));
        return sections.join("\n");
    }

    for report in failing {
        let mut section = wrap("", 2, &format!("{} is {}", report.name, headline(report)));
        section.extend(report.step.as_ref().map(step_section));
        sections.push(section);
    }
    sections.push(DETAILS_POINTER.to_owned());
    sections.join("\n")
}

/// Returns the first line, which begins with the worst state.
fn summarize(reports: &[ClusterReport], failing: &[&ClusterReport]) -> String {
    let total = reports.len();
    if let Some(worst) = failing.first() {
        let word = state_word(worst.state());
        let verb = if failing.len() == 1 { "is" } else { "are" };
        return format!(
            "{word}: {} of {total} networks {verb} not healthy",
            failing.len()
        );
    }
    if reports
        .iter()
        .all(|report| report.state() == State::Healthy)
    {
        let word = state_word(State::Healthy);
        format!("{word}: all {total} networks are healthy")
    } else {
        let word = state_word(State::Standby);
        format!("{word}: all {total} networks are healthy or on standby")
    }
}

fn row(report: &ClusterReport) -> Vec<String> {
    let status = report.status();
    let quorum = status.and_then(|status| status.quorum);
    let cells = [
        Some(report.name.clone()),
        Some(state_word(report.state()).to_owned()),
        status.and_then(|status| status.leader.clone()),
        status.and_then(|status| Some(status.head?.number.to_string())),
        quorum.map(|quorum| format!("{} of {}", quorum.ready, quorum.voters)),
        status
            .and_then(ClusterStatus::fault_tolerance)
            .map(|count| count.to_string()),
    ];
    cells
        .into_iter()
        .map(|cell| cell.unwrap_or_else(|| UNKNOWN.to_owned()))
        .collect()
}
