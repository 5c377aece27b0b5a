//! Building blocks of the text output: result lines, paragraphs, tables, lists and quantities.
//!
//! Ids, addresses and paths come from outside, and must never start an output line of their own.
//! The functions here therefore escape line breaks, unless their documentation says otherwise.

mod tables;

use std::fmt::Display;

pub(crate) use tables::{fields, narrow_table, table, wrapped_table};

use crate::raft::LogSummary;
use crate::text::one_line;
pub(crate) use crate::text::{shell_quote, shell_quote_path};

/// The width of the text output.
pub(crate) const MAX_COLUMNS: usize = 80;
/// The maximum number of items that a list shows. A corrupt configuration can have a hundred
/// thousand members.
const MAX_LISTED_ITEMS: usize = 20;
/// Represents a space while text is wrapped. Escaped text contains no control character.
const UNBREAKABLE_SPACE: &str = "\u{1f}";

/// The word that begins the output of a command. Each word means the same in every command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResultWord {
    /// The command did its work and found no problem.
    Ok,
    /// The command did its work, but something needs attention.
    Warning,
    /// The command found an error.
    Failed,
    /// A safety check stopped the command before it changed anything.
    Refused,
    /// The command could not check or read everything.
    Incomplete,
}

impl ResultWord {
    pub(crate) const ALL: [ResultWord; 5] = [
        ResultWord::Ok,
        ResultWord::Warning,
        ResultWord::Failed,
        ResultWord::Refused,
        ResultWord::Incomplete,
    ];

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            ResultWord::Ok => "OK",
            ResultWord::Warning => "WARNING",
            ResultWord::Failed => "FAILED",
            ResultWord::Refused => "REFUSED",
            ResultWord::Incomplete => "INCOMPLETE",
        }
    }
}

/// Renders the first line of a command's output, such as `OK: 3 servers checked`.
pub(crate) fn result_line(word: ResultWord, summary: &str) -> String {
    paragraph(&format!("{}: {summary}", word.as_str()))
}

/// Wraps text as one unindented paragraph.
pub(crate) fn paragraph(text: &str) -> String {
    wrap("", 0, text)
}

/// Wraps text at [`MAX_COLUMNS`]. The first line starts with `prefix`, and the others with `indent`
/// spaces. Names, flags and hashes are never split.
pub(crate) fn wrap(prefix: &str, indent: usize, text: &str) -> String {
    wrap_lines(prefix, indent, &[text])
}

/// Wraps text like [`wrap`], and starts a new line for each item of `lines`.
pub(crate) fn wrap_lines(prefix: &str, indent: usize, lines: &[impl AsRef<str>]) -> String {
    let lines: Vec<String> = lines
        .iter()
        .map(|line| join_explain_commands(&one_line(line.as_ref())))
        .collect();
    let indent = " ".repeat(indent);
    let options = textwrap::Options::new(MAX_COLUMNS)
        .initial_indent(prefix)
        .subsequent_indent(&indent)
        .break_words(false)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::fill(&lines.join("\n"), options).replace(UNBREAKABLE_SPACE, " ") + "\n"
}

/// Renders each item as a wrapped paragraph behind a dash, which `indent` precedes.
pub(crate) fn bullet_list(indent: &str, items: &[String]) -> String {
    let bullet = format!("{indent}- ");
    let items = items.iter().map(|item| wrap(&bullet, bullet.len(), item));
    items.collect()
}

/// Keeps each quoted `explain` command on one line, so that it can be pasted.
fn join_explain_commands(text: &str) -> String {
    let spans = text.split('`').map(|span| {
        if span.starts_with("explain ") {
            span.replace(' ', UNBREAKABLE_SPACE)
        } else {
            span.to_owned()
        }
    });
    spans.collect::<Vec<_>>().join("`")
}

/// Joins the first names with commas, and counts those that are omitted.
pub(crate) fn name_list(names: &[impl AsRef<str>]) -> String {
    let shown: Vec<String> = names
        .iter()
        .take(MAX_LISTED_ITEMS)
        .map(|name| one_line(name.as_ref()))
        .collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        omitted => format!("{} and {omitted} more", shown.join(", ")),
    }
}

