//! The hex-prefix encoding of a key fragment in a trie node. (Ethereum yellow paper, appendix C)

/// Set in the first byte if the path belongs to a leaf rather than an extension.
const LEAF_FLAG: u8 = 0x20;
/// Set in the first byte if the number of nibbles is odd. The first nibble then shares that byte.
const ODD_LENGTH_FLAG: u8 = 0x10;

/// A path of at most six nibbles, preceded by its flags.
#[derive(Debug, Clone, Copy)]
pub(super) struct EncodedPath {
    /// The encoding occupies the last `len` bytes.
    buffer: [u8; 8],
    len: usize,
}

impl EncodedPath {
    /// Encodes the last `nibble_count` nibbles of `key` as the path of a leaf.
    pub(super) fn leaf(key: usize, nibble_count: usize) -> EncodedPath {
        EncodedPath::new(key, nibble_count, LEAF_FLAG)
    }

    /// Encodes the last `nibble_count` nibbles of `key` as the path of an extension.
    pub(super) fn extension(key: usize, nibble_count: usize) -> EncodedPath {
        EncodedPath::new(key, nibble_count, 0)
    }

    fn new(key: usize, nibble_count: usize, mut flags: u8) -> EncodedPath {
        if !nibble_count.is_multiple_of(2) {
            flags |= ODD_LENGTH_FLAG;
        }
        let nibbles = key as u64 & ((1 << (4 * nibble_count)) - 1);
        let len = nibble_count / 2 + 1;
        let mut buffer = nibbles.to_be_bytes();
        buffer[8 - len] |= flags;
        EncodedPath { buffer, len }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.buffer[self.buffer.len() - self.len..]
    }
}
