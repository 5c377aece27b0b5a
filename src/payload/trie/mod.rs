//! Roots of the tries that a block's header has of its lists: each item is a leaf, under the RLP of
//! its index.
//!
//! Nearly all of the work is hashing, and several messages are hashed in the time of one. So the
//! nodes of one height are hashed together, those of all tries.

use std::ops::Range;

use super::keccak::{keccak256, keccak256_each};
use super::rlp::{Encode, list_head, string_len};

/// Root of an empty trie: keccak256(rlp("")).
pub(super) const EMPTY_ROOT: [u8; 32] = [
    0x56, 0xe8, 0x1f, 0x17, 0x1b, 0xcc, 0x55, 0xa6, 0xff, 0x83, 0x45, 0xe6, 0x92, 0xc0, 0xf8, 0x6e,
    0x5b, 0x48, 0xe0, 0x1b, 0x99, 0x6c, 0xad, 0xc0, 0x01, 0x62, 0x2f, 0xb5, 0xe3, 0x63, 0xb4, 0x21,
];

/// Bytes of nodes that are hashed at a time: few enough for the processor's cache, and so many that
/// its lanes are seldom empty.
const AT_A_TIME: usize = 1 << 16;

/// Tries that are hashed together.
#[derive(Debug, Default)]
pub(super) struct Tries {
    /// The node of each number, as the one above it has it.
    references: Vec<Reference>,
    /// Nodes whose hash is wanted next: their numbers, and where each ends in `encoded`.
    unhashed: Vec<(usize, usize)>,
    encoded: Vec<u8>,
    /// Nodes that have others below them, by their height.
    inner: Vec<Vec<(usize, Inner)>>,
}

/// The root of a trie: known when all were hashed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Root(Option<usize>);

/// A node's hash, or the node itself if that is shorter, encoded.
#[derive(Debug, Clone, Copy)]
struct Reference {
    bytes: [u8; 33],
    len: u8,
}

/// A node with others below it. None of them has a value: no key is the beginning of another.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are branches")]
enum Inner {
    Branch([Option<usize>; 16]),
    Extension(Path, usize),
}

/// The number of a node, and how many nodes are below it at most.
#[derive(Clone, Copy)]
struct Node {
    number: usize,
    height: usize,
}

impl Tries {
    /// Adds the trie of a list.
    pub(super) fn add(&mut self, items: &[&[u8]]) -> Root {
        let node = match items {
            [] => return Root(None),
            // The RLP of 0 is 0x80.
            [only] => self.leaf(only, Path::new(0x80, 2, LEAF)),
            [first, ..] => {
                // The RLP of 1 to 0x7f is the byte itself.
                let mut children = self.by_digit(items, 1..items.len().min(0x80), 1);
                children[8] = Some(match items.len() {
                    ..=0x80 => self.leaf(first, Path::new(0, 1, LEAF)),
                    // That of others begins with 0x81 and one byte, 0x82 and two, 0x83 and three.
                    len => {
                        let mut longer = [None; 16];
                        longer[0] = Some(self.leaf(first, Path::new(0, 0, LEAF)));
                        for (bytes, range) in [
                            (1, 0x80..0x100),
                            (2, 0x100..0x1_0000),
                            (3, 0x1_0000..0x100_0000),
                        ] {
                            if range.start < len {
                                longer[bytes] = Some(self.items(
                                    items,
                                    range.start..len.min(range.end),
                                    2 * bytes,
                                ));
                            }
                        }
                        self.branch(&longer)
                    }
                });
                self.branch(&children)
            }
        };
        Root(Some(node.number))
    }

    /// Hashes all that were added.
    pub(super) fn hash(&mut self) {
        self.hash_encoded();
        for height in 0..self.inner.len() {
            let mut nodes = std::mem::take(&mut self.inner[height]);
            for (number, node) in nodes.drain(..) {
                self.encode(&node);
                self.encoded(number);
            }
            self.inner[height] = nodes;
            self.hash_encoded();
        }
    }

    /// The root of a trie, after [`Tries::hash`].
    pub(super) fn root(&self, root: Root) -> [u8; 32] {
        let Some(number) = root.0 else {
            return EMPTY_ROOT;
        };
        match self.references[number].bytes() {
            [0xa0, hash @ ..] => hash.try_into().expect("a hash has 32 bytes"),
            // Of the root the hash is wanted, however short it is.
            node => keccak256(node),
        }
    }

    /// The number of nodes.
    pub(super) fn len(&self) -> usize {
        self.references.len()
    }

    /// Forgets them, but keeps the memory.
    pub(super) fn clear(&mut self) {
        self.references.clear();
    }

