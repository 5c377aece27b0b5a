//! Recomputes block hashes from the content of the blocks, several blocks at a time.

use super::block::{Block, Header, Withdrawal};
use super::keccak::keccak256_each;
use super::rlp::{Encode, encode_list};
use super::trie::{EMPTY_ROOT, TrieBatch, TrieId};
use super::{EnvelopeError, Hash, HashMatch};

/// The root of an empty list of withdrawals. (go-ethereum core/types/hashes.go
/// EmptyWithdrawalsHash)
pub(super) const EMPTY_WITHDRAWALS_ROOT: Hash = Hash(EMPTY_ROOT);
/// The hash of an empty list of uncles, `keccak256(rlp([]))`. No block has uncles since the merge.
const EMPTY_UNCLES_HASH: [u8; 32] = [
    0x1d, 0xcc, 0x4d, 0xe8, 0xde, 0xc7, 0x5d, 0x7a, 0xab, 0x85, 0xb5, 0x67, 0xb6, 0xcc, 0xd4, 0x1a,
    0xd3, 0x12, 0x45, 0x1b, 0x94, 0x8a, 0x74, 0x13, 0xf0, 0xa1, 0x42, 0xfd, 0x40, 0xd4, 0x93, 0x47,
];
/// The hash of an empty list of requests, `sha256("")`. An Isthmus block has no requests.
/// (EIP-7685)
const EMPTY_REQUESTS_HASH: [u8; 32] = [
    0xe3, 0xb0, 0xc4, 0x42, 0x98, 0xfc, 0x1c, 0x14, 0x9a, 0xfb, 0xf4, 0xc8, 0x99, 0x6f, 0xb9, 0x24,
    0x27, 0xae, 0x41, 0xe4, 0x64, 0x9b, 0x93, 0x4c, 0xa4, 0x95, 0x99, 0x1b, 0x78, 0x52, 0xb8, 0x55,
];

/// The number of trie nodes at which a batch is full.
///
/// The upper levels of a trie have few nodes, so it takes several blocks to fill the CPU's SIMD
/// lanes.
const MAX_BATCH_NODES: usize = 1024;
/// The number of trie nodes that take about as long to hash as one header.
const NODES_PER_HEADER: usize = 16;
/// An upper estimate of the length of an encoded header, for preallocation.
const TYPICAL_HEADER_LEN: usize = 640;

/// Recomputes the hashes of a batch of blocks, and compares them with the stored hashes.
///
/// The caller identifies each block with a value of type `T`.
#[derive(Debug)]
pub(crate) struct BlockHasher<T> {
    blocks: Vec<PendingBlock<T>>,
    tries: TrieBatch,
}

/// A block whose tries have been added to the batch, but not yet hashed.
#[derive(Debug)]
struct PendingBlock<T> {
    id: T,
    header: Header,
    transactions: TrieId,
    withdrawals: TrieId,
}

/// Selects how a header without a withdrawals root is hashed.
#[derive(Clone, Copy)]
enum ForkRules {
    /// As op-node does: the header is from before Isthmus.
    AsStored,
    /// As an Isthmus header whose withdrawals root is empty, and was therefore not stored.
    AssumeIsthmus,
}

impl<T> Default for BlockHasher<T> {
    fn default() -> BlockHasher<T> {
        BlockHasher {
            blocks: Vec::new(),
            tries: TrieBatch::default(),
        }
    }
}

impl<T: Copy> BlockHasher<T> {
    /// Decodes an envelope, and adds its block to the batch. Returns the results that are ready, in
    /// the order of the calls. [`BlockHasher::finish_batch`] returns the remaining ones.
    pub(crate) fn push(
        &mut self,
        id: T,
        bytes: &[u8],
    ) -> Vec<(T, Result<HashMatch, EnvelopeError>)> {
        match Block::decode(bytes) {
            Ok(block) => self.add(id, block),
            Err(error) => {
                let mut results = self.finish_batch();
                results.push((id, Err(error)));
                return results;
            }
        }
        if self.is_full() {
            self.finish_batch()
        } else {
            Vec::new()
        }
    }

    /// Adds a block to the batch. Its transactions are not borrowed beyond this call.
    fn add(&mut self, id: T, block: Block<'_>) {
        let transactions = self.tries.add(&block.transactions);
        let withdrawals = add_withdrawals_trie(&mut self.tries, &block.withdrawals);
        self.blocks.push(PendingBlock {
            id,
            header: block.header,
            transactions,
            withdrawals,
        });
    }

    /// Returns whether the batch is large enough for an efficient [`BlockHasher::finish_batch`].
    fn is_full(&self) -> bool {
        self.tries.node_count() + NODES_PER_HEADER * self.blocks.len() > MAX_BATCH_NODES
    }

