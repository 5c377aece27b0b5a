//! Classifies the observations of a cluster.
//!
//! Health must be proven. A cluster is healthy only if the chain is seen to advance, there is one
//! leader, every voter is up, and no other condition is seen to fail. A voter with
//! `managed = false` is not checked. It counts in the size of the quorum, but never as up or ready.
//!
//! A direct observation outranks op-conductor's health flag, which can be a whole health check
//! interval old.

pub(crate) mod clocks;
mod cluster_problems;
mod log_problems;
mod not_checked;
pub(crate) mod notes;
mod server_problems;
pub(crate) mod takeover;
mod transfers;

use super::cluster_status::{
    BlockProduction, ClassifiedServer, ClusterStatus, HighestHead, MemberKind, Quorum, RaftRole,
    State,
};
use super::cluster_view::ClusterView;
use super::observation::{
    Backend, ChainProgress, NoResponse, Observations, ServerKey, ServerObservation,
};
use super::problem::{FailoverImpact, Problem, ProblemCause, Scope};

/// Returns the state of a cluster, its problems, and the conditions that could not be checked.
pub(crate) fn classify(observations: &Observations) -> ClusterStatus {
    let view = ClusterView::new(observations);
    let production = block_production(&view);

    let mut problems = ProblemList::default();
    server_problems::find(&view, production, &mut problems);
    log_problems::find(&view, production, &mut problems);
    cluster_problems::find(&view, production, &mut problems);
    transfers::find(&view, production, &mut problems);
    // The goal of a rollout counts only in a cluster that is otherwise sound, so that it never
    // changes the diagnosis of a fault.
    if matches!(
        state(&view, production, &problems.problems),
        State::Healthy | State::Standby
    ) {
        find_unexpected_versions(observations, &mut problems);
    }
    let problems = problems.into_sorted(&view);

    let state = state(&view, production, &problems);
    let servers: Vec<_> = observations
        .servers
        .iter()
        .map(|server| server_status(&view, production, server, &problems))
        .collect();
    let quorum = quorum(&view, state, &servers, &problems);
    ClusterStatus {
        state,
        production,
        leader: view.leader.map(|leader| leader.id.clone()),
        head: unsafe_head(observations),
        quorum,
        not_checked: not_checked::find(&view, &problems, quorum),
        servers,
        problems,
    }
}

/// Reports the servers that are not seen to run the version that the user expects.
fn find_unexpected_versions(observations: &Observations, problems: &mut ProblemList) {
    let expected = &observations.expected_versions;
    for server in &observations.servers {
        if let Some(mismatch) = expected.compare(server, observations) {
            problems.add(ProblemCause::UnexpectedVersion(mismatch), server);
        }
    }
    for (id, mismatch) in expected.unknown_ids(observations) {
        problems.add_for_member(ProblemCause::UnexpectedVersion(mismatch), id);
    }
}

/// Returns whether the chain advances, and who produces its blocks.
fn block_production(view: &ClusterView<'_>) -> BlockProduction {
    match view.observations.chain.progress {
        ChainProgress::Advancing if is_sequencer_external(view) => BlockProduction::External,
        ChainProgress::Advancing => BlockProduction::Producing,
        ChainProgress::BeforeGenesis { starts_in_seconds } => BlockProduction::BeforeGenesis {
            seconds_left: u64::try_from(starts_in_seconds).unwrap_or(0),
        },
        ChainProgress::Stalled if is_halt_proven(view) => BlockProduction::Halted,
        ChainProgress::Unknown
            if is_leader_without_op_node(view) || transfers::is_loop_without_op_nodes(view) =>
        {
            BlockProduction::Halted
        }
        ChainProgress::Stalled
        | ChainProgress::Syncing
        | ChainProgress::Undecided
        | ChainProgress::Unknown => BlockProduction::Unknown,
    }
}

/// Returns whether this cluster cannot be the source of the new blocks.
fn is_sequencer_external(view: &ClusterView<'_>) -> bool {
    if view.sequencer_before_handover().is_some() {
        return true;
    }
    if view.has_active_sequencer() || view.servers().any(ServerObservation::has_override) {
        return false;
    }
    view.is_leader_sequencing() == Some(false) || view.is_quorum_down()
}

/// Returns whether the stalled op-nodes represent the chain.
///
/// If only a follower's op-node is visible, it may be cut off from gossip while the leader produces
/// blocks. A stall is therefore a halt only if the leader's op-node is visible too, or if the
/// leader is seen to have failed. Without a leader, the silent voters must be unable to produce
/// blocks unseen. In all other cases, block production is unknown, even if the chain is really
/// halted.
pub(super) fn is_halt_proven(view: &ClusterView<'_>) -> bool {
    if let Some(leader) = view.leader {
        return leader.op_node.status().is_some()
            || leader.has_failed_backend()
            || leader.is_healthy() == Some(false);
    }
    let silent_voters: Vec<_> = view
        .servers()
        .filter(|server| server.is_voter() || !view.is_membership_known())
        .filter(|server| server.response().is_none() && !view.is_down(server))
        .collect();
    // The silent voters can have a leader of their own only if they are a quorum. Even then, its
    // blocks would show on their op-nodes.
    silent_voters.len() < view.quorum()
        || silent_voters
            .iter()
            .all(|server| server.op_node.status().is_some())
}

