//! The troubleshooting entries of docs/runbooks/log-messages.md, and the search over them.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde::Serialize;

use super::explain::{MIN_FRAGMENT_LEN, collapse_whitespace, contains_at_word_start};

const DOCUMENT: &str = include_str!("../../docs/runbooks/log-messages.md");
const STATUS_RUNBOOK: &str = include_str!("../../docs/runbooks/chain-halted.md");
const OPERATIONS_GUIDE: &str = include_str!("../../docs/guides/operations.md");
/// The documents whose sections are printed after a fix that links to them.
const PROCEDURE_DOCUMENTS: [ProcedureDocument; 2] = [
    ProcedureDocument {
        link_start: "chain-halted.md#",
        path: "docs/runbooks/chain-halted.md",
        text: STATUS_RUNBOOK,
    },
    ProcedureDocument {
        link_start: "../guides/operations.md#",
        path: "docs/guides/operations.md",
        text: OPERATIONS_GUIDE,
    },
];
/// Words that a keyword search ignores.
const STOP_WORDS: [&str; 17] = [
    "a", "an", "the", "is", "are", "was", "has", "my", "our", "all", "how", "do", "does", "i",
    "to", "of", "op",
];

/// A symptom or log message, with its cause and its fix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Symptom {
    /// The phrases that identify the symptom. The first one is the title.
    pub phrases: Vec<&'static str>,
    /// The cause.
    pub meaning: String,
    /// How to confirm the cause.
    pub look: String,
    /// The fix, in Markdown with one line per list item. Links are relative to docs/runbooks/.
    pub cure: String,
}

impl Symptom {
    /// Returns the procedures that the fix links to.
    pub(crate) fn procedures(&self) -> impl Iterator<Item = Procedure> {
        self.cure
            .split("](")
            .skip(1)
            .filter_map(|link| find_procedure(link.split(')').next()?))
    }
}

struct ProcedureDocument {
    /// The start of a link from docs/runbooks/ to one of the document's sections.
    link_start: &'static str,
    path: &'static str,
    text: &'static str,
}

/// A section of a runbook or a guide.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Procedure {
    /// The path of the document, to which the links in the section are relative.
    pub document: &'static str,
    /// The section, starting with its title.
    pub markdown: &'static str,
}

/// Returns the procedure that a link from docs/runbooks/ points to.
fn find_procedure(link: &str) -> Option<Procedure> {
    PROCEDURE_DOCUMENTS.iter().find_map(|document| {
        let anchor = link.strip_prefix(document.link_start)?;
        let markdown = document.text.split("\n## ").skip(1).find(|section| {
            let title = section.lines().next().unwrap_or_default();
            title.to_lowercase().replace(' ', "-") == anchor
        })?;
        Some(Procedure {
            document: document.path,
            markdown,
        })
    })
}

/// Returns the definition of the shell function `rpc`, which the fixes use.
pub(crate) fn rpc_function() -> &'static str {
    OPERATIONS_GUIDE
        .lines()
        .find(|line| line.starts_with("rpc() "))
        .unwrap_or_default()
}

/// An entry that can be found by keyword. Keywords are too general to be matched against log lines.
struct KeywordEntry {
    keywords: Vec<&'static str>,
    symptom: Symptom,
}

static ALL: LazyLock<Vec<Symptom>> =
    LazyLock::new(|| sections().filter_map(parse_symptom).collect());

static KEYWORD_ENTRIES: LazyLock<Vec<KeywordEntry>> = LazyLock::new(|| {
    let symptoms = sections().filter_map(parse_keyword_entry);
    let topics = DOCUMENT.lines().filter_map(parse_topic_row);
    symptoms.chain(topics).collect()
});

/// The rows of the runbook's tables of the problems that `status` reports.
static STATUS_PROBLEMS: LazyLock<Vec<Symptom>> = LazyLock::new(|| {
    STATUS_RUNBOOK
        .lines()
        .skip_while(|line| *line != "## Problems")
        .filter_map(parse_problem_row)
        .collect()
});

fn parse_problem_row(row: &'static str) -> Option<Symptom> {
    let (id, rest) = row.strip_prefix("| `")?.split_once("` | ")?;
    let (meaning, fix) = rest.strip_suffix(" |")?.split_once(" | ")?;
    Some(Symptom {
        phrases: vec![id],
        meaning: meaning.to_owned(),
        look: "run `op-conductor-init status --verbose`.".to_owned(),
        cure: fix.replace("](#", "](chain-halted.md#"),
    })
}

