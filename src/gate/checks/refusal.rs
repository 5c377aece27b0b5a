//! Tells a server's refusal from other errors, and recognizes a change of leader in it.

use serde_json::Value;

use crate::gate::{Cause, Error};

/// (JSON-RPC 2.0, section 5.1)
const METHOD_NOT_FOUND: i64 = -32601;

/// The text of Raft's error for a request that reached a follower.
/// (hashicorp/raft api.go `ErrNotLeader`)
pub(super) const NOT_LEADER_ERROR: &str = "node is not the leader";

/// The texts of Raft's errors for a request that met a change of leader.
/// (hashicorp/raft api.go `ErrLeadershipLost`, `ErrLeadershipTransferInProgress`)
const LEADER_CHANGE_ERRORS: [&str; 3] = [
    NOT_LEADER_ERROR,
    "leadership lost",
    "leadership transfer in progress",
];

/// Returns the message with which a server refused a request, or `None` for any other error.
pub(super) fn refusal_message(error: &Error) -> Option<&str> {
    match error {
        Error::Call {
            source: Cause::Refused { message },
            ..
        } => Some(message),
        _ => None,
    }
}

/// Returns the JSON-RPC error code with which a server refused a request.
pub(super) fn refusal_code(error: &Error) -> Option<i64> {
    let error: Value = serde_json::from_str(refusal_message(error)?).ok()?;
    error["code"].as_i64()
}

/// Returns whether a server refused a request because it is not, or is no longer, the leader.
pub(super) fn is_leader_change(error: &Error) -> bool {
    refusal_message(error).is_some_and(|message| {
        LEADER_CHANGE_ERRORS
            .iter()
            .any(|text| message.contains(text))
    })
}

/// Returns whether a server refused a request with JSON-RPC's error "method not found".
pub(super) fn is_unknown_method(error: &Error) -> bool {
    refusal_code(error) == Some(METHOD_NOT_FOUND)
}

/// Returns whether a server refused a request because its method has fewer parameters.
/// (go-ethereum rpc/json.go parseArgumentArray)
pub(super) fn has_surplus_parameter(error: &Error) -> bool {
    refusal_message(error).is_some_and(|message| message.contains("too many arguments"))
}

/// Returns whether a server refused a request because its Raft has shut down.
/// (hashicorp/raft api.go `ErrRaftShutdown`)
pub(super) fn is_raft_shutdown(error: &Error) -> bool {
    refusal_message(error).is_some_and(|message| message.contains("raft is already shutdown"))
}

/// Returns whether a server has answered an HTTP request with an error other than "not found". The
/// path then exists, and does not work.
pub(super) fn is_http_failure(error: &Error) -> bool {
    refusal_message(error).is_some_and(|message| {
        message.contains("HTTP status ") && !message.contains("HTTP status 404")
    })
}

/// Returns whether a stub's HTTP request has shown that the port or the path does not exist. A
/// timeout or a failed DNS lookup does not show that.
pub(super) fn is_not_served(error: &Error) -> bool {
    refusal_message(error).is_some_and(|message| {
        message.contains("connect: connection refused") || message.contains("HTTP status 404")
    })
}

/// Returns whether a server refused a request because it could not connect to another server.
pub(super) fn is_dial_failure(error: &Error) -> bool {
    refusal_message(error).is_some_and(|message| message.contains("dial tcp"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_closed_port_or_a_missing_path_is_not_served() {
        for (message, expected) in [
            (
                "dial tcp 172.18.0.2:7300: connect: connection refused",
                true,
            ),
            ("HTTP status 404 Not Found", true),
            ("HTTP status 500 Internal Server Error", false),
            ("context deadline exceeded", false),
            ("lookup a on 127.0.0.11:53: read: connection refused", false),
        ] {
            let error = Error::Call {
                node: "a".to_owned(),
                call: "stub_readMetrics".to_owned(),
                source: Cause::Refused {
                    message: message.to_owned(),
                },
            };
            assert_eq!(is_not_served(&error), expected, "{message}");
        }
    }
}
