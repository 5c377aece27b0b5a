//! Fixed-size unsigned integers, as they appear in blocks and transactions, with their JSON, RLP
//! and SSZ forms.

use std::fmt;
use std::str::FromStr;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::rlp::Encode;

/// An unsigned integer of `BYTES` bytes, stored in big-endian order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Uint<const BYTES: usize>(pub(crate) [u8; BYTES]);

impl<const BYTES: usize> Uint<BYTES> {
    pub(crate) const ZERO: Uint<BYTES> = Uint([0; BYTES]);

    /// Converts from little-endian bytes, as SSZ stores them.
    pub(super) fn from_le(mut bytes: [u8; BYTES]) -> Uint<BYTES> {
        bytes.reverse();
        Uint(bytes)
    }

    /// Converts to little-endian bytes.
    pub(super) fn to_le(mut self) -> [u8; BYTES] {
        self.0.reverse();
        self.0
    }

    /// Returns the big-endian bytes without leading zeros.
    fn significant_bytes(&self) -> &[u8] {
        let zero_count = self.0.iter().take_while(|byte| **byte == 0).count();
        &self.0[zero_count..]
    }
}

impl From<Uint<8>> for u64 {
    fn from(number: Uint<8>) -> u64 {
        u64::from_be_bytes(number.0)
    }
}

impl From<u64> for Uint<8> {
    fn from(number: u64) -> Uint<8> {
        Uint(number.to_be_bytes())
    }
}

impl<const BYTES: usize> Encode for Uint<BYTES> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.significant_bytes().encode(out);
    }
}

/// Formats a JSON-RPC quantity: `0x` and hexadecimal digits without leading zeros.
impl<const BYTES: usize> fmt::Display for Uint<BYTES> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = const_hex::encode(self.significant_bytes());
        let digits = digits.trim_start_matches('0');
        write!(f, "0x{}", if digits.is_empty() { "0" } else { digits })
    }
}

impl<const BYTES: usize> Serialize for Uint<BYTES> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The error for text that has an invalid digit or overflows the integer.
#[derive(Debug)]
pub(crate) struct ParseUintError;

/// Parses a decimal number, or a hexadecimal one with the prefix `0x`.
impl<const BYTES: usize> FromStr for Uint<BYTES> {
    type Err = ParseUintError;

    fn from_str(text: &str) -> Result<Uint<BYTES>, ParseUintError> {
        let (digits, radix) = match text.strip_prefix("0x").or(text.strip_prefix("0X")) {
            Some(digits) => (digits, 16),
            None => (text, 10),
        };
        let mut number = Uint::ZERO;
        for digit in digits.chars() {
            // Compute `number * radix + digit`, starting at the least significant byte.
            let mut carry = digit.to_digit(radix).ok_or(ParseUintError)?;
            for byte in number.0.iter_mut().rev() {
                let sum = carry + u32::from(*byte) * radix;
                *byte = sum.to_le_bytes()[0];
                carry = sum >> 8;
            }
            if carry > 0 {
                return Err(ParseUintError);
            }
        }
        Ok(number)
    }
}

/// Accepts a JSON string, as execution clients write it, or a JSON number, as hand-written files
/// may have it.
impl<'de, const BYTES: usize> Deserialize<'de> for Uint<BYTES> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Uint<BYTES>, D::Error> {
        struct UintVisitor<const BYTES: usize>;

        impl<const BYTES: usize> Visitor<'_> for UintVisitor<BYTES> {
            type Value = Uint<BYTES>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(
                    f,
                    "a 0x-prefixed hexadecimal number of at most {BYTES} bytes"
                )
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Uint<BYTES>, E> {
                number
                    .to_string()
                    .parse()
                    .map_err(|ParseUintError| E::invalid_value(Unexpected::Unsigned(number), &self))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Uint<BYTES>, E> {
                text.parse()
                    .map_err(|ParseUintError| E::invalid_value(Unexpected::Str(text), &self))
            }
        }

        deserializer.deserialize_any(UintVisitor)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn decimal_and_hex_parse_and_display_as_a_quantity(number in any::<u128>(), shift in 0..128_u32) {
            let number: u128 = number >> shift;
            let mut expected = Uint([0; 32]);
            expected.0[16..].copy_from_slice(&number.to_be_bytes());
            for text in [format!("{number:#x}"), number.to_string(), format!("0X000{number:X}")] {
                prop_assert_eq!(text.parse::<Uint<32>>().ok(), Some(expected), "{}", text);
                prop_assert_eq!(text.parse::<Uint<8>>().ok().map(u64::from), u64::try_from(number).ok(), "{}", text);
            }
            prop_assert_eq!(expected.to_string(), format!("{number:#x}"));
        }
    }

    fn parse(json: &str) -> serde_json::Result<u64> {
        serde_json::from_str::<Uint<8>>(json).map(u64::from)
    }

    #[test]
    fn json_strings_and_numbers_are_accepted() {
        for (json, number) in [
            ("7", 7),
            ("\"0x10\"", 16),
            ("\"10\"", 10),
            ("\"0x\"", 0),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse(json).unwrap(), number, "{json}");
        }
        for json in [
            "-1",
            "1.5",
            "\"0xg\"",
            "\"1f\"",
            "\"0x10000000000000000\"",
            "null",
            "[]",
        ] {
            assert!(parse(json).is_err(), "{json}");
        }
    }
}
