//! The `replay` subcommand, which brings an op-node and its execution client up to a Raft log.

mod check_watcher;
mod destination;
mod text;
mod watch;

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use destination::{DestinationOptions, ReplayDestination};

use super::log::open::open_server;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::{self, Format};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::replay::ReplayOutput;
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::prompt::{confirm, report_cancellation};
use crate::replay::manual::{self, Report};
use crate::replay::{ClusterSource, Obstacle, Replay};
use crate::state::raft_chain;
use crate::state::watcher::saved_blocks::SavedBlocks;

const HELP: &str = "\
Examples:
  On a sequencer's host, after a power failure:
    op-conductor-init replay
  From a backup, to any op-node:
    op-conductor-init replay backup.tar.zst/sequencer-1 \\
      --node-rpc http://seq-1:9545 --execution-rpc http://seq-1:8545
  Unattended, beside an op-conductor:
    op-conductor-init replay --watch /var/lib/op-conductor/sequencer-1 \\
      --node-rpc http://localhost:9545 --execution-rpc http://localhost:8545 \\
      --conductor-rpc http://localhost:8547

`replay` cannot see whether L1 has reorganized since the blocks were built. It
never starts or stops a sequencer, and never changes the Raft state. For the
rules, run `explain reference/replay`.

Exit status:
  0  the execution client has the committed blocks, or the dry run passed
  1  blocks are missing or were not imported, or a safety check refused
  2  op-node or the execution client does not respond, or the log is unreadable";

/// Bring an op-node and its execution client up to the blocks in a Raft log
///
/// Execution clients lose their latest blocks in a crash, and no sequencer can start without them.
/// This command posts those blocks to op-node, and waits until the client has imported them. With
/// --watch, it saves them before they leave the log, and replays them if it can rule out a second
/// sequencer.
#[derive(Debug, Args)]
#[command(
    after_help = HELP,
    override_usage = "op-conductor-init replay [OPTIONS] [DIR]"
)]
pub(crate) struct Options {
    /// State directory of one server, or a backup of it [default: that of the local op-conductor]
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,

    #[command(flatten)]
    destination: DestinationOptions,

    /// Directory in which --watch saves blocks [default: <raft.storage.dir>-replay/<server id>]
    #[arg(long, value_name = "DIR")]
    saved_blocks: Option<PathBuf>,

    /// Keep running, save the blocks in every stall, and replay them if no second sequencer can be
    /// active
    #[arg(long, conflicts_with_all = ["yes", "dry_run"])]
    watch: bool,

    /// Only read the record of the watcher, and exit with 1 if it cannot save or is not running
    #[arg(long, conflicts_with_all = ["watch", "yes", "dry_run"])]
    check_watcher: bool,

    /// Confirm that no other sequencer is active for this chain, instead of being asked
    #[arg(long, short)]
    yes: bool,

    /// Run all checks and name the blocks, without posting them
    #[arg(long)]
    dry_run: bool,

    /// Time in which the execution client must import each block
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = values::parse_timeout)]
    timeout: Duration,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        if self.check_watcher {
            let saved_dir = self.saved_blocks.as_deref();
            return check_watcher::run(self.state_dir.as_deref(), saved_dir, &self.format);
        }
        let destination = self.destination.resolve(self.state_dir.as_deref())?;
        let local_dir = destination.local_dir();
        let Some(dir) = self.state_dir.as_deref().or(local_dir) else {
            return Err(Failure::new(anyhow!("no state directory was given"))
                .hint("pass <raft.storage.dir>/<server id>, or a backup of that server"));
        };
        let dir = dir.to_owned();
        let saved_dir = self
            .saved_blocks
            .clone()
            .or_else(|| SavedBlocks::default_dir(local_dir.unwrap_or(&dir)));
        if self.watch {
            let destination = destination.into_lasting()?;
            let replay = self.replay(dir, saved_dir, &destination);
            self.destination.follow_members_file(&replay.cluster);
            return watch::run(&replay, self.format.get());
        }

        let state = open_server(&dir)?;
        let replay = self.replay(state.directory().to_owned(), saved_dir, &destination);
        let report = destination
            .run_beside(|| self.replay_once(&replay))?
            .map_err(|failure| state.replace_temp_path_in(failure))?;
        let Some(report) = report else {
            return Ok(report_cancellation());
        };
        self.format.print(
            || text::render(&report, self.dry_run),
            || ReplayOutput::new(&report, self.dry_run, text::summary(&report, self.dry_run)),
        )?;
        Ok(match &report.obstacle {
            None => Verdict::Passed,
            Some(obstacle) if obstacle.is_inconclusive() => Verdict::Inconclusive,
            Some(_) => Verdict::Failed,
        })
    }

    fn replay(
        &self,
        server_dir: PathBuf,
        saved_dir: Option<PathBuf>,
        destination: &ReplayDestination,
    ) -> Replay {
        Replay {
            server_dir,
            saved_dir,
            node: destination.node(),
            cluster: ClusterSource::new(destination.cluster.clone()),
            timeout: self.timeout,
        }
    }

    /// Replays the blocks, and asks for the confirmation if it is needed and can be given. Returns
    /// `None` if the operator declines before anything has changed.
    fn replay_once(&self, replay: &Replay) -> Result<Option<Report>, Failure> {
        if self.dry_run {
            return manual::dry_run(replay).map(Some).map_err(read_failure);
        }
        let run = |is_confirmed| {
            manual::run(replay, is_confirmed, &ProgressBar::blocks("replaying"))
                .map_err(read_failure)
        };
        let report = run(self.yes)?;
        let can_ask = io::stdin().is_terminal() && self.format.get() == Format::Text;
        // The answer can take long, so all checks are repeated afterwards.
        if report.obstacle == Some(Obstacle::NotConfirmed) && can_ask {
            if !confirm(&text::question(&report))? {
                return Ok(report.has_begun.then_some(report));
            }
            return run(true).map(Some);
        }
        Ok(Some(report))
    }
}

fn read_failure(error: raft_chain::Error) -> Failure {
    Failure::new(error).hint("if this error persists, replay from the state of another server")
}