    /// Checks the hash of each block in the batch, and empties the batch. The results are in the
    /// order of the blocks.
    pub(crate) fn finish_batch(&mut self) -> Vec<(T, Result<HashMatch, EnvelopeError>)> {
        self.tries.hash_all();
        let blocks: Vec<&PendingBlock<T>> = self.blocks.iter().collect();
        let hashes = self.hash_headers(&blocks, ForkRules::AsStored);

        // A mismatch may be an Isthmus block that Go stored as V3, so hash those blocks again.
        let mismatched: Vec<&PendingBlock<T>> = self
            .blocks
            .iter()
            .zip(&hashes)
            .filter(|(block, hash)| block.header.hash != **hash)
            .map(|(block, _)| block)
            .collect();
        let mut isthmus_hashes = self
            .hash_headers(&mismatched, ForkRules::AssumeIsthmus)
            .into_iter();

        let mut results = Vec::with_capacity(self.blocks.len());
        for (block, computed) in self.blocks.drain(..).zip(hashes) {
            let claimed = block.header.hash;
            let result = if computed == claimed {
                Ok(HashMatch::ForAll)
            } else if isthmus_hashes.next() == Some(claimed) {
                Ok(HashMatch::OnlyAsIsthmus)
            } else {
                Err(EnvelopeError::Hash {
                    number: block.header.number.into(),
                    claimed,
                    computed,
                })
            };
            results.push((block.id, result));
        }
        self.tries.clear();
        results
    }

    /// Encodes and hashes the header of each block. The tries must already be hashed.
    fn hash_headers(&self, blocks: &[&PendingBlock<T>], rules: ForkRules) -> Vec<Hash> {
        let mut encoded = Vec::with_capacity(blocks.len() * TYPICAL_HEADER_LEN);
        let mut ranges = Vec::with_capacity(blocks.len());
        for block in blocks {
            let (withdrawals_root, is_isthmus) = match (block.header.withdrawals_root, rules) {
                (Some(root), _) => (root, true),
                (None, ForkRules::AssumeIsthmus) => (EMPTY_WITHDRAWALS_ROOT, true),
                (None, ForkRules::AsStored) => (Hash(self.tries.root(block.withdrawals)), false),
            };
            let start = encoded.len();
            let transactions_root = self.tries.root(block.transactions);
            encode_header(
                &block.header,
                transactions_root,
                withdrawals_root,
                is_isthmus,
                &mut encoded,
            );
            ranges.push(start..encoded.len());
        }

        let mut hashes = vec![Hash::default(); blocks.len()];
        let headers = ranges.into_iter().map(|range| &encoded[range]);
        keccak256_each(headers, |position, hash| hashes[position] = Hash(hash));
        hashes
    }
}

impl Block<'_> {
    /// Checks the hash of this block alone. [`BlockHasher`] is faster for many blocks.
    pub(crate) fn check_hash(self) -> Result<HashMatch, EnvelopeError> {
        let mut hasher = BlockHasher::default();
        hasher.add((), self);
        let ((), result) = hasher
            .finish_batch()
            .pop()
            .expect("the batch has one block");
        result
    }
}

/// Computes the withdrawals root of a header from before Isthmus.
pub(crate) fn withdrawals_root(withdrawals: &[Withdrawal]) -> Hash {
    let mut tries = TrieBatch::default();
    let trie = add_withdrawals_trie(&mut tries, withdrawals);
    tries.hash_all();
    Hash(tries.root(trie))
}

/// Adds the trie of the RLP-encoded withdrawals to `tries`.
fn add_withdrawals_trie(tries: &mut TrieBatch, withdrawals: &[Withdrawal]) -> TrieId {
    let encoded: Vec<Vec<u8>> = withdrawals.iter().map(encode_withdrawal).collect();
    let items: Vec<&[u8]> = encoded.iter().map(Vec::as_slice).collect();
    tries.add(&items)
}

fn encode_withdrawal(withdrawal: &Withdrawal) -> Vec<u8> {
    let mut encoded = Vec::new();
    encode_list(
        &[
            &withdrawal.index,
            &withdrawal.validator_index,
            &withdrawal.address,
            &withdrawal.amount,
        ],
        &mut encoded,
    );
    encoded
}

/// Appends the RLP encoding of a header, as op-node computes it. Only an Isthmus header ends with
/// the requests hash. (op-service/eth/types.go CheckBlockHash)
fn encode_header(
    header: &Header,
    transactions_root: [u8; 32],
    withdrawals_root: Hash,
    is_isthmus: bool,
    out: &mut Vec<u8>,
) {
    let fields: [&dyn Encode; 21] = [
        &header.parent_hash,
        &EMPTY_UNCLES_HASH,
        &header.fee_recipient,
        &header.state_root,
        &transactions_root,
        &header.receipts_root,
        &header.logs_bloom,
        // The difficulty, which is zero since the merge.
        &0_u64,
        &header.number,
        &header.gas_limit,
        &header.gas_used,
        &header.timestamp,
        &header.extra_data,
        &header.prev_randao,
        // The nonce, which is zero since the merge.
        &[0_u8; 8],
        &header.base_fee,
        &withdrawals_root,
        &header.blob_gas_used,
        &header.excess_blob_gas,
        &header.beacon_root,
        &EMPTY_REQUESTS_HASH,
    ];
    encode_list(if is_isthmus { &fields } else { &fields[..20] }, out);
}
