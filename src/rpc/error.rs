//! The errors of RPC calls, and what each of them proves about the server.

use std::io::{self, ErrorKind};
use std::time::Duration;

use const_hex::FromHexError;

use super::block_id::BlockId;
use super::rejection::{StartRejection, is_sequencer_rejection};
use super::tls::CERTIFICATE_HINT;
use crate::payload::Hash;
use crate::text::format_limit;

/// A follower's error for a proxied call. (op-conductor/rpc/execution_proxy.go)
const NOT_LEADER_MESSAGE: &str = "refusing to proxy request to non-leader sequencer";
/// The start of the errors of `optimism_outputAtBlock`. (op-node/node/api.go `OutputAtBlock`)
const BLOCK_REF_MESSAGE: &str = "failed to get L2 block ref";
/// The code that JSON-RPC 2.0 reserves for a method that does not exist or is not available.
const METHOD_NOT_FOUND_CODE: i64 = -32601;
/// The HTTP status with which a gateway rejects a request because of its rate limit.
pub(crate) const TOO_MANY_REQUESTS: u16 = 429;
/// The HTTP status of an overloaded gateway. By default, nginx also uses it for its rate limit.
pub(crate) const SERVICE_UNAVAILABLE: u16 = 503;
/// The most characters of foreign text that an error message quotes.
const MAX_MESSAGE_CHARS: usize = 200;

/// The messages of glibc, musl and macOS for a host name that does not exist. The standard library
/// reports all lookup failures with the same error kind. (getaddrinfo(3) EAI_NONAME)
const UNKNOWN_HOST_MESSAGES: [&str; 3] = [
    "Name or service not known",
    "Name does not resolve",
    "nodename nor servname provided, or not known",
];

/// The reason why an endpoint is invalid, or why a call to it failed. All URLs in it are redacted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum RpcError {
    /// The text is not an `http` or `https` URL. It is not quoted, because it may be secret.
    #[error("invalid URL (expected http://host:port or https://host)")]
    Url,
    /// A header is malformed. It is identified by its position, counted from 1, because it may be
    /// secret.
    #[error("header {number}: expected 'Name: value'")]
    Header { number: usize },
    /// The HTTP request failed before a complete response was received. `proxy` is the redacted URL
    /// of the proxy, if one was used.
    #[error("request to {url} failed: {cause}{}", proxy_suffix(proxy.as_deref()))]
    Exchange {
        url: String,
        cause: TransportError,
        proxy: Option<String>,
    },
    /// The environment selects a proxy that cannot be used. Its URL is not quoted, because it may
    /// be secret.
    #[error(
        "request to {url} failed: the proxy environment variable has an unsupported URL (expected \
         http://host:port)"
    )]
    Proxy { url: String },
    /// The port is not valid. It is `...` if it may be part of a password.
    #[error("expected a port from 1 to 65535 in the URL, found {port:?}")]
    Port { port: String },
    /// The server redirects the request. Following the redirect would send the headers to another
    /// server.
    #[error(
        "request to {url} failed: the server redirects to {to}. Redirects are not followed, so \
         pass the final URL"
    )]
    Redirect { url: String, to: String },
    /// The HTTP status is not 200, so the response may come from a gateway. `body` is the message
    /// of the JSON-RPC error in the body, or else the beginning of the body.
    #[error("request to {url} failed: HTTP status {status}: {body}")]
    Status {
        url: String,
        status: u16,
        body: String,
    },
    /// A response with status 200 was received, but it has no usable result. `error` is
    /// [`JsonError::Answer`] if the server returned a JSON-RPC error, and another variant if the
    /// body cannot be decoded.
    #[error("request to {url} failed: {error}")]
    Answer { url: String, error: JsonError },
    /// The server returned the block with this `number` and `hash`, but the request was for
    /// `asked`.
    #[error("request to {url} failed: expected block {asked}, found block {number} {hash}")]
    OtherBlock {
        url: String,
        asked: BlockId,
        number: u64,
        hash: Hash,
    },
}

/// The reason why no complete HTTP response was received.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum TransportError {
    /// The request timed out. The server may have received it.
    #[error("no complete response within {} s", limit.as_secs_f32())]
    Timeout { limit: Duration },
    /// Connecting timed out, so the request was not sent.
    #[error("no connection within {:.1} s", limit.as_secs_f32())]
    NoConnection { limit: Duration },
    /// The response body is too large.
    #[error("the response exceeds the limit of {}", format_limit(*limit))]
    TooLong { limit: u64 },
    /// Name resolution, the connection, TLS or the HTTP protocol failed.
    #[error(transparent)]
    Http(#[from] ureq::Error),
}

