//! The `snapshot`, `upgrade-N` and `rollback-N` checks. Servers are replaced one at a time, with
//! the leader last.

use std::path::Path;

use super::{CheckContext, CheckResult, Direction, ReplacedServer, ensure_running, fail};
use crate::gate::conductor_image::ConductorImage;
use crate::gate::container::Storage;
use crate::gate::node_spec::NodeSpec;
use crate::gate::temp_dirs::create_temp_dir;
use crate::gate::timeline::TimelineEventKind;
use crate::gate::{Error, Job};
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::snapshots;

/// The number of blocks that triggers a snapshot: more than the threshold in [`SNAPSHOT_FLAGS`].
const SNAPSHOT_BLOCK_COUNT: usize = 10;
/// Flags that make op-conductor take a snapshot soon and truncate its log.
pub(in crate::gate) const SNAPSHOT_FLAGS: [&str; 3] = [
    "--raft.snapshot-interval=1s",
    "--raft.snapshot-threshold=8",
    "--raft.trailing-logs=4",
];

impl CheckContext<'_> {
    /// Commits blocks, and waits until every server has taken a new snapshot.
    pub(super) async fn check_snapshot(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        let before = self.latest_snapshot_indexes().await?;
        for _ in 0..SNAPSHOT_BLOCK_COUNT {
            self.commit_next_block(&leader).await?;
        }

        let failure =
            format!("after {SNAPSHOT_BLOCK_COUNT} blocks, not every server took a snapshot");
        self.require(&failure, || async {
            let current = self.latest_snapshot_indexes().await?;
            let all_advanced = current
                .iter()
                .zip(&before)
                .all(|(current, before)| current > before);
            Ok(all_advanced.then_some(()))
        })
        .await?;
        Ok("all servers took a new snapshot".to_owned())
    }

    /// Returns the index of each server's latest snapshot, in the order of the servers.
    async fn latest_snapshot_indexes(&self) -> CheckResult<Vec<Option<u64>>> {
        let directory = self.copy_cluster_state().await?;
        Ok(self
            .state
            .nodes
            .iter()
            .map(|id| latest_snapshot_index(&directory.path().join(id)))
            .collect())
    }

    /// Replaces the next server with the other release, and checks that the cluster still commits
    /// blocks.
    pub(super) async fn replace_next_server(&mut self, direction: Direction) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        let id = self.take_next_server_to_replace(&leader);
        let mut step = String::new();
        if id == leader && self.state.present_voter_count() > 1 {
            step = self.transfer_leadership(&id).await? + ", ";
        }

        ensure_running(&self.cluster).await?;
        self.cluster.stop(&id).await?;
        let shutdown_note = self.check_shutdown(&id).await?;
        let state_root = create_temp_dir()?;
        let directory = state_root.path().join(&id);
        self.cluster.remove_stopped(&id, &directory).await?;
        self.start_server(&id, &directory, self.program(direction), &SNAPSHOT_FLAGS)
            .await?;
        step += &format!("{id} now runs {}", self.target_name(direction));
        self.replaced.push(ReplacedServer { id, state_root });

        let block = self
            .commit_to_all_servers()
            .await
            .map_err(|error| error.after(&step))?;
        Ok(format!(
            "{step}, block {block} on all servers{shutdown_note}"
        ))
    }

    /// Takes the next server of the current round. If that round is complete, begins another, in
    /// which `leader` comes last.
    fn take_next_server_to_replace(&mut self, leader: &str) -> String {
        if self.servers_to_replace.is_empty() {
            let followers = self.state.nodes.iter().filter(|id| *id != leader);
            self.servers_to_replace = followers.cloned().collect();
            self.servers_to_replace.push(leader.to_owned());
        }
        self.servers_to_replace.remove(0)
    }

    /// Returns the name of the target that servers run after they were replaced in this direction.
    pub(super) fn target_name(&self, direction: Direction) -> String {
        match (self.job, direction) {
            (Job::Upgrade(upgrade), Direction::Upgrade) => upgrade.to.to_string(),
            (Job::Upgrade(_), Direction::Rollback) | (Job::Boot(_), _) => {
                self.job.initial_target().to_string()
            }
        }
    }

    /// Starts a server at its address on a copy of the state in `directory`.
    pub(super) async fn start_server(
        &mut self,
        id: &str,
        directory: &Path,
        program: &ConductorImage,
        flags: &[&str],
    ) -> Result<(), Error> {
        let node = NodeSpec {
            id,
            address: self.state.address(id)?,
            storage: Storage::Copy(directory),
        };
        self.cluster
            .start_nodes(
                program,
                &[node],
                &[flags, self.state.required_flags()].concat(),
            )
            .await
    }

    /// Transfers leadership to another voter, and describes the transfer.
    pub(super) async fn transfer_leadership(&self, leader: &str) -> CheckResult {
        if let Err(error) = self.cluster.transfer_leadership(leader).await {
            return Err(self
                .call_error(error)
                .await
                .after(&format!("{leader} was asked to transfer leadership")));
        }
        let next = self
            .wait_for_next_leader(leader, "transferred leadership")
            .await?;
        // Real op-nodes may have produced further blocks. For them, the next block's check detects
        // a reorg.
        if !self.cluster.has_real_stack()
            && let Some(start) = self.cluster.sequencer_starts().await?.pop()
            && self
                .last_block()
                .is_none_or(|block| start.hash != block.hash.to_string())
        {
            return fail(format!(
                "{next} started sequencing on {}, which is not the last block",
                start.hash
            ));
        }
        Ok(format!(
            "leadership moved from {leader} to {next}{}",
            self.describe_sequencer_gap().await?
        ))
    }

    /// Commits a block, waits until every server has it and serves RPC calls, and returns the
    /// block's number.
    async fn commit_to_all_servers(&mut self) -> CheckResult<u64> {
        let leader = self.wait_for_leader().await?;
        let number = self.commit_next_block(&leader).await?;
        // A restarted server needs time to catch up, and a copy of a running server's files may be
        // torn.
        let verified = self
            .poll(|| async { Ok(self.verify_cluster_state().await.ok()) })
            .await?;
        if verified.is_none() {
            // Polling ignores failures, so the verification is repeated to obtain the reason.
            self.verify_cluster_state().await?;
        }
        self.check_members().await?;
        Ok(number)
    }

    /// Describes how long no sequencer was active during the last leadership transfer.
    async fn describe_sequencer_gap(&self) -> CheckResult {
        let timeline = self.cluster.timeline().await?;
        let stopped = timeline
            .iter()
            .rfind(|event| event.what == TimelineEventKind::SequencingStopped);
        let started = timeline
            .iter()
            .rfind(|event| event.what == TimelineEventKind::Sequencing);
        let (Some(stopped), Some(started)) = (stopped, started) else {
            return Ok(String::new());
        };
        let seconds = started.time.duration_since(stopped.time).as_secs_f64();
        if seconds < 0.0 {
            Ok(format!(" (both sequenced for {:.2} s)", -seconds))
        } else {
            Ok(format!(" ({seconds:.2} s without a sequencer)"))
        }
    }
}

/// Returns the index of the latest snapshot in a server's directory, if there is a readable one.
fn latest_snapshot_index(directory: &Path) -> Option<u64> {
    let snapshots = snapshots::list(&directory.join(SNAPSHOTS_DIR)).ok()?;
    snapshots.listed.first().map(|snapshot| snapshot.index.0)
}
