//! Starts servers with the release and the Raft settings that a check needs.

use std::path::Path;

use super::{CheckContext, CheckResult, Direction};
use crate::gate::conductor_image::ConductorImage;
use crate::gate::container::Storage;
use crate::gate::node_spec::NodeSpec;
use crate::gate::temp_dirs::create_temp_dir;
use crate::gate::{Error, Job};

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

    /// Returns the name of the target that servers run after they were replaced in this direction.
    pub(super) fn target_name(&self, direction: Direction) -> String {
        match (self.job, direction) {
            (Job::Upgrade(upgrade), Direction::Upgrade) => upgrade.to.to_string(),
            (Job::Upgrade(_), Direction::Rollback) | (Job::Boot(_), _) => {
                self.job.initial_target().to_string()
            }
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

    /// Starts a server at its address, with its release, on a copy of the state in `directory`.
    pub(super) async fn start_server(&mut self, id: &str, directory: &Path) -> Result<(), Error> {
        let node = NodeSpec {
            id,
            address: self.state.address(id)?,
            storage: Storage::Copy(directory),
        };
        let mut flags = self.state.required_flags().to_vec();
        if self.raft_settings == RaftSettings::FrequentSnapshots {
            flags.extend(SNAPSHOT_FLAGS);
        }
        let program = self.program(self.release_of(id));
        self.cluster.start_nodes(program, &[node], &flags).await
    }

    /// Restarts all servers and stubs with `settings`, unless the servers already use them.
    pub(super) async fn use_raft_settings(&mut self, settings: RaftSettings) -> CheckResult<()> {
        if self.raft_settings == settings {
            return Ok(());
        }
        self.stop_cluster().await?;
        // A sequencer that is started anew shows which unsafe head its op-conductor has loaded.
        self.cluster.restart_stubs().await?;
        self.raft_settings = settings;
        let root = create_temp_dir()?;
        for id in self.cluster.restart_order() {
            let directory = root.path().join(&id);
            self.cluster.remove_stopped(&id, &directory).await?;
            self.start_server(&id, &directory).await?;
        }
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
