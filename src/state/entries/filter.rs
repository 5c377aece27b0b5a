//! Filters for the entries of a log.

use std::ops::RangeInclusive;
use std::str::FromStr;

use super::Bounds;
use crate::payload::{Hash, Head};
use crate::raft::{Index, Log, LogType, Term};

/// Indexes of a log, as people name them: `10..20` (both included), `10..`, `..20`, `15`, `~10` (the last ten).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Indexes {
    /// From one to another.
    Between(Span),
    /// This many at the end.
    Last(u64),
}

/// Numbers from one to another, both included: `10..20`, `10..`, `..20` or `15`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span(pub RangeInclusive<u64>);

/// A block, by what is known of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WantedBlock {
    /// Its number, or a span of them.
    Numbers(Span),
    /// Its hash, or how it begins: hexadecimal digits in lower case.
    Hash(String),
    /// The beginning and the end of its hash.
    Shortened(String, String),
    /// Digits that can be its number, as JSON-RPC writes it, or the beginning of its hash.
    Either(u64, String),
}

/// Conditions on entries; a condition that is not set matches all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// One of these types.
    pub kinds: Vec<LogType>,
    /// Of these terms.
    pub terms: Option<Span>,
    /// With this block.
    pub block: Option<WantedBlock>,
    /// Appended by its leader at this time or later. Entries of a generated log have no time.
    pub since: Option<jiff::Timestamp>,
}

/// Reasons why a text is not a filter for entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum FilterError {
    #[error("expected a number after ~, such as ~10 for the last 10 entries")]
    Last,
    #[error("expected a number, or a range such as 10..20, 10.. or ..20")]
    Span,
    #[error("the start of the range ({start}) is greater than its end ({end})")]
    Backwards { start: u64, end: u64 },
    #[error(
        "expected a block number, a range such as 10..20, or a hash that starts with 0x. To list the latest entries, pass ~10 as RANGE instead"
    )]
    WantedBlock,
    #[error("expected a block hash (0x followed by up to 64 hexadecimal digits)")]
    Hash,
}

impl Default for Indexes {
    fn default() -> Indexes {
        Indexes::Between(Span(0..=u64::MAX))
    }
}