/// Returns whether a server keeps the leadership although its op-node is down. That proves a halt
/// even if no head is visible, unless the cluster may be on standby.
fn is_leader_without_op_node(view: &ClusterView<'_>) -> bool {
    let Some(leader) = view.responding_leader() else {
        return false;
    };
    matches!(
        leader.op_node,
        Backend::Failed(NoResponse::Refused | NoResponse::BackendError)
    ) && leader.is_healthy() == Some(false)
        && view.observations.leader_changes == 0
        && view
            .voters()
            .any(|server| server.is_paused() == Some(false))
}

/// The problems that have been found so far.
#[derive(Debug, Default)]
struct ProblemList {
    problems: Vec<Problem>,
}

impl ProblemList {
    fn add(&mut self, cause: ProblemCause, server: &ServerObservation) {
        self.add_by_key(cause, server.key());
    }

    /// Records a problem of an entry in a membership, whose server may not have been observed.
    fn add_for_member(&mut self, cause: ProblemCause, id: &str) {
        self.add_by_key(cause, ServerKey::Id(id.to_owned()));
    }

    fn add_by_key(&mut self, cause: ProblemCause, key: ServerKey) {
        // Some causes share an id, and Prometheus rejects a repeated series.
        let mut same_id = self
            .problems
            .iter()
            .filter(|problem| problem.id() == cause.id());
        if same_id.any(|problem| problem.servers.contains(&key)) {
            return;
        }
        match self
            .problems
            .iter_mut()
            .find(|problem| problem.cause == cause)
        {
            Some(problem) => problem.servers.push(key),
            None => self.problems.push(Problem {
                cause,
                servers: vec![key],
            }),
        }
    }

    /// Returns the causes of the problems that name `server`.
    fn causes_of(&self, server: &ServerObservation) -> impl Iterator<Item = &ProblemCause> {
        let problems = self.problems.iter();
        problems
            .filter(|problem| problem.affects(server))
            .map(|problem| &problem.cause)
    }

    /// Records a problem that concerns no particular server.
    fn add_for_cluster(&mut self, cause: ProblemCause) {
        self.problems.push(Problem {
            cause,
            servers: Vec::new(),
        });
    }

    /// Returns the problems, with the most likely root cause first.
    fn into_sorted(mut self, view: &ClusterView<'_>) -> Vec<Problem> {
        // This order also selects the next step. Equally relevant problems are in the order of the
        // variants of `ProblemCause`.
        self.problems
            .sort_by_cached_key(|problem| (relevance(view, problem), problem.cause.clone()));
        self.problems
    }
}

/// How well a problem explains the state of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relevance {
    Cause,
    /// The problem affects only followers, so it is not why the leader produces no blocks.
    SideIssue,
    Symptom,
}

fn relevance(view: &ClusterView<'_>, problem: &Problem) -> Relevance {
    let spares_leader = view.leader.is_some_and(|leader| !problem.affects(leader));
    match problem.cause.scope() {
        Scope::Server if blocks_commits(view, problem) => Relevance::Cause,
        Scope::Server if view.is_stalled() && spares_leader => Relevance::SideIssue,
        Scope::Server if view.is_about_dead_minority(problem) => Relevance::SideIssue,
        Scope::Server | Scope::Cluster => Relevance::Cause,
        Scope::Symptom => Relevance::Symptom,
    }
}

/// Returns whether `problem` is a full disk, and the other running voters are not a quorum.
fn blocks_commits(view: &ClusterView<'_>, problem: &Problem) -> bool {
    if problem.cause != ProblemCause::DiskFull {
        return false;
    }
    let (full, others): (Vec<_>, Vec<_>) = view
        .voters()
        .filter(|voter| voter.response().is_some())
        .partition(|voter| problem.affects(voter));
    !full.is_empty() && others.len() < view.quorum()
}

fn state(view: &ClusterView<'_>, production: BlockProduction, problems: &[Problem]) -> State {
    if problems
        .iter()
        .any(|problem| problem.cause == ProblemCause::MultipleSequencers)
    {
        return State::SplitBrain;
    }
    // Neither the leader's sequencer nor its log can be seen.
    if view.unmanaged_leader().is_some() {
        return State::Unknown;
    }
    match production {
        BlockProduction::Halted => State::Halted,
        BlockProduction::Unknown => State::Unknown,
        BlockProduction::External if problems.is_empty() => State::Standby,
        BlockProduction::External => State::Degraded,
        BlockProduction::Producing | BlockProduction::BeforeGenesis { .. } => {
            state_while_producing(view, problems)
        }
    }
}