/// The reason why a JSON-RPC response or a file does not contain the expected block or result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what the fields are")]
pub enum JsonError {
    /// The text is not JSON.
    #[error("invalid JSON: {0}")]
    Syntax(serde_json::Error),
    /// The file starts like hexadecimal text, but cannot be decoded.
    #[error("invalid hexadecimal data: {0}")]
    Hex(FromHexError),
    /// The JSON has none of the supported shapes.
    #[error(
        "unrecognized JSON. Expected a response of engine_getPayloadV3, engine_getPayloadV4 or \
         eth_getBlockByNumber"
    )]
    Unknown,
    /// The response is a JSON-RPC error. If the error object is malformed, `code` is 0 and
    /// `message` is its JSON text.
    #[error("the node returned error {code}: {message}")]
    Answer { code: i64, message: String },
    /// The result is `null`.
    #[error("the node does not have this block (the result is null)")]
    NoBlock,
    /// The block lists transaction hashes instead of transactions.
    #[error(
        "the block contains only transaction hashes. To get full transactions, call \
         eth_getBlockByNumber with true as the second parameter, or pass --full to `cast block`"
    )]
    HashesOnly,
    /// The named part of the document cannot be decoded.
    #[error("{part}: {cause}")]
    Part {
        part: &'static str,
        cause: serde_json::Error,
    },
    /// The execution payload comes without its parent beacon block root.
    #[error(
        "the field parentBeaconBlockRoot is missing. Copy it from the response of \
         eth_getBlockByHash, or pass that response instead"
    )]
    NoBeaconRoot,
    /// The result of a request for a raw transaction is empty.
    #[error("the node does not have this transaction")]
    NoTransaction,
    /// The input is the output of a `cast --json` command that failed.
    #[error("cast reported an error instead of a block: {message}")]
    CastFailed { message: String },
}

/// The reason why one call of a batch has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallError {
    /// A follower refuses to pass on the result of a proxied call. op-conductor checks for
    /// leadership only after forwarding the call, so this proves that the backend responded.
    NotLeader,
    /// go-ethereum's RPC server, which op-conductor and op-node use, lacks the method.
    UnknownMethod,
    /// Another RPC server, such as kona-node's or a gateway's, lacks the method.
    MethodNotFound,
    /// A gateway does not pass the method on, which says nothing about the program behind it.
    Filtered,
    /// op-node's execution client does not have the requested block.
    BlockNotFound,
    /// The client has the block, but no proof for it. Before Isthmus, op-node needs that proof,
    /// and by default op-reth provides it only for its head. (op-node/node/api.go OutputAtBlock)
    OutputUnavailable,
    Other,
}

impl CallError {
    /// Classifies a JSON-RPC error object.
    pub(super) fn new(code: Option<i64>, message: &str) -> CallError {
        match CallError::from_message(message) {
            CallError::Other if code == Some(METHOD_NOT_FOUND_CODE) => CallError::Filtered,
            error => error,
        }
    }

    pub(super) fn from_message(message: &str) -> CallError {
        if message == NOT_LEADER_MESSAGE {
            CallError::NotLeader
        } else if message.contains("does not exist") {
            CallError::UnknownMethod
        } else if message == "Method not found" {
            CallError::MethodNotFound
        } else if message.starts_with(BLOCK_REF_MESSAGE) && message.ends_with("not found") {
            CallError::BlockNotFound
        } else if message.starts_with("failed to get L2 output at block")
            && message.contains("proof window")
        {
            CallError::OutputUnavailable
        } else if is_filter_message(message) {
            CallError::Filtered
        } else {
            CallError::Other
        }
    }
}

/// Returns whether a message forbids a method. Gateways use various codes for that: proxyd says
/// "rpc method is not whitelisted" with -32601, and with -32001 in older releases.
fn is_filter_message(message: &str) -> bool {
    let message = message.to_ascii_lowercase();
    let refusals = ["whitelist", "allow", "permit", "forbidden", "blocked"];
    message.contains("method") && refusals.iter().any(|word| message.contains(word))
}

impl RpcError {
    /// Returns the message of a JSON-RPC error that came with HTTP status 200.
    pub(crate) fn rpc_error_message(&self) -> Option<&str> {
        match self {
            RpcError::Answer {
                error: JsonError::Answer { message, .. },
                ..
            } => Some(message),
            _ => None,
        }
    }

    /// Returns the text of an error response with any HTTP status. A gateway may have written it,
    /// or may have passed on the server's message with a status of its own.
    pub(crate) fn response_message(&self) -> Option<&str> {
        match self {
            RpcError::Status { body, .. } => Some(body),
            _ => self.rpc_error_message(),
        }
    }

    /// Returns whether the response is a JSON-RPC error with HTTP status 200, or says with any
    /// status that the method does not exist. (go-ethereum rpc/errors.go `methodNotFoundError`)
    pub(crate) fn is_method_rejected(&self) -> bool {
        self.rpc_error_message().is_some()
            || self
                .response_message()
                .is_some_and(|message| message.contains("does not exist/is not available"))
    }

