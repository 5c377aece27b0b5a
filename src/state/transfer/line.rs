//! An entry as a line of JSON, both ways.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::ser::Error as _;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;

use crate::durable::{ReadError, read_file};
use crate::raft::{self, AppendedAt, Index, Log, LogType, Term};
use crate::report::{Newer, check_version};

/// Bytes of the longest payload: bbolt takes no longer value.
const MAX_PAYLOAD_LEN: u64 = (1 << 31) - 2;

/// An entry as a line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Line<'a> {
    /// [`Line::VERSION`]. Lines of the first exports have none.
    #[serde(default = "first_version")]
    format_version: u32,
    /// Position in the log.
    pub index: u64,
    /// Term of the leader that made it.
    pub term: u64,
    /// Number of the type: 0 command, 1 noop, 4 barrier, 5 configuration.
    #[serde(rename = "type")]
    pub kind: u8,
    /// Time at which it was appended; none for the zero time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub appended_at: Option<Time>,
    /// Its data; absent for Go's nil.
    #[serde(borrow, default, skip_serializing_if = "Option::is_none")]
    pub data: Option<Digits<'a>>,
    /// Or the name of the file that holds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_file: Option<String>,
    /// Bytes of that file: a copy can be cut off. Lines of the first exports don't say it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_len: Option<u64>,
    /// Bytes of middleware.
    #[serde(borrow, default, skip_serializing_if = "Option::is_none")]
    pub extensions: Option<Digits<'a>>,
}

/// Bytes in hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Digits<'a>(#[serde(borrow)] Cow<'a, str>);

impl Serialize for Digits<'_> {
    /// As text of which nothing has to be escaped: to look for that takes longer than all else that an export does.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        RawValue::from_string(format!("\"{}\"", self.0))
            .map_err(S::Error::custom)?
            .serialize(serializer)
    }
}

impl Digits<'_> {
    fn of(bytes: &[u8]) -> Digits<'static> {
        Digits(const_hex::encode(bytes).into())
    }

    /// The bytes; `field` has them.
    fn decode(&self, field: &'static str) -> Result<Vec<u8>, LineError> {
        // const-hex ignores a prefix, which no export writes.
        let digits = Some(&*self.0).filter(|text| !text.starts_with("0x"));
        digits
            .and_then(|text| const_hex::decode(text).ok())
            .ok_or(LineError::Digits { field })
    }
}

fn first_version() -> u32 {
    1
}

/// A time, as exact as raft has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Time {
    /// In UTC, as RFC 3339 writes it.
    Utc(jiff::Timestamp),
    /// A time that RFC 3339 can't express: seconds since the year 1, nanoseconds, minutes east of UTC (-1 is UTC itself).
    Exact(i64, u32, i16),
}

impl From<AppendedAt> for Time {
    fn from(at: AppendedAt) -> Time {
        match at.timestamp().filter(|_| at.zone == AppendedAt::ZERO.zone) {
            Some(time) => Time::Utc(time),
            None => Time::Exact(at.seconds, at.nanos, at.zone),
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
                // Before 1970 seconds and nanoseconds are both negative in jiff, never in Go.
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

/// Reasons why a line is not an entry, or not one of this log.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum LineError {
    #[error("the line is not a valid JSON log entry: {}", without_position(cause))]
    Json { cause: serde_json::Error },
    #[error(
        "the entry has no data because it comes from `log --format json`; use the output of `log export` instead"
    )]
    Listing,
    #[error(
        "expected one entry per line, but found a JSON array; convert the array with `jq -c '.[]'`"
    )]
    List,
    #[error(transparent)]
    Newer(#[from] Newer),
    #[error("the field {field} must consist of hexadecimal digits")]
    Digits { field: &'static str },
    #[error("the entry has both data and data_file, but only one of them is allowed")]
    TwiceData,
    #[error("the line is too long (the limit is {most} bytes)")]
    TooLong { most: u64 },
    #[error("the entry has a data_file, but no payload directory was given")]
    NoPayloads,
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
    #[error(
        "index {index} has term {term}, which is lower than the term of the previous entry ({before})"
    )]
    Term {
        index: Index,
        term: Term,
        before: Term,
    },
    #[error(transparent)]
    Decode(#[from] raft::Error),
}

/// Without the position within the line, which is no help.
fn without_position(error: &serde_json::Error) -> String {
    error
        .to_string()
        .split(" at line ")
        .next()
        .unwrap_or_default()
        .to_owned()
}

impl<'a> Line<'a> {
    /// The version of its fields: they are only ever added while it is this.
    pub const VERSION: u32 = 1;

    /// Decodes a line; one of a later version has fields that mean nothing here.
    pub(super) fn decode(text: &'a str) -> Result<Line<'a>, LineError> {
        #[derive(Deserialize)]
        struct Listed {
            #[serde(rename = "type")]
            _kind: String,
            #[serde(rename = "data_len")]
            _data_len: u64,
        }
        let line = serde_json::from_str::<Line<'_>>(text);
        if text.trim_start().starts_with('[') {
            return Err(LineError::List);
        }
        if line.is_err() && serde_json::from_str::<Listed>(text).is_ok() {
            return Err(LineError::Listing);
        }
        if !line
            .as_ref()
            .is_ok_and(|line| line.format_version <= Line::VERSION)
        {
            check_version(text.as_bytes(), Line::VERSION)?;
        }
        line.map_err(|cause| LineError::Json { cause })
    }

    /// The line of an entry. With `payloads`, data goes to a file of that directory.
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
            extensions: log.extensions.as_deref().map(Digits::of),
        };
        match (
            log.data.as_deref(),
            payloads.filter(|_| log.kind == LogType::Command),
        ) {
            (Some(data), Some(directory)) => {
                let name = format!("{}.ssz", log.index);
                File::create_new(directory.join(&name))?.write_all(data)?;
                (line.data_file, line.data_len) = (Some(name), Some(data.len() as u64));
            }
            (data, _) => line.data = data.map(Digits::of),
        }
        Ok(line)
    }

    /// The entry of a line; data in a file is read from the directory `payloads`.
    pub(super) fn entry(self, payloads: Option<&Path>) -> Result<Log<'static>, LineError> {
        let data = match (self.data, self.data_file) {
            (Some(_), Some(_)) => return Err(LineError::TwiceData),
            (data, None) => data.map(|it| it.decode("data")).transpose()?,
            (None, Some(name)) => Some(read_payload(name, self.data_len, payloads)?),
        };
        let extensions = self
            .extensions
            .map(|it| it.decode("extensions"))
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

fn read_payload(
    name: String,
    len: Option<u64>,
    payloads: Option<&Path>,
) -> Result<Vec<u8>, LineError> {
    let directory = payloads.ok_or(LineError::NoPayloads)?;
    if name.is_empty() || name.contains('/') || name == ".." {
        return Err(LineError::OutsidePayloads { name });
    }
    let data = read_file(&directory.join(&name), MAX_PAYLOAD_LEN)
        .map_err(|source| LineError::Payload { source })?;
    let found = data.len() as u64;
    match len.filter(|expected| *expected != found) {
        Some(expected) => Err(LineError::PayloadLen {
            name,
            expected,
            found,
        }),
        None => Ok(data),
    }
}

/// Makes the new directory that payloads are written to.
pub fn payload_directory(path: &Path) -> io::Result<PathBuf> {
    std::fs::create_dir(path)?;
    Ok(path.to_owned())
}
