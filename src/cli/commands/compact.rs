//! `compact`: databases written afresh.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{ArgGroup, Args};

use crate::cli::args::shared::{FormatOption, LockTimeoutOption, StateDirOption};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json as answer;
use crate::cli::render::output::notice;
use crate::cli::render::progress::Bar;
use crate::cli::render::replacement_notices::{kept_text, report_recovery};
use crate::cli::render::text::{ResultWord, bytes, count, paragraph, result_line, table};
use crate::state::compact::{
    Compacted, Destination, {self},
};

const HELP: &str = "\
Examples:
  Compact one stopped server in place, and keep its old files:
    op-conductor-init compact --state-dir ./raft-state/sequencer-1 --in-place

  Write compacted copies of all servers to a new directory:
    op-conductor-init compact --state-dir ./raft-state --output-dir ./small

Compaction removes free pages and does not change any stored data. The new files
are compared with the originals before anything is replaced.

The command refuses a database with a corrupt page, and a log with a gap that no
snapshot covers. Use `salvage` in those cases.

Exit status:
  0  the databases were compacted
  1  refused: a server is running, a file is corrupt, or the output exists
  2  invalid usage, not enough disk space, or an I/O error; nothing was changed";

/// Shrink the databases of stopped servers by removing free pages
#[derive(Debug, Args)]
#[command(
    override_usage = "op-conductor-init compact --state-dir <DIR> --output-dir <DIR>\n       op-conductor-init compact --state-dir <DIR> --in-place"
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

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let target = self
            .output_dir
            .as_deref()
            .map_or(Destination::InPlace, Destination::Directory);
        let outcome = compact::compact(
            self.state_dir.path(),
            target,
            self.lock_timeout.get(),
            &Bar::bytes("compact"),
        )?;
        outcome.recovered.iter().for_each(report_recovery);
        let kept = match outcome.replaced {
            Some(replaced) if self.discard_replaced => {
                discard(replaced, "the state was compacted")?
            }
            replaced => replaced,
        };
        let (files, kept) = (&outcome.files, kept.as_deref());
        let printed = self
            .format
            .print(|| text(files, kept), || answer::compaction(files, kept));
        printed.map_err(|failure| failure.after("the state was compacted"))?;
        Ok(Verdict::Fine)
    }
}

/// Removes raft's files of what was replaced; where the rest is. The new state is in its place already, whatever happens
/// here, as `done` says.
pub(crate) fn discard(replaced: PathBuf, done: &str) -> Result<Option<PathBuf>, Failure> {
    let kept = crate::state::discard(&replaced)
        .with_context(|| format!("{done}, but {} could not be removed", replaced.display()))
        .map_err(Failure::unable)?;
    for path in &kept {
        notice(format_args!(
            "note: {} was not deleted, because it is not a Raft file",
            path.display()
        ));
    }
    Ok(replaced.exists().then_some(replaced))
}

fn text(files: &[Compacted], kept: Option<&Path>) -> String {
    let before: u64 = files.iter().map(|file| file.before).sum();
    let after: u64 = files.iter().map(|file| file.after).sum();
    let summary = format!(
        "compacted {} from {} to {} ({} of the old size)",
        count(files.len() as u64, "file", "files"),
        bytes(before),
        bytes(after),
        percent(after, before)
    );
    let mut text = result_line(ResultWord::Ok, &summary);
    text.push('\n');
    text += &table(
        &["SERVER", "FILE", "OLD SIZE", "NEW SIZE", "RATIO"],
        files.iter().map(row),
    );
    if let Some(kept) = kept {
        text.push('\n');
        text += &kept_text(kept);
        text += &paragraph("To free the disk space, delete the directory with the old state.");
    }
    text
}

fn row(file: &Compacted) -> Vec<String> {
    vec![
        file.id.clone(),
        file.file.to_owned(),
        bytes(file.before),
        bytes(file.after),
        percent(file.after, file.before),
    ]
}

fn percent(part: u64, whole: u64) -> String {
    format!("{}%", part.saturating_mul(100) / whole.max(1))
}
