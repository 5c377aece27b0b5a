//! Computes the roots of the Merkle Patricia tries that a block header has for its lists.
//!
//! Each item of a list is a leaf whose key is the RLP encoding of its index. The keys are therefore
//! known in advance, and the shape of the trie is derived from the number of items instead of by
//! insertion.
//!
//! Nearly all of the time goes into hashing, and SIMD hashes several nodes at once. So
//! [`TrieBatch`] collects several tries, and hashes all of their nodes of one height together.

mod path;
#[cfg(test)]
mod tests;

use std::ops::Range;

use path::EncodedPath;

use super::keccak::{keccak256, keccak256_each};
use super::rlp::{Encode, STRING_PREFIX, encode_list_header, encoded_string_len};

/// The root of an empty trie, `keccak256(rlp(""))`.
pub(super) const EMPTY_ROOT: [u8; 32] = [
    0x56, 0xe8, 0x1f, 0x17, 0x1b, 0xcc, 0x55, 0xa6, 0xff, 0x83, 0x45, 0xe6, 0x92, 0xc0, 0xf8, 0x6e,
    0x5b, 0x48, 0xe0, 0x1b, 0x99, 0x6c, 0xad, 0xc0, 0x01, 0x62, 0x2f, 0xb5, 0xe3, 0x63, 0xb4, 0x21,
];

/// The number of encoded bytes at which the queued nodes are hashed. They fit in the CPU's cache,
/// and are enough to keep its SIMD lanes busy.
const MAX_QUEUED_LEN: usize = 64 * 1024;
/// The first byte of the RLP encoding of a 32-byte hash.
const HASH_PREFIX: u8 = STRING_PREFIX + 32;
/// The first index whose RLP encoding has more than one byte.
const FIRST_LONG_INDEX: usize = 0x80;

/// The position of a node in [`TrieBatch::references`].
type NodeId = usize;
/// The children of a branch node, by nibble.
type Children = [Option<Subtree>; 16];

/// A set of tries whose nodes are hashed together.
#[derive(Debug, Default)]
pub(super) struct TrieBatch {
    /// For each node, the bytes with which its parent refers to it. They are valid once the node
    /// has been hashed.
    references: Vec<NodeReference>,
    /// The concatenated encodings of the nodes in `queued_nodes`.
    queued_bytes: Vec<u8>,
    /// The nodes that wait to be hashed, each with its range in `queued_bytes`.
    queued_nodes: Vec<(NodeId, Range<usize>)>,
    /// The branch and extension nodes, grouped by height from 1 upwards. They can be encoded only
    /// after their children are hashed.
    inner_nodes: Vec<Vec<(NodeId, InnerNode)>>,
}

/// Identifies a trie in a [`TrieBatch`] by its root node. An empty trie has none.
#[derive(Debug, Clone, Copy)]
pub(super) struct TrieId(Option<NodeId>);

/// A node with children. It has no value, because no key is a prefix of another key.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly all inner nodes are branches"
)]
enum InnerNode {
    Branch([Option<NodeId>; 16]),
    Extension(EncodedPath, NodeId),
}

/// A node that has been added, and its height. A leaf has height 0.
#[derive(Clone, Copy)]
struct Subtree {
    root: NodeId,
    height: usize,
}

impl TrieBatch {
    /// Adds the trie of a list. The items are not borrowed beyond this call.
    pub(super) fn add(&mut self, items: &[&[u8]]) -> TrieId {
        let subtree = match items {
            [] => return TrieId(None),
            // The key of index 0 is 0x80.
            [only] => self.add_leaf(only, EncodedPath::leaf(0x80, 2)),
            _ => {
                // The keys of indexes 1 to 0x7f are single bytes, and start with the nibbles 0 to
                // 7.
                let mut children =
                    self.add_children(items, 1..items.len().min(FIRST_LONG_INDEX), 1);
                children[8] = Some(self.add_keys_starting_with_8(items));
                self.add_branch(&children)
            }
        };
        TrieId(Some(subtree.root))
    }

