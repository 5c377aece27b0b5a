//! Recognizes a URL that leads to a different op-conductor from one request to the next.

use crate::status::observation::ConductorObservation;

/// The number of changes that an operator or a race within one batch can explain.
const MAX_CHANGES: usize = 2;

/// Counts the changes in the responses of one URL that no election explains.
#[derive(Debug, Clone, Default)]
pub(super) struct BalancerDetector {
    last: Option<ConductorObservation>,
    change_count: usize,
    /// How often the URL has changed between a sole member and a follower among several. A server
    /// that bootstraps itself does so once.
    cluster_change_count: usize,
}

impl BalancerDetector {
    pub(super) fn record(&mut self, response: &ConductorObservation) {
        if let Some(last) = self.last.replace(response.clone()) {
            let has_other_role = last.leader_id.is_some()
                && last.leader_id == response.leader_id
                && last.is_leader != response.is_leader;
            if has_other_role
                || last.is_paused != response.is_paused
                || last.has_override != response.has_override
            {
                self.change_count += 1;
            }
            if is_sole_member(&last) && is_follower(response)
                || is_follower(&last) && is_sole_member(response)
            {
                self.cluster_change_count += 1;
            }
        }
    }

    /// Returns whether the URL has changed its responses more often than one server would.
    ///
    /// Behind a load balancer, one response says "n1 is the leader, and that is me", and the next
    /// one says "n1 is the leader, and that is not me". A balancer that keeps choosing one server,
    /// or only followers with equal responses, is not recognized. A server that is paused or
    /// resumed three times during one check is mistaken for a balancer.
    pub(super) fn is_balancer(&self) -> bool {
        self.change_count > MAX_CHANGES || self.cluster_change_count > 1
    }
}

fn is_sole_member(response: &ConductorObservation) -> bool {
    response.is_leader && response.members.len() == 1
}

fn is_follower(response: &ConductorObservation) -> bool {
    !response.is_leader && response.members.len() > 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changing_role_shows_a_balancer_unless_the_leader_changes_too() {
        for (other_leader, expected) in [("a", true), ("b", false)] {
            let mut detector = BalancerDetector::default();
            for (is_leader, id) in [(true, "a"), (false, other_leader)].repeat(3) {
                detector.record(&ConductorObservation {
                    is_leader,
                    leader_id: Some(id.to_owned()),
                    ..ConductorObservation::default()
                });
            }
            assert_eq!(detector.is_balancer(), expected);
        }
    }
}
