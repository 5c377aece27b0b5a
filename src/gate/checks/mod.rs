//! The checks that the gate runs for one job, and the helpers that they share.

mod block;
mod final_state;
mod health;
mod isolated_load;
mod kind;
mod restart;
mod start;
mod state;
mod upgrade;

use std::path::PathBuf;
use std::time::Duration;

pub(super) use kind::plan;
pub(crate) use kind::{CheckKind, Direction};
pub(super) use state::check_state;
use tempfile::TempDir;
use tokio::time::Instant;
pub(super) use upgrade::SNAPSHOT_FLAGS;

use super::boot_or_upgrade::Job;
use super::conductor_cluster::ConductorCluster;
use super::conductor_image::ConductorImage;
use super::options::GateOptions;
use super::raft_containers::{Campaign, UnexpectedExit};
use super::state_copy::StateCopy;
use super::{Error, poll_until};
use crate::payload::Head;
use crate::report::with_sources;

/// Time in which every server runs a health check (one per second) and receives the committed
/// entries.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// The ways in which a check does not pass.
#[derive(Debug)]
pub(super) enum CheckError {
    /// The release misbehaved, or did not do what it should before the timeout.
    Failed(String),
    /// The state has a fault that is independent of the release.
    InvalidState(String),
    /// The check cannot run on this cluster. Later checks still run.
    Skipped(String),
    /// The result is unknown, for example because Docker failed.
    Inconclusive(Error),
}

impl<E: Into<Error>> From<E> for CheckError {
    fn from(error: E) -> CheckError {
        CheckError::Inconclusive(error.into())
    }
}

impl CheckError {
    /// Prefixes a failure with the step that preceded it.
    fn after(self, step: &str) -> CheckError {
        match self {
            CheckError::Failed(reason) => CheckError::Failed(format!("{step}, but {reason}")),
            CheckError::InvalidState(_) | CheckError::Skipped(_) | CheckError::Inconclusive(_) => {
                self
            }
        }
    }
}

/// The result of a check. By default, success carries a description of what was observed.
pub(super) type CheckResult<T = String> = Result<T, CheckError>;

/// Returns a [`CheckError::Failed`], which blames the release.
fn fail<T>(reason: impl Into<String>) -> CheckResult<T> {
    Err(CheckError::Failed(reason.into()))
}

/// A server that was replaced with another release.
struct ReplacedServer {
    id: String,
    /// The directory whose subdirectory `id` holds the state that the previous release left.
    state_root: TempDir,
}

impl ReplacedServer {
    fn state_dir(&self) -> PathBuf {
        self.state_root.path().join(&self.id)
    }
}

/// A running cluster, and what the checks have observed so far.
///
/// Each check continues on the cluster that the previous one left, so the checks must run in the
/// order of the [`plan`].
pub(super) struct CheckContext<'a> {
    state: &'a StateCopy,
    job: &'a Job,
    /// The release that starts on the state.
    old_program: &'a ConductorImage,
    /// The release that an upgrade installs. Without an upgrade, it is the same as `old_program`.
    new_program: &'a ConductorImage,
    options: GateOptions,
    pub cluster: ConductorCluster,
    /// The first leader. `boot` sets it.
    first_leader: Option<Campaign>,
    /// The time at which the first leader was observed.
    elected_at: Instant,
    /// The envelope of the last committed block. `next-block` sets it.
    last_committed_envelope: Option<Vec<u8>>,
    /// The servers that the current round has yet to replace, in order.
    servers_to_replace: Vec<String>,
    /// The servers that the current round has replaced.
    replaced: Vec<ReplacedServer>,
    /// The logs of the isolated servers of a failed `own-log` check.
    pub isolated_logs: String,
}

