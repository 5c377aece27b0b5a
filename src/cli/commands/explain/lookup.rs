//! Finds the catalog entries and the sections of the manual that match a query, and the entries
//! that occur in a log.

use super::release_changes;
use super::unknown_name::{find_code_like_word, is_manual_reference};
use crate::payload::ReleaseChanges;
use crate::report::explain::{Explanation, all, find, find_check, titled};
use crate::report::log_scan::{self, LogScan};
use crate::report::manual::{self, Section};
use crate::report::manual_search::{self, SectionMatch};
use crate::report::output_ids::{find_json_values, find_reasons};
use crate::report::status_terms;
use crate::report::symptoms::{self, Symptom};

/// A search with more results than this prints only their titles.
const MAX_FULL_RESULTS: usize = 2;

/// The names of `gate` checks that an operator is more likely to type in an incident. These checks
/// are found as `gate NAME`.
const INCIDENT_WORDS: [&str; 9] = [
    "behind",
    "crash",
    "follower",
    "membership",
    "pause",
    "proxy",
    "quorum",
    "unhealthy",
    "vote",
];

/// The result of a lookup, which is also the JSON output.
#[derive(serde::Serialize)]
#[serde(untagged)]
pub(super) enum Lookup {
    Finding(&'static Explanation),
    Check {
        #[serde(flatten)]
        check: &'static Explanation,
        /// Entries whose keyword is also the name of the check, such as "upgrade".
        #[serde(skip)]
        related: Vec<&'static Symptom>,
        /// The sections that the name finds as an ordinary word.
        #[serde(skip)]
        sections: Vec<SectionMatch>,
    },
    /// Findings that are printed in full.
    Findings {
        findings: Vec<&'static Explanation>,
    },
    /// Findings that are printed as a table.
    FindingList {
        findings: Vec<&'static Explanation>,
    },
    /// Symptoms that are printed in full.
    Symptoms {
        symptoms: Vec<&'static Symptom>,
    },
    /// Symptoms of which only the titles are printed.
    SymptomList {
        symptoms: Vec<&'static Symptom>,
    },
    /// A document of the manual, or one of its sections.
    Document {
        document: Section,
        /// The entries that the same words find. Only the JSON output has them.
        symptoms: Vec<&'static Symptom>,
    },
    /// Sections of the manual, of which only the references and titles are printed.
    Sections {
        /// The entries that are printed above the list, without their procedures.
        symptoms: Vec<&'static Symptom>,
        sections: Vec<SectionMatch>,
    },
    /// The documents of the manual, of which only the names and titles are printed.
    Manual {
        documents: Vec<Section>,
    },
    /// The changes between two releases of op-conductor.
    ReleaseChanges {
        release_changes: ReleaseChanges,
        /// Always empty. Every result of a search has this key in the JSON output.
        symptoms: Vec<&'static Symptom>,
    },
    /// The entries for the lines of a log, in the order of the scan.
    Log {
        symptoms: Vec<&'static Symptom>,
        #[serde(rename = "occurrences", serialize_with = "serialize_occurrences")]
        scan: LogScan,
    },
}

impl From<ReleaseChanges> for Lookup {
    fn from(release_changes: ReleaseChanges) -> Lookup {
        Lookup::ReleaseChanges {
            release_changes,
            symptoms: Vec::new(),
        }
    }
}

/// The lines of a log that have one cause, in the JSON output.
#[derive(serde::Serialize)]
struct OccurrenceJson {
    title: &'static str,
    line_count: usize,
    last_line: usize,
    normal: bool,
}

fn serialize_occurrences<S: serde::Serializer>(
    scan: &LogScan,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(scan.occurrences.iter().map(|occurrence| OccurrenceJson {
        title: occurrence.symptom.title(),
        line_count: occurrence.line_count,
        last_line: occurrence.last_line,
        normal: occurrence.is_normal,
    }))
}

/// Looks up a query, trying the most exact kinds of match first.
pub(super) fn look_up(query: &str) -> Option<Lookup> {
    if query.is_empty() {
        return Some(Lookup::FindingList {
            findings: all().iter().collect(),
        });
    }
    if query.eq_ignore_ascii_case("manual") {
        let documents = manual::documents().map(manual::Document::to_section);
        return Some(Lookup::Manual {
            documents: documents.collect(),
        });
    }
    if let Some(document) = manual::find(query) {
        return Some(document_result(document, query));
    }
    if let Some(check) = find_named_check(query) {
        return Some(Lookup::Check {
            check,
            related: symptoms::with_keyword(query),
            sections: sections_for_check_name(query),
        });
    }
    if let Some(finding) = find_error_code(query) {
        return Some(Lookup::Finding(finding));
    }
    if let Some(term) = status_terms::find(query) {
        // "halted" and "split brain" are also symptoms, which say more than the state.
        let mut symptoms = symptoms::with_keyword(query);
        let is_problem_id = term.title().starts_with(char::is_lowercase);
        if is_problem_id || symptoms.is_empty() {
            symptoms = vec![term];
        }
        symptoms.extend(find_reasons(query));
        return Some(Lookup::Symptoms { symptoms });
    }
    if let Some(reasons) = full_results(find_reasons(query)) {
        return Some(reasons);
    }
    let findings = mentioned_error_codes(query);
    match findings[..] {
        [] => {}
        [finding] => return Some(Lookup::Finding(finding)),
        _ => return Some(Lookup::Findings { findings }),
    }
    if is_manual_reference(query) {
        return None;
    }
    let symptoms = symptoms::with_phrase_in(query);
    if !symptoms.is_empty() {
        return Some(Lookup::Symptoms { symptoms });
    }
    if find_code_like_word(query).is_some() {
        return None;
    }
    if let Some(changes) = release_changes::look_up_question(query) {
        return Some(Lookup::from(changes));
    }
    if let Some(procedure) = symptoms::find_procedure(query) {
        return Some(document_result(procedure, query));
    }
    // An id that is an ordinary word, such as "salvage", is more likely meant as a keyword.
    let json_values = find_json_values(query);
    if query.contains('_') && !json_values.is_empty() {
        return full_results(json_values);
    }
    look_up_words(query, json_values)
}

/// Looks up a query that is neither an id nor a known message. `json_values` has the values of the
/// JSON output that are spelled like the query.
fn look_up_words(query: &str, json_values: Vec<&'static Symptom>) -> Option<Lookup> {
    let keyword_entries = symptoms::with_keyword(query);
    if keyword_entries.iter().any(|entry| !entry.is_topic()) {
        return search_results(keyword_entries);
    }

    // A section that shares words with an unknown message or a URL does not explain it.
    let has_url = query.contains("://") || query.contains('@');
    if log_scan::is_log_message(query) || has_url {
        return look_up_fragment(query)
            .or_else(|| search_results(symptoms::with_keyword_in(query)));
    }

    let sections = manual_search::search(query);
    if !keyword_entries.is_empty() {
        return Some(Lookup::Sections {
            symptoms: keyword_entries,
            sections,
        });
    }
    if sections.iter().any(|section| section.is_named_by_query) && !is_quotation(query) {
        return Some(Lookup::Sections {
            symptoms: json_values,
            sections,
        });
    }
    look_up_fragment(query)
        .or_else(|| full_results(json_values))
        .or_else(|| partial_results(query, sections))
}

/// Returns whether `query` is the title of a finding, or several words that only one known message
/// has, such as "was INVALID".
fn is_quotation(query: &str) -> bool {
    all().iter().any(|finding| finding.title == query)
        || (query.contains(' ') && symptoms::with_fragment(query).len() == 1)
}

/// Looks up a part of a log message, or of the title of a finding.
fn look_up_fragment(query: &str) -> Option<Lookup> {
    search_results(symptoms::with_fragment(query)).or_else(|| look_up_title(query))
}

/// Wraps the sections for a query that no heading has completely.
///
/// A keyword in a longer query can have another meaning, as "fork" has in "hard fork". Its symptom
/// is therefore printed only if it is also the best match for the whole query.
fn partial_results(query: &str, sections: Vec<SectionMatch>) -> Option<Lookup> {
    let best = sections.first()?;
    let mut symptoms = symptoms::with_keyword_in(query);
    symptoms.retain(|entry| entry.is_topic() || entry.title() == best.title);
    Some(Lookup::Sections { symptoms, sections })
}

/// Wraps entries that are all shown in full.
fn full_results(symptoms: Vec<&'static Symptom>) -> Option<Lookup> {
    (!symptoms.is_empty()).then_some(Lookup::Symptoms { symptoms })
}

/// Returns the `gate` check for a query such as `gate quorum` or `first-leader`.
fn find_named_check(query: &str) -> Option<&'static Explanation> {
    match query.strip_prefix("gate ") {
        Some(name) => find_check(name),
        None => find_check(query).filter(|check| !INCIDENT_WORDS.contains(&check.id)),
    }
}

