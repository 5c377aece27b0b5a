//! The timeline of a run: when each server started, stopped, changed its Raft role, sequenced or
//! committed a block.

use std::collections::BTreeSet;

use serde::Serialize;

/// An event of one server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct TimelineEvent {
    /// The time of the event, by the daemon's clock for a logged event, and by the local clock for
    /// an action of the gate.
    pub time: jiff::Timestamp,
    /// The id of the server.
    pub server: String,
    /// The kind of event, with its details.
    #[serde(flatten)]
    pub kind: TimelineEventKind,
}

/// The kinds of [`TimelineEvent`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum TimelineEventKind {
    /// The server's container was started.
    Started {
        /// The name of the container's image.
        image: String,
    },
    /// The server's container was stopped.
    Stopped,
    /// The server became a follower.
    Follower,
    /// The server became a candidate.
    Candidate,
    /// The server became the leader.
    Leader,
    /// The server's sequencer was started.
    Sequencing,
    /// The server's sequencer was stopped.
    SequencingStopped,
    /// The server committed a block.
    Committed {
        /// The number of the block.
        block: u64,
    },
}

/// One of the clusters of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClusterRole {
    First,
    /// The cluster runs beside the first one, and has a timeline of its own.
    Second,
    /// Like `Second`.
    Third,
    /// The cluster has real op-nodes. It starts after the first one, and continues its timeline.
    RealStack,
}

impl ClusterRole {
    /// The roles of the clusters that run at the same time, in their order.
    pub(crate) const CONCURRENT: [ClusterRole; 3] =
        [ClusterRole::First, ClusterRole::Second, ClusterRole::Third];

    pub(crate) fn name(self) -> &'static str {
        match self {
            ClusterRole::First => "first",
            ClusterRole::Second => "second",
            ClusterRole::Third => "third",
            ClusterRole::RealStack => "real stack",
        }
    }
}

/// The beginning of a check on one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CheckStart {
    pub name: String,
    pub cluster: ClusterRole,
    /// The time by the local clock.
    pub time: jiff::Timestamp,
}

/// Parses a log line of hashicorp/raft such as `entering leader state`. Unlike polling, these lines
/// miss no transition.
pub(super) fn parse_raft_state_change(line: &str) -> Option<TimelineEventKind> {
    // The oracle repeats each transition as a JSON event, which must not count twice.
    if line.starts_with('{') {
        return None;
    }
    let (_, rest) = line.split_once("entering ")?;
    let (state, _) = rest.split_once(" state")?;
    match state {
        "follower" => Some(TimelineEventKind::Follower),
        "candidate" => Some(TimelineEventKind::Candidate),
        "leader" => Some(TimelineEventKind::Leader),
        _ => None,
    }
}

/// Removes the stops of sequencers that were not active. The events must be sorted.
pub(super) fn remove_redundant_stops(timeline: &mut Vec<TimelineEvent>) {
    let mut active_servers = BTreeSet::new();
    timeline.retain(|event| match &event.kind {
        TimelineEventKind::Sequencing => {
            active_servers.insert(event.server.clone());
            true
        }
        TimelineEventKind::SequencingStopped => active_servers.remove(&event.server),
        _ => true,
    });
}

/// Appends the events of removing the running `servers` and their sequencers at `time`.
pub(super) fn record_removal(
    timeline: &mut Vec<TimelineEvent>,
    servers: &[String],
    time: jiff::Timestamp,
) {
    for server in servers {
        for kind in [
            TimelineEventKind::SequencingStopped,
            TimelineEventKind::Stopped,
        ] {
            let server = server.clone();
            timeline.push(TimelineEvent { time, server, kind });
        }
    }
    remove_redundant_stops(timeline);
}

/// Returns the longest time, in whole seconds, for which a server ran `image` without a restart.
///
/// A server that was not stopped counts until `end`.
pub(super) fn longest_uptime(
    timeline: &[TimelineEvent],
    image: &str,
    end: jiff::Timestamp,
) -> Option<u64> {
    let mut longest = None;
    for (index, start) in timeline.iter().enumerate() {
        if !matches!(&start.kind, TimelineEventKind::Started { image: started } if started == image)
        {
            continue;
        }
        let stop = timeline[index..]
            .iter()
            .find(|event| event.server == start.server && event.kind == TimelineEventKind::Stopped);
        let stop_time = stop.map_or(end, |stop| stop.time);
        let uptime = stop_time.duration_since(start.time);
        longest = longest.max(u64::try_from(uptime.as_secs()).ok());
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_with_timestamp(message: &str) -> Option<TimelineEventKind> {
        parse_raft_state_change(&format!("2026-11-23T05:28:41.049Z {message}"))
    }

    fn event_at(second: i64, kind: TimelineEventKind) -> TimelineEvent {
        TimelineEvent {
            time: jiff::Timestamp::from_second(second).unwrap(),
            server: "a".to_owned(),
            kind,
        }
    }

    fn started(image: &str) -> TimelineEventKind {
        TimelineEventKind::Started {
            image: image.to_owned(),
        }
    }

    #[test]
    fn state_changes_are_parsed_from_raft_log_lines() {
        assert_eq!(
            parse_with_timestamp("[INFO]  raft: entering leader state: leader=\"Node\""),
            Some(TimelineEventKind::Leader)
        );
        assert_eq!(
            parse_with_timestamp("[INFO]  raft: entering candidate state: node=\"Node\""),
            Some(TimelineEventKind::Candidate)
        );
        assert_eq!(
            parse_with_timestamp("[INFO]  raft: entering follower state: follower=\"Node\""),
            Some(TimelineEventKind::Follower)
        );
        assert_eq!(
            parse_with_timestamp("[WARN]  raft: heartbeat timeout reached, starting election"),
            None
        );
        assert_eq!(
            parse_raft_state_change("{\"event\":\"entering leader state\"}"),
            None
        );
    }

    #[test]
    fn uptime_counts_one_run_of_the_tested_image() {
        let timeline = [
            event_at(0, started("old")),
            event_at(50, TimelineEventKind::Stopped),
            event_at(51, started("new")),
            event_at(58, TimelineEventKind::Stopped),
            event_at(60, started("new")),
        ];
        let end = jiff::Timestamp::from_second(63).unwrap();
        assert_eq!(longest_uptime(&timeline, "new", end), Some(7));
        assert_eq!(longest_uptime(&timeline, "other", end), None);
    }

    #[test]
    fn event_serializes_as_a_flat_object() {
        let event = TimelineEvent {
            time: "2026-11-23T05:28:41Z".parse().unwrap(),
            server: "a".to_owned(),
            kind: TimelineEventKind::Committed { block: 7 },
        };
        assert_eq!(
            serde_json::to_string(&event).unwrap(),
            r#"{"time":"2026-11-23T05:28:41Z","server":"a","event":"committed","block":7}"#
        );
    }
}
