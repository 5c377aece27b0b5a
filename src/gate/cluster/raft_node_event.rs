//! The events that a Raft-only node prints on its standard output, as one JSON object per line.

use serde::Deserialize;

use super::reported_member::Member;
use crate::raft::Server;

/// The role of a Raft node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RaftState {
    /// The node follows a leader, or waits for one.
    Follower,
    /// The node is requesting votes.
    Candidate,
    /// The node is the leader.
    Leader,
    /// The node is shutting down.
    Shutdown,
}

/// An event that a Raft-only node reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeEvent {
    /// The time of the event, by the clock that all containers share.
    pub time: jiff::Timestamp,
    /// The id of the node.
    pub node: String,
    /// The kind of event, with its details.
    pub kind: NodeEventKind,
}

/// The kinds of [`NodeEvent`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeEventKind {
    /// Raft has started.
    Started,
    /// The node entered this state according to Raft's own log lines, which miss no transition.
    Entered(RaftState),
    /// The latest configuration changed to these servers.
    Configuration(Vec<Server>),
    /// The command with this SHA-256 hash was applied.
    Applied(String),
    /// An event that the gate does not interpret.
    Other,
}

/// The JSON form of an event. Which of the optional fields are present depends on `event`.
#[derive(Deserialize)]
struct RawEvent {
    time: jiff::Timestamp,
    node: String,
    event: String,
    /// How the node learned of a state change: from Raft's `log` lines, or from an `observer`.
    source: Option<String>,
    state: Option<RaftState>,
    servers: Option<Vec<Member>>,
    sha256: Option<String>,
}

impl NodeEvent {
    /// Parses a line of a node's output. Returns `None` if the line is not an event.
    pub fn parse(line: &str) -> Option<NodeEvent> {
        let raw: RawEvent = serde_json::from_str(line).ok()?;
        let kind = match raw.event.as_str() {
            "started" => NodeEventKind::Started,
            "state" if raw.source.as_deref() == Some("log") => NodeEventKind::Entered(raw.state?),
            "configuration" => {
                let servers = raw.servers?.into_iter().map(Member::into_server).collect();
                NodeEventKind::Configuration(servers)
            }
            "applied" => NodeEventKind::Applied(raw.sha256?),
            _ => NodeEventKind::Other,
        };
        Some(NodeEvent {
            time: raw.time,
            node: raw.node,
            kind,
        })
    }

    /// Returns whether the node became a candidate or the leader.
    pub fn is_campaign(&self) -> bool {
        matches!(
            self.kind,
            NodeEventKind::Entered(RaftState::Candidate | RaftState::Leader)
        )
    }

    /// Returns whether the node became the leader.
    pub fn is_leader(&self) -> bool {
        self.kind == NodeEventKind::Entered(RaftState::Leader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_leader_event(source: &str) -> NodeEvent {
        let line = format!(
            r#"{{"event":"state","ms":1945,"node":"a","source":"{source}","state":"leader","term":2,"time":"2026-11-23T05:28:41.039297379Z"}}"#
        );
        NodeEvent::parse(&line).unwrap()
    }

    #[test]
    fn state_changes_count_only_if_they_come_from_raft_log_lines() {
        assert!(parse_leader_event("log").is_leader());
        assert_eq!(parse_leader_event("observer").kind, NodeEventKind::Other);
        assert_eq!(NodeEvent::parse("raft: [INFO]"), None);
    }
}
