//! The checks that the gate runs for one job, and the helpers that they share.

mod behind;
mod block;
mod capability;
mod convergence;
mod failover;
mod final_state;
mod follower;
mod health;
mod isolated_load;
mod large_state;
mod launch;
mod membership;
mod mixed;
mod observe;
mod pause;
mod plan;
mod proxied_requests;
mod proxy;
mod refusal;
mod restart;
mod server_files;
mod snapshot;
mod standalone;
mod start;
mod state;
mod status_api;
mod table;
mod unhealthy;
mod upgrade;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

pub(super) use large_state::has_large_state;
use launch::PAUSED_FLAG;
pub(super) use launch::SNAPSHOT_FLAGS;
pub(crate) use plan::UntestedCheck;
pub(super) use plan::{Assignment, ClusterPurpose, Plan, PlannedCheck, assign_to_clusters};
use serde_json::{Value, json};
pub(super) use state::check_state;
pub(crate) use table::CheckKind;
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::capability::Absence;
use self::launch::Profile;
use self::refusal::refusal_message;
use self::standalone::StandaloneOutcome;
use self::table::{Servers, Stacks, Stage};
use super::boot_or_upgrade::Job;
use super::cluster::conductor_cluster::ConductorCluster;
use super::cluster::conductor_image::ConductorImage;
use super::cluster::host_fault::find_host_fault;
use super::cluster::raft_containers::{Campaign, UnexpectedExit};
use super::docker::daemon_monitor::DaemonMonitor;
use super::docker::network::Network;
use super::interface::{AcceptedNames, Observations};
use super::options::GateOptions;
use super::state_copy::StateCopy;
use super::{Error, Image, SampleBlock, poll_until};
use crate::durable::TempDir;
use crate::payload::{Envelope, Head};
use crate::report::with_sources;

/// Time in which every server runs a health check (one per second) and receives the committed
/// entries.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// Upper bound for the time between the end of a process and Docker's report of its exit.
const EXIT_REPORT_DELAY: Duration = Duration::from_secs(5);

/// How often a check runs before the gate gives up on the situation that the check must observe.
const MAX_ATTEMPTS: usize = 5;

/// The advice for a release that may be older than the sample block.
const OLDER_HEAD_HINT: &str = "The sample block is V4. If the release is from before Isthmus, pass a \
                               V3 block of your chain with --execution-rpc or --unsafe-head";

/// The ways in which a check does not pass.
#[derive(Debug)]
pub(super) enum CheckError {
    /// The release misbehaved, or did not do what it should before the timeout.
    Failed(String),
    /// The state has a fault that is independent of the release.
    InvalidState(String),
    /// The check cannot run on this cluster. Later checks still run.
    Skipped(String),
    /// The host cannot cause the situation that the check must observe, for example because it is
    /// too slow. The check counts as skipped, but not as a warning.
    HostLimit(String),
    /// An election ended the situation that the check must observe. The cluster has recovered, so
    /// the check can run again.
    Disturbed(String),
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
            CheckError::InvalidState(_)
            | CheckError::Skipped(_)
            | CheckError::HostLimit(_)
            | CheckError::Disturbed(_)
            | CheckError::Inconclusive(_) => self,
        }
    }
}

/// The result of a check, or of one of its steps.
pub(super) type CheckResult<T = Detail> = Result<T, CheckError>;

/// The description of what a check has observed.
type Detail = String;
/// A remark that is appended to a [`Detail`], with its separator. It is empty if there is none.
type DetailSuffix = String;
type ServerId = String;

/// Returns a [`CheckError::Failed`], which blames the release.
fn fail<T>(reason: impl Into<String>) -> CheckResult<T> {
    Err(CheckError::Failed(reason.into()))
}

/// Returns a [`CheckError::Skipped`].
fn skip<T>(reason: impl Into<String>) -> CheckResult<T> {
    Err(CheckError::Skipped(reason.into()))
}

/// Returns a [`CheckError::Disturbed`].
fn repeat<T>(reason: String) -> CheckResult<T> {
    Err(CheckError::Disturbed(reason))
}

