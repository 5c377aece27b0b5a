//! `log export`, which writes entries as JSON lines that `log import` can read.

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};

use super::ServerDirOption;
use super::completeness::{MISSING_ENTRIES_HINT, ensure_complete};
use super::open::{has_corrupt_meta_page, open_log, read_bounds, read_failure};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output::{LineStream, PipeReader, notice};
use crate::cli::render::progress::ProgressBar;
use crate::raft::Index;
use crate::report::Progress;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR};
use crate::state::entries::Indexes;
use crate::state::export_import::{Line, create_payload_directory};
use crate::state::snapshots;

/// Export log entries as JSON lines that `log import` can read
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init log export ./raft-state/sequencer-1 > log.ndjson
  op-conductor-init log export ./raft-state/sequencer-1 \\
    --payloads ./blocks 100..200 > some.ndjson

Exit status:
  0  the entries were exported
  2  the log is missing or corrupt, the log has a gap that no snapshot covers,
     or an I/O error occurred")]
pub(crate) struct Options {
    #[command(flatten)]
    directory: ServerDirOption,

    /// Log indexes to export: 10..20 (inclusive), 10.., ..20, 15, or ~10 for the last 10 entries
    /// [default: all]
    #[arg(value_name = "RANGE")]
    indexes: Option<Indexes>,

    /// Write each block payload to its own file in this new directory. Each exported entry then
    /// contains the name of its file instead of the payload
    #[arg(long, value_name = "DIR")]
    payloads: Option<PathBuf>,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        self.directory.read(|state| self.export(state.directory()))
    }

    fn export(&self, directory: &Path) -> Result<Verdict, Failure> {
        ensure_valid_meta_pages(directory)?;
        let bounds = read_bounds(directory)?;
        let range = self.indexes.clone().unwrap_or_default().to_range(bounds);
        let mut entries = open_log(directory, *range.start())?;
        let payload_dir = self
            .payloads
            .as_deref()
            .map(create_payload_directory)
            .transpose()
            .context("--payloads: cannot create the directory")
            .map_err(Failure::new)?;

        let mut output = LineStream::new();
        let bar =
            ProgressBar::printed_entries("export", range.end().0.saturating_sub(range.start().0));
        let mut read_count = 0;
        let mut previous: Option<Index> = None;
        let mut last_gap = None;
        while let Some(log) = entries.next_log_up_to(*range.end()).map_err(read_failure)? {
            if let Some(previous) = previous
                && log.index.0 > previous.0.saturating_add(1)
            {
                last_gap = Some((previous.0 + 1, log.index.0 - 1));
            }
            previous = Some(log.index);
            read_count += 1;
            bar.advance(1);

            let line = Line::new(&log, payload_dir.as_deref())
                .context("--payloads: cannot write a payload file")
                .map_err(Failure::new)?;
            if output.write_unversioned_json(&line)? == PipeReader::Gone {
                return Ok(Verdict::Passed);
            }
        }
        output.finish()?;

        if let Some((first, last)) = last_gap {
            report_gap(directory, first, last)?;
        }
        ensure_complete(directory, &range, read_count)?;
        Ok(Verdict::Passed)
    }
}

/// Fails if a meta page of the log is corrupt, because the export could lack the latest entries.
fn ensure_valid_meta_pages(directory: &Path) -> Result<(), Failure> {
    if !has_corrupt_meta_page(&directory.join(LOG_FILE)) {
        return Ok(());
    }
    let error = anyhow!(
        "the latest entries of {} may be missing, because one of the two meta pages of {LOG_FILE} \
         is corrupt",
        directory.display()
    );
    Err(Failure::new(error)
        .hint("run `verify` for details. To save all entries, run `salvage` with --output-dir"))
}

/// Reports the last gap in the exported lines, which `log import` would reject. Fails unless a
/// snapshot reaches its end.
///
/// The file itself need not have this gap: a running server can truncate its log ahead of the
/// export.
fn report_gap(directory: &Path, first: u64, last: u64) -> Result<(), Failure> {
    let next = last.saturating_add(1);
    let text = format!(
        "the export is incomplete. Its last gap is at entries {first} to {last}, so `log import` \
         accepts only the entries from index {next} onwards"
    );
    let snapshots = snapshots::list(&directory.join(SNAPSHOTS_DIR)).map_err(Failure::new)?;
    if !snapshots.covers_index(Index(last)) {
        return Err(Failure::new(anyhow!(text)).hint(MISSING_ENTRIES_HINT));
    }
    notice(format_args!(
        "warning: {text}. A snapshot covers the missing entries"
    ));
    Ok(())
}
