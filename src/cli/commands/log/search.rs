//! `log search`, which finds entries in the log and blocks in the snapshots.

use std::ops::RangeInclusive;
use std::path::Path;

use clap::ArgGroup;

use super::ServerDirOption;
use super::completeness::ensure_complete;
use super::entry_text::EntryTable;
use super::filter::{FilterOptions, NO_MATCH_MESSAGE};
use super::open::{open_log, read_failure};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::Format;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::log::{EntryJson, SnapshotMatch};
use crate::cli::render::output::{LineStream, PipeReader, notice};
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::text::{paragraph, pluralize};
use crate::payload::StoredHead;
use crate::raft::Index;
use crate::report::Progress;
use crate::state;
use crate::state::entries::Span;

/// Find log entries by index, term, type, block or time
///
/// If a block is no longer in the log, the command looks for it in the snapshots.
#[derive(Debug, clap::Args)]
#[command(override_usage = "op-conductor-init log search [OPTIONS] <DIR>")]
#[command(group = ArgGroup::new("what").required(true).multiple(true).args(["index", "kinds", "term", "block", "since"]))]
#[command(after_help = "\
Examples:
  op-conductor-init log search ./raft-state/sequencer-1 --block 0x9f3c
  op-conductor-init log search ./raft-state/sequencer-1 \\
    --type configuration --term 3..7

Exit status:
  0  at least one match was found
  1  nothing was found
  2  the log could not be searched completely")]
pub(crate) struct Options {
    #[command(flatten)]
    directory: ServerDirOption,

    /// Select the entry at this index, or the entries in a range such as 10..20
    #[arg(long, value_name = "INDEX")]
    index: Option<Span>,

    #[command(flatten)]
    filter: FilterOptions,

    /// Maximum number of entries to show. With --most 1, a search by block number is fast even in
    /// a long log
    #[arg(long, value_name = "N", default_value_t = 100)]
    most: u64,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        self.directory.read(|state| self.search(state.directory()))
    }

    fn search(&self, directory: &Path) -> Result<Verdict, Failure> {
        let match_count = self.search_log(directory)?;
        if match_count == self.most {
            notice(format_args!(
                "note: the search stopped after {}. To see more, increase --most",
                pluralize(match_count, "entry", "entries")
            ));
        }
        if match_count > 0 {
            return Ok(Verdict::Passed);
        }
        if let Some(stored) = self.search_snapshots(directory)? {
            self.print_snapshot_match(stored)?;
            return Ok(Verdict::Passed);
        }
        notice(NO_MATCH_MESSAGE);
        Ok(Verdict::Failed)
    }

    /// Prints the matching entries of the log, and returns their number.
    fn search_log(&self, directory: &Path) -> Result<u64, Failure> {
        let range = self.index_range();
        let mut entries = open_log(directory, *range.start())?;
        let bounds = entries.bounds().map_err(read_failure)?;
        let last_index = bounds.map_or(Index(0), |(_, last)| last);
        let filter = self.filter.to_filter(&entries)?;
        if let Some(number) = self.single_block_number()
            && let Some(index) = entries.find_block(number).map_err(read_failure)?
        {
            entries = open_log(directory, index)?.with_small_first_chunk();
        }

        let table = EntryTable::new(last_index);
        let mut output = LineStream::new();
        let entry_count = last_index
            .0
            .min(range.end().0)
            .saturating_sub(range.start().0);
        let mut bar = Some(ProgressBar::entries("search", entry_count));
        let mut read_count = 0;
        let mut match_count = 0;
        while match_count < self.most
            && let Some(log) = entries.next_log_up_to(*range.end()).map_err(read_failure)?
        {
            read_count += 1;
            if let Some(bar) = &bar {
                bar.advance(1);
            }
            if !filter.matches(&log) {
                continue;
            }

            // The progress bar would be drawn between the rows.
            bar = None;
            if match_count == 0 && self.format.get() == Format::Text {
                output.write_text(&table.header())?;
            }
            match_count += 1;
            let reader = match self.format.get() {
                Format::Text => output.write_text(&table.row(&log))?,
                Format::Json => output.write_json(&EntryJson::new(&log))?,
            };
            if reader == PipeReader::Gone {
                return Ok(match_count);
            }
        }
        output.finish()?;

        if match_count < self.most {
            ensure_complete(directory, &range, read_count)?;
        }
        Ok(match_count)
    }

    /// Returns the range of `--index`, or all indexes.
    fn index_range(&self) -> RangeInclusive<Index> {
        match &self.index {
            Some(Span(span)) => Index(*span.start())..=Index(*span.end()),
            None => Index(0)..=Index(u64::MAX),
        }
    }

    /// Returns the block number if the search is for one entry with that block. Such a search does
    /// not need to scan the log.
    fn single_block_number(&self) -> Option<u64> {
        if self.index.is_some() || self.most != 1 {
            return None;
        }
        self.filter.sole_block_number()
    }

    /// Looks for the block of `--block` in the snapshots, because Raft removes entries from the log
    /// after it takes a snapshot.
    fn search_snapshots(&self, directory: &Path) -> Result<Option<StoredHead>, Failure> {
        let Some(block) = self.filter.block() else {
            return Ok(None);
        };
        let heads = state::heads_of_snapshots(directory).map_err(Failure::new)?;
        Ok(heads.into_iter().find(|stored| block.matches(&stored.head)))
    }

    fn print_snapshot_match(&self, stored: StoredHead) -> Result<(), Failure> {
        let StoredHead {
            head, index, term, ..
        } = stored;
        let mut output = LineStream::new();
        match self.format.get() {
            Format::Text => {
                let text = paragraph(&format!(
                    "The snapshot at index {index} (term {term}) has {head}"
                ));
                output.write_text(text.trim_end())?;
            }
            Format::Json => {
                output.write_json(&SnapshotMatch {
                    snapshot_index: index,
                    snapshot_term: term,
                    block: head,
                })?;
            }
        }
        output.finish()?;
        Ok(())
    }
}
