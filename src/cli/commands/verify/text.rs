//! The text report of `verify`: the result, the servers, the findings and the quorum.

use std::collections::BTreeSet;
use std::path::Path;

use super::forecast::forecast_text;
use super::summary::{Headline, ServerRow, ServerStatus, quorum_text, server_rows};
use crate::cli::commands::info::server_text;
use crate::cli::render::findings::{
    AbridgedFindings, FindingGroup, all_findings_text, groups_text, most_severe,
};
use crate::cli::render::output::set_quiet_summary;
use crate::cli::render::text::{
    format_bytes, head_or_none, narrow_table, or_dash, paragraph, pluralize, result_line, wrap,
};
use crate::cli::render::verbosity::Verbosity;
use crate::durable::parent;
use crate::host::StoreUser;
use crate::payload::Release;
use crate::raft::{Configuration, StableState};
use crate::report::{Category, Finding, FindingId, Severity};
use crate::state::{Growth, Node, is_corruption};
use crate::text::one_line;
use crate::verify::{Repair, Report, VolumeForecast};

/// Maximum number of findings with one id that are shown without `--verbose`. A finding that
/// several servers share counts as one.
const MAX_FINDINGS_PER_ID: usize = 3;
/// Maximum number of servers that are listed. A corrupt configuration can have thousands.
pub(super) const MAX_ROWS: usize = 100;

/// Everything that the text report shows above the next steps.
pub(super) struct TextReport<'a> {
    pub headline: &'a Headline,
    /// The directories or the backup that were checked.
    pub path: &'a Path,
    /// The process that has the databases open.
    pub lock_holder: Option<&'a StoreUser>,
    /// The line that replaces the section on the running cluster, or an empty string.
    pub live_summary: &'a str,
    pub report: &'a Report,
    pub repair: &'a Repair,
    pub volumes: &'a [VolumeForecast],
    /// Number of findings that `--ignore` removed.
    pub ignored_count: usize,
}

impl TextReport<'_> {
    /// Renders the sections of the report, separated by empty lines.
    pub(super) fn render(&self, verbosity: Verbosity) -> String {
        let report = self.report;
        let rows = server_rows(report);
        let has_servers = !report.nodes.is_empty();

        let lone_server = find_lone_server(&rows);
        // The first line names the server, and the values in its files may be wrong.
        let is_lone_corrupt_server = verbosity == Verbosity::Normal
            && lone_server.is_some()
            && rows.iter().any(|row| row.status == ServerStatus::Corrupt);

        let mut sections = vec![self.header_section()];
        if !is_lone_corrupt_server {
            sections.push(lone_server.map_or_else(|| servers_table(&rows), server_text::overview));
        }
        sections.push(self.findings_section(verbosity));
        if verbosity == Verbosity::Verbose && has_servers {
            if lone_server.is_none() {
                let members = report.configuration();
                for row in rows.iter().take(MAX_ROWS) {
                    sections.push(server_details(row, &members));
                }
            }
            sections.push(configuration_source(report));
            sections.push(forecast_text(&report.forecast));
        }
        sections.push(self.environment_section());
        if has_servers && !is_lone_corrupt_server {
            sections.push(quorum_text(report, self.repair));
        }
        join_sections(sections)
    }

    /// Renders the result line, the checked path, and the process that is using it.
    fn header_section(&self) -> String {
        let mut text = result_line(self.headline.word, &self.headline.summary);
        text += &format!("Path: {}\n", one_line(&self.path.to_string_lossy()));
        if let Some(network) = &self.report.network {
            text += &format!("Network: {}\n", one_line(network));
        }
        text += self.live_summary;
        if let Some(holder) = self.lock_holder {
            let dir = parent(&holder.store.path).to_string_lossy();
            text += &format!(
                "{} is in use by {}.\n",
                one_line(&dir),
                one_line(&holder.to_string())
            );
        }
        text
    }

    /// Renders the results of `--for` and `--preflight`.
    fn environment_section(&self) -> String {
        let mut text = String::new();
        if let Some(release) = self.report.release {
            text += &release_text(self.report, release);
        }
        text.extend(self.volumes.iter().map(volume_text));
        text
    }

    /// Renders the findings, and refers to the explanation of the most severe one.
    fn findings_section(&self, verbosity: Verbosity) -> String {
        let findings = &self.report.findings;
        let mut text = match verbosity {
            Verbosity::Normal => abridged_findings(findings, &advised_servers(self.report)),
            Verbosity::Verbose => all_findings_text(findings),
        };
        if let Some(worst) = main_findings(findings)
            .shown
            .into_iter()
            .find(|finding| finding.severity > Severity::Note)
        {
            text += &format!(
                "For more information, run `op-conductor-init explain {}`.\n",
                worst.id
            );
        }
        if self.ignored_count > 0 {
            text += &format!(
                "{} hidden by --ignore.\n",
                pluralize(self.ignored_count as u64, "finding is", "findings are")
            );
        }
        text
    }
}