    /// Hashes all nodes, from the leaves up to the roots.
    pub(super) fn hash_all(&mut self) {
        self.hash_queued_nodes();
        for level in 0..self.inner_nodes.len() {
            let mut nodes = std::mem::take(&mut self.inner_nodes[level]);
            for (id, node) in nodes.drain(..) {
                let start = self.queued_bytes.len();
                self.encode_inner_node(&node);
                self.finish_node(id, start);
            }
            // Put the empty vector back to reuse its memory.
            self.inner_nodes[level] = nodes;
            self.hash_queued_nodes();
        }
    }

    /// Returns the root hash of a trie. Call [`TrieBatch::hash_all`] first.
    pub(super) fn root(&self, trie: TrieId) -> [u8; 32] {
        let Some(root) = trie.0 else {
            return EMPTY_ROOT;
        };
        match self.references[root].as_bytes() {
            [HASH_PREFIX, hash @ ..] => hash.try_into().expect("a hash has 32 bytes"),
            // Unlike other nodes, the root is hashed even if its encoding is short.
            short_node => keccak256(short_node),
        }
    }

    pub(super) fn node_count(&self) -> usize {
        self.references.len()
    }

    /// Removes all hashed tries, and keeps the memory.
    pub(super) fn clear(&mut self) {
        self.references.clear();
    }

    /// Adds the subtree of the keys whose first nibble is 8: that of index 0, and those of the
    /// indexes from 0x80 on.
    fn add_keys_starting_with_8(&mut self, items: &[&[u8]]) -> Subtree {
        if items.len() <= FIRST_LONG_INDEX {
            return self.add_leaf(items[0], EncodedPath::leaf(0, 1));
        }

        // Such a key is 0x80 + N, followed by the N bytes of the index.
        let mut children = [None; 16];
        children[0] = Some(self.add_leaf(items[0], EncodedPath::leaf(0, 0)));
        for (byte_count, indexes) in [
            (1, FIRST_LONG_INDEX..0x100),
            (2, 0x100..0x1_0000),
            (3, 0x1_0000..0x100_0000),
        ] {
            let indexes = indexes.start..indexes.end.min(items.len());
            if !indexes.is_empty() {
                children[byte_count] = Some(self.add_subtree(items, indexes, 2 * byte_count));
            }
        }
        self.add_branch(&children)
    }

    /// Adds the subtree of the items at `indexes`, whose remaining keys are the last `nibble_count`
    /// nibbles of their index.
    fn add_subtree(
        &mut self,
        items: &[&[u8]],
        indexes: Range<usize>,
        nibble_count: usize,
    ) -> Subtree {
        let first = indexes.start;
        let last = indexes.end - 1;
        if first == last {
            return self.add_leaf(items[first], EncodedPath::leaf(first, nibble_count));
        }

        // Branch at the highest nibble in which the indexes differ. Nibble 0 is the lowest.
        let branch_nibble = (first ^ last).ilog2() as usize / 4;
        let children = self.add_children(items, indexes, branch_nibble);
        let branch = self.add_branch(&children);

        // Any nibbles above the branch are the same in all keys, and become an extension.
        let shared_count = nibble_count - branch_nibble - 1;
        if shared_count == 0 {
            return branch;
        }
        let path = EncodedPath::extension(first >> (4 * (branch_nibble + 1)), shared_count);
        self.add_inner_node(InnerNode::Extension(path, branch.root), branch.height + 1)
    }

    /// Groups the items at `indexes` by the nibble `branch_nibble` of their index, and adds a
    /// subtree for each group.
    fn add_children(
        &mut self,
        items: &[&[u8]],
        indexes: Range<usize>,
        branch_nibble: usize,
    ) -> Children {
        let shift = 4 * branch_nibble;
        let mut children = [None; 16];
        let mut start = indexes.start;
        while start < indexes.end {
            let prefix = start >> shift;
            let end = indexes.end.min((prefix + 1) << shift);
            children[prefix % 16] = Some(self.add_subtree(items, start..end, branch_nibble));
            start = end;
        }
        children
    }

    fn add_branch(&mut self, children: &Children) -> Subtree {
        let child_height = children
            .iter()
            .flatten()
            .map(|child| child.height)
            .max()
            .unwrap_or_default();
        let child_ids = children.map(|child| child.map(|subtree| subtree.root));
        self.add_inner_node(InnerNode::Branch(child_ids), child_height + 1)
    }

