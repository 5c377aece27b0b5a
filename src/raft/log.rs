//! Raft log entries, their field types, and the encodings in which different programs store them.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::error::Error;

/// The position of an entry in the log. The first entry has index 1.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Index(pub u64);

impl Index {
    /// Returns the key of this index in the log store, which is 8 bytes in big-endian order.
    /// (raft-boltdb v2/util.go uint64ToBytes)
    pub const fn to_key(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }

    /// Decodes a key of the log store.
    ///
    /// # Errors
    /// Fails unless the key is 8 bytes long. raft-boltdb panics on a shorter key and truncates a
    /// longer one.
    pub fn from_key(key: &[u8]) -> Result<Index, Error> {
        let bytes = key
            .try_into()
            .map_err(|_| Error::KeyLen { len: key.len() })?;
        Ok(Index(u64::from_be_bytes(bytes)))
    }
}

/// A Raft term. The terms of the entries in a log never decrease.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Term(pub u64);

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The type of an entry. (hashicorp/raft log.go LogType)
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LogType {
    /// A command for the state machine. In op-conductor, it holds an unsafe payload.
    Command,
    /// An empty entry that a new leader appends.
    Noop,
    /// A legacy entry that holds the list of peers after one was added.
    AddPeerDeprecated,
    /// A legacy entry that holds the list of peers after one was removed.
    RemovePeerDeprecated,
    /// An entry that is used to wait until all preceding entries have been applied.
    Barrier,
    /// A new configuration of the cluster.
    Configuration,
    /// A type that is unknown to Raft 1.8.0 and earlier.
    Unknown(u8),
}

impl LogType {
    /// Returns the number that represents this type on disk.
    pub const fn to_byte(self) -> u8 {
        match self {
            LogType::Command => 0,
            LogType::Noop => 1,
            LogType::AddPeerDeprecated => 2,
            LogType::RemovePeerDeprecated => 3,
            LogType::Barrier => 4,
            LogType::Configuration => 5,
            LogType::Unknown(byte) => byte,
        }
    }

    /// Returns the type that `byte` represents on disk.
    pub const fn from_byte(byte: u8) -> LogType {
        match byte {
            0 => LogType::Command,
            1 => LogType::Noop,
            2 => LogType::AddPeerDeprecated,
            3 => LogType::RemovePeerDeprecated,
            4 => LogType::Barrier,
            5 => LogType::Configuration,
            other => LogType::Unknown(other),
        }
    }
}

impl fmt::Display for LogType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            LogType::Command => "Command",
            LogType::Noop => "Noop",
            LogType::AddPeerDeprecated => "AddPeer",
            LogType::RemovePeerDeprecated => "RemovePeer",
            LogType::Barrier => "Barrier",
            LogType::Configuration => "Configuration",
            LogType::Unknown(byte) => return write!(f, "Unknown({byte})"),
        })
    }
}

/// A log entry, named after `raft.Log`.
///
/// In the byte fields, `None` represents Go's nil slice, which is encoded differently from an empty
/// slice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Log<'a> {
    /// The position of the entry in the log.
    pub index: Index,
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The type of the entry.
    pub kind: LogType,
    /// The content, whose format depends on the type.
    pub data: Option<Cow<'a, [u8]>>,
    /// Opaque bytes for middleware. op-conductor does not use them.
    pub extensions: Option<Cow<'a, [u8]>>,
    /// The time at which the leader appended the entry.
    pub appended_at: AppendedAt,
}

impl<'a> Log<'a> {
    /// Creates an entry without extensions and with the zero time, which marks it as not appended
    /// by a leader.
    pub fn new(index: Index, term: Term, kind: LogType, data: Option<Cow<'a, [u8]>>) -> Log<'a> {
        Log {
            index,
            term,
            kind,
            data,
            extensions: None,
            appended_at: AppendedAt::ZERO,
        }
    }
}

/// The time at which an entry was appended, with the fields of Go's `Time.MarshalBinary`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendedAt {
    /// Seconds since 0001-01-01T00:00:00Z.
    pub seconds: i64,
    /// Nanoseconds of the second.
    pub nanos: u32,
    /// The zone offset in minutes east of UTC, or -1 for UTC itself.
    pub zone: i16,
}

impl AppendedAt {
    /// Go's zero time, which is the time of entries that no leader appended.
    pub const ZERO: AppendedAt = AppendedAt {
        seconds: 0,
        nanos: 0,
        zone: -1,
    };
    /// Seconds from the year 1 to 1970.
    const UNIX_EPOCH: i64 = 62_135_596_800;

    /// Creates a UTC time from a Unix timestamp.
    pub const fn from_unix(seconds: i64, nanos: u32) -> AppendedAt {
        AppendedAt {
            seconds: seconds.saturating_add(Self::UNIX_EPOCH),
            nanos,
            zone: -1,
        }
    }

    /// Returns whether this is Go's zero time.
    pub const fn is_zero(&self) -> bool {
        self.seconds == 0 && self.nanos == 0
    }

    /// Converts the time to a timestamp. Returns `None` for the zero time and for times outside the
    /// supported range.
    pub fn timestamp(&self) -> Option<jiff::Timestamp> {
        let seconds = self.seconds.checked_sub(Self::UNIX_EPOCH)?;
        let nanos = i32::try_from(self.nanos).ok()?;
        if self.is_zero() {
            return None;
        }
        jiff::Timestamp::new(seconds, nanos).ok()
    }
}

