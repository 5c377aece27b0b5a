//! Sequences of bolt transactions that both the oracle and our writer execute, so that the
//! resulting files can be compared.

use op_conductor_init::bolt::Db;
use serde_json::{Value, json};

use super::bolt_corruption::{create_raft_buckets, new_store};
use super::{SplitMix, hex};

const PAGE_SIZES: [usize; 3] = [4096, 16384, 65536];
const BUCKETS: [&str; 2] = ["logs", "conf"];
/// The limit for the total length of the values in a sequence, which keeps a test run short.
const MAX_TOTAL_VALUE_LEN: usize = 6 << 20;
/// The first seed of the edge cases, which is above the seeds of random sequences.
const EDGE_CASE_SEED: u64 = 1 << 32;

/// A list of transactions that put values into a new store.
pub(crate) struct PutSequence {
    pub(crate) seed: u64,
    pub(crate) page_size: usize,
    transactions: Vec<Transaction>,
}

struct Transaction {
    /// Whether the store is closed and opened again before this transaction.
    reopens_store: bool,
    bucket: &'static str,
    puts: Vec<Put>,
}

/// A key and its value, which is the first `value_len` bytes of `SplitMix(value_seed)`.
struct Put {
    key: Vec<u8>,
    value_len: usize,
    value_seed: u64,
}

impl PutSequence {
    /// Returns the random sequence for `seed`.
    pub(crate) fn random(seed: u64) -> PutSequence {
        let mut random = SplitMix(seed);
        let page_size = PAGE_SIZES[random.index(PAGE_SIZES.len())];
        let style = random.below(4);
        let transaction_count = 1 + random.below(40);

        let mut generator = TransactionGenerator {
            random,
            max_extra_puts: if style == 0 { 300 } else { 20 },
            has_sequential_keys: style < 2,
            used_keys: [Vec::new(), Vec::new()],
            total_value_len: 0,
        };
        let transactions = (0..transaction_count)
            .map(|_| generator.next_transaction())
            .collect();
        PutSequence {
            seed,
            page_size,
            transactions,
        }
    }

    /// Returns sequences that hit boundaries: a leaf that fills its page, and half of its page, to
    /// the last byte, and files that grow by one page in each transaction.
    pub(crate) fn edge_cases() -> Vec<PutSequence> {
        // Each element and its key take 24 bytes, and the page header takes 16.
        let full_leaf = vec![476, 476, 492, 492, 488, 488, 488, 488];
        let mut sequences = vec![PutSequence::from_value_lens(
            EDGE_CASE_SEED,
            vec![full_leaf],
        )];

        for transaction_count in 1..70 {
            let seed = EDGE_CASE_SEED + transaction_count as u64;
            sequences.push(PutSequence::from_value_lens(
                seed,
                vec![vec![3000]; transaction_count],
            ));
        }
        sequences
    }

    /// Returns a sequence with sequential keys, and one transaction for each list of value lengths.
    fn from_value_lens(seed: u64, lens_by_transaction: Vec<Vec<usize>>) -> PutSequence {
        let mut next_key = 0_u64;
        let mut transactions = Vec::new();
        for value_lens in lens_by_transaction {
            let mut puts = Vec::new();
            for value_len in value_lens {
                puts.push(Put {
                    key: next_key.to_be_bytes().to_vec(),
                    value_len,
                    value_seed: seed + value_len as u64,
                });
                next_key += 1;
            }
            transactions.push(Transaction {
                reopens_store: false,
                bucket: "logs",
                puts,
            });
        }
        PutSequence {
            seed,
            page_size: 4096,
            transactions,
        }
    }

    /// Returns the input that makes the oracle's `puts` subcommand write this sequence to `file`.
    pub(crate) fn to_oracle_input(&self, file: &str) -> Value {
        let transactions: Vec<Value> = self.transactions.iter().map(Transaction::to_json).collect();
        json!({"file": file, "page_size": self.page_size, "txs": transactions})
    }

    /// Executes the sequence with our writer, and returns the bytes of the file.
    pub(crate) fn write_store(&self) -> Vec<u8> {
        let mut db = new_store(self.page_size);
        for transaction in &self.transactions {
            if transaction.reopens_store {
                db = Db::open(db.into_storage()).unwrap();
                create_raft_buckets(&mut db);
            }

            let mut tx = db.begin().unwrap();
            for put in &transaction.puts {
                let value = SplitMix(put.value_seed).bytes(put.value_len);
                tx.put(transaction.bucket.as_bytes(), &put.key, &value)
                    .unwrap();
            }
            tx.commit().unwrap();
        }
        db.into_storage()
    }
}

impl Transaction {
    fn to_json(&self) -> Value {
        let puts: Vec<Value> = self
            .puts
            .iter()
            .map(|put| json!({"key": hex(&put.key), "len": put.value_len, "seed": put.value_seed}))
            .collect();
        json!({"reopen": self.reopens_store, "bucket": self.bucket, "puts": puts})
    }
}

/// Generates the transactions of a random sequence.
struct TransactionGenerator {
    random: SplitMix,
    /// The largest number of puts that follow the first one in a transaction.
    max_extra_puts: usize,
    /// Whether new keys are ascending integers, as in a Raft log, or random bytes.
    has_sequential_keys: bool,
    /// The key of every put so far, for each of [`BUCKETS`].
    used_keys: [Vec<Vec<u8>>; 2],
    total_value_len: usize,
}

impl TransactionGenerator {
    /// Returns a transaction, which writes to the `conf` bucket in one of five cases.
    fn next_transaction(&mut self) -> Transaction {
        let bucket_index = usize::from(self.random.one_in(5));
        let put_count = 1 + self.random.skewed(self.max_extra_puts);
        let puts = (0..put_count)
            .map(|_| self.next_put(bucket_index))
            .collect();
        Transaction {
            reopens_store: self.random.one_in(5),
            bucket: BUCKETS[bucket_index],
            puts,
        }
    }

    /// Returns a put, whose value may span many pages in one of eight cases.
    fn next_put(&mut self, bucket_index: usize) -> Put {
        let key = self.next_key(bucket_index);
        let max_len = if self.random.one_in(8) {
            200 << 10
        } else {
            3000
        };
        let value_len = self
            .random
            .skewed(max_len)
            .min(MAX_TOTAL_VALUE_LEN - self.total_value_len);
        self.total_value_len += value_len;
        Put {
            key,
            value_len,
            value_seed: self.random.next(),
        }
    }

    /// Returns a key, which repeats an earlier key of the bucket in one of four cases.
    fn next_key(&mut self, bucket_index: usize) -> Vec<u8> {
        let used_keys = &mut self.used_keys[bucket_index];
        let key = if !used_keys.is_empty() && self.random.one_in(4) {
            used_keys[self.random.index(used_keys.len())].clone()
        } else if self.has_sequential_keys {
            (used_keys.len() as u64).to_be_bytes().to_vec()
        } else {
            let len = 1 + self.random.skewed(599);
            self.random.bytes(len)
        };
        used_keys.push(key.clone());
        key
    }
}