    /// Records a node that [`TrieBatch::hash_all`] encodes once the lower levels are hashed.
    fn add_inner_node(&mut self, node: InnerNode, height: usize) -> Subtree {
        let root = self.allocate_node();
        if self.inner_nodes.len() < height {
            self.inner_nodes.resize_with(height, Vec::new);
        }
        self.inner_nodes[height - 1].push((root, node));
        Subtree { root, height }
    }

    /// Encodes a leaf at once, as the list of its path and its value.
    fn add_leaf(&mut self, value: &[u8], path: EncodedPath) -> Subtree {
        let root = self.allocate_node();
        let start = self.queued_bytes.len();
        encode_list_header(
            encoded_string_len(path.as_bytes()) + encoded_string_len(value),
            &mut self.queued_bytes,
        );
        path.as_bytes().encode(&mut self.queued_bytes);
        value.encode(&mut self.queued_bytes);
        self.finish_node(root, start);
        Subtree { root, height: 0 }
    }

    fn allocate_node(&mut self) -> NodeId {
        self.references.push(NodeReference::inline(&[]));
        self.references.len() - 1
    }

    /// Appends the encoding of `node` to `queued_bytes`. Its children must already be hashed.
    fn encode_inner_node(&mut self, node: &InnerNode) {
        const EMPTY_STRING: &[u8] = &[STRING_PREFIX];

        let out = &mut self.queued_bytes;
        match node {
            // A branch is a list of 16 children and a value, which is always empty here.
            InnerNode::Branch(children) => {
                let references = children
                    .map(|child| child.map_or(EMPTY_STRING, |id| self.references[id].as_bytes()));
                let children_len: usize = references.iter().map(|bytes| bytes.len()).sum();
                encode_list_header(children_len + EMPTY_STRING.len(), out);
                for reference in references {
                    out.extend_from_slice(reference);
                }
                out.extend_from_slice(EMPTY_STRING);
            }
            InnerNode::Extension(path, child) => {
                let reference = self.references[*child].as_bytes();
                encode_list_header(encoded_string_len(path.as_bytes()) + reference.len(), out);
                path.as_bytes().encode(out);
                out.extend_from_slice(reference);
            }
        }
    }

    /// Handles the node that was just encoded at `start` in `queued_bytes`. A node shorter than a
    /// hash is embedded in its parent, and any other is queued for hashing.
    fn finish_node(&mut self, id: NodeId, start: usize) {
        let encoded = &self.queued_bytes[start..];
        if encoded.len() < 32 {
            self.references[id] = NodeReference::inline(encoded);
            self.queued_bytes.truncate(start);
        } else {
            self.queued_nodes.push((id, start..self.queued_bytes.len()));
        }
        if self.queued_bytes.len() > MAX_QUEUED_LEN {
            self.hash_queued_nodes();
        }
    }

    /// Hashes the queued nodes, stores their references, and empties the queue.
    fn hash_queued_nodes(&mut self) {
        let encodings = self
            .queued_nodes
            .iter()
            .map(|(_, range)| &self.queued_bytes[range.clone()]);
        keccak256_each(encodings, |position, hash| {
            let (id, _) = self.queued_nodes[position];
            self.references[id] = NodeReference::hashed(hash);
        });
        self.queued_nodes.clear();
        self.queued_bytes.clear();
    }
}

/// The RLP bytes with which a parent refers to a node: the node's hash, or the node itself if that
/// is shorter.
#[derive(Debug, Clone, Copy)]
struct NodeReference {
    buffer: [u8; 33],
    len: u8,
}

impl NodeReference {
    /// Embeds an encoded node of fewer than 32 bytes.
    fn inline(encoded: &[u8]) -> NodeReference {
        let mut buffer = [0; 33];
        buffer[..encoded.len()].copy_from_slice(encoded);
        NodeReference {
            buffer,
            len: encoded.len().to_le_bytes()[0],
        }
    }

    fn hashed(hash: [u8; 32]) -> NodeReference {
        let mut buffer = [HASH_PREFIX; 33];
        buffer[1..].copy_from_slice(&hash);
        NodeReference { buffer, len: 33 }
    }

    fn as_bytes(&self) -> &[u8] {
        &self.buffer[..usize::from(self.len)]
    }
}
