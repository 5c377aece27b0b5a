//! Starts and queries a standalone server.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::{Value, json};

use super::Trial;
use super::health_rules::{
    BUILDER_TIMEOUT_FLAG, CLIENT_FLAG, CLIENT_PEER_LIMIT, DEFAULT_RULES, LIMIT_FLAGS,
    NEXT_BUILDER_FLAG, OTHER_RULES, Rules, SAFE_FLAG, SAFE_LIMIT, TOLERANCE_FLAG,
    TOLERANCE_INTERVAL_FLAG,
};
use crate::durable::temp_dir;
use crate::gate::checks::{CheckError, CheckResult, PAUSED_FLAG, call_error, fail};
use crate::gate::cluster::conductor_cluster::ConductorCluster;
use crate::gate::cluster::conductor_image::{ConductorImage, ROLLUP_CONFIG_PATH, parse_flag_name};
use crate::gate::cluster::node_spec::{NodeCommand, NodeSpec, RaftAddress, STORAGE_DIR};
use crate::gate::cluster::reported_member::Member;
use crate::gate::cluster::sequencer_containers::{ChainHead, Sequencer};
use crate::gate::container::Storage;
use crate::gate::{Error, Image, owned_arguments, poll_until};
use crate::payload::Fault;

/// The ports of the servers. They differ from the defaults, which the other checks may use.
pub(super) const RAFT_PORT: u16 = 17312;
pub(super) const RPC_PORT: u16 = 17313;
const WEBSOCKET_PORT: u16 = 17314;

pub(super) const ADVERTISED_FLAG: &str = "--consensus.advertised";
pub(super) const NO_PROXY_FLAG: &str = "--rpc.enable-proxy=false";
const BOOTSTRAP_FLAG: &str = "--raft.bootstrap=true";
const WEBSOCKET_PORT_FLAG: &str = "--websocket.server-port";
pub(super) const FLASHBLOCKS_FLAG: &str = "--rollupboost.ws-url";

/// Overrides the user's interval, as a workaround for [`Fault::SnapshotNeedsBlock`].
const NO_SNAPSHOT_FLAG: &str = "--raft.snapshot-interval=24h";
/// The flags with which [`Role::Empty`] takes a snapshot as soon as it has applied an entry.
pub(super) const EARLY_SNAPSHOT_FLAGS: [&str; 2] = [
    "--raft.snapshot-interval=500ms",
    "--raft.snapshot-threshold=1",
];

/// The flags with which [`Role::Empty`] runs no health check. If a release runs one at its start,
/// that check fails.
pub(super) const NEVER_HEALTHY_FLAGS: [&str; 2] = [
    "--healthcheck.interval=86400",
    "--healthcheck.min-peer-count=1000",
];

/// With round-robin transfers, a single voter does not even try to hand over, so only
/// [`Role::SingleVoter`] has them. (op-conductor/conductor/service.go `stopAndTransfer`)
pub(super) const ROUND_ROBIN_FLAG: &str = "--raft.round-robin-leader-transfer=true";
const NO_ROUND_ROBIN_FLAG: &str = "--raft.round-robin-leader-transfer=false";

const HANDOVER_INTERVAL_FLAG: &str = "--healthcheck.interval=20";
/// The value of [`HANDOVER_INTERVAL_FLAG`].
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
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The server bootstraps itself.
    Leader,
    /// The server is paused, and waits to be added to a cluster.
    Waiting,
    /// The server waits too, takes over from `HandingOver`, and is then stopped.
    Stopping,
    /// The server bootstraps itself, and becomes unhealthy before it has a peer.
    HandingOver,
    /// The server bootstraps itself with round-robin transfers, and is never restarted.
    SingleVoter,
    /// The server bootstraps itself, and gets neither a block nor a health check.
    Empty,
}

impl Role {
    /// Returns the id of the server with this role, which is also its host name.
    pub(super) fn id(self) -> &'static str {
        match self {
            Role::Leader => "standalone-leader",
            Role::Waiting => "standalone-follower",
            Role::Stopping => "standalone-stop",
            Role::HandingOver => "standalone-handover",
            Role::SingleVoter => "standalone-voter",
            Role::Empty => "standalone-empty",
        }
    }

    /// Returns the id under which the cluster has the server's stub. `Empty` never controls its
    /// sequencer, so it needs no stub of its own.
    fn stub_id(self) -> &'static str {
        match self {
            Role::Empty => Role::SingleVoter.id(),
            _ => self.id(),
        }
    }

    fn rules(self) -> &'static Rules {
        match self {
            Role::Leader | Role::Stopping => &OTHER_RULES,
            Role::Waiting | Role::HandingOver | Role::SingleVoter | Role::Empty => &DEFAULT_RULES,
        }
    }

    /// Returns the flags of the role, which override those that all servers have.
    fn own_flags(self) -> Vec<&'static str> {
        match self {
            Role::Leader => vec![BOOTSTRAP_FLAG],
            Role::Waiting | Role::Stopping => vec![PAUSED_FLAG, BUILDER_TIMEOUT_FLAG],
            Role::HandingOver => vec![BOOTSTRAP_FLAG, PAUSED_FLAG, HANDOVER_INTERVAL_FLAG],
            Role::SingleVoter => vec![BOOTSTRAP_FLAG, PAUSED_FLAG, ROUND_ROBIN_FLAG],
            Role::Empty => [
                [BOOTSTRAP_FLAG, PAUSED_FLAG],
                NEVER_HEALTHY_FLAGS,
                EARLY_SNAPSHOT_FLAGS,
            ]
            .concat(),
        }
    }
}