/// Returns the entry for a problem id of `status`, such as `raft_bypassed`.
pub(crate) fn find_status_problem(id: &str) -> Option<&'static Symptom> {
    STATUS_PROBLEMS.iter().find(|problem| {
        problem
            .phrases
            .iter()
            .any(|phrase| phrase.eq_ignore_ascii_case(id))
    })
}

/// Returns all symptoms, in document order.
pub fn all() -> &'static [Symptom] {
    &ALL
}

/// Returns the symptoms that have a phrase in `line`. If there are none, returns those with a
/// phrase that contains `line`.
pub fn in_line(line: &str) -> Vec<&'static Symptom> {
    let found = with_phrase_in(line);
    if found.is_empty() {
        with_fragment(line)
    } else {
        found
    }
}

/// Returns the symptoms that have a whole phrase in `line`.
///
/// A phrase does not count if it is part of a longer phrase that also matches. For example, "safe
/// head is not progressing" is part of "unsafe head is not progressing", which has a different
/// cause.
pub(crate) fn with_phrase_in(line: &str) -> Vec<&'static Symptom> {
    let line = collapse_whitespace(line).to_lowercase();
    let mut matches = Vec::new();
    for symptom in all() {
        for phrase in &symptom.phrases {
            let phrase = phrase.to_lowercase();
            if line.contains(&phrase) {
                matches.push((phrase, symptom));
            }
        }
    }

    let mut found = Vec::new();
    for (phrase, symptom) in &matches {
        let is_part_of_longer = matches
            .iter()
            .any(|(other, _)| other != phrase && other.contains(phrase));
        if !is_part_of_longer && !found.contains(symptom) {
            found.push(*symptom);
        }
    }
    found
}

/// Returns the symptoms with a phrase that contains `fragment` at the start of a word.
pub(crate) fn with_fragment(fragment: &str) -> Vec<&'static Symptom> {
    let fragment = collapse_whitespace(fragment);
    if fragment.len() < MIN_FRAGMENT_LEN {
        return Vec::new();
    }
    all()
        .iter()
        .filter(|symptom| {
            symptom
                .phrases
                .iter()
                .any(|phrase| contains_at_word_start(phrase, &fragment))
        })
        .collect()
}

/// Returns the symptoms and topics with a keyword that equals `query`, ignoring word order and
/// inflection.
pub(crate) fn with_keyword(query: &str) -> Vec<&'static Symptom> {
    let query = search_terms(query);
    KEYWORD_ENTRIES
        .iter()
        .filter(|entry| {
            entry
                .keywords
                .iter()
                .any(|keyword| search_terms(keyword) == query)
        })
        .map(|entry| &entry.symptom)
        .collect()
}

/// Returns the symptoms and topics with the longest keyword that is part of `query`.
///
/// The keyword must make up at least half of the query, so that one word of an unknown log line
/// selects nothing.
pub(crate) fn with_keyword_in(query: &str) -> Vec<&'static Symptom> {
    let query = search_terms(query);
    let mut best_len = query.len().div_ceil(2);
    let mut found = Vec::new();
    for entry in KEYWORD_ENTRIES.iter() {
        let keywords = entry.keywords.iter().map(|keyword| search_terms(keyword));
        let Some(len) = keywords
            .filter(|terms| terms.is_subset(&query))
            .map(|terms| terms.len())
            .max()
        else {
            continue;
        };
        if len > best_len {
            best_len = len;
            found.clear();
        }
        if len == best_len {
            found.push(&entry.symptom);
        }
    }
    found
}

/// Splits `text` into lower-case word stems, without stop words.
fn search_terms(text: &str) -> BTreeSet<String> {
    text.to_lowercase()
        .split(|character: char| !character.is_alphanumeric())
        .filter(|word| !word.is_empty() && !STOP_WORDS.contains(word))
        .map(|word| stem(word).to_owned())
        .collect()
}

/// Removes a common English suffix, so that "pause", "paused" and "pausing" compare equal.
fn stem(word: &str) -> &str {
    ["ing", "ed", "es", "e", "s"]
        .iter()
        .filter_map(|suffix| word.strip_suffix(suffix))
        .find(|stem| stem.len() >= 3)
        .unwrap_or(word)
}

/// Returns the phrase that shares the most words with `line`, if it shares at least two.
pub(crate) fn nearest(line: &str) -> Option<&'static str> {
    let line_words = long_words(line);
    all()
        .iter()
        .flat_map(|symptom| &symptom.phrases)
        .map(|phrase| {
            (
                long_words(phrase).intersection(&line_words).count(),
                *phrase,
            )
        })
        .filter(|(shared_count, _)| *shared_count >= 2)
        .max_by_key(|(shared_count, _)| *shared_count)
        .map(|(_, phrase)| phrase)
}

