//! `explain`: looks up an error code, a `gate` check, a log message or a symptom.

mod text;

use anyhow::anyhow;

use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::durable::read_given;
use crate::report::explain::{Explanation, all, find, find_check, titled};
use crate::report::symptoms::{
    Symptom, {self},
};

/// The largest log that is read from standard input, in bytes.
const MAX_LOG_LEN: u64 = 256 << 20;
/// A search with more results than this prints only their titles.
const MAX_FULL_RESULTS: usize = 2;

/// Explain an error code, a log message or a symptom
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init explain BOLT-017
  op-conductor-init explain first-leader
  op-conductor-init explain \"chain stalled\"
  op-conductor-init explain \"unsafe head mismatch\"
  journalctl -u op-conductor -n 200 | op-conductor-init explain -
  op-conductor-init explain --format json

The same entries are in these documents:
  docs/reference/error-codes.md
  docs/reference/gate-checks.md
  docs/runbooks/log-messages.md

Exit status:
  0  an entry was found
  2  no entry matches")]
pub(crate) struct Options {
    /// Error code (BOLT-017), name of a gate check (first-leader), log message, or keywords (disk
    /// full). Use - to read a log from standard input [default: list all error codes]
    #[arg(value_name = "ID|WORDS")]
    words: Vec<String>,

    #[command(flatten)]
    format: FormatOption,
}

/// Returns the catalog entry for an error code. Punctuation that was copied with the code is
/// ignored.
pub(crate) fn known(id: &str) -> Result<&'static Explanation, String> {
    let id = id.trim_matches(|character: char| !character.is_ascii_alphanumeric());
    find(id).ok_or_else(|| {
        "unknown error code (run `op-conductor-init explain` to list all codes)".to_owned()
    })
}

/// Returns the catalog entries for all error codes that `text` mentions.
fn ids_in(text: &str) -> Vec<&'static Explanation> {
    distinct(
        text.split(|character: char| !character.is_ascii_alphanumeric() && character != '-')
            .filter_map(find),
    )
}

/// Removes duplicates and keeps the order.
fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut unique = Vec::new();
    for item in items {
        if !unique.contains(&item) {
            unique.push(item);
        }
    }
    unique
}

/// The result of a lookup, which is also the JSON output.
#[derive(serde::Serialize)]
#[serde(untagged)]
enum Lookup {
    Finding(&'static Explanation),
    Check {
        #[serde(flatten)]
        check: &'static Explanation,
        /// Entries whose keyword is also the name of the check, such as "upgrade".
        #[serde(skip)]
        related: Vec<&'static Symptom>,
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
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let query = self.words.join(" ");
        let lookup = if query == "-" {
            let log = read_given("-".as_ref(), MAX_LOG_LEN).map_err(Failure::unable)?;
            look_up_log(&String::from_utf8_lossy(&log))?
        } else {
            look_up(query.trim()).ok_or_else(|| not_found(&query))?
        };
        self.format.print(|| text::lookup(&lookup), || &lookup)?;
        Ok(Verdict::Fine)
    }
}

/// Looks up a query, trying the most exact kinds of match first.
fn look_up(query: &str) -> Option<Lookup> {
    if query.is_empty() {
        return Some(Lookup::FindingList {
            findings: all().iter().collect(),
        });
    }
    if let Some(check) = find_check(query) {
        return Some(Lookup::Check {
            check,
            related: symptoms::with_keyword(query),
        });
    }
    if let Ok(finding) = known(query) {
        return Some(Lookup::Finding(finding));
    }
    let findings = ids_in(query);
    match findings[..] {
        [] => {}
        [finding] => return Some(Lookup::Finding(finding)),
        _ => return Some(Lookup::Findings { findings }),
    }
    let symptoms = symptoms::with_phrase_in(query);
    if !symptoms.is_empty() {
        return Some(Lookup::Symptoms { symptoms });
    }
    search_results(symptoms::with_keyword(query))
        .or_else(|| search_results(symptoms::with_fragment(query)))
        .or_else(|| look_up_title(query))
        .or_else(|| search_results(symptoms::with_keyword_in(query)))
}

fn search_results(symptoms: Vec<&'static Symptom>) -> Option<Lookup> {
    match symptoms.len() {
        0 => None,
        1..=MAX_FULL_RESULTS => Some(Lookup::Symptoms { symptoms }),
        _ => Some(Lookup::SymptomList { symptoms }),
    }
}

fn look_up_title(query: &str) -> Option<Lookup> {
    let findings = titled(query);
    match findings[..] {
        [] => None,
        [finding] => Some(Lookup::Finding(finding)),
        _ => Some(Lookup::FindingList { findings }),
    }
}

/// Returns every symptom that occurs in a log, once each.
fn look_up_log(log: &str) -> Result<Lookup, Failure> {
    let symptoms = distinct(log.lines().flat_map(symptoms::in_line));
    if symptoms.is_empty() {
        return Err(not_found(log.lines().last().unwrap_or_default()));
    }
    Ok(Lookup::Symptoms { symptoms })
}

fn not_found(query: &str) -> Failure {
    let hint = match symptoms::nearest(query) {
        Some(phrase) => format!("for the most similar known message, run `op-conductor-init explain {phrase:?}`"),
        None => "run `op-conductor-init status` to diagnose a running cluster, or `op-conductor-init verify DIR` to \
                 check a server's state"
            .to_owned(),
    };
    Failure::unable(anyhow!("no explanation found for {query:?}")).hint(hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(text: &str) -> Vec<&'static str> {
        ids_in(text).into_iter().map(|finding| finding.id).collect()
    }

    #[test]
    fn what_an_answer_says_of_ids_is_taken_back() {
        assert_eq!(ids("See explain PAY-002."), ["PAY-002"]);
        assert_eq!(
            ids("RECOVER-001, recover-002,RECOVER-001"),
            ["RECOVER-001", "RECOVER-002"]
        );
        assert_eq!(ids("unsafe head mismatch"), [""; 0]);
    }
}
