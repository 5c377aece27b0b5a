//! Random log stores and stable stores, with a record of what was written to them.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use op_conductor_init::bolt::Db;
use op_conductor_init::payload::{Envelope, EnvelopeError};
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, Log,
    LogType, Term,
};

use super::super::SplitMix;
use super::super::bolt_corruption::new_store;
use super::super::state::V3_PAYLOAD;

const HASH_LEN: usize = 32;

// The positions of fields in an SSZ envelope. The payload follows the parent beacon block root.
const PAYLOAD_START: usize = 32;
const PARENT_HASH: usize = PAYLOAD_START;
const BLOCK_NUMBER: usize = PAYLOAD_START + 404;
const BLOCK_HASH: usize = PAYLOAD_START + 472;
/// The field that holds the offset of the withdrawals, which is also the end of the transactions.
const WITHDRAWALS_OFFSET: usize = PAYLOAD_START + 508;
const TRANSACTIONS_START: usize = PAYLOAD_START + 528;

/// Random transactions for blocks. Most are short, and two span several pages.
static TRANSACTIONS: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let mut random = SplitMix(7);
    let mut lens: Vec<usize> = (0..40).map(|_| random.skewed(3_000)).collect();
    lens.extend([9_000, 40_000]);
    lens.into_iter().map(|len| random.bytes(len)).collect()
});

/// Returns the envelope of a block with one transaction and a valid hash.
fn encode_block(number: u64, parent_hash: &[u8], transaction: &[u8]) -> Vec<u8> {
    // An SSZ list of one transaction starts with the offset of that transaction.
    let mut bytes = [
        &V3_PAYLOAD[..TRANSACTIONS_START],
        &4_u32.to_le_bytes(),
        transaction,
    ]
    .concat();
    let payload_len = u32::try_from(bytes.len() - PAYLOAD_START).unwrap();
    bytes[WITHDRAWALS_OFFSET..][..4].copy_from_slice(&payload_len.to_le_bytes());
    bytes[BLOCK_NUMBER..][..8].copy_from_slice(&number.to_le_bytes());
    bytes[PARENT_HASH..][..HASH_LEN].copy_from_slice(parent_hash);

    // The hash check fails on the outdated hash, and its error contains the correct one.
    let hash = match Envelope::decode(&bytes).unwrap().check_hash() {
        Err(EnvelopeError::Hash { computed, .. }) => computed,
        other => panic!("expected a hash mismatch, got {other:?}"),
    };
    bytes[BLOCK_HASH..][..HASH_LEN].copy_from_slice(&hash.0);
    bytes
}

/// Generates the log entries of one cluster. Their blocks form a chain, and their timestamps rise.
pub(crate) struct EntryGenerator {
    /// The difference between a block's number and the index of its entry.
    block_number_offset: u64,
    unix_time: i64,
    /// The block hash of the newest entry at each index.
    block_hashes: BTreeMap<u64, Vec<u8>>,
}

impl EntryGenerator {
    pub(crate) fn new(random: &mut SplitMix) -> EntryGenerator {
        let block_number_offset = random.below(3) * 10_000;
        let unix_time = 1_800_000_000 + i64::try_from(random.below(1_000_000)).unwrap();
        EntryGenerator {
            block_number_offset,
            unix_time,
            block_hashes: BTreeMap::new(),
        }
    }

    /// Returns an encoded command entry whose block is a child of the block at `index - 1`.
    pub(crate) fn next_entry(&mut self, index: u64, term: u64, random: &mut SplitMix) -> Vec<u8> {
        let parent_hash = self
            .block_hashes
            .get(&(index - 1))
            .map_or(&[0; HASH_LEN][..], Vec::as_slice);
        let transaction = &TRANSACTIONS[random.index(TRANSACTIONS.len())];
        let block = encode_block(self.block_number_offset + index, parent_hash, transaction);
        self.block_hashes
            .insert(index, block[BLOCK_HASH..][..HASH_LEN].to_vec());
        self.unix_time += 2;

        let log = Log {
            appended_at: AppendedAt::from_unix(self.unix_time, 0),
            ..Log::new(
                Index(index),
                Term(term),
                LogType::Command,
                Some(block.into()),
            )
        };
        let mut bytes = Vec::new();
        encode_log(&log, &mut bytes);
        bytes
    }
}

/// The term and the encoded value of each entry of a log, by index.
pub(crate) type EntriesByIndex = BTreeMap<u64, (u64, Vec<u8>)>;

