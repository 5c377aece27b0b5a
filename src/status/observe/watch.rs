//! Samples a cluster until its [`Timeline`] has seen enough.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::recorder::Recording;
use super::sampler::Sampler;
use crate::status::observation::{
    BlockRef, ChainProgress, Observations, PortState, ServerObservation,
};
use crate::status::takeover::Takeover;
use crate::status::timeline::{Awaited, Decision, Goal, Sample, Timeline};

/// The pause between two samples.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
/// The pause between two samples of a cluster that only has to stay healthy. It is less than the
/// shortest interval of a health check, so that no failed one is missed.
pub(crate) const HEALTHY_SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// The pause between two samples before a deadline. The caller may have to send a call then, so the
/// samples must not use up a gateway's rate limit.
pub(crate) const DEADLINE_SAMPLE_INTERVAL: Duration = Duration::from_millis(750);

/// The goal of a check, and the receiver of its progress.
#[derive(Clone, Copy)]
pub(crate) struct CheckRequest<'a> {
    pub goal: Goal,
    /// The occasion for which the followers are examined.
    pub takeover: Takeover,
    /// The time in which the leader's head must reach the target of a [`Takeover::Transfer`].
    pub max_head_delay: Duration,
    /// The time from which the latest sample is the result, even if it is not conclusive. With a
    /// deadline, the execution clients are not probed, because one that hangs would outlast it.
    pub deadline: Option<Instant>,
    /// Whether the problems of an advancing chain count at once, without a wait to see if they last.
    pub expects_problems: bool,
    /// Whether the op-conductors are asked for their versions at the end.
    pub reads_versions: bool,
    /// The summary of `status --watch`, which gets every sample.
    pub recording: Option<Recording<'a>>,
    /// This is called after each sample but the last.
    pub on_progress: &'a (dyn Fn(&Awaited) + Sync),
}

impl Default for CheckRequest<'_> {
    fn default() -> Self {
        CheckRequest {
            goal: Goal::default(),
            takeover: Takeover::Failover,
            max_head_delay: Duration::from_secs(2),
            deadline: None,
            expects_problems: false,
            reads_versions: true,
            recording: None,
            on_progress: &|_| {},
        }
    }
}

/// Samples the cluster, starting with `sample`, until it has reached the goal or its problems have
/// lasted.
pub(super) fn watch_status(
    sampler: &mut Sampler<'_>,
    mut sample: Sample,
    request: CheckRequest<'_>,
) -> Observations {
    if let Some(recording) = request.recording {
        sample = record_until_check(sampler, sample, recording);
    }
    let mut timeline = Timeline::new(request.goal, sampler.timeouts().failover);
    let mut earlier_log_heads = log_heads(&sample.observations);
    let mut is_repeating_diagnosis = false;
    let mut observations = loop {
        if let Some(recording) = request.recording {
            recording.add_sample(sampler, &sample.observations);
        }
        if request.deadline.is_none() {
            sampler.probe_clients(&mut sample.observations);
        }
        let decision = timeline.record(&mut sample);
        let mut observations = sample.observations;
        if request
            .deadline
            .is_some_and(|deadline| Instant::now() >= deadline)
        {
            return observations;
        }
        let mut pause = SAMPLE_INTERVAL;
        match decision {
            Decision::Passed => break observations,
            Decision::Failed => {
                sampler.diagnose(&mut observations);
                // The diagnosis is repeated only once, so that the watch ends even if the log keeps
                // growing.
                if is_repeating_diagnosis || !may_have_resumed(&earlier_log_heads, &observations) {
                    break observations;
                }
                is_repeating_diagnosis = true;
            }
            Decision::SampleAgain(Awaited::Confirmation(_))
                if request.expects_problems
                    && observations.chain.progress == ChainProgress::Advancing =>
            {
                sampler.diagnose(&mut observations);
                break observations;
            }
            Decision::SampleAgain(awaited) => {
                if let (Some(recording), Awaited::Confirmation(problem)) =
                    (request.recording, &awaited)
                {
                    recording.add_suspicion(&observations, problem);
                }
                (request.on_progress)(&awaited);
                if matches!(awaited, Awaited::HealthyPeriod(_)) {
                    pause = HEALTHY_SAMPLE_INTERVAL;
                } else if let Some(deadline) = request.deadline {
                    pause = DEADLINE_SAMPLE_INTERVAL
                        .min(deadline.saturating_duration_since(Instant::now()));
                }
            }
        }
        earlier_log_heads = log_heads(&observations);
        sleep(pause);
        sample = sampler.sample();
    };
    if request.takeover == Takeover::Transfer && request.deadline.is_none() {
        sampler.probe_leader_head(&mut observations, request.max_head_delay);
    }
    if request.reads_versions {
        sampler.read_versions(&mut observations);
    }
    observations
}

/// Fills the time between two checks of a watch with samples that are only recorded. Returns the
/// first sample of the next check.
fn record_until_check(
    sampler: &mut Sampler<'_>,
    mut sample: Sample,
    recording: Recording<'_>,
) -> Sample {
    let started = Instant::now();
    while started.elapsed() < recording.lead_time {
        recording.add_sample(sampler, &sample.observations);
        sleep(HEALTHY_SAMPLE_INTERVAL);
        sampler.restart_clock();
        sample = sampler.sample();
    }
    sample
}

/// Returns the last block in the Raft log of each local server.
fn log_heads(observations: &Observations) -> Vec<BlockRef> {
    observations
        .servers
        .iter()
        .filter_map(|server| server.local.as_ref()?.log?.last_block)
        .collect()
}

/// Returns whether a stalled chain may have resumed since its op-nodes were queried.
///
/// The logs are read after the op-nodes. If the op-nodes report block 2 and the chain then resumes,
/// a log that ends at block 12 appears to have blocks that the op-nodes have lost. Any change in
/// the logs since the previous sample therefore calls for another one. Only local logs are visible,
/// so a check by URL alone cannot notice the resumption.
fn may_have_resumed(earlier_log_heads: &[BlockRef], observations: &Observations) -> bool {
    observations.chain.progress == ChainProgress::Stalled
        && log_heads(observations) != earlier_log_heads
}

/// Samples the cluster until a leader responds and the chain advances, or until a failover would
/// have completed. There is no wait if no leader can be elected.
///
/// Just after the leader has stopped, one sample shows no leader, although the other servers are
/// about to elect one. An election that takes longer than a failover is missed, and the result then
/// has no responding leader.
pub(super) fn watch_for_leader(sampler: &mut Sampler<'_>) -> Observations {
    let failover = sampler.timeouts().failover;
    let mut timeline = Timeline::new(Goal::default(), failover);
    loop {
        let mut sample = sampler.sample();
        timeline.record(&mut sample);
        let observations = sample.observations;
        let has_leader = observations
            .servers
            .iter()
            .any(ServerObservation::responds_as_leader);
        let is_working = has_leader && observations.chain.progress == ChainProgress::Advancing;
        if is_working || is_quorum_impossible(&observations) || sample.taken_at > failover {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::StartupStage;
    use crate::raft::Suffrage;
    use crate::status::observation::{LocalServer, LogObservation, RpcEndpoint};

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
}
