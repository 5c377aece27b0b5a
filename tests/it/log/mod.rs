//! Tests of `log` and its subcommands.

mod archives;
mod cut;
mod diff;
mod export_import;
mod list;
mod search;
mod stats;

use std::process::Output;

use crate::common::command::format_output;
use crate::fixtures::command_line::stdout_text;

/// Returns the first column of the table of entries that a successful command printed.
fn listed_indexes(output: &Output) -> Vec<u64> {
    assert_eq!(output.status.code(), Some(0), "{}", format_output(output));
    let rows = stdout_text(output);
    rows.lines()
        .skip(1)
        .map(|row| row.split_whitespace().next().unwrap().parse().unwrap())
        .collect()
}
