//! The phrases and keywords by which `explain` finds a symptom, a guide or a section, parsed from
//! `search_index.toml`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde::Deserialize;

use super::manual::{self, LOG_MESSAGES};
use super::search_terms::search_terms;

pub(super) static SEARCH_INDEX: LazyLock<SearchIndex> = LazyLock::new(|| {
    toml::from_str(include_str!("search_index.toml")).expect("the embedded index is valid")
});

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SearchIndex {
    /// The keys are headings of docs/runbooks/log-messages.md. A symptom that is found only by its
    /// heading is left out.
    pub symptoms: BTreeMap<String, SymptomTerms>,
    pub topics: Vec<Topic>,
    /// The keywords of sections whose heading lacks the words that an operator may search for. The
    /// keys are references such as `guides/operations#add-a-server`.
    pub sections: BTreeMap<String, Vec<String>>,
    /// Groups of words that can represent each other in a search of the manual.
    pub synonyms: Vec<Vec<String>>,
    /// Words that a search of the manual ignores, in addition to the stop words of all searches.
    pub filler_words: Vec<String>,
    /// Words that show that a query is about bringing state back.
    recovery_words: Vec<String>,
    /// The references of the sections that start a new cluster.
    pub first_start_sections: Vec<String>,
}

impl SearchIndex {
    /// Returns whether the section `reference` starts a new cluster, although the terms of `query`
    /// ask to bring state back. A first start would replace the lost cluster at an old block.
    pub(super) fn is_misleading(&self, reference: &str, query: &BTreeSet<String>) -> bool {
        self.first_start_sections
            .iter()
            .any(|name| name == reference)
            && !search_terms(&self.recovery_words.join(" ")).is_disjoint(query)
    }
}

/// The terms that lead to one symptom, in addition to its heading.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct SymptomTerms {
    /// Other log messages with the same cause.
    pub phrases: Vec<String>,
    /// The phrases, possibly including the heading, that count only in a line without another one.
    pub general: Vec<String>,
    /// Text that marks a line with this symptom as one that a healthy cluster logs too.
    pub normal: Vec<String>,
    /// Words that an operator may search for. They are not matched against log lines.
    pub keywords: Vec<String>,
}

/// A task for which `explain` only names a guide.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Topic {
    pub task: String,
    /// A Markdown link, relative to docs/runbooks/.
    pub guide: String,
    pub keywords: Vec<String>,
}

impl Topic {
    /// Returns the name of the document to which `guide` links.
    pub(super) fn document(&self) -> Option<&'static str> {
        let target = self.guide.split(['(', ')']).nth(1)?;
        let section = manual::find(&manual::resolve_link(target, LOG_MESSAGES))?;
        Some(section.document)
    }
}

/// Returns the terms of the symptom with this heading, which may be empty.
pub(super) fn symptom_terms(heading: &str) -> &'static SymptomTerms {
    static NO_TERMS: LazyLock<SymptomTerms> = LazyLock::new(SymptomTerms::default);
    SEARCH_INDEX.symptoms.get(heading).unwrap_or(&NO_TERMS)
}
