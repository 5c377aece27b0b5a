//! RLP, the encoding of all that Ethereum hashes: strings of bytes, and lists.

use super::Number;

/// A value that RLP can encode.
pub(crate) trait Encode {
    /// Appends the encoding to `out`.
    fn encode(&self, out: &mut Vec<u8>);
}

impl Encode for u64 {
    fn encode(&self, out: &mut Vec<u8>) {
        Number::from(*self).encode(out);
    }
}

impl Encode for [u8] {
    #[inline(always)]
    fn encode(&self, out: &mut Vec<u8>) {
        if let [byte @ 0..0x80] = self {
            return out.push(*byte);
        }
        head(0x80, self.len(), out);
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

/// A flag is the number 0 or 1.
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

/// Appends the list of `fields` to `out`.
pub(crate) fn encode_list(fields: &[&dyn Encode], out: &mut Vec<u8>) {
    encode_items(fields.iter().copied(), out);
}

fn encode_items<'a>(items: impl Iterator<Item = &'a dyn Encode>, out: &mut Vec<u8>) {
    let start = out.len();
    items.for_each(|item| item.encode(out));
    let len = out.len() - start;
    list_head(len, out);
    out[start..].rotate_left(len);
}

/// The length of a string's encoding.
pub(super) fn string_len(string: &[u8]) -> usize {
    match string {
        [0..0x80] => 1,
        _ => 1 + len_bytes(string.len()) + string.len(),
    }
}

/// Appends what comes before the encoded items of a list, which have `len` bytes.
#[inline]
pub(super) fn list_head(len: usize, out: &mut Vec<u8>) {
    head(0xc0, len, out);
}

#[inline(always)]
fn head(kind: u8, len: usize, out: &mut Vec<u8>) {
    let count = len_bytes(len);
    out.push(kind + low_byte(if count == 0 { len } else { 55 + count }));
    (0..count)
        .rev()
        .for_each(|byte| out.push(low_byte(len >> (8 * byte))));
}

/// Bytes of a length that has no room in the first one.
fn len_bytes(len: usize) -> usize {
    if len < 56 {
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
    fn strings_numbers_and_lists_are_encoded_as_ethereum_does() {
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
    fn a_length_has_as_many_bytes_as_it_needs() {
        for (len, head) in [
            (55, "b7"),
            (56, "b838"),
            (255, "b8ff"),
            (256, "b90100"),
            (65_536, "ba010000"),
        ] {
            let string = vec![0x80; len];
            assert!(
                encoded(&&string[..]).starts_with(&format!("{head}80")),
                "{len} bytes"
            );
            assert_eq!(string_len(&string), head.len() / 2 + len);
        }
    }
}
