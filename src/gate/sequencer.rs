//! What an op-conductor talks to: a stub that plays both op-node and execution client, or the real
//! ones.

use serde::Deserialize;
use serde_json::json;

use super::container::{Container, Line};
use super::image::Image;
use super::network::Site;
use super::timeline::Happened;
use super::{Error, RPC_PORT, START_TIMEOUT, wait_for};

/// Head of the stub's chain, seen from the seeded block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChainHead {
    /// At it.
    Seeded,
    /// At its parent: op-conductor has to post the payload.
    Parent,
    /// At a child of it: op-conductor never starts.
    Child,
}

/// A call that op-conductor made to its op-node.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Call {
    /// When.
    pub time: jiff::Timestamp,
    /// The method, such as `admin_startSequencer`.
    pub event: String,
    /// The hash that it was given.
    pub hash: Option<String>,
    /// `ok`, or the error that the stub answered.
    pub result: Option<String>,
}

impl Call {
    /// What it did to the sequencer.
    pub(super) fn effect(&self) -> Option<Happened> {
        match (self.event.as_str(), self.result.as_deref()) {
            ("admin_startSequencer", Some("ok")) => Some(Happened::Sequencing),
            ("admin_stopSequencer", _) => Some(Happened::SequencingStopped),
            _ => None,
        }
    }
}

/// The op-node of one op-conductor, and its execution client.
#[derive(Debug)]
pub(super) struct Companion {
    /// A stub, when there is no client.
    pub node: Container,
    pub client: Option<Container>,
    /// URLs of the other execution clients: blocks that were made while this one was down are
    /// fetched from them.
    pub peers: Vec<String>,
}

impl Companion {
    /// Starts a stub with this name, unique on the site; `payload` is the envelope that its chain
    /// is built around.
    pub(super) async fn stub(
        site: &Site,
        host: &str,
        image: &Image,
        payload: &[u8],
        head: ChainHead,
    ) -> Result<Companion, Error> {
        let head = format!("{head:?}").to_lowercase();
        // Some releases count the blocks, and a chain's own rollup configuration says how many they
        // expect.
        let listen = format!("--addr=0.0.0.0:{RPC_PORT}");
        let command = [
            &listen,
            "--block-time=1s",
            "--head-file=/head.ssz",
            "--head",
            &head,
        ]
        .map(str::to_owned)
        .into();
        let node = Container::serve(site, host, image, command, &[("head.ssz", payload)]).await?;
        let started = || async {
            Ok(node
                .lines()
                .await?
                .into_iter()
                .find(|line| line.text.contains("\"started\"")))
        };
        wait_for(&format!("{host} to start"), START_TIMEOUT, started).await?;
        Ok(Companion {
            node,
            client: None,
            peers: Vec::new(),
        })
    }

    /// URLs of op-node and of the execution client.
    pub(super) fn urls(&self) -> [String; 2] {
        [
            self.node.url(),
            self.client.as_ref().unwrap_or(&self.node).url(),
        ]
    }

    /// Calls of its op-conductor, in the order of time: a stub prints them, and op-node's log tells
    /// of some.
    pub(super) async fn calls(&self) -> Result<Vec<Call>, Error> {
        Ok(self.node.lines().await?.iter().filter_map(call).collect())
    }

    /// Whether it sequences: one that was killed while it did doesn't.
    pub(super) async fn is_sequencing(&self) -> Result<bool, Error> {
        Ok(self.node.is_running().await?
            && self.node.call("admin_sequencerActive", &json!([])).await? == true)
    }
}

/// The call that a line of a stub has, or the start or stop of the sequencer that a line of
/// op-node's log reports. (op-node/rollup/sequencing/sequencer.go forceStart, Stop)
fn call(
    Line {
        time, text: line, ..
    }: &Line,
) -> Option<Call> {
    let event = match line {
        line if line.starts_with('{') => return serde_json::from_str(line).ok(),
        line if line.contains("Starting sequencing") => "admin_startSequencer",
        line if line.contains("Sequencer has been stopped") => "admin_stopSequencer",
        _ => return None,
    };
    let head = line
        .split_once("head=")
        .map(|(_, rest)| rest.trim_start_matches('"'));
    let hash = head.and_then(|head| head.get(..66)).map(str::to_owned);
    Some(Call {
        time: *time,
        event: event.to_owned(),
        hash,
        result: Some("ok".to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines of op-node v1.19.0.
    #[test]
    fn op_node_s_log_says_who_sequences() {
        let seen = |text: &str| {
            call(&Line {
                text: text.into(),
                ..Line::default()
            })
            .map(|call| (call.event, call.hash))
        };
        let hash = format!("0x{}", "ab".repeat(32));
        let line = format!(
            "t=2026-11-23T05:28:41+0000 lvl=info msg=\"Starting sequencing on top of known pre-state\" head={hash}:17"
        );
        assert_eq!(
            seen(&line),
            Some(("admin_startSequencer".to_owned(), Some(hash)))
        );
        assert_eq!(
            seen("lvl=info msg=\"Sequencer has been stopped\""),
            Some(("admin_stopSequencer".to_owned(), None))
        );
        assert_eq!(
            seen("lvl=info msg=\"Sequencer has been started\""),
            None,
            "the line before it says more"
        );
    }
}
