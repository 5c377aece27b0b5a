//! The `salvage` subcommand, which saves the readable data of corrupt databases.

mod text;

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueEnum};

use crate::cli::args::shared::{FormatOption, LockTimeoutOption, StateDirOption};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::set_quiet_findings;
use crate::cli::render::json::salvage::SalvageOutput;
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::replacement_notices::report_interrupted_replacement;
use crate::salvage::{self, Error, SalvageOptions, WhichLog};
use crate::state::RunMode;
use crate::state::compact::Destination;

const HELP: &str = "\
Examples:
  Save the readable data of a stopped server, and report possible data loss:
    op-conductor-init salvage ./raft-state/sequencer-1 \\
      --output-dir ./salvaged

  Repair the databases in place, but only if no data was lost:
    op-conductor-init salvage ./raft-state/sequencer-1 --in-place

The command reads every page, including unreachable pages. With --output-dir, it
leaves the original unchanged, and rebuilds a missing or corrupt file of the
latest snapshot if the log has the necessary data. A database can be a symbolic
link to a block device. Unreadable disk sectors are treated as corrupt.

Do not start a server on state that may have lost a log entry or a vote. The
server could help to elect a second leader, or a leader that lacks a committed
entry. Such state is marked with a salvage.json file, which `verify`, `restore`
and `recover` check.

If data was lost and a quorum of the other servers is healthy, remove the server
from the cluster and re-add it with an empty directory. If there is no quorum,
pass both the salvaged state and its corrupt original to `recover plan`.

Exit status:
  0  no data was lost
  1  data may have been lost (--output-dir is written, but --in-place replaces
     nothing), or refused because the server is running or the output exists
  2  invalid usage, not enough disk space, or an I/O error; nothing was changed";

/// Save the readable data of a server's corrupt databases, and report any data loss
#[derive(Debug, Args)]
#[command(
    override_usage = "op-conductor-init salvage [OPTIONS] <DIR> --output-dir <DIR>\n       \
                      op-conductor-init salvage [OPTIONS] <DIR> --in-place"
)]
#[command(after_help = HELP, group = ArgGroup::new("target").required(true).args(["output_dir", "in_place"]))]
pub(crate) struct Options {
    #[command(flatten)]
    state_dir: StateDirOption,

    /// Write the salvaged state to this directory, and leave the original unchanged
    #[arg(long, value_name = "DIR")]
    output_dir: Option<PathBuf>,

    /// Replace the databases, but only if no data was lost. The old files are kept in
    /// .replaced-<time>
    #[arg(long)]
    in_place: bool,

    /// Meta page to read the log from. The latest term and vote are always kept
    #[arg(long, value_name = "META", value_enum, default_value_t = MetaPage::Newer)]
    meta: MetaPage,

    /// Run all checks on a temporary copy, and change nothing. The exit status is that of a real
    /// run
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

/// The meta page that a log is read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum MetaPage {
    /// Use the last transaction, and add any newer entries that are found
    Newer,
    /// Use the log as it was before the last transaction
    Older,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let destination = self
            .output_dir
            .as_deref()
            .map_or(Destination::InPlace, Destination::Directory);
        let which_log = match self.meta {
            MetaPage::Newer => WhichLog::Newest,
            MetaPage::Older => WhichLog::Older,
        };
        let mode = RunMode::from_dry_run(self.dry_run);
        let bar = ProgressBar::bytes("salvage");
        let salvaged = salvage::salvage(
            self.state_dir.path(),
            SalvageOptions {
                which_log,
                dry_run: self.dry_run,
            },
            destination,
            self.lock_timeout.get(),
            &bar,
        )
        .map_err(salvage_failure)?;

        for recovery in &salvaged.interrupted {
            report_interrupted_replacement(recovery);
        }
        set_quiet_findings(
            salvaged.corruption.iter().chain(&salvaged.possible_losses),
            "",
        );
        self.format
            .print(
                || text::render(&salvaged, self.state_dir.path(), mode),
                || SalvageOutput::new(&salvaged, mode),
            )
            .map_err(|failure| match mode {
                RunMode::Real => failure.after_success("the state was salvaged"),
                RunMode::DryRun => failure,
            })?;
        Ok(if salvaged.nothing_lost {
            Verdict::Passed
        } else {
            Verdict::Failed
        })
    }
}

/// Converts an error of `salvage` or `log cut` into a failure with the matching exit status.
pub(super) fn salvage_failure(error: Error) -> Failure {
    match error {
        Error::Durable(error) => error.into(),
        Error::State(error) => error.into(),
        Error::Exchanged { .. } => {
            Failure::refused(error).hint("stop the server and swap the names of the two files")
        }
        _ => Failure::new(error),
    }
}
