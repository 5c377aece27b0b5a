//! The `standalone` check: new servers without peers must follow their settings, and must have the
//! fixes of their version.
//!
//! The servers bootstrap themselves or wait to be added to a cluster, so no election can disturb
//! them. The check mostly waits for health checks, and therefore runs beside the other checks, in a
//! network of its own.
//!
//! - Every health check of the release must accept a value that is just within its limit, and must
//!   reject one beyond it. A rollup-boost that does not respond is unhealthy.
//! - `standalone-follower` starts without `--raft.bootstrap`, and must wait to be added to a
//!   cluster. It must exit if op-node lacks `--conductor.enabled`.
//! - `standalone-stop` must shut down Raft after `conductor_stop`.
//! - `standalone-leader` starts with `--raft.bootstrap`, and must pause itself, but not again after
//!   a restart on its own state. It must return the error of a transfer that fails. It must relay
//!   flashblocks to a subscriber, and to a second one after the first has disconnected. It must keep
//!   control of its sequencer after calls to op-node or the execution client have failed. If it
//!   becomes unhealthy and cannot transfer leadership, its sequencer must stay stopped.
//! - `standalone-handover` becomes unhealthy while it is the only voter, so its leadership transfer
//!   fails. Once `standalone-stop` is added as a voter, it must try again and hand over.
//! - `standalone-voter` and `standalone-empty` test upstream's fixes. They do not start if the
//!   release is known to have the bugs.
//!
//! If the release lacks a flag that this check sets, or hides it from `--help`, the report names
//! that flag as not tested. If a required fix cannot be tested, the result is inconclusive, unless
//! the user accepts that.

mod fixes;
mod handover;
mod health;
mod health_rules;
mod lifecycle;
mod ports;
mod required_fixes;
mod sequencer;
mod server;

use std::time::Duration;

use futures_util::future::OptionFuture;
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::fixes::{FixResult, FixTest};
use self::required_fixes::{Conclusion, Releases, Requirement, find_later_release};
use self::server::{Role, Server, untestable_flags};
use super::capability::Absence;
use super::{CheckContext, CheckError, CheckResult, UntestedCheck, excuse_host_fault, fail};
use crate::gate::cluster::conductor_cluster::ConductorCluster;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::docker::daemon_monitor::DaemonMonitor;
use crate::gate::docker::network::Network;
use crate::gate::interface::{Change, ChangeKind, ChangeName};
use crate::gate::{Error, lock};
use crate::payload::Fault;

const UNTESTABLE_FLAG_REASON: &str = "standalone found no such flag, or not all that it requires";

/// The servers that test the settings.
const SETTINGS_ROLES: [Role; 4] = [
    Role::Leader,
    Role::Waiting,
    Role::Stopping,
    Role::HandingOver,
];

/// The tests that one release gets in one network.
#[derive(Clone, Copy)]
struct Trial<'a> {
    program: &'a ConductorImage,
    releases: Releases,
    payload: &'a [u8],
    timeout: Duration,
    tests_settings: bool,
    /// The tests for which the release has the flags, in the order of [`FixTest::ALL`].
    fix_tests: &'a [FixTest],
}

/// The missing capabilities and the results of the fix tests, for a release that has passed a [`Trial`].
struct Findings {
    absences: Vec<Absence>,
    fixes: Vec<(FixTest, FixResult)>,
}

impl Findings {
    /// Returns the tests that have found their bug.
    fn failed_tests(&self) -> impl Iterator<Item = FixTest> {
        let fixes = self.fixes.iter();
        fixes.filter_map(|(test, result)| matches!(result, FixResult::Bug(_)).then_some(*test))
    }

    fn is_empty(&self) -> bool {
        self.absences.is_empty() && self.failed_tests().next().is_none()
    }
}

/// The test results of the old release of an upgrade. They are empty if the table lists that release.
#[derive(Default)]
struct OldRelease {
    /// The capabilities that the release lacks, if it has passed the tests of the settings.
    absences: Option<Vec<Absence>>,
    /// The results for the bugs of the new release, except where the old one lacks the test's flags.
    fixes: Vec<(FixTest, FixResult)>,
}

impl OldRelease {
    fn result(&self, test: FixTest) -> Option<&FixResult> {
        let mut fixes = self.fixes.iter();
        fixes.find_map(|(run, result)| (*run == test).then_some(result))
    }
}

/// The result of the check, before it is compared with what the release must have.
pub(super) struct StandaloneOutcome {
    result: CheckResult<(Findings, OldRelease)>,
    /// The containers' logs. They are empty if the check passed and the release lacks nothing.
    logs: String,
}

