//! The conclusions that a summary draws from series of samples and checks.

use super::*;
use crate::status::tests::builder::{Cluster, block};

const FAILOVER: Duration = Duration::from_secs(5);

/// A watch that takes one sample per second of a chain whose block time is 2 s.
#[derive(Default)]
struct Watch {
    summary: WatchSummary,
    now: Duration,
}

impl Watch {
    fn sample(mut self, cluster: &Cluster, heads: impl IntoIterator<Item = u64>) -> Watch {
        let mut observations = cluster.0.clone();
        observations.chain.genesis_hash = Some(block(0).hash);
        for head in heads {
            self.now += Duration::from_secs(1);
            let interval = Interval {
                start: self.now,
                end: self.now,
            };
            let hash_at = |number| Some(block(number).hash);
            self.summary
                .record_sample(&observations, block(head), interval, &hash_at);
        }
        self
    }

    fn check(mut self, cluster: &Cluster) -> Watch {
        let status = cluster.status();
        let has_passed = status.state == State::Healthy;
        self.summary
            .record_check(Some((&cluster.0, &status)), has_passed, self.now);
        self
    }

    fn healthy(self, heads: impl IntoIterator<Item = u64>) -> Watch {
        let cluster = Cluster::healthy();
        self.sample(&cluster, heads).check(&cluster)
    }

    fn blind_for(mut self, seconds: u64) -> Watch {
        self.now += Duration::from_secs(seconds);
        self
    }

    fn outcome(self) -> Outcome {
        self.summary.ended_at(self.now).outcome(FAILOVER)
    }
}

#[test]
fn pause_of_a_failover_is_no_halt() {
    let watch = Watch::default().healthy([1, 1, 2, 2, 2, 2, 2, 4, 5]);
    assert_eq!(watch.outcome(), Outcome::Unharmed);
}

#[test]
fn same_pause_at_the_end_may_be_a_halt() {
    let watch = Watch::default().healthy([1, 1, 2, 2, 2, 2, 2, 2]);
    assert_eq!(watch.outcome(), Outcome::HaltPossible);
}

#[test]
fn halt_counts_although_no_check_has_reported_it() {
    let watch = Watch::default().healthy([1]).healthy([2; 9]).healthy([7]);
    assert_eq!(watch.outcome(), Outcome::Halted);
}

#[test]
fn stall_of_a_follower_neither_proves_nor_excludes_a_halt() {
    let without_leader = Cluster::healthy().unreachable("a");
    let watch = Watch::default().healthy([1]);
    let watch = watch.sample(&without_leader, [2; 20]).healthy([12]);
    assert_eq!(watch.outcome(), Outcome::HaltPossible);
}

#[test]
fn gap_counts_at_the_start_in_the_middle_and_at_the_end() {
    for watch in [
        Watch::default().blind_for(6).healthy([1, 2]),
        Watch::default().healthy([1]).blind_for(6).healthy([4]),
        Watch::default().healthy([1, 2]).blind_for(6),
    ] {
        assert_eq!(watch.outcome(), Outcome::Gaps);
    }
}

#[test]
fn watch_without_a_new_block_proves_nothing() {
    assert_eq!(Watch::default().outcome(), Outcome::NoNewBlock);
    assert_eq!(
        Watch::default().healthy([1, 1]).outcome(),
        Outcome::NoNewBlock
    );
}

#[test]
fn only_a_problem_at_the_end_needs_attention() {
    let degraded = Cluster::healthy().down("c");
    let watch = Watch::default().healthy([1, 2]).check(&degraded);
    assert_eq!(watch.outcome(), Outcome::EndedWithProblem);
    let watch = Watch::default().check(&degraded).healthy([1, 2]);
    assert_eq!(watch.outcome(), Outcome::Unharmed);

    let mut watch = Watch::default().healthy([1, 2]);
    watch.summary.unconfirmed_problem = degraded.status().problems.pop();
    assert_eq!(watch.outcome(), Outcome::EndedWithProblem);
}

#[test]
fn split_brain_is_not_forgotten() {
    let split = Cluster::healthy()
        .direct_op_node("b")
        .sequencing("b", Some(true));
    let watch = Watch::default().check(&split).healthy([1, 2]);
    assert_eq!(watch.outcome(), Outcome::SplitBrain);
}

#[test]
fn version_that_a_check_did_not_see_is_unknown() {
    let mut watch = Watch::default();
    for version in [None, Some("new"), None] {
        watch = watch.check(&Cluster::healthy().version(version));
    }
    let change = &watch.summary.versions["a"];
    assert_eq!((&change.before, &change.after), (&None, &None));
}

#[test]
fn lists_do_not_grow_with_the_watch() {
    let mut watch = Watch::default();
    for number in 0..300 {
        let id = format!("server-{number}");
        let cluster = Cluster::with_voters(&[&id]);
        watch = watch
            .blind_for(6)
            .sample(&cluster, [number])
            .check(&cluster);
    }
    let summary = watch.summary;
    assert_eq!(summary.versions.len(), MAX_SERVERS);
    assert_eq!(summary.events.iter().count(), MAX_LISTED_EVENTS);
    assert_eq!(summary.leaders.omitted_count(), 290);
    assert_eq!(summary.timing.gaps.omitted_count(), 290);
}
