//! Ranks the sections of the manual for a query in an operator's own words.
//!
//! A word of the query counts most in a heading or a keyword, less in the title of the document,
//! and least in the text. As in BM25, a rare word counts more than a common one, and repetitions in
//! a long text add little. A match says only that a section is about the words, so it never names a
//! cause.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use super::manual::{self, Document, ERROR_CODES, LOG_MESSAGES, Section};
use super::search_index::{SEARCH_INDEX, symptom_terms};
use super::search_terms::{search_terms, split_terms};

/// A longer query is pasted output, and not a question.
const MAX_QUERY_TERMS: usize = 12;
const MAX_MATCHES: usize = 5;
/// A match is dropped if its score is below this share of the best score.
const MIN_RELATIVE_SCORE: f64 = 0.5;
/// The share of the query's words that a section must have, if one is in its heading or a keyword.
const MIN_COVERAGE_WITH_NAME: f64 = 0.33;
/// The share of the query's words that any other section must have.
const MIN_COVERAGE_OF_TEXT: f64 = 0.66;
/// A stem of this length also matches the terms that start with it, as "migrat" does "migration".
const MIN_PREFIX_LEN: usize = 5;

const HEADING_WEIGHT: f64 = 1.0;
const DOCUMENT_TITLE_WEIGHT: f64 = 0.5;
const TEXT_WEIGHT: f64 = 0.6;
/// The weight of a synonym, relative to the word that the query has.
const SYNONYM_WEIGHT: f64 = 0.7;
/// The share by which a score rises if the query has all words of the heading or of a keyword.
const COMPLETE_NAME_BONUS: f64 = 0.5;
/// The weight of a specialized document, unless the query has a word of the document's name.
const SPECIALIZED_WEIGHT: f64 = 0.7;
/// The weight of an entry of a catalog, unless the query has its whole heading or a keyword.
const CATALOG_WEIGHT: f64 = 0.55;
/// The number of terms in a section of ordinary length.
const TYPICAL_TEXT_LEN: f64 = 120.0;

const CHECKLIST: &str = "guides/checklist";
const GATE_CHECKS: &str = "reference/gate-checks";

/// The documents whose headings are entries that `explain` also finds by a fragment or an id.
const CATALOGS: [&str; 3] = [LOG_MESSAGES, ERROR_CODES, GATE_CHECKS];

/// The documents that repeat general tasks for one platform or purpose.
const SPECIALIZED_DOCUMENTS: [&str; 6] = [
    "guides/docker-compose",
    "guides/failover-rehearsal",
    "guides/kubernetes",
    "guides/practice",
    "guides/systemd",
    "runbooks/kubernetes",
];

/// The procedures that discard state or blocks, or dismantle the cluster. A query must have the whole
/// heading or a keyword to find one, because "deleted" or "reorg" alone describes other incidents too.
const DESTRUCTIVE_SECTIONS: [&str; 8] = [
    "guides/inspecting-state#truncate-or-import-a-log",
    "guides/kubernetes#delete-the-cluster",
    "guides/migrate-to-ha#roll-back-to-one-sequencer",
    "runbooks/chain-halted#discard-invalid-blocks",
    "runbooks/chain-halted#restart-after-an-l1-reorg",
    "runbooks/chain-halted#roll-back-an-execution-client",
    "runbooks/disaster-recovery#rebuild-without-a-backup",
    "runbooks/kubernetes#return-to-a-single-sequencer",
];

/// A section that matches a query.
#[derive(Debug, serde::Serialize)]
pub(crate) struct SectionMatch {
    /// The argument for which `explain` prints the section.
    pub reference: String,
    #[serde(rename = "name")]
    pub document: &'static str,
    pub title: &'static str,
    /// Whether the heading and the keywords have every word of the query. This is never true for an
    /// entry of a catalog.
    #[serde(skip)]
    pub is_named_by_query: bool,
}

