//! Renders findings as text, in the style of compiler diagnostics.
//!
//! One corrupt page can cause hundreds of findings, so the text has one finding for each page and
//! counts the others. JSON and `verify --verbose` list them all. A finding that several servers have
//! is printed once, and so is a fix that consecutive findings share.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::output::set_quiet_summary;
use super::server_lists::shared_message_text;
use super::text::{name_list, pluralize, wrap};
use crate::report::{Category, Finding, FindingId, Severity, explain, group_by_key};

/// Maximum number of corrupt pages of one file that are described. The others are only named.
const MAX_PAGES_PER_FILE: usize = 3;
/// Maximum number of findings with one id that are shown for the entries of one file.
const MAX_ENTRY_FINDINGS_PER_ID: usize = 3;
/// Findings that explain all other corruption of the same file, because the file is empty,
/// unreadable or truncated.
const ROOT_CAUSES: [FindingId; 4] = [
    FindingId::EmptyFile,
    FindingId::NoValidMeta,
    FindingId::FileTruncated,
    FindingId::DatabaseCopiedAsText,
];

/// A list of findings, divided into those that the text shows and those that it only counts.
pub(crate) struct AbridgedFindings {
    /// The findings to print, in their original order.
    pub shown: Vec<Finding>,
    pub omitted: Vec<Finding>,
}

impl AbridgedFindings {
    /// Groups the findings about corruption by page. All other findings are shown.
    pub(crate) fn new<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> AbridgedFindings {
        let findings: Vec<&Finding> = findings.into_iter().collect();
        let mut files: BTreeMap<_, FileCorruption> = BTreeMap::new();
        for finding in &findings {
            files
                .entry(server_and_file(finding))
                .or_default()
                .add(finding);
        }

        let mut shown = Vec::new();
        let mut omitted = Vec::new();
        for finding in findings {
            let file = files.entry(server_and_file(finding)).or_default();
            match file.select(finding) {
                Some(finding) => shown.push(finding),
                None => omitted.push(finding.clone()),
            }
        }
        AbridgedFindings { shown, omitted }
    }

    /// Renders a line that counts the omitted findings, if there are any. `instruction` says how to
    /// see them, as in "Add --verbose".
    pub(crate) fn omitted_note(&self, instruction: &str) -> String {
        if self.omitted.is_empty() {
            return String::new();
        }
        let count = pluralize(
            self.omitted.len() as u64,
            "related finding",
            "related findings",
        );
        let ids: BTreeSet<&str> = self.omitted.iter().map(|finding| finding.id).collect();
        let ids = name_list(&Vec::from_iter(ids));
        wrap("", 2, &format!("{instruction} to see {count} ({ids})."))
    }
}

/// Returns the server and the file that a finding is about.
fn server_and_file(finding: &Finding) -> (Option<&str>, Option<&str>) {
    (finding.place.node.as_deref(), finding.place.file.as_deref())
}

/// How a finding relates to the corruption of its file. A later variant can be a consequence of an
/// earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CorruptionLevel {
    /// The whole file is unusable.
    File,
    Page,
    /// Pages that no tree leads to, such as the children of a corrupt page.
    LeakedPages,
    /// The keys and values that were read from the pages.
    Entry,
}

impl CorruptionLevel {
    /// Returns the level of a finding, or `None` if the finding is not about a file's content.
    fn from_finding(finding: &Finding) -> Option<CorruptionLevel> {
        let id = finding.kind()?;
        finding.place.file.as_ref()?;
        if ROOT_CAUSES.contains(&id) {
            Some(CorruptionLevel::File)
        } else if id == FindingId::PagesLeaked {
            Some(CorruptionLevel::LeakedPages)
        } else if id.is_about_pages() {
            Some(CorruptionLevel::Page)
        } else if matches!(
            id.category(),
            Category::RaftStore | Category::BlockHash | Category::Summary
        ) {
            Some(CorruptionLevel::Entry)
        } else {
            None
        }
    }
}

