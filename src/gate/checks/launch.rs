//! Starts servers with the release and the settings that a check needs.

use std::path::Path;

use tokio::time::Instant;

use super::{CheckContext, CheckResult, ClusterPurpose, DetailSuffix, Side};
use crate::durable::temp_dir;
use crate::gate::cluster::conductor_image::{ConductorImage, parse_flag_name};
use crate::gate::cluster::node_spec::NodeSpec;
use crate::gate::container::Storage;
use crate::gate::settings::Phase;
use crate::gate::{Error, Job, SampleBlock, StateCopy, Target};
use crate::payload::Fault;

/// Flags that make op-conductor take a snapshot soon after every block, and truncate its log.
pub(in crate::gate) const SNAPSHOT_FLAGS: [&str; 3] = [
    "--raft.snapshot-interval=100ms",
    "--raft.snapshot-threshold=1",
    "--raft.trailing-logs=4",
];

/// The flag that keeps op-conductor from controlling its sequencer until it is resumed.
pub(super) const PAUSED_FLAG: &str = "--paused";

/// The flag that makes an unhealthy leader transfer leadership to the voter with the next id.
const ROUND_ROBIN_FLAG: &str = "--raft.round-robin-leader-transfer=true";

/// The settings with which servers run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Profile {
    /// The user's settings, including those that would keep a check from working.
    Boot,
    /// The user's settings, with the overrides that all checks share.
    Checks,
    /// Like `Checks`, with [`PAUSED_FLAG`], which a state without an unsafe head requires.
    WithoutHead,
    /// Like `Checks`, with the user's bootstrap flag.
    Bootstrap,
    /// Like `Checks`, with [`SNAPSHOT_FLAGS`].
    FrequentSnapshots,
    /// Like `Checks`, with [`PAUSED_FLAG`] and [`ROUND_ROBIN_FLAG`]. The servers must be resumed after every start.
    StartsPaused,
}

impl Profile {
    fn phase(self) -> Phase {
        match self {
            Profile::Boot => Phase::Boot,
            Profile::Checks
            | Profile::WithoutHead
            | Profile::FrequentSnapshots
            | Profile::StartsPaused => Phase::Checks,
            Profile::Bootstrap => Phase::Bootstrap,
        }
    }
}

impl ClusterPurpose {
    /// Returns the phase of the cluster's first start.
    pub(in crate::gate) fn first_phase(self) -> Phase {
        match self {
            ClusterPurpose::General => Phase::Boot,
            ClusterPurpose::Snapshots => Phase::Checks,
        }
    }

    /// Returns the additional flags of the cluster's first start. Frequent snapshots must wait until
    /// the state has an unsafe head, because a snapshot has no other content.
    pub(in crate::gate) fn first_flags(self, state: &StateCopy) -> &'static [&'static str] {
        if self == ClusterPurpose::Snapshots && state.head.is_some() {
            &SNAPSHOT_FLAGS
        } else {
            state.required_flags()
        }
    }
}

impl<'a> CheckContext<'a> {
    /// Returns the profile that has the same effect as the settings of the first start.
    pub(super) fn first_profile(&self) -> Profile {
        let has_overrides = !self
            .old_program
            .settings
            .overridden(Phase::Checks)
            .is_empty();
        match self.purpose {
            ClusterPurpose::General if has_overrides && !self.cluster.has_real_stack() => {
                Profile::Boot
            }
            ClusterPurpose::Snapshots if !self.awaits_head => Profile::FrequentSnapshots,
            ClusterPurpose::General | ClusterPurpose::Snapshots => self.running_profile(),
        }
    }

    /// Returns the profile for a check that needs no settings of its own.
    pub(super) fn running_profile(&self) -> Profile {
        if self.awaits_head {
            Profile::WithoutHead
        } else {
            Profile::Checks
        }
    }

