//! Reasons why raft's bytes could not be read.

/// A long quotation in a decoder's message is cut after this number of characters.
const MAX_MESSAGE_CHARS: usize = 200;

/// Problems with a key, an entry or a stable value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Error {
    #[error("the key has {len} bytes instead of 8")]
    KeyLen { len: usize },
    #[error("cannot decode the Raft log entry: {0}")]
    Log(DecodeError),
    #[error("cannot decode the Raft configuration: {0}")]
    Configuration(DecodeError),
    #[error("cannot decode meta.json: {0}")]
    SnapshotMeta(DecodeError),
    #[error("meta.json has the unsupported version {version} (expected 0 or 1)")]
    SnapshotVersion { version: i64 },
    #[error("the value of {key} has {len} bytes instead of 8")]
    StableLen { key: &'static str, len: usize },
}

/// Reason why a decoder could not read some bytes, in its own words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DecodeError {
    message: Box<str>,
}

impl DecodeError {
    /// serde quotes what it finds where it doesn't belong, which may be megabytes.
    #[expect(clippy::needless_pass_by_value, reason = "for map_err")]
    pub(super) fn new(error: impl ToString) -> DecodeError {
        let mut message = error.to_string();
        if let Some((at, _)) = message.char_indices().nth(MAX_MESSAGE_CHARS) {
            message.truncate(at);
            message.push_str("...");
        }
        DecodeError {
            message: message.into(),
        }
    }
}