/// The encoding of a log entry, which indicates the program that wrote it. In the msgpack
/// encodings, go-msgpack sorts the fields by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EntryForm {
    /// The canonical encoding, with times in `MarshalBinary` format. This tool writes it, as do
    /// raft-boltdb v1 and v2 by default.
    Usual,
    /// The encoding of raft-boltdb 2.3.0 and later with `MsgpackUseNewTimeFormat`, which stores
    /// times in go-msgpack's own format.
    NewTime,
    /// The encoding of Raft before 1.3, whose entries have no time.
    WithoutTime,
    /// The encoding of the Go tool (op-conductor-init 0.1.0 to 0.1.2), which starts with the raw
    /// term, index and type.
    GoTool,
    /// An unrecognized encoding.
    Other,
}

/// The map key `AppendedAt` as a msgpack fixstr, whose first byte includes the length.
const APPENDED_AT_KEY: &[u8] = b"\xaaAppendedAt";
/// The length of the term (8 bytes), index (8 bytes) and type (1 byte) with which the Go tool
/// starts an entry.
const GO_TOOL_HEADER_LEN: usize = 17;

impl EntryForm {
    /// Identifies the encoding of an entry that can be decoded but is not canonical.
    pub(crate) fn from_noncanonical(value: &[u8]) -> EntryForm {
        match value.split_first() {
            Some((0x86, rest)) => {
                match rest.strip_prefix(APPENDED_AT_KEY).and_then(<[u8]>::first) {
                    // The time is nil or a string of 4, 8 or 12 bytes. (go-msgpack v2 msgpack.go
                    // encodeTime)
                    Some(0xc0 | 0xa4 | 0xa8 | 0xac) => EntryForm::NewTime,
                    _ => EntryForm::Other,
                }
            }
            Some((0x84 | 0x85, rest)) if rest.starts_with(b"\xa4Data") => EntryForm::WithoutTime,
            _ => EntryForm::Other,
        }
    }

    /// Identifies the encoding of an entry that is stored under `index` and cannot be decoded.
    pub(crate) fn from_undecodable(index: Index, value: &[u8]) -> EntryForm {
        let has_index = value.len() >= GO_TOOL_HEADER_LEN && value[8..16] == index.to_key();
        if has_index && value[16] <= LogType::Configuration.to_byte() {
            EntryForm::GoTool
        } else {
            EntryForm::Other
        }
    }
}

impl fmt::Display for EntryForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            EntryForm::Usual => "in the standard encoding of raft-boltdb v1 and v2",
            EntryForm::NewTime => "in the encoding of raft-boltdb 2.3 with MsgpackUseNewTimeFormat",
            EntryForm::WithoutTime => "in the encoding of Raft before 1.3",
            EntryForm::GoTool => {
                "in the encoding of the Go tool 0.1.0 to 0.1.2, which Raft cannot read"
            }
            EntryForm::Other => "in an unknown encoding",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::codec::{decode_log, encode_log, is_canonical};
    use super::super::log::{AppendedAt, Log, LogType, Term};
    use super::*;

    fn detect_form(value: &[u8]) -> EntryForm {
        match decode_log(value) {
            Ok(_) if is_canonical(value) => EntryForm::Usual,
            Ok(_) => EntryForm::from_noncanonical(value),
            Err(_) => EntryForm::from_undecodable(Index(7), value),
        }
    }

    #[test]
    fn encoding_of_each_known_writer_is_detected() {
        let log = Log {
            appended_at: AppendedAt::from_unix(1_800_000_000, 0),
            ..Log::new(Index(7), Term(2), LogType::Noop, None)
        };
        let mut canonical = Vec::new();
        encode_log(&log, &mut canonical);
        assert_eq!(detect_form(&canonical), EntryForm::Usual);
        let after_time = &canonical[1 + APPENDED_AT_KEY.len() + 16..];
        for time in [&b"\xc0"[..], b"\xa4\x6b\x49\xd2\x00"] {
            assert_eq!(
                detect_form(&[b"\x86", APPENDED_AT_KEY, time, after_time].concat()),
                EntryForm::NewTime
            );
        }
        assert_eq!(
            detect_form(&[b"\x85", after_time].concat()),
            EntryForm::WithoutTime
        );
        let (others, kind) = after_time.split_at(after_time.len() - 6);
        assert_eq!(
            detect_form(&[b"\x85", kind, others].concat()),
            EntryForm::Other,
            "the keys in another order"
        );
        let go_tool = [
            &2_u64.to_be_bytes()[..],
            &7_u64.to_be_bytes(),
            b"\x05configuration",
        ]
        .concat();
        assert_eq!(detect_form(&go_tool), EntryForm::GoTool);
        assert_eq!(
            detect_form(&[&go_tool[..16], b"\x06configuration"].concat()),
            EntryForm::Other,
            "raft has no such type"
        );
        assert_eq!(detect_form(b"junk"), EntryForm::Other);
        assert_eq!(
            detect_form(&[&canonical[..], b"\0"].concat()),
            EntryForm::Other
        );
    }
}