/// The terms of a section. Those of its steps are included, but those of other subsections are not.
struct IndexedSection {
    section: Section,
    is_whole_document: bool,
    is_destructive: bool,
    heading: BTreeSet<String>,
    /// The terms of each keyword. A keyword counts only if the query has all of them.
    keywords: Vec<BTreeSet<String>>,
    /// The terms of the document's file name.
    document_name: BTreeSet<String>,
    document_title: BTreeSet<String>,
    /// The number of occurrences of each term.
    text: BTreeMap<String, u32>,
}

static INDEX: LazyLock<Vec<IndexedSection>> =
    LazyLock::new(|| manual::documents().flat_map(index_document).collect());

/// The keywords of the topics, by the name of their guide.
static TOPIC_KEYWORDS: LazyLock<BTreeMap<&str, Vec<String>>> = LazyLock::new(|| {
    let mut keywords: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for topic in &SEARCH_INDEX.topics {
        if let Some(document) = topic.document() {
            let entry = keywords.entry(document).or_default();
            entry.extend_from_slice(&topic.keywords);
        }
    }
    keywords
});

static FILLER_TERMS: LazyLock<BTreeSet<String>> =
    LazyLock::new(|| search_terms(&SEARCH_INDEX.filler_words.join(" ")));

static SYNONYM_GROUPS: LazyLock<Vec<BTreeSet<String>>> = LazyLock::new(|| {
    let groups = SEARCH_INDEX.synonyms.iter();
    groups.map(|words| search_terms(&words.join(" "))).collect()
});

/// Returns the terms of `text` that say something about its subject.
fn significant_terms(text: &str) -> BTreeSet<String> {
    &search_terms(text) - &FILLER_TERMS
}

fn index_document(document: &Document) -> Vec<IndexedSection> {
    let whole = document.to_section();
    let file_name = document.name.rsplit('/').next().unwrap_or_default();
    let document_name = significant_terms(file_name);
    let document_title = &significant_terms(whole.title) | &document_name;

    let sections = document.sections();
    let mut indexed: Vec<IndexedSection> = Vec::new();
    for (position, &section) in sections.iter().enumerate() {
        let text = text_before(&section, sections.get(position + 1));
        if is_step(&section)
            && let Some(procedure) = indexed
                .iter_mut()
                .rfind(|earlier| earlier.section.markdown.contains(section.markdown))
        {
            count_terms(text, &mut procedure.text);
            continue;
        }
        let mut counts = BTreeMap::new();
        count_terms(text, &mut counts);

        let is_whole_document = position == 0;
        let mut keywords = keywords_for(&section, is_whole_document);
        if is_whole_document {
            keywords.push(file_name);
        }
        let reference = reference_to(&section, is_whole_document);
        indexed.push(IndexedSection {
            section,
            is_whole_document,
            is_destructive: DESTRUCTIVE_SECTIONS.contains(&reference.as_str()),
            heading: significant_terms(without_step_number(section.title)),
            keywords: keywords.into_iter().map(significant_terms).collect(),
            document_name: document_name.clone(),
            document_title: document_title.clone(),
            text: counts,
        });
    }
    indexed
}

/// Returns whether `section` is one step of a procedure, or the list of its steps.
///
/// Such a section is never a match by itself, because a step is unsafe without the preconditions of its
/// procedure. The items of the checklist are numbered too, but are independent.
fn is_step(section: &Section) -> bool {
    let is_numbered = without_step_number(section.title) != section.title;
    (is_numbered && section.document != CHECKLIST)
        || ["Steps", "The steps"].contains(&section.title)
}

/// Removes the number from a heading such as "3. Start the server".
fn without_step_number(title: &str) -> &str {
    match title.split_once(". ") {
        Some((number, rest)) if number.parse::<u8>().is_ok() => rest,
        _ => title,
    }
}

/// Returns the text of `section` up to the `next` section, which may be one of its subsections.
fn text_before(section: &Section, next: Option<&Section>) -> &'static str {
    next.and_then(|next| section.markdown.split_once(next.markdown))
        .map_or(section.markdown, |(text, _)| text)
}

