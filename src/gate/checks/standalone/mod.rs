//! The `standalone` check: four new servers without peers must follow their settings.
//!
//! Two servers bootstrap themselves, and the others wait to be added to a cluster, so no election can
//! disturb them. The check mostly waits for health checks, and therefore runs beside the other
//! checks, in a network of its own.
//!
//! - Every health check of the release must accept a value that is just within its limit, and must
//!   reject one beyond it.
//! - `standalone-follower` starts without `--raft.bootstrap`, and must wait to be added to a
//!   cluster. It must exit if op-node lacks `--conductor.enabled`.
//! - `standalone-stop` must shut down Raft after `conductor_stop`.
//! - `standalone-leader` starts with `--raft.bootstrap`, and must pause itself, but not again after
//!   a restart on its own state. It must relay flashblocks to a subscriber, and to a second one
//!   after the first has disconnected. It must keep control of its sequencer after calls to op-node
//!   or the execution client have failed. If it becomes unhealthy and cannot transfer leadership,
//!   its sequencer must stay stopped.
//! - `standalone-handover` becomes unhealthy while it is the only voter, so its leadership transfer
//!   fails. Once `standalone-stop` is added as a voter, it must try again and hand over.
//!
//! If the release lacks a flag that this check sets, or hides it from `--help`, the report names
//! that flag as not tested.

mod handover;
mod health;
mod health_rules;
mod lifecycle;
mod ports;
mod sequencer;
mod server;

use std::time::Duration;

use futures_util::future::OptionFuture;
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::health_rules::{DEFAULT_RULES, OTHER_RULES};
use self::server::{Role, Server, start_server, untestable_flags};
use super::capability::Absence;
use super::{CheckContext, CheckError, CheckResult, UntestedCheck, excuse_host_fault};
use crate::gate::cluster::conductor_cluster::ConductorCluster;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::docker::daemon_monitor::DaemonMonitor;
use crate::gate::docker::network::Network;
use crate::gate::{Error, lock};

const UNTESTABLE_FLAG_REASON: &str = "standalone found no such flag, or not all that it requires";

/// The result of the check, before it is compared with what the release must have.
pub(super) struct StandaloneOutcome {
    absences: CheckResult<Vec<Absence>>,
    /// The absences of the old release of an upgrade, if that release has passed the check too.
    old_absences: Option<Vec<Absence>>,
    /// The containers' logs. They are empty if the check passed and no capability is absent.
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
        let is_old_release_unlisted = self.is_upgrade() && old_program.release.is_none();
        let payload = self.head_payload();
        let timeout = self.options.timeout;
        async move {
            let mut outcome = run(program, payload, timeout, monitor).await;
            if is_old_release_unlisted
                && outcome
                    .absences
                    .as_ref()
                    .is_ok_and(|absences| !absences.is_empty())
            {
                match run(old_program, payload, timeout, monitor).await.absences {
                    Ok(absences) => outcome.old_absences = Some(absences),
                    // The old release is not under test.
                    Err(CheckError::Failed(_)) => {}
                    Err(error) => outcome.absences = Err(error),
                }
            }
            _ = sender.send(outcome);
        }
    }

    /// Waits until the work of [`Self::prepare_standalone`] has finished, and returns its result.
    pub(super) async fn check_standalone(&mut self) -> CheckResult {
        let Some(Ok(outcome)) = OptionFuture::from(self.standalone.take()).await else {
            return Err(Error::not_started("the standalone server").into());
        };
        self.isolated_logs = outcome.logs;
        for absence in outcome.absences? {
            let capability = absence.capability;
            if let Some(old_absences) = &outcome.old_absences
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
        Ok(
            "new servers follow the settings of their ports, their start and their health checks"
                .to_owned(),
        )
    }
}

/// Tests the servers in a new network, and removes it.
async fn run(
    program: &ConductorImage,
    payload: &[u8],
    timeout: Duration,
    monitor: &DaemonMonitor,
) -> StandaloneOutcome {
    let start = Instant::now();
    let mut logs = String::new();
    let work = async {
        let mut cluster = ConductorCluster::new(Network::create().await?);
        let result = test_servers(&mut cluster, program, payload, timeout).await;
        let result =
            excuse_host_fault(result, monitor, start, cluster.network(), &program.image).await;
        if !result.as_ref().is_ok_and(Vec::is_empty) {
            logs = format!("==== standalone servers\n{}", cluster.logs().await);
        }
        let removal = cluster.tear_down().await;
        let absences = result?;
        removal?;
        Ok(absences)
    };
    StandaloneOutcome {
        absences: work.await,
        old_absences: None,
        logs,
    }
}

async fn test_servers(
    cluster: &mut ConductorCluster,
    program: &ConductorImage,
    payload: &[u8],
    timeout: Duration,
) -> CheckResult<Vec<Absence>> {
    let setups = [
        (Role::Leader, &OTHER_RULES),
        (Role::Waiting, &DEFAULT_RULES),
        (Role::Stopping, &DEFAULT_RULES),
        // This server starts last, so that its first health check does not pass unused.
        (Role::HandingOver, &DEFAULT_RULES),
    ];
    for (role, rules) in setups {
        start_server(cluster, program, payload, role, rules).await?;
    }
    let [leader, waiting, stopping, handing_over] = setups.map(|(role, rules)| Server {
        cluster,
        program,
        id: role.id(),
        rules,
        timeout,
    });
    let (mut absences, (), ()) = tokio::try_join!(
        test_leader(&leader, payload),
        test_waiting_server(&waiting),
        handing_over.check_repeated_transfer(&stopping, payload)
    )?;
    absences.extend(waiting.check_op_node_without_conductor().await?);
    absences.extend(stopping.check_stop().await?);
    Ok(absences)
}

async fn test_leader(server: &Server<'_>, payload: &[u8]) -> CheckResult<Vec<Absence>> {
    let mut absences = Vec::from_iter(server.check_bootstrap().await?);
    server.check_disabled_proxy().await?;
    server.check_health_rules().await?;
    server.check_tolerance().await?;
    server.check_flashblocks_of_leader().await?;
    server.check_sequencer_control(payload).await?;
    absences.extend(server.check_repeated_bootstrap().await?);
    Ok(absences)
}

async fn test_waiting_server(server: &Server<'_>) -> CheckResult<()> {
    server.check_health_rules().await?;
    server.check_waiting().await?;
    server.check_flashblocks_of_follower().await
}
