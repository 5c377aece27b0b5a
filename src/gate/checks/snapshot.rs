//! The checks of snapshots: `snapshot`, `catch-up` and `own-snapshot`. They run the servers with
//! [`Profile::FrequentSnapshots`].

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::sleep;

use super::block::BlockSize;
use super::launch::{Profile, SNAPSHOT_FLAGS};
use super::{CheckContext, CheckResult, Job, fail, skip};
use crate::state::Node;

/// The value of `--raft.snapshot-interval` in [`SNAPSHOT_FLAGS`].
const SNAPSHOT_INTERVAL: Duration = Duration::from_millis(100);
/// The value of `--raft.trailing-logs` in [`SNAPSHOT_FLAGS`].
const TRAILING_ENTRY_COUNT: u64 = 4;
/// The number of blocks that a stopped follower misses, which is more than the log keeps.
const MISSED_BLOCK_COUNT: u64 = TRAILING_ENTRY_COUNT + 2;

impl CheckContext<'_> {
    /// Commits a block, and waits until every server has a snapshot of it.
    pub(super) async fn check_snapshot(&mut self) -> CheckResult {
        self.use_frequent_snapshots().await?;
        self.commit_block(BlockSize::Small).await?;
        self.wait_for_snapshots().await?;
        // If the old release cannot start on its snapshot, that is not a fault of the first upgrade
        // step.
        if matches!(self.job, Job::Upgrade(_)) && self.upgraded.is_empty() {
            self.use_profile(Profile::Checks).await?;
        }
        Ok("all servers took a new snapshot".to_owned())
    }

    /// Restarts all servers on snapshots that contain the last block, so that the leader's unsafe
    /// head can only come from its snapshot.
    pub(super) async fn check_own_snapshot(&mut self) -> CheckResult {
        self.use_frequent_snapshots().await?;
        self.commit_unpublished_block().await?;
        self.wait_for_snapshots().await?;
        self.stop_cluster().await?;
        self.cluster.restart_stubs().await?;
        self.cluster.restart_all().await?;
        self.expect_recovery("all servers restarted on their own snapshots")
            .await
    }

    /// Makes a follower catch up through a snapshot of a large block.
    pub(super) async fn check_catch_up(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        let Some(follower) = self.dispensable_followers(&leader).pop() else {
            return skip("the quorum requires every started voter");
        };
        self.use_frequent_snapshots().await?;
        self.send_snapshot(&leader, &follower, BlockSize::Large)
            .await?;
        Ok(format!("{follower} caught up through a snapshot"))
    }

    /// Returns the servers other than `leader` that can stop without the loss of the quorum, with
    /// the voters last.
    pub(super) fn dispensable_followers(&self, leader: &str) -> Vec<String> {
        let mut followers = self.state.nodes.clone();
        followers.retain(|id| id != leader && (self.can_lose_voter() || !self.is_voter(id)));
        followers.sort_by_key(|id| self.is_voter(id));
        followers
    }

    /// Gives the servers [`SNAPSHOT_FLAGS`], or skips the check if a release lacks one.
    pub(super) async fn use_frequent_snapshots(&mut self) -> CheckResult<()> {
        for id in &self.state.nodes {
            for flag in SNAPSHOT_FLAGS {
                self.require_flag(self.release_of(id), flag)?;
            }
        }
        self.use_profile(Profile::FrequentSnapshots).await
    }

    /// Waits until the newest snapshot of every running server contains the last block. Returns the
    /// content of their files.
    async fn wait_for_snapshots(&mut self) -> CheckResult<Vec<Node>> {
        // Raft waits for up to twice the interval, so an earlier copy would rarely have the snapshot.
        // (hashicorp/raft util.go `randomTimeout`)
        sleep(2 * SNAPSHOT_INTERVAL).await;
        let ids = self.cluster.started_ids();
        let nodes = try_join_all(ids.iter().map(|id| self.wait_for_snapshot(id))).await?;
        self.record_replication();
        Ok(nodes)
    }

    async fn wait_for_snapshot(&self, id: &str) -> CheckResult<Node> {
        let node = self.wait_for_last_block(id).await?;
        let head_index = node.head.map_or(0, |stored| stored.index);
        self.wait_for_later_state(id, node, "took no snapshot", |node| {
            let newest = node.snapshots.listed.first();
            newest.is_some_and(|snapshot| snapshot.index.0 >= head_index)
        })
        .await
    }

    /// Waits until server `id`, whose files were last read as `node`, has deleted the entry at `index`.
    /// Checks that it has kept its trailing entries, without which every short outage of a follower
    /// would cost a snapshot.
    async fn wait_for_compaction(&self, id: &str, node: Node, index: u64) -> CheckResult<()> {
        let node = self
            .wait_for_later_state(id, node, "did not compact its log", |node| {
                node.log.first.is_none_or(|(first, _)| first.0 > index)
            })
            .await?;
        let kept_count = match node.log.first.zip(node.log.last) {
            Some(((first, _), (last, _))) => last.0.saturating_sub(first.0).saturating_add(1),
            None => 0,
        };
        if kept_count < TRAILING_ENTRY_COUNT {
            return fail(format!(
                "{id} kept {kept_count} log entries, although --raft.trailing-logs is {TRAILING_ENTRY_COUNT}"
            ));
        }
        Ok(())
    }

    /// Stops `receiver` until the other servers have deleted the entries that it misses, and starts
    /// it while the voter `sender` leads. The snapshot contains a block of this `size`.
    pub(super) async fn send_snapshot(
        &mut self,
        sender: &str,
        receiver: &str,
        size: BlockSize,
    ) -> CheckResult<()> {
        self.move_leadership_to(sender).await?;
        self.stop_server(receiver).await?;
        let stopped = self.read_server(receiver).await?;
        let (last_index, _) = stopped.last();
        let next_index = last_index.0.saturating_add(1);

        for _ in 1..MISSED_BLOCK_COUNT {
            self.commit_block(BlockSize::Small).await?;
        }
        self.withheld_block = Some(self.commit_block_missed_by(receiver, size).await?);
        let nodes = self.wait_for_snapshots().await?;
        for (id, node) in self.cluster.started_ids().into_iter().zip(nodes) {
            self.wait_for_compaction(id, node, next_index).await?;
        }

        self.move_leadership_to(sender).await?;
        self.cluster.restart(receiver).await?;
        let event = format!("{receiver} needed a snapshot from {sender}");
        self.wait_for_last_block(receiver)
            .await
            .map_err(|error| error.after(&event))?;
        // No block follows the snapshot, so the receiver's sequencer starts only if op-conductor
        // took the complete block from the snapshot, and gave it to op-node.
        let commit = if self.is_voter(receiver) {
            self.commit_through(receiver).await
        } else {
            self.converge().await
        };
        commit.map_err(|error| error.after(&format!("{receiver} received a snapshot")))?;
        Ok(())
    }
}