/// Adds the terms of Markdown text to `counts`, without the targets of its links.
fn count_terms(markdown: &str, counts: &mut BTreeMap<String, u32>) {
    let mut parts = markdown.split("](");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        text += " ";
        text += part.split_once(')').map_or(part, |(_, rest)| rest);
    }
    for term in split_terms(&text) {
        *counts.entry(term).or_default() += 1;
    }
}

/// Returns the keywords that the search index gives to a section, as a section, as the guide of a
/// topic or as a symptom.
fn keywords_for(section: &Section, is_whole_document: bool) -> Vec<&'static str> {
    let reference = reference_to(section, is_whole_document);
    let mut keywords: Vec<&String> = Vec::new();
    keywords.extend(SEARCH_INDEX.sections.get(&reference).into_iter().flatten());
    if is_whole_document {
        keywords.extend(TOPIC_KEYWORDS.get(section.document).into_iter().flatten());
    }
    if section.document == LOG_MESSAGES {
        keywords.extend(&symptom_terms(section.title).keywords);
    }
    keywords.into_iter().map(String::as_str).collect()
}

fn reference_to(section: &Section, is_whole_document: bool) -> String {
    if is_whole_document {
        return section.document.to_owned();
    }
    if section.document == ERROR_CODES
        && let Some((code, _)) = section.title.split_once(": ")
    {
        return code.to_owned();
    }
    format!("{}#{}", section.document, manual::anchor_for(section.title))
}

/// A word of the query.
struct QueryTerm {
    stem: String,
    synonyms: Vec<&'static String>,
}

impl QueryTerm {
    fn new(stem: String) -> QueryTerm {
        let groups = SYNONYM_GROUPS.iter().filter(|group| group.contains(&stem));
        let synonyms = groups.flatten().collect();
        QueryTerm { stem, synonyms }
    }

    /// Returns how well a term of the manual represents this word, from 0 to 1.
    fn similarity(&self, term: &String) -> f64 {
        if self.stem == *term {
            return 1.0;
        }
        let is_derived = self.stem.len().min(term.len()) >= MIN_PREFIX_LEN
            && (term.starts_with(&self.stem) || self.stem.starts_with(term));
        if is_derived || self.synonyms.contains(&term) {
            return SYNONYM_WEIGHT;
        }
        0.0
    }

    fn best_similarity(&self, terms: &BTreeSet<String>) -> f64 {
        let similarities = terms.iter().map(|term| self.similarity(term));
        similarities.fold(0.0, f64::max)
    }
}

/// Returns the share of `terms` that the query has, from 0 to 1.
fn share_in_query(terms: &BTreeSet<String>, query: &[QueryTerm]) -> f64 {
    let found = terms
        .iter()
        .filter(|term| query.iter().any(|word| word.similarity(term) > 0.0));
    found.count() as f64 / terms.len().max(1) as f64
}

/// How strongly each part of a section has one word of the query, from 0 to 1.
struct Presence {
    /// The presence in the heading, or in a keyword that the query has completely.
    name: f64,
    document_title: f64,
    text: f64,
}

impl Presence {
    fn strength(&self) -> f64 {
        (HEADING_WEIGHT * self.name).max(DOCUMENT_TITLE_WEIGHT * self.document_title)
            + TEXT_WEIGHT * self.text
    }
}

/// The comparison of one section with a query.
struct Candidate {
    indexed: &'static IndexedSection,
    /// The presence of each word, in the order of the query.
    words: Vec<Presence>,
    /// The factor for the properties of the section that do not depend on a single word.
    weight: f64,
    /// Whether the query has all words of the heading or of a keyword.
    has_complete_name: bool,
}

