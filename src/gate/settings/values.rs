//! The syntax of the values that op-conductor parses.

use crate::payload::ValueType;

/// Returns whether op-conductor can parse `value` as this type.
pub(super) fn has_type(value: &str, value_type: ValueType) -> bool {
    match value_type {
        ValueType::Switch => is_go_boolean(value),
        ValueType::Number | ValueType::Port => parse_number(value).is_some(),
        ValueType::Duration => value == "0" || is_go_duration(value),
        ValueType::Text => true,
    }
}

/// Returns whether `value` could lead a test server to a production host, or to a missing file. A
/// single word cannot, because the test network resolves only its own names.
pub(super) fn may_be_address(value: &str) -> bool {
    // A mistyped number such as `1.5` or `1.5sec` must reach the release, and an IP address must not.
    let is_mistyped_number =
        value.starts_with(|c: char| c.is_ascii_digit()) && value.matches('.').count() == 1;
    let is_host = value.contains('.') && !is_mistyped_number && !is_plain_value(value);
    is_host || value.contains([':', '/'])
}

/// Returns whether `value` is a number, a duration or a boolean in Go's syntax, and so cannot be an
/// address or a path.
pub(super) fn is_plain_value(value: &str) -> bool {
    is_go_boolean(value) || parse_number(value).is_some() || is_go_duration(value)
}

fn is_go_boolean(value: &str) -> bool {
    parse_go_boolean(value).is_some()
}

/// (Go strconv.ParseBool)
pub(super) fn parse_go_boolean(value: &str) -> Option<bool> {
    match value {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// Returns whether `text` is a sequence of decimal numbers with units, such as `1.5s` or `1m30s`.
/// Unlike Go, it rejects `0` without a unit. (Go time.ParseDuration)
fn is_go_duration(text: &str) -> bool {
    let mut rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    while let Some(after_unit) = strip_number_and_unit(rest) {
        if after_unit.is_empty() {
            return true;
        }
        rest = after_unit;
    }
    false
}

/// Removes one component of a duration, such as `1.5s`, from the start of `text`.
fn strip_number_and_unit(text: &str) -> Option<&str> {
    // The first match counts, so `ms` must precede `m`. Go accepts two characters for "micro".
    const UNITS: [&str; 8] = ["ns", "us", "\u{b5}s", "\u{3bc}s", "ms", "s", "m", "h"];

    let unit_start = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, after_number) = text.split_at(unit_start);
    if number.parse::<f64>().is_err() {
        return None;
    }
    UNITS
        .iter()
        .find_map(|unit| after_number.strip_prefix(unit))
}

/// Parses a decimal or hexadecimal number, as Go's flags accept it.
pub(super) fn parse_number(value: &str) -> Option<u64> {
    match value.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => value.replace('_', "").parse().ok(),
    }
}