/// Returns the sections for the name of a check that is also an ordinary word, such as "snapshot".
fn sections_for_check_name(query: &str) -> Vec<SectionMatch> {
    if query.contains([' ', '-']) {
        return Vec::new();
    }
    manual_search::search(query)
}

fn document_result(document: Section, query: &str) -> Lookup {
    Lookup::Document {
        document,
        symptoms: symptoms::with_keyword_in(query),
    }
}

/// Returns every symptom that occurs in a log, once each, or `None` if there is none.
pub(super) fn look_up_log(log: &str) -> Option<Lookup> {
    let scan = log_scan::scan(log);
    if scan.occurrences.is_empty() {
        // A single line may be a part of a message.
        if scan.line_count == 1 {
            return search_results(symptoms::with_fragment(log));
        }
        return None;
    }
    let symptoms = distinct(scan.occurrences.iter().map(|occurrence| occurrence.symptom));
    Some(Lookup::Log { symptoms, scan })
}

/// Returns the catalog entry for an error code. Punctuation that was copied with the code is
/// ignored.
pub(super) fn find_error_code(code: &str) -> Option<&'static Explanation> {
    find(code.trim_matches(|character: char| !character.is_ascii_alphanumeric()))
}

/// Returns the catalog entries for all error codes that `text` mentions.
fn mentioned_error_codes(text: &str) -> Vec<&'static Explanation> {
    distinct(
        text.split(|character: char| !character.is_ascii_alphanumeric() && character != '-')
            .filter_map(find),
    )
}