/// Returns the only checked server, if there is nothing to report about any other member.
fn find_lone_server<'a>(rows: &[ServerRow<'a>]) -> Option<&'a Node> {
    let mut reported = rows
        .iter()
        .filter(|row| row.status != ServerStatus::NotChecked);
    match (reported.next(), reported.next()) {
        (Some(only), None) => only.node,
        _ => None,
    }
}

/// Joins the sections that are not empty, with one empty line between them.
pub(super) fn join_sections(sections: impl IntoIterator<Item = String>) -> String {
    let sections: Vec<String> = sections
        .into_iter()
        .filter(|section| !section.is_empty())
        .map(|section| format!("{}\n", section.trim_end_matches('\n')))
        .collect();
    sections.join("\n")
}

/// Stores what `--quiet` prints if the check fails: the result line and the most severe findings.
pub(super) fn set_quiet_report(report: &Report, headline: &Headline) {
    let worst = most_severe(&report.findings);
    if !worst.is_empty() {
        let findings = abridged_findings(&worst, &BTreeSet::new());
        set_quiet_summary(join_sections([
            result_line(headline.word, &headline.summary),
            findings,
        ]));
    }
}

/// Renders whether the release of `--for` can read the state.
fn release_text(report: &Report, release: Release) -> String {
    let versions: Vec<String> = release.layouts().map(|layout| layout.to_string()).collect();
    let reads = if release.is_inferred() {
        "is assumed to read"
    } else {
        "reads"
    };
    let databases = match report.stores_are_read() {
        Some(true) if release.is_inferred() => "This release is assumed to read the databases",
        Some(true) => "This release can read the databases",
        Some(false) => "This release cannot read every entry in the databases",
        None => "Some databases are unreadable, so they were not checked for this release",
    };
    paragraph(&format!(
        "Release: op-conductor {} {reads} payload formats {} ({}). {databases} ({}).",
        release.name,
        versions.join(" and "),
        release.test_status.description(),
        release.store
    ))
}

/// Renders the free space of a volume, and how long it lasts.
fn volume_text(forecast: &VolumeForecast) -> String {
    let file_system = forecast
        .volume
        .file_system
        .as_deref()
        .unwrap_or("unknown file system");
    let Some(free) = forecast.volume.reported_free() else {
        return paragraph(&format!("Volume: {file_system}, free space unknown."));
    };
    let mut text = format!("Volume: {file_system}, {} free.", format_bytes(free));
    if let Some(growth) = forecast.growth {
        text += &format!(" {}.", growth_text(growth, free));
    }
    paragraph(&text)
}

/// Describes how fast the log grows, and when that fills a volume with `free` bytes. The text has
/// no final full stop.
fn growth_text(growth: Growth, free: u64) -> String {
    let mut text = format!(
        "The log grows by {} per hour",
        format_bytes(growth.bytes_per_hour)
    );
    if let Some(hours) = growth.hours_to_fill(free) {
        text += &format!(
            ". Without snapshots, it fills the volume in {}",
            pluralize(hours, "hour", "hours")
        );
    }
    text
}

/// Renders the table of servers, or nothing if there are none.
fn servers_table(rows: &[ServerRow<'_>]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let header = [
        "SERVER",
        "STATUS",
        "SUFFRAGE",
        "TERM",
        "LAST INDEX",
        "UNSAFE HEAD",
    ];
    let has_members = rows.iter().any(|row| row.member.is_some());
    // Without any list of members, it is unknown whether a server is one.
    let non_member_label = if has_members { "not a member" } else { "-" };
    let mut text = narrow_table(
        &header,
        rows.iter()
            .take(MAX_ROWS)
            .map(|row| table_cells(row, non_member_label)),
    );
    if rows.len() > MAX_ROWS {
        text += &format!("and {} more\n", rows.len() - MAX_ROWS);
    }
    text
}

/// Returns the cells of one server. `non_member_label` replaces the suffrage of a non-member.
fn table_cells(row: &ServerRow<'_>, non_member_label: &str) -> Vec<String> {
    let suffrage = match &row.member {
        Some(member) => member.suffrage.to_string().to_lowercase(),
        None => non_member_label.to_owned(),
    };
    let head = match row.node {
        Some(node) if node.has_unknown_head() => "unknown".to_owned(),
        Some(node) if node.known_log().is_some() => {
            head_or_none(node.head.map(|stored| stored.head.number))
        }
        _ => "-".to_owned(),
    };
    vec![
        row.id.clone(),
        row.status.as_str().to_owned(),
        suffrage,
        or_dash(row.node.and_then(Node::known_stable).map(StableState::term)),
        or_dash(row.node.and_then(Node::known_last).map(|(index, _)| index)),
        head,
    ]
}