    /// Returns the image and the settings of the old or the new release.
    pub(super) fn program(&self, side: Side) -> &'a ConductorImage {
        match side {
            Side::New => self.new_program,
            Side::Old => self.old_program,
        }
    }

    /// Returns the target of the old or the new release.
    pub(super) fn target(&self, side: Side) -> &'a Target {
        match (self.job, side) {
            (Job::Upgrade(upgrade), Side::New) => &upgrade.to,
            (Job::Upgrade(_), Side::Old) | (Job::Boot(_), _) => self.job.initial_target(),
        }
    }

    /// Returns the encoded envelope of the block on which the stubs start.
    pub(super) fn head_payload(&self) -> &'a [u8] {
        let sample = SampleBlock::for_programs([self.old_program, self.new_program]);
        self.state.head_payload(sample)
    }

    /// Returns which of the two releases server `id` runs.
    pub(super) fn release_of(&self, id: &str) -> Side {
        if self.upgraded.contains(id) {
            Side::New
        } else {
            Side::Old
        }
    }

    /// Returns whether the tested release has [`ROUND_ROBIN_FLAG`], and the user does not disable it.
    /// With [`Fault::HaltsAfterFailedTransfer`], every voter must run too.
    pub(super) fn can_use_round_robin(&self) -> bool {
        let is_enabled = parse_flag_name(ROUND_ROBIN_FLAG)
            .and_then(|flag| self.new_program.settings.boolean(flag));
        self.new_program.supports(ROUND_ROBIN_FLAG)
            && is_enabled != Some(false)
            && (self.state.present_voter_count() == self.state.members.voters().count()
                || !self.needs_workaround(Fault::HaltsAfterFailedTransfer))
    }

    /// Starts each server at its address, with its release, on a copy of its directory in `root`.
    pub(super) async fn start_servers(&mut self, ids: &[String], root: &Path) -> Result<(), Error> {
        let mut flags = Vec::new();
        match self.profile {
            Profile::FrequentSnapshots => flags.extend(SNAPSHOT_FLAGS),
            Profile::StartsPaused if self.can_use_round_robin() => {
                flags.extend([PAUSED_FLAG, ROUND_ROBIN_FLAG]);
            }
            Profile::StartsPaused | Profile::WithoutHead => flags.push(PAUSED_FLAG),
            Profile::Boot | Profile::Checks | Profile::Bootstrap => {}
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
            let program = program.in_phase(self.profile.phase());
            self.cluster.start_nodes(&program, &nodes, &flags).await?;
        }
        Ok(())
    }

    /// Restarts all servers and stubs with `profile`, unless the servers already use it.
    pub(super) async fn use_profile(&mut self, profile: Profile) -> CheckResult<()> {
        if self.profile == profile {
            return Ok(());
        }
        let event = match (self.profile, profile) {
            (_, Profile::FrequentSnapshots) => "all servers restarted with frequent snapshots",
            (Profile::FrequentSnapshots, _) => "all servers restarted on their snapshots",
            _ => "all servers restarted",
        };
        self.restart_with(profile).await?;
        if self.last_block().is_some() {
            self.expect_recovery(event).await?;
        } else {
            // The checks of the first start have yet to observe the state's own unsafe head.
            self.check_members()
                .await
                .map_err(|error| error.after(event))?;
            self.elected_at = Instant::now();
        }
        Ok(())
    }

    /// Restarts all servers and stubs with `profile`.
    pub(super) async fn restart_with(&mut self, profile: Profile) -> CheckResult<()> {
        self.stop_cluster().await?;
        // The next start of a sequencer shows which unsafe head its op-conductor has loaded.
        self.cluster.restart_stubs().await?;
        self.start_cluster(profile).await
    }

    /// Starts the stopped servers with `profile`. Another profile requires new containers, because a
    /// container's arguments cannot change.
    pub(super) async fn start_cluster(&mut self, profile: Profile) -> CheckResult<()> {
        if self.profile == profile {
            return Ok(self.cluster.restart_all().await?);
        }
        self.profile = profile;
        let root = temp_dir("gate")?;
        let ids = self.cluster.restart_order();
        self.cluster.remove_all_stopped(root.path()).await?;
        Ok(self.start_servers(&ids, root.path()).await?)
    }

    /// Stops a server with SIGTERM, after it has transferred leadership if it can. Returns a note
    /// if it had to be killed, or an empty string.
    pub(super) async fn stop_server(&self, id: &str) -> CheckResult<DetailSuffix> {
        if self.state.present_voter_count() > 1 {
            self.move_leadership_from(id).await?;
            self.wait_for_leader().await?;
        }
        self.cluster.stop(id).await?;
        self.check_shutdown(id).await
    }
}
