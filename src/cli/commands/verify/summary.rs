//! The result of `verify` in short: the result word, the first line, the status of each server, and
//! the quorum.

use std::collections::{HashMap, HashSet};

use crate::cli::failure::Verdict;
use crate::cli::render::server_lists::ids_with_verb;
use crate::cli::render::text::{ResultWord, paragraph, pluralize};
use crate::cli::repair::origin_name;
use crate::raft::Server;
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;
use crate::status::cluster_status::{BlockProduction, ClusterStatus, State};
use crate::text::one_line;
use crate::verify::{Repair, Report, Sequencing};

/// The state of the cluster, as reported by the op-conductors that use the checked directories. A
/// later variant is worse than an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LiveState {
    /// No op-conductor is running, or none reports a problem.
    NoKnownProblem,
    /// The cluster was queried, but may be halted.
    Unknown,
    NeedsAttention,
    Halted,
}

impl LiveState {
    /// Returns the part of a cluster's status that the first line of `verify` must reflect.
    pub(super) fn from_status(status: &ClusterStatus) -> LiveState {
        match status.state {
            _ if status.production == BlockProduction::Halted => LiveState::Halted,
            State::Healthy => LiveState::NoKnownProblem,
            State::Unknown => LiveState::Unknown,
            State::Degraded | State::Halted | State::SplitBrain | State::Standby => {
                LiveState::NeedsAttention
            }
        }
    }

    /// Describes the problem of the running cluster, if it has one.
    fn problem(self) -> Option<&'static str> {
        match self {
            LiveState::NoKnownProblem => None,
            LiveState::Unknown => Some("the status of the running cluster is unknown"),
            LiveState::NeedsAttention => Some("the running cluster needs attention"),
            LiveState::Halted => Some("the chain is halted"),
        }
    }
}

/// The status of one server. A later variant takes precedence over an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ServerStatus {
    Ok,
    Warning,
    NotChecked,
    Error,
    BadAddress,
    Corrupt,
    Unreadable,
    /// A database, or all of the server's state, does not exist.
    Missing,
}

impl ServerStatus {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            ServerStatus::Ok => "ok",
            ServerStatus::Warning => "warning",
            ServerStatus::NotChecked => "not checked",
            ServerStatus::Error => "error",
            ServerStatus::BadAddress => "bad address",
            ServerStatus::Corrupt => "corrupt",
            ServerStatus::Unreadable => "unreadable",
            ServerStatus::Missing => "missing",
        }
    }

    pub(super) fn is_error(self) -> bool {
        self >= ServerStatus::Error
    }

    /// Returns the status that a server has because of this finding alone.
    fn from_finding(finding: &Finding) -> ServerStatus {
        const MISSING: [FindingId; 3] = [
            FindingId::DatabaseMissing,
            FindingId::MemberDirectoryEmpty,
            FindingId::DanglingSymlink,
        ];
        match finding.severity {
            Severity::Note => ServerStatus::Ok,
            Severity::Warning => ServerStatus::Warning,
            Severity::Error if finding.is_any(&MISSING) => ServerStatus::Missing,
            Severity::Error if finding.is(FindingId::FileUnreadable) => ServerStatus::Unreadable,
            Severity::Error if finding.is(FindingId::MemberUnreachable) => ServerStatus::BadAddress,
            Severity::Error if finding.is_corrupt_database() => ServerStatus::Corrupt,
            Severity::Error => ServerStatus::Error,
        }
    }
}

/// A server that was checked, is a member of the cluster, or both.
pub(super) struct ServerRow<'a> {
    pub id: String,
    pub status: ServerStatus,
    /// The server's state, if it was checked.
    pub node: Option<&'a Node>,
    /// The server's entry in the cluster's configuration, if it has one.
    pub member: Option<Server>,
}

/// Returns a row for each server that was checked and for each other member, sorted by id.
pub(super) fn server_rows(report: &Report) -> Vec<ServerRow<'_>> {
    let mut statuses: HashMap<&str, ServerStatus> = HashMap::new();
    for finding in &report.findings {
        if let Some(id) = &finding.place.node {
            let status = statuses.entry(id).or_insert(ServerStatus::Ok);
            *status = ServerStatus::from_finding(finding).max(*status);
        }
    }
    let members = report.configuration();
    let mut rows = Vec::new();
    for node in &report.nodes {
        let status = statuses
            .get(node.id.as_str())
            .copied()
            .unwrap_or(ServerStatus::Ok);
        rows.push(ServerRow {
            id: node.id.clone(),
            status,
            node: Some(node),
            member: members.server(&node.id).cloned(),
        });
    }
    let checked: HashSet<&str> = report.nodes.iter().map(|node| node.id.as_str()).collect();
    for server in members
        .servers
        .iter()
        .filter(|server| !checked.contains(server.id.as_str()))
    {
        let status = statuses
            .get(server.id.as_str())
            .copied()
            .unwrap_or(ServerStatus::Ok)
            .max(ServerStatus::NotChecked);
        rows.push(ServerRow {
            id: server.id.clone(),
            status,
            node: None,
            member: Some(Server::clone(server)),
        });
    }
    rows.sort_by(|left, right| left.id.cmp(&right.id));
    rows
}