/// The corruption of one file, and the part of it that has been selected for the text.
#[derive(Default)]
struct FileCorruption {
    /// The highest severity at each level.
    severities: BTreeMap<CorruptionLevel, Severity>,
    /// The highest severity on each corrupt page.
    pages: BTreeMap<u64, Severity>,
    /// Whether a page that holds keys and values is corrupt, and not only the bookkeeping.
    has_corrupt_content: bool,
    /// Whether an entry that was read is invalid. Its key may then be garbage too.
    has_invalid_entry: bool,
    /// The fix for the corrupt pages, which only one of their findings has.
    hint: Option<String>,
    selected_pages: BTreeSet<u64>,
    selected_entry_counts: BTreeMap<&'static str, usize>,
}

impl FileCorruption {
    fn add(&mut self, finding: &Finding) {
        let Some(level) = CorruptionLevel::from_finding(finding) else {
            return;
        };
        let worst = self.severities.entry(level).or_insert(finding.severity);
        *worst = finding.severity.max(*worst);
        self.has_corrupt_content |= finding.is_in(Category::BoltContent);
        self.has_invalid_entry |= level == CorruptionLevel::Entry && !finding.is(FindingId::LogGap);
        if level == CorruptionLevel::Page
            && let Some(page) = finding.place.page
        {
            let worst = self.pages.entry(page).or_insert(finding.severity);
            *worst = finding.severity.max(*worst);
            self.hint = self.hint.take().or_else(|| finding.hint.clone());
        }
    }

    /// Returns the finding as the text shows it, or `None` if another finding covers it.
    fn select(&mut self, finding: &Finding) -> Option<Finding> {
        let Some(level) = CorruptionLevel::from_finding(finding) else {
            return Some(finding.clone());
        };
        // A gap between valid entries tells the operator which entries the corrupt pages held.
        let names_lost_entries = finding.is(FindingId::LogGap) && !self.has_invalid_entry;
        if self.is_consequence(level, finding.severity) && !names_lost_entries {
            return None;
        }
        match (level, finding.place.page) {
            (CorruptionLevel::Page, Some(page)) => self.select_page(finding, page),
            (CorruptionLevel::Entry, _) => {
                let count = self.selected_entry_counts.entry(finding.id).or_default();
                *count += 1;
                (*count <= MAX_ENTRY_FINDINGS_PER_ID).then(|| finding.clone())
            }
            _ => Some(finding.clone()),
        }
    }

    /// Returns whether a finding at an earlier level explains one at `level`. A milder finding
    /// explains nothing, so that a warning never hides an error.
    fn is_consequence(&self, level: CorruptionLevel, severity: Severity) -> bool {
        self.severities.range(..level).any(|(cause, worst)| {
            // A corrupt freelist or older meta page leaves the entries as they are.
            let can_cause = *cause == CorruptionLevel::File
                || level == CorruptionLevel::LeakedPages
                || self.has_corrupt_content;
            can_cause && *worst >= severity
        })
    }

    /// Selects the first of the most severe findings of a page, for the worst few pages. The last
    /// selected finding names the remaining pages, and has the fix.
    fn select_page(&mut self, finding: &Finding, page: u64) -> Option<Finding> {
        let mut ranked: Vec<u64> = self.pages.keys().copied().collect();
        ranked.sort_by_key(|page| Reverse(self.pages[page]));
        let (described, others) = ranked.split_at(ranked.len().min(MAX_PAGES_PER_FILE));
        if !described.contains(&page)
            || finding.severity < self.pages[&page]
            || !self.selected_pages.insert(page)
        {
            return None;
        }

        let mut finding = finding.clone();
        let is_last = self.selected_pages.len() == described.len();
        finding.hint = if is_last { self.hint.take() } else { None };
        if is_last && !others.is_empty() {
            let others: Vec<String> = others.iter().map(u64::to_string).collect();
            finding.message += &format!(". Other corrupt pages: {}", name_list(&others));
        }
        Some(finding)
    }
}

/// Findings that differ only in their server, and in the details of a shared message. Findings
/// without a server may differ in their file instead.
pub(crate) struct FindingGroup<'a> {
    first: &'a Finding,
    /// All findings of the group, including the first.
    pub findings: Vec<&'a Finding>,
}

