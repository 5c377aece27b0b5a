//! The `compact` subcommand, which rewrites databases without their free pages.

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};

use super::discard_replaced::discard_replaced;
use crate::cli::args::shared::{FormatOption, LockTimeoutOption, StateDirOption};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::compact::CompactOutput;
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::replacement_notices::{report_interrupted_replacement, undo_instructions};
use crate::cli::render::text::{
    ResultWord, format_bytes, paragraph, pluralize, result_line, table,
};
use crate::state::RunMode;
use crate::state::compact::{self, Compacted, Destination};

const HELP: &str = "\
Examples:
  Compact one stopped server in place, and keep its old files:
    op-conductor-init compact ./raft-state/sequencer-1 --in-place

  Write compacted copies of all servers to a new directory:
    op-conductor-init compact ./raft-state --output-dir ./small

Compaction removes free pages and does not change any stored data. The new files
are compared with the originals before anything is replaced.

The command refuses a database with a corrupt page, and a log with a gap that no
snapshot covers. Use `salvage` in those cases. An error in the content of an
entry, such as a wrong block hash, does not stop the command.

Exit status:
  0  the databases were compacted, or the dry run passed
  1  refused: a server is running, a file is corrupt, or the output exists
  2  invalid usage, not enough disk space, or an I/O error; nothing was changed";

/// Shrink the databases of stopped servers by removing free pages
#[derive(Debug, Args)]
#[command(
    override_usage = "op-conductor-init compact [OPTIONS] <DIR> --output-dir <DIR>\n       \
                      op-conductor-init compact [OPTIONS] <DIR> --in-place"
)]
#[command(after_help = HELP, group = ArgGroup::new("target").required(true).args(["output_dir", "in_place"]))]
pub(crate) struct Options {
    #[command(flatten)]
    state_dir: StateDirOption,

    /// Write the compacted state to this directory, and leave the original unchanged
    #[arg(long, value_name = "DIR")]
    output_dir: Option<PathBuf>,

    /// Replace the databases with the compacted ones. The old files are kept in .replaced-<time>
    #[arg(long)]
    in_place: bool,

    /// Delete the old files after a successful --in-place compaction
    #[arg(long)]
    discard_replaced: bool,

    /// Run all checks on a temporary copy, and change nothing. The exit status is that of a real
    /// run
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let destination = self
            .output_dir
            .as_deref()
            .map_or(Destination::InPlace, Destination::Directory);
        let mode = RunMode::from_dry_run(self.dry_run);
        let outcome = compact::compact(
            self.state_dir.path(),
            compact::CompactOptions {
                destination,
                dry_run: self.dry_run,
            },
            self.lock_timeout.get(),
            &ProgressBar::bytes("compact"),
        )?;

        for recovery in &outcome.interrupted {
            report_interrupted_replacement(recovery);
        }
        let kept = match outcome.replaced {
            Some(replaced) if self.discard_replaced => {
                discard_replaced(replaced, "the state was compacted")?
            }
            replaced => replaced,
        };

        self.format
            .print(
                || render_result(&outcome.files, kept.as_deref(), mode),
                || CompactOutput::new(&outcome.files, kept.as_deref(), mode),
            )
            .map_err(|failure| match mode {
                RunMode::Real => failure.after_success("the state was compacted"),
                RunMode::DryRun => failure,
            })?;
        Ok(Verdict::Passed)
    }
}

/// Renders the old and new size of each file. `kept` is the directory that holds the old files.
fn render_result(files: &[Compacted], kept: Option<&Path>, mode: RunMode) -> String {
    let before: u64 = files.iter().map(|file| file.before).sum();
    let after: u64 = files.iter().map(|file| file.after).sum();
    let change = format!(
        "{} from {} to {} ({} of the old size)",
        pluralize(files.len() as u64, "file", "files"),
        format_bytes(before),
        format_bytes(after),
        percent(after, before)
    );
    let summary = match mode {
        RunMode::Real => format!("compacted {change}"),
        RunMode::DryRun => format!("would compact {change} (dry run)"),
    };
    let mut text = result_line(ResultWord::Ok, &summary);
    text.push('\n');
    text += &table(
        &["SERVER", "FILE", "OLD SIZE", "NEW SIZE", "RATIO"],
        files.iter().map(file_row),
    );
    if let Some(kept) = kept {
        text.push('\n');
        text += &undo_instructions(kept);
        text += &paragraph(&format!(
            "To free the disk space, delete {}",
            kept.display()
        ));
    }
    text
}

fn file_row(file: &Compacted) -> Vec<String> {
    vec![
        file.id.clone(),
        file.file.to_owned(),
        format_bytes(file.before),
        format_bytes(file.after),
        percent(file.after, file.before),
    ]
}

fn percent(part: u64, total: u64) -> String {
    format!("{}%", part.saturating_mul(100) / total.max(1))
}
