//! The error catalog, parsed from docs/reference/error-codes.md, and the checks of `gate`, parsed
//! from docs/reference/gate-checks.md.

use std::sync::LazyLock;

use serde::Serialize;

use super::manual;

const CATALOG_DOCUMENT: &str = include_str!("../../docs/reference/error-codes.md");
const CHECKS_DOCUMENT: &str = include_str!("../../docs/reference/gate-checks.md");
/// Shorter fragments occur in too many titles and phrases to be useful.
pub(super) const MIN_FRAGMENT_LEN: usize = 4;

/// The catalog entry for one kind of finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Explanation {
    /// Stable id, such as `BOLT-017`.
    pub id: &'static str,
    /// Short description.
    pub title: &'static str,
    /// `error`, `warning`, `note`, or the conditions that select between them.
    pub severity: &'static str,
    /// Meaning of the finding.
    pub meaning: String,
    /// An example of how the finding can occur. It is empty if the meaning needs no example.
    pub example: String,
    /// The impact if no action is taken, in Markdown.
    pub consequence: String,
    /// The fix, in Markdown. Links are relative to docs/reference/.
    pub cure: String,
}

impl Explanation {
    /// Returns whether findings of this kind can have this severity.
    pub fn allows(&self, severity: &str) -> bool {
        self.severity.split([' ', ',']).any(|word| word == severity)
    }
}

static CATALOG: LazyLock<Vec<Explanation>> =
    LazyLock::new(|| parse_document(CATALOG_DOCUMENT, None));
static CHECKS: LazyLock<Vec<Explanation>> =
    LazyLock::new(|| parse_document(CHECKS_DOCUMENT, Some("error")));

/// Parses each `## ` section of a Markdown document as one entry. If all entries have a
/// `common_severity`, the sections do not state it.
fn parse_document(
    document: &'static str,
    common_severity: Option<&'static str>,
) -> Vec<Explanation> {
    document
        .split("\n## ")
        .skip(1)
        .filter_map(|section| parse_entry(section, common_severity))
        .collect()
}

/// Joins wrapped lines and collapses repeated whitespace.
pub(super) fn collapse_whitespace(text: &str) -> String {
    // A list of the words would take eight times the memory of a log that is one long line.
    let mut collapsed: String = text
        .split_whitespace()
        .flat_map(|word| [word, " "])
        .collect();
    collapsed.pop();
    collapsed
}

/// Returns whether `fragment` occurs in `text` at the start of a word, ignoring case.
pub(super) fn contains_at_word_start(text: &str, fragment: &str) -> bool {
    let text = text.to_lowercase();
    text.match_indices(&fragment.to_lowercase())
        .any(|(start, _)| !text[..start].ends_with(char::is_alphanumeric))
}

/// Returns all entries of the catalog, in document order.
pub fn all() -> &'static [Explanation] {
    &CATALOG
}

/// Returns the entries whose title contains `words`.
pub(crate) fn titled(words: &str) -> Vec<&'static Explanation> {
    let words = collapse_whitespace(words);
    if words.len() < MIN_FRAGMENT_LEN {
        return Vec::new();
    }
    all()
        .iter()
        .filter(|explanation| contains_at_word_start(explanation.title, &words))
        .collect()
}

/// Returns the entry with this id, ignoring case.
///
/// # Examples
///
/// ```
/// use op_conductor_init::report::explain;
///
/// let explanation = explain::find("bolt-006").unwrap();
/// assert_eq!(explanation.id, "BOLT-006");
/// assert!(explanation.allows("error"));
/// assert_eq!(explain::find("BOLT-999"), None);
/// ```
pub fn find(id: &str) -> Option<&'static Explanation> {
    all()
        .iter()
        .find(|explanation| explanation.id.eq_ignore_ascii_case(id))
}

/// Returns the `gate` check with this name. A repeated check has a suffix, as in `upgrade-2` or
/// `upgrade-N`.
pub(crate) fn find_check(name: &str) -> Option<&'static Explanation> {
    let name = name.to_ascii_lowercase();
    let kind = name.strip_suffix("-n").unwrap_or(&name);
    let kind = kind
        .trim_end_matches(|c: char| c.is_ascii_digit())
        .trim_end_matches('-');
    // Several checks share one entry.
    let kind = match kind {
        "new-snapshot" => "snapshot",
        "new-health" => "health",
        "rollback" => "upgrade",
        "rollback-log" => "own-log",
        other => other,
    };
    CHECKS.iter().find(|check| check.id == kind)
}

