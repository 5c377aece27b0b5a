//! Errors from decoding Raft's stored data.

/// The number of characters after which a decoder's message is truncated.
const MAX_MESSAGE_CHARS: usize = 200;

/// Reasons why a log key, a log entry, a stable value or snapshot metadata cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum Error {
    /// A log key does not have 8 bytes.
    #[error("the key has {len} bytes instead of 8")]
    KeyLen { len: usize },
    /// A log entry cannot be decoded.
    #[error("cannot decode the Raft log entry: {0}")]
    Log(DecodeError),
    #[error("cannot decode the Raft configuration: {0}")]
    Configuration(DecodeError),
    #[error("cannot decode meta.json: {0}")]
    SnapshotMeta(DecodeError),
    #[error("meta.json has the unsupported version {version} (expected 0 or 1)")]
    SnapshotVersion { version: i64 },
    /// A number in the stable store does not have 8 bytes.
    #[error("the value of {key} has {len} bytes instead of 8")]
    StableLen { key: &'static str, len: usize },
}

/// The error message of an underlying msgpack or JSON decoder.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DecodeError {
    message: Box<str>,
}

impl DecodeError {
    /// Wraps the message of `error`. The message is truncated, because serde quotes the unexpected
    /// value, which can be megabytes long.
    #[expect(clippy::needless_pass_by_value, reason = "for map_err")]
    pub(super) fn new(error: impl ToString) -> DecodeError {
        let mut message = error.to_string();
        if let Some((offset, _)) = message.char_indices().nth(MAX_MESSAGE_CHARS) {
            message.truncate(offset);
            message.push_str("...");
        }
        DecodeError {
            message: message.into(),
        }
    }
}
