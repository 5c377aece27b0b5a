//! The state that the checker explores: the servers, the network, and the history of a cluster.
//!
//! Delivering a message does not remove it from the network. Each message can therefore arrive
//! late, twice, out of order or never, without a separate action for each case. A stopped server
//! is a server that takes no steps for a while.

use crate::message::Message;
use crate::server::{Effects, Role, Server};
use crate::types::{Entry, Index, ServerId, ServerSet, Term};

/// One state of the modelled cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Cluster {
    /// The servers, indexed by id.
    pub(crate) servers: Vec<Server>,
    /// The messages that can be delivered, sorted and without duplicates.
    pub(crate) network: Vec<Message>,
    pub(crate) plan: PlanExpectations,
    pub(crate) history: History,
    pub(crate) bounds: Bounds,
}

/// The guarantees that the plan of `generate` or `recover` gives for the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct PlanExpectations {
    /// The server that must win the first election, or `None` before a recovery.
    pub(crate) initial_leader: Option<ServerId>,
    /// The servers that start from the plan. The others keep their old state.
    pub(crate) planned_servers: ServerSet,
    /// The first term of the plan. A server with old state may still win an earlier term through a
    /// vote that arrives late.
    pub(crate) first_term: Term,
    /// The index of the first entry that the initial leader appends.
    pub(crate) first_new_index: Index,
    /// The last index of the source server of a recovery.
    pub(crate) source_last_index: Index,
    /// The index of the recovery's snapshot. The recovery skips the indexes after
    /// `source_last_index` up to this one, so no entry may be committed there.
    pub(crate) snapshot_index: Index,
}

/// The past events that the safety properties depend on.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct History {
    elections: Vec<WonElection>,
    /// Every entry that any server has treated as committed, sorted by index.
    pub(crate) commits: Vec<Commit>,
    pub(crate) violations: Violations,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct WonElection {
    term: Term,
    leader: ServerId,
}

/// A committed entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Commit {
    pub(crate) entry: Entry,
    /// The current term of the server that first applied the entry.
    pub(crate) observed_in_term: Term,
}

/// The safety violations that have occurred on the path to a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Violations {
    pub(crate) has_two_leaders_in_a_term: bool,
    /// Whether another server campaigned or was elected before the initial leader.
    pub(crate) has_preempted_initial_leader: bool,
    pub(crate) has_lost_committed_entry: bool,
    pub(crate) has_panicked: bool,
}

/// The limits that keep the state space finite. Each counter is the number of remaining actions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Bounds {
    /// The highest term for which a server may campaign.
    pub(crate) max_term: Term,
    pub(crate) commands: u8,
    pub(crate) restarts: u8,
    /// Snapshots that servers take themselves. Those received from a leader do not count.
    pub(crate) snapshots: u8,
    pub(crate) membership_changes: u8,
}

impl Cluster {
    /// Returns a cluster with an empty network and no history.
    pub(crate) fn new(servers: Vec<Server>, plan: PlanExpectations, bounds: Bounds) -> Cluster {
        Cluster {
            servers,
            network: Vec::new(),
            plan,
            history: History::default(),
            bounds,
        }
    }

    pub(crate) fn server(&self, id: ServerId) -> &Server {
        &self.servers[usize::from(id)]
    }

    pub(crate) fn all_servers(&self) -> ServerSet {
        ServerSet::first(self.servers.len())
    }

    /// Returns whether the bounds allow `server` to campaign for its next term.
    ///
    /// A server with old state either stays in the terms before the plan, or has already moved past
    /// all the terms that the plan skips. It never campaigns for the plan's first term.
    pub(crate) fn allows_next_term(&self, server: &Server) -> bool {
        if server.term >= self.bounds.max_term {
            return false;
        }
        let has_old_state =
            self.plan.initial_leader.is_some() && !self.plan.planned_servers.contains(server.id);
        !has_old_state || server.term + 1 != self.plan.first_term
    }

    /// Lets server `id` take one step, records the step in the history, and sends its messages.
    pub(crate) fn step_server(
        &mut self,
        id: ServerId,
        step: impl FnOnce(&mut Server, &mut Effects),
    ) {
        let mut effects = Effects::default();
        let server = &mut self.servers[usize::from(id)];
        let was_leader = server.is_leader();
        let term_before = server.term;
        step(server, &mut effects);
        let server = server.clone();

        self.history.violations.has_panicked |= effects.has_panicked;
        self.check_campaign(&server);
        for entry in effects.applied_entries {
            self.record_commit(entry, server.term);
        }
        if server.is_leader() && (!was_leader || server.term != term_before) {
            self.record_election(&server);
        }

        for message in effects.sent_messages {
            if let Err(position) = self.network.binary_search(&message) {
                self.network.insert(position, message);
            }
        }
        self.remove_obsolete_messages();
    }

