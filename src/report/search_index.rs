//! The phrases and keywords by which `explain` finds a symptom or a guide, parsed from
//! `search_index.toml`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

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

/// Returns the terms of the symptom with this heading, which may be empty.
pub(super) fn symptom_terms(heading: &str) -> &'static SymptomTerms {
    static NO_TERMS: LazyLock<SymptomTerms> = LazyLock::new(SymptomTerms::default);
    SEARCH_INDEX.symptoms.get(heading).unwrap_or(&NO_TERMS)
}