/// Returns the failure of a check that has `result`, and has also failed for `reason`. The flag that
/// accepts that reason is named only if the check has not failed otherwise.
fn add_failure(result: CheckResult, reason: &str, accept_flag: &str) -> CheckError {
    CheckError::Failed(match result {
        Err(CheckError::Failed(first)) => format!("{first}. Also, {reason}"),
        Ok(_) | Err(_) => format!("{reason}. If that is intended, pass {accept_flag}"),
    })
}

/// One of the two releases of an upgrade. In any other job, both sides are the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Side {
    Old,
    New,
}

/// A copy of the state that a stopped server left.
struct SavedState {
    id: String,
    /// The directory whose subdirectory `id` holds the state.
    state_root: TempDir,
}

impl SavedState {
    fn state_dir(&self) -> PathBuf {
        self.state_root.path().join(&self.id)
    }
}

/// A cluster whose servers have just been started.
pub(super) struct StartedCluster {
    pub servers: ConductorCluster,
    pub purpose: ClusterPurpose,
}

/// A running cluster, and what the checks have observed so far.
///
/// Each check continues on the cluster that the previous one left, so the checks must run in the
/// order of the [`Plan`].
pub(super) struct CheckContext<'a> {
    state: &'a StateCopy,
    job: &'a Job,
    /// The release that starts on the state.
    old_program: &'a ConductorImage,
    /// The release that an upgrade installs. Without an upgrade, it is the same as `old_program`.
    new_program: &'a ConductorImage,
    options: GateOptions,
    pub cluster: ConductorCluster,
    purpose: ClusterPurpose,
    /// The first leader. `boot` sets it.
    first_leader: Option<Campaign>,
    /// The time from which the first leader could start its sequencer.
    elected_at: Instant,
    /// Whether op-conductor must stay paused, because the state has no unsafe head and `sequencing`
    /// has yet to commit one.
    awaits_head: bool,
    /// The envelope of the last block of the chain. `next-block` sets it.
    last_committed_envelope: Option<Vec<u8>>,
    /// The last block that was found in the files of all servers.
    last_replicated_block: Option<Head>,
    /// The last committed block, while the stubs have not received it.
    withheld_block: Option<Envelope>,
    /// The ids of the servers that run `new_program`.
    upgraded: BTreeSet<String>,
    /// The settings with which the servers run.
    profile: Profile,
    /// The states that the servers left when the current round replaced them.
    replaced: Vec<SavedState>,
    /// The observations that deserve attention, but do not fail a check.
    pub warnings: Vec<String>,
    /// The parts that a check has left out, although it passed.
    pub not_tested: Vec<UntestedCheck>,
    /// The checks that have begun on this cluster, each with the time by the local clock.
    pub started_checks: Vec<(PlannedCheck, jiff::Timestamp)>,
    /// Whether a large state has been replaced by one with only the last block.
    pub has_replaced_state: bool,
    /// The receiver of the outcome of the `standalone` check, which runs beside the others.
    standalone: Option<oneshot::Receiver<StandaloneOutcome>>,
    /// The observations of the job's releases, which all of its clusters share.
    observations: &'a Mutex<Observations>,
    accepted: &'a AcceptedNames,
    /// The capabilities that the tested release must have, and lacks. They fail the current check.
    missing_capabilities: Mutex<Vec<Absence>>,
    /// The logs of the servers outside the cluster, if their check has failed.
    pub isolated_logs: String,
}

