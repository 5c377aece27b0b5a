//! Explanation of each finding: docs/reference/error-codes.md, entry by entry. docs/reference/gate-checks.md has the same for the checks of `gate`.

use std::sync::LazyLock;

use serde::Serialize;

/// The page that people read is the source.
const PAGE: &str = include_str!("../../docs/reference/error-codes.md");
const CHECKS_PAGE: &str = include_str!("../../docs/reference/gate-checks.md");

/// One kind of finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Explanation {
    /// Stable id, such as `BOLT-017`.
    pub id: &'static str,
    /// A few words.
    pub title: &'static str,
    /// `error`, `warning`, `note`, or on what that depends.
    pub severity: &'static str,
    /// Meaning of the finding.
    pub meaning: String,
    /// An example of how it can look or come about.
    pub example: String,
    /// Consequence if nothing is done.
    pub consequence: String,
    /// The next step.
    pub cure: String,
}

impl Explanation {
    /// Whether its findings can have this severity.
    pub fn allows(&self, severity: &str) -> bool {
        self.severity.split([' ', ',']).any(|word| word == severity)
    }
}

static ALL: LazyLock<Vec<Explanation>> = LazyLock::new(|| sections(PAGE));
static CHECKS: LazyLock<Vec<Explanation>> = LazyLock::new(|| sections(CHECKS_PAGE));

fn sections(page: &'static str) -> Vec<Explanation> {
    page.split("\n## ").skip(1).filter_map(parse).collect()
}

/// Steps to add a server again, which many cures ask for.
pub(crate) fn add_again() -> String {
    one_line(PAGE.split("\n\n").find(|text| text.starts_with("\"Add the server again\"")).unwrap_or_default())
}

pub(super) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// All kinds of findings, in the order of the page.
pub fn all() -> &'static [Explanation] {
    &ALL
}

/// The kinds whose titles have these words.
pub(crate) fn titled(words: &str) -> Vec<&'static Explanation> {
    let words = words.trim().to_lowercase();
    all().iter().filter(|explanation| !words.is_empty() && explanation.title.to_lowercase().contains(&words)).collect()
}

/// The kind with this id, in capitals or not.
pub fn find(id: &str) -> Option<&'static Explanation> {
    all().iter().find(|explanation| explanation.id.eq_ignore_ascii_case(id))
}

/// The check of `gate` with this name; those that come several times have a number, as in `upgrade-2`, or `-N` in help.
pub(crate) fn find_check(name: &str) -> Option<&'static Explanation> {
    let name = name.to_ascii_lowercase();
    let kind = name.strip_suffix("-n").unwrap_or(&name);
    let kind = kind.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches('-');
    let kind = match kind {
        "new-snapshot" => "snapshot",
        "new-health" => "health",
        "rollback" => "upgrade",
        "rollback-log" => "own-log",
        other => other,
    };
    CHECKS.iter().find(|check| check.id == kind)
}

fn parse(section: &'static str) -> Option<Explanation> {
    let (head, body) = section.split_once('\n')?;
    let (id, title) = head.split_once(": ")?;
    let mut paragraphs = body.split("\n\n").map(str::trim).filter(|text| !text.is_empty());
    let severity = paragraphs.next()?.strip_prefix("Severity: ")?;
    let meaning = one_line(paragraphs.next()?);
    let mut part = |label: &str| Some(one_line(paragraphs.next()?.strip_prefix(label)?.strip_prefix(':')?));
    let (example, consequence, cure) = (part("Example")?, part("Consequence")?, part("Cure")?);
    Some(Explanation { id, title, severity, meaning, example, consequence, cure })
}

/// Ids of findings, each of which has the severity that the page gives it.
#[cfg(test)]
pub(crate) fn documented(findings: &[super::Finding]) -> Vec<&'static str> {
    for finding in findings {
        let known = find(finding.id).unwrap_or_else(|| panic!("{} is not on the page", finding.id));
        let severity = finding.severity.to_string();
        assert!(known.allows(&severity), "{}: {severity}", finding.id);
    }
    findings.iter().map(|finding| finding.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_section_of_the_page_is_whole_and_its_id_is_its_own() {
        let headings = PAGE.lines().filter(|line| line.starts_with("## ")).count();
        assert_eq!(all().len(), headings, "a section has another form");
        let mut ids: Vec<&str> = all().iter().map(|explanation| explanation.id).collect();
        ids.dedup();
        assert_eq!(ids.len(), headings);
        for explanation in all() {
            let Explanation { id, severity, cure, .. } = explanation;
            let known = ["error", "warning", "note", "the worst"];
            assert!(known.iter().any(|word| severity.starts_with(word)), "{id}: {severity}");
            // What it refers to is there.
            for other in cure.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|word| word.contains("-0")) {
                assert!(find(other).is_some(), "{id}: {other}");
            }
        }
        assert!(add_again().contains("conductor_removeServer"));
        assert_eq!(find("bolt-017").unwrap().title, "keys are not in order");
        assert_eq!(find("BOLT-999"), None);
        assert!(["upgrade-N", "rollback-2", "clean-up"].iter().all(|name| find_check(name).is_some()));
        assert_eq!(CHECKS.len(), CHECKS_PAGE.matches("\n## ").count(), "a check has another form");
    }
}
