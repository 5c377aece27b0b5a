//! Symptoms in the logs of op-conductor and op-node, and what to do: docs/runbooks/log-messages.md, entry by entry.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde::Serialize;

use super::explain::one_line;

/// The page that people read is the source.
const PAGE: &str = include_str!("../../docs/runbooks/log-messages.md");
/// Where cures send people for steps that several of them need.
const STEPS: &str = include_str!("../../docs/guides/operations.md");
/// Shorter parts of a phrase are in too many of them.
const MIN_LEN: usize = 4;

/// Words of a log, with their cause and cure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Symptom {
    /// The phrases, the most usual first.
    pub phrases: Vec<&'static str>,
    /// The cause.
    pub meaning: String,
    /// A command that shows it, or the place where it is said.
    pub look: String,
    /// The way out. Each item of a list is a line.
    pub cure: String,
}

impl Symptom {
    /// The sections of docs/guides/operations.md that the cure refers to.
    pub(crate) fn steps(&self) -> impl Iterator<Item = &'static str> {
        self.cure.split("](../guides/operations.md#").skip(1).filter_map(|link| section(link.split(')').next()?))
    }
}

/// The section of docs/guides/operations.md that a link means, from its title on.
fn section(anchor: &str) -> Option<&'static str> {
    let is_meant = |title: &str| title.to_lowercase().replace(' ', "-") == anchor;
    STEPS.split("\n## ").skip(1).find(|section| section.lines().next().is_some_and(is_meant))
}

/// The shell function `rpc`, in which cures have their calls.
pub(crate) fn function() -> &'static str {
    STEPS.lines().find(|line| line.starts_with("rpc() ")).unwrap_or_default()
}

static ALL: LazyLock<Vec<Symptom>> = LazyLock::new(|| PAGE.split("\n## ").skip(1).filter_map(parse).collect());

/// All symptoms, in the order of the page.
pub fn all() -> &'static [Symptom] {
    &ALL
}

/// The symptoms with a phrase that is in `line`; if there are none, those with a phrase that has all of `line` in it.
pub fn in_line(line: &str) -> Vec<&'static Symptom> {
    let line = one_line(line).to_lowercase();
    let having = |fits: &dyn Fn(&str) -> bool| -> Vec<&'static Symptom> {
        all().iter().filter(|symptom| symptom.phrases.iter().any(|phrase| fits(&phrase.to_lowercase()))).collect()
    };
    let found = having(&|phrase| line.contains(phrase));
    if found.is_empty() && line.len() >= MIN_LEN { having(&|phrase| phrase.contains(&line)) } else { found }
}

/// The phrase that has most words of `line`, two at least.
pub(crate) fn nearest(line: &str) -> Option<&'static str> {
    let words = |text: &str| -> BTreeSet<String> {
        let words = text.to_lowercase().split(|letter: char| !letter.is_alphanumeric()).map(str::to_owned).collect();
        BTreeSet::into_iter(words).filter(|word| word.len() >= MIN_LEN).collect()
    };
    let of_line = words(line);
    let common = |phrase: &str| words(phrase).intersection(&of_line).count();
    let phrases = all().iter().flat_map(|symptom| &symptom.phrases).map(|phrase| (common(phrase), *phrase));
    phrases.filter(|(common, _)| *common >= 2).max_by_key(|(common, _)| *common).map(|(_, phrase)| phrase)
}

fn parse(section: &'static str) -> Option<Symptom> {
    let (words, body) = section.split_once('\n')?;
    let part = |label: &str| {
        body.split("\n\n").find_map(|text| text.trim().strip_prefix(label)?.strip_prefix(':')).map(str::trim)
    };
    let also = part("Also").into_iter().flat_map(|text| text.split('`').skip(1).step_by(2));
    let text = |label| part(label).map(|text| text.split("\n- ").map(one_line).collect::<Vec<_>>().join("\n- "));
    Some(Symptom {
        phrases: std::iter::once(words).chain(also).collect(),
        meaning: text("Meaning")?,
        look: text("Look")?,
        cure: text("Cure")?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_section_of_the_page_is_whole() {
        let headings = PAGE.lines().filter(|line| line.starts_with("## ")).count();
        assert_eq!(all().len(), headings, "a section has another form");
        for symptom in all() {
            let links = symptom.cure.matches("](../guides/operations.md#").count();
            assert_eq!(symptom.steps().count(), links, "a link leads nowhere: {}", symptom.cure);
        }
        assert!(function().contains("curl"));
    }

    #[test]
    fn a_line_of_a_log_finds_its_symptom_and_a_part_of_a_phrase_all_that_have_it() {
        let first = |line: &str| in_line(line).iter().map(|symptom| symptom.phrases[0]).collect::<Vec<_>>();
        let line =
            "lvl=error msg=\"failed to execute step, queueing another one to retry\" err=\"Unsafe  head mismatch\"";
        assert_eq!(first(line), ["unsafe head mismatch"]);
        assert_eq!(first("latest unsafe block in consensus"), ["unsafe head mismatch"]);
        assert!(first("unsafe head").starts_with(&["no unsafe head", "unsafe head mismatch"]));
        assert_eq!(nearest("could not send the snapshot to n2"), Some("failed to send snapshot to"));
        assert!(first("hea").is_empty() && first("").is_empty() && first("all is well").is_empty());
    }
}
