//! Finds the failed conditions that involve several servers, or the chain.

use super::problem_list::ProblemList;
use crate::status::cluster_status::BlockProduction;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{ProxyState, ServerObservation};
use crate::status::problem::Cause;

/// The age at which the latest L1 block counts as stalled. It is 25 slots of Ethereum, and leaves
/// time to act before the sequencer drift, which is 10 to 30 minutes, is used up.
const MAX_L1_AGE_SECONDS: u64 = 300;
/// The default of op-conductor's `--healthcheck.safe-interval`.
const DEFAULT_SAFE_INTERVAL_SECONDS: i64 = 1200;

/// Adds the problems of the cluster as a whole.
pub(super) fn find(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    check_leadership(view, problems);
    check_sequencers(view, production, problems);
    check_l1(view, problems);
    check_safe_head(view, problems);
    check_block_gossip(view, production, problems);
    check_membership(view, problems);
    check_chain(view, production, problems);
}

fn check_leadership(view: &ClusterView<'_>, problems: &mut ProblemList) {
    if view.is_leadership_rotating() {
        problems.add_for_cluster(Cause::LeadershipRotating);
        return;
    }
    let leaders = view.self_declared_leaders();
    if leaders.len() > 1 {
        for leader in leaders {
            problems.add(Cause::MultipleLeaders, leader);
        }
        return;
    }

    let would_know_leader = view
        .servers()
        .filter_map(ServerObservation::response)
        .any(|response| !response.has_override && !response.members.is_empty());
    if view.leader.is_none() && (would_know_leader || view.is_quorum_down()) {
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
        problems.add_for_cluster(Cause::NoLeader {
            responding: identified.max(unidentified).min(voters),
            voters,
        });
    }
}

fn check_sequencers(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    let sequencers = active_sequencers(view);
    let unblocked: Vec<_> = sequencers
        .iter()
        .filter(|server| !is_blocked_by_conductor(view, server))
        .collect();
    if unblocked.len() > 1 {
        for server in unblocked {
            problems.add(Cause::MultipleSequencers, server);
        }
        return;
    }

    let Some(leader) = view.leader else {
        return;
    };
    for server in sequencers {
        if !view.is_leader(server) {
            problems.add(Cause::FollowerSequencing, server);
        }
    }
    let should_sequence = production != BlockProduction::External && !view.is_leadership_rotating();
    if should_sequence && leader.is_sequencing() == Some(false) {
        problems.add(Cause::LeaderNotSequencing, leader);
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
    if !sequencers.iter().any(|server| server.has_override()) {
        sequencers.extend(
            view.observations
                .unidentified
                .iter()
                .filter(|server| server.is_sequencing() == Some(true)),
        );
    }
    sequencers
}

/// Returns whether an active op-node cannot publish blocks. A leader's op-node stays active when
/// its op-conductor dies, but it must commit each block there first.
fn is_blocked_by_conductor(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    view.is_down(server)
        && server
            .op_node
            .status()
            .is_some_and(|op_node| op_node.is_conductor_enabled == Some(true))
}

/// Reports one problem for all op-nodes whose L1 head is old, with the lowest of their ages.
fn check_l1(view: &ClusterView<'_>, problems: &mut ProblemList) {
    let stalled: Vec<_> = view
        .servers()
        .filter_map(|server| Some((server, l1_age_seconds(server)?)))
        .filter(|(_, age)| *age > MAX_L1_AGE_SECONDS)
        .collect();
    let Some(age_seconds) = stalled.iter().map(|(_, age)| *age).min() else {
        return;
    };
    for (server, _) in stalled {
        problems.add(Cause::L1Stalled { age_seconds }, server);
    }
}

fn l1_age_seconds(server: &ServerObservation) -> Option<u64> {
    let op_node = server.op_node.status()?;
    // An op-node that has just started reports an L1 head of all zeros.
    let l1_head = op_node.l1_head.filter(|head| head.timestamp > 0)?;
    u64::try_from(op_node.age_seconds(&l1_head)?).ok()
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
        problems.add_for_cluster(Cause::SafeHeadStalled { age_seconds });
    }
}

/// Returns the age of a server's safe head, if its health check does not allow that age.
fn excessive_safe_head_age(view: &ClusterView<'_>, server: &ServerObservation) -> Option<u64> {
    let op_node = server.op_node.status()?;
    // A safe head that has caught up with a halted chain is old, but is not the cause.
    let safe_head = op_node
        .safe_head
        .filter(|head| head.number < op_node.unsafe_head.number)?;
    // The flags of a remote server are unknown. If all servers are unhealthy although the chain
    // advances, the check is probably enabled.
    let is_check_likely =
        !view.is_stalled() && view.voters().all(|voter| voter.is_healthy() != Some(true));
    let max_age = match &server.local {
        Some(local) => local.health_check.safe_interval_seconds?,
        None if is_check_likely => DEFAULT_SAFE_INTERVAL_SECONDS,
        None => return None,
    };
    let age = op_node
        .age_seconds(&safe_head)
        .filter(|age| *age > max_age)?;
    u64::try_from(age).ok()
}

/// Points to the leader if it is the only healthy voter, because the followers then share a cause.
fn check_block_gossip(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    let Some(leader) = view
        .leader
        .filter(|leader| leader.is_healthy() == Some(true))
    else {
        return;
    };
    let followers: Vec<_> = view
        .voters()
        .filter(|server| !view.is_leader(server))
        .collect();
    let are_all_unhealthy = followers
        .iter()
        .all(|server| server.is_healthy() == Some(false) && !server.has_failed_backend());
    if production == BlockProduction::Producing && followers.len() > 1 && are_all_unhealthy {
        problems.add(Cause::BlocksNotPropagating, leader);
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
        problems.add_by_name(Cause::MembershipMismatch, &member.id);
    }
}

fn check_chain(view: &ClusterView<'_>, production: BlockProduction, problems: &mut ProblemList) {
    let Some(block) = view.highest_block() else {
        for server in view
            .servers()
            .filter(|server| server.proxy == ProxyState::Disabled)
        {
            problems.add(Cause::ProxyDisabled, server);
        }
        return;
    };
    if production == BlockProduction::Halted {
        let age = view.observations.chain.head_age_seconds.unwrap_or(0);
        problems.add_for_cluster(Cause::ChainHalted {
            block,
            seconds: u64::try_from(age).unwrap_or(0),
        });
    }
}
