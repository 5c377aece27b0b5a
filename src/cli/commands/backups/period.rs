//! Parses the periods of `--keep-within` and `--max-age`, which can be given in days.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

/// Parses a period such as `26h`, `30d` or `2w`. A day has 24 hours.
pub(super) fn parse_period(text: &str) -> Result<Duration, &'static str> {
    text.parse::<Span>()
        .and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()))
        .and_then(Duration::try_from)
        .ok()
        .filter(|period| !period.is_zero())
        .ok_or("expected a period in hours, days or weeks, such as 26h, 30d or 2w")
}

/// Parses a period to keep backups for. In restic and borg, `6m` means six months. Reading it as
/// six minutes would delete almost all backups, so that form is refused.
pub(super) fn parse_retention_period(text: &str) -> Result<Duration, &'static str> {
    let count = text.strip_suffix(['m', 'M']);
    if count.is_some_and(|count| count.trim().parse::<u64>().is_ok()) {
        return Err("the unit m is ambiguous. Give months in days, as in 180d, or write min");
    }
    parse_period(text)
}
