//! A cluster of unmodified op-conductors, each with its own sequencer.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::future::{join_all, try_join_all};
use serde::Deserialize;
use serde_json::{Value, json};

use super::conductor_image::{ConductorImage, ROLLUP_CONFIG_PATH};
use super::node_spec::{NodeCommand, NodeSpec};
use super::raft_containers::{Campaign, Cluster};
use super::reported_member::Member;
use super::sequencer_containers::{ChainHead, OpNodeCall, Sequencer, SequencerUrls};
use super::stub_control::{CallFailure, StubFault};
use crate::gate::Error;
use crate::gate::container::{Storage, format_log_section};
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::timeline::{TimelineEvent, TimelineEventKind, remove_redundant_stops};
use crate::payload::Envelope;
use crate::raft::Server;
use crate::rpc::responses::Membership;

/// A successful start of a sequencer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SequencerStart {
    /// The id of the node whose sequencer was started.
    pub node: String,
    /// The time of the start.
    pub time: jiff::Timestamp,
    /// The hash of the block on which the sequencer started.
    pub hash: String,
}

/// A [`Cluster`] of op-conductors, together with their sequencers. If there are no sequencers, the
/// nodes are Raft-only nodes.
#[derive(Debug)]
pub struct ConductorCluster {
    /// The sequencer of each op-conductor, by node id.
    pub(in crate::gate) sequencers: BTreeMap<String, Sequencer>,
    pub(crate) cluster: Cluster,
}

impl Deref for ConductorCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for ConductorCluster {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

/// Starting and removing containers.
impl ConductorCluster {
    /// Creates a cluster without nodes.
    pub fn new(network: Network) -> ConductorCluster {
        ConductorCluster {
            sequencers: BTreeMap::new(),
            cluster: Cluster::new(network),
        }
    }

    /// Starts the stub for node `id`. The stub's chain is built around the encoded envelope in
    /// `payload`.
    pub async fn start_stub(
        &mut self,
        image: &Image,
        id: &str,
        payload: &[u8],
        head: ChainHead,
    ) -> Result<(), Error> {
        let host = self.network().next_name("stub");
        let stub = Sequencer::start_stub(self.network(), &host, image, payload, head).await?;
        self.sequencers.insert(id.to_owned(), stub);
        Ok(())
    }

    /// Replaces the stub of node `id` with one that has another chain but the same host name.
    pub async fn replace_stub(
        &mut self,
        image: &Image,
        id: &str,
        payload: &[u8],
        head: ChainHead,
    ) -> Result<(), Error> {
        let old_stub = self
            .sequencers
            .remove(id)
            .ok_or_else(|| Error::not_started(id))?
            .op_node;
        old_stub.remove().await?;
        let new_stub =
            Sequencer::start_stub(self.network(), &old_stub.host, image, payload, head).await?;
        self.sequencers.insert(id.to_owned(), new_stub);
        Ok(())
    }

    /// Returns the Raft address of a node whose host name is its id.
    pub fn address(id: &str) -> String {
        Cluster::address(id)
    }

    /// Starts op-conductor as node `id` at [`ConductorCluster::address`], on a copy of the state in
    /// `directory`. The node's stub must be running.
    pub async fn start(
        &mut self,
        image: &ConductorImage,
        id: &str,
        directory: &Path,
        flags: &[&str],
    ) -> Result<(), Error> {
        let node = NodeSpec::with_default_address(id, Storage::Copy(directory));
        self.start_nodes(image, &[node], flags).await
    }

    /// Starts op-conductor like [`ConductorCluster::start`], but mounts `directory`, so that the
    /// state can be inspected while the node runs. The Docker daemon must run on this host.
    pub async fn start_in_place(
        &mut self,
        image: &ConductorImage,
        id: &str,
        directory: &Path,
        flags: &[&str],
    ) -> Result<(), Error> {
        let node = NodeSpec::with_default_address(id, Storage::Mount(directory));
        self.start_nodes(image, &[node], flags).await
    }