impl<'a> CheckContext<'a> {
    /// Creates the context for servers that have just been started. `programs` has one entry for each
    /// target of the job.
    pub(super) fn new(
        state: &'a StateCopy,
        job: &'a Job,
        programs: &'a [ConductorImage],
        options: GateOptions,
        accepted: &'a AcceptedNames,
        cluster: StartedCluster,
        observations: &'a Mutex<Observations>,
    ) -> CheckContext<'a> {
        let old_program = &programs[0];
        let new_program = programs.last().unwrap_or(old_program);
        let awaits_head = job.initial_target().has_conductor() && state.head.is_none();
        let mut context = CheckContext {
            state,
            job,
            old_program,
            new_program,
            options,
            profile: Profile::Boot,
            cluster: cluster.servers,
            purpose: cluster.purpose,
            first_leader: None,
            elected_at: Instant::now(),
            awaits_head,
            last_committed_envelope: None,
            last_replicated_block: None,
            withheld_block: None,
            upgraded: BTreeSet::new(),
            has_replaced_state: false,
            replaced: Vec::new(),
            warnings: Vec::new(),
            not_tested: Vec::new(),
            started_checks: Vec::new(),
            standalone: None,
            observations,
            accepted,
            missing_capabilities: Mutex::default(),
            isolated_logs: String::new(),
        };
        context.profile = context.first_profile();
        context
    }

    /// Runs one check of the [`Plan`]. No earlier check may have failed.
    pub(super) async fn run(&mut self, check: PlannedCheck) -> CheckResult {
        self.started_checks.push((check, jiff::Timestamp::now()));
        let result = match self.run_attempts(check).await {
            Err(CheckError::Failed(reason)) if self.may_reject_sample(check.kind) => {
                fail(format!("{reason}. {OLDER_HEAD_HINT}"))
            }
            result => result,
        };
        self.fail_on_missing_capabilities(result)
    }

    /// Returns whether a failure of this check may only mean that a release of unknown age cannot
    /// decode the sample block. These checks are the first in which a release must sequence on it.
    fn may_reject_sample(&self, kind: CheckKind) -> bool {
        let program = match kind {
            CheckKind::Sequencing | CheckKind::NextBlock => self.old_program,
            CheckKind::Upgrade | CheckKind::MixedLead => self.new_program,
            _ => return false,
        };
        !program.is_raft_only()
            && program.release.is_none()
            && self.head_payload() == SampleBlock::CURRENT.envelope
    }

    /// Prepares the cluster, and runs a check until no election disturbs it.
    async fn run_attempts(&mut self, check: PlannedCheck) -> CheckResult {
        self.prepare_cluster(check).await?;
        let mut attempt = 1;
        loop {
            match self.run_once(check.kind).await {
                Err(CheckError::Disturbed(_)) if attempt < MAX_ATTEMPTS => attempt += 1,
                result => return result,
            }
        }
    }

    /// Gives the servers the state, the releases and the settings that `check` is meant to test.
    async fn prepare_cluster(&mut self, check: PlannedCheck) -> CheckResult<()> {
        let properties = check.kind.properties();
        let is_for_snapshots = self.purpose == ClusterPurpose::Snapshots;
        if is_for_snapshots && self.last_block().is_none() {
            self.commit_first_block().await?;
        }
        match properties.servers {
            Servers::AsBooted | Servers::AsLeft => return Ok(()),
            Servers::Snapshotting => self.replace_large_state().await?,
            Servers::Running if is_for_snapshots && properties.stage == Stage::Upgrade => {
                self.use_profile(Profile::FrequentSnapshots).await?;
            }
            Servers::Restarting if self.profile == Profile::StartsPaused => {
                self.replace_large_state().await?;
            }
            Servers::Running | Servers::Restarting => {
                self.replace_large_state().await?;
                self.use_profile(self.running_profile()).await?;
            }
        }

        // With `--stack real`, the `upgrade-N` checks run on the second cluster, so the first one
        // is upgraded here.
        let upgraded_count = match properties.stage {
            Stage::Mixed => check.step.unwrap_or_default(),
            Stage::Release if properties.stacks == Stacks::Stub && self.is_upgrade() => {
                self.state.nodes.len()
            }
            _ => 0,
        };
        while self.upgraded.len() < upgraded_count {
            self.replace_next_server(Side::New).await?;
        }
        Ok(())
    }

    /// Leaves a new cluster as the checks of the first start do, without their fixed waits.
    async fn commit_first_block(&mut self) -> CheckResult<()> {
        self.check_boot().await?;
        self.check_members().await?;
        if self.awaits_head {
            self.check_sequencing().await?;
        }
        self.check_next_block().await?;
        Ok(())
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

    async fn check_state(&self) -> CheckResult {
        check_state(self.state, self.job)
    }

    async fn check_clean_up(&self) -> CheckResult {
        skip("the cluster is still in use")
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
        self.job.initial_target().has_conductor() && !self.awaits_head
    }

    fn is_voter(&self, id: &str) -> bool {
        self.state.members.voters().any(|voter| voter.id == id)
    }

    /// Returns the ids of the voters that have a state.
    fn voters(&self) -> Vec<String> {
        let voters = self.state.nodes.iter().filter(|id| self.is_voter(id));
        voters.cloned().collect()
    }

    /// Returns the last voter other than `id`, or skips the check if there is none.
    fn other_voter(&self, id: &str) -> CheckResult<ServerId> {
        match self.voters().into_iter().rfind(|voter| voter != id) {
            Some(voter) => Ok(voter),
            None => skip("there is no other voter"),
        }
    }

    /// Returns whether a quorum remains if one voter stops.
    fn can_lose_voter(&self) -> bool {
        self.state.present_voter_count() > self.state.members.quorum()
    }

    /// Skips the check unless a quorum remains if one voter stops.
    fn require_spare_voter(&self) -> CheckResult<()> {
        if self.can_lose_voter() {
            Ok(())
        } else {
            skip("the quorum requires every started voter")
        }
    }

    /// Skips the check unless the release of `side` has the flag that `argument` sets. If an
    /// upgrade removes the flag, it also warns, because the release has switched off its own test.
    fn require_flag(&mut self, side: Side, argument: &str) -> CheckResult<()> {
        if self.program(side).supports(argument) {
            return Ok(());
        }
        let flag = argument.split('=').next().unwrap_or(argument);
        if self.old_program.supports(argument) {
            let warning = format!(
                "the new release no longer has the flag {flag}, so the checks that need it were \
                 skipped"
            );
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
        skip(format!("{} has no flag {flag}", self.target(side)))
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

    /// Calls a method without parameters that server `id` must serve.
    async fn call_server(&self, id: &str, method: &str) -> CheckResult<Value> {
        let timeout = self.options.timeout;
        match self
            .cluster
            .call_with_timeout(id, method, &json!([]), timeout)
            .await
        {
            Ok(result) => Ok(result),
            Err(error) => Err(self.call_error(error).await),
        }
    }

    /// Classifies the error of an RPC call that a server should have served.
    async fn call_error(&self, error: Error) -> CheckError {
        call_error(&self.cluster, error).await
    }
}

/// Makes the failure of a check that began at `start` inconclusive if a fault of the host can explain
/// it. A container of `image` must have been started before.
pub(super) async fn excuse_host_fault<T>(
    result: CheckResult<T>,
    monitor: &DaemonMonitor,
    start: Instant,
    network: &Network,
    image: &Image,
) -> CheckResult<T> {
    let Err(CheckError::Failed(failure)) = result else {
        return result;
    };
    match find_host_fault(monitor, start, network, image).await {
        Some(fault) => Err(Error::HostFault { fault, failure }.into()),
        None => fail(failure),
    }
}

/// Classifies the error of an RPC call that a server of `cluster` should have served.
async fn call_error(cluster: &ConductorCluster, error: Error) -> CheckError {
    if !error.is_failed_call() {
        return CheckError::Inconclusive(error);
    }
    // A crash explains more than the connection error that it causes, but the connection closes
    // before Docker reports the exit.
    let delay = match refusal_message(&error) {
        Some(_) => Duration::ZERO,
        None => EXIT_REPORT_DELAY,
    };
    let watch = poll_until(delay, || async {
        ensure_running(cluster).await?;
        Ok(None::<()>)
    });
    match watch.await {
        Ok(_) => CheckError::Failed(with_sources(&error)),
        Err(crash) => crash,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_capability_does_not_hide_another_failure() {
        const WITH_FLAG: &str = "a part is missing. If that is intended, pass --accept=a";
        for (result, expected) in [
            (fail("a exited"), "a exited. Also, a part is missing"),
            (skip("no follower"), WITH_FLAG),
            (Ok("passed".to_owned()), WITH_FLAG),
        ] {
            let error = add_failure(result, "a part is missing", "--accept=a");
            assert!(
                matches!(&error, CheckError::Failed(reason) if reason == expected),
                "{error:?}"
            );
        }
    }
}