/// Wraps the symptoms that a search found. A few are shown in full, and more as a list of titles.
fn search_results(symptoms: Vec<&'static Symptom>) -> Option<Lookup> {
    match symptoms.len() {
        0 => None,
        1..=MAX_FULL_RESULTS => Some(Lookup::Symptoms { symptoms }),
        _ => Some(Lookup::SymptomList { symptoms }),
    }
}

/// Returns the findings whose title contains `query`.
fn look_up_title(query: &str) -> Option<Lookup> {
    let findings = titled(query);
    match findings[..] {
        [] => None,
        [finding] => Some(Lookup::Finding(finding)),
        _ => Some(Lookup::FindingList { findings }),
    }
}

/// Removes duplicates and keeps the order.
pub(super) fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut unique = Vec::new();
    for item in items {
        if !unique.contains(&item) {
            unique.push(item);
        }
    }
    unique
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mentioned_ids(text: &str) -> Vec<&'static str> {
        mentioned_error_codes(text)
            .into_iter()
            .map(|finding| finding.id)
            .collect()
    }

    #[test]
    fn error_codes_are_extracted_from_pasted_output() {
        assert_eq!(mentioned_ids("See explain PAY-002."), ["PAY-002"]);
        assert_eq!(
            mentioned_ids("RECOVER-001, recover-002,RECOVER-001"),
            ["RECOVER-001", "RECOVER-002"]
        );
        assert_eq!(mentioned_ids("unsafe head mismatch"), [""; 0]);
    }
}