    /// The node of the items in `range`, whose keys go on with the last `digits` hexadecimal digits
    /// of their index.
    fn items(&mut self, items: &[&[u8]], range: Range<usize>, digits: usize) -> Node {
        let (first, last) = (range.start, range.end - 1);
        if first == last {
            return self.leaf(items[first], Path::new(first, digits, LEAF));
        }
        // Digits after the first in which they differ.
        let after = (first ^ last).ilog2() as usize / 4;
        let children = self.by_digit(items, range, after);
        let branch = self.branch(&children);
        match digits - after - 1 {
            0 => branch,
            common => {
                let path = Path::new(first >> (4 * (after + 1)), common, EXTENSION);
                self.inner(Inner::Extension(path, branch.number), branch.height + 1)
            }
        }
    }

    /// The nodes of the items in `range` by the digit of their index that has `after` others after
    /// it.
    fn by_digit(
        &mut self,
        items: &[&[u8]],
        range: Range<usize>,
        after: usize,
    ) -> [Option<Node>; 16] {
        let mut children = [None; 16];
        let mut start = range.start;
        while start < range.end {
            let digit = start >> (4 * after);
            let end = range.end.min((digit + 1) << (4 * after));
            children[digit % 16] = Some(self.items(items, start..end, after));
            start = end;
        }
        children
    }

    fn branch(&mut self, children: &[Option<Node>; 16]) -> Node {
        let height = children
            .iter()
            .flatten()
            .map(|child| child.height)
            .max()
            .unwrap_or_default();
        self.inner(
            Inner::Branch(children.map(|child| child.map(|child| child.number))),
            height + 1,
        )
    }

    fn inner(&mut self, node: Inner, height: usize) -> Node {
        let number = self.number();
        if self.inner.len() < height {
            self.inner.resize_with(height, Vec::new);
        }
        self.inner[height - 1].push((number, node));
        Node { number, height }
    }

    fn leaf(&mut self, value: &[u8], path: Path) -> Node {
        let number = self.number();
        list_head(
            string_len(path.bytes()) + string_len(value),
            &mut self.encoded,
        );
        path.bytes().encode(&mut self.encoded);
        value.encode(&mut self.encoded);
        self.encoded(number);
        Node { number, height: 0 }
    }

    fn number(&mut self) -> usize {
        self.references.push(Reference {
            bytes: [0; 33],
            len: 0,
        });
        self.references.len() - 1
    }

    fn encode(&mut self, node: &Inner) {
        let (references, out) = (&self.references, &mut self.encoded);
        match node {
            Inner::Branch(children) => {
                let child = |child: &Option<usize>| {
                    child.map_or(&[0x80][..], |number| references[number].bytes())
                };
                list_head(
                    children.iter().map(|it| child(it).len()).sum::<usize>() + 1,
                    out,
                );
                children
                    .iter()
                    .for_each(|it| out.extend_from_slice(child(it)));
                out.push(0x80);
            }
            Inner::Extension(path, child) => {
                let child = references[*child].bytes();
                list_head(string_len(path.bytes()) + child.len(), out);
                path.bytes().encode(out);
                out.extend_from_slice(child);
            }
        }
    }

    /// Takes the node that was encoded last.
    fn encoded(&mut self, number: usize) {
        let start = self.unhashed.last().map_or(0, |(_, end)| *end);
        let node = &self.encoded[start..];
        if node.len() < 32 {
            self.references[number] = Reference::new(node);
            self.encoded.truncate(start);
        } else {
            self.unhashed.push((number, self.encoded.len()));
        }
        if self.encoded.len() > AT_A_TIME {
            self.hash_encoded();
        }
    }

    fn hash_encoded(&mut self) {
        let mut start = 0;
        let nodes = self
            .unhashed
            .iter()
            .map(|(_, end)| &self.encoded[std::mem::replace(&mut start, *end)..*end]);
        keccak256_each(nodes, |at, hash| {
            let reference = &mut self.references[self.unhashed[at].0];
            (reference.bytes[0], reference.len) = (0xa0, 33);
            reference.bytes[1..].copy_from_slice(&hash);
        });
        self.unhashed.clear();
        self.encoded.clear();
    }
}

impl Reference {
    fn new(node: &[u8]) -> Reference {
        let mut bytes = [0; 33];
        bytes[..node.len()].copy_from_slice(node);
        Reference {
            bytes,
            len: node.len().to_le_bytes()[0],
        }
    }

    fn bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }
}

/// Hexadecimal digits of a key, after a half byte that says whether they are odd in number and end
/// the key.
#[derive(Debug, Clone, Copy)]
struct Path {
    /// They are the last `len` of these.
    bytes: [u8; 8],
    len: usize,
}

