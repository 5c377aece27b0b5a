//! The sequencer that an op-conductor controls: an op-node and an execution client, or a stub that
//! acts as both.

use serde::Deserialize;
use serde_json::json;

use crate::gate::container::{Container, LogLine};
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::timeline::TimelineEventKind;
use crate::gate::{Error, RPC_PORT, START_TIMEOUT, owned_arguments, wait_for};

pub(crate) const START_SEQUENCER: &str = "admin_startSequencer";
pub(crate) const STOP_SEQUENCER: &str = "admin_stopSequencer";
/// The event that a stub prints for a simulated crash, which stops its sequencer.
const STUB_CRASH: &str = "fault:crashed";
/// The port of a stub's execution client. It differs from op-node's, so that a release cannot
/// confuse the two programs unnoticed.
const STUB_CLIENT_PORT: u16 = 8551;
/// The length of a block hash in hexadecimal, with its `0x` prefix.
const HEX_HASH_LEN: usize = 66;

/// The head of a stub's chain, relative to the block with which the stub is seeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChainHead {
    /// The head is the seeded block.
    Seeded,
    /// The head is the parent of the seeded block, so op-conductor must post the payload first.
    Parent,
    /// The head is a child of the seeded block, so op-conductor never starts the sequencer.
    Child,
}

impl ChainHead {
    /// Returns the value for the stub's `--head` flag.
    fn flag_value(self) -> &'static str {
        match self {
            ChainHead::Seeded => "seeded",
            ChainHead::Parent => "parent",
            ChainHead::Child => "child",
        }
    }
}

/// An RPC call that op-conductor made to its op-node.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct OpNodeCall {
    /// The time of the call.
    pub time: jiff::Timestamp,
    /// The method, such as `admin_startSequencer`.
    pub event: String,
    /// The block hash that was passed to the method.
    pub hash: Option<String>,
    /// `ok`, or the error that the stub returned.
    pub result: Option<String>,
}

impl OpNodeCall {
    /// Parses a JSON line of the stub, or a line in which op-node logs that its sequencer started
    /// or stopped. (op-node/rollup/sequencing/sequencer.go forceStart, Stop)
    fn from_log_line(line: &LogLine) -> Option<OpNodeCall> {
        let text = &line.text;
        if text.starts_with('{') {
            return serde_json::from_str(text).ok();
        }
        let method = if text.contains("Starting sequencing") {
            START_SEQUENCER
        } else if text.contains("Sequencer has been stopped") {
            STOP_SEQUENCER
        } else {
            return None;
        };
        Some(OpNodeCall {
            time: line.time,
            event: method.to_owned(),
            hash: parse_head_hash(text).map(str::to_owned),
            result: Some("ok".to_owned()),
        })
    }

    /// Returns the timeline event for a call that started or stopped the sequencer.
    pub(super) fn timeline_event_kind(&self) -> Option<TimelineEventKind> {
        match self.event.as_str() {
            START_SEQUENCER if self.result.as_deref() == Some("ok") => {
                Some(TimelineEventKind::Sequencing)
            }
            STOP_SEQUENCER | STUB_CRASH => Some(TimelineEventKind::SequencingStopped),
            _ => None,
        }
    }
}

/// Returns the hash in the `unsafe=<hash>:<number>` field of an op-node log line. Older releases
/// call the field `head`.
fn parse_head_hash(line: &str) -> Option<&str> {
    let (_, value) = line
        .split_once("unsafe=")
        .or_else(|| line.split_once("head="))?;
    value.trim_start_matches('"').get(..HEX_HASH_LEN)
}

/// The URLs at which an op-conductor reaches its sequencer.
#[derive(Debug, Default)]
pub(crate) struct SequencerUrls {
    pub op_node: String,
    pub execution_client: String,
    pub is_stub: bool,
}

/// The op-node and the execution client of one op-conductor.
#[derive(Debug)]
pub(in crate::gate) struct Sequencer {
    /// The real op-node, or the stub.
    pub op_node: Container,
    /// The real execution client, or `None` for a stub.
    pub execution_client: Option<Container>,
    /// The enode URLs of the other execution clients, from which this one fetches the blocks that
    /// it missed while it was down.
    pub peer_urls: Vec<String>,
}

