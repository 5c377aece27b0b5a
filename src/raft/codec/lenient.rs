//! Everything that go-msgpack/v2 2.1 decodes, through rmp-serde: the only file that names it.
//!
//! Structs may be maps (any order, unknown keys, str or bin keys, the last of equal keys counts) or arrays in the
//! order of Go's declaration; bytes may be str, bin, nil or an array of integers; bytes after the value are ignored.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Unexpected, Visitor};
use serde_bytes::ByteBuf;

use super::decode_time;
use crate::raft::error::DecodeError;
use crate::raft::{AppendedAt, Index, Log, LogType, Term};

/// Deeper nesting than this is only found in hostile bytes; the real entries have four levels.
const MAX_DEPTH: usize = 32;

/// A value in whatever form.
#[derive(Debug, Default)]
enum Value<'a> {
    #[default]
    Nil,
    Integer(i128),
    Bytes(&'a [u8]),
    Extension(i8, Vec<u8>),
    List(Vec<Value<'a>>),
    Map(Vec<(Value<'a>, Value<'a>)>),
    /// What no field is.
    Other(Unexpected<'static>),
}

/// raft.Log. (hashicorp/raft log.go)
pub(super) fn decode_log(bytes: &[u8]) -> Result<Log<'_>, DecodeError> {
    let names = ["Index", "Term", "Type", "Data", "Extensions", "AppendedAt"];
    let [index, term, kind, data, extensions, appended_at] = Value::decode(bytes)?.fields(names)?;
    Ok(Log {
        index: Index(index.integer()?),
        term: Term(term.integer()?),
        kind: LogType::from_byte(kind.integer()?),
        appended_at: appended_at.time(bytes)?,
        data: data.bytes()?,
        extensions: extensions.bytes()?,
    })
}

/// raft.Configuration: suffrage, id and address of each raft.Server. (hashicorp/raft configuration.go)
pub(super) fn decode_servers(bytes: &[u8]) -> Result<Vec<(i64, String, String)>, DecodeError> {
    let [servers] = Value::decode(bytes)?.fields(["Servers"])?;
    let server = |server: Value<'_>| {
        let [suffrage, id, address] = server.fields(["Suffrage", "ID", "Address"])?;
        Ok((suffrage.integer()?, id.text()?, address.text()?))
    };
    servers.list()?.into_iter().map(server).collect()
}

/// A list of addresses, or nil.
pub(super) fn decode_peers(bytes: &[u8]) -> Result<Vec<String>, DecodeError> {
    Value::decode(bytes)?
        .list()?
        .into_iter()
        .map(Value::text)
        .collect()
}

impl<'a> Value<'a> {
    fn decode(bytes: &'a [u8]) -> Result<Value<'a>, DecodeError> {
        let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
        deserializer.set_max_depth(MAX_DEPTH);
        Value::deserialize(&mut deserializer).map_err(DecodeError::new)
    }

    /// The fields of a Go struct; one that isn't there is nil. `names` are in Go's order.
    fn fields<const N: usize>(self, names: [&str; N]) -> Result<[Value<'a>; N], DecodeError> {
        let mut fields = std::array::from_fn(|_| Value::Nil);
        match self {
            Value::List(values) => fields
                .iter_mut()
                .zip(values)
                .for_each(|(field, value)| *field = value),
            Value::Map(pairs) => {
                for (name, value) in pairs {
                    let name = name.bytes()?.unwrap_or_default();
                    // It looks at a name's first byte before it asks for the length, and gives up.
                    if name.is_empty() {
                        return Err(DecodeError::new(
                            "a field name is empty, which Raft's msgpack decoder rejects",
                        ));
                    }
                    if let Some(at) = names
                        .iter()
                        .position(|known| known.as_bytes() == name.as_ref())
                    {
                        fields[at] = value;
                    }
                }
            }
            other => {
                return Err(other.unlike(&format!("a map or an array with {}", names.join(", "))));
            }
        }
        Ok(fields)
    }

    fn integer<T: TryFrom<i128> + Default>(&self) -> Result<T, DecodeError> {
        match self {
            Value::Nil => Ok(T::default()),
            Value::Integer(number) => {
                T::try_from(*number).map_err(|_| self.unlike("a smaller number"))
            }
            other => Err(other.unlike("a number")),
        }
    }

    /// Bytes in any form; `None` is nil.
    fn bytes(self) -> Result<Option<Cow<'a, [u8]>>, DecodeError> {
        match self {
            Value::Nil => Ok(None),
            Value::Bytes(bytes) => Ok(Some(Cow::Borrowed(bytes))),
            Value::List(bytes) => Ok(Some(
                bytes.iter().map(Value::integer).collect::<Result<_, _>>()?,
            )),
            other => Err(other.unlike("bytes, a string, nil, or an array of integers below 256")),
        }
    }