fn state_while_producing(view: &ClusterView<'_>, problems: &[Problem]) -> State {
    // A missing response may be the fault of this host. Any other problem lies in the cluster.
    if problems.iter().any(|problem| {
        !matches!(
            problem.cause,
            ProblemCause::ServerUnreachable | ProblemCause::RpcAddressUnknown
        )
    }) {
        return State::Degraded;
    }
    // A leader needs a quorum to produce blocks. If fewer voters are in sight, the fault may well
    // lie with this host's view, as behind a forwarded port.
    // A server whose id is only assumed may be any member, which must not decide the state, but
    // cannot prove health either.
    if problems.is_empty() && view.has_leader_with_quorum_in_sight(ServerObservation::is_voter) {
        State::Healthy
    } else if !problems.is_empty()
        && view.has_leader_with_quorum_in_sight(ServerObservation::may_be_voter)
    {
        State::Degraded
    } else {
        State::Unknown
    }
}

fn unsafe_head(observations: &Observations) -> Option<HighestHead> {
    let head = observations.highest_op_node()?.unsafe_head;
    Some(HighestHead {
        number: head.number,
        hash: head.hash,
        age_seconds: observations.chain.head_age_seconds.unwrap_or(0),
    })
}

fn server_status(
    view: &ClusterView<'_>,
    production: BlockProduction,
    server: &ServerObservation,
    problems: &[Problem],
) -> ClassifiedServer {
    let membership = match &server.member {
        Some(_) if server.is_voter() => MemberKind::Voter,
        Some(_) => MemberKind::Nonvoter,
        None if view.is_membership_known() => MemberKind::NotAMember,
        None => MemberKind::Unknown,
    };
    ClassifiedServer {
        key: server.key(),
        id: server.id.clone(),
        address: server.member.as_ref().map(|member| member.address.clone()),
        is_local: server.local.is_some(),
        is_unmanaged: server.is_unmanaged,
        membership,
        role: role(view, server),
        conductor: view.conductor_state(server),
        version: server.version.clone(),
        is_paused: server.is_paused(),
        is_healthy: server.is_healthy(),
        is_sequencing: server.is_sequencing(),
        is_ready: server.is_healthy() == Some(true)
            && takeover::check_conditions(view, production, problems, server).is_ok(),
    }
}

fn role(view: &ClusterView<'_>, server: &ServerObservation) -> RaftRole {
    match server.response() {
        Some(response) if response.has_override => RaftRole::Overridden,
        Some(response) if response.is_leader => RaftRole::Leader,
        Some(response) if response.leader_id.is_some() => RaftRole::Follower,
        Some(_) => RaftRole::NoLeader,
        None if view.is_leader(server) => RaftRole::Leader,
        None => RaftRole::Unknown,
    }
}

fn quorum(
    view: &ClusterView<'_>,
    state: State,
    servers: &[ClassifiedServer],
    problems: &[Problem],
) -> Option<Quorum> {
    if !view.is_membership_known() {
        return None;
    }
    let required = view.quorum();
    let ready = servers
        .iter()
        .filter(|server| server.membership == MemberKind::Voter && server.is_ready)
        .count();

    let is_failover_blocked = problems
        .iter()
        .any(|problem| can_defeat_failover(view, problem))
        || transfers::would_next_transfer_halt(view);
    let fault_tolerance = match state {
        State::Unknown => None,
        State::Halted | State::SplitBrain => Some(0),
        // A known obstacle decides the result, whatever the unchecked voters would add.
        _ if is_failover_blocked => Some(0),
        _ if view.voters().any(|server| {
            not_checked::is_conductor_unchecked(view, server) || may_op_node_be_down(server)
        }) =>
        {
            None
        }
        _ => Some(ready.saturating_sub(required)),
    };
    Some(Quorum {
        voters: view.voters().count(),
        ready,
        required,
        fault_tolerance,
    })
}

/// Returns whether a single failure can halt the chain because of `problem`, however many other
/// voters are ready. Any voter that runs can win the election.
fn can_defeat_failover(view: &ClusterView<'_>, problem: &Problem) -> bool {
    let mut affected = view.servers().filter(|server| problem.affects(server));
    match view.failover_impact(problem) {
        FailoverImpact::None => false,
        // A voter that is taken for a nonvoter is still counted as ready.
        FailoverImpact::NoStandby => {
            affected.any(|server| server.may_be_voter() && !server.is_voter())
        }
        FailoverImpact::CannotStart => {
            affected.any(|server| is_electable(server) && server.is_healthy() != Some(false))
        }
        FailoverImpact::KeepsLeadership => affected.any(is_electable),
        FailoverImpact::BlocksFailover => true,
    }
}

fn is_electable(server: &ServerObservation) -> bool {
    server.may_be_voter() && server.response().is_some()
}

/// Returns whether an op-node refuses connections while its op-conductor calls it healthy, and does
/// not forward the call that would tell a stopped op-node from a firewall.
fn may_op_node_be_down(server: &ServerObservation) -> bool {
    server.op_node == Backend::Failed(NoResponse::Refused) && server.is_healthy() == Some(true)
}