impl Candidate {
    fn new(indexed: &'static IndexedSection, query: &[QueryTerm]) -> Candidate {
        let mut name = indexed.heading.clone();
        let mut name_share = share_in_query(&indexed.heading, query);
        for keyword in &indexed.keywords {
            if share_in_query(keyword, query) >= 1.0 {
                name.extend(keyword.iter().cloned());
                name_share = 1.0;
            }
        }

        let text_len = f64::from(indexed.text.values().sum::<u32>());
        let half_saturation = 0.5 + text_len / TYPICAL_TEXT_LEN;
        let mut words = Vec::new();
        for word in query {
            let counts = indexed.text.iter();
            let count: f64 = counts
                .map(|(term, count)| word.similarity(term) * f64::from(*count))
                .sum();
            words.push(Presence {
                name: word.best_similarity(&name),
                document_title: word.best_similarity(&indexed.document_title),
                text: count / (count + half_saturation),
            });
        }

        let name_weight = 1.0 + COMPLETE_NAME_BONUS * name_share;
        let weight = name_weight * document_weight(indexed, query, name_share);
        Candidate {
            indexed,
            words,
            weight,
            has_complete_name: name_share >= 1.0,
        }
    }

    /// Returns the share of the query's words that the section has anywhere.
    fn coverage(&self) -> f64 {
        let found = self.words.iter().filter(|word| word.strength() > 0.0);
        found.count() as f64 / self.words.len() as f64
    }

    /// Returns whether the section has enough of the query's words. One word of an unknown message
    /// must select nothing.
    fn is_relevant(&self) -> bool {
        if self.indexed.is_destructive && !self.has_complete_name {
            return false;
        }
        if self.words.iter().any(|word| word.name > 0.0) {
            self.coverage() >= MIN_COVERAGE_WITH_NAME
        } else {
            self.coverage() >= MIN_COVERAGE_OF_TEXT
        }
    }

    /// Returns the score. `rarities` has the weight of each word of the query.
    fn score(&self, rarities: &[f64]) -> f64 {
        let words = self.words.iter().zip(rarities);
        let sum: f64 = words.map(|(word, rarity)| word.strength() * rarity).sum();
        sum * self.weight * self.coverage().sqrt()
    }

    fn to_match(&self) -> SectionMatch {
        let section = &self.indexed.section;
        SectionMatch {
            reference: reference_to(section, self.indexed.is_whole_document),
            document: section.document,
            title: section.title,
            is_named_by_query: !CATALOGS.contains(&section.document)
                && self.words.iter().all(|word| word.name >= 1.0),
        }
    }
}

/// Returns the weight of a section's kind of document. `name_share` is the share of the section's
/// heading, or of its best keyword, that the query has.
fn document_weight(indexed: &IndexedSection, query: &[QueryTerm], name_share: f64) -> f64 {
    let document = indexed.section.document;
    // The heading of an entry is a sentence, whose words also occur in unrelated queries.
    if CATALOGS.contains(&document) && name_share < 1.0 {
        return CATALOG_WEIGHT;
    }
    if SPECIALIZED_DOCUMENTS.contains(&document)
        && share_in_query(&indexed.document_name, query) <= 0.0
    {
        return SPECIALIZED_WEIGHT;
    }
    1.0
}

/// Returns the inverse document frequency of the query's word at `position`.
fn rarity(candidates: &[Candidate], position: usize) -> f64 {
    let containing = candidates
        .iter()
        .filter(|candidate| candidate.words[position].strength() > 0.0);
    (1.0 + candidates.len() as f64 / containing.count().max(1) as f64).ln()
}

