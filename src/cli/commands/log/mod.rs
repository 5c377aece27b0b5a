//! `log`: the entries of one server, running or not.

mod completeness;
mod cut;
mod diff;
pub(crate) mod entry_text;
mod export;
mod import;
mod list;
mod search;
mod stats;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::anyhow;
use clap::{Args, Subcommand, ValueEnum};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use crate::cli::failure::{Failure, LOOK_AT_FILE, Verdict};
use crate::cli::render::output::notice;
use crate::raft::{Index, LogType};
use crate::state::dir::LOG_FILE;
use crate::state::entries::{
    Entries, Filter, Span, WantedBlock, {self},
};
use crate::state::{Servers, read_committed};

const HELP: &str = "\
Examples:
  Show the last 20 entries:
    op-conductor-init log ./raft-state/sequencer-1 '~20'

  Show the blocks of the last 10 minutes, as one JSON object per line:
    op-conductor-init log --state-dir ./raft-state/sequencer-1 \\
      --type command --since 10m --format json

  Find block 1234567:
    op-conductor-init log search --state-dir ./raft-state/sequencer-1 \\
      --block 1234567

  Compare the logs of two servers:
    op-conductor-init log diff ./raft-state/sequencer-1 ./raft-state/sequencer-2

You can read the log of a running server, because reading takes no lock and
changes no files. Only `log cut` requires a stopped server.

Exit status:
  0  success
  1  `log search` found nothing, or `log diff` found a difference
  2  the log is missing or corrupt, invalid usage, or an I/O error";

/// List, search, compare, export, import or cut a server's Raft log
#[derive(Debug, Args)]
#[command(after_help = HELP, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    verb: Option<LogVerb>,
    #[command(flatten)]
    list: list::ListOptions,
}

#[derive(Debug, Subcommand)]
enum LogVerb {
    Search(search::Options),
    Diff(diff::Options),
    Stats(stats::Options),
    Export(export::Options),
    Import(import::Options),
    Cut(cut::Options),
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        match &self.verb {
            None => self.list.run(),
            Some(LogVerb::Search(search)) => search.run(),
            Some(LogVerb::Diff(diff)) => diff.run(),
            Some(LogVerb::Stats(stats)) => stats.run(),
            Some(LogVerb::Export(export)) => export.run(),
            Some(LogVerb::Import(import)) => import.run(),
            Some(LogVerb::Cut(cut)) => cut.run(),
        }
    }
}

/// Conditions that entries are chosen by.
#[derive(Debug, Args)]
struct FilterOptions {
    /// Select entries of this type. Can be repeated
    #[arg(long = "type", value_name = "TYPE", value_enum, value_delimiter = ',')]
    kinds: Vec<Kind>,

    /// Select entries of this term, or of a range of terms such as 3..7
    #[arg(long, value_name = "TERM")]
    term: Option<Span>,

    /// Select entries by block number, by a range of numbers such as 10..20, or by block hash or
    /// hash prefix
    #[arg(long, value_name = "BLOCK")]
    block: Option<WantedBlock>,

    /// Select entries appended since this time, such as 2026-11-23T03:00:00Z, or 10m for 10
    /// minutes ago
    #[arg(long, value_name = "TIME", value_parser = since)]
    since: Option<Timestamp>,
}

/// Types that an entry can have today.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// An unsafe block payload
    Command,
    /// An empty entry that a newly elected leader writes
    Noop,
    /// An entry that Raft uses to wait until all earlier entries are applied
    Barrier,
    /// A list of the cluster's members
    Configuration,
}

impl FilterOptions {
    /// The conditions, for the log of `entries`.
    fn filter(&self, entries: &Entries) -> Result<Filter, Failure> {
        let block = match self.block.clone() {
            Some(WantedBlock::Either(number, digits)) => {
                let has_number = entries.find_block(number).map_err(failure)?.is_some();
                let is_number = has_number && !has_hash(entries, &digits)?;
                if is_number {
                    notice(format_args!(
                        "note: {number:#x} is treated as block number {number}. To search for a hash prefix instead, append two dots (..) to the value"
                    ));
                }
                Some(WantedBlock::Either(number, digits).decided(is_number))
            }
            block => block,
        };
        let kind = |kind: &Kind| match kind {
            Kind::Command => LogType::Command,
            Kind::Noop => LogType::Noop,
            Kind::Barrier => LogType::Barrier,
            Kind::Configuration => LogType::Configuration,
        };
        let (kinds, terms) = (self.kinds.iter().map(kind).collect(), self.term.clone());
        Ok(Filter {
            kinds,
            terms,
            block,
            since: self.since,
        })
    }
}