impl<'a> FindingGroup<'a> {
    /// Divides `findings` into groups, in the order of their first findings.
    pub(crate) fn from_findings(
        findings: impl IntoIterator<Item = &'a Finding>,
    ) -> Vec<FindingGroup<'a>> {
        let keyed = findings.into_iter().map(|finding| {
            let mut place = finding.place.clone();
            let is_named_by_file = place.node.take().is_none() && place.file.take().is_some();
            let statement = match &finding.shared {
                Some(shared) => &shared.statement,
                None => &finding.message,
            };
            let problem = (finding.id, finding.severity, statement, finding.count);
            ((problem, place, is_named_by_file, &finding.hint), finding)
        });
        group_by_key(keyed)
            .into_iter()
            .filter_map(|(_, findings)| {
                Some(FindingGroup {
                    first: findings.first().copied()?,
                    findings,
                })
            })
            .collect()
    }

    /// Renders the group without its fix.
    fn problem_text(&self) -> String {
        let shared: Vec<_> = self
            .findings
            .iter()
            .filter_map(|finding| finding.shared.as_deref())
            .collect();
        if shared.len() > 1 {
            shared_message_text(&label(self.first), &shared)
        } else {
            problem_text(&self.merge())
        }
    }

    /// Returns one finding whose location names all servers or files. Only the file of a single
    /// server is shown as a path.
    fn merge(&self) -> Finding {
        let mut servers = Vec::new();
        let mut files = Vec::new();
        for finding in &self.findings {
            servers.extend(&finding.place.node);
            files.extend(&finding.place.file);
        }
        files.dedup();

        let mut finding = self.first.clone();
        // A location holds only one server and one file, so this copy for display has the list in
        // their place.
        match (&servers[..], &files[..]) {
            ([], []) => finding,
            ([], _) => finding.in_file(&name_list(&files)),
            ([server], _) => finding.in_node(server),
            _ => {
                let location = match finding.place.file.take() {
                    Some(file) => format!("{file} on servers {}", name_list(&servers)),
                    None => format!("servers {}", name_list(&servers)),
                };
                finding.in_node(&location)
            }
        }
    }

    /// Returns whether both groups are of the same kind, and have the same fix.
    fn shares_fix_with(&self, other: &FindingGroup<'_>) -> bool {
        self.first.id == other.first.id
            && self.first.hint.is_some()
            && self.first.hint == other.first.hint
    }
}

/// Renders findings, with corruption grouped by page. The text ends with an empty line.
pub(crate) fn findings_text<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    let abridged = AbridgedFindings::new(findings);
    let mut text = all_findings_text(&abridged.shown);
    if !abridged.omitted.is_empty() {
        text += &abridged.omitted_note("Run `verify --verbose`");
        text += "\n";
    }
    text
}

/// Renders the findings of a command that has passed. The risks that `allowed_ids` accept come
/// first, without their fixes.
pub(crate) fn findings_with_accepted_risks(findings: &[Finding], allowed_ids: &[String]) -> String {
    let (accepted, others): (Vec<&Finding>, Vec<&Finding>) = findings.iter().partition(|finding| {
        finding.severity == Severity::Warning
            && allowed_ids
                .iter()
                .any(|id| id.eq_ignore_ascii_case(finding.id))
    });
    let accepted: Vec<Finding> = accepted.into_iter().map(as_accepted_risk).collect();
    let mut text = all_findings_text(&accepted).replace("\n\n", "\n");
    if !text.is_empty() {
        text += "\n";
    }
    text + &findings_text(others)
}

/// Returns the short form of an overridden safety check.
fn as_accepted_risk(finding: &Finding) -> Finding {
    // The summary of a plan has the facts of these two. Other messages name what is discarded.
    let is_summarized = finding.is_any(&[
        FindingId::RecoveryMayLoseEntries,
        FindingId::RecoveryRisksSplitBrain,
    ]);
    let mut risk = finding.clone();
    risk.hint = None;
    if is_summarized && let Some(entry) = explain::find(finding.id) {
        entry.title.clone_into(&mut risk.message);
    }
    risk.with_suffix(" (allowed)")
}

