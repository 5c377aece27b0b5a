//! Controls the stub that acts as op-node and execution client. (oracle/op-conductor/v0.9.4/stub)

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::sequencer_containers::{STOP_SEQUENCER, Sequencer};
use crate::gate::Error;

/// A failure that the stub can simulate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum StubFault {
    None,
    /// The sequencer stops, and no request gets a response.
    Crashed,
    /// op-node has no peers.
    Isolated,
    /// The execution client has no peers.
    ClientIsolated,
    /// rollup-boost has lost its builder, and only its fallback builds blocks.
    BuilderDown,
    /// op-node was started without `--conductor.enabled`, so it would not commit its blocks.
    ConductorDisabled,
}

/// The JSON-RPC error code of a call that a stub fails.
pub(crate) const FAILURE_CODE: i64 = -32602;

/// The way in which a stub fails the calls of one method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallFailure {
    Never,
    /// The next call is refused.
    Once,
    /// The next call takes effect, but returns an error, as if its response were lost.
    OnceAfterEffect,
    Always,
}

/// The values that a stub reports to op-conductor's health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Readings {
    /// The seconds by which the unsafe head is behind the clock.
    pub head_age: u32,
    /// The seconds by which the safe head is behind the unsafe head.
    pub safe_head_lag: u32,
    pub peers: u32,
    pub client_peers: u32,
    /// The HTTP status of rollup-boost's health check.
    pub builder_status: u16,
    /// Whether that health check gets no response.
    pub is_builder_hanging: bool,
}

/// One connection of a stub's lasting subscriber of flashblocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Subscription {
    /// The time from the start of the connection to its latest flashblock.
    pub seconds: u64,
    pub has_ended: bool,
}

impl Sequencer {
    /// Stops a stub's active sequencer, as an operator would.
    pub(crate) async fn stop_stub_sequencer(&self) -> Result<(), Error> {
        self.op_node.control(STOP_SEQUENCER, &json!([])).await?;
        Ok(())
    }

    /// Makes a stub simulate `fault` instead of its current one.
    pub(crate) async fn set_fault(&self, fault: StubFault) -> Result<(), Error> {
        self.op_node
            .control("stub_setFault", &json!([fault]))
            .await?;
        Ok(())
    }

    /// Makes a stub report a head that is this many seconds behind the clock, or ahead of it if the
    /// number is negative.
    pub(crate) async fn set_head_age(&self, seconds: i64) -> Result<(), Error> {
        self.op_node
            .control("stub_setHeadAge", &json!([seconds]))
            .await?;
        Ok(())
    }

    /// Returns the number of a stub's head.
    pub(crate) async fn stub_head_number(&self) -> Result<u64, Error> {
        let method = "eth_getBlockByNumber";
        let block = self
            .op_node
            .control(method, &json!(["latest", false]))
            .await?;
        block["number"]
            .as_str()
            .and_then(|number| u64::from_str_radix(number.strip_prefix("0x")?, 16).ok())
            .ok_or_else(|| {
                Error::unexpected_response(&self.op_node.host, method, "a block", &block)
            })
    }

    /// Makes a stub report these values to the health check.
    pub(crate) async fn set_readings(&self, readings: Readings) -> Result<(), Error> {
        self.op_node
            .control("stub_setReadings", &json!([readings]))
            .await?;
        Ok(())
    }

    /// Makes a stub fail op-conductor's calls of `method` in this way.
    pub(crate) async fn fail_calls(&self, method: &str, failure: CallFailure) -> Result<(), Error> {
        let count = match failure {
            CallFailure::Never => 0,
            CallFailure::Once | CallFailure::OnceAfterEffect => 1,
            CallFailure::Always => i32::MAX,
        };
        let has_effect = failure == CallFailure::OnceAfterEffect;
        let params = json!([method, {"count": count, "hasEffect": has_effect}]);
        self.op_node.control("stub_failCalls", &params).await?;
        Ok(())
    }

    /// Returns the parameters of the last call of `miner_setMaxDASize` that a stub has received.
    pub(crate) async fn max_da_size(&self) -> Result<Value, Error> {
        self.op_node.control("stub_maxDASize", &json!([])).await
    }

    /// Makes a stub open a TCP connection to `address`.
    pub(crate) async fn dial(&self, address: &str) -> Result<(), Error> {
        self.op_node.control("stub_dial", &json!([address])).await?;
        Ok(())
    }

    /// Returns the URL of a stub's stream of flashblocks.
    pub(crate) fn flashblocks_url(&self) -> String {
        self.urls().execution_client.replacen("http", "ws", 1) + "/flashblocks"
    }

    /// Returns whether the WebSocket port at `address` relays a stub's flashblocks. The stub refuses
    /// the call if the port is closed, or if a flashblock is changed.
    pub(crate) async fn relays_flashblocks(&self, address: &str) -> Result<bool, Error> {
        let result = self
            .op_node
            .control("stub_readFlashblocks", &json!([address]))
            .await?;
        Ok(result == true)
    }

    /// Makes a stub subscribe to the WebSocket port at `address`, and reconnect whenever it is
    /// disconnected. The stub reads in the background.
    pub(crate) async fn start_subscriber(&self, address: &str) -> Result<(), Error> {
        self.op_node
            .control("stub_startSubscriber", &json!([address]))
            .await?;
        Ok(())
    }

    /// Returns the connections that a stub has made since [`Self::start_subscriber`], oldest first.
    pub(crate) async fn subscriptions(&self) -> Result<Vec<Subscription>, Error> {
        let method = "stub_subscriptions";
        let result = self.op_node.control(method, &json!([])).await?;
        Vec::deserialize(&result)
            .map_err(|_| Error::unexpected_response(&self.op_node.host, method, "a list", &result))
    }

    /// Returns the number of streams of flashblocks that a stub has sent to their end.
    pub(crate) async fn count_ended_streams(&self) -> Result<u64, Error> {
        let method = "stub_endedStreams";
        let result = self.op_node.control(method, &json!([])).await?;
        result.as_u64().ok_or_else(|| {
            Error::unexpected_response(&self.op_node.host, method, "a number", &result)
        })
    }

    /// Makes a stub fetch the Prometheus metrics at `address`, whose port is not published.
    pub(crate) async fn read_metrics(&self, address: &str) -> Result<String, Error> {
        let text = self
            .op_node
            .control("stub_readMetrics", &json!([address]))
            .await?;
        Ok(text.as_str().unwrap_or_default().to_owned())
    }
}