/// Whether the hash of a block in this log begins with `digits`.
fn has_hash(entries: &Entries, digits: &str) -> Result<bool, Failure> {
    let filter = Filter {
        block: Some(WantedBlock::Hash(digits.to_owned())),
        ..Filter::default()
    };
    let mut entries = Entries::open_file(entries.path(), Index(0)).map_err(failure)?;
    while let Some(log) = entries.next_log().map_err(failure)? {
        if filter.wants(&log) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A time, or how long ago.
fn since(text: &str) -> Result<Timestamp, String> {
    if let Ok(time) = text.parse() {
        return Ok(time);
    }
    // As the table of `log` has it, in UTC.
    let utc = text.strip_suffix(" UTC").unwrap_or(text);
    if let Some(time) = utc
        .parse()
        .ok()
        .and_then(|time: DateTime| time.to_zoned(TimeZone::UTC).ok())
    {
        return Ok(time.timestamp());
    }
    // Seconds since 1970, as a block has them: so many digits are no span of time.
    if let Some(time) = text
        .parse()
        .ok()
        .filter(|_| text.len() == 10)
        .and_then(|it| Timestamp::from_second(it).ok())
    {
        return Ok(time);
    }
    // "10 minutes ago" is negative.
    let ago: Option<SignedDuration> = text.parse().ok();
    let ago = ago
        .map(|ago| {
            if text.ends_with("ago") {
                ago.abs()
            } else {
                ago
            }
        })
        .filter(|ago| !ago.is_negative());
    let time = ago.and_then(|ago| Timestamp::now().checked_sub(ago).ok());
    time.ok_or_else(|| {
        "expected a time such as 2026-11-23T03:00:00Z, or a duration such as 10m or 2h".to_owned()
    })
}

/// Opens the log of one server.
fn open(flag: &str, directory: &Path, from: Index) -> Result<Entries, Failure> {
    one_server(flag, directory)?;
    if from == Index(0) && has_damaged_meta(&directory.join(LOG_FILE)) {
        notice(format_args!(
            "note: the latest entries of {} may be missing, because one of the two meta pages of {LOG_FILE} is corrupt. Run `verify` for details",
            directory.display()
        ));
    }
    Entries::open(directory, from).map_err(failure)
}

/// Whether one of the two metas can't be read, so that the other one may lead to an older state. A
/// running server may be writing it.
fn has_damaged_meta(path: &Path) -> bool {
    let is_damaged = || {
        read_committed(path, |file| {
            Ok(file.metas().slots.iter().any(Result::is_err))
        })
        .unwrap_or(false)
    };
    is_damaged() && {
        std::thread::sleep(Duration::from_millis(50));
        is_damaged()
    }
}

/// Ensures that a directory is one server's.
pub(crate) fn one_server(flag: &str, directory: &Path) -> Result<(), Failure> {
    let servers = Servers::find(directory).map_err(|error| Failure::unable(error).at(flag))?;
    if servers.is_one() {
        return Ok(());
    }
    let names: Vec<String> = servers
        .dirs()
        .iter()
        .map(|dir| dir.path().display().to_string())
        .collect();
    let (what, hint) = match names.as_slice() {
        [only] => (
            "is the parent of a server directory".to_owned(),
            format!("pass the server's directory, {only}"),
        ),
        names => (
            format!("contains {} servers", names.len()),
            format!("pass the directory of one server: {}", names.join(", ")),
        ),
    };
    let error = anyhow!("{flag}: {} {what}", directory.display());
    Err(Failure::unable(error).hint(hint))
}

fn failure(error: entries::Error) -> Failure {
    let damaged = matches!(
        error,
        entries::Error::Bolt { .. } | entries::Error::Entry { .. }
    );
    Failure::unable(error).with_hint(damaged.then_some(LOOK_AT_FILE))
}

/// The directory that all of these need.
#[derive(Debug, Args)]
struct StateDirOption {
    /// Directory of one server (<storage dir>/<server id>)
    // An option, because the verbs below `log` have one of their own.
    #[arg(long, value_name = "DIR", required = true)]
    state_dir: Option<PathBuf>,
}

impl StateDirOption {
    fn path(&self) -> Result<&Path, Failure> {
        self.state_dir
            .as_deref()
            .ok_or_else(|| Failure::unable(anyhow!("--state-dir is required")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_one_or_how_long_ago() {
        assert_eq!(
            since("2026-11-23T03:00:00Z"),
            Ok("2026-11-23T03:00:00Z".parse().unwrap())
        );
        for same in [
            "2026-11-23 03:00:00",
            "2026-11-23 03:00:00 UTC",
            "2026-11-23T04:00:00+01:00",
            "1795402800",
        ] {
            assert_eq!(since(same), since("2026-11-23T03:00:00Z"), "{same}");
        }
        let ago = Timestamp::now()
            .duration_since(since("10m").unwrap())
            .as_secs();
        assert!((590..660).contains(&ago), "{ago} s");
        for bad in ["", "10", "-10m", "yesterday"] {
            assert!(since(bad).is_err(), "{bad:?}");
        }
    }
}
