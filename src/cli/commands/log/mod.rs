//! The `log` subcommand, which reads the Raft log of a running or stopped server.

mod completeness;
mod cut;
mod diff;
pub(super) mod entry_text;
mod export;
mod filter;
mod import;
mod list;
pub(super) mod open;
mod search;
mod stats;

use std::path::PathBuf;

use anyhow::anyhow;
use clap::{Args, Subcommand};

use crate::cli::args::state_source::ShownState;
use crate::cli::failure::{Failure, Verdict};

const HELP: &str = "\
Examples:
  Show the last 20 entries:
    op-conductor-init log ./raft-state/sequencer-1 --tail 20

  Show the blocks of the last 10 minutes, as one JSON object per line:
    op-conductor-init log ./raft-state/sequencer-1 \\
      --type command --since 10m --format json

  Find block 1234567:
    op-conductor-init log search ./raft-state/sequencer-1 --block 1234567

  Compare the logs of two servers:
    op-conductor-init log diff ./raft-state/sequencer-1 ./raft-state/sequencer-2

You can read the log of a running server, because reading takes no lock and
changes no files. Only `log cut` requires a stopped server.

Exit status:
  0  success
  1  `log search` found nothing, or `log diff` found a difference
  2  the log is missing or corrupt, invalid usage, or an I/O error";

/// List, search, compare, export, import or cut a server's Raft log
#[derive(Debug, Args)]
#[command(after_help = HELP, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Option<LogCommand>,
    #[command(flatten)]
    list: list::ListOptions,
}

#[derive(Debug, Subcommand)]
enum LogCommand {
    Search(search::Options),
    Diff(diff::Options),
    Stats(stats::Options),
    Export(export::Options),
    Import(import::Options),
    Cut(cut::Options),
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        match &self.command {
            None => self.list.run(),
            Some(LogCommand::Search(search)) => search.run(),
            Some(LogCommand::Diff(diff)) => diff.run(),
            Some(LogCommand::Stats(stats)) => stats.run(),
            Some(LogCommand::Export(export)) => export.run(),
            Some(LogCommand::Import(import)) => import.run(),
            Some(LogCommand::Cut(cut)) => cut.run(),
        }
    }

    /// Returns whether the subcommand writes a server's directory.
    pub(crate) fn writes_state(&self) -> bool {
        match self.command {
            Some(LogCommand::Import(_) | LogCommand::Cut(_)) => true,
            None
            | Some(
                LogCommand::Search(_)
                | LogCommand::Diff(_)
                | LogCommand::Stats(_)
                | LogCommand::Export(_),
            ) => false,
        }
    }
}

/// The directory of the subcommands of `log` that read one log.
#[derive(Debug, Args)]
struct ServerDirOption {
    /// Directory of one server (<storage dir>/<server id>), or a backup archive. If the archive has
    /// several servers, pass ARCHIVE/ID
    // The flag of `log` itself is absent when a subcommand is given, so the field is optional.
    #[arg(long, value_name = "DIR", required = true)]
    state_dir: Option<PathBuf>,
}

impl ServerDirOption {
    /// Opens the server's state, and runs `command` on it.
    fn read(
        &self,
        command: impl FnOnce(&ShownState) -> Result<Verdict, Failure>,
    ) -> Result<Verdict, Failure> {
        let Some(path) = &self.state_dir else {
            return Err(Failure::new(anyhow!(
                "the directory of a server is required"
            )));
        };
        let state = open::open_server(path)?;
        command(&state).map_err(|failure| state.replace_temp_path_in(failure))
    }
}
