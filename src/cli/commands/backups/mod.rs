//! The `backups` subcommand, which lists, verifies and prunes existing backups.

mod directories;
mod list;
mod max_age;
mod metrics;
mod period;
mod prune;
mod verify;

use clap::{Args, Subcommand, ValueEnum};

use self::list::ListOptions;
use self::prune::PruneOptions;
use self::verify::VerifyOptions;
use crate::cli::failure::{Failure, Verdict};

const HELP: &str = "\
Examples:
  op-conductor-init backups list /backups
  op-conductor-init backups list /backups --max-age 26h
  op-conductor-init backups verify /backups
  op-conductor-init backups verify /backups/raft-backup-20260131-235959
  op-conductor-init backups prune /backups --keep 14
  op-conductor-init backups prune /backups --keep-within 30d
  op-conductor-init backups prune /backups/chain-a /backups/chain-b --keep 14

Exit status:
  0  success
  1  `backups verify` found an error, --max-age found no recent backup, or the
     path is not a backup
  2  failed: invalid usage, an I/O error, or a backup could not be removed";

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