impl<'a> CheckContext<'a> {
    /// Returns the work of the check, which the caller must run beside the other checks.
    pub(in crate::gate) fn prepare_standalone<'m>(
        &mut self,
        monitor: &'m DaemonMonitor,
    ) -> impl Future<Output = ()> + use<'a, 'm> {
        let (sender, receiver) = oneshot::channel();
        self.standalone = Some(receiver);
        let program = self.new_program;
        let old_program = self.old_program;
        let releases = self.releases();
        let payload = self.head_payload();
        let timeout = self.options.timeout;
        async move {
            let mut fix_tests = FixTest::ALL.to_vec();
            fix_tests.retain(|test| {
                releases.requirement(test.fault()) != Requirement::KnownBug && test.can_run(program)
            });
            let trial = Trial {
                program,
                releases,
                payload,
                timeout,
                tests_settings: true,
                fix_tests: &fix_tests,
            };
            let (result, logs) = trial.run(monitor).await;
            let result = match result {
                Ok(findings) => {
                    let old = trial.repeat_with(old_program, &findings, monitor).await;
                    old.map(|old| (findings, old))
                }
                Err(error) => Err(error),
            };
            _ = sender.send(StandaloneOutcome { result, logs });
        }
    }

    /// Waits until the work of [`Self::prepare_standalone`] has finished, and returns its result.
    pub(super) async fn check_standalone(&mut self) -> CheckResult {
        let Some(Ok(outcome)) = OptionFuture::from(self.standalone.take()).await else {
            return Err(Error::not_started("the standalone server").into());
        };
        self.isolated_logs = outcome.logs;
        let (findings, old) = outcome.result?;
        for absence in findings.absences {
            let capability = absence.capability;
            if let Some(old_absences) = &old.absences
                && old_absences.iter().all(|old| old.capability != capability)
            {
                lock(self.observations)
                    .old
                    .capabilities
                    .insert(capability.name);
            }
            self.record_absence_in_tested_release(absence);
        }
        for name in untestable_flags(self.new_program) {
            self.not_tested.push(UntestedCheck {
                name,
                reason: UNTESTABLE_FLAG_REASON.to_owned(),
            });
        }

        let fix_count = self.record_fixes(findings.fixes, &old)?;
        let mut detail =
            "new servers follow the settings of their ports, their start and their health checks"
                .to_owned();
        if fix_count > 0 {
            detail += &format!(", and have {fix_count} of upstream's fixes");
        }
        Ok(detail)
    }

    /// Records the `results` of the fix tests, and returns the number of fixes that the release has
    /// shown. It must have shown every required one, unless the user accepts that it is untested.
    fn record_fixes(
        &mut self,
        mut results: Vec<(FixTest, FixResult)>,
        old: &OldRelease,
    ) -> CheckResult<usize> {
        let releases = self.releases();
        for test in FixTest::ALL {
            let requirement = releases.requirement(test.fault());
            if requirement.is_unconditional() && !test.can_run(self.new_program) {
                let reason = "the release lacks a flag that the test needs";
                results.push((test, FixResult::Untested(reason)));
            }
        }

        let mut fix_count = 0;
        let mut failures = Vec::new();
        let mut doubts = Vec::new();
        let mut doubt_names = Vec::new();
        for (test, result) in results {
            let fault = test.fault();
            let bug = format!("the release {}", fault.description());
            let requirement = releases.requirement(fault);
            match requirement.evaluate(result, old.result(test)) {
                Conclusion::Fixed => fix_count += 1,
                Conclusion::ToleratedBug => lock(self.observations).bugs.push(fault),
                Conclusion::ForbiddenBug(reason) => failures.push(format!("{bug}, {reason}")),
                Conclusion::ToleratedDoubt(reason) => self.not_tested.push(UntestedCheck {
                    name: format!("whether {bug}"),
                    reason: reason.to_owned(),
                }),
                Conclusion::ForbiddenDoubt(reason) => {
                    let doubt =
                        format!("the test for whether {bug} has no result, because {reason}");
                    let name = ChangeName::new(ChangeKind::Untested, test.accept_subject());
                    if self.accepted.contains(&name) {
                        let change =
                            Change::new(ChangeKind::Untested, test.accept_subject(), doubt);
                        lock(self.observations).accepted_absences.push(change);
                    } else {
                        doubts.push(doubt);
                        doubt_names.push(name);
                    }
                }
            }
        }
        if !failures.is_empty() {
            return fail(failures.join("; "));
        }
        if !doubts.is_empty() {
            return Err(CheckError::Inconclusive(Error::FixUntested {
                reason: doubts.join("; "),
                accept_flag: self.accepted.flag_with(&doubt_names),
            }));
        }
        Ok(fix_count)
    }

    /// Returns whether the checks must avoid `fault`, because a release of the job may have it.
    pub(super) fn needs_workaround(&self, fault: Fault) -> bool {
        self.releases().need_workaround(fault)
    }

    fn releases(&self) -> Releases {
        let [old, new] = [self.old_program, self.new_program].map(|program| {
            let later_release = || find_later_release(program.version.as_deref()?);
            program.release.or_else(later_release)
        });
        if self.is_upgrade() {
            Releases::Upgrade { old, new }
        } else {
            Releases::Target(new)
        }
    }
}