impl Sequencer {
    /// Starts a stub whose chain is built around the block in `payload`. `host` must be unique on
    /// the network.
    pub(crate) async fn start_stub(
        network: &Network,
        host: &str,
        image: &Image,
        payload: &[u8],
        head: ChainHead,
    ) -> Result<Sequencer, Error> {
        let arguments = owned_arguments(&[
            &format!("--addr=0.0.0.0:{RPC_PORT}"),
            &format!("--client-addr=0.0.0.0:{STUB_CLIENT_PORT}"),
            // Some releases count the blocks, and expect as many as the chain's rollup
            // configuration implies.
            "--block-time=1s",
            "--head-file=/head.ssz",
            "--head",
            head.flag_value(),
        ]);
        let stub =
            Container::start_service(network, host, image, arguments, &[("head.ssz", payload)])
                .await?;

        wait_for(&format!("{host} to start"), START_TIMEOUT, || async {
            let lines = stub.log_lines().await?;
            Ok(lines
                .into_iter()
                .find(|line| line.text.contains("\"started\"")))
        })
        .await?;
        Ok(Sequencer {
            op_node: stub,
            execution_client: None,
            peer_urls: Vec::new(),
        })
    }

    pub(crate) fn is_stub(&self) -> bool {
        self.execution_client.is_none()
    }

    pub(crate) fn urls(&self) -> SequencerUrls {
        let execution_client = match &self.execution_client {
            Some(client) => client.url(),
            None => format!("http://{}:{STUB_CLIENT_PORT}", self.op_node.host),
        };
        SequencerUrls {
            op_node: self.op_node.url(),
            execution_client,
            is_stub: self.is_stub(),
        }
    }

    /// Returns the calls that op-conductor made, oldest first. A stub prints its calls, but a real
    /// op-node only logs starts and stops.
    pub(crate) async fn calls(&self) -> Result<Vec<OpNodeCall>, Error> {
        let lines = self.op_node.log_lines().await?;
        Ok(lines.iter().filter_map(OpNodeCall::from_log_line).collect())
    }

    /// Returns whether the sequencer is active. A sequencer whose op-node was killed is not.
    pub(crate) async fn is_active(&self) -> Result<bool, Error> {
        let method = "admin_sequencerActive";
        let response = if self.is_stub() {
            self.op_node.control(method, &json!([])).await
        } else {
            self.op_node.call(method, &json!([])).await
        };
        match response {
            Ok(response) => Ok(response.as_bool() == Some(true)),
            Err(_) if !self.op_node.is_running().await? => Ok(false),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_call(text: &str) -> Option<OpNodeCall> {
        OpNodeCall::from_log_line(&LogLine {
            text: text.into(),
            ..LogLine::default()
        })
    }

    /// The lines come from op-node v1.19.0.
    #[test]
    fn starts_and_stops_are_parsed_from_op_node_log_lines() {
        let hash = format!("0x{}", "ab".repeat(32));
        let start_line = format!(
            "t=2026-11-23T05:28:41+0000 lvl=info msg=\"Starting sequencing on top of known \
             pre-state\" head={hash}:17"
        );
        let start = parse_call(&start_line).unwrap();
        assert_eq!(start.event, "admin_startSequencer");
        assert_eq!(start.hash, Some(hash));
        // op-node v1.19.6 has another name for the field.
        let renamed = parse_call(&start_line.replace("head=", "unsafe=")).unwrap();
        assert_eq!(renamed.hash, start.hash);

        let stop = parse_call("lvl=info msg=\"Sequencer has been stopped\"").unwrap();
        assert_eq!(stop.event, "admin_stopSequencer");
        assert_eq!(stop.hash, None);

        assert_eq!(
            parse_call("lvl=info msg=\"Sequencer has been started\""),
            None,
            "the preceding line already reports the start, with its hash"
        );
    }
}
