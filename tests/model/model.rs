//! The stateright model: the actions that are possible in a state, and the properties to check.

use stateright::{Model, Property};

use crate::cluster::Cluster;
use crate::recovery::{AbsentTerm, Recovery};
use crate::server::{LogCompaction, Server};
use crate::types::{EntryKind, ServerId, ServerSet, UnsafeHead};

const ONE_LEADER_PER_TERM: &str = "at most one leader per term";
pub(crate) const INITIAL_LEADER_IS_FIRST: &str = "the initial leader is elected first";
pub(crate) const COMMITS_ARE_KEPT: &str = "committed entries are never lost";
pub(crate) const LOGS_MATCH: &str = "logs match";
pub(crate) const HEADS_MATCH: &str = "equal indexes have equal heads";
const NO_PANIC: &str = "raft does not panic";

/// The names of the properties that must hold in every state.
pub(crate) const SAFETY_PROPERTIES: [&str; 6] = [
    ONE_LEADER_PER_TERM,
    INITIAL_LEADER_IS_FIRST,
    COMMITS_ARE_KEPT,
    LOGS_MATCH,
    HEADS_MATCH,
    NO_PANIC,
];

pub(crate) const INITIAL_LEADER_IS_ELECTED: &str = "the initial leader is elected";
const FIRST_ENTRY_IS_COMMITTED: &str = "the first entry of the initial leader is committed";
const CLUSTER_CONVERGES: &str = "all servers have the first entry and are voters";

/// The names of the properties that must hold in at least one reachable state.
pub(crate) const GOALS: [&str; 3] = [
    INITIAL_LEADER_IS_ELECTED,
    FIRST_ENTRY_IS_COMMITTED,
    CLUSTER_CONVERGES,
];

/// The lowest unsafe head that a client proposes. Initial states use lower numbers.
const MIN_PROPOSED_HEAD: UnsafeHead = 100;

/// A model of a Raft cluster.
pub(crate) struct RaftModel {
    pub(crate) initial_states: Vec<Cluster>,
    /// Whether a pre-vote precedes each election, as it does since hashicorp/raft 1.7.0.
    pub(crate) has_pre_vote: bool,
    /// The recovery that can interrupt the running cluster once, at any moment.
    pub(crate) recovery: Option<Recovery>,
}

/// An event that leads from one state to the next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    /// A server times out, and starts a pre-vote or an election.
    Campaign(ServerId),
    Restart(ServerId),
    TakeSnapshot(ServerId, LogCompaction),
    /// The leader removes `target` if it is a member, and re-adds it otherwise.
    ToggleMember {
        leader: ServerId,
        target: ServerId,
    },
    /// A client sends a new unsafe head to this leader.
    ProposeCommand(ServerId),
    /// The message at this position in the network is delivered.
    Deliver(usize),
    /// The cluster is recovered from the state directories of `inputs`.
    Recover {
        inputs: ServerSet,
        absent_term: AbsentTerm,
    },
}

impl Model for RaftModel {
    type State = Cluster;
    type Action = Action;

    fn init_states(&self) -> Vec<Cluster> {
        self.initial_states.clone()
    }

    fn actions(&self, cluster: &Cluster, actions: &mut Vec<Action>) {
        actions.extend((0..cluster.network.len()).map(Action::Deliver));
        for server in &cluster.servers {
            push_server_actions(cluster, server, actions);
        }

        let has_plan = cluster.plan.initial_leader.is_some();
        if !has_plan && let Some(recovery) = &self.recovery {
            recovery.push_actions(cluster, actions);
        }
    }

