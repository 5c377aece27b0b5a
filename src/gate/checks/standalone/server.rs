//! Starts and queries a standalone server.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use super::health_rules::{
    CLIENT_FLAG, CLIENT_PEER_LIMIT, DEFAULT_RULES, LIMIT_FLAGS, NEXT_BUILDER_FLAG, OTHER_RULES,
    Rules, SAFE_FLAG, SAFE_LIMIT, TOLERANCE_FLAG, TOLERANCE_INTERVAL_FLAG,
};
use crate::durable::temp_dir;
use crate::gate::checks::{CheckError, CheckResult, PAUSED_FLAG, call_error, fail};
use crate::gate::cluster::conductor_cluster::ConductorCluster;
use crate::gate::cluster::conductor_image::{ConductorImage, parse_flag_name};
use crate::gate::cluster::node_spec::{NodeSpec, RaftAddress, STORAGE_DIR};
use crate::gate::cluster::reported_member::Member;
use crate::gate::cluster::sequencer_containers::{ChainHead, Sequencer};
use crate::gate::container::Storage;
use crate::gate::{Error, Image, poll_until};

/// The ports of the servers. They differ from the defaults, which the other checks may use.
pub(super) const RAFT_PORT: u16 = 17312;
pub(super) const RPC_PORT: u16 = 17313;
pub(super) const WEBSOCKET_PORT: u16 = 17314;

pub(super) const ADVERTISED_FLAG: &str = "--consensus.advertised";
pub(super) const NO_PROXY_FLAG: &str = "--rpc.enable-proxy=false";
const BOOTSTRAP_FLAG: &str = "--raft.bootstrap=true";
const WEBSOCKET_PORT_FLAG: &str = "--websocket.server-port";
pub(super) const FLASHBLOCKS_FLAG: &str = "--rollupboost.ws-url";

/// Overrides the user's interval, because many releases crash at a snapshot without a block.
const NO_SNAPSHOT_FLAG: &str = "--raft.snapshot-interval=24h";

/// The flags of [`Role::HandingOver`]. With round-robin transfers, upstream takes the lack of another
/// voter for a successful transfer. (op-conductor/conductor/service.go `transferLeaderRoundRobin`)
const HANDOVER_FLAGS: [&str; 2] = [
    "--healthcheck.interval=20",
    "--raft.round-robin-leader-transfer=false",
];
/// The value of `--healthcheck.interval` in [`HANDOVER_FLAGS`].
pub(super) const HANDOVER_HEALTH_INTERVAL: Duration = Duration::from_secs(20);

/// Flags on which op-conductor exits, or which are of no use, without the second flag of the pair.
/// If a release has renamed the second one, the first is left out. (op-conductor/conductor/config.go)
const DEPENDENT_FLAGS: [(&str, &str); 6] = [
    (SAFE_FLAG, SAFE_LIMIT),
    (CLIENT_FLAG, CLIENT_PEER_LIMIT),
    (NEXT_BUILDER_FLAG, "--rollup-boost.next-healthcheck-url"),
    (TOLERANCE_FLAG, TOLERANCE_INTERVAL_FLAG),
    (TOLERANCE_INTERVAL_FLAG, TOLERANCE_FLAG),
    (FLASHBLOCKS_FLAG, WEBSOCKET_PORT_FLAG),
];

/// The role of a server, which starts on an empty storage directory.
#[derive(Clone, Copy)]
pub(super) enum Role {
    /// The server bootstraps itself.
    Leader,
    /// The server is paused, and waits to be added to a cluster.
    Waiting,
    /// The server waits too, takes over from `HandingOver`, and is then stopped. It relays no
    /// flashblocks, because upstream's shutdown races with that relay and can panic.
    /// (op-conductor/rpc/ws/flashblocks_handler.go Stop)
    Stopping,
    /// The server bootstraps itself, and becomes unhealthy before it has a peer.
    HandingOver,
}

impl Role {
    /// Returns the id of the server with this role, which is also its host name.
    pub(super) fn id(self) -> &'static str {
        match self {
            Role::Leader => "standalone-leader",
            Role::Waiting => "standalone-follower",
            Role::Stopping => "standalone-stop",
            Role::HandingOver => "standalone-handover",
        }
    }
}

/// Starts a stub, and a server that has no directory yet.
pub(super) async fn start_server(
    cluster: &mut ConductorCluster,
    program: &ConductorImage,
    payload: &[u8],
    role: Role,
    rules: &Rules,
) -> Result<(), Error> {
    let id = role.id();
    let image = Image::stub(&|_| ()).await?;
    cluster
        .start_stub(&image, id, payload, ChainHead::Seeded)
        .await?;
    let stub = cluster.sequencer(id)?;
    stub.set_readings(rules.healthy).await?;

    // The server must create its own directory in this empty one.
    let storage = format!("--raft.storage.dir={STORAGE_DIR}/{id}");
    let relay_source = format!("{FLASHBLOCKS_FLAG}={}", stub.flashblocks_url());
    let relay_port = format!("{WEBSOCKET_PORT_FLAG}={WEBSOCKET_PORT}");
    let mut flags = match role {
        Role::Leader => vec![BOOTSTRAP_FLAG, &relay_source, &relay_port],
        Role::Waiting => vec![PAUSED_FLAG, &relay_source, &relay_port],
        Role::Stopping => vec![PAUSED_FLAG],
        Role::HandingOver => [&[BOOTSTRAP_FLAG, PAUSED_FLAG][..], &HANDOVER_FLAGS].concat(),
    };
    flags.extend([&storage, NO_PROXY_FLAG, NO_SNAPSHOT_FLAG]);
    flags.extend(LIMIT_FLAGS);
    flags.extend(rules.flags);
    flags.retain(|flag| can_use_flag(program, flag));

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
    cluster.start_nodes(&program, &[node], &flags).await
}

