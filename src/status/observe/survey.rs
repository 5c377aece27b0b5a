//! Takes a short look at a cluster, for a command that is about to let a sequencer start.
//!
//! Unlike a check of its health, a survey does not wait to see whether a problem lasts.

use std::thread::sleep;
use std::time::Duration;

use super::StatusTimeouts;
use super::local_server::LocalConductor;
use super::network::NetworkView;
use super::remote::with_target_sampler;
use super::roster::Roster;
use super::sampler::{BlockLookup, Sampler};
use super::target::NamedCluster;
use super::watch::SAMPLE_INTERVAL;
use crate::host::threads::map_concurrently;
use crate::host::{ConductorProcess, SYSTEM_LOOKUP_TIMEOUT};
use crate::payload::{Hash, Head};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    BlockRef, ForeignCluster, Identity, Observations, ServerObservation, Vantage,
};
use crate::status::timeline::{Goal, Timeline};

/// The time, beyond one block time, in which an active sequencer must show a new block.
const PRODUCTION_MARGIN: Duration = Duration::from_secs(1);

/// The way to the op-conductors of a cluster.
#[derive(Debug, Clone)]
pub(crate) enum ClusterAccess {
    /// The cluster of an op-conductor whose network namespace the caller is in.
    Local(Box<ConductorProcess>),
    /// The cluster at the user's URLs, of which there may be none.
    Named(NamedCluster),
}

/// What a cluster showed at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Survey {
    pub servers: Vec<SurveyedServer>,
    /// Whether two op-nodes have different blocks at the same height.
    pub is_forked: bool,
    /// The leader, if it is seen to produce blocks.
    pub producer: Option<Producer>,
    /// The cluster that has answered in place of the listed one.
    pub foreign_cluster: Option<Box<ForeignCluster>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SurveyedServer {
    pub name: String,
    /// The addresses at which op-conductor and op-node were queried, for messages.
    pub address: String,
    pub op_node_address: Option<String>,
    /// Whether the server is in the membership, as a voter or as a nonvoter.
    pub is_member: bool,
    pub is_voter: bool,
    pub is_unmanaged: bool,
    /// Whether op-conductor runs and has responded as this member of this cluster.
    pub is_confirmed: bool,
    pub is_paused: bool,
    pub has_override: bool,
    pub is_sequencing: bool,
    /// Whether the server is not the leader, and yet its sequencer can publish blocks.
    pub publishes_outside_raft: bool,
    /// The unsafe head, if the op-node is visible.
    pub head: Option<BlockRef>,
    /// Whether the server has a block above Raft's head. This is `None` if that is not known.
    pub has_later_block: Option<bool>,
}

/// A leader that produces blocks, with the hashes in its chain at the height of Raft's head and of
/// that block's parent. A hash is `None` if the leader did not return it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Producer {
    pub name: String,
    pub head_hash: Option<Hash>,
    pub parent_hash: Option<Hash>,
}

/// Surveys a cluster. The servers are asked about blocks only if `raft_head` is given, because such
/// a request makes them log a warning.
pub(crate) fn survey_cluster(access: &ClusterAccess, raft_head: Option<&Head>) -> Survey {
    with_sampler(access, |mut sampler| {
        let observations = sample_until_settled(&mut sampler);
        summarize(&sampler, &observations, raft_head)
    })
}

