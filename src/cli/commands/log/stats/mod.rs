//! `log stats`, which reports the number, size and growth rate of a log's entries.

mod text;

use super::ServerDirOption;
use super::completeness::ensure_complete;
use super::open::{open_log, read_failure};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::state_source::ShownState;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::log_stats::{StatsOutput, TermTotals};
use crate::cli::render::progress::ProgressBar;
use crate::durable::{Volume, parent};
use crate::raft::Index;
use crate::report::Progress;
use crate::state::entries::{Entries, LogStatistics};
use crate::state::{ALL_INDEXES, Growth, Store};

/// Show the number, size and growth of log entries, by type and term
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init log stats ./raft-state/sequencer-1
  op-conductor-init log stats ./raft-state/sequencer-1 --format json

Exit status:
  0  success
  2  the log could not be read completely")]
pub(crate) struct Options {
    #[command(flatten)]
    directory: ServerDirOption,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        self.directory.read(|state| self.print_statistics(state))
    }

    fn print_statistics(&self, state: &ShownState) -> Result<Verdict, Failure> {
        let directory = state.directory();
        let mut entries = open_log(directory, Index(0))?;
        let statistics = collect_statistics(&mut entries)?;
        ensure_complete(directory, &ALL_INDEXES, statistics.total.entries)?;

        let growth = Store::read(entries.path())
            .ok()
            .and_then(|store| statistics.growth(&store));
        // The volume of a temporary copy says nothing about the server's disk.
        let free_bytes = if state.is_unpacked() {
            None
        } else {
            Volume::from_path(parent(entries.path()))
                .ok()
                .and_then(|volume| volume.reported_free())
        };
        self.format.print(
            || text::render(&statistics, growth, free_bytes),
            || json_output(&statistics, growth, free_bytes),
        )?;
        Ok(Verdict::Passed)
    }
}

/// Reads all entries, and shows a progress bar meanwhile.
fn collect_statistics(entries: &mut Entries) -> Result<LogStatistics, Failure> {
    let bounds = entries.bounds().map_err(read_failure)?;
    let bar = ProgressBar::entries(
        "stats",
        bounds.map_or(0, |(first, last)| last.0.saturating_sub(first.0)),
    );
    let mut statistics = LogStatistics::default();
    while let Some(log) = entries.next_log().map_err(read_failure)? {
        statistics.add(&log);
        bar.advance(1);
    }
    Ok(statistics)
}

fn json_output(
    statistics: &LogStatistics,
    growth: Option<Growth>,
    free_bytes: Option<u64>,
) -> StatsOutput<'_> {
    let (first_index, last_index) = statistics.bounds.unzip();
    let (first_time, last_time) = statistics.append_times.unzip();
    let (lowest_block, highest_block) = statistics.block_numbers.unzip();
    StatsOutput {
        first_index,
        last_index,
        all: statistics.total,
        by_type: &statistics.by_type,
        by_term: statistics
            .by_term
            .iter()
            .map(|(&term, &count)| TermTotals { term, count })
            .collect(),
        older_terms: statistics.dropped_term_count,
        first_appended_at: first_time.map(|time| time.to_string()),
        last_appended_at: last_time.map(|time| time.to_string()),
        entries_per_second: statistics.entries_per_second(),
        bytes_per_hour: growth.map(|growth| growth.bytes_per_hour),
        hours_to_fill: growth
            .zip(free_bytes)
            .and_then(|(growth, free_bytes)| growth.hours_to_fill(free_bytes)),
        lowest_block,
        highest_block,
    }
}