impl<'a> CheckContext<'a> {
    /// Creates the context for servers that have just been started.
    pub(super) fn new(
        state: &'a StateCopy,
        job: &'a Job,
        old_program: &'a ConductorImage,
        new_program: &'a ConductorImage,
        options: GateOptions,
        cluster: ConductorCluster,
    ) -> CheckContext<'a> {
        CheckContext {
            state,
            job,
            old_program,
            new_program,
            options,
            cluster,
            first_leader: None,
            elected_at: Instant::now(),
            last_committed_envelope: None,
            servers_to_replace: Vec::new(),
            replaced: Vec::new(),
            isolated_logs: String::new(),
        }
    }

    /// Runs one check of the [`plan`]. No earlier check may have failed.
    pub(super) async fn run(&mut self, check: CheckKind) -> CheckResult {
        match check {
            CheckKind::State => check_state(self.state, self.job),
            CheckKind::Boot => self.check_boot().await,
            CheckKind::FirstLeader => self.check_first_leader().await,
            CheckKind::Members => self.check_members().await,
            CheckKind::Health | CheckKind::NewHealth => self.check_health().await,
            CheckKind::Sequencing => self.check_sequencing().await,
            CheckKind::NextBlock => self.check_next_block().await,
            CheckKind::Chain => self.check_chain().await,
            CheckKind::Soak => self.check_soak().await,
            CheckKind::Transfer => self.check_transfer().await,
            CheckKind::Failover => self.check_failover().await,
            CheckKind::Restart => self.check_restart().await,
            CheckKind::Restored => self.check_restored().await,
            CheckKind::Snapshot | CheckKind::NewSnapshot => self.check_snapshot().await,
            CheckKind::Replace(direction, _) => self.replace_next_server(direction).await,
            CheckKind::OwnLog(direction) => self.check_own_log(direction).await,
            CheckKind::StateLeft => self.check_final_state().await,
            CheckKind::CleanUp => Err(CheckError::Skipped(
                "the cluster is still in use".to_owned(),
            )),
        }
    }

    /// Repeats the checks of the first start with real op-nodes and execution clients.
    async fn check_chain(&mut self) -> CheckResult {
        self.check_boot().await?;
        self.check_first_leader().await?;
        self.check_members().await?;
        self.check_sequencing().await?;
        Ok(format!(
            "on a test chain, {}",
            self.check_next_block().await?
        ))
    }

    /// Returns the release that servers run after they were replaced in this direction.
    fn program(&self, direction: Direction) -> &'a ConductorImage {
        match direction {
            Direction::Upgrade => self.new_program,
            Direction::Rollback => self.old_program,
        }
    }

    /// Returns the last block that a check committed.
    fn last_block(&self) -> Option<Head> {
        Head::peek(self.last_committed_envelope.as_deref()?).ok()
    }

    fn timeout_secs(&self) -> u64 {
        self.options.timeout.as_secs()
    }

    /// Returns whether the leader should start its sequencer. Raft alone and a paused op-conductor
    /// do not.
    fn expects_sequencer(&self) -> bool {
        self.job.initial_target().has_conductor() && self.state.head.is_some()
    }

    /// Returns the name of the leader's role, for messages.
    fn leader_role(&self) -> &'static str {
        if self.expects_sequencer() {
            "active sequencer"
        } else {
            "leader"
        }
    }

    /// Returns the leader. If a sequencer is expected, the leader's must be the only active one.
    async fn working_leader(&self) -> CheckResult<Option<String>> {
        if self.expects_sequencer() {
            Ok(self.cluster.sequencing_leader().await?)
        } else {
            Ok(self.cluster.leader().await?)
        }
    }

    /// Waits until there is a [working leader](Self::working_leader).
    async fn wait_for_leader(&self) -> CheckResult {
        if let Some(leader) = self.poll(|| self.working_leader()).await? {
            return Ok(leader);
        }
        let limit = self
            .job
            .known_limit()
            .map(|limit| format!("; {limit}"))
            .unwrap_or_default();
        fail(format!(
            "there was no {} within {} s{limit}",
            self.leader_role(),
            self.timeout_secs()
        ))
    }

    /// Waits until a server other than `previous` is the working leader. `event` is what happened
    /// to `previous`.
    async fn wait_for_next_leader(&self, previous: &str, event: &str) -> CheckResult {
        let failure = format!("{previous} {event}, and no other server took over");
        self.require(&failure, || async {
            let leader = self.working_leader().await?;
            Ok(leader.filter(|leader| leader != previous))
        })
        .await
    }

    /// Polls until `probe` returns a value. On timeout, the check fails with `failure` as the
    /// reason.
    async fn require<T, F>(&self, failure: &str, probe: impl Fn() -> F) -> CheckResult<T>
    where
        F: Future<Output = CheckResult<Option<T>>>,
    {
        match self.poll(probe).await? {
            Some(value) => Ok(value),
            None => fail(format!("{failure} within {} s", self.timeout_secs())),
        }
    }

    /// Polls until `probe` returns a value, or returns `None` on timeout. Fails as soon as a server
    /// exits.
    async fn poll<T, F>(&self, probe: impl Fn() -> F) -> CheckResult<Option<T>>
    where
        F: Future<Output = CheckResult<Option<T>>>,
    {
        poll_until(self.options.timeout, || async {
            ensure_running(&self.cluster).await?;
            probe().await
        })
        .await
    }

    /// Classifies the error of an RPC call that a server should have served.
    async fn call_error(&self, error: Error) -> CheckError {
        if !matches!(error, Error::Call { .. } | Error::Ended { .. }) {
            return CheckError::Inconclusive(error);
        }
        // A crash explains more than the connection error that it causes.
        match ensure_running(&self.cluster).await {
            Ok(()) => CheckError::Failed(with_sources(&error)),
            Err(crash) => crash,
        }
    }
}

/// Fails if a server has exited without being stopped. A server whose port was taken is restarted
/// once instead.
async fn ensure_running(cluster: &ConductorCluster) -> CheckResult<()> {
    let Some(UnexpectedExit { id, code }) = cluster.supervise_nodes().await? else {
        return Ok(());
    };
    let reason = cluster.most_relevant_log_line(&id).await?;
    fail(format!("{id} exited with code {code}: {reason}"))
}
