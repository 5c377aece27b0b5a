//! Numbers of blocks and transactions, in JSON and in RLP.

use std::fmt;
use std::str::FromStr;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::rlp::Encode;

/// An unsigned integer, its highest byte first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Number<const BYTES: usize>(pub(crate) [u8; BYTES]);

impl<const BYTES: usize> Number<BYTES> {
    pub(crate) const ZERO: Number<BYTES> = Number([0; BYTES]);

    /// From bytes of which the lowest comes first, and to them, as SSZ has them.
    pub(super) fn from_le(mut bytes: [u8; BYTES]) -> Number<BYTES> {
        bytes.reverse();
        Number(bytes)
    }

    pub(super) fn to_le(self) -> [u8; BYTES] {
        Number::from_le(self.0).0
    }

    fn without_zeros(&self) -> &[u8] {
        &self.0[self.0.iter().take_while(|byte| **byte == 0).count()..]
    }
}

impl From<Number<8>> for u64 {
    fn from(number: Number<8>) -> u64 {
        u64::from_be_bytes(number.0)
    }
}

impl From<u64> for Number<8> {
    fn from(number: u64) -> Number<8> {
        Number(number.to_be_bytes())
    }
}

impl<const BYTES: usize> Encode for Number<BYTES> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.without_zeros().encode(out);
    }
}

/// As JSON-RPC has quantities: `0x` and hexadecimal digits, the first of them not 0.
impl<const BYTES: usize> fmt::Display for Number<BYTES> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = const_hex::encode(self.without_zeros());
        let digits = digits.trim_start_matches('0');
        write!(f, "0x{}", if digits.is_empty() { "0" } else { digits })
    }
}

impl<const BYTES: usize> Serialize for Number<BYTES> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Not digits, or too many.
#[derive(Debug)]
pub(crate) struct NotANumber;

/// Hexadecimal digits after `0x`, or decimal ones.
impl<const BYTES: usize> FromStr for Number<BYTES> {
    type Err = NotANumber;

    fn from_str(text: &str) -> Result<Number<BYTES>, NotANumber> {
        let (digits, radix) = match text.strip_prefix("0x").or(text.strip_prefix("0X")) {
            Some(digits) => (digits, 16),
            None => (text, 10),
        };
        let mut number = Number::ZERO;
        for digit in digits.chars() {
            let mut carry = digit.to_digit(radix).ok_or(NotANumber)?;
            for byte in number.0.iter_mut().rev() {
                let [low, rest @ ..] = (carry + u32::from(*byte) * radix).to_le_bytes();
                (*byte, carry) = (low, u32::from(rest[0]));
            }
            if carry > 0 {
                return Err(NotANumber);
            }
        }
        Ok(number)
    }
}

/// A number or text. Clients print quantities as text; files that people write have either.
impl<'de, const BYTES: usize> Deserialize<'de> for Number<BYTES> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Number<BYTES>, D::Error> {
        struct NumberVisitor<const BYTES: usize>;

        impl<const BYTES: usize> Visitor<'_> for NumberVisitor<BYTES> {
            type Value = Number<BYTES>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(
                    f,
                    "a 0x-prefixed hexadecimal number of at most {BYTES} bytes"
                )
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Number<BYTES>, E> {
                number
                    .to_string()
                    .parse()
                    .map_err(|NotANumber| E::invalid_value(Unexpected::Unsigned(number), &self))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Number<BYTES>, E> {
                text.parse()
                    .map_err(|NotANumber| E::invalid_value(Unexpected::Str(text), &self))
            }
        }

        deserializer.deserialize_any(NumberVisitor)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn numbers_are_read_in_both_forms_and_printed_as_quantities(number in any::<u128>(), shift in 0..128_u32) {
            let number: u128 = number >> shift;
            let mut expected = Number([0; 32]);
            expected.0[16..].copy_from_slice(&number.to_be_bytes());
            for text in [format!("{number:#x}"), number.to_string(), format!("0X000{number:X}")] {
                prop_assert_eq!(text.parse::<Number<32>>().ok(), Some(expected), "{}", text);
                prop_assert_eq!(text.parse::<Number<8>>().ok().map(u64::from), u64::try_from(number).ok(), "{}", text);
            }
            prop_assert_eq!(expected.to_string(), format!("{number:#x}"));
        }
    }

    #[test]
    fn json_has_numbers_as_text_or_as_they_are() {
        let parse = |json: &str| serde_json::from_str::<Number<8>>(json).map(u64::from);
        let all = u64::MAX;
        for (json, number) in [
            ("7", 7),
            ("\"0x10\"", 16),
            ("\"10\"", 10),
            ("\"0x\"", 0),
            ("18446744073709551615", all),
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
