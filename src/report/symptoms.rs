//! The troubleshooting entries of docs/runbooks/log-messages.md, and the search over them.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use aho_corasick::{AhoCorasick, AhoCorasickKind, Match};
use serde::Serialize;

use super::explain::{MIN_FRAGMENT_LEN, collapse_whitespace, contains_at_word_start};
use super::manual::{self, LOG_MESSAGES, Section};
use super::search_index::{SEARCH_INDEX, Topic, symptom_terms};
use super::search_terms::name_terms;

const DOCUMENT: &str = include_str!("../../docs/runbooks/log-messages.md");
const OPERATIONS_GUIDE: &str = "guides/operations";
/// The documents whose sections are procedures that can be followed on their own.
const PROCEDURE_DOCUMENTS: [&str; 2] = ["runbooks/chain-halted", OPERATIONS_GUIDE];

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
    /// Returns the first phrase.
    pub(crate) fn title(&self) -> &'static str {
        self.phrases.first().copied().unwrap_or_default()
    }

    /// Returns whether this entry only names the guide for a task, and has nothing to check.
    pub(crate) fn is_topic(&self) -> bool {
        self.look.is_empty()
    }

    /// Returns the procedures that the fix links to.
    pub(crate) fn procedures(&self) -> impl Iterator<Item = Section> {
        self.cure
            .split("](")
            .skip(1)
            .filter_map(|link| link.split(')').next())
            .filter(|target| target.contains('#'))
            .filter_map(|target| manual::find(&manual::resolve_link(target, LOG_MESSAGES)))
            .filter(|section| PROCEDURE_DOCUMENTS.contains(&section.document))
    }
}

/// Returns the procedure whose title equals `query`, ignoring word order and inflection.
pub(crate) fn find_procedure(query: &str) -> Option<Section> {
    let query = name_terms(query);
    // Titles of one word, such as "Steps", name no task.
    if query.len() < 2 {
        return None;
    }
    PROCEDURE_DOCUMENTS
        .into_iter()
        .filter_map(manual::document)
        .flat_map(manual::Document::sections)
        .filter(|section| section.markdown.starts_with("## "))
        .find(|section| name_terms(section.title) == query)
}

/// Returns the definition of the shell function `rpc`, which the fixes use.
pub(crate) fn rpc_function() -> &'static str {
    manual::document(OPERATIONS_GUIDE)
        .and_then(|guide| {
            guide
                .markdown
                .lines()
                .find(|line| line.starts_with("rpc() "))
        })
        .unwrap_or_default()
}

/// What the presence of a phrase in a line shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// The phrase names a cause.
    Specific,
    /// The phrase wraps other errors, or occurs with many causes.
    General,
    /// A healthy cluster logs this phrase too.
    Normal,
}

/// A phrase to search log lines for.
struct Pattern {
    phrase: &'static str,
    evidence: Evidence,
    symptom: &'static Symptom,
}

/// The patterns of all symptoms, and the search that finds them in one pass over a line.
static PATTERNS: LazyLock<(Vec<Pattern>, AhoCorasick)> = LazyLock::new(|| {
    let mut patterns = Vec::new();
    for symptom in all() {
        let terms = symptom_terms(symptom.title());
        for &phrase in &symptom.phrases {
            let evidence = if terms.general.iter().any(|general| general == phrase) {
                Evidence::General
            } else {
                Evidence::Specific
            };
            patterns.push(Pattern {
                phrase,
                evidence,
                symptom,
            });
        }
        for phrase in &terms.normal {
            patterns.push(Pattern {
                phrase,
                evidence: Evidence::Normal,
                symptom,
            });
        }
    }
    let search = AhoCorasick::builder()
        .ascii_case_insensitive(true)
        .kind(Some(AhoCorasickKind::DFA))
        .build(patterns.iter().map(|pattern| pattern.phrase))
        .expect("a few hundred short patterns are within the limits");
    (patterns, search)
});

