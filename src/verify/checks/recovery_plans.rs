//! Checks that all recovered servers were written by one recovery plan, and that none has missed it.
//!
//! Each plan has its own initial leader and unsafe head. In a mix of two plans, the order in which
//! the servers start decides which of them takes effect.

use crate::payload::Ancestry;
use crate::raft::SnapshotMeta;
use crate::report::{Finding, FindingId};
use crate::state::{Node, epoch_offset, members_of};
use crate::verify::node_queries::{most_up_to_date, newest_snapshot, unsafe_head};
use crate::verify::vote_records::stored_vote;

/// The part of a server's unused state that is the same for all servers of a plan.
struct AppliedPlan<'a> {
    server_id: &'a str,
    snapshot: &'a SnapshotMeta,
    /// The initial leader, unless an election has overwritten the planned vote.
    initial_leader: Option<String>,
}

impl AppliedPlan<'_> {
    fn from_node(node: &Node) -> Option<AppliedPlan<'_>> {
        if !node.is_recovered() {
            return None;
        }
        let snapshot = newest_snapshot(node)?;
        // A plan uses one term for each voter.
        let voter_count = snapshot.configuration.voters().count() as u64;
        let last_planned_term = snapshot.term.0.saturating_add(voter_count);
        let planned_vote = stored_vote(node).filter(|vote| vote.term.0 <= last_planned_term);
        Some(AppliedPlan {
            server_id: &node.id,
            snapshot,
            initial_leader: planned_vote.map(|vote| vote.candidate),
        })
    }

    /// Names a property in which the two plans differ.
    fn difference(&self, other: &AppliedPlan<'_>) -> Option<&'static str> {
        if self.snapshot.crc != other.snapshot.crc {
            Some("unsafe heads")
        } else if let (Some(own), Some(other)) = (&self.initial_leader, &other.initial_leader)
            && own != other
        {
            Some("initial leaders")
        } else if self.snapshot.id != other.snapshot.id {
            Some("terms or indexes")
        } else {
            None
        }
    }
}

/// Warns about members whose state is from before a recovery from which the cluster has continued.
///
/// A recovery is detected by the epochs that it skips. Plans of releases up to 0.13.0 skipped none
/// if they had the state of every member.
pub(crate) fn check_missed_recovery(nodes: &[Node]) -> Vec<Finding> {
    let used = nodes
        .iter()
        .filter(|node| node.has_been_used() && node.is_intact());
    let Some(newest) = most_up_to_date(used.clone()) else {
        return Vec::new();
    };
    let members = members_of([newest]);
    let (newest_index, _) = newest.last();
    let mut findings = Vec::new();
    for node in used.filter(|node| members.server(&node.id).is_some()) {
        let (last_index, _) = node.last();
        if epoch_offset(last_index, newest_index) == 0 {
            continue;
        }
        let mut message = format!(
            "this state is from before a recovery, and server {} has continued from that recovery",
            newest.id
        );
        if let (Some(own), Some(recovered)) = (unsafe_head(node), unsafe_head(newest))
            && Ancestry::default().fate(&own, &recovered).is_discarded()
        {
            message += &format!(
                ". The recovered cluster is at block {}, and lacks block {} of this server",
                recovered.number, own.number
            );
        }
        let hint = "keep this server stopped, and follow `explain runbooks/replace-server`";
        findings.push(
            Finding::warning(FindingId::RecoveryMissed, message)
                .in_node(&node.id)
                .hint(hint),
        );
    }
    findings
}

/// Reports the first two servers whose unused state comes from different plans. The finding is
/// about the cluster, because the state does not show which plan was intended.
pub(crate) fn check(nodes: &[Node]) -> Option<Finding> {
    let plans: Vec<_> = nodes.iter().filter_map(AppliedPlan::from_node).collect();
    let reference = plans
        .iter()
        .min_by_key(|plan| plan.initial_leader.is_none())?;
    let (other, difference) = plans
        .iter()
        .find_map(|plan| Some((plan, plan.difference(reference)?)))?;
    let message = format!(
        "servers {} and {} were written by different recovery plans, with different {difference}. \
         The cluster may elect no leader, or continue from the wrong block",
        reference.server_id, other.server_id
    );
    let hint = "apply one plan to all servers before you start any of them";
    Some(Finding::error(FindingId::RecoveryPlansDiffer, message).hint(hint))
}
