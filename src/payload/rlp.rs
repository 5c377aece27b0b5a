//! Encodes byte strings and lists in RLP, the format in which Ethereum hashes headers, transactions
//! and trie nodes.

use super::Uint;

/// The first byte of an empty string. A single byte below this value encodes as itself.
pub(super) const STRING_PREFIX: u8 = 0x80;
/// The first byte of an empty list.
const LIST_PREFIX: u8 = 0xc0;
/// The greatest length that fits in the first byte.
const MAX_SHORT_LEN: usize = 55;

/// A value that RLP can encode.
pub(crate) trait Encode {
    /// Appends the encoding to `out`.
    fn encode(&self, out: &mut Vec<u8>);
}

impl Encode for u64 {
    fn encode(&self, out: &mut Vec<u8>) {
        Uint::from(*self).encode(out);
    }
}

impl Encode for [u8] {
    #[inline(always)]
    fn encode(&self, out: &mut Vec<u8>) {
        if let [byte @ 0..STRING_PREFIX] = self {
            out.push(*byte);
            return;
        }
        encode_header(STRING_PREFIX, self.len(), out);
        out.extend_from_slice(self);
    }
}

impl Encode for &[u8] {
    fn encode(&self, out: &mut Vec<u8>) {
        (**self).encode(out);
    }
}

impl<const LEN: usize> Encode for [u8; LEN] {
    fn encode(&self, out: &mut Vec<u8>) {
        self[..].encode(out);
    }
}

/// A boolean is encoded as the number 0 or 1.
impl Encode for bool {
    fn encode(&self, out: &mut Vec<u8>) {
        u64::from(*self).encode(out);
    }
}

impl<T: Encode> Encode for Vec<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_items(self.iter().map(|item| item as &dyn Encode), out);
    }
}

/// Appends the encoding of a list of `fields` to `out`.
pub(crate) fn encode_list(fields: &[&dyn Encode], out: &mut Vec<u8>) {
    encode_items(fields.iter().copied(), out);
}

/// Appends a list. The length is known only after the items are encoded, so the header is appended
/// last and then rotated to the front.
fn encode_items<'a>(items: impl Iterator<Item = &'a dyn Encode>, out: &mut Vec<u8>) {
    let start = out.len();
    for item in items {
        item.encode(out);
    }
    let items_len = out.len() - start;
    encode_list_header(items_len, out);
    out[start..].rotate_left(items_len);
}

/// Returns the length of the encoding of `string`.
pub(super) fn encoded_string_len(string: &[u8]) -> usize {
    match string {
        [0..STRING_PREFIX] => 1,
        _ => 1 + length_field_size(string.len()) + string.len(),
    }
}

/// Appends the header of a list whose encoded items have `items_len` bytes.
#[inline]
pub(super) fn encode_list_header(items_len: usize, out: &mut Vec<u8>) {
    encode_header(LIST_PREFIX, items_len, out);
}

/// Appends the header of a string or list. A short length is added to the prefix, and a long one
/// follows it in big-endian order.
#[inline(always)]
fn encode_header(prefix: u8, len: usize, out: &mut Vec<u8>) {
    if len <= MAX_SHORT_LEN {
        out.push(prefix + low_byte(len));
        return;
    }
    let field_size = length_field_size(len);
    out.push(prefix + low_byte(MAX_SHORT_LEN + field_size));
    for byte_index in (0..field_size).rev() {
        out.push(low_byte(len >> (8 * byte_index)));
    }
}

/// Returns the number of bytes after the prefix that hold `len`. A short length needs none.
fn length_field_size(len: usize) -> usize {
    if len <= MAX_SHORT_LEN {
        0
    } else {
        len.ilog2() as usize / 8 + 1
    }
}

fn low_byte(number: usize) -> u8 {
    number.to_le_bytes()[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(value: &dyn Encode) -> String {
        let mut out = Vec::new();
        value.encode(&mut out);
        const_hex::encode(out)
    }

    /// The examples of ethereum.org's page on RLP.
    #[test]
    fn encoding_matches_the_ethereum_examples() {
        assert_eq!(encoded(b"dog"), "83646f67");
        assert_eq!(encoded(&vec![*b"cat", *b"dog"]), "c88363617483646f67");
        assert_eq!(encoded(b""), "80");
        assert_eq!(encoded(&Vec::<u64>::new()), "c0");
        assert_eq!(
            [0, 15, 1024, 0x80].map(|number: u64| encoded(&number)),
            ["80", "0f", "820400", "8180"]
        );
        assert_eq!([false, true].map(|flag| encoded(&flag)), ["80", "01"]);
        assert_eq!(encoded(&[0_u8]), "00");
        let long = b"Lorem ipsum dolor sit amet, consectetur adipisicing elit";
        assert_eq!(encoded(long), format!("b838{}", const_hex::encode(long)));
    }

    #[test]
    fn header_uses_the_shortest_length_field() {
        for (len, header) in [
            (55, "b7"),
            (56, "b838"),
            (255, "b8ff"),
            (256, "b90100"),
            (65_536, "ba010000"),
        ] {
            let string = vec![0x80; len];
            assert!(
                encoded(&&string[..]).starts_with(&format!("{header}80")),
                "{len} bytes"
            );
            assert_eq!(encoded_string_len(&string), header.len() / 2 + len);
        }
    }
}
