//! Renders findings as text, in the style of compiler diagnostics.

use super::output::set_quiet_summary;
use super::text::{name_list, wrap};
use crate::report::{Finding, FindingId, Severity};

/// Findings that differ only in their server.
struct FindingGroup {
    /// The common finding, whose location names no server.
    finding: Finding,
    servers: Vec<String>,
}

impl FindingGroup {
    /// Returns one finding whose location names all servers. Only the file of a single server is
    /// shown as a path.
    fn merge(self) -> Finding {
        let FindingGroup {
            mut finding,
            servers,
        } = self;
        match &servers[..] {
            [] => finding,
            [server] => finding.in_node(server),
            _ => {
                let location = match finding.place.file.take() {
                    Some(file) => format!("{file} on servers {}", name_list(&servers)),
                    None => format!("servers {}", name_list(&servers)),
                };
                // A location holds only one server, so this copy for display has the list in its
                // place.
                finding.in_node(&location)
            }
        }
    }
}

/// Renders findings. Those that differ only in their server are merged into one.
pub(crate) fn findings_text<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    let mut groups: Vec<FindingGroup> = Vec::new();
    for mut finding in findings.into_iter().cloned() {
        let server = finding.place.node.take();
        match groups.iter_mut().find(|group| group.finding == finding) {
            Some(group) => group.servers.extend(server),
            None => groups.push(FindingGroup {
                finding,
                servers: Vec::from_iter(server),
            }),
        }
    }
    groups
        .into_iter()
        .map(|group| finding_text(&group.merge()))
        .collect()
}

/// Renders one finding, followed by an empty line. Line breaks in the finding are escaped.
pub(crate) fn finding_text(finding: &Finding) -> String {
    let mut headline = format!("{}[{}]: ", finding.severity, finding.id);
    let location = finding.place.to_string();
    if !location.is_empty() {
        headline += &format!("{location}: ");
    }
    headline += &finding.message;
    if finding.count > 1 {
        headline += &format!(" ({} occurrences)", finding.count);
    }
    let mut text = wrap("", 2, &headline);

    if let Some(hint) = &finding.hint {
        let mut fix = hint.clone();
        if let Some(flags) = finding.kind().and_then(flags_for_hint) {
            fix += &format!(" ({flags})");
        }
        text += &wrap("  fix: ", 7, &fix);
    }
    text + "\n"
}

/// Returns the flags that carry out the hint of a finding. The library's hints never name the flags
/// of this program.
fn flags_for_hint(id: FindingId) -> Option<&'static str> {
    match id {
        FindingId::RecoveryRisksSplitBrain => Some("--set ID=HOST:PORT"),
        FindingId::RestoreDirectoryNameMismatch => Some("--state-dir"),
        _ => None,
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

/// Stores what `--quiet` prints if the command fails: the most severe findings, followed by
/// `verdict_line`.
pub(crate) fn set_quiet_findings<'a>(
    findings: impl IntoIterator<Item = &'a Finding>,
    verdict_line: &str,
) {
    let worst = most_severe(findings);
    if !worst.is_empty() {
        set_quiet_summary(findings_text(&worst) + verdict_line);
    }
}
