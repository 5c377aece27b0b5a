//! The tree of all blocks that any sequencer has built.

use std::collections::{BTreeMap, BTreeSet};

use op_conductor_init::payload::{Envelope, Hash};
use serde_json::{Value, json};

const TEMPLATE: &[u8] = include_bytes!("../vectors/payload/v3-no-txs.ssz");
const TEMPLATE_JSON: &str = include_str!("../vectors/payload/v3-no-txs.block.json");

/// The length of every encoded block.
pub(super) const BLOCK_LEN: usize = TEMPLATE.len();

/// The offset of the block number in an encoded envelope (op-service/eth/ssz.go).
const NUMBER_OFFSET: usize = 32 + 404;
const TIMESTAMP_OFFSET: usize = 32 + 428;

/// Identifies a block. Blocks are ordered by number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Block {
    pub(super) number: u64,
    pub(super) hash: Hash,
}

impl Block {
    /// Returns the block with which `bytes` start.
    pub(super) fn decode(bytes: &[u8]) -> Block {
        let head = Envelope::decode(&bytes[..BLOCK_LEN]).unwrap().head();
        Block {
            number: head.number,
            hash: head.hash,
        }
    }

    /// Returns the block that an object in the program's output describes.
    pub(super) fn from_json(value: &Value) -> Option<Block> {
        Some(Block {
            number: value["number"].as_u64()?,
            hash: serde_json::from_value(value["hash"].clone()).ok()?,
        })
    }
}

/// The blocks of all branches and all chains.
#[derive(Default)]
pub(crate) struct BlockTree {
    envelopes: BTreeMap<Block, Envelope>,
}

impl BlockTree {
    /// Builds the first block of a new chain.
    pub(crate) fn build_root(&mut self, number: u64) -> Block {
        let mut parent = TEMPLATE.to_vec();
        parent[NUMBER_OFFSET..][..8].copy_from_slice(&(number - 1).to_le_bytes());
        self.build_on(parent)
    }

    /// Builds the first block of a chain that was reset, which is lower and later than all others.
    pub(super) fn build_later_root(&mut self) -> Block {
        let lowest = self.envelopes.keys().next().unwrap().number;
        let blocks = self.envelopes.keys();
        let latest = blocks.map(|block| self.timestamp(*block)).max().unwrap();
        let mut parent = TEMPLATE.to_vec();
        parent[NUMBER_OFFSET..][..8].copy_from_slice(&(lowest - 60).to_le_bytes());
        parent[TIMESTAMP_OFFSET..][..8].copy_from_slice(&(latest + 3600).to_le_bytes());
        self.build_on(parent)
    }

    pub(super) fn timestamp(&self, block: Block) -> u64 {
        self.envelopes[&block].head().timestamp
    }

    /// Builds a child of `parent` that differs from its other children.
    pub(crate) fn build_child(&mut self, parent: Block) -> Block {
        self.build_on(self.encode(parent))
    }

    fn build_on(&mut self, mut parent: Vec<u8>) -> Block {
        // The envelope starts with the beacon root, which the child inherits and its hash covers.
        parent[..8].copy_from_slice(&(self.envelopes.len() as u64).to_be_bytes());
        let envelope = Envelope::decode(&parent).unwrap().child().unwrap();
        let block = Block::decode(&envelope.encode());
        self.envelopes.insert(block, envelope);
        block
    }

    /// Returns the SSZ envelope of a block.
    pub(crate) fn encode(&self, block: Block) -> Vec<u8> {
        self.envelopes[&block].encode()
    }

    /// Returns a block as `eth_getBlockByNumber` does.
    pub(super) fn to_json(&self, block: Block) -> Value {
        let head = self.envelopes[&block].head();
        let mut json: Value = serde_json::from_str(TEMPLATE_JSON).unwrap();
        json["number"] = json!(format!("{:#x}", head.number));
        json["timestamp"] = json!(format!("{:#x}", head.timestamp));
        json["hash"] = json!(head.hash);
        json["parentHash"] = json!(head.parent_hash);
        json["parentBeaconBlockRoot"] =
            json!(const_hex::encode_prefixed(&self.encode(block)[..32]));
        json
    }

    /// Returns `block` and its ancestors, highest first.
    pub(super) fn branch(&self, mut block: Block) -> Vec<Block> {
        let mut branch = Vec::new();
        while let Some(envelope) = self.envelopes.get(&block) {
            branch.push(block);
            block = Block {
                number: block.number - 1,
                hash: envelope.head().parent_hash,
            };
        }
        branch
    }

    /// Returns the highest block of `acknowledged_head`'s branch that is among the `seen` blocks and
    /// that `new_head` discards.
    ///
    /// Exemption: a loss counts only if the seen blocks prove it. Below a gap in the branch of
    /// `new_head`, no program can tell an ancestor from a block of another branch, unless that block
    /// is the later one.
    pub(super) fn provable_loss(
        &self,
        acknowledged_head: Block,
        seen: &BTreeSet<Block>,
        new_head: Block,
    ) -> Option<Block> {
        let kept = self.branch(new_head);
        let first_gap = kept.iter().skip(1).find(|block| !seen.contains(block));
        let lowest_known = first_gap.or(kept.last()).unwrap_or(&new_head);
        self.branch(acknowledged_head).into_iter().find(|block| {
            let is_provable = block.number >= lowest_known.number
                || self.timestamp(*block) > self.timestamp(new_head);
            seen.contains(block) && !kept.contains(block) && is_provable
        })
    }
}
