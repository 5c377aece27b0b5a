//! Recognizes routine work that looks like a fault, and that ends by itself.

use std::slice;

use super::Action;
use crate::status::classify;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{Derivation, Observations, ServerKey};
use crate::status::problem::ProblemCause;

/// A harmless explanation that the observations can neither prove nor rule out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WaitReason {
    /// The leader's op-node may have just started. It then sequences, but reports its old head until
    /// it has rewound its derivation pipeline. (op-node/rollup/status/status.go OnEvent)
    OldHead,
    /// A follower may have just started, while the leader waits up to 10 s between its attempts to
    /// send entries. (hashicorp/raft replication.go replicateTo)
    ReplicationBackoff,
    /// A nonvoter without state may be receiving its first snapshot.
    Joining,
    /// A server may not have had its first health check, so that its log names no failed one.
    FirstHealthCheck,
}

/// Returns why the operator should wait and check again before taking `action`, if at all.
pub(crate) fn reason_to_wait(observations: &Observations, action: &Action) -> Option<WaitReason> {
    match action {
        Action::CheckLogWrites { .. } => Some(WaitReason::ReplicationBackoff),
        Action::ReplaceServer { server, .. } => {
            let server = observations.find(server)?;
            (!server.is_voter() && server.response().is_some()).then_some(WaitReason::Joining)
        }
        Action::TransferLeadership { .. }
        | Action::CheckDependency { .. }
        | Action::ReadConductorLog { .. }
        | Action::RunStatusOn { .. }
            if may_leader_report_old_head(&ClusterView::new(observations)) =>
        {
            Some(WaitReason::OldHead)
        }
        Action::TransferLeadership { leader: server, .. } => {
            wait_for_health_check(observations, slice::from_ref(server))
        }
        Action::ReadConductorLog { servers, .. } | Action::RunStatusOn { servers } => {
            wait_for_health_check(observations, servers)
        }
        _ => None,
    }
}

/// Returns the reason to wait if the chain advances, and nothing but a health flag that may precede
/// the first check is wrong with any of the servers `keys`.
fn wait_for_health_check(observations: &Observations, keys: &[ServerKey]) -> Option<WaitReason> {
    let problems = classify(observations).problems;
    let may_have_just_started = keys.iter().all(|key| {
        observations.find(key).is_some_and(|server| {
            let mut own = problems.iter().filter(|problem| problem.affects(server));
            server.may_await_first_health_check()
                && own.all(|problem| problem.cause == ProblemCause::ServerUnhealthy)
        })
    });
    let is_advancing = ClusterView::new(observations).is_advancing();
    (is_advancing && may_have_just_started).then_some(WaitReason::FirstHealthCheck)
}

/// Returns whether the leader sequences while it rewinds, with a head that does not keep up.
fn may_leader_report_old_head(view: &ClusterView<'_>) -> bool {
    let Some(leader) = view.leader else {
        return false;
    };
    leader
        .op_node
        .status()
        .is_some_and(|op_node| op_node.derivation == Derivation::Rewinding)
        && leader.is_sequencing() == Some(true)
        && !leader.has_failed_backend()
        && (!view.is_advancing() || view.is_behind(leader))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Suffrage;
    use crate::status::cluster_status::State;
    use crate::status::observation::{ChainProgress, LogRelation};
    use crate::status::tests::builder::{Cluster, HEAD};

    fn reason(cluster: &Cluster) -> Option<WaitReason> {
        reason_to_wait(&cluster.0, &cluster.step().unwrap().action)
    }

    #[test]
    fn halt_before_derivation_stays_a_halt_but_advises_a_wait() {
        let stalled = Cluster::healthy().progress(ChainProgress::Stalled);
        assert_eq!(reason(&stalled), None);
        let without_source = stalled
            .clone()
            .derivation("a", Derivation::SourceNotReached);
        assert_eq!(reason(&without_source), None);
        let starting = stalled.derivation("a", Derivation::Rewinding);
        starting.assert_state(State::Halted, &["chain_halted"]);
        assert_eq!(reason(&starting), Some(WaitReason::OldHead));
        assert_eq!(reason(&starting.halted()), None);
    }

    #[test]
    fn unhealthy_server_may_have_just_started_unless_its_release_rules_that_out() {
        let cluster = Cluster::healthy().on_host("b").unhealthy(&["b"]);
        assert_eq!(reason(&cluster), None);
        let upgraded = cluster.version(Some("v0.9.9"));
        assert_eq!(reason(&upgraded), Some(WaitReason::FirstHealthCheck));
        assert_eq!(reason(&upgraded.halted()), None);
    }

    #[test]
    fn log_that_does_not_grow_may_await_the_leader() {
        let cluster = Cluster::healthy()
            .on_host("b")
            .log("b", Some(HEAD - 9), LogRelation::Behind);
        assert_eq!(reason(&cluster), Some(WaitReason::ReplicationBackoff));
    }

    #[test]
    fn only_a_nonvoter_without_state_may_be_joining() {
        let voter = Cluster::healthy()
            .on_host("c")
            .conductors(&["c"], |response| response.members.clear());
        assert_eq!(reason(&voter), None);
        let nonvoter = voter.server("c", |server| {
            server.member.as_mut().unwrap().suffrage = Suffrage::Nonvoter;
        });
        assert_eq!(reason(&nonvoter), Some(WaitReason::Joining));
    }
}
