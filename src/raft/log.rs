//! One entry of the log, and the programs that write it so.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::error::Error;

/// Position of an entry in the log; the first is 1.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Index(pub u64);

impl Index {
    /// The key in the log store: 8 bytes big endian. (raft-boltdb v2/util.go uint64ToBytes)
    pub const fn to_key(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }

    /// The index of a key.
    ///
    /// raft-boltdb panics on a key of less than 8 bytes and cuts a longer one off; both are refused here.
    pub fn from_key(key: &[u8]) -> Result<Index, Error> {
        let bytes = key
            .try_into()
            .map_err(|_| Error::KeyLen { len: key.len() })?;
        Ok(Index(u64::from_be_bytes(bytes)))
    }
}

/// Number of an election period. Terms of a log never go back.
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
    /// Applied to the state machine: in op-conductor, an unsafe payload.
    Command,
    /// Written by a new leader.
    Noop,
    /// Legacy: a list of peers with one more.
    AddPeerDeprecated,
    /// Legacy: a list of peers with one less.
    RemovePeerDeprecated,
    /// Waits until all before it is applied.
    Barrier,
    /// A new configuration of the cluster.
    Configuration,
    /// Nothing that raft up to 1.8.0 knows.
    Unknown(u8),
}

impl LogType {
    /// The number on disk.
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

    /// The type with this number.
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

/// One entry. `None` is Go's nil slice, which has other bytes than an empty one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Log<'a> {
    /// Its index.
    pub index: Index,
    /// The term of the leader that made it.
    pub term: Term,
    /// Its type.
    pub kind: LogType,
    /// Its data.
    pub data: Option<Cow<'a, [u8]>>,
    /// Middleware's own bytes; op-conductor has none.
    pub extensions: Option<Cow<'a, [u8]>>,
    /// Time at which the leader appended it.
    pub appended_at: AppendedAt,
}

impl<'a> Log<'a> {
    /// An entry that no leader appended: it has the zero time, and no extensions.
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

/// A time as Go's `MarshalBinary` has it: seconds since the year 1, nanoseconds, minutes east of UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendedAt {
    /// Seconds since 0001-01-01T00:00:00Z.
    pub seconds: i64,
    /// Nanoseconds of the second.
    pub nanos: u32,
    /// Minutes east of UTC; -1 means UTC itself.
    pub zone: i16,
}

impl AppendedAt {
    /// Go's zero time: what an entry that no leader appended has.
    pub const ZERO: AppendedAt = AppendedAt {
        seconds: 0,
        nanos: 0,
        zone: -1,
    };
    /// Seconds from the year 1 to 1970.
    const UNIX_EPOCH: i64 = 62_135_596_800;

    /// From seconds since 1970, in UTC.
    pub const fn from_unix(seconds: i64, nanos: u32) -> AppendedAt {
        AppendedAt {
            seconds: seconds.saturating_add(Self::UNIX_EPOCH),
            nanos,
            zone: -1,
        }
    }

    /// Whether it is the zero time.
    pub const fn is_zero(&self) -> bool {
        self.seconds == 0 && self.nanos == 0
    }

    /// The same as a timestamp; none for zero and for years that no calendar here has.
    pub fn timestamp(&self) -> Option<jiff::Timestamp> {
        let seconds = self.seconds.checked_sub(Self::UNIX_EPOCH)?;
        let nanos = i32::try_from(self.nanos).ok()?;
        (!self.is_zero())
            .then(|| jiff::Timestamp::new(seconds, nanos).ok())
            .flatten()
    }
}

/// Encoding of an entry, by the programs that write it. The order of fields is that of the keys: go-msgpack sorts them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EntryForm {
    /// raft-boltdb v1 and v2 by their defaults, and this tool: times as `MarshalBinary` has them.
    Usual,
    /// raft-boltdb from 2.3.0 on with `MsgpackUseNewTimeFormat`: go-msgpack's own times.
    NewTime,
    /// raft before 1.3, which had no times.
    WithoutTime,
    /// op-conductor-init 0.1.0 to 0.1.2, the Go tool: term, index and type one after the other.
    GoTool,
    /// Another program.
    Other,
}

/// A key of one letter less than 32 is a fixstr, with its length in the first byte.
const APPENDED_AT: &[u8] = b"\xaaAppendedAt";
/// Bytes of term, index and type.
const GO_TOOL_HEAD: usize = 17;

impl EntryForm {
    /// Of the value of an entry that can be decoded, and doesn't have the very bytes that raft-boltdb writes.
    pub(crate) fn of_unusual(value: &[u8]) -> EntryForm {
        match value.split_first() {
            Some((0x86, rest)) => match rest.strip_prefix(APPENDED_AT).and_then(<[u8]>::first) {
                // Nil, 4, 8 and 12 bytes. (go-msgpack v2 msgpack.go encodeTime)
                Some(0xc0 | 0xa4 | 0xa8 | 0xac) => EntryForm::NewTime,
                _ => EntryForm::Other,
            },
            Some((0x84 | 0x85, rest)) if rest.starts_with(b"\xa4Data") => EntryForm::WithoutTime,
            _ => EntryForm::Other,
        }
    }

    /// Of the value under the key `index`, which can't be decoded.
    pub(crate) fn of_undecodable(index: Index, value: &[u8]) -> EntryForm {
        let has_index = value.len() >= GO_TOOL_HEAD && value[8..16] == index.to_key();
        if has_index && value[16] <= 5 {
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
    use super::super::codec::{decode_log, encode_log, is_written_form};
    use super::super::log::{AppendedAt, Log, LogType, Term};
    use super::*;

    fn form(value: &[u8]) -> EntryForm {
        match decode_log(value) {
            Ok(_) if is_written_form(value) => EntryForm::Usual,
            Ok(_) => EntryForm::of_unusual(value),
            Err(_) => EntryForm::of_undecodable(Index(7), value),
        }
    }

    #[test]
    fn each_writer_has_its_form() {
        let (index, term, kind) = (Index(7), Term(2), LogType::Noop);
        let appended_at = AppendedAt::from_unix(1_800_000_000, 0);
        let log = Log {
            index,
            term,
            kind,
            data: None,
            extensions: None,
            appended_at,
        };
        let mut usual = Vec::new();
        encode_log(&log, &mut usual);
        assert_eq!(form(&usual), EntryForm::Usual);
        let after_time = &usual[1 + APPENDED_AT.len() + 16..];
        for time in [&b"\xc0"[..], b"\xa4\x6b\x49\xd2\x00"] {
            assert_eq!(
                form(&[b"\x86", APPENDED_AT, time, after_time].concat()),
                EntryForm::NewTime
            );
        }
        assert_eq!(
            form(&[b"\x85", after_time].concat()),
            EntryForm::WithoutTime
        );
        let (others, kind) = after_time.split_at(after_time.len() - 6);
        assert_eq!(
            form(&[b"\x85", kind, others].concat()),
            EntryForm::Other,
            "the keys in another order"
        );
        let go_tool = [
            &2_u64.to_be_bytes()[..],
            &7_u64.to_be_bytes(),
            b"\x05configuration",
        ]
        .concat();
        assert_eq!(form(&go_tool), EntryForm::GoTool);
        assert_eq!(
            form(&[&go_tool[..16], b"\x06configuration"].concat()),
            EntryForm::Other,
            "raft has no such type"
        );
        assert_eq!(form(b"junk"), EntryForm::Other);
        assert_eq!(form(&[&usual[..], b"\0"].concat()), EntryForm::Other);
    }
}
