//! The text output of `log diff`.

use super::ComparedLog;
use crate::cli::commands::log::entry_text::{describe_data, type_name};
use crate::cli::render::text::{
    ResultWord, format_bytes, or_dash, paragraph, pluralize, result_line, table, wrap,
};
use crate::raft::codec::decode_log;
use crate::raft::{Index, Log};
use crate::state::entries::{Comparison, Divergence};

/// Renders the result, the range of each log, and the first entries that differ.
pub(super) fn render(a: ComparedLog<'_>, b: ComparedLog<'_>, comparison: &Comparison) -> String {
    let mut text = headline(comparison);
    text.push('\n');
    text += &table(
        &["LOG", "FIRST INDEX", "LAST INDEX", "DIRECTORY"],
        [log_row("A", a), log_row("B", b)],
    );

    if comparison.unpaired_count > 0 {
        let entries = pluralize(comparison.unpaired_count, "entry was", "entries were");
        text.push('\n');
        text += &paragraph(&format!(
            "{entries} not compared, because one of the logs has a gap."
        ));
    }
    if let Some(divergence) = &comparison.divergence {
        text.push('\n');
        if let Some(matching) = comparison.matching {
            text += &format!("The logs match {}.\n", range_text(matching));
        }
        text += &divergence_text(divergence);
    }
    text
}

fn headline(comparison: &Comparison) -> String {
    if let Some(divergence) = &comparison.divergence {
        return result_line(
            ResultWord::Failed,
            &format!("the logs diverge at index {}", divergence.index),
        );
    }
    match comparison.matching {
        Some(matching) => result_line(
            ResultWord::Ok,
            &format!("the logs match {}", range_text(matching)),
        ),
        None => result_line(
            ResultWord::Incomplete,
            "nothing to compare, because the logs have no index in common",
        ),
    }
}

fn log_row(name: &str, log: ComparedLog<'_>) -> Vec<String> {
    let (first, last) = log.bounds.unzip();
    vec![
        name.to_owned(),
        or_dash(first),
        or_dash(last),
        log.directory.display().to_string(),
    ]
}

fn range_text((first, last): (Index, Index)) -> String {
    if first == last {
        format!("at index {first}")
    } else {
        format!("from index {first} to {last}")
    }
}

/// Renders the two entries that differ, and names the fields in which they do.
fn divergence_text(divergence: &Divergence) -> String {
    let Divergence {
        index,
        encoded_a,
        encoded_b,
    } = divergence;
    let mut text = String::new();
    if let (Ok(a), Ok(b)) = (decode_log(encoded_a), decode_log(encoded_b)) {
        text += &paragraph(&format!(
            "The entries at index {index} differ in: {}",
            differing_fields(&a, &b).join(", ")
        ));
    }
    text += &wrap("  A: ", 5, &entry_text(encoded_a));
    text += &wrap("  B: ", 5, &entry_text(encoded_b));
    text
}

/// Describes an encoded entry in one line.
fn entry_text(encoded: &[u8]) -> String {
    let log = match decode_log(encoded) {
        Ok(log) => log,
        Err(error) => return format!("cannot decode the entry: {error}"),
    };
    let data = log.data.as_deref().unwrap_or_default();
    let mut text = format!(
        "index {}, term {}, {}, {}",
        log.index,
        log.term,
        type_name(log.kind),
        format_bytes(data.len() as u64)
    );
    if let Some(time) = log.appended_at.timestamp() {
        text += &format!(", appended at {time:.0}");
    }
    let content = describe_data(log.kind, data);
    if !content.is_empty() {
        text += &format!(": {content}");
    }
    text
}

/// Returns the names of the fields in which two entries with different encodings differ.
fn differing_fields(a: &Log<'_>, b: &Log<'_>) -> Vec<&'static str> {
    let mut names = Vec::new();
    if a.index != b.index {
        names.push("index");
    }
    if a.term != b.term {
        names.push("term");
    }
    if a.kind != b.kind {
        names.push("type");
    }
    if a.data != b.data {
        names.push("data");
    }
    if a.extensions != b.extensions {
        names.push("extensions");
    }
    if a.appended_at != b.appended_at {
        names.push("append time");
    }
    if names.is_empty() {
        names.push("encoding only");
    }
    names
}