/// Returns the result word for a report of state files, given the verdict that decides the exit
/// status.
///
/// The word describes the checked servers. A host usually has only one of them, so unchecked
/// members do not change the word, and the summary counts them instead.
pub(crate) fn result_word(report: &Report, verdict: Verdict) -> ResultWord {
    match verdict {
        Verdict::Failed => ResultWord::Failed,
        Verdict::Inconclusive => ResultWord::Incomplete,
        Verdict::Passed if has_problems(report) || report.is_urgent() => ResultWord::Warning,
        Verdict::Passed => ResultWord::Ok,
    }
}

/// Returns whether the report has any warning or error.
fn has_problems(report: &Report) -> bool {
    report
        .findings
        .iter()
        .any(|finding| finding.severity > Severity::Note)
}

/// The first line of the output.
pub(super) struct Headline {
    pub verdict: Verdict,
    pub word: ResultWord,
    pub summary: String,
}

impl Headline {
    /// Summarizes a report. If the files pass, a problem of the running cluster takes precedence.
    pub(super) fn new(
        report: &Report,
        repair: &Repair,
        verdict: Verdict,
        live: LiveState,
        other_backup_count: usize,
    ) -> Headline {
        let word = result_word(report, verdict);
        if verdict == Verdict::Passed
            && let Some(problem) = live.problem()
        {
            return Headline {
                verdict,
                word: ResultWord::Warning,
                summary: format!("{problem}. The state files have no errors."),
            };
        }

        let rows = server_rows(report);
        let checked_count = report.nodes.len();
        let checked = if other_backup_count > 0 {
            format!(
                "{} backups checked for a cluster of {} servers",
                other_backup_count + 1,
                rows.len()
            )
        } else if rows.len() > checked_count {
            format!("{checked_count} of {} servers checked", rows.len())
        } else {
            let servers = pluralize(checked_count as u64, "server", "servers");
            format!("{servers} checked")
        };
        let summary = match word {
            ResultWord::Ok => format!("{checked}, no problems found"),
            ResultWord::Incomplete => checked,
            ResultWord::Warning => format!("{checked}. {}", warning_summary(report)),
            ResultWord::Failed | ResultWord::Refused if report.counts().errors == 0 => {
                format!("{checked}, warnings found (--fail-on warning)")
            }
            ResultWord::Failed | ResultWord::Refused => {
                error_summary(&rows, &checked) + quorum_suffix(report, repair)
            }
        };
        Headline {
            verdict,
            word,
            summary,
        }
    }
}

/// Returns the main reason for the result WARNING.
fn warning_summary(report: &Report) -> &'static str {
    if !report.nodes.is_empty() && report.forecast.sequencing == Sequencing::NoHead {
        "No unsafe head is stored."
    } else if report.forecast.sequencing == Sequencing::UnknownHead {
        "The unsafe head is unknown."
    } else if has_problems(report) {
        "There are warnings, but no errors."
    } else {
        "The cluster may not produce blocks. Add --verbose to see the startup forecast."
    }
}

/// Returns whether the cluster has lost its quorum, and cannot be running elsewhere.
fn needs_recovery(repair: &Repair) -> bool {
    matches!(repair, Repair::Recover(loss) if !loss.may_run_elsewhere)
}

/// Returns a sentence on the quorum with a leading space, or an empty string if it is unknown.
fn quorum_suffix(report: &Report, repair: &Repair) -> &'static str {
    if matches!(repair, Repair::Rejoin { .. }) {
        " The quorum is intact."
    } else if report.may_have_unused_copies() {
        " Some directories may be unused copies."
    } else if needs_recovery(repair) {
        " The cluster needs a recovery."
    } else {
        ""
    }
}