    /// Returns whether a gateway has refused to pass the method on, with any HTTP status.
    pub(crate) fn is_filtered(&self) -> bool {
        let call_error = match self {
            RpcError::Answer {
                error: JsonError::Answer { code, message },
                ..
            } => CallError::new(Some(*code), message),
            RpcError::Status { body, .. } => CallError::new(None, body),
            _ => return false,
        };
        call_error == CallError::Filtered
    }

    /// Returns the reason why op-node has rejected `admin_startSequencer`, if it is a known one.
    pub(crate) fn start_rejection(&self) -> Option<StartRejection> {
        StartRejection::from_message(self.response_message()?)
    }

    /// Returns whether the server's own host, and not a proxy, refused the connection.
    pub(crate) fn is_connection_refused(&self) -> bool {
        self.direct_io_error()
            .is_some_and(|error| error.kind() == ErrorKind::ConnectionRefused)
    }

    /// Returns whether the system's resolver reported that the server's host name does not exist.
    ///
    /// This alone is no proof. glibc reports the error of the last source in nsswitch.conf, so a
    /// source such as `myhostname` hides the failure of a name server.
    pub(crate) fn is_unknown_host(&self) -> bool {
        let Some(error) = self.direct_io_error() else {
            return false;
        };
        let message = error.to_string();
        UNKNOWN_HOST_MESSAGES
            .iter()
            .any(|unknown_host| message.ends_with(unknown_host))
    }

    /// Returns whether TLS has failed, as it does for a certificate that is rejected.
    pub(crate) fn is_tls_failure(&self) -> bool {
        let RpcError::Exchange {
            url,
            cause: TransportError::Http(error),
            ..
        } = self
        else {
            return false;
        };
        url.starts_with("https:") && tls_failure_reason(error).is_some()
    }

    /// Returns the fix, if the failure shows its cause.
    pub(crate) fn hint(&self) -> Option<&'static str> {
        match self {
            _ if self.is_tls_failure() => Some(CERTIFICATE_HINT),
            RpcError::Exchange { proxy: Some(_), .. } | RpcError::Proxy { .. } => {
                Some("to reach this host without the proxy, add it to no_proxy")
            }
            _ => None,
        }
    }

    /// Returns whether a gateway is temporarily overloaded (HTTP status 429 or 503).
    pub(crate) fn is_retryable(&self) -> bool {
        matches!(
            self,
            RpcError::Status {
                status: TOO_MANY_REQUESTS | SERVICE_UNAVAILABLE,
                ..
            }
        )
    }

    /// Returns whether the call certainly has no effect, now or later, because it was never sent
    /// or op-node itself rejected it.
    ///
    /// A gateway can fail after it has forwarded a call, and report that with any status and with a
    /// JSON-RPC error of its own. Only a message that is known to be op-node's therefore counts.
    pub(crate) fn had_no_effect(&self) -> bool {
        match self {
            RpcError::Exchange { cause, .. } => cause.was_never_sent(),
            _ => self.rpc_error_message().is_some_and(is_sequencer_rejection),
        }
    }

    /// Returns the I/O error of a request that did not go through a proxy.
    fn direct_io_error(&self) -> Option<&io::Error> {
        match self {
            RpcError::Exchange {
                cause: TransportError::Http(ureq::Error::Io(error)),
                proxy: None,
                ..
            } => Some(error),
            _ => None,
        }
    }
}

impl TransportError {
    /// Returns whether the failure occurred before a connection existed.
    fn was_never_sent(&self) -> bool {
        match self {
            TransportError::NoConnection { .. }
            | TransportError::Http(ureq::Error::HostNotFound | ureq::Error::ConnectionFailed) => {
                true
            }
            TransportError::Http(ureq::Error::Io(error)) => {
                error.kind() == ErrorKind::ConnectionRefused
            }
            _ => false,
        }
    }
}

/// Returns why TLS has failed, if that is the `error` of a request to an HTTPS URL.
pub(super) fn tls_failure_reason(error: &ureq::Error) -> Option<String> {
    match error {
        ureq::Error::Rustls(cause) => Some(cause.to_string()),
        // rustls reports a failed handshake as an I/O error of this kind.
        ureq::Error::Io(cause) if cause.kind() == ErrorKind::InvalidData => Some(cause.to_string()),
        _ => None,
    }
}

/// Returns the text that names the proxy in an error message, which is empty without a proxy.
pub(super) fn proxy_suffix(proxy: Option<&str>) -> String {
    match proxy {
        Some(proxy) => format!(" (through the proxy {proxy})"),
        None => String::new(),
    }
}

/// Returns the first line of `text`, shortened so that an error message can quote it.
pub(crate) fn truncate_message(text: &str) -> String {
    let first_line = text.lines().next().unwrap_or_default();
    first_line.chars().take(MAX_MESSAGE_CHARS).collect()
}