    /// Returns the state after `action`, or `None` if the action changes nothing.
    fn next_state(&self, previous: &Cluster, action: Action) -> Option<Cluster> {
        let mut cluster = previous.clone();
        match action {
            Action::Campaign(id) if self.has_pre_vote => {
                cluster.step_server(id, Server::start_pre_vote);
            }
            Action::Campaign(id) => cluster.step_server(id, Server::start_election),
            Action::Restart(id) => {
                cluster.bounds.restarts -= 1;
                cluster.step_server(id, Server::restart);
            }
            Action::ProposeCommand(id) => {
                cluster.bounds.commands -= 1;
                let command = EntryKind::Command(MIN_PROPOSED_HEAD + cluster.bounds.commands);
                cluster.step_server(id, |server, effects| server.propose(command, effects));
            }
            Action::TakeSnapshot(id, compaction) => {
                cluster.step_server(id, |server, _| server.take_snapshot(compaction));
                // An attempt that takes no snapshot does not count against the bound.
                if cluster == *previous {
                    return None;
                }
                cluster.bounds.snapshots -= 1;
            }
            Action::ToggleMember { leader, target } => {
                cluster.bounds.membership_changes -= 1;
                cluster.step_server(leader, |server, effects| {
                    server.toggle_member(target, effects);
                });
            }
            Action::Deliver(position) => {
                let message = &previous.network[position];
                cluster.step_server(message.to, |server, effects| {
                    server.receive(message, effects);
                });
            }
            Action::Recover {
                inputs,
                absent_term,
            } => {
                let recovery = self
                    .recovery
                    .as_ref()
                    .expect("only a recovery offers this action");
                recovery.apply(&mut cluster, inputs, absent_term);
            }
        }

        if cluster == *previous {
            None
        } else {
            Some(cluster)
        }
    }

    fn properties(&self) -> Vec<Property<RaftModel>> {
        vec![
            Property::always(ONE_LEADER_PER_TERM, |_, cluster: &Cluster| {
                !cluster.history.violations.has_two_leaders_in_a_term
            }),
            Property::always(INITIAL_LEADER_IS_FIRST, |_, cluster: &Cluster| {
                !cluster.history.violations.has_preempted_initial_leader
            }),
            Property::always(COMMITS_ARE_KEPT, |_, cluster: &Cluster| {
                !cluster.history.violations.has_lost_committed_entry
            }),
            Property::always(LOGS_MATCH, |_, cluster: &Cluster| cluster.logs_match()),
            Property::always(HEADS_MATCH, |_, cluster: &Cluster| cluster.heads_match()),
            Property::always(NO_PANIC, |_, cluster: &Cluster| {
                !cluster.history.violations.has_panicked
            }),
            Property::sometimes(INITIAL_LEADER_IS_ELECTED, |_, cluster: &Cluster| {
                cluster.is_initial_leader_elected()
            }),
            Property::sometimes(FIRST_ENTRY_IS_COMMITTED, |_, cluster: &Cluster| {
                cluster.is_first_entry_committed()
            }),
            Property::sometimes(CLUSTER_CONVERGES, |_, cluster: &Cluster| {
                cluster.has_converged()
            }),
        ]
    }
}

/// Adds the actions that `server` can initiate within the bounds.
fn push_server_actions(cluster: &Cluster, server: &Server, actions: &mut Vec<Action>) {
    let bounds = cluster.bounds;
    if server.can_campaign() && cluster.allows_next_term(server) {
        actions.push(Action::Campaign(server.id));
    }
    if bounds.restarts > 0 {
        actions.push(Action::Restart(server.id));
    }
    if bounds.commands > 0 && server.is_leader() {
        actions.push(Action::ProposeCommand(server.id));
    }
    if bounds.snapshots > 0 {
        actions.push(Action::TakeSnapshot(server.id, LogCompaction::KeepEntries));
        actions.push(Action::TakeSnapshot(
            server.id,
            LogCompaction::RemoveEntries,
        ));
    }
    if bounds.membership_changes > 0 && server.can_change_membership() {
        for target in &cluster.servers {
            actions.push(Action::ToggleMember {
                leader: server.id,
                target: target.id,
            });
        }
    }
}
