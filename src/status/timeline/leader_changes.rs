//! Counts the changes of leader across the samples of a cluster.

use crate::status::observation::Observations;

/// Returns the responding servers that any server names as the leader. During a transfer, only a
/// follower may still name one.
pub(super) fn named_leaders(observations: &Observations) -> Vec<String> {
    let named: Vec<&str> = observations
        .all_servers()
        .filter_map(|server| server.response()?.leader_id.as_deref())
        .collect();
    observations
        .servers
        .iter()
        .filter(|server| server.response().is_some() && named.contains(&server.id.as_str()))
        .map(|server| server.id.clone())
        .collect()
}

/// The leaders of the latest sample that had any, and the number of changes so far.
#[derive(Debug, Default)]
pub(super) struct LeaderTracker {
    latest_leaders: Vec<String>,
    changes: usize,
}

impl LeaderTracker {
    /// Records the leaders of a sample, and returns the number of changes. A
    /// sample that is taken during a transfer can have no leader, or both the old and the new one.
    pub(super) fn record(&mut self, leaders: Vec<String>) -> usize {
        if leaders.is_empty() {
            return self.changes;
        }
        let has_new_leader = leaders.iter().any(|id| !self.latest_leaders.contains(id));
        if has_new_leader && !self.latest_leaders.is_empty() {
            self.changes += 1;
        }
        self.latest_leaders = leaders;
        self.changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_changes(samples: &[&[&str]]) -> usize {
        let mut tracker = LeaderTracker::default();
        for leaders in samples {
            tracker.record(leaders.iter().map(|id| (*id).to_owned()).collect());
        }
        tracker.changes
    }

    #[test]
    fn each_transfer_counts_once() {
        assert_eq!(
            count_changes(&[&["a"], &["a", "b"], &["b"], &[], &["a"]]),
            2
        );
    }

    #[test]
    fn first_election_and_lasting_conflict_are_not_changes() {
        assert_eq!(count_changes(&[&[], &["a"], &[], &["a"]]), 0);
        assert_eq!(count_changes(&[&["a", "b"], &["a", "b"]]), 0);
    }
}
