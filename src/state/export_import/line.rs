//! The JSON line format of `log export` and `log import`.

use std::borrow::Cow;
use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::de::value::SeqAccessDeserializer;
use serde::de::{self, SeqAccess, Visitor};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

use crate::durable::{ReadError, read_file};
use crate::raft::{self, AppendedAt, Index, Log, LogType, Term};
use crate::text::{UnsupportedVersion, check_version, format_limit};

/// Maximum length of a payload file, which is the maximum length of a value in bbolt.
const MAX_PAYLOAD_LEN: u64 = (1 << 31) - 2;

/// A log entry in its exported form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Line<'a> {
    /// The format version, which is [`Line::VERSION`]. The earliest exports omit it.
    #[serde(default = "first_version")]
    format_version: u32,
    /// The position of the entry in the log.
    pub index: u64,
    /// The term in which the entry was created.
    pub term: u64,
    /// The entry type: 0 command, 1 noop, 4 barrier, 5 configuration.
    #[serde(rename = "type")]
    pub kind: u8,
    /// The time at which the leader appended the entry. Omitted for Go's zero time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub appended_at: Option<Time>,
    /// The entry's data. Omitted if it is nil in Go or is stored in `data_file`.
    #[serde(borrow, default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Digits<'a>>,
    /// The name of the payload file that holds the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_file: Option<String>,
    /// The length of the payload file, to detect a truncated copy. The earliest exports omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_len: Option<u64>,
    /// The entry's `Extensions` field, which Raft reserves for middleware.
    #[serde(borrow, default, skip_serializing_if = "Option::is_none")]
    pub extensions: Option<Digits<'a>>,
}

/// Bytes in hexadecimal notation, without a `0x` prefix.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Digits<'a>(#[serde(borrow)] Cow<'a, str>);

impl Serialize for Digits<'_> {
    /// Writes the digits as raw JSON. They never need escaping, and scanning them for special
    /// characters would dominate the time of an export.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        RawValue::from_string(format!("\"{}\"", self.0))
            .map_err(S::Error::custom)?
            .serialize(serializer)
    }
}

impl Digits<'_> {
    fn encode(bytes: &[u8]) -> Digits<'static> {
        Digits(const_hex::encode(bytes).into())
    }

    /// Decodes the digits. `field` names the JSON field in the error.
    fn decode(&self, field: &'static str) -> Result<Vec<u8>, LineError> {
        // const-hex would accept a prefix, which no export writes.
        if self.0.starts_with("0x") {
            return Err(LineError::Digits { field });
        }
        const_hex::decode(&*self.0).map_err(|_| LineError::Digits { field })
    }
}

/// Returns the format version of a line that states none.
fn first_version() -> u32 {
    1
}

/// An append time with the full precision that Raft stores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Time {
    /// A time in UTC, written in RFC 3339 format.
    Utc(jiff::Timestamp),
    /// A time that RFC 3339 cannot express: seconds since the year 1, nanoseconds, and minutes east
    /// of UTC (-1 means UTC).
    Exact(i64, u32, i16),
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Time, D::Error> {
        deserializer.deserialize_any(TimeVisitor)
    }
}

/// Decodes a [`Time`] directly. An untagged enum would first buffer a list of any length.
struct TimeVisitor;

impl<'de> Visitor<'de> for TimeVisitor {
    type Value = Time;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an RFC 3339 time, or a list of three numbers")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Time, E> {
        text.parse()
            .map(Time::Utc)
            .map_err(|_| E::custom("appended_at is not an RFC 3339 time"))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Time, A::Error> {
        let (seconds, nanos, zone) = Deserialize::deserialize(SeqAccessDeserializer::new(list))?;
        Ok(Time::Exact(seconds, nanos, zone))
    }
}

impl From<AppendedAt> for Time {
    fn from(appended_at: AppendedAt) -> Time {
        let is_utc = appended_at.zone == AppendedAt::ZERO.zone;
        match appended_at.timestamp() {
            Some(time) if is_utc => Time::Utc(time),
            _ => Time::Exact(appended_at.seconds, appended_at.nanos, appended_at.zone),
        }
    }
}

impl From<Time> for AppendedAt {
    fn from(time: Time) -> AppendedAt {
        match time {
            Time::Exact(seconds, nanos, zone) => AppendedAt {
                seconds,
                nanos,
                zone,
            },
            Time::Utc(time) => {
                // Before 1970, jiff has negative nanoseconds. Go's nanoseconds are never negative.
                let nanos = time.subsec_nanosecond();
                let (seconds, nanos) = if nanos < 0 {
                    (time.as_second() - 1, nanos + 1_000_000_000)
                } else {
                    (time.as_second(), nanos)
                };
                AppendedAt::from_unix(seconds, nanos.unsigned_abs())
            }
        }
    }
}

