//! `log`: entries as a table, or one JSON object a line.

use super::completeness::ensure_complete;
use super::entry_text::{Columns, whole};
use super::{FilterOptions, StateDirOption, failure, open};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::Format;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::Entry;
use crate::cli::render::output::{Lines, Reader};
use crate::cli::render::progress::Bar;
use crate::raft::{Log, LogType};
use crate::report::Progress;
use crate::state::entries::{Entries, Indexes};

#[derive(Debug, clap::Args)]
pub(crate) struct ListOptions {
    #[command(flatten)]
    directory: StateDirOption,

    /// Log indexes to show: 10..20 (inclusive), 10.., ..20, 15, or ~10 for the last 10 entries
    /// [default: all]
    #[arg(value_name = "RANGE")]
    indexes: Option<Indexes>,

    #[command(flatten)]
    filter: FilterOptions,

    /// Show the complete block payload of each command entry
    #[arg(long)]
    payload: bool,

    #[command(flatten)]
    format: FormatOption,
}

impl ListOptions {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let directory = self.directory.path()?;
        let bounds = open("--state-dir", directory, crate::raft::Index(0))?
            .bounds()
            .map_err(failure)?;
        let range = self.indexes.clone().unwrap_or_default().within(bounds);
        let mut entries = Entries::open(directory, *range.start()).map_err(failure)?;
        let filter = self.filter.filter(&entries)?;
        let columns = Columns::up_to(bounds.map_or(*range.start(), |(_, last)| last));
        let mut output = Lines::new();
        let bar = Bar::printed_entries("log", range.end().0.saturating_sub(range.start().0));
        if self.format.get() == Format::Text && output.text(&columns.header())? == Reader::Gone {
            return Ok(Verdict::Fine);
        }
        let mut read_count = 0;
        while let Some(log) = entries.next_log_up_to(*range.end()).map_err(failure)? {
            read_count += 1;
            bar.advance(1);
            if !filter.wants(&log) {
                continue;
            }
            let reader = match self.format.get() {
                Format::Json => output.json(&self.entry(&log))?,
                Format::Text => {
                    let mut lines = columns.row(&log);
                    if self.payload && log.kind == LogType::Command {
                        let whole = whole(log.data.as_deref().unwrap_or_default());
                        lines += &whole.map_or_else(
                            |error| format!("\n{error}"),
                            |whole| format!("\n{whole:#}"),
                        );
                    }
                    output.text(&lines)?
                }
            };
            if reader == Reader::Gone {
                return Ok(Verdict::Fine);
            }
        }
        output.end()?;
        ensure_complete(directory, &range, read_count)?;
        Ok(Verdict::Fine)
    }

    fn entry(&self, log: &Log<'_>) -> Entry {
        let mut entry = Entry::new(log);
        if self.payload && log.kind == LogType::Command {
            match whole(log.data.as_deref().unwrap_or_default()) {
                Ok(whole) => entry.payload = Some(whole),
                Err(error) => entry.error = Some(error),
            }
        }
        entry
    }
}