impl Trial<'_> {
    /// Tests the servers in a new network, and removes it. Also returns the servers' logs, unless the
    /// release has passed and lacks nothing.
    async fn run(&self, monitor: &DaemonMonitor) -> (CheckResult<Findings>, String) {
        let start = Instant::now();
        let mut logs = String::new();
        let work = async {
            let mut cluster = ConductorCluster::new(Network::create().await?);
            let result = self.test_servers(&mut cluster).await;
            let image = &self.program.image;
            let result = excuse_host_fault(result, monitor, start, cluster.network(), image).await;
            if !result.as_ref().is_ok_and(Findings::is_empty) {
                logs = format!("==== standalone servers\n{}", cluster.logs().await);
            }
            let removal = cluster.tear_down().await;
            let findings = result?;
            removal?;
            Ok(findings)
        };
        (work.await, logs)
    }

    /// If the table does not list the old release of an upgrade, finds out whether that release has
    /// what the new one lacks.
    async fn repeat_with(
        &self,
        old_program: &ConductorImage,
        findings: &Findings,
        monitor: &DaemonMonitor,
    ) -> CheckResult<OldRelease> {
        let mut old = OldRelease::default();
        if matches!(self.releases, Releases::Target(_)) || old_program.release.is_some() {
            return Ok(old);
        }
        if !findings.absences.is_empty() {
            let trial = Trial {
                program: old_program,
                fix_tests: &[],
                ..*self
            };
            old.absences = trial
                .run_as_reference(monitor)
                .await?
                .map(|old| old.absences);
        }

        let mut fix_tests = Vec::from_iter(findings.failed_tests());
        fix_tests.retain(|test| {
            self.releases.requirement(test.fault()) == Requirement::LikeOldRelease
                && test.can_run(old_program)
        });
        if !fix_tests.is_empty() {
            let trial = Trial {
                program: old_program,
                tests_settings: false,
                fix_tests: &fix_tests,
                ..*self
            };
            let no_result = FixResult::Untested("its servers did not work");
            old.fixes = match trial.run_as_reference(monitor).await? {
                Some(findings) => findings.fixes,
                None => Vec::from_iter(fix_tests.iter().map(|&test| (test, no_result.clone()))),
            };
        }
        Ok(old)
    }

    /// Runs a release that is not under test. Returns `None` if it fails.
    async fn run_as_reference(&self, monitor: &DaemonMonitor) -> CheckResult<Option<Findings>> {
        match self.run(monitor).await.0 {
            Ok(findings) => Ok(Some(findings)),
            Err(CheckError::Failed(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn test_servers(&self, cluster: &mut ConductorCluster) -> CheckResult<Findings> {
        let mut roles = Vec::from_iter(self.fix_tests.iter().map(|test| test.role()));
        roles.dedup();
        if self.tests_settings {
            roles.extend(SETTINGS_ROLES);
        }
        self.start_servers(cluster, &roles).await?;
        let (absences, fixes) =
            tokio::try_join!(self.test_settings(cluster), self.test_fixes(cluster))?;
        Ok(Findings { absences, fixes })
    }

    async fn test_settings(&self, cluster: &ConductorCluster) -> CheckResult<Vec<Absence>> {
        if !self.tests_settings {
            return Ok(Vec::new());
        }
        let [leader, waiting, stopping, handing_over] =
            SETTINGS_ROLES.map(|role| self.server(cluster, role));
        let (mut absences, of_waiting, (), ()) = tokio::try_join!(
            test_leader(&leader, self.payload),
            test_waiting_server(&waiting),
            stopping.check_health_rules(),
            handing_over.check_repeated_transfer(&stopping, self.payload)
        )?;
        absences.extend(of_waiting);
        absences.extend(stopping.check_stop().await?);
        Ok(absences)
    }
}

async fn test_leader(server: &Server<'_>, payload: &[u8]) -> CheckResult<Vec<Absence>> {
    let mut absences = Vec::from_iter(server.check_bootstrap().await?);
    server.check_disabled_proxy().await?;
    server.check_failed_transfers().await?;
    tokio::try_join!(
        server.check_tolerance(),
        server.check_flashblocks_of_leader()
    )?;
    server.check_sequencer_control(payload).await?;
    absences.extend(server.check_repeated_bootstrap().await?);
    Ok(absences)
}

async fn test_waiting_server(server: &Server<'_>) -> CheckResult<Option<Absence>> {
    server.check_health_rules().await?;
    server.check_waiting().await?;
    server.check_flashblocks_of_follower().await?;
    server.check_op_node_without_conductor().await
}
