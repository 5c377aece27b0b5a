//! Unmodified op-conductors, each with its op-node and execution client, or a stub that plays both.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;
use serde::Deserialize;
use serde_json::{Value, json};

use super::cluster::{Campaign, Cluster, Place, RAFT_PORT, no_node};
use super::conductor_image::{ConductorImage, ROLLUP_PATH};
use super::container::{Storage, shown};
use super::image::Image;
use super::network::Site;
use super::node_event::Member;
use super::sequencer::{Call, ChainHead, Companion};
use super::timeline::{Happened, Moment};
use super::{Error, wait_for};
use crate::payload::Envelope;

/// A sequencer that was started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Started {
    /// Id of the node.
    pub node: String,
    /// When.
    pub time: jiff::Timestamp,
    /// On which block.
    pub hash: String,
}

/// op-conductors that can reach each other, and what they talk to. Without companions, the nodes
/// are of raft alone.
#[derive(Debug)]
pub struct Conductors {
    /// By id of the node.
    pub(super) companions: BTreeMap<String, Companion>,
    pub(super) cluster: Cluster,
}

/// The nodes.
impl Deref for Conductors {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for Conductors {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

impl Conductors {
    /// A cluster without nodes.
    pub fn new(site: Site) -> Conductors {
        Conductors {
            companions: BTreeMap::new(),
            cluster: Cluster::new(site),
        }
    }

    /// Starts the stub of node `id`; `payload` is the envelope that its chain is built around.
    pub async fn start_stub(
        &mut self,
        image: &Image,
        id: &str,
        payload: &[u8],
        head: ChainHead,
    ) -> Result<(), Error> {
        let stub = Companion::stub(
            self.site(),
            &self.site().next_name("stub"),
            image,
            payload,
            head,
        )
        .await?;
        self.companions.insert(id.to_owned(), stub);
        Ok(())
    }

    /// Replaces the stub of node `id` by one whose chain is at another block, at the same address.
    pub async fn replace_stub(
        &mut self,
        image: &Image,
        id: &str,
        payload: &[u8],
        head: ChainHead,
    ) -> Result<(), Error> {
        let old = self.companions.remove(id).ok_or_else(|| no_node(id))?.node;
        old.remove().await?;
        let stub = Companion::stub(self.site(), &old.host, image, payload, head).await?;
        self.companions.insert(id.to_owned(), stub);
        Ok(())
    }

    /// Address of a node's raft transport, when its host name is its id.
    pub fn address(id: &str) -> String {
        Cluster::address(id)
    }

    /// Starts op-conductor as node `id` at [`Conductors::address`] on a copy of the state in
    /// `directory`. Its stub must run.
    pub async fn start(
        &mut self,
        image: &ConductorImage,
        id: &str,
        directory: &Path,
        flags: &[&str],
    ) -> Result<(), Error> {
        self.start_each(
            image,
            &[(id, (id, RAFT_PORT), Storage::Copy(directory))],
            flags,
        )
        .await
    }

    /// Starts op-conductor like [`Conductors::start`], but on `directory` itself, which others can
    /// look at while it runs. The daemon must be on this machine.
    pub async fn start_on(
        &mut self,
        image: &ConductorImage,
        id: &str,
        directory: &Path,
        flags: &[&str],
    ) -> Result<(), Error> {
        self.start_each(
            image,
            &[(id, (id, RAFT_PORT), Storage::Mount(directory))],
            flags,
        )
        .await
    }

