//! `log diff`, which finds the first index at which two logs diverge.

mod text;

use std::path::{Path, PathBuf};

use super::completeness::ensure_complete;
use super::open::{open_log, open_server, read_bounds, read_failure};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::state_source::ShownState;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::log::{ComparedLogJson, DiffOutput, DivergenceJson};
use crate::cli::render::progress::ProgressBar;
use crate::state::entries::{Bounds, Comparison, compare_logs, range_to_compare};

/// Compare the logs of two servers and show the first entry that differs
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init log diff ./raft-state/sequencer-1 ./raft-state/sequencer-2
  op-conductor-init log diff --format json ./backup/sequencer-1 \\
    ./raft-state/sequencer-1

Freshly generated logs differ in their last entries by design. The initial
leader replaces those entries on the other servers. A log that is shorter or
starts later than the other one does not count as different.

Exit status:
  0  the logs match at every index that both contain
  1  the logs differ
  2  the logs could not be compared, or have no index in common")]
pub(crate) struct Options {
    /// Directory or backup archive of the first server
    a: PathBuf,

    /// Directory or backup archive of the second server
    b: PathBuf,

    #[command(flatten)]
    format: FormatOption,
}

/// The directory and index range of one of the two logs.
#[derive(Debug, Clone, Copy)]
struct ComparedLog<'a> {
    directory: &'a Path,
    bounds: Bounds,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let a = open_server(&self.a).map_err(|failure| failure.context("first directory"))?;
        let b = open_server(&self.b).map_err(|failure| failure.context("second directory"))?;
        self.compare(&a, &b)
            .map_err(|failure| b.replace_temp_path_in(a.replace_temp_path_in(failure)))
    }

    fn compare(&self, state_a: &ShownState, state_b: &ShownState) -> Result<Verdict, Failure> {
        let a = ComparedLog {
            directory: &state_a.display_path(state_a.directory()),
            bounds: read_bounds(state_a.directory())?,
        };
        let b = ComparedLog {
            directory: &state_b.display_path(state_b.directory()),
            bounds: read_bounds(state_b.directory())?,
        };
        let range = range_to_compare(a.bounds, b.bounds);
        let first = *range.start();

        let bar = ProgressBar::entries("diff", range.end().0.saturating_sub(first.0));
        let entries_a = open_log(state_a.directory(), first)?;
        let entries_b = open_log(state_b.directory(), first)?;
        let comparison = compare_logs(entries_a, entries_b, &bar).map_err(read_failure)?;
        drop(bar);

        let logs_match = comparison.divergence.is_none();
        if logs_match {
            // An entry that could not be read may be the one that differs. The comparison does not
            // count the entries of each log, so both files are always checked.
            let read_count = 0;
            ensure_complete(state_a.directory(), &range, read_count)?;
            ensure_complete(state_b.directory(), &range, read_count)?;
        }

        self.format.print(
            || text::render(a, b, &comparison),
            || json_output(a, b, &comparison),
        )?;
        Ok(if !logs_match {
            Verdict::Failed
        } else if comparison.matching.is_some() {
            Verdict::Passed
        } else {
            Verdict::Inconclusive
        })
    }
}

fn json_output(a: ComparedLog<'_>, b: ComparedLog<'_>, comparison: &Comparison) -> DiffOutput {
    let divergence = comparison.divergence.as_ref().map(|divergence| {
        DivergenceJson::new(
            divergence.index,
            &divergence.encoded_a,
            &divergence.encoded_b,
        )
    });
    DiffOutput::new(
        ComparedLogJson::new(a.directory, a.bounds),
        ComparedLogJson::new(b.directory, b.bounds),
        comparison.matching,
        comparison.unpaired_count,
        divergence,
    )
}
