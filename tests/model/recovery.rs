//! The `recover` command as an action of the model, which replaces the state of a running cluster.

use crate::cluster::{Bounds, Cluster, Commit, PlanExpectations};
use crate::initial_state::recovered_servers;
use crate::model::Action;
use crate::server::{Effects, Server};
use crate::types::{EntryKind, Index, ServerSet, Term, UnsafeHead};

/// How a cluster is recovered from the state directories of some of its servers, the inputs.
pub(crate) struct Recovery {
    pub(crate) absent_servers: AbsentServers,
    /// Whether the inputs may be fewer than a quorum, and so miss committed entries.
    pub(crate) allows_minority: bool,
    /// An unsafe head to use instead of that of the source server.
    pub(crate) head_override: Option<UnsafeHead>,
    pub(crate) injected_bug: Option<InjectedBug>,
    /// The bounds of the recovered cluster. Here, `max_term` is relative to the term of the first
    /// election after the recovery.
    pub(crate) bounds: Bounds,
}

/// The treatment of the servers that are not inputs of the recovery.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum AbsentServers {
    /// Their state is replaced with the planned state too.
    Replaced,
    /// They remain members, and keep running on their old state.
    Forgotten,
}

/// The term of the forgotten servers after the recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AbsentTerm {
    Unchanged,
    /// Their term has meanwhile risen to that of the recovered servers.
    Raised,
}

/// A deliberate bug in the recovered state, which the checker must find.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum InjectedBug {
    /// The snapshot has the last position of the source server, and is not above all inputs.
    SnapshotAtSourcePosition,
    /// The configuration is stored only in the snapshot, and not in the log as well.
    NoConfigurationInLog,
}

impl Recovery {
    /// Returns a correct recovery from a quorum, after which the bounds allow only one election.
    pub(crate) fn from_quorum(absent_servers: AbsentServers) -> Recovery {
        Recovery {
            absent_servers,
            allows_minority: false,
            head_override: None,
            injected_bug: None,
            bounds: Bounds::default(),
        }
    }

    /// Adds the actions that recover the cluster, for each permitted set of inputs.
    pub(crate) fn push_actions(&self, cluster: &Cluster, actions: &mut Vec<Action>) {
        for inputs in ServerSet::non_empty_subsets(cluster.servers.len()) {
            let is_quorum = source_server(cluster, inputs)
                .latest
                .configuration
                .is_quorum(inputs);
            if !is_quorum && !self.allows_minority {
                continue;
            }

            actions.push(Action::Recover {
                inputs,
                absent_term: AbsentTerm::Unchanged,
            });
            if self.absent_servers == AbsentServers::Forgotten && inputs != cluster.all_servers() {
                actions.push(Action::Recover {
                    inputs,
                    absent_term: AbsentTerm::Raised,
                });
            }
        }
    }

    /// Recovers `cluster` from the state of `inputs`. Messages in the network stay deliverable.
    pub(crate) fn apply(&self, cluster: &mut Cluster, inputs: ServerSet, absent_term: AbsentTerm) {
        let source = source_server(cluster, inputs).clone();
        let first_term = highest_term(cluster, inputs) + 1;
        let snapshot_index = if self.injected_bug == Some(InjectedBug::SnapshotAtSourcePosition) {
            source.last_position().index
        } else {
            highest_index(cluster, inputs) + 1
        };
        let head = self
            .head_override
            .unwrap_or_else(|| last_stored_head(&source));

        let mut new_servers = recovered_servers(
            cluster.all_servers(),
            source.id,
            snapshot_index,
            first_term,
            head,
        );
        for server in &mut new_servers {
            self.inject_bug(server, &source);
        }
        let new_term = new_servers[0].term;
        let first_new_index = new_servers[usize::from(source.id)].last_position().index + 1;

        let planned_servers = match self.absent_servers {
            AbsentServers::Replaced => cluster.all_servers(),
            AbsentServers::Forgotten => inputs,
        };
        for new_server in new_servers {
            let server = &mut cluster.servers[usize::from(new_server.id)];
            if planned_servers.contains(new_server.id) {
                *server = new_server;
            } else if absent_term == AbsentTerm::Raised {
                server.observe_term(new_term);
            }
        }

        commit_source_log(cluster, &source);
        cluster.plan = PlanExpectations {
            initial_leader: Some(source.id),
            planned_servers,
            first_term,
            first_new_index,
            source_last_index: source.last_position().index,
            snapshot_index,
        };
        cluster.bounds = Bounds {
            max_term: new_term + 1 + self.bounds.max_term,
            ..self.bounds
        };
    }

    /// Applies the injected bug, if any, to the stored state of a server, and restarts the server.
    fn inject_bug(&self, server: &mut Server, source: &Server) {
        match self.injected_bug {
            Some(InjectedBug::SnapshotAtSourcePosition) => {
                server.snapshot.term = source.last_position().term;
            }
            Some(InjectedBug::NoConfigurationInLog) => {
                server.log.remove(0);
                server.log[0].index -= 1;
            }
            None => {}
        }
        server.restart(&mut Effects::default());
    }
}

/// Returns the input with the most up-to-date log, which becomes the initial leader.
fn source_server(cluster: &Cluster, inputs: ServerSet) -> &Server {
    inputs
        .ids()
        .map(|id| cluster.server(id))
        .max_by_key(|server| server.last_position().recency())
        .unwrap()
}

/// Returns the highest index in the logs and snapshots of the inputs.
fn highest_index(cluster: &Cluster, inputs: ServerSet) -> Index {
    inputs
        .ids()
        .map(|id| cluster.server(id).last_position().index)
        .max()
        .unwrap()
}

/// Returns the highest of the current terms, vote terms and last entry terms of the inputs.
fn highest_term(cluster: &Cluster, inputs: ServerSet) -> Term {
    let mut highest = 0;
    for id in inputs.ids() {
        let server = cluster.server(id);
        let vote_term = server.vote.map_or(0, |vote| vote.term);
        highest = highest
            .max(server.term)
            .max(vote_term)
            .max(server.last_position().term);
    }
    highest
}

/// Returns the unsafe head that `server` would have after applying its entire log.
fn last_stored_head(server: &Server) -> UnsafeHead {
    let mut head = server.snapshot.head;
    for entry in &server.log {
        if entry.index > server.snapshot.index
            && let EntryKind::Command(new_head) = entry.kind
        {
            head = new_head;
        }
    }
    head
}

/// Records a violation if the source server lacks a committed entry. From then on, the history
/// treats the source server's entire log as committed.
fn commit_source_log(cluster: &mut Cluster, source: &Server) {
    let history = &mut cluster.history;
    let has_all_commits = history
        .commits
        .iter()
        .all(|commit| source.stores(commit.entry));
    history.violations.has_lost_committed_entry |= !has_all_commits;
    history.commits = source
        .log
        .iter()
        .map(|&entry| Commit {
            entry,
            observed_in_term: 0,
        })
        .collect();
}
