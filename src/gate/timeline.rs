//! Events of each server, in the order of time: for those who want to see a run.

use serde::Serialize;

/// One moment of one server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[non_exhaustive]
pub struct Moment {
    /// When, by the clock of the one who saw it: the daemon's, or ours for what we did.
    pub time: jiff::Timestamp,
    /// Id of the server.
    pub server: String,
    /// The event.
    #[serde(flatten)]
    pub what: Happened,
}

/// An event of a server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Happened {
    /// Its container was started, of this image.
    Started {
        /// Name of the image.
        image: String,
    },
    /// Its container was stopped.
    Stopped,
    /// Raft waits for a leader, or follows one.
    Follower,
    /// Raft asks for votes.
    Candidate,
    /// Raft leads.
    Leader,
    /// Its sequencer was started.
    Sequencing,
    /// Its sequencer was stopped.
    SequencingStopped,
    /// It committed this block.
    Committed {
        /// Number of the block.
        block: u64,
    },
}

/// The state that a line of raft's own log says that raft entered: the truth, which polling would miss.
pub(super) fn entered(text: &str) -> Option<Happened> {
    // The oracle's events say the same again.
    let state = text.split_once("entering ")?.1.split_once(" state")?.0;
    match state {
        _ if text.starts_with('{') => None,
        "follower" => Some(Happened::Follower),
        "candidate" => Some(Happened::Candidate),
        "leader" => Some(Happened::Leader),
        _ => None,
    }
}

/// Returns the longest time, in whole seconds, for which a server ran `image` without a restart.
///
/// A server that was not stopped counts until `end`.
pub(super) fn longest_uptime(
    timeline: &[Moment],
    image: &str,
    end: jiff::Timestamp,
) -> Option<u64> {
    let mut longest = None;
    for (index, start) in timeline.iter().enumerate() {
        if !matches!(&start.what, Happened::Started { image: started } if started == image) {
            continue;
        }
        let stop = timeline[index..]
            .iter()
            .find(|event| event.server == start.server && event.what == Happened::Stopped);
        let uptime = stop
            .map_or(end, |stop| stop.time)
            .duration_since(start.time);
        longest = longest.max(u64::try_from(uptime.as_secs()).ok());
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raft_s_log_says_who_entered_which_state() {
        let state = |text: &str| entered(&format!("2026-11-23T05:28:41.049Z {text}"));
        assert_eq!(
            state("[INFO]  raft: entering leader state: leader=\"Node\""),
            Some(Happened::Leader)
        );
        assert_eq!(
            state("[INFO]  raft: entering candidate state: node=\"Node\""),
            Some(Happened::Candidate)
        );
        assert_eq!(
            state("[INFO]  raft: entering follower state: follower=\"Node\""),
            Some(Happened::Follower)
        );
        assert_eq!(
            state("[WARN]  raft: heartbeat timeout reached, starting election"),
            None
        );
        assert_eq!(entered("{\"event\":\"entering leader state\"}"), None);
    }

    #[test]
    fn uptime_counts_one_run_of_the_tested_image() {
        let mut timeline = Vec::new();
        for (second, image) in [
            (0, Some("old")),
            (50, None),
            (51, Some("new")),
            (58, None),
            (60, Some("new")),
        ] {
            let what = image.map_or(Happened::Stopped, |image| Happened::Started {
                image: image.to_owned(),
            });
            timeline.push(Moment {
                time: jiff::Timestamp::from_second(second).unwrap(),
                server: "a".to_owned(),
                what,
            });
        }
        let end = jiff::Timestamp::from_second(63).unwrap();
        assert_eq!(longest_uptime(&timeline, "new", end), Some(7));
        assert_eq!(longest_uptime(&timeline, "other", end), None);
    }

    #[test]
    fn a_moment_is_flat_in_json() {
        let time = "2026-11-23T05:28:41Z".parse().unwrap();
        let moment = Moment {
            time,
            server: "a".to_owned(),
            what: Happened::Committed { block: 7 },
        };
        let json = serde_json::to_string(&moment).unwrap();
        assert_eq!(
            json,
            r#"{"time":"2026-11-23T05:28:41Z","server":"a","event":"committed","block":7}"#
        );
    }
}
