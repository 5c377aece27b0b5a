//! Starts servers with the release and the Raft settings that a check needs.

use std::path::Path;

use super::{CheckContext, CheckResult, Direction};
use crate::gate::conductor_image::ConductorImage;
use crate::gate::container::Storage;
use crate::gate::node_spec::NodeSpec;
use crate::gate::temp_dirs::create_temp_dir;
use crate::gate::{Error, Job, Target};

/// Flags that make op-conductor take a snapshot soon after every block, and truncate its log.
pub(in crate::gate) const SNAPSHOT_FLAGS: [&str; 3] = [
    "--raft.snapshot-interval=500ms",
    "--raft.snapshot-threshold=1",
    "--raft.trailing-logs=4",
];

/// The Raft settings with which servers run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RaftSettings {
    /// The user's settings, and the release's defaults.
    User,
    /// The user's settings, overridden by [`SNAPSHOT_FLAGS`].
    FrequentSnapshots,
}

impl<'a> CheckContext<'a> {
    /// Returns the release that servers run after they were replaced in this direction.
    pub(super) fn program(&self, direction: Direction) -> &'a ConductorImage {
        match direction {
            Direction::Upgrade => self.new_program,
            Direction::Rollback => self.old_program,
        }
    }

    /// Returns the target that servers run after they were replaced in this direction.
    pub(super) fn target(&self, direction: Direction) -> &'a Target {
        match (self.job, direction) {
            (Job::Upgrade(upgrade), Direction::Upgrade) => &upgrade.to,
            (Job::Upgrade(_), Direction::Rollback) | (Job::Boot(_), _) => self.job.initial_target(),
        }
    }

    /// Returns the direction that leads to the release which server `id` runs.
    pub(super) fn release_of(&self, id: &str) -> Direction {
        if self.upgraded.contains(id) {
            Direction::Upgrade
        } else {
            Direction::Rollback
        }
    }

    /// Starts each server at its address, with its release, on a copy of its directory in `root`.
    pub(super) async fn start_servers(&mut self, ids: &[String], root: &Path) -> Result<(), Error> {
        let mut flags = self.state.required_flags().to_vec();
        if self.raft_settings == RaftSettings::FrequentSnapshots {
            flags.extend(SNAPSHOT_FLAGS);
        }
        // A real op-node needs its op-conductor at the same IP address, which requires the order
        // of `Cluster::start_all`.
        let keeps_order = self.cluster.has_real_stack();
        let batches: Vec<&[String]> = ids
            .chunk_by(|a, b| !keeps_order && self.release_of(a) == self.release_of(b))
            .collect();
        for batch in batches {
            let directories: Vec<_> = batch.iter().map(|id| root.join(id)).collect();
            let mut nodes = Vec::new();
            for (id, directory) in batch.iter().zip(&directories) {
                nodes.push(NodeSpec {
                    id,
                    address: self.state.address(id)?,
                    storage: Storage::Copy(directory),
                });
            }
            let program = self.program(self.release_of(&batch[0]));
            self.cluster.start_nodes(program, &nodes, &flags).await?;
        }
        Ok(())
    }

    /// Restarts all servers and stubs with `settings`, unless the servers already use them.
    pub(super) async fn use_raft_settings(&mut self, settings: RaftSettings) -> CheckResult<()> {
        if self.raft_settings == settings {
            return Ok(());
        }
        self.stop_cluster().await?;
        // The next start of a sequencer shows which unsafe head its op-conductor has loaded.
        self.cluster.restart_stubs().await?;
        self.raft_settings = settings;
        let root = create_temp_dir()?;
        let ids = self.cluster.restart_order();
        self.cluster.remove_all_stopped(root.path()).await?;
        self.start_servers(&ids, root.path()).await?;
        self.expect_recovery(match settings {
            RaftSettings::User => "all servers restarted on their snapshots",
            RaftSettings::FrequentSnapshots => "all servers restarted with frequent snapshots",
        })
        .await?;
        Ok(())
    }

    /// Stops a server with SIGTERM, after it has transferred leadership if it can. Returns a note
    /// if it had to be killed, or an empty string.
    pub(super) async fn stop_server(&self, id: &str) -> CheckResult {
        if self.state.present_voter_count() > 1 {
            self.move_leadership_from(id).await?;
            self.wait_for_leader().await?;
        }
        self.cluster.stop(id).await?;
        self.check_shutdown(id).await
    }
}