/// Returns the sections that match `query` best, starting with the best one.
pub(crate) fn search(query: &str) -> Vec<SectionMatch> {
    let terms = significant_terms(query);
    if terms.is_empty() || terms.len() > MAX_QUERY_TERMS {
        return Vec::new();
    }
    let query: Vec<QueryTerm> = terms.iter().cloned().map(QueryTerm::new).collect();
    let candidates: Vec<Candidate> = INDEX
        .iter()
        .map(|indexed| Candidate::new(indexed, &query))
        .collect();
    let rarities: Vec<f64> = (0..query.len())
        .map(|position| rarity(&candidates, position))
        .collect();

    let mut ranked: Vec<(f64, &Candidate)> = candidates
        .iter()
        .filter(|candidate| candidate.is_relevant())
        .filter(|candidate| !SEARCH_INDEX.is_misleading(&candidate.to_match().reference, &terms))
        .map(|candidate| (candidate.score(&rarities), candidate))
        .collect();
    // The sort is stable, so sections with equal scores stay in reading order.
    ranked.sort_by(|(left, _), (right, _)| right.total_cmp(left));
    let best_score = ranked.first().map_or(0.0, |(score, _)| *score);
    ranked
        .iter()
        .take(MAX_MATCHES)
        .filter(|(score, _)| *score >= MIN_RELATIVE_SCORE * best_score)
        .map(|(_, candidate)| candidate.to_match())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn references(query: &str) -> Vec<String> {
        let matches = search(query).into_iter();
        matches.map(|section| section.reference).collect()
    }

    #[test]
    fn keywords_belong_to_existing_sections() {
        let all: Vec<String> = INDEX
            .iter()
            .map(|indexed| reference_to(&indexed.section, indexed.is_whole_document))
            .collect();
        for reference in SEARCH_INDEX
            .sections
            .keys()
            .chain(&SEARCH_INDEX.first_start_sections)
        {
            assert!(all.contains(reference), "{reference}");
        }
        for reference in DESTRUCTIVE_SECTIONS {
            assert!(all.iter().any(|known| known == reference), "{reference}");
        }
        for name in CATALOGS.iter().chain(&SPECIALIZED_DOCUMENTS) {
            assert!(manual::document(name).is_some(), "{name}");
        }
    }

    #[test]
    fn every_document_is_found_by_its_title() {
        for document in manual::documents() {
            let found = references(document.to_section().title);
            assert!(found.iter().any(|name| name == document.name), "{found:?}");
        }
    }

    #[test]
    fn section_for_one_platform_comes_first_only_if_the_query_names_the_platform() {
        assert_eq!(
            references("remove a server")[0],
            "guides/operations#remove-a-server"
        );
        assert_eq!(
            references("remove a server on k8s")[0],
            "guides/kubernetes#remove-a-server"
        );
    }

    #[test]
    fn destructive_procedure_is_listed_only_for_a_query_that_names_it() {
        for (incident, request, procedure) in [
            (
                "rebuild a server",
                "rebuild the cluster",
                "runbooks/disaster-recovery#rebuild-without-a-backup",
            ),
            (
                "pod crashes after its PVC was deleted",
                "delete the cluster on k8s",
                "guides/kubernetes#delete-the-cluster",
            ),
            (
                "reorg after failover",
                "L1 reorg",
                "runbooks/chain-halted#restart-after-an-l1-reorg",
            ),
            (
                "one sequencer lost its disk",
                "go back to a single sequencer",
                "guides/migrate-to-ha#roll-back-to-one-sequencer",
            ),
        ] {
            assert!(!references(incident).iter().any(|name| name == procedure));
            assert!(references(request).iter().any(|name| name == procedure));
        }
    }

    #[test]
    fn steps_are_part_of_their_procedure() {
        let document = Document {
            name: "sample",
            markdown: "# Cat\n## Fox\n### 1. Dog\nhen\n## Owl\n## Steps\n### 1. Ant\n",
        };
        let indexed = index_document(&document);
        let titles: Vec<_> = indexed.iter().map(|entry| entry.section.title).collect();
        assert_eq!(titles, ["Cat", "Fox", "Owl"]);
        assert!(indexed[0].text.contains_key("ant"));
        assert!(indexed[1].text.contains_key("hen"));
    }

    #[test]
    fn subsections_and_link_targets_are_not_part_of_the_text() {
        let document = Document {
            name: "sample",
            markdown: "# Cat\n[dog](owl.md)\n## Fox\nhen\n",
        };
        let indexed = index_document(&document);
        let terms: BTreeSet<&str> = indexed[0].text.keys().map(String::as_str).collect();
        assert_eq!(terms, BTreeSet::from(["cat", "dog"]));
    }
}
