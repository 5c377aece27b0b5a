//! Filters that select log entries by index, term, type, block or time, and their text syntax.

use std::ops::RangeInclusive;
use std::str::FromStr;

use super::Bounds;
use crate::payload::{Hash, Head};
use crate::raft::{Index, Log, LogType};

/// The number of hexadecimal digits in a block hash.
const HASH_DIGITS: usize = 64;
/// The shortest hash prefix that is accepted without `0x`. A shorter text could be a word or a
/// mistyped number.
const MIN_BARE_HASH_DIGITS: usize = 8;

/// A selection of log indexes: `10..20` (inclusive), `10..`, `..20`, `15`, or `~10` for the last
/// ten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Indexes {
    /// An inclusive range of indexes.
    Between(Span),
    /// This number of entries at the end of the log.
    Last(u64),
}

/// An inclusive range of numbers: `10..20`, `10..`, `..20` or `15`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span(pub RangeInclusive<u64>);

/// A selection of blocks by number or by hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WantedBlock {
    /// A block number or a range of block numbers.
    Numbers(Span),
    /// A block hash or a prefix of one, in lowercase hexadecimal digits.
    Hash(String),
    /// The prefix and the suffix of a block hash.
    Shortened(String, String),
    /// Hexadecimal digits that can be a block number, as JSON-RPC writes it, or a hash prefix.
    Either(u64, String),
}

/// Conditions that an entry must all meet. A condition that is not set matches every entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The accepted entry types.
    pub kinds: Vec<LogType>,
    /// The accepted terms.
    pub terms: Option<Span>,
    /// The block that the entry must contain.
    pub block: Option<WantedBlock>,
    /// The earliest accepted append time. Generated entries have no time and never match.
    pub since: Option<jiff::Timestamp>,
}

/// A reason why a text is not a valid filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum FilterError {
    /// The text after `~` is not a positive number.
    #[error("expected a number after ~, such as ~10 for the last 10 entries")]
    Last,
    /// The text is neither a number nor a range.
    #[error("expected a number, or a range such as 10..20, 10.. or ..20")]
    Span,
    /// The range ends before it starts.
    #[error("the start of the range ({start}) is greater than its end ({end})")]
    Backwards { start: u64, end: u64 },
    /// The text is neither a block number, a range nor a hash.
    #[error(
        "expected a block number, a range such as 10..20, or a hash that starts with 0x. To list \
         the latest entries, pass ~10 as RANGE instead"
    )]
    WantedBlock,
    /// The text looks like a hash, but is malformed.
    #[error("expected a block hash (0x followed by up to 64 hexadecimal digits)")]
    Hash,
}

impl Default for Indexes {
    fn default() -> Indexes {
        Indexes::Between(Span(0..=u64::MAX))
    }
}

impl Indexes {
    /// Returns the selected range of indexes in a log with the given `bounds`.
    pub fn to_range(&self, bounds: Bounds) -> RangeInclusive<Index> {
        match self {
            Indexes::Between(Span(span)) => Index(*span.start())..=Index(*span.end()),
            Indexes::Last(count) => {
                let last = bounds.map_or(0, |(_, last)| last.0);
                // The range has no upper end, so that it includes entries that a running server
                // appends during the read.
                Index(last.saturating_sub(*count).saturating_add(1))..=Index(u64::MAX)
            }
        }
    }
}

impl FromStr for Indexes {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Indexes, FilterError> {
        match text.strip_prefix('~') {
            Some(count) => match count.parse() {
                Ok(count) if count > 0 => Ok(Indexes::Last(count)),
                _ => Err(FilterError::Last),
            },
            None => text.parse().map(Indexes::Between),
        }
    }
}

impl FromStr for Span {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Span, FilterError> {
        let Some((start, end)) = text.split_once("..") else {
            let number = parse_number(text)?;
            return Ok(Span(number..=number));
        };
        let start = if start.is_empty() {
            0
        } else {
            parse_number(start)?
        };
        let end = if end.is_empty() {
            u64::MAX
        } else {
            parse_number(end)?
        };
        if start > end {
            return Err(FilterError::Backwards { start, end });
        }
        Ok(Span(start..=end))
    }
}

/// Parses a decimal number, or a hexadecimal one that starts with `0x`.
fn parse_number(text: &str) -> Result<u64, FilterError> {
    let number = match text.strip_prefix("0x") {
        Some(digits) if !digits.starts_with('+') => u64::from_str_radix(digits, 16),
        _ => text.parse(),
    };
    number.map_err(|_| FilterError::Span)
}

impl FromStr for WantedBlock {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<WantedBlock, FilterError> {
        let text = text.to_ascii_lowercase();
        if let Some((prefix, suffix)) = split_shortened_hash(&text) {
            if prefix.is_empty() || !is_hash_part(prefix) || !is_hash_part(suffix) {
                return Err(FilterError::Hash);
            }
            return Ok(WantedBlock::Shortened(prefix.to_owned(), suffix.to_owned()));
        }