/// Returns the lower-case words of `text` that are long enough to be distinctive.
fn long_words(text: &str) -> BTreeSet<String> {
    text.split(|character: char| !character.is_alphanumeric())
        .filter(|word| word.len() >= MIN_FRAGMENT_LEN)
        .map(str::to_lowercase)
        .collect()
}

fn sections() -> impl Iterator<Item = &'static str> {
    DOCUMENT.split("\n## ").skip(1)
}

/// Parses a section whose heading is the first phrase, and whose paragraphs have labels such as
/// `Fix:`.
fn parse_symptom(section: &'static str) -> Option<Symptom> {
    let mut phrases = vec![section.lines().next()?];
    phrases.extend(code_spans(
        labeled_paragraph(section, "Also:").unwrap_or_default(),
    ));
    Some(Symptom {
        phrases,
        meaning: unwrap_lines(labeled_paragraph(section, "Meaning:")?),
        look: unwrap_lines(labeled_paragraph(section, "Check:")?),
        cure: unwrap_lines(labeled_paragraph(section, "Fix:")?),
    })
}

/// Parses a section that has a `Keywords:` paragraph. Its title counts as a keyword too.
fn parse_keyword_entry(section: &'static str) -> Option<KeywordEntry> {
    let symptom = parse_symptom(section)?;
    let mut keywords = code_spans(labeled_paragraph(section, "Keywords:")?);
    keywords.extend(symptom.phrases.first());
    Some(KeywordEntry { keywords, symptom })
}

/// Parses a row of the table "Other topics". A topic has nothing to check, so its `look` is empty.
fn parse_topic_row(row: &'static str) -> Option<KeywordEntry> {
    let cells: Vec<&str> = row.strip_prefix("| ")?.split(" | ").collect();
    let [task, guide, keywords] = cells[..] else {
        return None;
    };
    let keywords = code_spans(keywords);
    if keywords.is_empty() {
        return None;
    }
    let symptom = Symptom {
        phrases: keywords.clone(),
        meaning: task.to_owned(),
        look: String::new(),
        cure: guide.to_owned(),
    };
    Some(KeywordEntry { keywords, symptom })
}

fn labeled_paragraph(section: &'static str, label: &str) -> Option<&'static str> {
    section
        .split("\n\n")
        .find_map(|paragraph| paragraph.trim().strip_prefix(label))
}

fn code_spans(text: &'static str) -> Vec<&'static str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// Joins wrapped lines, but keeps each list item on its own line.
fn unwrap_lines(paragraph: &str) -> String {
    paragraph
        .split("\n- ")
        .map(collapse_whitespace)
        .collect::<Vec<_>>()
        .join("\n- ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn titles(line: &str) -> Vec<&'static str> {
        in_line(line)
            .iter()
            .map(|symptom| symptom.phrases[0])
            .collect()
    }

    #[test]
    fn every_section_parses_and_its_links_resolve() {
        let entry_count = sections()
            .filter(|section| !section.starts_with("Other topics"))
            .count();
        assert_eq!(all().len(), entry_count, "an entry cannot be parsed");
        for symptom in all().iter().chain(STATUS_PROBLEMS.iter()) {
            let link_count: usize = PROCEDURE_DOCUMENTS
                .iter()
                .map(|document| symptom.cure.matches(document.link_start).count())
                .sum();
            assert_eq!(
                symptom.procedures().count(),
                link_count,
                "a link is broken: {}",
                symptom.cure
            );
        }
        assert!(rpc_function().contains("curl"));
    }

    #[test]
    fn log_lines_and_phrase_fragments_find_their_symptoms() {
        let line = "lvl=error msg=\"failed to execute step, queueing another one to retry\" \
                    err=\"Unsafe  head mismatch\"";
        assert_eq!(titles(line), ["unsafe head mismatch"]);
        assert_eq!(
            titles("latest unsafe block in consensus"),
            ["unsafe head mismatch"]
        );
        assert!(titles("unsafe head").starts_with(&["no unsafe head", "unsafe head mismatch"]));
        assert_eq!(
            nearest("could not send the snapshot to n2"),
            Some("failed to send snapshot to")
        );
        assert!(
            titles("hea").is_empty() && titles("").is_empty() && titles("all is well").is_empty()
        );
    }

    #[test]
    fn every_phrase_finds_only_its_own_entry() {
        for symptom in all() {
            for phrase in &symptom.phrases {
                assert_eq!(titles(phrase), [symptom.phrases[0]], "{phrase}");
            }
        }
    }
}