/// Renders every finding. Those that differ only in their server are merged into one.
pub(crate) fn all_findings_text<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    groups_text(&FindingGroup::from_findings(findings))
}

/// Renders groups of findings. A fix follows the last of the consecutive groups that share it.
pub(crate) fn groups_text(groups: &[FindingGroup<'_>]) -> String {
    let mut text = String::new();
    for (index, group) in groups.iter().enumerate() {
        text += &group.problem_text();
        if !groups
            .get(index + 1)
            .is_some_and(|next| group.shares_fix_with(next))
        {
            text += &fix_text(group.first);
            text += "\n";
        }
    }
    text
}

/// Renders one finding, followed by an empty line. Line breaks in the finding are escaped.
pub(crate) fn finding_text(finding: &Finding) -> String {
    problem_text(finding) + &fix_text(finding) + "\n"
}

fn label(finding: &Finding) -> String {
    format!("{}[{}]: ", finding.severity, finding.id)
}

/// Renders a finding without its fix.
fn problem_text(finding: &Finding) -> String {
    let mut headline = label(finding);
    let location = finding.place.to_string();
    if !location.is_empty() {
        // The message about a page begins with that page, which continues the location.
        let separator = if finding.place.page.is_some() {
            ", "
        } else {
            ": "
        };
        headline += &location;
        headline += separator;
    }
    headline += &finding.message;
    if finding.count > 1 {
        headline += &format!(" ({} occurrences)", finding.count);
    }
    wrap("", 2, &headline)
}

/// Renders the fix of a finding, or nothing if it has none.
fn fix_text(finding: &Finding) -> String {
    let Some(mut fix) = finding.hint.clone() else {
        return String::new();
    };
    if let Some(flags) = finding.kind().and_then(flags_for_hint) {
        fix += &format!(" ({flags})");
    }
    wrap("  fix: ", 7, &fix)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn in_log(id: FindingId, severity: Severity, page: Option<u64>) -> Finding {
        let mut finding = Finding::with_severity(id, severity, "wrong")
            .in_node("a")
            .in_file("raft-log.db");
        finding.place.page = page;
        finding
    }

    fn shown_ids(findings: &[Finding]) -> Vec<FindingId> {
        let abridged = AbridgedFindings::new(findings);
        assert_eq!(
            abridged.shown.len() + abridged.omitted.len(),
            findings.len()
        );
        abridged.shown.iter().filter_map(Finding::kind).collect()
    }

    #[test]
    fn page_is_shown_once_with_its_most_severe_finding() {
        let findings = [
            in_log(FindingId::PageInUseAndFree, Severity::Note, Some(7)),
            in_log(FindingId::KeysUnsorted, Severity::Error, Some(7)),
            in_log(FindingId::KeyEmpty, Severity::Error, Some(7)),
            in_log(FindingId::PagesLeaked, Severity::Error, Some(8)),
            in_log(FindingId::EntryUndecodable, Severity::Error, None),
            in_log(FindingId::LogGap, Severity::Error, None),
            in_log(FindingId::LogGap, Severity::Error, None).in_node("b"),
        ];
        assert_eq!(
            shown_ids(&findings),
            [FindingId::KeysUnsorted, FindingId::LogGap]
        );
    }

    #[test]
    fn finding_is_not_hidden_by_one_that_cannot_have_caused_it() {
        for cause in [
            in_log(FindingId::FreelistUnreadable, Severity::Error, Some(7)),
            in_log(FindingId::EmptyLeaf, Severity::Warning, Some(7)),
        ] {
            let findings = [
                cause,
                in_log(FindingId::TermDecreases, Severity::Error, None),
            ];
            assert!(shown_ids(&findings).contains(&FindingId::TermDecreases));
        }
    }

    #[test]
    fn safety_checks_are_never_omitted() {
        let mut findings = vec![in_log(FindingId::FileTruncated, Severity::Error, None)];
        let loss = in_log(FindingId::SalvageEntriesMissing, Severity::Error, None);
        findings.extend(vec![loss; 10]);
        assert_eq!(shown_ids(&findings).len(), findings.len());
    }
}