        parse_number_or_hash(&text)
    }
}

/// Parses lowercase text that is a block number, a range, or a hash prefix without an ellipsis.
fn parse_number_or_hash(text: &str) -> Result<WantedBlock, FilterError> {
    let has_hex_prefix = text.starts_with("0x");
    let digits = text.strip_prefix("0x").unwrap_or(text);
    if digits.len() > HASH_DIGITS && !digits.contains("..") {
        return Err(FilterError::Hash);
    }

    let min_digits = if has_hex_prefix {
        1
    } else {
        MIN_BARE_HASH_DIGITS
    };
    let may_be_hash = digits.len() >= min_digits && is_hash_part(digits);
    // JSON-RPC writes numbers without leading zeros, so such digits can only be a hash.
    let has_leading_zero = digits.len() > 1 && digits.starts_with('0');

    match text.parse::<Span>() {
        Ok(numbers) if !has_hex_prefix || !may_be_hash => Ok(WantedBlock::Numbers(numbers)),
        Ok(_) if has_leading_zero => Ok(WantedBlock::Hash(digits.to_owned())),
        Ok(Span(numbers)) => Ok(WantedBlock::Either(*numbers.start(), digits.to_owned())),
        Err(FilterError::Span) if may_be_hash => Ok(WantedBlock::Hash(digits.to_owned())),
        Err(FilterError::Span) if has_hex_prefix => Err(FilterError::Hash),
        Err(FilterError::Span) => Err(FilterError::WantedBlock),
        Err(error) => Err(error),
    }
}

/// Splits a shortened hash into its prefix and suffix. Block explorers put an ellipsis between
/// them, and the table of `log` prints `0x<prefix>..`.
fn split_shortened_hash(text: &str) -> Option<(&str, &str)> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    for ellipsis in ["\u{2026}", "..."] {
        if let Some(parts) = digits.split_once(ellipsis) {
            return Some(parts);
        }
    }
    let prefix = text.strip_prefix("0x")?.strip_suffix("..")?;
    Some((prefix, ""))
}