impl<'a> Trial<'a> {
    /// Starts a server for each of the `roles`, with its stub.
    pub(super) async fn start_servers(
        &self,
        cluster: &mut ConductorCluster,
        roles: &[Role],
    ) -> Result<(), Error> {
        let image = Image::stub(&|_| ()).await?;
        let stub_ids = BTreeSet::from_iter(roles.iter().map(|role| role.stub_id()));
        let network = cluster.network();
        let hosts = Vec::from_iter(stub_ids.iter().map(|_| network.next_name("stub")));
        let starts = hosts.iter().map(|host| {
            Sequencer::start_stub(network, host, &image, self.payload, ChainHead::Seeded)
        });
        let stubs = try_join_all(starts).await?;
        let owners = stub_ids.into_iter().map(str::to_owned);
        cluster.sequencers.extend(owners.zip(stubs));

        let mut program = self.program.clone();
        program.image.rpc_port = RPC_PORT;
        let directory = temp_dir("gate")?;
        let mut commands = Vec::new();
        for &role in roles {
            let stub = cluster.sequencer(role.stub_id())?;
            stub.set_readings(role.rules().healthy).await?;
            let node = NodeSpec {
                id: role.id(),
                address: RaftAddress {
                    host: role.id(),
                    port: RAFT_PORT,
                },
                storage: Storage::Copy(directory.path()),
            };
            let flags = self.flags(role, stub);
            let flags = Vec::from_iter(flags.iter().map(String::as_str));
            let arguments = program.arguments(&node, &stub.urls(), &flags);
            commands.push(NodeCommand { node, arguments });
        }
        let files = [(ROLLUP_CONFIG_PATH, program.rollup_config.as_slice())];
        cluster
            .start_containers(&program.image, commands, &files)
            .await
    }

    /// Returns the flags of a server that the release can use. The last value of a flag wins.
    fn flags(&self, role: Role, stub: &Sequencer) -> Vec<String> {
        let mut flags = owned_arguments(&[NO_PROXY_FLAG, NO_ROUND_ROBIN_FLAG]);
        // The server must create its own directory in this empty one.
        flags.push(format!("--raft.storage.dir={STORAGE_DIR}/{}", role.id()));
        if self.releases.need_workaround(Fault::SnapshotNeedsBlock) {
            flags.push(NO_SNAPSHOT_FLAG.to_owned());
        }
        let has_relay = match role {
            Role::Leader | Role::Waiting | Role::SingleVoter => true,
            Role::Stopping => !self.releases.need_workaround(Fault::RelayPanicsAtShutdown),
            Role::HandingOver | Role::Empty => false,
        };
        if has_relay {
            flags.push(format!("{FLASHBLOCKS_FLAG}={}", stub.flashblocks_url()));
            flags.push(format!("{WEBSOCKET_PORT_FLAG}={WEBSOCKET_PORT}"));
        }
        flags.extend(owned_arguments(&LIMIT_FLAGS));
        flags.extend(owned_arguments(role.rules().flags));
        flags.extend(owned_arguments(&role.own_flags()));
        flags.retain(|flag| can_use_flag(self.program, flag));
        flags
    }

    /// Returns the server of `cluster` that has `role`.
    pub(super) fn server(&self, cluster: &'a ConductorCluster, role: Role) -> Server<'a> {
        Server {
            cluster,
            program: self.program,
            id: role.id(),
            stub_id: role.stub_id(),
            rules: role.rules(),
            timeout: self.timeout,
        }
    }
}

/// Returns whether `program` has the flag that `argument` sets, and the flags that it depends on.
pub(super) fn can_use_flag(program: &ConductorImage, argument: &str) -> bool {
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
        BUILDER_TIMEOUT_FLAG,
        ROUND_ROBIN_FLAG,
    ];
    arguments.extend(EARLY_SNAPSHOT_FLAGS);
    arguments.extend(NEVER_HEALTHY_FLAGS);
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
    pub stub_id: &'a str,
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
        F: Future<Output = CheckResult<bool>>,
    {
        let result = poll_until(self.timeout, || async {
            if condition().await? {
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

    /// Returns whether the server has exited, where a test allows that. It then counts as stopped, so
    /// that the failure of another server is not blamed on this exit.
    pub(super) async fn has_exited(&self) -> Result<bool, Error> {
        let has_exited = self.exit_code().await?.is_some();
        if has_exited {
            self.cluster.kill(self.id).await?;
        }
        Ok(has_exited)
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
        let calls = self.stub()?.calls().await?;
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
        self.cluster.sequencer(self.stub_id)
    }

    pub(super) fn raft_address(&self) -> String {
        format!("{}:{RAFT_PORT}", self.id)
    }

    pub(super) fn relay_address(&self) -> String {
        format!("{}:{WEBSOCKET_PORT}", self.id)
    }
}