const EXTENSION: u8 = 0;
const LEAF: u8 = 0x20;

impl Path {
    /// The last `digits` digits of `number`: at most 6.
    fn new(number: usize, digits: usize, kind: u8) -> Path {
        let len = digits / 2 + 1;
        let first = u64::from(kind | if digits.is_multiple_of(2) { 0 } else { 0x10 });
        let digits = number as u64 & ((1 << (4 * digits)) - 1);
        Path {
            bytes: (first << (8 * (len - 1)) | digits).to_be_bytes(),
            len,
        }
    }

    fn bytes(&self) -> &[u8] {
        &self.bytes[self.bytes.len() - self.len..]
    }
}

#[cfg(test)]
mod tests {
    use super::super::rlp::encode_list;
    use super::*;

    /// A node of the keys in `pairs`, each in digits of which the first `depth` are above it, as
    /// the yellow paper has it in appendix D.
    fn node(pairs: &[(Vec<u8>, &[u8])], depth: usize) -> Vec<u8> {
        let (first, last) = (&pairs[0].0[depth..], &pairs[pairs.len() - 1].0[depth..]);
        let mut out = Vec::new();
        if let [(_, value)] = pairs {
            encode_list(&[&&path(first, true)[..], value], &mut out);
            return out;
        }
        let common = first
            .iter()
            .zip(last)
            .take_while(|(first, last)| first == last)
            .count();
        if common > 0 {
            out = [
                string(&path(&first[..common], false)),
                reference(&node(pairs, depth + common)),
            ]
            .concat();
        } else {
            for digit in 0..16 {
                let below: Vec<_> = pairs
                    .iter()
                    .filter(|(key, _)| key[depth] == digit)
                    .cloned()
                    .collect();
                out.extend(if below.is_empty() {
                    vec![0x80]
                } else {
                    reference(&node(&below, depth + 1))
                });
            }
            out.push(0x80);
        }
        let mut head = Vec::new();
        list_head(out.len(), &mut head);
        [head, out].concat()
    }

    fn string(bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        bytes.encode(&mut out);
        out
    }

    fn reference(node: &[u8]) -> Vec<u8> {
        if node.len() < 32 {
            node.to_vec()
        } else {
            string(&keccak256(node))
        }
    }

    fn path(digits: &[u8], is_leaf: bool) -> Vec<u8> {
        let flag = if is_leaf { 2 } else { 0 };
        let digits = if digits.len() % 2 == 1 {
            [&[flag + 1], digits].concat()
        } else {
            [&[flag, 0], digits].concat()
        };
        digits
            .chunks(2)
            .map(|pair| pair[0] << 4 | pair[1])
            .collect()
    }

    fn root(items: &[&[u8]]) -> [u8; 32] {
        let key = |index: usize| {
            let key = (index as u64).to_be_bytes();
            let key = string(&key[key.iter().take_while(|byte| **byte == 0).count()..]);
            key.into_iter()
                .flat_map(|byte| [byte >> 4, byte & 15])
                .collect()
        };
        let mut pairs: Vec<(Vec<u8>, &[u8])> = items
            .iter()
            .enumerate()
            .map(|(index, item)| (key(index), *item))
            .collect();
        pairs.sort();
        if pairs.is_empty() {
            keccak256(&[0x80])
        } else {
            keccak256(&node(&pairs, 0))
        }
    }

    #[test]
    fn roots_are_those_of_a_plain_trie_whatever_is_hashed_beside_them() {
        let counts = (0..=20)
            .chain(120..=140)
            .chain(250..=275)
            .chain([600, 4_095, 4_096, 4_097, 4_113, 65_554]);
        let mut tries = Tries::default();
        for (salt, most) in [0, 1, 40, 300].into_iter().enumerate() {
            let item = |at: usize| vec![at.to_le_bytes()[salt % 2]; at * 7919 % (most + 1)];
            let counts: Vec<usize> = counts
                .clone()
                .filter(|count| most == 1 || *count < 5_000)
                .collect();
            for counts in counts.chunks(7) {
                let lists: Vec<Vec<Vec<u8>>> = counts
                    .iter()
                    .map(|count| (0..*count).map(item).collect())
                    .collect();
                let lists: Vec<Vec<&[u8]>> = lists
                    .iter()
                    .map(|list| list.iter().map(Vec::as_slice).collect())
                    .collect();
                let roots: Vec<Root> = lists.iter().map(|list| tries.add(list)).collect();
                tries.hash();
                for (list, its) in lists.iter().zip(roots) {
                    assert_eq!(
                        tries.root(its),
                        root(list),
                        "{} items of at most {most} bytes",
                        list.len()
                    );
                }
                tries.clear();
            }
        }
    }
}
