//! A minimal JSON-RPC client for the programs of the devnet.

use std::time::Duration;

use serde_json::{Value, json};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the RPC URL of the execution client on `host`.
pub(crate) fn execution_url(host: &str) -> String {
    format!("http://{host}:8545")
}

/// Returns the URL of the rollup-boost on `host`.
pub(crate) fn rollup_boost_url(host: &str) -> String {
    format!("http://{host}:8081")
}

/// Returns the RPC URL of the op-node on `host`.
pub(crate) fn node_url(host: &str) -> String {
    format!("http://{host}:9545")
}

/// Returns the RPC URL of the op-conductor on `host`.
pub(crate) fn conductor_url(host: &str) -> String {
    format!("http://{host}:8547")
}

/// Calls a method without parameters. Returns `None` if the call fails.
pub(crate) fn call(url: &str, method: &str) -> Option<Value> {
    call_with(url, method, &json!([]))
}

/// Calls a method with parameters. Returns `None` if the call fails.
pub(crate) fn call_with(url: &str, method: &str, params: &Value) -> Option<Value> {
    send_request(url, method, params, REQUEST_TIMEOUT)?
        .get("result")
        .cloned()
}

/// Returns whether a method without parameters succeeds with the result `true`.
pub(crate) fn returns_true(url: &str, method: &str) -> bool {
    call(url, method) == Some(json!(true))
}

/// Calls a method and returns the error message, which is empty if the call succeeds. Panics if
/// there is no response.
pub(crate) fn error_message(url: &str, method: &str, params: &Value) -> String {
    let response = send_request(url, method, params, REQUEST_TIMEOUT).unwrap();
    response["error"]["message"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

/// Requests a block from an execution client. `tag` is `latest` or a hexadecimal block number.
pub(crate) fn get_block(url: &str, tag: &str) -> Option<Value> {
    call_with(url, "eth_getBlockByNumber", &json!([tag, false]))
}

/// Returns the unsafe head of the op-node at `url`, or `None` if the call fails.
pub(crate) fn unsafe_head(url: &str) -> Option<Value> {
    let status = call(url, "optimism_syncStatus")?;
    Some(status["unsafe_l2"].clone())
}

/// Parses a number in the form `"0x1f"`.
pub(crate) fn parse_quantity(value: &Value) -> Option<u64> {
    u64::from_str_radix(&value.as_str()?[2..], 16).ok()
}

/// Sends one request and returns the response object, or `None` if no valid response arrives.
pub(crate) fn send_request(
    url: &str,
    method: &str,
    params: &Value,
    timeout: Duration,
) -> Option<Value> {
    let config = ureq::Agent::config_builder()
        .timeout_global(Some(timeout))
        .proxy(None)
        .build();
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let mut response = ureq::Agent::from(config)
        .post(url)
        .content_type("application/json")
        .send(request.to_string())
        .ok()?;
    let body = response.body_mut().read_to_string().ok()?;
    serde_json::from_str(&body).ok()
}
