//! `log` without a subcommand, which lists entries as a table or as one JSON object per line.

use std::path::Path;

use super::ServerDirOption;
use super::completeness::ensure_complete;
use super::entry_text::{EntryTable, payload_json};
use super::filter::{FilterOptions, NO_MATCH_MESSAGE};
use super::open::{read_bounds, read_failure};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::Format;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::log::EntryJson;
use crate::cli::render::output::{LineStream, PipeReader, notice};
use crate::cli::render::progress::ProgressBar;
use crate::raft::{Log, LogType};
use crate::report::Progress;
use crate::state::entries::{Entries, Indexes};

#[derive(Debug, clap::Args)]
pub(crate) struct ListOptions {
    #[command(flatten)]
    directory: ServerDirOption,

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
        self.directory.read(|state| self.list(state.directory()))
    }

    fn list(&self, directory: &Path) -> Result<Verdict, Failure> {
        let bounds = read_bounds(directory)?;
        let range = self.indexes.clone().unwrap_or_default().to_range(bounds);
        let mut entries = Entries::open(directory, *range.start()).map_err(read_failure)?;
        let filter = self.filter.to_filter(&entries)?;

        let table = EntryTable::new(bounds.map_or(*range.start(), |(_, last)| last));
        let mut output = LineStream::new();
        let bar =
            ProgressBar::printed_entries("log", range.end().0.saturating_sub(range.start().0));

        let mut read_count = 0;
        let mut has_match = false;
        while let Some(log) = entries.next_log_up_to(*range.end()).map_err(read_failure)? {
            read_count += 1;
            bar.advance(1);
            if !filter.matches(&log) {
                continue;
            }
            if !has_match && self.format.get() == Format::Text {
                output.write_text(&table.header())?;
            }
            has_match = true;
            let reader = match self.format.get() {
                Format::Json => output.write_json(&self.entry_json(&log))?,
                Format::Text => self.write_entry_text(&mut output, table, &log)?,
            };
            if reader == PipeReader::Gone {
                return Ok(Verdict::Passed);
            }
        }
        output.finish()?;

        ensure_complete(directory, &range, read_count)?;
        if !has_match {
            notice(NO_MATCH_MESSAGE);
        }
        Ok(Verdict::Passed)
    }

    /// Writes the table row of an entry, followed by its block if `--payload` was given.
    fn write_entry_text(
        &self,
        output: &mut LineStream,
        table: EntryTable,
        log: &Log<'_>,
    ) -> Result<PipeReader, Failure> {
        let reader = output.write_text(&table.row(log))?;
        if reader == PipeReader::Gone || !self.shows_payload(log) {
            return Ok(reader);
        }
        match payload_json(log) {
            // All values of a block are hexadecimal. Escaping them as text would change nothing, and
            // would take most of the command's time.
            Ok(payload) => output.write_indented_json(&payload),
            Err(error) => output.write_text(&error),
        }
    }

    /// Returns the JSON line of an entry, which includes its block if `--payload` was given.
    fn entry_json(&self, log: &Log<'_>) -> EntryJson {
        let mut entry = EntryJson::new(log);
        if self.shows_payload(log) {
            match payload_json(log) {
                Ok(payload) => entry.payload = Some(payload),
                Err(error) => entry.error = Some(error),
            }
        }
        entry
    }

    fn shows_payload(&self, log: &Log<'_>) -> bool {
        self.payload && log.kind == LogType::Command
    }
}
