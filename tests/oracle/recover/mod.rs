//! Tests `recover` against real Raft and op-conductor. If a plan reports that no committed entry
//! can be lost, none is lost, and the applied state elects the planned leader on every version of
//! Raft.

pub(crate) mod conductor;
mod histories;
mod recovered_cluster;
mod returned_host;
mod verify_expect;

use std::path::{Path, PathBuf};

use op_conductor_init::payload::Head;
use op_conductor_init::recover::{
    self, ApplyOptions, ApplyOutcome, Destination, HeadChoice, Input, MemberChanges, Members,
    PlanFile, PlanOptions, WhichHead,
};
use op_conductor_init::state::StateDir;
use op_conductor_init::testing::recover::{read_input, unchecked_file};

const BLOCK_100: &[u8] = include_bytes!("../../vectors/payload/v3.ssz");

/// Plans a recovery from `server_dirs` that keeps the members and the highest stored unsafe head.
/// The plan is returned even if a safety check refuses it.
fn plan_recovery(
    server_dirs: &[PathBuf],
    leader: Option<&str>,
) -> Result<PlanFile, recover::Error> {
    let inputs: Vec<Input> = server_dirs
        .iter()
        .map(|path| read_input(&StateDir::resolve(path).unwrap()))
        .collect::<Result<_, _>>()?;
    let members = Members::Changed(MemberChanges::default());
    let head = HeadChoice::Base(Some(WhichHead::Highest));
    let mut options = PlanOptions::new(&members, &head);
    options.leader = leader;
    recover::plan(inputs, &options).map(unchecked_file)
}

/// Writes the state of all members of `plan` into the new directory `output_dir`.
fn apply_plan(plan: &PlanFile, output_dir: &Path) -> ApplyOutcome {
    recover::apply(plan, Destination::New(output_dir), &ApplyOptions::default()).unwrap()
}

/// Returns the hash of an encoded block.
fn block_hash(block: &[u8]) -> String {
    Head::peek(block).unwrap().hash.to_string()
}
