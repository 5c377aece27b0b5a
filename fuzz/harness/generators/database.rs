//! Generates bolt databases with the library's own writers.

use std::collections::BTreeMap;

use op_conductor_init::bolt::{BulkWriter, Db, PageHeader, PageId, PageKind, Reader};
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET};

use super::corruption::{
    ELEMENT_LEN, META_HIGH_WATER, META_ROOT_PAGE, PAGE_HEADER_LEN, repair_meta_checksums,
};
use crate::harness::recipe::Recipe;

/// A database with nested buckets, written by bbolt.
const NESTED_DATABASE: &[u8] = include_bytes!("../../../tests/vectors/bolt/nested.db");
/// The page size of [`NESTED_DATABASE`], and of other small databases.
pub(crate) const SMALL_PAGE_SIZE: usize = 1024;
/// The maximum total size of the keys and values. Larger databases only slow the fuzzer down.
const MAX_CONTENT_LEN: usize = 48 * 1024;

/// The keys and values of a bucket.
pub(crate) type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// One write of a transaction.
struct Put {
    bucket: &'static [u8],
    key: Vec<u8>,
    value: Vec<u8>,
}

type Transaction = Vec<Put>;

/// Selects one of the library's two bolt writers.
#[derive(Clone, Copy)]
enum Writer {
    Transactional,
    Bulk,
}

/// A bolt database in memory.
#[derive(Clone)]
pub(crate) struct Database {
    pub(crate) page_size: usize,
    pub(crate) file: Vec<u8>,
    /// The file as it was before its last transaction, or empty if that is unknown.
    pub(super) previous_file: Vec<u8>,
}

impl Database {
    /// Generates a database with arbitrary content, which may be corrupt.
    pub(crate) fn generate(recipe: &mut Recipe<'_>) -> Database {
        let mut database = match recipe.below(8) {
            7 => Database::from_file(NESTED_DATABASE.to_vec(), SMALL_PAGE_SIZE),
            5 => {
                let depth = recipe.below(80);
                let fan_out = 1 + recipe.below(40);
                Database::from_file(exponential_tree(depth, fan_out), SMALL_PAGE_SIZE)
            }
            choice => {
                let writer = if choice == 6 {
                    Writer::Bulk
                } else {
                    Writer::Transactional
                };
                let transactions = generate_transactions(recipe);
                Database::write(recipe, writer, &transactions)
            }
        };
        database.corrupt(recipe);
        database
    }

    /// Generates a valid database that has `pairs` in `bucket`, written in two transactions.
    pub(crate) fn with_pairs(
        recipe: &mut Recipe<'_>,
        bucket: &'static [u8],
        pairs: &Pairs,
    ) -> Database {
        let choice = recipe.byte();
        let first_len = if choice & 0b0001 == 0 {
            pairs.len() / 2
        } else {
            pairs.len().saturating_sub(1)
        };
        let writer = if choice & 0b1110 == 0b1110 {
            Writer::Bulk
        } else {
            Writer::Transactional
        };

        let mut first = to_transaction(bucket, pairs);
        let second = first.split_off(first_len);
        Database::write(recipe, writer, &[first, second])
    }

    /// Writes `pairs` to `bucket` in one transaction, with 4 KiB pages.
    pub(crate) fn large(bucket: &'static [u8], pairs: &Pairs) -> Database {
        write_transactions(4096, &[to_transaction(bucket, pairs)])
    }

    pub(crate) fn from_file(file: Vec<u8>, page_size: usize) -> Database {
        Database {
            page_size,
            file,
            previous_file: Vec::new(),
        }
    }

    /// Writes `transactions` with a page size that the recipe chooses.
    fn write(recipe: &mut Recipe<'_>, writer: Writer, transactions: &[Transaction]) -> Database {
        let page_size = recipe.one_of(&[1024, 1024, 1024, 4096, 2048]);
        let mut database = match writer {
            Writer::Transactional => write_transactions(page_size, transactions),
            Writer::Bulk => write_in_bulk(page_size, transactions),
        };
        truncate_unused_pages(&mut database.file);
        database
    }
}

/// Removes the pages above the high-water mark of a valid database. They are zeros, which only slow
/// the fuzzer down.
pub(crate) fn truncate_unused_pages(file: &mut Vec<u8>) {
    let meta = Reader::open(file.as_slice()).unwrap().meta();
    let used_len = meta.high_water.0 * u64::from(meta.page_size);
    file.truncate(usize::try_from(used_len).unwrap());
}

fn to_transaction(bucket: &'static [u8], pairs: &Pairs) -> Transaction {
    pairs
        .iter()
        .map(|(key, value)| Put {
            bucket,
            key: key.clone(),
            value: value.clone(),
        })
        .collect()
}

