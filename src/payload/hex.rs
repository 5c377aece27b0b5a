//! Byte strings that are displayed and serialized as `0x`-prefixed hexadecimal.

use std::fmt;
use std::ops::Deref;

use const_hex::FromHex;
use serde::{Deserialize, Serialize};

use super::rlp::Encode;

/// A hash of 32 bytes, printed as `0x` and 64 digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Hash(#[serde(with = "const_hex")] pub [u8; 32]);

/// A byte string of any length, printed as `0x` and two digits per byte.
#[derive(Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Bytes(#[serde(serialize_with = "const_hex::serialize")] pub(super) Box<[u8]>);

/// A `Vec<u8>` or byte array that JSON represents in hexadecimal. The `0x` prefix is optional on
/// input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(
    serialize = "T: AsRef<[u8]>",
    deserialize = "T: FromHex<Error: fmt::Display>"
))]
pub(crate) struct Hex<T>(#[serde(with = "const_hex")] pub(crate) T);

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&const_hex::encode_prefixed(self.0))
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&const_hex::encode_prefixed(&self.0))
    }
}

impl fmt::Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Encode for Hash {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }
}

impl<T: AsRef<[u8]>> Encode for Hex<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.as_ref().encode(out);
    }
}
