//! Collects problems, merges those that several servers share, and puts the root cause first.

use crate::status::cluster_view::ClusterView;
use crate::status::observation::ServerObservation;
use crate::status::problem::{Cause, Problem, Scope};

/// The problems that have been found so far.
#[derive(Debug, Default)]
pub(super) struct ProblemList {
    problems: Vec<Problem>,
}

/// How well a problem explains the state of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relevance {
    Cause,
    /// The problem affects only followers, so it is not why the leader produces no blocks.
    SideIssue,
    Symptom,
}

impl ProblemList {
    /// Records a problem of one server.
    pub(super) fn add(&mut self, cause: Cause, server: &ServerObservation) {
        self.add_by_name(cause, server.label());
    }

    /// Records a problem of the server with this name, which may not have been observed.
    pub(super) fn add_by_name(&mut self, cause: Cause, name: &str) {
        match self
            .problems
            .iter_mut()
            .find(|problem| problem.cause == cause)
        {
            Some(problem) if problem.affects(name) => {}
            Some(problem) => problem.servers.push(name.to_owned()),
            None => self.problems.push(Problem {
                cause,
                servers: vec![name.to_owned()],
            }),
        }
    }

    /// Records a problem that concerns no particular server.
    pub(super) fn add_for_cluster(&mut self, cause: Cause) {
        self.problems.push(Problem {
            cause,
            servers: Vec::new(),
        });
    }

    /// Returns the problems, with the most likely root cause first.
    pub(super) fn into_sorted(mut self, view: &ClusterView<'_>) -> Vec<Problem> {
        self.problems
            .sort_by_cached_key(|problem| (relevance(view, problem), problem.cause.clone()));
        self.problems
    }
}

fn relevance(view: &ClusterView<'_>, problem: &Problem) -> Relevance {
    let spares_leader = view
        .leader
        .is_some_and(|leader| !problem.affects(leader.label()));
    match problem.cause.scope() {
        Scope::Server if view.is_stalled() && spares_leader => Relevance::SideIssue,
        Scope::Server | Scope::Cluster => Relevance::Cause,
        Scope::Symptom => Relevance::Symptom,
    }
}
