//! Samples a cluster repeatedly, so that only lasting failures are reported.
//!
//! A leadership transfer briefly shows no leader, or two active sequencers. A problem therefore
//! counts only if it outlasts a failover.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use super::sampler::Sampler;
use crate::status::classify::classify;
use crate::status::cluster_status::State;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    BlockRef, ChainProgress, Observations, PortState, ServerObservation,
};
use crate::status::problem::Problem;
use crate::status::timeline::progress::DEFAULT_BLOCK_TIME;

/// The pause between two samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// Samples the cluster, starting with `first_sample`, until it is healthy or its problems have
/// lasted.
pub(super) fn watch_status(sampler: &mut Sampler<'_>, first_sample: Observations) -> Observations {
    let mut observations = first_sample;
    let mut history = ProblemHistory::default();
    let mut earlier_log_heads = log_heads(&observations);
    let mut is_repeating_diagnosis = false;
    loop {
        let status = classify(&observations);
        if status.state == State::Healthy {
            return observations;
        }
        let now = sampler.elapsed();
        history.record(status.problems.iter().map(Problem::id), now);
        if history.is_conclusive(&observations, sampler.timeouts().failover, now) {
            sampler.diagnose(&mut observations);
            // The diagnosis is repeated only once, so that the watch ends even if the log keeps
            // growing.
            if is_repeating_diagnosis || !may_have_resumed(&earlier_log_heads, &observations) {
                return observations;
            }
            is_repeating_diagnosis = true;
        }
        earlier_log_heads = log_heads(&observations);
        sleep(SAMPLE_INTERVAL);
        observations = sampler.sample();
    }
}

/// Returns the last block in the Raft log of each local server.
fn log_heads(observations: &Observations) -> Vec<BlockRef> {
    observations
        .servers
        .iter()
        .filter_map(|server| server.local.as_ref()?.log?.last_block)
        .collect()
}

/// Returns whether a stalled chain may have resumed since its op-nodes were queried. The logs are
/// read later, so they would then appear to have blocks that the op-nodes have lost.
fn may_have_resumed(earlier_log_heads: &[BlockRef], observations: &Observations) -> bool {
    observations.chain.progress == ChainProgress::Stalled
        && log_heads(observations) != earlier_log_heads
}

/// Samples the cluster until a leader responds and the chain advances, or until a failover would
/// have completed. There is no wait if no leader can be elected.
pub(super) fn watch_for_leader(sampler: &mut Sampler<'_>) -> Observations {
    loop {
        let observations = sampler.sample();
        let has_leader = observations
            .servers
            .iter()
            .any(ServerObservation::responds_as_leader);
        let is_working = has_leader && observations.chain.progress == ChainProgress::Advancing;
        if is_working
            || is_quorum_impossible(&observations)
            || sampler.elapsed() > sampler.timeouts().failover
        {
            return observations;
        }
        sleep(SAMPLE_INTERVAL);
    }
}

/// Returns whether so many voters refuse connections that the others are no quorum. A timeout
/// proves nothing, because that server may be reachable from other hosts.
fn is_quorum_impossible(observations: &Observations) -> bool {
    let voters = observations
        .servers
        .iter()
        .filter(|server| server.is_voter());
    let stopped_count = voters
        .clone()
        .filter(|server| server.raft_port == PortState::Refused)
        .count();
    stopped_count > 0 && 2 * stopped_count >= voters.count()
}