    /// Go strings may hold any bytes; ids and addresses that aren't UTF-8 could not be typed or dialled anyway.
    fn text(self) -> Result<String, DecodeError> {
        Ok(String::from_utf8_lossy(&self.bytes()?.unwrap_or_default()).into_owned())
    }

    fn list(self) -> Result<Vec<Value<'a>>, DecodeError> {
        match self {
            Value::Nil => Ok(Vec::new()),
            Value::List(values) => Ok(values),
            other => Err(other.unlike("an array")),
        }
    }

    /// `whole` is what `self` was borrowed from. (go-msgpack v2 msgpack.go DecodeTime)
    fn time(&self, whole: &[u8]) -> Result<AppendedAt, DecodeError> {
        let bytes: &[u8] = match self {
            Value::Nil => return Ok(AppendedAt::ZERO),
            Value::Bytes(bytes) => bytes,
            Value::Extension(-1, bytes) => bytes,
            other => return Err(other.unlike("a time: bytes, a string, nil or extension -1")),
        };
        // Only a fixstr is tried as MarshalBinary: its marker, the byte before it, holds the length.
        let start = (bytes.as_ptr() as usize).wrapping_sub(whole.as_ptr() as usize);
        let marker = start
            .checked_sub(1)
            .and_then(|at| whole.get(at))
            .map(|marker| usize::from(*marker));
        if let Some(time) = decode_time(bytes).filter(|_| marker == Some(0xa0 | bytes.len())) {
            return Ok(time);
        }
        let number = |bytes: &[u8]| {
            bytes
                .iter()
                .fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte))
        };
        let (seconds, nanos) = match bytes.len() {
            4 => (number(bytes), 0),
            8 => (number(bytes) & 0x3_ffff_ffff, number(bytes) >> 34),
            12 => (number(&bytes[4..]), number(&bytes[..4])),
            len => {
                return Err(DecodeError::new(format_args!(
                    "expected a time of 4, 8, 12 or 15 bytes, found {len}"
                )));
            }
        };
        Ok(AppendedAt::from_unix(
            seconds.cast_signed(),
            u32::try_from(nanos).map_err(DecodeError::new)?,
        ))
    }

    fn unlike(&self, expected: &str) -> DecodeError {
        let found = match self {
            Value::Nil => Unexpected::Unit,
            Value::Integer(number) => match u64::try_from(*number) {
                Ok(number) => Unexpected::Unsigned(number),
                Err(_) => Unexpected::Signed(i64::try_from(*number).unwrap_or(i64::MIN)),
            },
            Value::Bytes(bytes) => {
                str::from_utf8(bytes).map_or(Unexpected::Bytes(bytes), Unexpected::Str)
            }
            Value::Extension(..) => Unexpected::Other("an extension"),
            Value::List(_) => Unexpected::Seq,
            Value::Map(_) => Unexpected::Map,
            Value::Other(found) => *found,
        };
        DecodeError::new(serde::de::value::Error::invalid_type(found, &expected))
    }
}

impl<'de> Deserialize<'de> for Value<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value<'de>, D::Error> {
        deserializer.deserialize_any(AnyVisitor)
    }
}

struct AnyVisitor;

impl<'de> Visitor<'de> for AnyVisitor {
    type Value = Value<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Value<'de>, E> {
        Ok(Value::Nil)
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value<'de>, E> {
        Ok(Value::Integer(number.into()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value<'de>, E> {
        Ok(Value::Integer(number.into()))
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value<'de>, E> {
        Ok(Value::Other(Unexpected::Bool(flag)))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value<'de>, E> {
        Ok(Value::Other(Unexpected::Float(number)))
    }

    fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<Value<'de>, E> {
        Ok(Value::Bytes(bytes))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Value<'de>, E> {
        Ok(Value::Bytes(text.as_bytes()))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(
        self,
        deserializer: D,
    ) -> Result<Value<'de>, D::Error> {
        let (tag, bytes) = <(i8, ByteBuf)>::deserialize(deserializer)?;
        Ok(Value::Extension(tag, bytes.into_vec()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value<'de>, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = seq.next_element()? {
            values.push(value);
        }
        Ok(Value::List(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value<'de>, A::Error> {
        let mut pairs = Vec::new();
        while let Some(pair) = map.next_entry()? {
            pairs.push(pair);
        }
        Ok(Value::Map(pairs))
    }
}
