//! Finds the failed conditions that involve several servers, or the chain.

use std::net::SocketAddr;
use std::sync::Arc;

use super::ProblemList;
use crate::cluster::unreachable_members;
use crate::raft::Configuration;
use crate::status::cluster_status::BlockProduction;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{Pace, ProxyState, ServerObservation, Vantage};
use crate::status::problem::ProblemCause;

/// The age at which the latest L1 block counts as stalled. It is 25 slots of Ethereum, and leaves
/// time to act before the sequencer drift, which is 10 to 30 minutes, is used up.
const MAX_L1_AGE_SECONDS: u64 = 300;
/// Two of op-node's default `--l1.http-poll-interval`. An L1 head may be that late without a fault.
const MAX_L1_LAG_SECONDS: u64 = 24;
/// The number of Ethereum's slots in [`MAX_L1_LAG_SECONDS`].
const MAX_L1_LAG_BLOCKS: u64 = 2;
/// The distance that the L1 heads of two sound op-nodes can have, if they use different endpoints.
const MAX_L1_SPREAD_BLOCKS: u64 = 4;
const MAX_L1_SPREAD_SECONDS: i64 = 48;

/// Adds the problems of the cluster as a whole.
pub(super) fn find(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    check_leadership(view, problems);
    check_sequencers(view, production, problems);
    check_l1(view, problems);
    check_branches(view, problems);
    check_pace(view, production, problems);
    check_raft_addresses(view, problems);
    check_safe_head(view, problems);
    check_block_gossip(view, production, problems);
    check_membership(view, problems);
    check_proxy(view, problems);
    check_halt(view, production, problems);
    if let Some(earlier) = view.observations.interrupting_problem.clone() {
        problems.add_for_cluster(ProblemCause::Intermittent { earlier });
    }
}

fn check_leadership(view: &ClusterView<'_>, problems: &mut ProblemList) {
    if view.is_leadership_rotating() {
        problems.add_for_cluster(ProblemCause::LeadershipRotating);
        return;
    }
    if let Some(leader) = view.unmanaged_leader() {
        problems.add(ProblemCause::UnmanagedLeader, leader);
    }
    let leaders = view.self_declared_leaders();
    if leaders.len() > 1 {
        for leader in leaders {
            problems.add(ProblemCause::MultipleLeaders, leader);
        }
        return;
    }

    let initial_leaders = possible_initial_leaders(view);
    if !initial_leaders.is_empty() {
        for server in initial_leaders {
            problems.add(ProblemCause::WaitingForInitialLeader, server);
        }
        return;
    }

    // A server with an override or without state names no leader even if there is one.
    let would_know_leader = view
        .servers()
        .filter_map(ServerObservation::response)
        .any(|response| !response.has_override && !response.members.is_empty());
    if !view.has_leader() && (would_know_leader || view.is_quorum_down()) {
        let voters = view.voters().count();
        let identified = view
            .voters()
            .filter(|server| server.response().is_some())
            .count();
        let unidentified = view
            .observations
            .unidentified
            .iter()
            .filter(|server| server.response().is_some())
            .count();
        // An unidentified server may be one of the voters that have responded at their own address.
        problems.add_for_cluster(ProblemCause::NoLeader {
            responding: identified.max(unidentified).min(voters),
            voters,
        });
    }
}

/// Returns the voters that may be the initial leader, if all others are waiting for it. Only the
/// files of a local server show which one it is.
fn possible_initial_leaders<'a>(view: &ClusterView<'a>) -> Vec<&'a ServerObservation> {
    let (waiting, mut absent): (Vec<_>, Vec<_>) = view.voters().partition(|server| {
        server
            .response()
            .is_some_and(|response| !response.members.is_empty())
    });
    if view.leader.is_some()
        || waiting.is_empty()
        || waiting.iter().any(|server| server.can_stand_for_election())
    {
        return Vec::new();
    }
    if let Some(id) = view
        .servers()
        .find_map(|server| server.local.as_ref()?.initial_leader.as_ref())
    {
        absent.retain(|server| server.id == *id);
    }
    absent
}