/// A log store, and every entry that it has ever contained.
pub(crate) struct LogHistory {
    /// The file before and after the last transaction.
    pub(crate) images: [Vec<u8>; 2],
    /// The entries after the last transaction.
    pub(crate) last: EntriesByIndex,
    /// The entries before the last transaction.
    pub(crate) before: EntriesByIndex,
    /// The value of every entry that was ever stored, by index and term.
    pub(crate) ever: BTreeMap<(u64, u64), Vec<u8>>,
}

impl LogHistory {
    /// Returns a log that grew in random transactions. Occasionally, the leader of a new term
    /// overwrites the newest entries, but never in the last four transactions.
    pub(crate) fn new(random: &mut SplitMix, page_size: usize) -> LogHistory {
        let mut history = LogHistory {
            images: [Vec::new(), new_store(page_size).into_storage()],
            last: EntriesByIndex::new(),
            before: EntriesByIndex::new(),
            ever: BTreeMap::new(),
        };
        let mut generator = EntryGenerator::new(random);
        let transaction_count = 2 + random.below(30);
        let mut term = 1;

        for transaction in 0..transaction_count {
            let last_index = history.last.len() as u64;
            let may_overwrite = transaction + 4 < transaction_count;
            let overwritten_count = if may_overwrite && random.one_in(8) {
                random.below(4).min(last_index)
            } else {
                0
            };
            if overwritten_count > 0 || random.one_in(10) {
                term += 1;
            }

            let indexes = last_index - overwritten_count + 1..=last_index + 1 + random.below(3);
            let entries = indexes
                .map(|index| (index, (term, generator.next_entry(index, term, random))))
                .collect();
            history.commit_entries(entries);
        }
        history
    }

    /// Stores `entries` in one transaction, and records them.
    fn commit_entries(&mut self, entries: EntriesByIndex) {
        self.before = self.last.clone();

        let mut db = Db::open(self.images[1].clone()).unwrap();
        let mut tx = db.begin().unwrap();
        for (index, (term, value)) in entries {
            tx.put(LOGS_BUCKET, &index.to_be_bytes(), &value).unwrap();
            self.last.insert(index, (term, value.clone()));
            self.ever.insert((index, term), value);
        }
        tx.commit().unwrap();
        push_image(&mut self.images, db.into_storage());
    }
}

/// The content of a stable store: the current term, the term of the last vote, and the address of
/// the candidate that received the vote.
pub(crate) type StableValues = (u64, u64, String);

/// A stable store, and its content before and after its last transaction.
pub(crate) struct StableHistory {
    /// The file before and after the last transaction.
    pub(crate) images: [Vec<u8>; 2],
    pub(crate) last: StableValues,
    pub(crate) before: StableValues,
}

impl StableHistory {
    /// Returns the store of a server that saw every term up to `last_term`, and voted in the first
    /// term and in about two thirds of the others.
    pub(crate) fn new(random: &mut SplitMix, page_size: usize, last_term: u64) -> StableHistory {
        let mut history = StableHistory {
            images: [Vec::new(), new_store(page_size).into_storage()],
            last: StableValues::default(),
            before: StableValues::default(),
        };

        for term in 1..=last_term {
            let candidate = format!("{}.example:50050", ["a", "b", "c"][random.index(3)]);
            let casts_vote = term == 1 || !random.one_in(3);

            history.commit_value(CURRENT_TERM, &term.to_be_bytes());
            history.last.0 = term;
            if casts_vote {
                history.commit_value(LAST_VOTE_TERM, &term.to_be_bytes());
                history.last.1 = term;
                history.commit_value(LAST_VOTE_CAND, candidate.as_bytes());
                history.last.2 = candidate;
            }
        }
        history
    }

    /// Stores one key in a transaction of its own, as Raft does. The caller then updates `last`.
    fn commit_value(&mut self, key: &str, value: &[u8]) {
        self.before = self.last.clone();

        let mut db = Db::open(self.images[1].clone()).unwrap();
        let mut tx = db.begin().unwrap();
        tx.put(CONF_BUCKET, key.as_bytes(), value).unwrap();
        tx.commit().unwrap();
        push_image(&mut self.images, db.into_storage());
    }
}

/// Makes `newest` the image after the last transaction, and its predecessor the image before.
fn push_image(images: &mut [Vec<u8>; 2], newest: Vec<u8>) {
    images[0] = std::mem::replace(&mut images[1], newest);
}