    /// Removes the messages that can no longer have an effect, so that they do not add states.
    fn remove_obsolete_messages(&mut self) {
        self.network.retain(|message| {
            let receiver = &self.servers[usize::from(message.to)];
            let sender = &self.servers[usize::from(message.from)];
            !receiver.is_obsolete(message, sender)
        });
    }

    /// Records a violation if a server with planned state campaigns before the initial leader is
    /// elected.
    fn check_campaign(&mut self, server: &Server) {
        let is_planned = self.plan.planned_servers.contains(server.id);
        if is_planned && server.role != Role::Follower && self.must_await_initial_leader(server.id)
        {
            self.history.violations.has_preempted_initial_leader = true;
        }
    }

    /// Returns whether the plan names another server as the initial leader, and no server has been
    /// elected in a term of the plan yet.
    fn must_await_initial_leader(&self, id: ServerId) -> bool {
        self.plan.initial_leader.is_some_and(|leader| leader != id)
            && self
                .history
                .elections
                .iter()
                .all(|election| election.term < self.plan.first_term)
    }

    /// Records that `leader` was elected, and checks election safety and leader completeness.
    fn record_election(&mut self, leader: &Server) {
        let has_rival = self
            .history
            .elections
            .iter()
            .any(|election| election.term == leader.term && election.leader != leader.id);
        self.history.violations.has_two_leaders_in_a_term |= has_rival;

        if leader.term >= self.plan.first_term {
            if self.must_await_initial_leader(leader.id) {
                self.history.violations.has_preempted_initial_leader = true;
            }

            // Through a late vote, a server can win a term that is already over. Such a leader
            // cannot have the entries that were committed since.
            let has_earlier_commits = self
                .history
                .commits
                .iter()
                .filter(|commit| commit.observed_in_term < leader.term)
                .all(|commit| leader.stores(commit.entry));
            self.history.violations.has_lost_committed_entry |= !has_earlier_commits;
        }
        self.history.elections.push(WonElection {
            term: leader.term,
            leader: leader.id,
        });
    }

    /// Records that a server applied `entry`. It is a violation if a different entry was committed
    /// at the same index, or if the recovery skipped that index.
    fn record_commit(&mut self, entry: Entry, observed_in_term: Term) {
        let history = &mut self.history;
        if let Some(earlier) = history
            .commits
            .iter()
            .find(|commit| commit.entry.index == entry.index)
        {
            history.violations.has_lost_committed_entry |= earlier.entry != entry;
            return;
        }

        let is_skipped_index =
            self.plan.source_last_index < entry.index && entry.index <= self.plan.snapshot_index;
        history.violations.has_lost_committed_entry |= is_skipped_index;
        history.commits.push(Commit {
            entry,
            observed_in_term,
        });
        history.commits.sort_unstable();
    }

    /// Returns whether Raft's log matching property holds for every pair of servers.
    pub(crate) fn logs_match(&self) -> bool {
        for (position, server) in self.servers.iter().enumerate() {
            if !self.servers[..position]
                .iter()
                .all(|other| log_pair_matches(server, other))
            {
                return false;
            }
        }
        true
    }

    /// Returns whether servers with the same applied index have the same unsafe head.
    pub(crate) fn heads_match(&self) -> bool {
        self.servers.iter().all(|server| {
            self.servers
                .iter()
                .filter(|other| other.applied_index == server.applied_index)
                .all(|other| other.head == server.head)
        })
    }

    /// Returns whether the initial leader is currently the leader.
    pub(crate) fn is_initial_leader_elected(&self) -> bool {
        self.plan
            .initial_leader
            .is_some_and(|id| self.server(id).is_leader())
    }

    /// Returns whether the initial leader has applied the first entry that it appended.
    pub(crate) fn is_first_entry_committed(&self) -> bool {
        self.plan
            .initial_leader
            .is_some_and(|id| self.server(id).applied_index >= self.plan.first_new_index)
    }

    /// Returns whether every server has applied the initial leader's first entry, and has a
    /// configuration in which all servers are voters.
    pub(crate) fn has_converged(&self) -> bool {
        self.plan.initial_leader.is_some()
            && self.servers.iter().all(|server| {
                server.applied_index >= self.plan.first_new_index
                    && server.latest.configuration.voters == self.all_servers()
            })
    }
}

/// Returns whether two logs are identical up to the last index at which their terms are equal.
/// Entries that either snapshot covers are not compared.
fn log_pair_matches(left: &Server, right: &Server) -> bool {
    let snapshot_index = left.snapshot.index.max(right.snapshot.index);
    let entries = left.log.iter().filter(|entry| entry.index > snapshot_index);
    let last_common_index = entries
        .clone()
        .filter(|entry| right.has_entry_at(entry.position()))
        .map(|entry| entry.index)
        .max()
        .unwrap_or(0);

    entries
        .filter(|entry| entry.index <= last_common_index)
        .all(|entry| right.entry(entry.index).is_none_or(|other| other == *entry))
}
