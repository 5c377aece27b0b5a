//! Logs each request with its target, its duration, and the result of each of its calls.
//!
//! A server can repeat a secret anywhere in its response, so no text of a response is logged.

use std::fmt::Display;
use std::time::Instant;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::error::{CallError, JsonError};
use super::jsonrpc::decode_unredacted_error;
use super::responses::SyncStatus;
use crate::text::check_json_size;

#[derive(Deserialize)]
struct TracedCall {
    id: Option<u64>,
    method: String,
}

#[derive(Deserialize)]
struct TracedResponse {
    id: Option<u64>,
    result: Option<Box<RawValue>>,
    error: Option<Box<RawValue>>,
}

/// Logs a request that began at `start`. `response` is the body, or the reason why there is none.
/// That reason and `target` must be free of secrets.
pub(super) fn trace_request(
    target: &dyn Display,
    request: &str,
    start: Instant,
    response: Result<&[u8], String>,
) {
    let duration_ms = start.elapsed().as_millis();
    log::debug!(
        "{target} {duration_ms} ms: {}",
        describe_calls(request, response)
    );
}

fn describe_calls(request: &str, response: Result<&[u8], String>) -> String {
    let calls: Vec<TracedCall> = decode_one_or_many(request.as_bytes());
    let responses: Vec<TracedResponse> = match response {
        Ok(_) if calls.is_empty() => return "ok".to_owned(),
        Ok(body) if check_json_size(body).is_ok() => decode_one_or_many(body),
        Ok(_) => return format!("{} = a large response", list_methods(&calls)),
        Err(reason) => return format!("{} failed: {reason}", list_methods(&calls)),
    };
    let mut descriptions = Vec::new();
    for call in &calls {
        let response = responses.iter().find(|response| response.id == call.id);
        let result = response.map_or_else(|| "invalid response".to_owned(), describe_response);
        descriptions.push(format!("{} = {result}", call.method));
    }
    descriptions.join(", ")
}

fn list_methods(calls: &[TracedCall]) -> String {
    let methods: Vec<&str> = calls.iter().map(|call| call.method.as_str()).collect();
    methods.join(", ")
}

/// Returns the elements of a batch or a single object, or nothing if `json` is neither.
fn decode_one_or_many<T: DeserializeOwned>(json: &[u8]) -> Vec<T> {
    serde_json::from_slice(json)
        .or_else(|_| serde_json::from_slice(json).map(|single| vec![single]))
        .unwrap_or_default()
}

fn describe_response(response: &TracedResponse) -> String {
    let error = response.error.as_deref().map(decode_unredacted_error);
    if let Some(JsonError::Answer { code, message }) = error {
        return format!("error {code} ({:?})", CallError::new(Some(code), &message));
    }
    match response.result.as_deref().map_or("null", RawValue::get) {
        literal @ ("true" | "false" | "null") => literal.to_owned(),
        json => match serde_json::from_str::<SyncStatus>(json) {
            Ok(status) => format!("unsafe head {}", status.unsafe_l2.number),
            Err(_) => "ok".to_owned(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_matched_by_id_and_quote_no_text() {
        let request = r#"[{"id":0,"method":"a"},{"id":1,"method":"b"},{"id":2,"method":"c"},
            {"id":3,"method":"d"}]"#;
        let response = br#"[{"id":2,"error":{"code":-1,"message":"secret"}},
            {"id":1,"result":"secret"},{"id":0,"result":true}]"#;
        assert_eq!(
            describe_calls(request, Ok(response)),
            "a = true, b = ok, c = error -1 (Other), d = invalid response"
        );
    }
}