/// Parses one section: a heading `ID: title`, followed by paragraphs for the severity, meaning,
/// example, impact and fix. The example is optional.
fn parse_entry(
    section: &'static str,
    common_severity: Option<&'static str>,
) -> Option<Explanation> {
    let (heading, body) = section.split_once('\n')?;
    let (id, title) = heading.split_once(": ")?;
    let mut paragraphs = body
        .split("\n\n")
        .map(str::trim)
        .filter(|text| !text.is_empty())
        .peekable();
    let severity = match common_severity {
        Some(severity) => severity,
        None => paragraphs.next()?.strip_prefix("Severity: ")?,
    };
    let meaning = collapse_whitespace(paragraphs.next()?);
    let example = match paragraphs.next_if(|text| text.starts_with("Example:")) {
        Some(text) => collapse_whitespace(text.strip_prefix("Example:")?),
        None => String::new(),
    };
    let consequence = collapse_whitespace(paragraphs.next()?.strip_prefix("Impact:")?);
    let cure = collapse_whitespace(paragraphs.next()?.strip_prefix("Fix:")?);
    Some(Explanation {
        id,
        title,
        severity,
        meaning,
        example,
        consequence,
        cure: expand_standard_repairs(cure),
    })
}

/// A repair that the catalog describes once, and that many fixes link to.
struct StandardRepair {
    /// The link as a fix spells it: the heading in lower case, at the end of a sentence.
    link: String,
    /// The steps. They start in lower case, because they continue the sentence of the link.
    steps: String,
}

/// The standard repairs, which are the only `### ` sections of the catalog.
static STANDARD_REPAIRS: LazyLock<Vec<StandardRepair>> = LazyLock::new(|| {
    let sections = CATALOG_DOCUMENT.split("\n### ").skip(1);
    sections.filter_map(parse_standard_repair).collect()
});

/// Parses a heading and the paragraph that follows it.
fn parse_standard_repair(section: &str) -> Option<StandardRepair> {
    let mut paragraphs = section.split("\n\n");
    let name = paragraphs.next()?.to_lowercase();
    let mut steps = collapse_whitespace(paragraphs.next()?);
    steps.get_mut(..1)?.make_ascii_lowercase();
    Some(StandardRepair {
        link: format!("[{name}](#{}).", manual::anchor_for(&name)),
        steps,
    })
}

/// Replaces each link to a standard repair with its steps, so that the fix can be read on its own.
fn expand_standard_repairs(mut fix: String) -> String {
    for repair in STANDARD_REPAIRS.iter() {
        fix = fix.replace(&repair.link, &repair.steps);
    }
    fix
}

/// Returns the ids of `findings`, and asserts that the catalog lists each with its severity.
#[cfg(test)]
pub(crate) fn documented(findings: &[super::Finding]) -> Vec<&'static str> {
    for finding in findings {
        let known =
            find(finding.id).unwrap_or_else(|| panic!("{} is not in the catalog", finding.id));
        let severity = finding.severity.to_string();
        assert!(known.allows(&severity), "{}: {severity}", finding.id);
    }
    findings.iter().map(|finding| finding.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_catalog_section_parses_and_has_a_unique_id() {
        let headings = CATALOG_DOCUMENT
            .lines()
            .filter(|line| line.starts_with("## ") && *line != "## Standard repairs")
            .count();
        assert_eq!(all().len(), headings, "a section cannot be parsed");
        let mut ids: Vec<&str> = all().iter().map(|explanation| explanation.id).collect();
        ids.dedup();
        assert_eq!(ids.len(), headings);
        for explanation in all() {
            let Explanation {
                id, severity, cure, ..
            } = explanation;
            let known = ["error", "warning", "note", "the worst"];
            assert!(
                known.iter().any(|word| severity.starts_with(word)),
                "{id}: {severity}"
            );
            // Every id that the fix mentions exists.
            for other in cure
                .split(|c: char| !c.is_alphanumeric() && c != '-')
                .filter(|word| word.contains("-0"))
            {
                assert!(find(other).is_some(), "{id}: {other}");
            }
        }
    }

    #[test]
    fn lookup_ignores_case_and_the_suffix_of_a_repeated_check() {
        assert_eq!(find("bolt-017").unwrap().id, "BOLT-017");
        assert_eq!(find("BOLT-999"), None);
        assert!(
            ["upgrade-N", "rollback-2", "clean-up"]
                .iter()
                .all(|name| find_check(name).is_some())
        );
    }

    #[test]
    fn every_section_of_the_gate_checks_parses() {
        // The first section is the table of what the checks cover.
        assert_eq!(
            CHECKS.len() + 1,
            CHECKS_DOCUMENT.matches("\n## ").count(),
            "a check cannot be parsed"
        );
        assert!(CHECKS.iter().all(|check| check.severity == "error"));
    }
}
