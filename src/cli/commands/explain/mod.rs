//! The `explain` subcommand, which looks up an error code, a `gate` check, a log message or a
//! symptom.

mod lookup;
mod markdown_to_text;
mod text;

use anyhow::anyhow;

use self::lookup::{find_error_code, look_up, look_up_log};
use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::durable::read_input;
use crate::report::explain::Explanation;
use crate::report::symptoms;

/// The largest log that is read from standard input, in bytes.
const MAX_LOG_LEN: u64 = 256 << 20;

/// Explain an error code, a log message or a symptom
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init explain BOLT-017
  op-conductor-init explain gate first-leader
  op-conductor-init explain raft_bypassed
  op-conductor-init explain \"chain stalled\"
  op-conductor-init explain \"unsafe head mismatch\"
  journalctl -u op-conductor -n 200 | op-conductor-init explain -
  op-conductor-init explain --format json

The same entries are in these documents:
  docs/reference/error-codes.md
  docs/reference/gate-checks.md
  docs/runbooks/chain-halted.md
  docs/runbooks/log-messages.md

Exit status:
  0  an entry was found
  2  no entry matches")]
pub(crate) struct Options {
    /// Error code (BOLT-017), gate check (gate first-leader), problem id of `status`
    /// (no_leader), log message, or keywords (disk full). Use - to read a log from standard input
    /// [default: list all error codes]
    #[arg(value_name = "ID|WORDS")]
    words: Vec<String>,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let query = self.words.join(" ");
        let lookup = if query == "-" {
            let input = read_input("-".as_ref(), MAX_LOG_LEN).map_err(Failure::new)?;
            let log = String::from_utf8_lossy(&input);
            look_up_log(&log).ok_or_else(|| not_found(log.lines().last().unwrap_or_default()))?
        } else {
            look_up(query.trim()).ok_or_else(|| not_found(&query))?
        };
        self.format.print(|| text::render(&lookup), || &lookup)?;
        Ok(Verdict::Passed)
    }
}

/// Parses a flag value that must be an error code, and returns its catalog entry.
pub(crate) fn parse_error_code(code: &str) -> Result<&'static Explanation, String> {
    find_error_code(code).ok_or_else(|| {
        "unknown error code (run `op-conductor-init explain` to list all codes)".to_owned()
    })
}

/// Returns the failure for a query without results. The hint suggests the most similar known
/// message.
fn not_found(query: &str) -> Failure {
    let hint = match symptoms::nearest(query) {
        Some(phrase) => format!(
            "for the most similar known message, run `op-conductor-init explain {phrase:?}`"
        ),
        None => "run `op-conductor-init status` to diagnose a running cluster, or \
                 `op-conductor-init verify DIR` to check a server's state"
            .to_owned(),
    };
    Failure::new(anyhow!("no explanation found for {query:?}")).hint(hint)
}