fn check_sequencers(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    let sequencers = active_sequencers(view);
    let publishers: Vec<_> = sequencers
        .iter()
        .filter(|server| view.can_publish(server))
        .collect();
    if publishers.len() > 1 {
        for server in publishers {
            problems.add(ProblemCause::MultipleSequencers, server);
        }
        return;
    }

    let Some(leader) = view.leader else {
        return;
    };
    for server in sequencers {
        if !view.is_leader(server) {
            problems.add(ProblemCause::FollowerSequencing, server);
        }
    }
    let should_sequence = production != BlockProduction::External && !view.is_leadership_rotating();
    if should_sequence && leader.is_sequencing() == Some(false) {
        problems.add(ProblemCause::LeaderNotSequencing, leader);
    }
}

/// Returns the servers whose op-node is sequencing, each once.
fn active_sequencers<'a>(view: &ClusterView<'a>) -> Vec<&'a ServerObservation> {
    let mut sequencers: Vec<_> = view
        .observations
        .servers
        .iter()
        .filter(|server| server.is_sequencing() == Some(true))
        .collect();
    // An overridden server can respond both at the user's URL and at its own address.
    let has_override = sequencers.iter().any(|server| server.has_override());
    for server in &view.observations.unidentified {
        if server.is_sequencing() == Some(true) && !(has_override && server.has_override()) {
            sequencers.push(server);
        }
    }
    sequencers
}

fn check_branches(view: &ClusterView<'_>, problems: &mut ProblemList) {
    if !view.is_forked() {
        return;
    }
    let cause = ProblemCause::ChainForked {
        last_common_block: view.observations.chain.last_common_block,
    };
    problems.add_for_cluster(cause.clone());
    for server in view.servers() {
        if server
            .op_node
            .status()
            .is_some_and(|op_node| op_node.is_on_other_branch)
        {
            problems.add(cause.clone(), server);
        }
    }
}

/// Reports an old head of a chain that advances. At a steady pace, the age is more probably due to
/// the clock of a gateway, because a sequencer that is late builds blocks as fast as it can.
fn check_pace(view: &ClusterView<'_>, production: BlockProduction, problems: &mut ProblemList) {
    let chain = &view.observations.chain;
    let age_seconds = chain.head_age_seconds.unwrap_or(0).unsigned_abs();
    if view.is_syncing() {
        problems.add_for_cluster(ProblemCause::CatchingUp { age_seconds });
    }
    if production != BlockProduction::Producing || !chain.is_head_old() {
        return;
    }
    match chain.pace {
        Pace::Faster => problems.add_for_cluster(ProblemCause::CatchingUp { age_seconds }),
        Pace::Slower => problems.add_for_cluster(ProblemCause::FallingBehind { age_seconds }),
        Pace::Steady | Pace::Unknown => {}
    }
}

/// Reports the addresses that `verify` reports too, and those that resolve to the same endpoint.
fn check_raft_addresses(view: &ClusterView<'_>, problems: &mut ProblemList) {
    let servers = &view.observations.servers;
    let members = Configuration {
        servers: servers
            .iter()
            .filter_map(|server| server.member.clone().map(Arc::new))
            .collect(),
    };
    for (member, _) in unreachable_members(&members) {
        problems.add_for_member(ProblemCause::WrongRaftAddress, &member.id);
    }

    for server in servers {
        if servers
            .iter()
            .any(|other| other.id != server.id && share_raft_endpoint(view, server, other))
        {
            problems.add_for_member(ProblemCause::WrongRaftAddress, &server.id);
        }
    }
}