/// Generates transactions whose keys and values vary in length and order. Long keys produce a deep
/// tree from few pairs.
fn generate_transactions(recipe: &mut Recipe<'_>) -> Vec<Transaction> {
    let mut transactions = Vec::new();
    let mut content_len = 0;
    let mut key_number = 0_u64;
    for _ in 0..=recipe.below(6) {
        let mut transaction = Transaction::new();
        // Each batch is a run of similar pairs.
        for _ in 0..recipe.below(4) {
            let bucket = recipe.one_of(&[LOGS_BUCKET, LOGS_BUCKET, CONF_BUCKET, b"other"]);
            let key_len = 8 + recipe.one_of(&[0, 0, 1, 200, 450]);
            let value_len = recipe.one_of(&[8, 0, 60, 250, 1100, 5000]);
            let key_step = recipe.one_of(&[1, 1, 3, u64::MAX, 1 << 40]);
            for _ in 0..recipe.below(64) {
                key_number = key_number.wrapping_add(key_step);
                content_len += key_len + value_len;
                if content_len > MAX_CONTENT_LEN {
                    break;
                }
                let mut key = key_number.to_be_bytes().to_vec();
                key.resize(key_len, b'k');
                let value = vec![key_number.to_le_bytes()[0]; value_len];
                transaction.push(Put { bucket, key, value });
            }
        }
        transactions.push(transaction);
    }
    transactions
}

/// Commits each transaction as bbolt would, and records the file before the last one.
fn write_transactions(page_size: usize, transactions: &[Transaction]) -> Database {
    let mut db = Db::create(Vec::new(), page_size).unwrap();
    let mut tx = db.begin().unwrap();
    for name in [LOGS_BUCKET, CONF_BUCKET, b"other"] {
        tx.create_bucket_if_not_exists(name).unwrap();
    }
    tx.commit().unwrap();

    let mut previous_file = Vec::new();
    for (position, transaction) in transactions.iter().enumerate() {
        if position + 1 == transactions.len() {
            previous_file = db.into_storage();
            db = Db::open(previous_file.clone()).unwrap();
        }
        let mut tx = db.begin().unwrap();
        for put in transaction {
            tx.put(put.bucket, &put.key, &put.value).unwrap();
        }
        tx.commit().unwrap();
    }
    Database {
        page_size,
        file: db.into_storage(),
        previous_file,
    }
}

/// Writes the final content of Raft's two buckets with the bulk writer.
fn write_in_bulk(page_size: usize, transactions: &[Transaction]) -> Database {
    const BUCKET_SEQUENCE: u64 = 7;

    let mut writer = BulkWriter::new(Vec::new(), page_size).unwrap();
    for name in [LOGS_BUCKET, CONF_BUCKET] {
        let sorted_pairs: BTreeMap<_, _> = transactions
            .iter()
            .flatten()
            .filter(|put| put.bucket == name)
            .map(|put| (&put.key, &put.value))
            .collect();
        let mut bucket = writer.bucket(name, BUCKET_SEQUENCE).unwrap();
        for (key, value) in sorted_pairs {
            bucket.push(key, value).unwrap();
        }
        bucket.finish().unwrap();
    }
    Database::from_file(writer.finish().unwrap(), page_size)
}

/// Builds a chain of `depth` branch pages, in which all `fan_out` elements of a page point to the
/// next page.
///
/// There are `fan_out ^ depth` paths to the single leaf, so a reader that does not track visited
/// pages never finishes.
fn exponential_tree(depth: usize, fan_out: usize) -> Vec<u8> {
    let mut file = write_transactions(SMALL_PAGE_SIZE, &[Transaction::new()]).file;
    let root_id = (file.len() / SMALL_PAGE_SIZE) as u64;
    let leaf_id = root_id + depth as u64;
    for id in root_id..leaf_id {
        file.extend(branch_to_next_page(id, fan_out));
    }
    file.extend(page_with_header(leaf_id, PageKind::Leaf, 0));

    for meta_page in file.chunks_mut(SMALL_PAGE_SIZE).take(2) {
        meta_page[META_ROOT_PAGE.range()].copy_from_slice(&root_id.to_le_bytes());
        meta_page[META_HIGH_WATER.range()].copy_from_slice(&(leaf_id + 1).to_le_bytes());
    }
    repair_meta_checksums(&mut file, SMALL_PAGE_SIZE);
    file
}

/// Builds the branch page `id` with `fan_out` one-byte keys, which all point to page `id + 1`.
fn branch_to_next_page(id: u64, fan_out: usize) -> Vec<u8> {
    let mut page = page_with_header(id, PageKind::Branch, fan_out);
    let keys_start = PAGE_HEADER_LEN + ELEMENT_LEN * fan_out;
    for position in 0..fan_out {
        let element_start = PAGE_HEADER_LEN + ELEMENT_LEN * position;
        let key_start = keys_start + position;
        page[key_start] = u8::try_from(position).unwrap();

        // A branch element holds the distance to its key, the key's length and the child's id.
        let key_distance = u32::try_from(key_start - element_start).unwrap();
        let element = &mut page[element_start..element_start + ELEMENT_LEN];
        element[0..4].copy_from_slice(&key_distance.to_le_bytes());
        element[4..8].copy_from_slice(&1_u32.to_le_bytes());
        element[8..16].copy_from_slice(&(id + 1).to_le_bytes());
    }
    page
}

/// Returns a page that is zero apart from its header.
fn page_with_header(id: u64, kind: PageKind, element_count: usize) -> Vec<u8> {
    let header = PageHeader {
        id: PageId(id),
        flags: kind.flags(),
        count: u16::try_from(element_count).unwrap(),
        overflow: 0,
    };
    let mut page = vec![0; SMALL_PAGE_SIZE];
    header.encode(&mut page);
    page
}