/// Renders a line for each of the first items, and a last line that counts those that are omitted.
/// The lines are not escaped.
pub(crate) fn limited_lines<T>(items: &[T], render_line: impl Fn(&T) -> String) -> Vec<String> {
    let mut lines: Vec<String> = items
        .iter()
        .take(MAX_LISTED_ITEMS)
        .map(render_line)
        .collect();
    let omitted = items.len() - lines.len();
    if omitted > 0 {
        lines.push(format!("and {omitted} more"));
    }
    lines
}

/// Formats a value, or a dash if there is none.
pub(crate) fn or_dash(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Formats the number of an unsafe head, or "none" if the state has no block.
pub(crate) fn head_or_none(number: Option<u64>) -> String {
    number.map_or_else(|| "none".to_owned(), |number| number.to_string())
}

/// Formats the number of the highest readable block of a log whose unsafe head is unknown.
pub(crate) fn head_lower_bound(number: Option<u64>) -> String {
    number.map_or_else(
        || "unknown".to_owned(),
        |number| format!("at least {number}"),
    )
}

/// Formats a value, or "unreadable" if it could not be read.
pub(crate) fn or_unreadable(value: Option<impl Display>) -> String {
    value.map_or_else(|| "unreadable".to_owned(), |value| value.to_string())
}

/// Formats the first and the last index of a log as `1..9`, or a dash if the log is empty.
pub(crate) fn index_range(log: &LogSummary) -> String {
    match (log.first, log.last) {
        (Some((first_index, _)), Some((last_index, _))) => format!("{first_index}..{last_index}"),
        _ => "-".to_owned(),
    }
}

/// Formats a count with its noun, such as `1 entry` or `2 entries`.
pub(crate) fn pluralize(count: u64, singular: &str, plural: &str) -> String {
    let noun = if count == 1 { singular } else { plural };
    format!("{count} {noun}")
}

/// Formats a size in the largest unit of which it has at least ten, rounded down.
pub(crate) fn format_bytes(len: u64) -> String {
    const KIB: u64 = 1 << 10;
    const MIB: u64 = 1 << 20;
    const GIB: u64 = 1 << 30;

    if len < 10 * KIB {
        format!("{len} B")
    } else if len < 10 * MIB {
        format!("{} KiB", len / KIB)
    } else if len < 10 * GIB {
        format!("{} MiB", len / MIB)
    } else {
        format!("{} GiB", len / GIB)
    }
}

/// Formats an age in minutes, hours or days, rounded down.
pub(crate) fn format_age(seconds: i64) -> String {
    const MINUTE: i64 = 60;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;
    if seconds <= -MINUTE {
        "future".to_owned()
    } else if seconds < MINUTE {
        "<1m".to_owned()
    } else if seconds < HOUR {
        format!("{}m", seconds / MINUTE)
    } else if seconds < 2 * DAY {
        format!("{}h", seconds / HOUR)
    } else {
        format!("{}d", seconds / DAY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_is_rounded_down_and_tolerates_clock_skew() {
        let ages = [-60, -59, 59, 60, 3_599, 3_600, 172_799, 172_800].map(format_age);
        assert_eq!(
            ages,
            ["future", "<1m", "<1m", "1m", "59m", "1h", "47h", "2d"]
        );
    }

    #[test]
    fn line_break_in_a_name_is_escaped() {
        let name = "a\nb".to_owned();
        assert_eq!(result_line(ResultWord::Ok, &name), "OK: a\\nb\n");
        assert_eq!(wrap_lines("- ", 2, &[&name, &name]), "- a\\nb\n  a\\nb\n");
        assert_eq!(paragraph(&name), "a\\nb\n");
        assert_eq!(name_list(&[&name]), "a\\nb");
        assert_eq!(fields(&[("Id", name.clone())]), "Id:  a\\nb\n");
        assert_eq!(table(&["ID"], [vec![name]]), "ID\na\\nb\n");
    }
}
