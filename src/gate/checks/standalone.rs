//! The `standalone` check: servers that have bootstrapped themselves must follow their settings.
//!
//! Each server is the only voter of its cluster, so no election can disturb it. The check mostly
//! waits for health checks, and therefore runs beside the other checks, in a network of its own.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::OptionFuture;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::capability::Capability;
use super::health_rules::{
    Cause, DEFAULT_RULES, LIMIT_FLAGS, NEXT_BUILDER_FLAG, OTHER_RULES, Rules, TOLERANCE_FLAG,
    TOLERATED_REPORT_COUNT,
};
use super::launch::PAUSED_FLAG;
use super::refusal::{is_unknown_method, refusal_message};
use super::start::describe_difference;
use super::{CheckContext, CheckError, CheckResult, call_error, ensure_running, fail};
use crate::durable::temp_dir;
use crate::gate::conductor_cluster::ConductorCluster;
use crate::gate::conductor_image::ConductorImage;
use crate::gate::container::Storage;
use crate::gate::network::Network;
use crate::gate::node_spec::{NodeSpec, RaftAddress};
use crate::gate::reported_member::Member;
use crate::gate::sequencer_containers::{ChainHead, START_SEQUENCER, Sequencer};
use crate::gate::stub_control::{CallFailure, Readings};
use crate::gate::{Error, Image, poll_until};
use crate::payload::Envelope;
use crate::report::with_sources;

/// The ports of the servers. They differ from the defaults, which the other checks may use.
const RAFT_PORT: u16 = 17312;
const RPC_PORT: u16 = 17313;

const NO_PROXY_FLAG: &str = "--rpc.enable-proxy=false";
/// The event that the stub records for each unhealthy report of rollup-boost.
const BUILDER_REPORT: &str = "builder-unhealthy";

/// The result of the check, before it is compared with what the release must have.
pub(super) struct StandaloneOutcome {
    /// Whether the release has `conductor_stop`.
    has_stop: CheckResult<bool>,
    /// The logs of the containers, if the check did not pass.
    logs: String,
}

impl<'a> CheckContext<'a> {
    /// Returns the work of the check, which the caller must run beside the other checks.
    pub(in crate::gate) fn prepare_standalone(&mut self) -> impl Future<Output = ()> + use<'a> {
        let (sender, receiver) = oneshot::channel();
        self.standalone = Some(receiver);
        let work = run(self.new_program, self.head_payload(), self.options.timeout);
        async { _ = sender.send(work.await) }
    }

    /// Waits until the work of [`Self::prepare_standalone`] has finished, and returns its result.
    pub(super) async fn check_standalone(&mut self) -> CheckResult {
        let Some(Ok(outcome)) = OptionFuture::from(self.standalone.take()).await else {
            return Err(Error::not_started("the standalone server").into());
        };
        self.isolated_logs = outcome.logs;
        if !outcome.has_stop? {
            let reason = format!("the release has no method {}", Capability::STOP.name);
            self.allow_absence_in_tested_release(Capability::STOP, reason)?;
        }
        Ok("bootstrapped servers follow the settings of their ports and health checks".to_owned())
    }
}

async fn run(program: &ConductorImage, payload: &[u8], timeout: Duration) -> StandaloneOutcome {
    let mut cluster = match Network::create().await {
        Ok(network) => ConductorCluster::new(network),
        Err(error) => {
            return StandaloneOutcome {
                has_stop: Err(error.into()),
                logs: String::new(),
            };
        }
    };
    let mut has_stop = test_servers(&mut cluster, program, payload, timeout).await;
    let mut logs = String::new();
    if has_stop.is_err() {
        logs = format!("==== standalone servers\n{}", cluster.logs().await);
    }
    if let Err(error) = cluster.tear_down().await {
        has_stop = has_stop.and(Err(error.into()));
    }
    StandaloneOutcome { has_stop, logs }
}

/// Starts and checks one server for each set of rules. Returns whether the release has
/// `conductor_stop`.
async fn test_servers(
    cluster: &mut ConductorCluster,
    program: &ConductorImage,
    payload: &[u8],
    timeout: Duration,
) -> CheckResult<bool> {
    let setups = [
        ("standalone-1", &DEFAULT_RULES),
        ("standalone-2", &OTHER_RULES),
    ];
    for (id, rules) in setups {
        start_server(cluster, program, payload, id, rules).await?;
    }
    let [first, second] = setups.map(|(id, rules)| Server {
        cluster,
        program,
        id,
        rules,
        timeout,
    });
    tokio::try_join!(first.check_settings(), async {
        second.check_settings().await?;
        second.check_tolerance().await?;
        second.check_lost_start_response(payload).await
    })?;
    first.check_stop().await
}