/// For each problem of the latest sample, the time since which every sample has had it.
#[derive(Debug, Default)]
struct ProblemHistory(BTreeMap<&'static str, Duration>);

impl ProblemHistory {
    fn record(&mut self, problem_ids: impl IntoIterator<Item = &'static str>, now: Duration) {
        self.0 = problem_ids
            .into_iter()
            .map(|id| (id, self.0.get(id).copied().unwrap_or(now)))
            .collect();
    }

    /// Returns whether further samples would add nothing to `observations`, which are not healthy.
    fn is_conclusive(
        &self,
        observations: &Observations,
        failover: Duration,
        now: Duration,
    ) -> bool {
        let block_time = observations.chain.block_time.unwrap_or(DEFAULT_BLOCK_TIME);
        // A cluster whose problems keep changing must get an answer too.
        if now > (block_time + failover) * 2 {
            return true;
        }
        let has_sequencer = observations
            .all_servers()
            .filter_map(|server| server.op_node.status())
            .any(|op_node| op_node.is_sequencing == Some(true));
        let min_duration = match observations.chain.progress {
            // A stall has already outlasted a failover, but a sample from the middle of a
            // leadership transfer shows too little.
            ChainProgress::Stalled => {
                return observations.leader_changes == 0
                    || do_servers_agree_on_leader(observations);
            }
            ChainProgress::Undecided => return false,
            // The latest block may have been the last one of a sequencer that has just stopped.
            ChainProgress::Advancing if !has_sequencer => block_time + failover,
            _ => failover,
        };
        let last_onset = self.0.values().max().copied().unwrap_or_default();
        now > min_duration && now.saturating_sub(last_onset) > failover
    }
}

/// Returns whether one server responds as the leader, and all that respond name it.
fn do_servers_agree_on_leader(observations: &Observations) -> bool {
    let view = ClusterView::new(observations);
    let Some(leader) = view.responding_leader() else {
        return false;
    };
    view.voters()
        .filter_map(ServerObservation::response)
        .all(|response| response.leader_id.as_ref() == Some(&leader.id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::StartupStage;
    use crate::raft::Suffrage;
    use crate::status::observation::{LocalServer, LogObservation, RpcEndpoint};

    /// Returns whether the last of the samples, each of the form (second, problems), ends the
    /// watch.
    fn is_conclusive(progress: ChainProgress, samples: &[(u64, &[&'static str])]) -> bool {
        let mut observations = Observations::default();
        observations.chain.progress = progress;
        observations.chain.block_time = Some(Duration::from_secs(2));
        let mut history = ProblemHistory::default();
        let mut now = Duration::ZERO;
        for (second, problems) in samples {
            now = Duration::from_secs(*second);
            history.record(problems.iter().copied(), now);
        }
        history.is_conclusive(&observations, Duration::from_secs(5), now)
    }

    /// Returns the observations of one local server whose log ends at block `number`.
    fn with_log_head(progress: ChainProgress, number: u64) -> Observations {
        let mut server = ServerObservation::new("a", None, RpcEndpoint::default());
        server.local = Some(LocalServer {
            log: Some(LogObservation {
                last_block: Some(BlockRef {
                    number,
                    ..BlockRef::default()
                }),
                comparison: None,
            }),
            ..LocalServer::new(StartupStage::Listening)
        });
        let mut observations = Observations::default();
        observations.servers.push(server);
        observations.chain.progress = progress;
        observations
    }

    #[test]
    fn only_refused_connections_rule_out_a_quorum() {
        for (second_port, expected) in [(PortState::Refused, true), (PortState::Unknown, false)] {
            let mut observations = Observations::default();
            for raft_port in [PortState::Refused, second_port, PortState::Unknown] {
                let member = crate::raft::Server {
                    suffrage: Suffrage::Voter,
                    id: "a".to_owned(),
                    address: "a:1".to_owned(),
                };
                observations.servers.push(ServerObservation {
                    raft_port,
                    ..ServerObservation::new("a", Some(member), Default::default())
                });
            }
            assert_eq!(is_quorum_impossible(&observations), expected);
        }
    }

    #[test]
    fn growing_log_calls_a_stall_into_question() {
        let earlier = log_heads(&with_log_head(ChainProgress::Stalled, 2));
        for (progress, number, expected) in [
            (ChainProgress::Stalled, 12, true),
            (ChainProgress::Stalled, 2, false),
            (ChainProgress::Advancing, 12, false),
        ] {
            assert_eq!(
                may_have_resumed(&earlier, &with_log_head(progress, number)),
                expected
            );
        }
    }

    #[test]
    fn problem_counts_after_a_failover() {
        assert!(!is_conclusive(
            ChainProgress::Unknown,
            &[(0, &["a"]), (5, &["a"])]
        ));
        assert!(is_conclusive(
            ChainProgress::Unknown,
            &[(0, &["a"]), (6, &["a"])]
        ));
    }

    #[test]
    fn watch_does_not_end_on_a_transient_problem() {
        assert!(!is_conclusive(
            ChainProgress::Unknown,
            &[(0, &["a"]), (6, &["a", "b"])]
        ));
        assert!(!is_conclusive(
            ChainProgress::Unknown,
            &[(0, &["b"]), (3, &["a"]), (6, &["b"])]
        ));
        assert!(is_conclusive(
            ChainProgress::Unknown,
            &[(0, &["a"]), (6, &["a", "b"]), (7, &["a"])]
        ));
    }

    #[test]
    fn watch_waits_for_a_decision_about_the_chain_but_not_forever() {
        assert!(!is_conclusive(
            ChainProgress::Undecided,
            &[(0, &["a"]), (14, &["a"])]
        ));
        assert!(is_conclusive(
            ChainProgress::Undecided,
            &[(0, &["a"]), (15, &["b"])]
        ));
        assert!(is_conclusive(
            ChainProgress::Stalled,
            &[(0, &["a"]), (8, &["b"])]
        ));
    }

    #[test]
    fn blocks_without_a_visible_sequencer_are_watched_longer() {
        assert!(!is_conclusive(
            ChainProgress::Advancing,
            &[(0, &["a"]), (6, &["a"])]
        ));
        assert!(is_conclusive(
            ChainProgress::Advancing,
            &[(0, &["a"]), (8, &["a"])]
        ));
    }
}
