//! `recover`: restarts a cluster that lost its quorum, its addresses or its head.

mod apply;
mod collect;
mod output;
mod plan;
mod text;

use clap::Subcommand;

use super::failure::{Failure, Verdict};

const HELP: &str = "\
When a quorum is lost:
  1. Stop every op-conductor, and keep it stopped. Stop sequencing.
  2. Copy the directories of all remaining servers to one place, and plan:
       op-conductor-init recover plan ./left --output plan.json
     If a directory is too large to copy, run `recover collect` on its machine:
     it writes a small file, and `recover plan` takes that too.
  3. Read what it says: what can be lost, who leads first, which block is the
     head. Execution clients must be at that block or at its parent: with
     --execution-rpc URL, the plan uses the latest block of that client.
  4. On each machine, with the same plan.json:
       op-conductor-init recover apply plan.json --state-dir DIR --only ID
  5. Check, then start every op-conductor with --raft.bootstrap=false:
       op-conductor-init verify --state-dir DIR --expect plan.json

Examples:
  A new address, and one member less:
    op-conductor-init recover plan ./left --set n1=new:50050 --remove n3

  From a backup; refused until you --allow what it may lose:
    op-conductor-init recover plan BACKUP --execution-rpc URL

Each refusal has an id, such as RECOVER-001: `explain RECOVER-001` says what it
means and what to do.

Exit status: 0 done; 1 refused, and nothing was changed; 2 failed.";

/// Recover a cluster that lost its quorum, its addresses or its head
///
/// One plan for all servers, made once from what is left of them, then applied on each machine: the same plan gives the same
/// bytes everywhere. Before anything is changed, it says whether a committed entry can be lost.
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(super) struct Options {
    #[command(subcommand)]
    verb: RecoverVerb,
}

#[derive(Debug, Subcommand)]
enum RecoverVerb {
    Plan(Box<plan::Options>),
    Apply(apply::Options),
    Collect(collect::Options),
}

impl Options {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        match &self.verb {
            RecoverVerb::Plan(options) => options.run(),
            RecoverVerb::Apply(options) => options.run(),
            RecoverVerb::Collect(options) => options.run(),
        }
    }
}