/// Starts a stub, and a paused server that bootstraps itself on an empty directory.
async fn start_server(
    cluster: &mut ConductorCluster,
    program: &ConductorImage,
    payload: &[u8],
    id: &str,
    rules: &Rules,
) -> Result<(), Error> {
    let image = Image::stub(&|_| ()).await?;
    cluster
        .start_stub(&image, id, payload, ChainHead::Seeded)
        .await?;
    cluster.sequencer(id)?.set_readings(rules.healthy).await?;

    let mut program = program.clone();
    program.image.rpc_port = RPC_PORT;
    let directory = temp_dir("gate")?;
    let node = NodeSpec {
        id,
        address: RaftAddress {
            host: id,
            port: RAFT_PORT,
        },
        storage: Storage::Copy(directory.path()),
    };
    let own_flags = ["--raft.bootstrap=true", PAUSED_FLAG, NO_PROXY_FLAG];
    let flags = [&own_flags, &LIMIT_FLAGS[..], rules.flags].concat();
    cluster.start_nodes(&program, &[node], &flags).await
}

/// A running server that is the only member of its cluster.
struct Server<'a> {
    cluster: &'a ConductorCluster,
    program: &'a ConductorImage,
    /// The server's id, which is also its host name.
    id: &'a str,
    rules: &'a Rules,
    timeout: Duration,
}

