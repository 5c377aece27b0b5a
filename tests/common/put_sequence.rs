//! Random sequences of puts, the same for Go and for us.

use op_conductor_init::bolt::Db;
use serde_json::{Value, json};

use super::bolt_corruption::{initialized, new_store};
use super::{SplitMix, hex};

const PAGE_SIZES: [usize; 3] = [4096, 16384, 65536];
/// Bytes of values a sequence may have in all, so that a run stays short.
const MOST_BYTES: usize = 6 << 20;

struct Put {
    key: Vec<u8>,
    len: usize,
    seed: u64,
}

struct Transaction {
    reopen: bool,
    bucket: &'static str,
    puts: Vec<Put>,
}

pub(crate) struct Sequence {
    pub(crate) seed: u64,
    pub(crate) page_size: usize,
    transactions: Vec<Transaction>,
}

impl Sequence {
    pub(crate) fn random(seed: u64) -> Sequence {
        let mut random = SplitMix(seed);
        let page_size = PAGE_SIZES[random.index(3)];
        let style = random.below(4);
        let mut known: [Vec<Vec<u8>>; 2] = [Vec::new(), Vec::new()];
        let mut bytes = 0;
        let transactions = (0..1 + random.below(40)).map(|_| {
            let bucket = usize::from(random.below(5) == 0);
            let puts = (0..1 + random.skewed(if style == 0 { 300 } else { 20 })).map(|_| {
                let keys = &mut known[bucket];
                let key = if !keys.is_empty() && random.below(4) == 0 {
                    keys[random.index(keys.len())].clone()
                } else if style < 2 {
                    (keys.len() as u64).to_be_bytes().to_vec()
                } else {
                    let len = 1 + random.skewed(599);
                    random.bytes(len)
                };
                keys.push(key.clone());
                let most = if random.below(8) == 0 {
                    200 << 10
                } else {
                    3000
                };
                let len = random.skewed(most).min(MOST_BYTES - bytes);
                bytes += len;
                Put {
                    key,
                    len,
                    seed: random.next(),
                }
            });
            let puts = puts.collect();
            Transaction {
                reopen: random.below(5) == 0,
                bucket: ["logs", "conf"][bucket],
                puts,
            }
        });
        Sequence {
            seed,
            page_size,
            transactions: transactions.collect(),
        }
    }

    /// Sequences at the edges: a leaf that fills its page to the last byte, and its half, and files
    /// that grow by a page with each transaction.
    pub(crate) fn edges() -> Vec<Sequence> {
        let sequence = |seed, lens: Vec<Vec<usize>>| {
            let mut keys = 0_u64..;
            let mut put = |len| Put {
                key: keys.next().unwrap().to_be_bytes().to_vec(),
                len,
                seed: seed + len as u64,
            };
            let transaction = |lens: Vec<usize>| {
                let puts = lens.into_iter().map(&mut put).collect();
                Transaction {
                    reopen: false,
                    bucket: "logs",
                    puts,
                }
            };
            Sequence {
                seed,
                page_size: 4096,
                transactions: lens.into_iter().map(transaction).collect(),
            }
        };
        // An element and a key take 24 bytes, and the page's header 16.
        let full = sequence(1 << 32, vec![vec![476, 476, 492, 492, 488, 488, 488, 488]]);
        let growing =
            (1..70).map(|count| sequence((1 << 32) + count as u64, vec![vec![3000]; count]));
        [full].into_iter().chain(growing).collect()
    }

    pub(crate) fn json(&self, file: &str) -> Value {
        let put = |put: &Put| json!({"key": hex(&put.key), "len": put.len, "seed": put.seed});
        let transaction = |tx: &Transaction| json!({"reopen": tx.reopen, "bucket": tx.bucket, "puts": tx.puts.iter().map(put).collect::<Vec<_>>()});
        let txs: Vec<Value> = self.transactions.iter().map(transaction).collect();
        json!({"file": file, "page_size": self.page_size, "txs": txs})
    }

    /// The same calls on our side.
    pub(crate) fn write(&self) -> Vec<u8> {
        let mut db = new_store(self.page_size);
        for transaction in &self.transactions {
            if transaction.reopen {
                db = initialized(Db::open(db.into_storage()).unwrap());
            }
            let mut tx = db.begin().unwrap();
            for put in &transaction.puts {
                tx.put(
                    transaction.bucket.as_bytes(),
                    &put.key,
                    &SplitMix(put.seed).bytes(put.len),
                )
                .unwrap();
            }
            tx.commit().unwrap();
        }
        db.into_storage()
    }
}