/// A reason why a line is not a valid entry, or does not fit into the imported log.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LineError {
    #[error(
        "expected one log entry per line, as a JSON object (the parser says: {})",
        without_position(cause)
    )]
    Json { cause: serde_json::Error },
    /// The line comes from `log --format json`, which omits the data.
    #[error(
        "the entry has no data because it comes from `log --format json`; use the output of `log \
         export` instead"
    )]
    Listing,
    /// An element of a JSON array is another array instead of an entry.
    #[error(
        "expected an entry, but found a nested JSON array; convert the input with `jq flatten`"
    )]
    List,
    /// The line has a format version that this release does not know.
    #[error(transparent)]
    Newer(#[from] UnsupportedVersion),
    /// The JSON `field` is not valid hexadecimal.
    #[error("the field {field} must consist of hexadecimal digits")]
    Digits { field: &'static str },
    /// The line has both `data` and `data_file`.
    #[error("the entry has both data and data_file, but only one of them is allowed")]
    TwiceData,
    /// The line is longer than `most` bytes.
    #[error("the line is too long (the limit is {})", format_limit(*most))]
    TooLong { most: u64 },
    /// The line refers to a payload file, but there is no payload directory.
    #[error("the entry has a data_file, but no payload directory was given")]
    NoPayloads,
    /// The `data_file` is not a plain file name.
    #[error("data_file must name a file in the payload directory, but is {name:?}")]
    OutsidePayloads { name: String },
    #[error("cannot read the data_file")]
    Payload { source: ReadError },
    #[error("the payload file {name} has {found} bytes instead of {expected}; copy the file again")]
    PayloadLen {
        name: String,
        expected: u64,
        found: u64,
    },
    #[error("the entry has index 0, but indexes start at 1")]
    IndexZero,
    #[error("index {index} appears twice")]
    Repeated { index: Index },
    #[error("index {missing} is missing before index {index}")]
    Gap { index: Index, missing: u64 },
    /// The term decreases at `index`. `before` is the term of the previous entry.
    #[error(
        "index {index} has term {term}, which is lower than the term of the previous entry \
         ({before})"
    )]
    Term {
        index: Index,
        term: Term,
        before: Term,
    },
    #[error(transparent)]
    Decode(#[from] raft::Error),
    #[error("the JSON array is not closed, so the input is truncated")]
    UnclosedArray,
    #[error("expected a comma or the end of the JSON array")]
    MissingComma,
}

/// Returns the message of `error` without its position, which is relative to the entry and would be
/// misleading.
fn without_position(error: &serde_json::Error) -> String {
    error
        .to_string()
        .split(" at line ")
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// The fields that identify an entry in the output of `log --format json`.
#[derive(Deserialize)]
struct ListedEntry {
    #[serde(rename = "type")]
    _kind: String,
    #[serde(rename = "data_len")]
    _data_len: u64,
}

impl<'a> Line<'a> {
    /// The current format version. Within one version, fields are only ever added.
    pub const VERSION: u32 = 1;

    /// Decodes a line. Input of a newer version or of a similar format gets a specific error.
    pub(super) fn decode(text: &'a str) -> Result<Line<'a>, LineError> {
        if text.trim_start().starts_with('[') {
            return Err(LineError::List);
        }
        match serde_json::from_str::<Line<'_>>(text) {
            Ok(line) => {
                if line.format_version > Line::VERSION {
                    check_version(text.as_bytes(), Line::VERSION)?;
                }
                Ok(line)
            }
            Err(_) if serde_json::from_str::<ListedEntry>(text).is_ok() => Err(LineError::Listing),
            Err(cause) => {
                check_version(text.as_bytes(), Line::VERSION)?;
                Err(LineError::Json { cause })
            }
        }
    }

    /// Converts an entry to a line. If `payloads` is given, the data of a command is written to a
    /// new file in that directory.
    pub fn new(log: &Log<'_>, payloads: Option<&Path>) -> io::Result<Line<'static>> {
        let mut line = Line {
            format_version: Line::VERSION,
            index: log.index.0,
            term: log.term.0,
            kind: log.kind.to_byte(),
            appended_at: (log.appended_at != AppendedAt::ZERO).then(|| log.appended_at.into()),
            data: None,
            data_file: None,
            data_len: None,
            extensions: log.extensions.as_deref().map(Digits::encode),
        };
        match (log.data.as_deref(), payloads) {
            (Some(data), Some(directory)) if log.kind == LogType::Command => {
                let name = format!("{}.ssz", log.index);
                File::create_new(directory.join(&name))?.write_all(data)?;
                line.data_file = Some(name);
                line.data_len = Some(data.len() as u64);
            }
            (data, _) => line.data = data.map(Digits::encode),
        }
        Ok(line)
    }

    /// Converts the line to an entry. A `data_file` is read from the directory `payloads`.
    pub(super) fn into_log(self, payloads: Option<&Path>) -> Result<Log<'static>, LineError> {
        let data = match (self.data, self.data_file) {
            (Some(_), Some(_)) => return Err(LineError::TwiceData),
            (data, None) => data.map(|digits| digits.decode("data")).transpose()?,
            (None, Some(name)) => Some(read_payload(name, self.data_len, payloads)?),
        };
        let extensions = self
            .extensions
            .map(|digits| digits.decode("extensions"))
            .transpose()?;
        Ok(Log {
            index: Index(self.index),
            term: Term(self.term),
            kind: LogType::from_byte(self.kind),
            data: data.map(Cow::Owned),
            extensions: extensions.map(Cow::Owned),
            appended_at: self.appended_at.map_or(AppendedAt::ZERO, Into::into),
        })
    }
}

/// Reads the payload file `name`, which must be directly in the directory `payloads` and have the
/// `expected_len`, if one is given.
fn read_payload(
    name: String,
    expected_len: Option<u64>,
    payloads: Option<&Path>,
) -> Result<Vec<u8>, LineError> {
    let directory = payloads.ok_or(LineError::NoPayloads)?;
    if name.is_empty() || name.contains('/') || name == ".." {
        return Err(LineError::OutsidePayloads { name });
    }
    let data = read_file(&directory.join(&name), MAX_PAYLOAD_LEN)
        .map_err(|source| LineError::Payload { source })?;
    let found = data.len() as u64;
    match expected_len {
        Some(expected) if expected != found => Err(LineError::PayloadLen {
            name,
            expected,
            found,
        }),
        _ => Ok(data),
    }
}

/// Creates the directory for exported payload files, which must not exist yet, and returns its
/// path.
pub(crate) fn create_payload_directory(path: &Path) -> io::Result<PathBuf> {
    std::fs::create_dir(path)?;
    Ok(path.to_owned())
}