/// Returns whether the Raft addresses of two members are known to lead to one endpoint.
fn share_raft_endpoint(
    view: &ClusterView<'_>,
    server: &ServerObservation,
    other: &ServerObservation,
) -> bool {
    let has_ip_address = |server: &ServerObservation| {
        let member = server.member.as_ref();
        member.is_some_and(|member| member.address.parse::<SocketAddr>().is_ok())
    };
    // Outside the cluster's network, two names may resolve to one gateway.
    let are_comparable = view.observations.vantage != Vantage::Remote
        || has_ip_address(server)
        || has_ip_address(other);
    let mut endpoints = server.raft_endpoints.iter();
    are_comparable && endpoints.any(|endpoint| other.raft_endpoints.contains(endpoint))
}

/// Reports one problem for all op-nodes whose L1 head is old, with the lowest of their ages.
fn check_l1(view: &ClusterView<'_>, problems: &mut ProblemList) {
    let stalled: Vec<_> = view
        .servers()
        // As with its other failures, a nonvoter counts only on its own host.
        .filter(|server| server.member.is_none() || server.may_be_voter() || server.local.is_some())
        .filter_map(|server| Some((server, l1_age_seconds(view, server)?)))
        .filter(|(server, age)| is_l1_stalled(view, server, *age))
        .collect();
    let Some(age_seconds) = stalled.iter().map(|(_, age)| *age).min() else {
        return;
    };
    for (server, _) in stalled {
        problems.add(ProblemCause::L1Stalled { age_seconds }, server);
    }
}

/// Returns whether a server's L1 head, which is `age_seconds` old, is too old or trails the chain.
fn is_l1_stalled(view: &ClusterView<'_>, server: &ServerObservation, age_seconds: u64) -> bool {
    // op-node reports no time for an L1 origin. The limit in blocks allows for missed slots, and
    // the one in seconds allows for an L1 that is faster than Ethereum.
    let is_trailing = age_seconds > MAX_L1_LAG_SECONDS
        && l1_lag_blocks(view, server).is_some_and(|lag| lag > MAX_L1_LAG_BLOCKS);
    is_trailing || trails_other_l1_head(view, server) || age_seconds > MAX_L1_AGE_SECONDS
}

/// Returns whether another member knows a much later L1 block. The origin shows a lost endpoint
/// only late, because `--sequencer.l1-confs` keeps it behind L1, and a leader without L1 freezes it.
fn trails_other_l1_head(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let l1_head = |server: &ServerObservation| server.op_node.status()?.l1_head;
    let Some(own) = l1_head(server) else {
        return false;
    };
    let members = view.servers().filter(|other| other.member.is_some());
    members.filter_map(l1_head).any(|other| {
        other.number.saturating_sub(own.number) > MAX_L1_SPREAD_BLOCKS
            && other.timestamp.saturating_sub(own.timestamp) > MAX_L1_SPREAD_SECONDS
    })
}

/// Returns by how many blocks a server's L1 head trails the origin of the chain's head. That origin
/// does not move in a halt, so the L1 heads of the other op-nodes count there too.
fn l1_lag_blocks(view: &ClusterView<'_>, server: &ServerObservation) -> Option<u64> {
    let mut expected = view.observations.highest_op_node()?.l1_origin;
    if view.is_stalled() {
        let l1_heads = view
            .servers()
            .filter_map(|other| other.op_node.status()?.l1_head);
        expected = expected.max(l1_heads.map(|head| head.number).max());
    }
    Some(expected?.saturating_sub(server.op_node.status()?.l1_head?.number))
}

fn l1_age_seconds(view: &ClusterView<'_>, server: &ServerObservation) -> Option<u64> {
    let op_node = server.op_node.status()?;
    // An op-node that has just started reports an L1 head of all zeros.
    let l1_head = op_node.l1_head.filter(|head| head.timestamp > 0)?;
    // New blocks carry the sequencer's time, whereas the clock of a response may be a gateway's.
    let now = if view.is_stalled() {
        op_node.clock?
    } else {
        view.observations.highest_op_node()?.unsafe_head.timestamp
    };
    u64::try_from(now.saturating_sub(l1_head.timestamp)).ok()
}