    /// Starts nodes concurrently. Flags that the program does not support are omitted.
    pub(in crate::gate) async fn start_nodes(
        &mut self,
        program: &ConductorImage,
        nodes: &[NodeSpec<'_>],
        flags: &[&str],
    ) -> Result<(), Error> {
        let mut commands = Vec::new();
        for &node in nodes {
            let urls = if program.is_raft_only() {
                SequencerUrls::default()
            } else {
                self.sequencer(node.id)?.urls()
            };
            commands.push(NodeCommand {
                node,
                arguments: program.arguments(&node, &urls, flags),
            });
        }
        self.cluster
            .start_containers(
                &program.image,
                commands,
                &[(ROLLUP_CONFIG_PATH, &program.rollup_config)],
            )
            .await
    }

    /// Starts all stopped nodes. Only real op-nodes need the order of [`Cluster::start_all`].
    pub(crate) async fn restart_all(&self) -> Result<(), Error> {
        if self.has_real_stack() {
            return self.start_all().await;
        }
        try_join_all(self.current_ids().map(|id| self.restart(id))).await?;
        Ok(())
    }

    /// Removes all containers and the network.
    pub async fn tear_down(self) -> Result<(), Error> {
        self.cluster.tear_down().await
    }
}

/// Observing sequencers and leaders.
impl ConductorCluster {
    pub(in crate::gate) fn sequencer(&self, id: &str) -> Result<&Sequencer, Error> {
        self.sequencers
            .get(id)
            .ok_or_else(|| Error::not_started(id))
    }

    fn is_raft_only(&self) -> bool {
        self.sequencers.is_empty()
    }

    /// Returns whether real op-nodes produce the blocks.
    pub(crate) fn has_real_stack(&self) -> bool {
        self.sequencers
            .values()
            .any(|sequencer| !sequencer.is_stub())
    }

    /// Returns the calls that the op-conductor of node `id` made to its op-node, oldest first.
    pub async fn calls(&self, id: &str) -> Result<Vec<OpNodeCall>, Error> {
        self.sequencer(id)?.calls().await
    }

    /// Returns the calls that each op-conductor made to its op-node, by node id.
    async fn calls_by_node(&self) -> Result<BTreeMap<&String, Vec<OpNodeCall>>, Error> {
        let calls = try_join_all(self.sequencers.values().map(Sequencer::calls)).await?;
        Ok(self.sequencers.keys().zip(calls).collect())
    }

    /// Returns every successful start of a sequencer, oldest first.
    pub async fn sequencer_starts(&self) -> Result<Vec<SequencerStart>, Error> {
        let mut starts = Vec::new();
        for (id, calls) in self.calls_by_node().await? {
            for call in calls {
                if call.timeline_event_kind() == Some(TimelineEventKind::Sequencing) {
                    starts.push(SequencerStart {
                        node: id.clone(),
                        time: call.time,
                        hash: call.hash.unwrap_or_default(),
                    });
                }
            }
        }
        starts.sort_by_key(|start| start.time);
        Ok(starts)
    }

    /// Waits until at least one sequencer has been started, and returns all starts.
    pub async fn wait_for_sequencing(
        &self,
        timeout: Duration,
    ) -> Result<Vec<SequencerStart>, Error> {
        self.wait_for_nodes("a sequencer that is started", timeout, || async {
            let starts = self.sequencer_starts().await?;
            Ok(if starts.is_empty() {
                None
            } else {
                Some(starts)
            })
        })
        .await
    }

    /// Returns the ids of the nodes whose sequencer is active.
    pub(crate) async fn active_sequencers(&self) -> Result<Vec<&str>, Error> {
        let statuses = try_join_all(self.sequencers.values().map(Sequencer::is_active)).await?;
        let mut active_ids = Vec::new();
        for (id, is_active) in self.sequencers.keys().zip(statuses) {
            if is_active {
                active_ids.push(id.as_str());
            }
        }
        Ok(active_ids)
    }

    /// Returns the events of the nodes and of their sequencers, oldest first.
    pub(crate) async fn timeline(&self) -> Result<Vec<TimelineEvent>, Error> {
        let mut events = self.cluster.timeline().await?;
        for (id, calls) in self.calls_by_node().await? {
            for call in calls {
                if let Some(kind) = call.timeline_event_kind() {
                    events.push(TimelineEvent {
                        time: call.time,
                        server: id.clone(),
                        kind,
                    });
                }
            }
        }
        events.sort();
        remove_redundant_stops(&mut events);
        Ok(events)
    }