/// Returns whether `digits` can be part of a block hash.
fn is_hash_part(digits: &str) -> bool {
    digits.len() <= HASH_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl WantedBlock {
    /// Returns whether the block `head` is selected.
    pub fn matches(&self, head: &Head) -> bool {
        match self {
            WantedBlock::Numbers(Span(numbers)) => numbers.contains(&head.number),
            WantedBlock::Hash(digits) => hex_digits(head.hash).starts_with(digits),
            WantedBlock::Shortened(start, end) => {
                let digits = hex_digits(head.hash);
                digits.starts_with(start) && digits.ends_with(end)
            }
            WantedBlock::Either(number, digits) => {
                *number == head.number || hex_digits(head.hash).starts_with(digits)
            }
        }
    }

    /// Resolves [`WantedBlock::Either`] to a block number if `is_number` is set, and otherwise to a
    /// hash prefix.
    #[must_use]
    pub fn disambiguate(self, is_number: bool) -> WantedBlock {
        match self {
            WantedBlock::Either(number, _) if is_number => {
                WantedBlock::Numbers(Span(number..=number))
            }
            WantedBlock::Either(_, digits) => WantedBlock::Hash(digits),
            unambiguous => unambiguous,
        }
    }
}

/// Returns the digits of `hash` without `0x`.
fn hex_digits(hash: Hash) -> String {
    const_hex::encode(hash.0)
}

impl Filter {
    /// Returns whether `log` meets all conditions.
    pub fn matches(&self, log: &Log<'_>) -> bool {
        if !self.kinds.is_empty() && !self.kinds.contains(&log.kind) {
            return false;
        }
        if let Some(Span(terms)) = &self.terms
            && !terms.contains(&log.term.0)
        {
            return false;
        }
        if let Some(since) = self.since
            && log.appended_at.timestamp().is_none_or(|time| time < since)
        {
            return false;
        }
        match &self.block {
            Some(block) => block_head(log).is_some_and(|head| block.matches(&head)),
            None => true,
        }
    }
}

/// Returns the head of the block in `log`, if the entry contains one.
pub(crate) fn block_head(log: &Log<'_>) -> Option<Head> {
    if log.kind != LogType::Command {
        return None;
    }
    Head::peek(log.data.as_deref()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{AppendedAt, Term};

    fn parse_block(text: &str) -> Result<WantedBlock, FilterError> {
        text.parse()
    }

    fn hash(digits: &str) -> WantedBlock {
        WantedBlock::Hash(digits.to_owned())
    }

    fn shortened(prefix: &str, suffix: &str) -> WantedBlock {
        WantedBlock::Shortened(prefix.to_owned(), suffix.to_owned())
    }

    /// Returns a command of term 3 with block 100, which was appended at second 1,000.
    fn sample_entry() -> Log<'static> {
        let data = include_bytes!("../../../tests/vectors/payload/v3.ssz");
        Log {
            appended_at: AppendedAt::from_unix(1_000, 0),
            ..Log::new(Index(2), Term(3), LogType::Command, Some(data[..].into()))
        }
    }

    #[test]
    fn span_parses_closed_open_and_single_ranges() {
        assert_eq!("10..20".parse(), Ok(Span(10..=20)));
        assert_eq!("10..".parse(), Ok(Span(10..=u64::MAX)));
        assert_eq!("..20".parse(), Ok(Span(0..=20)));
        assert_eq!("15".parse(), Ok(Span(15..=15)));
        assert_eq!(
            "20..10".parse::<Span>(),
            Err(FilterError::Backwards { start: 20, end: 10 })
        );
        for invalid in ["", "a", "1..2..3", "-1", "18446744073709551616"] {
            assert!(invalid.parse::<Span>().is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn block_parses_the_notations_of_other_programs() {
        assert_eq!(
            parse_block("0X65"),
            Ok(WantedBlock::Either(101, "65".to_owned()))
        );
        assert_eq!(
            parse_block("0x64..0x65"),
            Ok(WantedBlock::Numbers(Span(100..=101)))
        );
        assert_eq!(parse_block("0x6E12255d.."), Ok(shortened("6e12255d", "")));
        assert_eq!(
            parse_block("0x6e12255d\u{2026}540a"),
            Ok(shortened("6e12255d", "540a"))
        );
        assert_eq!(
            parse_block("6e12255d...540a"),
            Ok(shortened("6e12255d", "540a"))
        );
        assert_eq!(
            parse_block("6E12255D0F29DD4F"),
            Ok(hash("6e12255d0f29dd4f"))
        );
        assert_eq!(parse_block("0x0065"), Ok(hash("0065")));
        let full_hash = "a".repeat(64);
        assert_eq!(parse_block(&format!("0x{full_hash}")), Ok(hash(&full_hash)));
    }

    #[test]
    fn invalid_block_is_rejected() {
        for text in ["latest", "ten", "12a"] {
            assert_eq!(parse_block(text), Err(FilterError::WantedBlock), "{text}");
        }
        for text in ["0x", "0xzz", &format!("0x{:065}", 0)] {
            assert!(parse_block(text).is_err(), "{text}");
        }
    }

    #[test]
    fn ambiguous_block_resolves_to_a_number_or_a_hash() {
        let ambiguous = parse_block("0x65").unwrap();
        assert_eq!(
            ambiguous.clone().disambiguate(true),
            WantedBlock::Numbers(Span(101..=101))
        );
        assert_eq!(ambiguous.disambiguate(false), hash("65"));
    }

    #[test]
    fn last_entries_are_counted_from_the_end() {
        let last: Indexes = "~10".parse().unwrap();
        assert_eq!(
            last.to_range(Some((Index(5), Index(100)))),
            Index(91)..=Index(u64::MAX)
        );
        assert_eq!(last.to_range(Some((Index(5), Index(7)))).start(), &Index(1));
        assert_eq!(last.to_range(None).start(), &Index(1));
        assert!("~0".parse::<Indexes>().is_err());
        assert!("~".parse::<Indexes>().is_err());
    }

    #[test]
    fn empty_filter_matches() {
        assert!(Filter::default().matches(&sample_entry()));
    }

    #[test]
    fn filter_matches_by_block() {
        for (text, expected) in [
            ("100", true),
            ("90..100", true),
            ("0xE3ce35", true),
            ("101", false),
            ("0x00", false),
        ] {
            let filter = Filter {
                block: Some(text.parse().unwrap()),
                ..Filter::default()
            };
            assert_eq!(filter.matches(&sample_entry()), expected, "{text}");
        }
    }

    #[test]
    fn filter_matches_by_term() {
        for (text, expected) in [("3", true), ("..3", true), ("4..", false)] {
            let filter = Filter {
                terms: Some(text.parse().unwrap()),
                ..Filter::default()
            };
            assert_eq!(filter.matches(&sample_entry()), expected, "{text}");
        }
    }

    #[test]
    fn filter_matches_by_type() {
        let mut filter = Filter {
            kinds: vec![LogType::Noop],
            ..Filter::default()
        };
        assert!(!filter.matches(&sample_entry()));
        filter.kinds.push(LogType::Command);
        assert!(filter.matches(&sample_entry()));
    }

    #[test]
    fn filter_matches_by_time_and_rejects_entries_without_one() {
        let without_time = Log {
            appended_at: AppendedAt::ZERO,
            ..sample_entry()
        };
        for (second, expected) in [(1_000, true), (1_001, false)] {
            let filter = Filter {
                since: jiff::Timestamp::from_second(second).ok(),
                ..Filter::default()
            };
            assert_eq!(filter.matches(&sample_entry()), expected, "{second}");
            assert!(!filter.matches(&without_time), "{second}");
        }
    }
}