impl Server<'_> {
    /// Checks the effects of the flags with which the server was started.
    async fn check_settings(&self) -> CheckResult<()> {
        let id = self.id;
        self.check_bootstrap().await?;
        if self.program.supports(NO_PROXY_FLAG) && self.call("optimism_syncStatus").await.is_ok() {
            return fail(format!(
                "{id} forwards requests in spite of {NO_PROXY_FLAG}"
            ));
        }
        for fault in self.rules.faults {
            if fault.flag.is_none_or(|flag| self.program.supports(flag)) {
                self.expect_detection(fault.cause, fault.description)
                    .await?;
            }
        }
        Ok(())
    }

    /// Waits until the server leads its new cluster, and checks its Raft address.
    async fn check_bootstrap(&self) -> CheckResult<()> {
        let id = self.id;
        let failure = format!(
            "did not lead after --raft.bootstrap, or does not serve --rpc.port={RPC_PORT},"
        );
        self.require(&failure, || async {
            self.call("conductor_leader")
                .await
                .is_ok_and(|result| result == true)
        })
        .await?;
        if self.stub()?.dial(&self.raft_address()).await.is_err() {
            return fail(format!(
                "{id} does not listen on --consensus.port={RAFT_PORT}"
            ));
        }

        // An older release stores the IP address on which it listens.
        if !self.program.supports("--consensus.advertised") {
            return Ok(());
        }
        let expected = BTreeSet::from([Member {
            id: id.to_owned(),
            address: self.raft_address(),
            suffrage: 0,
        }]);
        let members = match self.cluster.members(id).await {
            Ok(members) => members,
            Err(error) => return Err(call_error(self.cluster, error).await),
        };
        match describe_difference(&members, &expected) {
            Some(difference) => fail(format!("after --raft.bootstrap, {id} {difference}")),
            None => Ok(()),
        }
    }

    /// Checks that the server reports unhealthy while the stub shows a fault, and healthy afterwards.
    /// The HTTP probe must not depend on that, because a deployment would restart the server.
    async fn expect_detection(&self, cause: Cause, description: &str) -> CheckResult<()> {
        let stub = self.stub()?;
        let passed_probe = self.probe().await.is_ok();
        match cause {
            Cause::Readings(readings) => stub.set_readings(readings).await?,
            Cause::Method(method) => stub.fail_calls(method, CallFailure::Always).await?,
        }
        self.wait_for_health(false, "did not report unhealthy")
            .await
            .map_err(|error| error.after(description))?;
        if let Err(error) = self.probe().await
            && passed_probe
        {
            return Err(call_error(self.cluster, error).await.after(description));
        }

        match cause {
            Cause::Readings(_) => stub.set_readings(self.rules.healthy).await?,
            Cause::Method(method) => stub.fail_calls(method, CallFailure::Never).await?,
        }
        self.wait_for_health(true, "did not report healthy")
            .await
            .map_err(|error| error.after("every enabled health check was just within its limit"))
    }

    /// Checks that the server tolerates as many reports of a missing builder as its settings allow,
    /// and no endless number.
    async fn check_tolerance(&self) -> CheckResult<()> {
        if !self.program.supports(NEXT_BUILDER_FLAG) || !self.program.supports(TOLERANCE_FLAG) {
            return Ok(());
        }
        let earlier_count = self.count_calls(BUILDER_REPORT).await?;
        let cause = Cause::Readings(Readings {
            builder_status: 206,
            ..self.rules.healthy
        });
        self.expect_detection(
            cause,
            "the JSON of rollup-boost kept reporting a missing builder",
        )
        .await?;
        let count = self
            .count_calls(BUILDER_REPORT)
            .await?
            .saturating_sub(earlier_count);
        if count <= TOLERATED_REPORT_COUNT {
            return fail(format!(
                "{} became unhealthy after {count} reports of a missing builder, in spite of {TOLERANCE_FLAG}",
                self.id
            ));
        }
        Ok(())
    }

    /// Checks that the server still controls a sequencer whose start has returned an error although
    /// it took effect. (op-conductor/conductor/service.go startSequencer)
    async fn check_lost_start_response(&self, payload: &[u8]) -> CheckResult<()> {
        let stub = self.stub()?;
        let block = Envelope::decode(payload)
            .or_else(|error| fail(format!("cannot decode the unsafe head: {error}")))?;
        if let Err(error) = self.cluster.commit(self.id, &block, self.timeout).await {
            return Err(call_error(self.cluster, error).await);
        }
        stub.fail_calls(START_SEQUENCER, CallFailure::OnceAfterEffect)
            .await?;
        if let Err(error) = self.call("conductor_resume").await {
            return Err(call_error(self.cluster, error).await);
        }
        self.require("did not start its sequencer", || async {
            stub.is_active().await.is_ok_and(|is_active| is_active)
        })
        .await?;
        // Upstream learns the truth from its next attempt. A release may also use a query instead.
        poll_until(self.timeout, || async {
            CheckResult::Ok((self.count_calls(START_SEQUENCER).await? > 1).then_some(()))
        })
        .await?;

        stub.set_readings(Readings {
            peers: 0,
            ..self.rules.healthy
        })
        .await?;
        self.require("did not stop the sequencer", || async {
            stub.is_active().await.is_ok_and(|is_active| !is_active)
        })
        .await
        .map_err(|error| {
            error.after("the response to the start of a sequencer was lost, and op-node then lost its peers")
        })
    }

    /// Checks that `conductor_stop` shuts down Raft. Returns false if the release has no such method.
    async fn check_stop(&self) -> CheckResult<bool> {
        let method = Capability::STOP.name;
        match self.call(method).await {
            Err(error) if is_unknown_method(&error) => return Ok(false),
            Err(error) if refusal_message(&error).is_some() => return fail(with_sources(&error)),
            // The server closes its own RPC port, so the response may be lost.
            Ok(_) | Err(_) => {}
        }
        // The process may exit or stay.
        let stub = self.stub()?;
        let closed = poll_until(self.timeout, || async {
            match stub.dial(&self.raft_address()).await {
                Ok(()) => Ok(None),
                Err(error) if refusal_message(&error).is_some() => Ok(Some(())),
                Err(error) => Err(error),
            }
        });
        if closed.await?.is_none() {
            return Err(self
                .timeout_error(&format!("did not close its Raft port after {method}"))
                .await);
        }
        Ok(true)
    }

    async fn wait_for_health(&self, expected: bool, failure: &str) -> CheckResult<()> {
        self.require(failure, || async {
            let is_healthy = self.cluster.is_healthy(self.id).await;
            is_healthy.is_ok_and(|is_healthy| is_healthy == expected)
        })
        .await
    }

    /// Polls until `condition` holds. `failure` continues after the server's id.
    async fn require<F>(&self, failure: &str, condition: impl Fn() -> F) -> CheckResult<()>
    where
        F: Future<Output = bool>,
    {
        let result = poll_until(self.timeout, || async {
            if condition().await {
                return CheckResult::Ok(Some(()));
            }
            ensure_running(self.cluster).await?;
            Ok(None)
        });
        match result.await? {
            Some(()) => Ok(()),
            None => Err(self.timeout_error(failure).await),
        }
    }

    /// Returns the failure for an event that did not occur. `failure` continues after the server's id.
    async fn timeout_error(&self, failure: &str) -> CheckError {
        match self.cluster.most_relevant_log_line(self.id).await {
            Ok(line) => CheckError::Failed(format!(
                "{} {failure} within {} s; it logged: {line}",
                self.id,
                self.timeout.as_secs()
            )),
            Err(error) => error.into(),
        }
    }

    async fn count_calls(&self, event: &str) -> Result<usize, Error> {
        let calls = self.cluster.calls(self.id).await?;
        Ok(calls.iter().filter(|call| call.event == event).count())
    }

    async fn call(&self, method: &str) -> Result<Value, Error> {
        self.cluster
            .call_with_timeout(self.id, method, &json!([]), self.timeout)
            .await
    }

    async fn probe(&self) -> Result<(), Error> {
        let container = self.cluster.container(self.id)?;
        container.probe(self.id, Capability::HEALTH_PATH.name).await
    }

    fn stub(&self) -> Result<&Sequencer, Error> {
        self.cluster.sequencer(self.id)
    }

    fn raft_address(&self) -> String {
        format!("{}:{RAFT_PORT}", self.id)
    }
}