    /// Returns the elections that were won, oldest first.
    ///
    /// Raft's log lines are exact, so they are preferred. An op-conductor that does not print them
    /// is queried instead.
    pub(crate) async fn won_elections(&self) -> Result<Vec<Campaign>, Error> {
        for id in self.current_ids() {
            if self.is_raft_only() || self.logs_raft_states(id).await? {
                continue;
            }
            // A server that is stopped or still starting does not respond.
            if let Ok(response) = self.call(id, "conductor_leader", &json!([])).await {
                self.record_leadership(id, response.as_bool() == Some(true));
            }
        }
        self.cluster.won_elections().await
    }

    /// Returns the ids of the started nodes that claim to be the leader. A node that does not
    /// respond makes no claim.
    pub(crate) async fn leaders(&self) -> Result<Vec<&str>, Error> {
        let ids = self.started_ids();
        let claims = join_all(ids.iter().map(|id| self.claims_leadership(id))).await;
        let mut leaders = Vec::new();
        for (id, claim) in ids.into_iter().zip(claims) {
            let is_leader = match claim {
                Ok(is_leader) => is_leader,
                Err(error) if error.is_failed_call() => continue,
                Err(error) => return Err(error),
            };
            if !self.logs_raft_states(id).await? {
                self.record_leadership(id, is_leader);
            }
            if is_leader {
                leaders.push(id);
            }
        }
        Ok(leaders)
    }

    pub(crate) async fn claims_leadership(&self, id: &str) -> Result<bool, Error> {
        if self.is_raft_only() {
            let stats = self.cluster.call(id, "GET", "/stats", "").await?;
            return Ok(stats["state"] == "Leader");
        }
        Ok(self.call(id, "conductor_leader", &json!([])).await? == true)
    }

    /// Returns the id of the leader, if its sequencer is the only active one.
    pub async fn sequencing_leader(&self) -> Result<Option<String>, Error> {
        let active_ids = self.active_sequencers().await?;
        let last_election = self.won_elections().await?.pop();
        let leader = last_election.map(|election| election.node);
        Ok(leader.filter(|leader| active_ids == [leader.as_str()]))
    }

    /// Returns the output of all nodes and sequencers, formatted for troubleshooting.
    pub async fn logs(&self) -> String {
        let mut text = self.cluster.logs().await;
        for (id, sequencer) in &self.sequencers {
            for container in std::iter::once(&sequencer.op_node).chain(&sequencer.execution_client)
            {
                let title = format!("{} of {id}", container.host);
                text += &format_log_section(&title, container.log_lines().await);
            }
        }
        text
    }
}

/// Requests to the nodes.
impl ConductorCluster {
    /// Calls a JSON-RPC method of the op-conductor of node `id`, and returns the result.
    pub async fn call(&self, id: &str, method: &str, params: &Value) -> Result<Value, Error> {
        self.container(id)?.rpc(id, method, params).await
    }

    /// Calls a method like [`ConductorCluster::call`], and waits for at most `timeout`. A call that
    /// is not repeated needs this, because a busy host can exceed any fixed time.
    pub(crate) async fn call_with_timeout(
        &self,
        id: &str,
        method: &str,
        params: &Value,
        timeout: Duration,
    ) -> Result<Value, Error> {
        self.container(id)?
            .rpc_at(id, "/", method, params, timeout)
            .await
    }

    /// Returns whether the op-conductor of node `id` reports that its sequencer is healthy.
    pub(crate) async fn is_healthy(&self, id: &str) -> Result<bool, Error> {
        let response = self
            .call(id, "conductor_sequencerHealthy", &json!([]))
            .await?;
        Ok(response.as_bool() == Some(true))
    }

