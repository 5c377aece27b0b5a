//! The flags of `log` and `log search` that select entries by type, term, block or time.

use clap::{Args, ValueEnum};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::open::read_failure;
use crate::cli::failure::Failure;
use crate::cli::render::output::notice;
use crate::raft::LogType;
use crate::state::entries::{Entries, Filter, Span, WantedBlock};

/// The message for a selection that contains no entry.
pub(super) const NO_MATCH_MESSAGE: &str = "no matching entries found";
/// The length of a Unix time in seconds, for any date from 2001 to 2286.
const UNIX_TIME_LEN: usize = 10;

/// The flags that select entries.
#[derive(Debug, Args)]
pub(super) struct FilterOptions {
    /// Select entries of this type. Can be repeated
    #[arg(long = "type", value_name = "TYPE", value_enum, value_delimiter = ',')]
    kinds: Vec<EntryType>,

    /// Select entries of this term, or of a range of terms such as 3..7
    #[arg(long, value_name = "TERM")]
    term: Option<Span>,

    /// Select entries by block number, by a range of numbers such as 10..20, or by block hash or
    /// hash prefix
    ///
    /// A hexadecimal number such as 0x65 is a block number, unless a block hash in the log starts
    /// with those digits.
    #[arg(long, value_name = "BLOCK")]
    block: Option<WantedBlock>,

    /// Select entries appended since this time, such as 2026-11-23T03:00:00Z, or 10m for 10
    /// minutes ago
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Timestamp>,
}

/// The entry types that current versions of Raft write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum EntryType {
    /// An unsafe block payload
    Command,
    /// An empty entry that a newly elected leader writes
    Noop,
    /// An entry that Raft uses to wait until all earlier entries are applied
    Barrier,
    /// A list of the cluster's members. Tables show it as `config`, which is also accepted
    #[value(alias = "config")]
    Configuration,
}

impl From<EntryType> for LogType {
    fn from(entry_type: EntryType) -> LogType {
        match entry_type {
            EntryType::Command => LogType::Command,
            EntryType::Noop => LogType::Noop,
            EntryType::Barrier => LogType::Barrier,
            EntryType::Configuration => LogType::Configuration,
        }
    }
}

impl FilterOptions {
    /// Builds the filter for the log that `entries` reads.
    pub(super) fn to_filter(&self, entries: &Entries) -> Result<Filter, Failure> {
        Ok(Filter {
            kinds: self.kinds.iter().copied().map(LogType::from).collect(),
            terms: self.term.clone(),
            block: self.resolve_block(entries)?,
            since: self.since,
        })
    }

    /// Returns the value of `--block`.
    pub(super) fn block(&self) -> Option<&WantedBlock> {
        self.block.as_ref()
    }

    /// Returns the block number if the only condition is a single block number.
    pub(super) fn sole_block_number(&self) -> Option<u64> {
        if !self.kinds.is_empty() || self.term.is_some() || self.since.is_some() {
            return None;
        }
        match &self.block {
            Some(WantedBlock::Numbers(Span(numbers))) if numbers.start() == numbers.end() => {
                Some(*numbers.start())
            }
            _ => None,
        }
    }

    /// Resolves a hexadecimal `--block` value, which can be a block number or a hash prefix.
    fn resolve_block(&self, entries: &Entries) -> Result<Option<WantedBlock>, Failure> {
        let Some(WantedBlock::Either(number, digits)) = self.block.clone() else {
            return Ok(self.block.clone());
        };
        let is_number = entries
            .is_block_number(number, &digits)
            .map_err(read_failure)?;
        if is_number {
            notice(format_args!(
                "note: {number:#x} is treated as block number {number}. To search for a hash \
                 prefix instead, append two dots (..) to the value"
            ));
        }
        Ok(Some(
            WantedBlock::Either(number, digits).disambiguate(is_number),
        ))
    }
}

/// Parses the value of `--since`, which is a point in time or a duration before now.
fn parse_since(text: &str) -> Result<Timestamp, String> {
    text.parse()
        .ok()
        .or_else(|| parse_utc_time(text))
        .or_else(|| parse_unix_time(text))
        .or_else(|| parse_time_ago(text))
        .ok_or_else(|| {
            "expected a time such as 2026-11-23T03:00:00Z, or a duration such as 10m or 2h"
                .to_owned()
        })
}

/// Parses a time without an offset as UTC, which is how the table of `log` shows times.
fn parse_utc_time(text: &str) -> Option<Timestamp> {
    let time: DateTime = text.strip_suffix(" UTC").unwrap_or(text).parse().ok()?;
    Some(time.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp())
}

/// Parses a Unix time in seconds, such as the timestamp of a block. Shorter numbers are rejected,
/// because they could be durations.
fn parse_unix_time(text: &str) -> Option<Timestamp> {
    if text.len() != UNIX_TIME_LEN {
        return None;
    }
    Timestamp::from_second(text.parse().ok()?).ok()
}

/// Parses a duration, and returns the time that long before now.
fn parse_time_ago(text: &str) -> Option<Timestamp> {
    let mut duration: SignedDuration = text.parse().ok()?;
    // jiff parses "10 minutes ago" as a negative duration.
    if text.ends_with("ago") {
        duration = duration.abs();
    }
    if duration.is_negative() {
        return None;
    }
    Timestamp::now().checked_sub(duration).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_accepts_times_and_durations() {
        assert_eq!(
            parse_since("2026-11-23T03:00:00Z"),
            Ok("2026-11-23T03:00:00Z".parse().unwrap())
        );
        for equivalent in [
            "2026-11-23 03:00:00",
            "2026-11-23 03:00:00 UTC",
            "2026-11-23T04:00:00+01:00",
            "1795402800",
        ] {
            assert_eq!(
                parse_since(equivalent),
                parse_since("2026-11-23T03:00:00Z"),
                "{equivalent}"
            );
        }
        let seconds_ago = Timestamp::now()
            .duration_since(parse_since("10m").unwrap())
            .as_secs();
        assert!((590..660).contains(&seconds_ago), "{seconds_ago} s");
        for invalid in ["", "10", "-10m", "yesterday"] {
            assert!(parse_since(invalid).is_err(), "{invalid:?}");
        }
    }
}