/// Summarizes the servers that have errors. They are counted if all of several members were
/// checked, and named otherwise. `checked` is the text that counts the checked servers.
fn error_summary(rows: &[ServerRow<'_>], checked: &str) -> String {
    let failed: Vec<&ServerRow<'_>> = rows.iter().filter(|row| row.status.is_error()).collect();
    let Some(first) = failed.first() else {
        return format!("{checked}, errors found.");
    };

    let is_uniform = failed.iter().all(|row| row.status == first.status);
    let (singular, plural) = match first.status {
        ServerStatus::Corrupt if is_uniform => ("is corrupt", "are corrupt"),
        ServerStatus::Missing if is_uniform => (
            "is missing files, and is unsafe to start",
            "are missing files, and are unsafe to start",
        ),
        ServerStatus::Unreadable if is_uniform => ("cannot be read", "cannot be read"),
        ServerStatus::BadAddress if is_uniform => {
            ("has an unusable address", "have unusable addresses")
        }
        _ => ("has errors", "have errors"),
    };
    if rows
        .iter()
        .any(|row| row.status == ServerStatus::NotChecked)
        || rows.len() == 1
    {
        let ids: Vec<&str> = failed.iter().map(|row| row.id.as_str()).collect();
        return format!("{}.", ids_with_verb(&ids, singular, plural));
    }
    let problem = if failed.len() == 1 { singular } else { plural };
    format!("{} of {} servers {problem}.", failed.len(), rows.len())
}

/// Renders the quorum and the fault tolerance.
pub(super) fn quorum_text(report: &Report, repair: &Repair) -> String {
    let forecast = &report.forecast;
    let members = report.configuration();
    let required = forecast.quorum;
    let voters = forecast.voter_count;
    if voters == 0 {
        return paragraph("Quorum: unknown, because no list of voters could be read");
    }
    let checked: HashSet<&str> = report.nodes.iter().map(|node| node.id.as_str()).collect();
    let unchecked = members
        .voters()
        .filter(|voter| !checked.contains(voter.id.as_str()))
        .count();
    if forecast.is_single_server && unchecked > 0 {
        let quorum = format!("Quorum: not checked ({required} of {voters} voters required)");
        return paragraph(&quorum) + &unused_state_text(report);
    }

    let usable = forecast.capabilities.voting_count(&members);
    if usable >= required && needs_recovery(repair) {
        return paragraph(&format!(
            "Quorum: {usable} of {voters} voters can start, {required} required, but starting \
             them can lose committed entries"
        ));
    }
    if unchecked > 0 {
        let tolerance = forecast.fault_tolerance;
        let quorum = format!(
            "Quorum: {usable} of {voters} voters usable, {unchecked} not checked, {required} \
             required."
        );
        let remark = format!("Fault tolerance: {tolerance}, counting only the checked servers");
        return paragraph(&quorum) + &paragraph(&remark);
    }
    let quorum = format!("Quorum: {usable} of {voters} voters usable, {required} required.");
    with_fault_tolerance(&quorum, report)
}

/// Renders the `quorum` sentence and the fault tolerance of a cluster whose voters were all
/// checked.
fn with_fault_tolerance(quorum: &str, report: &Report) -> String {
    let tolerance = report.forecast.fault_tolerance;
    match report.forecast.required_first_leader.as_deref() {
        Some(required_leader) if tolerance > 0 => {
            let election = if report.nodes.iter().all(Node::is_planned) {
                "first"
            } else {
                "next"
            };
            let remark = format!("Fault tolerance: {tolerance} after the {election} election");
            let requirement =
                format!("Server {required_leader} must be running for that election.");
            paragraph(quorum) + &paragraph(&remark) + &paragraph(&requirement)
        }
        _ => paragraph(&format!("{quorum} Fault tolerance: {tolerance}")),
    }
}

/// Renders the conditions for starting a single server whose state has not been used yet.
fn unused_state_text(report: &Report) -> String {
    let Some(node) = report.nodes.iter().find(|node| node.is_planned()) else {
        return String::new();
    };
    let origin = origin_name(node);
    let mut text = format!(
        "This state has not been used yet. Start it only with servers that began from the same \
         {origin}."
    );
    if let Some(first) = report.forecast.required_first_leader.as_deref() {
        text += &format!(" The first election requires server {}.", one_line(first));
    }
    paragraph(&text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::repair::Diagnosis;

    #[test]
    fn intact_files_are_ok_only_above_a_healthy_cluster() {
        let report = Report::from_findings(Vec::new());
        let diagnosis = Diagnosis::new(&report);
        for state in State::ALL {
            let status = ClusterStatus {
                state,
                production: if state == State::Halted {
                    BlockProduction::Halted
                } else {
                    BlockProduction::Producing
                },
                leader: None,
                head: None,
                servers: Vec::new(),
                quorum: None,
                problems: Vec::new(),
                not_checked: Vec::new(),
            };
            let headline = Headline::new(
                &report,
                diagnosis.repair(),
                Verdict::Passed,
                LiveState::from_status(&status),
                0,
            );
            assert_eq!(
                headline.word == ResultWord::Ok,
                state == State::Healthy,
                "{state:?}"
            );
            assert_eq!(
                headline.summary.contains("halted"),
                state == State::Halted,
                "{state:?}"
            );
        }
    }
}
