//! The `backups` subcommand, which lists, verifies and prunes existing backups.

pub(super) mod list;
mod metrics;
mod prune;
mod verify;

use clap::{Args, Subcommand, ValueEnum};

use self::list::ListOptions;
use self::prune::PruneOptions;
use self::verify::VerifyOptions;
use crate::backup::{SkipCause, SkippedBackup};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output::warn_even_if_quiet;
use crate::cli::render::text::pluralize;

const HELP: &str = "\
Examples:
  op-conductor-init backups list /backups
  op-conductor-init backups verify /backups
  op-conductor-init backups verify /backups/raft-backup-20260131-235959
  op-conductor-init backups prune /backups --keep 14

Exit status:
  0  success
  1  `backups verify` found an error, or the path is not a backup
  2  failed: invalid usage, or an I/O error";

/// List, verify or prune backups
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    #[command(subcommand)]
    command: BackupsCommand,
}

#[derive(Debug, Subcommand)]
enum BackupsCommand {
    List(ListOptions),
    Verify(VerifyOptions),
    Prune(PruneOptions),
}

/// The output formats of `backups list` and `backups verify`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum BackupsFormat {
    /// Human-readable text
    Text,
    /// JSON, for scripts
    Json,
    /// Gauges for the textfile collector of node_exporter
    Prometheus,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        match &self.command {
            BackupsCommand::List(list) => list.run(),
            BackupsCommand::Verify(verify) => verify.run(),
            BackupsCommand::Prune(prune) => prune.run(),
        }
    }
}

/// Warns about each backup that was skipped in a directory of backups.
pub(crate) fn report_skipped(skipped_backups: &[SkippedBackup]) {
    for skipped in skipped_backups {
        let subject = match skipped.cause {
            SkipCause::Corrupt => "invalid backup",
            SkipCause::Unreadable => "unreadable backup",
            _ => "backup",
        };
        let consequence = match (skipped.cause, skipped.blocks_lost) {
            (SkipCause::Corrupt, Some(count)) => format!(
                "Using another backup loses {}.",
                pluralize(count, "block", "blocks")
            ),
            (SkipCause::Corrupt | SkipCause::Unreadable, _) => {
                "Using another backup may lose blocks.".to_owned()
            }
            (_, Some(count @ 1..)) => format!(
                "The skipped backup is {} ahead. To use it, pass its path.",
                pluralize(count, "block", "blocks")
            ),
            _ => "To use the skipped backup, pass its path.".to_owned(),
        };
        warn_even_if_quiet(format_args!(
            "warning: skipped the {subject} {}: {}. {consequence}",
            skipped.backup.display(),
            skipped.reason
        ));
    }
}
