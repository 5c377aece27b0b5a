//! Tests of `log` and its subcommands.

mod archives;
mod cut;
mod diff;
mod export_import;
mod list;
mod search;
mod stats;

use crate::common::output::RunOutput;

/// Returns the first column of the table of entries that a successful command printed.
fn listed_indexes(output: &RunOutput) -> Vec<u64> {
    assert_eq!(output.exit_code(), 0, "{output}");
    let rows = output.stdout.lines();
    rows.skip(1)
        .map(|row| row.split_whitespace().next().unwrap().parse().unwrap())
        .collect()
}