    /// Makes the leader transfer leadership to `target`, or to a voter that Raft chooses.
    pub(crate) async fn transfer_leadership(
        &self,
        leader: &str,
        target: Option<&Server>,
    ) -> Result<(), Error> {
        if self.is_raft_only() {
            let body = target
                .map(|target| json!({"id": target.id, "address": target.address}).to_string())
                .unwrap_or_default();
            self.cluster
                .call(leader, "POST", "/transfer", &body)
                .await?;
        } else if let Some(target) = target {
            let params = json!([target.id, target.address]);
            self.call(leader, "conductor_transferLeaderToServer", &params)
                .await?;
        } else {
            self.call(leader, "conductor_transferLeader", &json!([]))
                .await?;
        }
        Ok(())
    }

    /// Returns the members that node `id` reports.
    pub(crate) async fn members(&self, id: &str) -> Result<BTreeSet<Member>, Error> {
        let response = if self.is_raft_only() {
            self.cluster.call(id, "GET", "/configuration", "").await?
        } else {
            self.call(id, "conductor_clusterMembership", &json!([]))
                .await?
        };

        // An older release returns null for an empty list.
        match Option::<Membership>::deserialize(&response) {
            Ok(membership) => Ok(membership
                .into_iter()
                .flat_map(Membership::into_members)
                .collect()),
            Err(_) => Err(Error::unexpected_response(
                id,
                "membership",
                "a list of members",
                &response,
            )),
        }
    }

    /// Asks node `id` to commit a block, and returns the time until its acknowledgement.
    pub(crate) async fn commit(
        &self,
        id: &str,
        block: &Envelope,
        timeout: Duration,
    ) -> Result<Duration, Error> {
        let container = self.container(id)?;
        if self.is_raft_only() {
            let body = json!({"data": const_hex::encode(block.encode())}).to_string();
            let start = Instant::now();
            container
                .http_with_timeout(id, "POST", "/apply", &body, timeout)
                .await?;
            return Ok(start.elapsed());
        }

        let params = json!([block_to_json(block)?]);
        let start = Instant::now();
        container
            .rpc_at(id, "/", "conductor_commitUnsafePayload", &params, timeout)
            .await?;
        Ok(start.elapsed())
    }

    /// Posts a committed block to every stub.
    pub(crate) async fn gossip(&self, block: &Envelope) -> Result<(), Error> {
        self.post_to_stubs(&block_to_json(block)?).await
    }

    /// Posts a committed block to every stub but the one of node `excluded_id`.
    pub(crate) async fn gossip_except(
        &self,
        excluded_id: &str,
        block: &Envelope,
    ) -> Result<(), Error> {
        let params = json!([block_to_json(block)?]);
        for (id, stub) in &self.sequencers {
            if id != excluded_id {
                stub.op_node
                    .control("admin_postUnsafePayload", &params)
                    .await?;
            }
        }
        Ok(())
    }

    /// Posts a block to every stub, which simulates P2P gossip.
    pub async fn post_to_stubs(&self, block: &Value) -> Result<(), Error> {
        let params = json!([block]);
        let posts = self
            .stubs()
            .map(|stub| stub.op_node.control("admin_postUnsafePayload", &params));
        try_join_all(posts).await?;
        Ok(())
    }

    /// Simulates a restart of every stub's op-node, which stops its sequencer and keeps its chain.
    pub(crate) async fn restart_stubs(&self) -> Result<(), Error> {
        for stub in self.stubs() {
            stub.set_fault(StubFault::Crashed).await?;
            stub.set_fault(StubFault::None).await?;
        }
        Ok(())
    }

    /// Makes every stub report a head of this age, as in [`Sequencer::set_head_age`].
    pub(crate) async fn set_head_age(&self, seconds: i64) -> Result<(), Error> {
        try_join_all(self.stubs().map(|stub| stub.set_head_age(seconds))).await?;
        Ok(())
    }

    /// Makes every stub fail the calls of `method` in this way.
    pub(crate) async fn fail_calls(&self, method: &str, failure: CallFailure) -> Result<(), Error> {
        try_join_all(self.stubs().map(|stub| stub.fail_calls(method, failure))).await?;
        Ok(())
    }

    fn stubs(&self) -> impl Iterator<Item = &Sequencer> {
        self.sequencers
            .values()
            .filter(|sequencer| sequencer.is_stub())
    }
}

fn block_to_json(block: &Envelope) -> Result<Value, Error> {
    block
        .to_json()
        .map_err(|error| Error::unexpected_response("gate", "encoding", "a block", &error))
}
