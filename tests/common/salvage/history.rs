//! Databases with a history that is known: each entry and each vote that was ever committed.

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

const V3: &[u8] = include_bytes!("../../vectors/payload/v3.ssz");
/// Where an envelope has the hashes and the number of its block, the end of its transactions, and where these begin.
const HASH: usize = 32 + 472;
const PARENT: usize = 32;
const NUMBER: usize = 32 + 404;
const WITHDRAWALS_OFFSET: usize = 32 + 508;
const TRANSACTIONS: usize = 32 + 528;

/// Transactions of several lengths.
static POOL: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let mut random = SplitMix(7);
    let mut lens: Vec<usize> = (0..40).map(|_| random.skewed(3_000)).collect();
    lens.extend([9_000, 40_000]);
    lens.into_iter().map(|len| random.bytes(len)).collect()
});

/// A block with one transaction, and its hash.
fn block(number: u64, parent: &[u8], transaction: &[u8]) -> Vec<u8> {
    let mut bytes = [&V3[..TRANSACTIONS], &4_u32.to_le_bytes(), transaction].concat();
    let end = u32::try_from(bytes.len() - 32).unwrap();
    bytes[WITHDRAWALS_OFFSET..WITHDRAWALS_OFFSET + 4].copy_from_slice(&end.to_le_bytes());
    bytes[NUMBER..NUMBER + 8].copy_from_slice(&number.to_le_bytes());
    bytes[PARENT..PARENT + 32].copy_from_slice(parent);
    match Envelope::decode(&bytes).unwrap().check_hash() {
        Err(EnvelopeError::Hash { computed, .. }) => {
            bytes[HASH..HASH + 32].copy_from_slice(&computed.0)
        }
        other => panic!("{other:?}"),
    }
    bytes
}

/// Entries by index: their terms and values.
pub(crate) type Entries = BTreeMap<u64, (u64, Vec<u8>)>;

/// A log store and all that was ever in it.
pub(crate) struct LogHistory {
    /// The file before the last transaction, and after it.
    pub(crate) images: [Vec<u8>; 2],
    pub(crate) last: Entries,
    /// The entries before the last transaction.
    pub(crate) before: Entries,
    /// By index and term.
    pub(crate) ever: BTreeMap<(u64, u64), Vec<u8>>,
}

/// Makes the entries of one cluster, whose blocks are a chain, and whose clock goes on.
pub(crate) struct Leader {
    first_block: u64,
    seconds: i64,
    hashes: BTreeMap<u64, Vec<u8>>,
}

impl Leader {
    pub(crate) fn new(random: &mut SplitMix) -> Leader {
        let first_block = random.below(3) * 10_000;
        let seconds = 1_800_000_000 + i64::try_from(random.below(1_000_000)).unwrap();
        Leader {
            first_block,
            seconds,
            hashes: BTreeMap::new(),
        }
    }

    /// An entry with the next block.
    pub(crate) fn value(&mut self, index: u64, term: u64, random: &mut SplitMix) -> Vec<u8> {
        let parent = self
            .hashes
            .get(&(index - 1))
            .cloned()
            .unwrap_or_else(|| vec![0; 32]);
        let data = block(
            self.first_block + index,
            &parent,
            &POOL[random.index(POOL.len())],
        );
        self.hashes.insert(index, data[HASH..HASH + 32].to_vec());
        self.seconds += 2;
        let log = Log {
            appended_at: AppendedAt::from_unix(self.seconds, 0),
            ..Log::new(
                Index(index),
                Term(term),
                LogType::Command,
                Some(data.into()),
            )
        };
        let mut bytes = Vec::new();
        encode_log(&log, &mut bytes);
        bytes
    }
}

impl LogHistory {
    /// Appends entries as leaders would; now and then another leader replaces the newest.
    pub(crate) fn new(random: &mut SplitMix, page_size: usize) -> LogHistory {
        let mut db = Db::create(Vec::new(), page_size).unwrap();
        let mut tx = db.begin().unwrap();
        tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
        tx.create_bucket_if_not_exists(CONF_BUCKET).unwrap();
        tx.commit().unwrap();
        let (mut last, mut ever, mut before) = (
            Entries::new(),
            BTreeMap::new(),
            (Vec::new(), Entries::new()),
        );
        let mut leader = Leader::new(random);
        let (mut term, count) = (1, 2 + random.below(30));
        for number in 0..count {
            let end = last.len() as u64;
            let replaced = if number + 4 < count && random.below(8) == 0 {
                random.below(4).min(end)
            } else {
                0
            };
            term += u64::from(replaced > 0 || random.below(10) == 0);
            let storage = db.into_storage();
            before = (storage.clone(), last.clone());
            db = Db::open(storage).unwrap();
            let mut tx = db.begin().unwrap();
            for index in end - replaced + 1..=end + 1 + random.below(3) {
                let value = leader.value(index, term, random);
                tx.put(LOGS_BUCKET, &index.to_be_bytes(), &value).unwrap();
                last.insert(index, (term, value.clone()));
                ever.insert((index, term), value);
            }
            tx.commit().unwrap();
        }
        LogHistory {
            images: [before.0, db.into_storage()],
            before: before.1,
            last,
            ever,
        }
    }
}

/// Term, term of the vote, and who got it.
pub(crate) type Vote = (u64, u64, String);

/// A stable store and what it had last.
pub(crate) struct StableHistory {
    pub(crate) images: [Vec<u8>; 2],
    pub(crate) last: Vote,
    /// What it had before the last transaction.
    pub(crate) before: Vote,
}

impl StableHistory {
    /// Elections, one key a transaction as raft writes them, up to term `term`.
    pub(crate) fn new(random: &mut SplitMix, page_size: usize, term: u64) -> StableHistory {
        let mut db = Db::create(Vec::new(), page_size).unwrap();
        let mut tx = db.begin().unwrap();
        tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
        tx.create_bucket_if_not_exists(CONF_BUCKET).unwrap();
        tx.commit().unwrap();
        let (mut last, mut before) = ((0, 0, String::new()), (Vec::new(), (0, 0, String::new())));
        for term in 1..=term {
            let candidate = format!("{}.example:50050", ["a", "b", "c"][random.index(3)]);
            let votes = term == 1 || random.below(3) > 0;
            for step in 0..if votes { 3 } else { 1 } {
                let storage = db.into_storage();
                before = (storage.clone(), last.clone());
                db = Db::open(storage).unwrap();
                let (key, value) = match step {
                    0 => (CURRENT_TERM, term.to_be_bytes().to_vec()),
                    1 => (LAST_VOTE_TERM, term.to_be_bytes().to_vec()),
                    _ => (LAST_VOTE_CAND, candidate.clone().into_bytes()),
                };
                let mut tx = db.begin().unwrap();
                tx.put(CONF_BUCKET, key.as_bytes(), &value).unwrap();
                tx.commit().unwrap();
                match step {
                    0 => last.0 = term,
                    1 => last.1 = term,
                    _ => last.2.clone_from(&candidate),
                }
            }
        }
        StableHistory {
            images: [before.0, db.into_storage()],
            last,
            before: before.1,
        }
    }
}