/// Reports an old safe head, but only where it makes a server unhealthy. Most clusters do not
/// enable that health check.
fn check_safe_head(view: &ClusterView<'_>, problems: &mut ProblemList) {
    let unhealthy = view
        .servers()
        .filter(|server| server.is_healthy() == Some(false));
    if let Some(age_seconds) = unhealthy
        .filter_map(|server| excessive_safe_head_age(view, server))
        .min()
    {
        problems.add_for_cluster(ProblemCause::SafeHeadStalled { age_seconds });
    }
}

/// Returns the age of a server's safe head, if its health check does not allow that age.
fn excessive_safe_head_age(view: &ClusterView<'_>, server: &ServerObservation) -> Option<u64> {
    let op_node = server.op_node.status()?;
    // A safe head that has caught up with a halted chain is old, but is not the cause.
    let safe_head = op_node
        .safe_head
        .filter(|head| head.number < op_node.unsafe_head.number)?;
    // Only a local server shows whether this check is enabled.
    let max_age = server.local.as_ref()?.health_check.safe_interval_seconds?;
    if is_catching_up(view) {
        return None;
    }
    let age = op_node
        .age_seconds(&safe_head)
        .filter(|age| *age > max_age)?;
    u64::try_from(age).ok()
}

fn is_catching_up(view: &ClusterView<'_>) -> bool {
    let chain = &view.observations.chain;
    chain.is_head_old() && chain.pace == Pace::Faster
}

/// Reports the followers that get blocks only from their watchers.
///
/// Points to the leader if one follower is seen to lag and the others probably do, because they
/// then share a cause. Unhealthy followers alone are no evidence, because a failed block builder
/// makes them unhealthy too.
fn check_block_gossip(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    let Some(leader) = view.leader else {
        return;
    };
    if production != BlockProduction::Producing || view.is_forked() || is_catching_up(view) {
        return;
    }
    for server in view.servers() {
        if server.depends_on_watcher && !view.is_leader(server) {
            problems.add(ProblemCause::GossipMissing, server);
        }
    }
    let followers: Vec<_> = view
        .voters()
        .filter(|server| !view.is_leader(server))
        .collect();
    let may_all_lag = followers.iter().all(|server| {
        let is_suspect = server.op_node.status().is_none() && server.is_healthy() == Some(false);
        (view.lacks_blocks(server) || is_suspect) && !server.has_failed_backend()
    });
    if followers.len() > 1 && may_all_lag && followers.iter().any(|server| view.is_behind(server)) {
        problems.add(ProblemCause::BlocksNotPropagating, leader);
    }
}

fn check_membership(view: &ClusterView<'_>, problems: &mut ProblemList) {
    let Some(expected) = &view.observations.expected_members else {
        return;
    };
    let running: Vec<_> = view
        .servers()
        .filter_map(|server| server.member.as_ref())
        .collect();
    let missing = expected.iter().filter(|member| !running.contains(member));
    let unexpected = running
        .iter()
        .copied()
        .filter(|member| !expected.contains(member));
    for member in missing.chain(unexpected) {
        problems.add_for_member(ProblemCause::MembershipMismatch, &member.id);
    }
}

/// Reports a disabled proxy, but only if it hides every op-node.
fn check_proxy(view: &ClusterView<'_>, problems: &mut ProblemList) {
    if view.highest_block().is_some() {
        return;
    }
    for server in view.servers() {
        if server.proxy == ProxyState::Disabled {
            problems.add(ProblemCause::ProxyDisabled, server);
        }
    }
}

/// Reports a halt with the highest block and its age. A stall that is not proven to be a halt is
/// not reported here, and neither is a halt in which no op-node shows a block.
fn check_halt(view: &ClusterView<'_>, production: BlockProduction, problems: &mut ProblemList) {
    if production == BlockProduction::Halted
        && let Some(block) = view.highest_block()
    {
        let age = view.observations.chain.head_age_seconds.unwrap_or(0);
        problems.add_for_cluster(ProblemCause::ChainHalted {
            block,
            seconds: u64::try_from(age).unwrap_or(0),
        });
    }
}