impl Indexes {
    /// First and last index, in a log with these bounds.
    pub fn within(&self, bounds: Bounds) -> RangeInclusive<Index> {
        match self {
            Indexes::Between(Span(span)) => Index(*span.start())..=Index(*span.end()),
            Indexes::Last(count) => {
                let last = bounds.map_or(0, |(_, last)| last.0);
                // A running node keeps writing: entries that it appends from now on are among the last ones too.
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
        let parse = |text: &str| match text.strip_prefix("0x") {
            Some(digits) if !digits.starts_with('+') => u64::from_str_radix(digits, 16),
            _ => text.parse(),
        };
        let number = |text: &str, open: u64| {
            if text.is_empty() {
                Ok(open)
            } else {
                parse(text)
            }
        };
        let bounds = match text.split_once("..") {
            Some((from, to)) => number(from, 0).and_then(|from| Ok((from, number(to, u64::MAX)?))),
            None => parse(text).map(|one| (one, one)),
        };
        match bounds {
            Ok((from, to)) if from <= to => Ok(Span(from..=to)),
            Ok((start, end)) => Err(FilterError::Backwards { start, end }),
            Err(_) => Err(FilterError::Span),
        }
    }
}

impl FromStr for WantedBlock {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<WantedBlock, FilterError> {
        let text = text.to_ascii_lowercase();
        let plain = text.strip_prefix("0x");
        let digits = plain.unwrap_or(&text);
        let is_hex = |digits: &str| {
            digits.len() <= 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        // As explorers shorten a hash, and as the table of `log` does.
        let cut = ["\u{2026}", "..."]
            .into_iter()
            .find_map(|dots| digits.split_once(dots));
        let cut = cut.or_else(|| Some((plain?.strip_suffix("..")?, "")));
        if let Some((start, end)) = cut {
            let is_hash = !start.is_empty() && is_hex(start) && is_hex(end);
            let hash = is_hash.then(|| WantedBlock::Shortened(start.to_owned(), end.to_owned()));
            return hash.ok_or(FilterError::Hash);
        }
        if digits.len() > 64 && !digits.contains("..") {
            return Err(FilterError::Hash);
        }
        match (text.parse(), plain) {
            (Ok(Span(numbers)), Some(digits)) if is_hex(digits) => {
                Ok(match digits.starts_with('0') {
                    // No number begins so.
                    true if digits.len() > 1 => WantedBlock::Hash(digits.to_owned()),
                    _ => WantedBlock::Either(*numbers.start(), digits.to_owned()),
                })
            }
            (Err(FilterError::Span), Some(digits)) if !digits.is_empty() && is_hex(digits) => {
                Ok(WantedBlock::Hash(digits.to_owned()))
            }
            (Err(FilterError::Span), Some(_)) => Err(FilterError::Hash),
            // Fewer digits could be a word, or a number with a letter too many.
            (Err(FilterError::Span), None) if digits.len() >= 8 && is_hex(digits) => {
                Ok(WantedBlock::Hash(digits.to_owned()))
            }
            (Err(FilterError::Span), None) => Err(FilterError::WantedBlock),
            (numbers, _) => numbers.map(WantedBlock::Numbers),
        }
    }
}

impl WantedBlock {
    /// Whether it is this block.
    pub fn is(&self, head: &Head) -> bool {
        match self {
            WantedBlock::Numbers(Span(numbers)) => numbers.contains(&head.number),
            WantedBlock::Hash(digits) => digits_of(head.hash).starts_with(digits),
            WantedBlock::Shortened(start, end) => {
                let digits = digits_of(head.hash);
                digits.starts_with(start) && digits.ends_with(end)
            }
            WantedBlock::Either(number, digits) => {
                *number == head.number || digits_of(head.hash).starts_with(digits)
            }
        }
    }

    /// The same for a log: what can be both is the number, or else the hash.
    #[must_use]
    pub fn decided(self, is_number: bool) -> WantedBlock {
        match self {
            WantedBlock::Either(number, _) if is_number => {
                WantedBlock::Numbers(Span(number..=number))
            }
            WantedBlock::Either(_, digits) => WantedBlock::Hash(digits),
            decided => decided,
        }
    }
}

fn digits_of(hash: Hash) -> String {
    hash.to_string().split_off(2)
}

impl Filter {
    /// Whether an entry is wanted.
    pub fn wants(&self, log: &Log<'_>) -> bool {
        let Term(term) = log.term;
        let kind = self.kinds.is_empty() || self.kinds.contains(&log.kind);
        let since = |since| {
            log.appended_at
                .timestamp()
                .is_some_and(|time| time >= since)
        };
        kind && self
            .terms
            .as_ref()
            .is_none_or(|Span(terms)| terms.contains(&term))
            && self.since.is_none_or(since)
            && self
                .block
                .as_ref()
                .is_none_or(|block| head(log).is_some_and(|head| block.is(&head)))
    }
}

/// The block that an entry carries.
pub(crate) fn head(log: &Log<'_>) -> Option<Head> {
    (log.kind == LogType::Command)
        .then(|| Head::peek(log.data.as_deref()?).ok())
        .flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::AppendedAt;

    #[test]
    fn spans_are_written_as_people_do() {
        let span = |text: &str| text.parse::<Span>().map(|Span(span)| span);
        assert_eq!(span("10..20"), Ok(10..=20));
        assert_eq!(span("10.."), Ok(10..=u64::MAX));
        assert_eq!(span("..20"), Ok(0..=20));
        assert_eq!(span("15"), Ok(15..=15));
        assert_eq!(
            span("20..10"),
            Err(FilterError::Backwards { start: 20, end: 10 })
        );
        for bad in ["", "a", "1..2..3", "-1", "18446744073709551616"] {
            assert!(span(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_block_is_named_as_any_program_shows_it() {
        let block = |text: &str| text.parse::<WantedBlock>();
        let hash = |digits: &str| Ok(WantedBlock::Hash(digits.to_owned()));
        let shortened =
            |start: &str, end: &str| Ok(WantedBlock::Shortened(start.to_owned(), end.to_owned()));
        assert_eq!(block("0X65"), Ok(WantedBlock::Either(101, "65".to_owned())));
        assert_eq!(
            block("0x64..0x65"),
            Ok(WantedBlock::Numbers(Span(100..=101)))
        );
        assert_eq!(block("0x6E12255d.."), shortened("6e12255d", ""));
        assert_eq!(
            block("0x6e12255d\u{2026}540a"),
            shortened("6e12255d", "540a")
        );
        assert_eq!(block("6e12255d...540a"), shortened("6e12255d", "540a"));
        assert_eq!(block("6E12255D0F29DD4F"), hash("6e12255d0f29dd4f"));
        assert_eq!(block("0x0065"), hash("0065"));
        assert_eq!(
            block(&format!("0x{}", "a".repeat(64))),
            hash(&"a".repeat(64))
        );
        assert_eq!(
            [block("latest"), block("ten"), block("12a")],
            [const { Err(FilterError::WantedBlock) }; 3]
        );
        assert_eq!(
            block("0x65").unwrap().decided(true),
            WantedBlock::Numbers(Span(101..=101))
        );
        assert_eq!(
            block("0x65").unwrap().decided(false),
            WantedBlock::Hash("65".to_owned())
        );
    }

    #[test]
    fn the_last_ones_are_counted_from_the_end() {
        let last: Indexes = "~10".parse().unwrap();
        assert_eq!(
            last.within(Some((Index(5), Index(100)))),
            Index(91)..=Index(u64::MAX)
        );
        assert_eq!(last.within(Some((Index(5), Index(7)))).start(), &Index(1));
        assert_eq!(last.within(None).start(), &Index(1));
        assert!("~0".parse::<Indexes>().is_err() && "~".parse::<Indexes>().is_err());
    }

    #[test]
    fn each_condition_counts() {
        let data = include_bytes!("../../../tests/vectors/payload/v3.ssz");
        let log = Log {
            appended_at: AppendedAt::from_unix(1_000, 0),
            ..Log::new(Index(2), Term(3), LogType::Command, Some(data[..].into()))
        };
        let block = |text: &str| {
            Filter {
                block: Some(text.parse().unwrap()),
                ..Filter::default()
            }
            .wants(&log)
        };
        assert!(Filter::default().wants(&log));
        assert!(
            block("100")
                && block("90..100")
                && block("0xE3ce35")
                && !block("101")
                && !block("0x00")
        );
        for bad in ["0x", "0xzz", &format!("0x{:065}", 0), "ten"] {
            assert!(bad.parse::<WantedBlock>().is_err(), "{bad}");
        }
        let terms = |text: &str| {
            Filter {
                terms: Some(text.parse().unwrap()),
                ..Filter::default()
            }
            .wants(&log)
        };
        assert!(terms("3") && terms("..3") && !terms("4.."));
        let kinds = |kinds: &[LogType]| {
            Filter {
                kinds: kinds.to_vec(),
                ..Filter::default()
            }
            .wants(&log)
        };
        assert!(kinds(&[LogType::Noop, LogType::Command]) && !kinds(&[LogType::Noop]));
        let since = |at| {
            let since = jiff::Timestamp::from_second(at).ok();
            (
                Filter {
                    since,
                    ..Filter::default()
                }
                .wants(&log),
                Filter {
                    since,
                    ..Filter::default()
                }
                .wants(&Log {
                    appended_at: AppendedAt::ZERO,
                    ..log.clone()
                }),
            )
        };
        assert_eq!(
            (since(1_000), since(1_001)),
            ((true, false), (false, false))
        );
    }
}
