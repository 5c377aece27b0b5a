//! The text output of `log stats`.

use crate::cli::render::text::{fields, format_bytes, pluralize, table};
use crate::state::Growth;
use crate::state::entries::{EntryTotals, LogStatistics};

/// The maximum number of terms in the table.
const MAX_LISTED_TERMS: usize = 20;

/// Renders a summary of the log, followed by the totals by type and by term.
pub(super) fn render(
    statistics: &LogStatistics,
    growth: Option<Growth>,
    free_bytes: Option<u64>,
) -> String {
    let Some((first, last)) = statistics.bounds else {
        return "The log is empty.\n".to_owned();
    };
    let entries = pluralize(statistics.total.entries, "entry", "entries");
    let mut details = vec![
        ("Log", format!("{entries} (index {first} to {last})")),
        ("Data size", format_bytes(statistics.total.data_len)),
    ];
    if let Some((lowest, highest)) = statistics.block_numbers {
        details.push(("Blocks", format!("{lowest} to {highest}")));
    }
    if let Some((earliest, latest)) = statistics.append_times {
        details.push(("Appended", format!("{earliest:.0} to {latest:.0}")));
    }
    if let Some(rate) = statistics.entries_per_second() {
        details.push(("Rate", format!("{rate:.2} entries per second")));
    }
    if let (Some(growth), Some(free_bytes)) = (growth, free_bytes) {
        details.push((
            "Growth",
            format!("{} per hour", format_bytes(growth.bytes_per_hour)),
        ));
        if let Some(hours) = growth.hours_to_fill(free_bytes) {
            let hours = pluralize(hours, "hour", "hours");
            details.push(("Disk full", format!("in {hours}, if no snapshot is taken")));
        }
    }
    format!("{}\n{}", fields(&details), totals_table(statistics))
}

/// Renders one row per entry type, and one row for each of the latest terms.
fn totals_table(statistics: &LogStatistics) -> String {
    let mut rows = Vec::new();
    for (kind, totals) in &statistics.by_type {
        rows.push(totals_row(format!("type {}", kind.to_lowercase()), totals));
    }
    for (term, totals) in statistics.by_term.iter().rev().take(MAX_LISTED_TERMS) {
        rows.push(totals_row(format!("term {term}"), totals));
    }
    let mut text = table(
        &["GROUP", "ENTRIES", "TOTAL SIZE", "MEAN SIZE", "MAX SIZE"],
        rows,
    );

    let unlisted_count = statistics.by_term.len().saturating_sub(MAX_LISTED_TERMS) as u64;
    let omitted_count = unlisted_count + statistics.dropped_term_count;
    if omitted_count > 0 {
        let terms = pluralize(omitted_count, "older term is", "older terms are");
        text += &format!("\n{terms} not shown.\n");
    }
    text
}

fn totals_row(group: String, totals: &EntryTotals) -> Vec<String> {
    let mean_len = totals
        .data_len
        .checked_div(totals.entries)
        .unwrap_or_default();
    vec![
        group,
        totals.entries.to_string(),
        format_bytes(totals.data_len),
        format_bytes(mean_len),
        format_bytes(totals.largest),
    ]
}