/// Renders the facts about one server that only `--verbose` shows.
fn server_details(row: &ServerRow<'_>, members: &Configuration) -> String {
    let mut details = vec![("Server", row.id.clone())];
    if let Some(member) = &row.member {
        details.push(("Address", member.address.clone()));
    }
    if let Some(node) = row.node {
        let snapshot = match node.snapshots.listed.first() {
            Some(meta) => format!("up to index {}", meta.index),
            None => "none".to_owned(),
        };
        details.extend([
            ("Last vote", vote_text(node, members)),
            ("Log", log_text(node)),
            ("Snapshot", snapshot),
        ]);
    }
    // A long address does not fit beside its label, and moves to the next line.
    details
        .iter()
        .map(|(label, value)| wrap("", 2, &format!("{:<12}{value}", format!("{label}:"))))
        .collect()
}

/// Renders the range of a server's log.
fn log_text(node: &Node) -> String {
    let Some(log) = node.known_log() else {
        return "unknown".to_owned();
    };
    match log.first.zip(log.last) {
        Some(((first, _), (last, term))) => {
            format!("index {first} to {last}, last entry in term {term}")
        }
        None => "empty".to_owned(),
    }
}

/// Renders the recorded vote. The candidate is named by its id if a member has its address.
fn vote_text(node: &Node, members: &Configuration) -> String {
    let Some(stable) = node.known_stable() else {
        return "unknown".to_owned();
    };
    let Some((term, address)) = stable.vote() else {
        return "none".to_owned();
    };
    let member = members
        .servers
        .iter()
        .find(|server| server.address == address);
    format!(
        "{}, in term {term}",
        member.map_or(&address, |server| &server.id)
    )
}

/// Renders the log entry that the list of members comes from.
fn configuration_source(report: &Report) -> String {
    let Some(members) = report.members() else {
        return String::new();
    };
    let mut logged = report
        .nodes
        .iter()
        .flat_map(|node| {
            [
                &node.log.first_configuration,
                &node.log.latest_configuration,
            ]
        })
        .flatten();
    if logged.any(|configuration| *configuration == members) {
        format!(
            "The list of members comes from log entry {} (term {}).\n",
            members.index, members.term
        )
    } else {
        // A snapshot does not record the term in which its configuration was appended.
        format!(
            "The list of members comes from log entry {}, as recorded in a snapshot.\n",
            members.index
        )
    }
}

/// Returns the ids of the checked servers. The next steps cover the repair of each.
fn advised_servers(report: &Report) -> BTreeSet<&str> {
    report.nodes.iter().map(|node| node.id.as_str()).collect()
}

/// Renders the first few findings of each id, and counts the ones that are left out.
///
/// A generic hint is dropped for the `advised_servers`, because the next steps are more specific.
fn abridged_findings(findings: &[Finding], advised_servers: &BTreeSet<&str>) -> String {
    let mut abridged = main_findings(findings);
    for finding in &mut abridged.shown {
        let is_advised = finding
            .place
            .node
            .as_deref()
            .is_some_and(|id| advised_servers.contains(id));
        if is_advised && has_generic_fix(finding) {
            finding.hint = None;
        }
    }

    let mut printed = Vec::new();
    for same_kind in abridged
        .shown
        .chunk_by(|left, right| left.id == right.id && left.severity == right.severity)
    {
        let mut groups = FindingGroup::from_findings(same_kind).into_iter();
        printed.extend(groups.by_ref().take(MAX_FINDINGS_PER_ID));
        abridged
            .omitted
            .extend(groups.flat_map(|group| group.findings).cloned());
    }
    let mut text = groups_text(&printed);
    // The notes below the last finding need no empty line.
    text.pop();
    text + &abridged.omitted_note("Add --verbose")
}

/// Returns whether the finding's fix is the general one for an unusable directory, which the next
/// steps replace.
fn has_generic_fix(finding: &Finding) -> bool {
    let is_unusable = finding.is_in(Category::Snapshot) || finding.is(FindingId::DatabaseMissing);
    is_corruption(finding) || (finding.severity == Severity::Error && is_unusable)
}

/// Returns whether the finding only says that some members were not checked, as the summary does.
pub(super) fn is_shown_by_table(finding: &Finding) -> bool {
    finding.severity == Severity::Note
        && finding.is_any(&[FindingId::QuorumNotPresent, FindingId::MembersNotChecked])
}

/// Returns the findings that the table does not already show, with corruption grouped by page.
fn main_findings(findings: &[Finding]) -> AbridgedFindings {
    AbridgedFindings::new(
        findings
            .iter()
            .filter(|finding| !is_shown_by_table(finding)),
    )
}
