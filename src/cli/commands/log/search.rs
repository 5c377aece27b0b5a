//! `log search`: where something is, in the log or in a snapshot.

use std::ops::RangeInclusive;

use clap::ArgGroup;

use super::completeness::ensure_complete;
use super::entry_text::Columns;
use super::{FilterOptions, StateDirOption, failure, open};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::Format;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::{
    Entry, {self},
};
use crate::cli::render::output::{Lines, Reader, notice};
use crate::cli::render::progress::Bar;
use crate::cli::render::text::{count, paragraph};
use crate::payload::StoredHead;
use crate::raft::Index;
use crate::report::Progress;
use crate::state;
use crate::state::entries::{Span, WantedBlock};

/// Find log entries by index, term, type, block or time
///
/// If a block is no longer in the log, the command looks for it in the snapshots.
#[derive(Debug, clap::Args)]
#[command(override_usage = "op-conductor-init log search --state-dir <DIR> [OPTIONS]")]
#[command(group = ArgGroup::new("what").required(true).multiple(true).args(["index", "kinds", "term", "block", "since"]))]
#[command(after_help = "\
Examples:
  op-conductor-init log search --state-dir ./raft-state/sequencer-1 \\
    --block 0x9f3c
  op-conductor-init log search --state-dir ./raft-state/sequencer-1 \\
    --type configuration --term 3..7

Exit status:
  0  at least one match was found
  1  nothing was found
  2  the log could not be searched completely")]
pub(crate) struct Options {
    #[command(flatten)]
    directory: StateDirOption,

    /// Select the entry at this index, or the entries in a range such as 10..20
    #[arg(long, value_name = "INDEX")]
    index: Option<Span>,

    #[command(flatten)]
    filter: FilterOptions,

    /// Maximum number of entries to show. With --most 1, a search by block number is fast even in
    /// a long log
    #[arg(long, value_name = "NUMBER", default_value_t = 100)]
    most: u64,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let span = self.index.clone().map_or(0..=u64::MAX, |Span(span)| span);
        let found = self.in_log(&span)?;
        if found == self.most {
            notice(format_args!(
                "note: the search stopped after {}. To see more, increase --most",
                count(found, "entry", "entries")
            ));
        }
        if found > 0 || self.in_snapshot()? {
            return Ok(Verdict::Fine);
        }
        notice("no matching entries found");
        Ok(Verdict::Bad)
    }

    /// Prints the matching entries of the log, and returns their number.
    fn in_log(&self, span: &RangeInclusive<u64>) -> Result<u64, Failure> {
        let directory = self.directory.path()?;
        let range = Index(*span.start())..=Index(*span.end());
        let mut entries = open("--state-dir", directory, *range.start())?;
        let last_index = entries
            .bounds()
            .map_err(failure)?
            .map_or(Index(0), |(_, last)| last);
        let columns = Columns::up_to(last_index);
        let filter = self.filter.filter(&entries)?;
        if let Some(number) = self.only_block()
            && let Some(index) = entries.find_block(number).map_err(failure)?
        {
            entries = open("--state-dir", directory, index)?.few();
        }

        let mut output = Lines::new();
        let mut bar = Some(Bar::entries(
            "search",
            last_index.0.min(*span.end()).saturating_sub(*span.start()),
        ));
        let mut read_count = 0;
        let mut found = 0;
        while found < self.most
            && let Some(log) = entries.next_log_up_to(*range.end()).map_err(failure)?
        {
            read_count += 1;
            if let Some(bar) = &bar {
                bar.advance(1);
            }
            if !filter.wants(&log) {
                continue;
            }
            // The progress bar would be drawn between the rows.
            bar = None;
            if found == 0 && self.format.get() == Format::Text {
                output.text(&columns.header())?;
            }
            found += 1;
            let reader = match self.format.get() {
                Format::Text => output.text(&columns.row(&log))?,
                Format::Json => output.json(&Entry::new(&log))?,
            };
            if reader == Reader::Gone {
                return Ok(found);
            }
        }
        output.end()?;
        if found < self.most {
            ensure_complete(directory, &range, read_count)?;
        }
        Ok(found)
    }

    /// The number of the block, when one entry with it is all that is wanted.
    fn only_block(&self) -> Option<u64> {
        let FilterOptions {
            kinds,
            term,
            block,
            since,
        } = &self.filter;
        let is_alone =
            self.index.is_none() && kinds.is_empty() && term.is_none() && since.is_none();
        match block {
            Some(WantedBlock::Numbers(Span(numbers))) if is_alone && self.most == 1 => {
                (numbers.start() == numbers.end()).then_some(*numbers.start())
            }
            _ => None,
        }
    }

    /// Whether the snapshot has the block: raft truncates the log before it.
    fn in_snapshot(&self) -> Result<bool, Failure> {
        let Some(block) = &self.filter.block else {
            return Ok(false);
        };
        let heads = state::heads_of_snapshots(self.directory.path()?).map_err(Failure::unable)?;
        let Some(stored) = heads.into_iter().find(|stored| block.is(&stored.head)) else {
            return Ok(false);
        };
        let StoredHead {
            head, index, term, ..
        } = stored;
        let mut output = Lines::new();
        match self.format.get() {
            Format::Text => output.text(
                paragraph(&format!(
                    "The snapshot at index {index} (term {term}) has {head}"
                ))
                .trim_end(),
            )?,
            Format::Json => output.json(&json::in_snapshot(index, term, head))?,
        };
        output.end()?;
        Ok(true)
    }
}
