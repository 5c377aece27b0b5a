//! The bytes and the hashes of the simulated blocks.
//!
//! Hashing is slow, so a block normally has the placeholder [`Block::hash`]. A watcher checks the
//! hash of the latest block, so its world must call [`World::use_real_hashes`].

use std::cell::RefCell;
use std::collections::BTreeMap;

use op_conductor_init::payload::{Envelope, EnvelopeError};

use super::MAX_REQUEST_LEN;
use super::chain::Block;
use super::world::World;
use crate::common::state::V3_PAYLOAD;

// The positions of fields in an SSZ envelope. The payload follows the parent beacon block root.
const PARENT_HASH: usize = 32;
const STATE_ROOT: usize = PARENT_HASH + 52;
const BLOCK_NUMBER: usize = PARENT_HASH + 404;
const TIMESTAMP: usize = PARENT_HASH + 428;
const BLOCK_HASH: usize = PARENT_HASH + 472;
const WITHDRAWALS_OFFSET: usize = PARENT_HASH + 508;

/// The hashes that match the content of their blocks.
#[derive(Debug, Clone, Default)]
pub(super) struct RealHashes {
    /// The number of the first block whose hash is computed.
    pub(super) first_number: Option<u64>,
    /// The hashes that have been computed. They depend on the time of the genesis block.
    pub(super) by_block: RefCell<BTreeMap<Block, String>>,
}

impl World {
    /// Gives the unsafe head of the first cluster, and all later blocks, the hash of their content.
    pub(crate) fn use_real_hashes(&mut self) {
        self.real_hashes.first_number = self.clusters[0].unsafe_head.map(|head| head.number);
    }

    /// Returns the hash of a block, as responses and files show it.
    pub(super) fn block_hash(&self, block: Block) -> String {
        if let Some(hash) = self.real_hashes.by_block.borrow().get(&block) {
            return hash.clone();
        }
        let first_number = self.real_hashes.first_number;
        if first_number.is_none_or(|first| block.number < first) {
            return block.hash();
        }

        let envelope = Envelope::decode(&self.encode_content(block)).unwrap();
        let Err(EnvelopeError::Hash { computed, .. }) = envelope.check_hash() else {
            panic!("the hash of block {block} cannot be computed");
        };
        let hash = const_hex::encode_prefixed(computed.0);
        let mut by_block = self.real_hashes.by_block.borrow_mut();
        by_block.insert(block, hash.clone());
        hash
    }

    /// Returns the block that has `hash` as its real hash or as its placeholder.
    pub(super) fn block_with_hash(&self, hash: &str) -> Option<Block> {
        let by_block = self.real_hashes.by_block.borrow();
        match by_block.iter().find(|(_, real_hash)| *real_hash == hash) {
            Some((&block, _)) => Some(block),
            None => self.blocks.find(hash),
        }
    }

    /// Returns the SSZ envelope of a block.
    pub(crate) fn encode_envelope(&self, block: Block) -> Vec<u8> {
        let mut bytes = self.encode_content(block);
        write_hash(&mut bytes, BLOCK_HASH, &self.block_hash(block));
        bytes
    }

    /// Returns whether op-node refuses the request for a block, in which each byte takes two.
    pub(super) fn is_too_large_to_post(&self, block: Block) -> bool {
        let padding_len = self.padding_lens.get(&block.number);
        padding_len.is_some_and(|len| 2 * (V3_PAYLOAD.len() + len) > MAX_REQUEST_LEN)
    }

    /// Returns the envelope of a block, in which the block's own hash is not set yet.
    fn encode_content(&self, block: Block) -> Vec<u8> {
        let parent = self.blocks.ancestor(block, block.number - 1).unwrap();
        let timestamp = self.unix_time(block.number * self.block_time_ms);
        let mut bytes = V3_PAYLOAD.to_vec();
        write_hash(&mut bytes, PARENT_HASH, &self.block_hash(parent));
        // Two children of one block must differ in their content.
        write_hash(&mut bytes, STATE_ROOT, &block.hash());
        bytes[BLOCK_NUMBER..][..8].copy_from_slice(&block.number.to_le_bytes());
        bytes[TIMESTAMP..][..8].copy_from_slice(&timestamp.to_le_bytes());
        // There are no withdrawals, so the last transaction ends where the envelope does.
        let padding_len = self.padding_lens.get(&block.number).unwrap_or(&0);
        bytes.resize(bytes.len() + padding_len, 0);
        let payload_len = u32::try_from(bytes.len() - PARENT_HASH).unwrap();
        bytes[WITHDRAWALS_OFFSET..][..4].copy_from_slice(&payload_len.to_le_bytes());
        bytes
    }
}

fn write_hash(envelope: &mut [u8], offset: usize, hash: &str) {
    const_hex::decode_to_slice(hash, &mut envelope[offset..][..32]).unwrap();
}
