//! The hashes of blocks, computed again from their content: several blocks at once.

use super::block::{Block, Header, Withdrawal};
use super::keccak::keccak256_each;
use super::rlp::{Encode, encode_list};
use super::trie::{EMPTY_ROOT, Root, Tries};
use super::{EnvelopeError, Hash, RightHash};

/// Root of no withdrawals, which is that of an empty trie. (go-ethereum core/types/hashes.go EmptyWithdrawalsHash)
pub(super) const EMPTY_WITHDRAWALS_ROOT: Hash = Hash(EMPTY_ROOT);
/// keccak256(rlp([])): a block has no uncles since the merge.
const EMPTY_UNCLES_HASH: [u8; 32] = [
    0x1d, 0xcc, 0x4d, 0xe8, 0xde, 0xc7, 0x5d, 0x7a, 0xab, 0x85, 0xb5, 0x67, 0xb6, 0xcc, 0xd4, 0x1a,
    0xd3, 0x12, 0x45, 0x1b, 0x94, 0x8a, 0x74, 0x13, 0xf0, 0xa1, 0x42, 0xfd, 0x40, 0xd4, 0x93, 0x47,
];
/// sha256(""): a block of Isthmus lists no requests. (EIP-7685)
const EMPTY_REQUESTS_HASH: [u8; 32] = [
    0xe3, 0xb0, 0xc4, 0x42, 0x98, 0xfc, 0x1c, 0x14, 0x9a, 0xfb, 0xf4, 0xc8, 0x99, 0x6f, 0xb9, 0x24,
    0x27, 0xae, 0x41, 0xe4, 0x64, 0x9b, 0x93, 0x4c, 0xa4, 0x95, 0x99, 0x1b, 0x78, 0x52, 0xb8, 0x55,
];

/// Nodes of tries whose blocks are hashed together. Few are high in a trie, so those of several blocks are needed to fill the
/// processor's vectors. A header counts as several nodes.
const TOGETHER: usize = 1 << 10;
const NODES_A_HEADER: usize = 16;
/// Few encoded headers have more bytes.
const HEADER_LEN: usize = 640;

/// Compares the hashes that blocks claim with those that their content has. A `T` says which block it is.
#[derive(Debug)]
pub(crate) struct BlockHashes<T> {
    blocks: Vec<Added<T>>,
    tries: Tries,
}

#[derive(Debug)]
struct Added<T> {
    id: T,
    header: Header,
    transactions: Root,
    withdrawals: Root,
}

impl<T> Default for BlockHashes<T> {
    fn default() -> BlockHashes<T> {
        BlockHashes {
            blocks: Vec::new(),
            tries: Tries::default(),
        }
    }
}

impl<T: Copy> BlockHashes<T> {
    /// Adds a block. Its bytes are not needed any more.
    pub(crate) fn add(&mut self, id: T, block: Block<'_>) {
        let transactions = self.tries.add(&block.transactions);
        let withdrawals = add_withdrawals(&mut self.tries, &block.withdrawals);
        self.blocks.push(Added {
            id,
            header: block.header,
            transactions,
            withdrawals,
        });
    }

    /// Whether it is time for [`BlockHashes::take`].
    pub(crate) fn is_full(&self) -> bool {
        self.tries.len() + NODES_A_HEADER * self.blocks.len() > TOGETHER
    }

    /// Results for the blocks that were added since the last time, in their order.
    pub(crate) fn take(&mut self) -> Vec<(T, Result<RightHash, EnvelopeError>)> {
        self.tries.hash();
        let blocks = &self.blocks;
        let root_of = |block: &Added<T>| {
            block
                .header
                .withdrawals_root
                .unwrap_or(Hash(self.tries.root(block.withdrawals)))
        };
        let computed = self.hashes(blocks.iter(), |block| {
            (root_of(block), block.header.withdrawals_root.is_some())
        });
        let claims = |at: usize, hash: Hash| hash == blocks[at].header.hash;
        let wrong: Vec<usize> = (0..blocks.len())
            .filter(|at| !claims(*at, computed[*at]))
            .collect();
        let as_isthmus = self.hashes(wrong.iter().map(|at| &blocks[*at]), |block| {
            (
                block
                    .header
                    .withdrawals_root
                    .unwrap_or(EMPTY_WITHDRAWALS_ROOT),
                true,
            )
        });
        let mut judged = vec![Ok(RightHash::ForAll); blocks.len()];
        for (at, hash) in wrong.into_iter().zip(as_isthmus) {
            judged[at] = if claims(at, hash) {
                Ok(RightHash::OnlyAsIsthmus)
            } else {
                Err(computed[at])
            };
        }
        let judge = |(Added { id, header, .. }, judged): (&Added<T>, Result<RightHash, Hash>)| {
            let (number, claimed) = (header.number.into(), header.hash);
            (
                *id,
                judged.map_err(|computed| EnvelopeError::Hash {
                    number,
                    claimed,
                    computed,
                }),
            )
        };
        let judged = blocks.iter().zip(judged).map(judge).collect();
        self.tries.clear();
        self.blocks.clear();
        judged
    }

    /// The hashes of headers, with the withdrawals root that `form` gives and whether it is a block of Isthmus.
    fn hashes<'a>(
        &self,
        blocks: impl Iterator<Item = &'a Added<T>>,
        form: impl Fn(&Added<T>) -> (Hash, bool),
    ) -> Vec<Hash>
    where
        T: 'a,
    {
        let (mut encoded, mut ends) = (
            Vec::with_capacity(blocks.size_hint().0 * HEADER_LEN),
            vec![0],
        );
        for block in blocks {
            let (withdrawals_root, is_isthmus) = form(block);
            let transactions_root = self.tries.root(block.transactions);
            encode_header(
                &block.header,
                transactions_root,
                withdrawals_root,
                is_isthmus,
                &mut encoded,
            );
            ends.push(encoded.len());
        }
        let mut hashes = vec![Hash([0; 32]); ends.len() - 1];
        keccak256_each(
            ends.windows(2).map(|it| &encoded[it[0]..it[1]]),
            |at, hash| hashes[at] = Hash(hash),
        );
        hashes
    }
}

/// The root that a header has of withdrawals before Isthmus.
pub(crate) fn withdrawals_root(withdrawals: &[Withdrawal]) -> Hash {
    let mut tries = Tries::default();
    let root = add_withdrawals(&mut tries, withdrawals);
    tries.hash();
    Hash(tries.root(root))
}

fn add_withdrawals(tries: &mut Tries, withdrawals: &[Withdrawal]) -> Root {
    let encoded = withdrawals.iter().map(
        |Withdrawal {
             index,
             validator_index,
             address,
             amount,
         }| {
            let mut encoded = Vec::new();
            encode_list(&[index, validator_index, address, amount], &mut encoded);
            encoded
        },
    );
    let encoded: Vec<Vec<u8>> = encoded.collect();
    tries.add(&encoded.iter().map(Vec::as_slice).collect::<Vec<_>>())
}

/// Appends a header as op-node recomputes it: with a withdrawals root it is that of a block of Isthmus, which lists no
/// requests. (op-service/eth/types.go CheckBlockHash)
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
        // The difficulty, and below the nonce: nothing since the merge.
        &0_u64,
        &header.number,
        &header.gas_limit,
        &header.gas_used,
        &header.timestamp,
        &header.extra_data,
        &header.prev_randao,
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
