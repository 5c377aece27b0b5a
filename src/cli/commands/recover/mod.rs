//! The `recover` subcommand, which restarts a cluster that lost its quorum, its addresses or its
//! unsafe head.

mod apply;
mod collect;
mod output_file;
mod plan;

use clap::Subcommand;

use crate::cli::failure::{Failure, Verdict};

const HELP: &str = "\
To recover from the loss of a quorum:
  1. Stop sequencing. Stop every op-conductor, and keep it stopped.
  2. Copy the state directories of all surviving servers to one host, and run
     `recover plan`. If a directory is too large to copy, run `recover collect`
     on its host and pass the resulting file instead.
  3. Review the possible data loss, the initial leader and the unsafe head.
  4. Run `recover apply` with the same plan on every host.
  5. Start every op-conductor with --raft.bootstrap=false.
For the complete runbook, run `explain runbooks/disaster-recovery`.

Examples:
  Recover from a lost quorum, and keep the blocks of the execution clients:
    op-conductor-init recover plan ./survivors --output plan.json \\
      --execution-rpc n1=http://n1:8545,n2=http://n2:8545,n3=http://n3:8545
    op-conductor-init recover apply plan.json DIR --only n1

  Change one address and remove one member:
    op-conductor-init recover plan ./survivors --set n1=new:50050 --remove n3

  Recover from a backup (refused until you accept the risks with --allow):
    op-conductor-init recover plan BACKUP --execution-rpc URL

Each safety check has an id. For details, run `explain RECOVER-001`.

Exit status: 0 success; 1 refused, nothing was changed; 2 failed.";

/// Recover from a lost quorum or a backup, or change addresses or the unsafe head
///
/// Create one plan from the surviving state or from backups, then apply it on every host. The plan
/// reports whether committed entries can be lost before any state is changed, and produces identical
/// files wherever it is applied.
///
/// If one server is lost and the others are running, replace that server instead. See
/// `explain runbooks/replace-server`.
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    #[command(subcommand)]
    command: RecoverCommand,
}

#[derive(Debug, Subcommand)]
enum RecoverCommand {
    Plan(Box<plan::Options>),
    Apply(apply::Options),
    Collect(collect::Options),
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        match &self.command {
            RecoverCommand::Plan(options) => options.run(),
            RecoverCommand::Apply(options) => options.run(),
            RecoverCommand::Collect(options) => options.run(),
        }
    }
}