/// Returns whether `program` has the flag that `argument` sets, and the flags that it depends on.
fn can_use_flag(program: &ConductorImage, argument: &str) -> bool {
    let name = parse_flag_name(argument);
    program.supports(argument)
        && DEPENDENT_FLAGS
            .iter()
            .all(|(flag, required)| parse_flag_name(flag) != name || program.supports(required))
}

/// Returns the flags that the check would test, but cannot pass to `program`. They have no values.
pub(super) fn untestable_flags(program: &ConductorImage) -> BTreeSet<String> {
    let mut arguments = vec![
        ADVERTISED_FLAG,
        NO_PROXY_FLAG,
        FLASHBLOCKS_FLAG,
        WEBSOCKET_PORT_FLAG,
    ];
    arguments.extend(LIMIT_FLAGS);
    arguments.extend(DEFAULT_RULES.flags);
    arguments.extend(OTHER_RULES.flags);
    arguments
        .into_iter()
        .filter(|argument| !can_use_flag(program, argument))
        .filter_map(parse_flag_name)
        .map(|name| format!("--{name}"))
        .collect()
}

/// A running server that has started without peers.
pub(super) struct Server<'a> {
    pub cluster: &'a ConductorCluster,
    pub program: &'a ConductorImage,
    pub id: &'a str,
    pub rules: &'a Rules,
    pub timeout: Duration,
}

impl Server<'_> {
    /// Returns whether the release can use the flag that `argument` sets.
    pub(super) fn has_flag(&self, argument: &str) -> bool {
        can_use_flag(self.program, argument)
    }

    /// Polls until `condition` holds, or fails with [`Self::timeout_error`].
    pub(super) async fn require<F>(
        &self,
        failure: &str,
        condition: impl Fn() -> F,
    ) -> CheckResult<()>
    where
        F: Future<Output = bool>,
    {
        let result = poll_until(self.timeout, || async {
            if condition().await {
                return CheckResult::Ok(Some(()));
            }
            self.ensure_running().await?;
            Ok(None)
        });
        match result.await? {
            Some(()) => Ok(()),
            None => Err(self.timeout_error(failure).await),
        }
    }

    /// Fails if this server has exited. The other servers are not checked, because their tests may
    /// stop them on purpose.
    pub(super) async fn ensure_running(&self) -> CheckResult<()> {
        let Some(code) = self.exit_code().await? else {
            return Ok(());
        };
        let reason = self.cluster.most_relevant_log_line(self.id).await?;
        fail(format!("{} exited with code {code}: {reason}", self.id))
    }

    /// Returns the server's exit code, or `None` while it runs. An exit that the host has caused is
    /// an error, because it says nothing about the release.
    pub(super) async fn exit_code(&self) -> Result<Option<i64>, Error> {
        let code = self.cluster.exit_code(self.id).await?;
        if code.is_some() {
            self.cluster.rule_out_host_shortage(self.id).await?;
        }
        Ok(code)
    }

    /// Returns the failure for an event that did not occur in time. Its message begins with the
    /// server's id and `failure`, as in "standalone-leader did not respond".
    pub(super) async fn timeout_error(&self, failure: &str) -> CheckError {
        match self.cluster.most_relevant_log_line(self.id).await {
            Ok(line) => CheckError::Failed(format!(
                "{} {failure} within {} s; it logged: {line}",
                self.id,
                self.timeout.as_secs()
            )),
            Err(error) => error.into(),
        }
    }

    /// Returns how often the stub has recorded `event`.
    pub(super) async fn count_calls(&self, event: &str) -> Result<usize, Error> {
        let calls = self.cluster.calls(self.id).await?;
        Ok(calls.iter().filter(|call| call.event == event).count())
    }

    pub(super) async fn call(&self, method: &str) -> Result<Value, Error> {
        self.cluster
            .call_with_timeout(self.id, method, &json!([]), self.timeout)
            .await
    }

    /// Calls a method without parameters that the server must serve.
    pub(super) async fn expect_call(&self, method: &str) -> CheckResult<Value> {
        self.expect_response(self.call(method).await).await
    }

    pub(super) async fn members(&self) -> CheckResult<BTreeSet<Member>> {
        self.expect_response(self.cluster.members(self.id).await)
            .await
    }

    /// Fails unless the server has served a request.
    pub(super) async fn expect_response<T>(&self, response: Result<T, Error>) -> CheckResult<T> {
        match response {
            Ok(result) => Ok(result),
            Err(error) => Err(call_error(self.cluster, error).await),
        }
    }

    pub(super) fn stub(&self) -> Result<&Sequencer, Error> {
        self.cluster.sequencer(self.id)
    }

    pub(super) fn raft_address(&self) -> String {
        format!("{}:{RAFT_PORT}", self.id)
    }
}
