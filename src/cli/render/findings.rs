//! Findings, for people.

use super::output::set_quiet_summary;
use super::text::{filled, listed};
use crate::report::{Finding, FindingId, Severity, one_line};

/// Findings, of which those that differ in their servers alone are one.
pub(crate) fn findings_text<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    let mut all: Vec<(Finding, Vec<String>)> = Vec::new();
    for mut finding in findings.into_iter().cloned() {
        let node = finding.place.node.take();
        match all.iter_mut().find(|(known, _)| *known == finding) {
            Some((_, nodes)) => nodes.extend(node),
            None => all.push((finding, Vec::from_iter(node))),
        }
    }
    all.into_iter()
        .map(|(finding, nodes)| finding_text(&locate_on_servers(finding, &nodes)))
        .collect()
}

/// Returns the finding with a place that names `servers`. Only the file of a single server is shown as a path.
fn locate_on_servers(mut finding: Finding, servers: &[String]) -> Finding {
    match servers {
        [] => finding,
        [server] => finding.in_node(server),
        _ => {
            let location = match finding.place.file.take() {
                Some(file) => format!("{file} on servers {}", listed(servers)),
                None => format!("servers {}", listed(servers)),
            };
            finding.in_node(&location)
        }
    }
}

/// Returns the errors, or the warnings if there is no error.
pub(crate) fn most_severe<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Vec<Finding> {
    let problems: Vec<&Finding> = findings
        .into_iter()
        .filter(|finding| finding.severity > Severity::Note)
        .collect();
    let worst = problems.iter().map(|finding| finding.severity).max();
    problems
        .into_iter()
        .filter(|finding| Some(finding.severity) == worst)
        .cloned()
        .collect()
}

/// Chooses what `--quiet` prints if the command fails: the most severe findings, followed by `verdict_line`.
pub(crate) fn summarize_for_quiet<'a>(
    findings: impl IntoIterator<Item = &'a Finding>,
    verdict_line: &str,
) {
    let worst = most_severe(findings);
    if !worst.is_empty() {
        set_quiet_summary(findings_text(&worst) + verdict_line);
    }
}

/// Renders a finding like a compiler diagnostic, followed by an empty line.
pub(crate) fn finding_text(finding: &Finding) -> String {
    let mut headline = format!("{}[{}]: ", finding.severity, finding.id);
    let place = one_line(&finding.place.to_string());
    if !place.is_empty() {
        headline += &format!("{place}: ");
    }
    headline += &finding.message;
    if finding.count > 1 {
        headline += &format!(" ({} occurrences)", finding.count);
    }
    let mut text = filled("", 2, &headline);
    if let Some(hint) = &finding.hint {
        let flags = finding
            .kind()
            .and_then(flags)
            .map_or_else(String::new, |flags| format!(" ({flags})"));
        text += &filled("  fix: ", 7, &format!("{hint}{flags}"));
    }
    text + "\n"
}

/// The flags that do what a finding's hint says: the library knows of none.
fn flags(id: FindingId) -> Option<&'static str> {
    match id {
        FindingId::RecoveryRisksSplitBrain => Some("--set ID=HOST:PORT"),
        FindingId::RecoveryExecutionClientMismatch => Some("--execution-rpc alone"),
        FindingId::RestoreDirectoryNameMismatch => Some("--state-dir"),
        _ => None,
    }
}