    /// Starts nodes at the same time. Flags that the program doesn't know are left out.
    pub(super) async fn start_each(
        &mut self,
        program: &ConductorImage,
        places: &[Place<'_>],
        flags: &[&str],
    ) -> Result<(), Error> {
        let mut nodes = Vec::new();
        for place in places {
            let urls = if program.is_raft() {
                Default::default()
            } else {
                self.companion(place.0)?.urls()
            };
            nodes.push((*place, program.arguments(place.0, place.1, &urls, flags)));
        }
        self.cluster
            .launch_each(&program.image, nodes, &[(ROLLUP_PATH, &program.rollup)])
            .await
    }

    /// Calls from the op-conductor of node `id` to its stub.
    pub async fn calls(&self, id: &str) -> Result<Vec<Call>, Error> {
        self.companion(id)?.calls().await
    }

    pub(super) fn companion(&self, id: &str) -> Result<&Companion, Error> {
        self.companions.get(id).ok_or_else(|| no_node(id))
    }

    /// Whether real op-nodes make the blocks.
    pub(super) fn make_blocks(&self) -> bool {
        self.companions
            .values()
            .any(|companion| companion.client.is_some())
    }

    /// Calls of all nodes, with the node's id.
    async fn all_calls(&self) -> Result<Vec<(&String, Call)>, Error> {
        let calls = try_join_all(self.companions.values().map(Companion::calls)).await?;
        let of_node =
            |(node, calls): (_, Vec<Call>)| calls.into_iter().map(move |call| (node, call));
        Ok(self
            .companions
            .keys()
            .zip(calls)
            .flat_map(of_node)
            .collect())
    }

    /// The sequencers that were started, in the order of time.
    pub async fn sequencing(&self) -> Result<Vec<Started>, Error> {
        let starts = self
            .all_calls()
            .await?
            .into_iter()
            .filter(|(_, call)| call.effect() == Some(Happened::Sequencing));
        let started = |(node, call): (&String, Call)| Started {
            node: node.clone(),
            time: call.time,
            hash: call.hash.unwrap_or_default(),
        };
        let mut found: Vec<Started> = starts.map(started).collect();
        found.sort_by_key(|started| started.time);
        Ok(found)
    }

    /// The nodes whose sequencer was started and not stopped since.
    pub(super) async fn active(&self) -> Result<Vec<&str>, Error> {
        let active = try_join_all(self.companions.values().map(Companion::is_sequencing)).await?;
        let active = self
            .companions
            .keys()
            .zip(active)
            .filter(|(_, is_active)| *is_active);
        Ok(active.map(|(node, _)| node.as_str()).collect())
    }

    /// Events of the nodes and their sequencers, in the order of time.
    pub(super) async fn timeline(&self) -> Result<Vec<Moment>, Error> {
        let mut moments = self.cluster.timeline().await?;
        for (id, call) in self.all_calls().await? {
            moments.extend(call.effect().map(|what| Moment {
                time: call.time,
                server: id.clone(),
                what,
            }));
        }
        moments.sort();
        Ok(moments)
    }

    /// Returns the elections that were won, oldest first.
    ///
    /// Raft's log lines are exact, so they are preferred. An op-conductor that does not print them
    /// is queried instead.
    pub(super) async fn leaders(&self) -> Result<Vec<Campaign>, Error> {
        for id in self.current_ids() {
            if self.companions.is_empty() || self.logs_raft_states(id).await? {
                continue;
            }
            // A server that is stopped or still starting does not respond.
            if let Ok(response) = self.call(id, "conductor_leader", &json!([])).await {
                self.note_leadership(id, response == true);
            }
        }
        self.cluster.leaders().await
    }

    /// Returns the node that won the last election.
    pub(super) async fn leader(&self) -> Result<Option<String>, Error> {
        Ok(self.leaders().await?.pop().map(|election| election.node))
    }

    /// Returns whether the op-conductor of node `id` reports that its sequencer is healthy.
    pub(super) async fn is_healthy(&self, id: &str) -> Result<bool, Error> {
        Ok(self
            .call(id, "conductor_sequencerHealthy", &json!([]))
            .await?
            == true)
    }

    /// The node that leads, when its sequencer is the only one that is active.
    pub async fn sequencing_leader(&self) -> Result<Option<String>, Error> {
        let active = self.active().await?;
        Ok(self
            .leader()
            .await?
            .filter(|leader| active == [leader.as_str()]))
    }

    /// Gives a block to the execution clients of all nodes, as gossip does.
    pub async fn post_to_stubs(&self, block: &Value) -> Result<(), Error> {
        for companion in self
            .companions
            .values()
            .filter(|companion| companion.client.is_none())
        {
            companion
                .node
                .call("admin_postUnsafePayload", &json!([block]))
                .await?;
        }
        Ok(())
    }

    /// Waits until some sequencer was started.
    pub async fn wait_for_sequencing(&self, timeout: Duration) -> Result<Vec<Started>, Error> {
        let some =
            || async { Ok(Some(self.sequencing().await?).filter(|found| !found.is_empty())) };
        wait_for("a sequencer that is started", timeout, some).await
    }

    /// Calls a method of op-conductor's own RPC; its result.
    pub async fn call(&self, id: &str, method: &str, params: &Value) -> Result<Value, Error> {
        self.node(id)?.rpc(id, method, params).await
    }

    /// Calls this method of op-conductor, or of raft alone this path of its control.
    async fn ask(
        &self,
        id: &str,
        method: &str,
        (verb, path): (&str, &str),
    ) -> Result<Value, Error> {
        if self.companions.is_empty() {
            return self.cluster.call(id, verb, path, "").await;
        }
        self.call(id, method, &json!([])).await
    }

    /// Makes node `id`, which leads, transfer leadership to another one.
    pub(super) async fn transfer_leadership(&self, id: &str) -> Result<(), Error> {
        self.ask(id, "conductor_transferLeader", ("POST", "/transfer"))
            .await
            .map(drop)
    }

    /// The members as node `id` sees them.
    pub(super) async fn members(&self, id: &str) -> Result<BTreeSet<Member>, Error> {
        let members = self
            .ask(id, "conductor_clusterMembership", ("GET", "/configuration"))
            .await?;
        // An older release returns the list itself. Go encodes an empty list as null.
        match Option::<BTreeSet<Member>>::deserialize(members.get("servers").unwrap_or(&members)) {
            Ok(list) => Ok(list.unwrap_or_default()),
            Err(_) => Err(Error::unexpected(
                id,
                "membership",
                "a list of members",
                &members,
            )),
        }
    }

    /// Commits a block through node `id`, which must lead, and sends it to all execution clients.
    pub(super) async fn commit(&self, id: &str, block: &Envelope) -> Result<(), Error> {
        if self.companions.is_empty() {
            let body = json!({"data": const_hex::encode(block.encode())}).to_string();
            return self
                .cluster
                .call(id, "POST", "/apply", &body)
                .await
                .map(drop);
        }
        let method = "conductor_commitUnsafePayload";
        let block = block
            .to_json()
            .map_err(|error| Error::unexpected(id, method, "a block", &error))?;
        self.call(id, method, &json!([block])).await?;
        self.post_to_stubs(&block).await
    }

    /// Output of all nodes and stubs, for a person who wants to know why.
    pub async fn logs(&self) -> String {
        let mut text = self.cluster.logs().await;
        for (id, companion) in &self.companions {
            for program in [Some(&companion.node), companion.client.as_ref()]
                .into_iter()
                .flatten()
            {
                text += &shown(&format!("{} of {id}", program.host), program.lines().await);
            }
        }
        text
    }

    /// Removes all containers and the network.
    pub async fn end(self) -> Result<(), Error> {
        self.cluster.end().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_read_in_either_form() {
        let raft: Member =
            serde_json::from_value(json!({"suffrage": 0, "id": "a", "address": "a:1"})).unwrap();
        let conductor: Member =
            serde_json::from_value(json!({"suffrage": 0, "id": "a", "addr": "a:1"})).unwrap();
        assert_eq!(raft, conductor);
    }
}
