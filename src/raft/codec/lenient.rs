//! A decoder for all encodings that go-msgpack/v2 2.1 accepts. This is the only user of rmp-serde.
//!
//! A struct may be an array in the order of its Go declaration, or a map. Map keys may be str or
//! bin and come in any order. Unknown keys are ignored, and the last of several equal keys wins. A
//! byte string may be str, bin, nil or an array of integers. Trailing bytes are ignored.

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Unexpected, Visitor,
};
use serde_bytes::ByteBuf;

use super::decode_time;
use crate::raft::error::DecodeError;
use crate::raft::{AppendedAt, Index, Log, LogType, Term};

/// The maximum nesting depth. Real entries have four levels, so only malicious input exceeds it.
const MAX_DEPTH: usize = 32;
/// The maximum number of values, each of which can be one byte and take 32 in memory. A server has
/// seven, so this is enough for a configuration of 37,000.
const MAX_VALUE_COUNT: usize = 1 << 18;

/// A dynamically typed msgpack value.
#[derive(Debug, Default)]
enum Value<'a> {
    #[default]
    Nil,
    Integer(i128),
    Bytes(&'a [u8]),
    Extension(i8, Vec<u8>),
    List(Vec<Value<'a>>),
    Map(Vec<(Value<'a>, Value<'a>)>),
    /// A boolean or float, which no Raft field accepts.
    Other(Unexpected<'static>),
}

/// The fields of a `raft.Server`, before its suffrage is validated.
pub(super) struct RawServer {
    pub(super) suffrage: i64,
    pub(super) id: String,
    pub(super) address: String,
}

/// Decodes a `raft.Log`. (hashicorp/raft log.go)
pub(super) fn decode_log(bytes: &[u8]) -> Result<Log<'_>, DecodeError> {
    let names = ["Index", "Term", "Type", "Data", "Extensions", "AppendedAt"];
    let [index, term, kind, data, extensions, appended_at] =
        Value::decode(bytes)?.into_fields(names)?;
    Ok(Log {
        index: Index(index.to_integer()?),
        term: Term(term.to_integer()?),
        kind: LogType::from_byte(kind.to_integer()?),
        appended_at: appended_at.to_time(bytes)?,
        data: data.into_bytes()?,
        extensions: extensions.into_bytes()?,
    })
}

/// Decodes the servers of a `raft.Configuration`. (hashicorp/raft configuration.go)
pub(super) fn decode_servers(bytes: &[u8]) -> Result<Vec<RawServer>, DecodeError> {
    let [servers] = Value::decode(bytes)?.into_fields(["Servers"])?;
    servers
        .into_list()?
        .into_iter()
        .map(decode_server)
        .collect()
}

fn decode_server(value: Value<'_>) -> Result<RawServer, DecodeError> {
    let [suffrage, id, address] = value.into_fields(["Suffrage", "ID", "Address"])?;
    Ok(RawServer {
        suffrage: suffrage.to_integer()?,
        id: id.into_string()?,
        address: address.into_string()?,
    })
}

/// Decodes a list of addresses. Nil is decoded as an empty list.
pub(super) fn decode_peers(bytes: &[u8]) -> Result<Vec<String>, DecodeError> {
    Value::decode(bytes)?
        .into_list()?
        .into_iter()
        .map(Value::into_string)
        .collect()
}

impl<'a> Value<'a> {
    fn decode(bytes: &'a [u8]) -> Result<Value<'a>, DecodeError> {
        let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
        deserializer.set_max_depth(MAX_DEPTH);
        let visitor = ValueVisitor {
            value_count: &Cell::new(0),
        };
        visitor
            .deserialize(&mut deserializer)
            .map_err(DecodeError::new)
    }

    /// Returns the fields of a Go struct, with nil for each missing field. `names` must be in the
    /// order of the Go declaration.
    fn into_fields<const N: usize>(self, names: [&str; N]) -> Result<[Value<'a>; N], DecodeError> {
        let mut fields = std::array::from_fn(|_| Value::Nil);
        match self {
            Value::List(values) => {
                for (field, value) in fields.iter_mut().zip(values) {
                    *field = value;
                }
            }
            Value::Map(pairs) => {
                for (name, value) in pairs {
                    let name = name.into_bytes()?.unwrap_or_default();
                    // go-msgpack accesses the first byte of a name before it checks the length, so
                    // it fails on an empty name.
                    if name.is_empty() {
                        return Err(DecodeError::new(
                            "a field name is empty, which Raft's msgpack decoder rejects",
                        ));
                    }
                    if let Some(index) = names
                        .iter()
                        .position(|known| known.as_bytes() == name.as_ref())
                    {
                        fields[index] = value;
                    }
                }
            }
            other => {
                return Err(
                    other.type_error(&format!("a map or an array with {}", names.join(", ")))
                );
            }
        }
        Ok(fields)
    }

    /// Converts the value to an integer type. Nil is converted to zero.
    fn to_integer<T: TryFrom<i128> + Default>(&self) -> Result<T, DecodeError> {
        match self {
            Value::Nil => Ok(T::default()),
            Value::Integer(number) => {
                T::try_from(*number).map_err(|_| self.type_error("a smaller number"))
            }
            other => Err(other.type_error("a number")),
        }
    }

    /// Converts the value to a byte string, or to `None` if it is nil.
    fn into_bytes(self) -> Result<Option<Cow<'a, [u8]>>, DecodeError> {
        match self {
            Value::Nil => Ok(None),
            Value::Bytes(bytes) => Ok(Some(Cow::Borrowed(bytes))),
            Value::List(bytes) => Ok(Some(
                bytes
                    .iter()
                    .map(Value::to_integer)
                    .collect::<Result<_, _>>()?,
            )),
            other => {
                Err(other.type_error("bytes, a string, nil, or an array of integers below 256"))
            }
        }
    }

    /// Converts the value to a string, replacing invalid UTF-8. Go strings may hold arbitrary
    /// bytes, but an id or address that is not UTF-8 could not be typed or dialed anyway.
    fn into_string(self) -> Result<String, DecodeError> {
        Ok(String::from_utf8_lossy(&self.into_bytes()?.unwrap_or_default()).into_owned())
    }

    fn into_list(self) -> Result<Vec<Value<'a>>, DecodeError> {
        match self {
            Value::Nil => Ok(Vec::new()),
            Value::List(values) => Ok(values),
            other => Err(other.type_error("an array")),
        }
    }

    /// Converts the value to a time. `input` is the buffer from which the value was decoded.
    /// (go-msgpack v2 msgpack.go DecodeTime)
    fn to_time(&self, input: &[u8]) -> Result<AppendedAt, DecodeError> {
        let bytes: &[u8] = match self {
            Value::Nil => return Ok(AppendedAt::ZERO),
            Value::Bytes(bytes) => bytes,
            Value::Extension(-1, bytes) => bytes,
            other => return Err(other.type_error("a time: bytes, a string, nil or extension -1")),
        };
        if is_fixstr(bytes, input)
            && let Some(time) = decode_time(bytes)
        {
            return Ok(time);
        }

        // Otherwise the time must be in one of msgpack's three timestamp formats.
        let (seconds, nanos) = match bytes.len() {
            4 => (be_uint(bytes), 0),
            8 => (be_uint(bytes) & 0x3_ffff_ffff, be_uint(bytes) >> 34),
            12 => (be_uint(&bytes[4..]), be_uint(&bytes[..4])),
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

    /// Returns an error which says that this value was found instead of `expected`.
    fn type_error(&self, expected: &str) -> DecodeError {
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

/// Returns whether `bytes` was decoded from a fixstr in `input`. go-msgpack tries Go's
/// `MarshalBinary` format only for a fixstr.
///
/// serde does not expose the marker, so it is read from the byte that precedes `bytes` in `input`.
fn is_fixstr(bytes: &[u8], input: &[u8]) -> bool {
    let start = (bytes.as_ptr() as usize).wrapping_sub(input.as_ptr() as usize);
    let marker = start.checked_sub(1).and_then(|offset| input.get(offset));
    marker.is_some_and(|marker| usize::from(*marker) == 0xa0 | bytes.len())
}

/// Decodes a big-endian unsigned integer of up to 8 bytes.
fn be_uint(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0, |value, byte| value << 8 | u64::from(*byte))
}

/// Builds a [`Value`] from any msgpack type.
#[derive(Clone, Copy)]
struct ValueVisitor<'a> {
    /// The number of values so far, at all depths.
    value_count: &'a Cell<usize>,
}

impl<'de> DeserializeSeed<'de> for ValueVisitor<'_> {
    type Value = Value<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value<'de>, D::Error> {
        self.value_count.set(self.value_count.get() + 1);
        if self.value_count.get() > MAX_VALUE_COUNT {
            return Err(D::Error::custom(format_args!(
                "expected at most {MAX_VALUE_COUNT} values"
            )));
        }
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueVisitor<'_> {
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
        while let Some(value) = seq.next_element_seed(self)? {
            values.push(value);
        }
        Ok(Value::List(values))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value<'de>, A::Error> {
        let mut pairs = Vec::new();
        while let Some(pair) = map.next_entry_seed(self, self)? {
            pairs.push(pair);
        }
        Ok(Value::Map(pairs))
    }
}