/// The cause of one log line.
pub(crate) struct Cause {
    pub symptom: &'static Symptom,
    /// The phrase that identifies the cause.
    pub phrase: &'static str,
    /// Whether a healthy cluster logs this line too.
    pub is_normal: bool,
}

/// An entry that can be found by keyword. Keywords are too general to be matched against log lines.
struct KeywordEntry {
    keywords: Vec<&'static str>,
    symptom: Symptom,
    /// The name of the document that a topic leads to.
    guide: Option<&'static str>,
}

impl KeywordEntry {
    /// Returns the entry for a symptom that has keywords. Its title counts as a keyword too.
    fn from_symptom(symptom: &Symptom) -> Option<Self> {
        let terms = symptom_terms(symptom.title());
        if terms.keywords.is_empty() {
            return None;
        }
        let mut keywords: Vec<_> = terms.keywords.iter().map(String::as_str).collect();
        keywords.push(symptom.title());
        Some(Self {
            keywords,
            symptom: symptom.clone(),
            guide: None,
        })
    }

    /// Returns the entry for a topic. A topic has nothing to check, so its `look` is empty.
    fn from_topic(topic: &'static Topic) -> Self {
        let keywords: Vec<_> = topic.keywords.iter().map(String::as_str).collect();
        let symptom = Symptom {
            phrases: keywords.clone(),
            meaning: topic.task.clone(),
            look: String::new(),
            cure: topic.guide.clone(),
        };
        Self {
            keywords,
            symptom,
            guide: topic.document(),
        }
    }
}

static ALL: LazyLock<Vec<Symptom>> =
    LazyLock::new(|| sections().filter_map(parse_symptom).collect());

static KEYWORD_ENTRIES: LazyLock<Vec<KeywordEntry>> = LazyLock::new(|| {
    let symptoms = all().iter().filter_map(KeywordEntry::from_symptom);
    let topics = SEARCH_INDEX.topics.iter().map(KeywordEntry::from_topic);
    symptoms.chain(topics).collect()
});

/// Returns all symptoms, in document order.
pub fn all() -> &'static [Symptom] {
    &ALL
}

/// Returns the symptom for the cause of each line of `text`. If there is none, returns the symptoms
/// with a phrase that contains `text`.
pub fn in_line(text: &str) -> Vec<&'static Symptom> {
    let found = with_phrase_in(text);
    if found.is_empty() {
        with_fragment(text)
    } else {
        found
    }
}

/// Returns the symptom for the cause of each line of `text`, once each.
pub(crate) fn with_phrase_in(text: &str) -> Vec<&'static Symptom> {
    let mut found = Vec::new();
    for line in text.lines() {
        if let Some(cause) = find_cause(&collapse_whitespace(line))
            && !found.contains(&cause.symptom)
        {
            found.push(cause.symptom);
        }
    }
    // A terminal may have wrapped a pasted message in the middle of its phrase.
    if found.is_empty() {
        found.extend(find_cause(&collapse_whitespace(text)).map(|cause| cause.symptom));
    }
    found
}

/// Returns the cause of a log line.
///
/// Go appends the cause to the error that wraps it, so the phrase that ends last is chosen. Of two
/// that end together, the longer one is. A general phrase is chosen only if there is no specific one.
pub(crate) fn find_cause(line: &str) -> Option<Cause> {
    let (patterns, search) = &*PATTERNS;
    let mut best = None;
    let mut normal: Vec<&Pattern> = Vec::new();
    for found in search.find_overlapping_iter(line) {
        if !is_whole_words(line, found) {
            continue;
        }
        let pattern = &patterns[found.pattern()];
        if pattern.evidence == Evidence::Normal {
            normal.push(pattern);
        } else {
            best = best.max(Some(rank(found, pattern)));
        }
    }

    let (.., position) = best?;
    let cause = &patterns[position];
    // A normal message that ends with another cause, such as an I/O error, is not normal.
    let is_normal = normal
        .iter()
        .any(|pattern| std::ptr::eq(pattern.symptom, cause.symptom));
    Some(Cause {
        symptom: cause.symptom,
        phrase: cause.phrase,
        is_normal,
    })
}

