//! The `explain` subcommand, which looks up an error code, a `gate` check, a log message, a
//! symptom, a document of the manual, or the changes between two releases of op-conductor.

mod command_reference;
mod lookup;
mod markdown_to_text;
mod release_changes;
mod text;
mod unknown_name;

use anyhow::anyhow;

use self::command_reference::CommandReference;
use self::lookup::{Lookup, find_error_code, look_up, look_up_log};
use self::unknown_name::{find_code_like_word, is_manual_reference};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::Format;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output::{print_json, print_paged};
use crate::durable::read_input;
use crate::report::explain::Explanation;
use crate::report::{manual, manual_search, symptoms};

/// The largest log that is read from standard input, in bytes.
const MAX_LOG_LEN: u64 = 256 << 20;

const DIAGNOSE_HINT: &str = "run `op-conductor-init status` to diagnose a running cluster, \
                             `op-conductor-init verify DIR` to check a server's state, or \
                             `op-conductor-init explain manual` to list the guides";

/// Explain an error code, a log message, a symptom or an upgrade
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init explain BOLT-017
  op-conductor-init explain \"chain stalled\"
  op-conductor-init explain \"unsafe head mismatch\"
  op-conductor-init explain encrypt backups
  op-conductor-init explain v0.9.4..v0.9.9
  journalctl -u op-conductor -n 2000 | op-conductor-init explain -
  op-conductor-init explain runbooks/replace-server
  op-conductor-init explain manual

`explain manual` lists the guides, runbooks and reference documents, which are
part of this program. Words that are not a known message are searched for in
these documents, and the best matches are listed. For a log, the most severe
problem is explained first, and messages that a healthy cluster logs too are
only counted. FROM..TO lists what changes between two releases of op-conductor.

Exit status:
  0  an entry or a section was found
  2  nothing matches, or the error code, document, section or release is unknown")]
pub(crate) struct Options {
    /// Error code, log message, keywords or document. Examples are BOLT-017, disk full,
    /// runbooks/chain-halted, a state or an id in the output (degraded, quorum_lost), an alert
    /// (OpConductorChainHalted), a gate check (gate first-leader) and two releases
    /// (v0.9.4..v0.9.9). Use - to read a log from standard input [default: list all error codes]
    #[allow(clippy::doc_markdown, reason = "this comment is help text")]
    #[arg(value_name = "ID|WORDS")]
    words: Vec<String>,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    /// Prints the entry for the query. `definition` returns the documented command line.
    pub(crate) fn run(&self, definition: fn() -> clap::Command) -> Result<Verdict, Failure> {
        let query = self.words.join(" ");
        if let Some(reference) = CommandReference::find(query.trim(), definition) {
            match self.format.get() {
                Format::Text => print_paged(&reference.text)?,
                Format::Json => print_json(&Lookup::Document {
                    document: reference.into_section(),
                    symptoms: Vec::new(),
                })?,
            }
            return Ok(Verdict::Passed);
        }

        let lookup = if query == "-" {
            let input = read_input("-".as_ref(), MAX_LOG_LEN).map_err(Failure::new)?;
            // No line is quoted, because a log can contain secrets.
            look_up_log(&String::from_utf8_lossy(&input)).ok_or_else(|| {
                Failure::new(anyhow!("the log has no known message")).hint(DIAGNOSE_HINT)
            })?
        } else if let Some(changes) = release_changes::look_up_range(query.trim()) {
            Lookup::from(changes?)
        } else {
            look_up(query.trim()).ok_or_else(|| not_found(query.trim()))?
        };
        match self.format.get() {
            Format::Text => print_paged(&text::render(&lookup))?,
            Format::Json => print_json(&lookup)?,
        }
        Ok(Verdict::Passed)
    }
}

/// Parses a flag value that must be an error code, and returns its catalog entry.
pub(crate) fn parse_error_code(code: &str) -> Result<&'static Explanation, String> {
    find_error_code(code).ok_or_else(|| {
        "unknown error code (run `op-conductor-init explain` to list all codes)".to_owned()
    })
}

/// Returns the failure for a query without results.
fn not_found(query: &str) -> Failure {
    if is_manual_reference(query) {
        return unknown_reference(query);
    }
    if let Some(code) = find_code_like_word(query) {
        return Failure::new(anyhow!("this release has no error code {code}")).hint(
            "run `op-conductor-init explain` to list all codes. If a later release has printed the \
             code, run `explain` with that release",
        );
    }
    let hint = match symptoms::nearest(query) {
        Some(phrase) => format!(
            "for the most similar known message, run `op-conductor-init explain {phrase:?}`"
        ),
        None => DIAGNOSE_HINT.to_owned(),
    };
    Failure::new(anyhow!("no explanation found for {query:?}")).hint(hint)
}

/// Returns the failure for the name of a document or a section that the manual does not have.
fn unknown_reference(reference: &str) -> Failure {
    let path = reference
        .split_once('#')
        .map_or(reference, |(path, _)| path);
    let (kind, mut hint) = match manual::find(path) {
        Some(section) => (
            "section",
            format!(
                "run `op-conductor-init explain {}` to read the whole document",
                section.document
            ),
        ),
        None => (
            "document",
            "run `op-conductor-init explain manual` to list the documents".to_owned(),
        ),
    };
    let last_name = reference.rsplit(['/', '#']).next().unwrap_or(reference);
    let matches = manual_search::search(&last_name.trim_end_matches(".md").replace('-', " "));
    if !matches.is_empty() {
        let references: Vec<&str> = matches.iter().map(|found| &*found.reference).collect();
        hint += &format!(". Related sections: {}", references.join(", "));
    }
    Failure::new(anyhow!("the manual has no {kind} {reference:?}")).hint(hint)
}