/// Runs `survey` with a sampler for the cluster. The result is empty if no server is named.
pub(super) fn with_sampler(
    access: &ClusterAccess,
    survey: impl FnOnce(Sampler<'_>) -> Survey,
) -> Survey {
    let timeouts = StatusTimeouts::from_request_timeout(StatusTimeouts::default().request);
    match access {
        ClusterAccess::Local(process) => {
            let local = LocalConductor::inspect(process, timeouts);
            let targets = vec![local.target(process.netns_id)];
            let roster = Roster::new(local.members.clone(), targets);
            survey(Sampler::new(
                &local.network,
                roster,
                Vec::new(),
                Vantage::MemberHost,
                timeouts,
            ))
        }
        ClusterAccess::Named(cluster) if cluster.targets.is_empty() => Survey::default(),
        ClusterAccess::Named(cluster) => {
            let network = NetworkView::from_followed_names(SYSTEM_LOOKUP_TIMEOUT);
            // If DNS hangs, the timeouts of the first lookups must not add up.
            let addresses: Vec<_> = cluster
                .targets
                .iter()
                .flat_map(|target| target.op_node.iter().chain([&target.conductor]))
                .collect();
            map_concurrently(&addresses, |address| network.resolve(&address.host));
            with_target_sampler(&network, cluster, &[], None, timeouts, survey)
        }
    }
}

/// Takes one sample, or as many as are needed to see whether an active sequencer produces blocks.
fn sample_until_settled(sampler: &mut Sampler<'_>) -> Observations {
    let mut timeline = Timeline::new(Goal::default(), sampler.timeouts().failover);
    let mut first_taken_at = None;
    loop {
        let mut sample = sampler.sample();
        timeline.record(&mut sample);
        let watched_for = sample
            .taken_at
            .saturating_sub(*first_taken_at.get_or_insert(sample.taken_at));
        let observations = sample.observations;
        let view = ClusterView::new(&observations);
        let block_time = observations.chain.block_time.unwrap_or_default();
        if !view.has_active_sequencer()
            || view.servers().any(|server| is_producing(&view, server))
            || watched_for > block_time + PRODUCTION_MARGIN
        {
            return observations;
        }
        sleep(SAMPLE_INTERVAL);
    }
}

/// Returns whether a server is sequencing, and is seen to add blocks.
///
/// After an outage, the leader's blocks are old. Such a chain counts as advancing only once its pace
/// is known, which can take longer than a survey. The pace does not matter here.
fn is_producing(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let has_advanced = server
        .op_node
        .status()
        .is_some_and(|op_node| op_node.has_advanced);
    server.is_sequencing() == Some(true) && (view.is_advancing() || has_advanced)
}

fn summarize(
    sampler: &Sampler<'_>,
    observations: &Observations,
    raft_head: Option<&Head>,
) -> Survey {
    let view = ClusterView::new(observations);
    let servers: Vec<&ServerObservation> = view.servers().collect();
    let later_blocks = map_concurrently(&servers, |server| {
        has_later_block(sampler, server, raft_head?)
    });
    let publishers = view.publishers_outside_raft();

    let surveyed = servers
        .iter()
        .zip(later_blocks)
        .map(|(server, has_later_block)| SurveyedServer {
            is_sequencing: server.is_sequencing() == Some(true),
            publishes_outside_raft: publishers.iter().any(|other| other.id == server.id),
            head: server.op_node.status().map(|op_node| op_node.unsafe_head),
            has_later_block: has_later_block.unwrap_or_default(),
            ..identify_server(server)
        });
    let producer = view
        .responding_leader()
        .filter(|leader| is_producing(&view, leader) && !leader.has_failed_backend());
    Survey {
        servers: surveyed.collect(),
        is_forked: view.is_forked(),
        foreign_cluster: observations.foreign_cluster.clone(),
        producer: producer.map(|leader| Producer {
            name: leader.key().as_str().to_owned(),
            head_hash: raft_head.and_then(|head| sampler.query_block_hash(leader, head.number)),
            parent_hash: raft_head
                .and_then(|head| sampler.query_block_hash(leader, head.number.checked_sub(1)?)),
        }),
    }
}

/// Returns a server with the facts about its op-conductor, and none about its blocks.
pub(super) fn identify_server(server: &ServerObservation) -> SurveyedServer {
    SurveyedServer {
        name: server.key().as_str().to_owned(),
        address: server.rpc.display.clone(),
        op_node_address: server.op_node_rpc.as_ref().map(|rpc| rpc.display.clone()),
        is_member: server.member.is_some(),
        is_voter: server.is_voter(),
        is_unmanaged: server.is_unmanaged,
        is_confirmed: is_confirmed(server),
        is_paused: server.is_paused() == Some(true),
        has_override: server.has_override(),
        ..SurveyedServer::default()
    }
}

fn is_confirmed(server: &ServerObservation) -> bool {
    let is_running_member = server.response().is_some_and(|response| {
        !response.members.is_empty()
            && response.is_paused.is_some()
            && response.is_stopped != Some(true)
    });
    is_running_member
        && server.identity != Identity::Guessed
        && !server.has_wrong_url
        && server.shared_op_node.is_none()
}

fn has_later_block(
    sampler: &Sampler<'_>,
    server: &ServerObservation,
    raft_head: &Head,
) -> Option<bool> {
    let op_node = server.op_node.status();
    if op_node.is_some_and(|op_node| op_node.unsafe_head.number > raft_head.number) {
        return Some(true);
    }
    if op_node.is_none() && server.response().is_none() {
        return None;
    }
    // The execution client is asked too, because an op-node that has just started lags behind it.
    match sampler.look_up_block(server, raft_head.number.checked_add(1)?) {
        // A lost control request must not turn a refusal into a doubt, which `--yes` would accept.
        BlockLookup::Found | BlockLookup::PossiblyFound => Some(true),
        BlockLookup::NotFound => Some(false),
        BlockLookup::Failed | BlockLookup::TimedOut | BlockLookup::Unanswered => None,
    }
}