/// Returns whether a match neither begins nor ends inside a word, as "no leader" does in "no
/// leadership transfer targets".
fn is_whole_words(line: &str, found: Match) -> bool {
    /// The escapes whose last letter can touch the first word of a message: a line break and a tab
    /// in a quoted value, and the end of a color.
    const ESCAPES: [&str; 3] = ["\\n", "\\t", "[0m"];

    let (before, rest) = line.split_at(found.start());
    let (phrase, after) = rest.split_at(found.len());
    let begins_in_word = phrase.starts_with(char::is_alphanumeric)
        && before.ends_with(char::is_alphanumeric)
        && !ESCAPES.iter().any(|escape| before.ends_with(escape));
    let ends_in_word =
        phrase.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric);
    !begins_in_word && !ends_in_word
}

/// Returns the key by which [`find_cause`] compares phrases. It ends with the pattern's position.
fn rank(found: Match, pattern: &Pattern) -> (bool, usize, usize, usize) {
    let is_specific = pattern.evidence == Evidence::Specific;
    (
        is_specific,
        found.end(),
        found.len(),
        found.pattern().as_usize(),
    )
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
    let query = name_terms(query);
    KEYWORD_ENTRIES
        .iter()
        .filter(|entry| {
            entry
                .keywords
                .iter()
                .any(|keyword| name_terms(keyword) == query)
        })
        .map(|entry| &entry.symptom)
        .collect()
}

/// Returns the symptoms and topics with the longest keyword that is part of `query`.
///
/// The keyword must make up at least half of the query, so that one word of an unknown log line
/// selects nothing.
pub(crate) fn with_keyword_in(query: &str) -> Vec<&'static Symptom> {
    let query = name_terms(query);
    let mut best_len = query.len().div_ceil(2);
    let mut found = Vec::new();
    for entry in KEYWORD_ENTRIES.iter() {
        if entry
            .guide
            .is_some_and(|guide| SEARCH_INDEX.is_misleading(guide, &query))
        {
            continue;
        }
        let keywords = entry.keywords.iter().map(|keyword| name_terms(keyword));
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
    let heading = section.lines().next()?;
    let mut phrases = vec![heading];
    phrases.extend(symptom_terms(heading).phrases.iter().map(String::as_str));
    Some(Symptom {
        phrases,
        meaning: unwrap_lines(labeled_paragraph(section, "Meaning:")?),
        look: unwrap_lines(labeled_paragraph(section, "Check:")?),
        cure: unwrap_lines(labeled_paragraph(section, "Fix:")?),
    })
}

fn labeled_paragraph(section: &'static str, label: &str) -> Option<&'static str> {
    section
        .split("\n\n")
        .find_map(|paragraph| paragraph.trim().strip_prefix(label))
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
    fn every_section_parses() {
        let entry_count = sections()
            .filter(|section| !section.starts_with("Other topics"))
            .count();
        assert_eq!(all().len(), entry_count, "an entry cannot be parsed");
        assert!(rpc_function().contains("curl"));
    }

    #[test]
    fn search_index_names_only_existing_entries_phrases_and_guides() {
        for (heading, terms) in &SEARCH_INDEX.symptoms {
            let symptom = all().iter().find(|entry| entry.title() == heading.as_str());
            let phrases = &symptom.expect(heading).phrases;
            for phrase in &terms.general {
                assert!(phrases.contains(&phrase.as_str()), "{phrase}");
            }
        }
        for topic in &SEARCH_INDEX.topics {
            assert!(topic.document().is_some(), "{}", topic.guide);
        }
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

    #[test]
    fn phrase_matches_only_whole_words() {
        for (line, is_found) in [
            ("there is no leader.", true),
            (r#"err="failed\nno leader""#, true),
            ("\x1b[33mWARN \x1b[0mno leader", true),
            ("no leadership", false),
            ("casino leader", false),
        ] {
            assert_eq!(find_cause(line).is_some(), is_found, "{line}");
        }
    }
}
