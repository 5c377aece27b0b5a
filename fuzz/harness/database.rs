//! Databases by recipe: written by the library, then bent.

use std::collections::BTreeMap;

use op_conductor_init::bolt::{BulkWriter, Db, PageHeader, PageId, PageKind, Reader};
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET};

use super::recipe::Recipe;

/// A file with buckets in buckets, which bbolt wrote.
const NESTED: &[u8] = include_bytes!("../../tests/vectors/bolt/nested.db");
/// Bytes of all keys and values of a database: more would only be slower.
const MOST_LEN: usize = 48 << 10;
const PAGE_HEADER_LEN: usize = 16;
const ELEMENT_LEN: usize = 16;

pub(crate) type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// A database under the knife.
#[derive(Clone)]
pub(crate) struct Database {
    pub(crate) page_size: usize,
    pub(crate) file: Vec<u8>,
    /// The file before its last transaction.
    before: Vec<u8>,
}

impl Database {
    /// Any database, sound or not.
    pub(crate) fn new(recipe: &mut Recipe<'_>) -> Database {
        let mut database = match recipe.below(8) {
            7 => Database::from_file(NESTED.to_vec(), 1024),
            5 => Database::from_file(ladder(recipe.below(80), 1 + recipe.below(40)), 1024),
            form => {
                let transactions = transactions(recipe);
                Database::written(recipe, form == 6, &transactions)
            }
        };
        database.bend(recipe);
        database
    }

    /// A database of raft's with these pairs in `bucket`, in one or two transactions.
    pub(crate) fn of(recipe: &mut Recipe<'_>, bucket: &'static [u8], pairs: &Pairs) -> Database {
        let form = recipe.byte();
        let at = if form & 1 == 0 {
            pairs.len() / 2
        } else {
            pairs.len().saturating_sub(1)
        };
        let put = |(key, value): (&Vec<u8>, &Vec<u8>)| (bucket, key.clone(), value.clone());
        let transactions = [
            pairs.iter().take(at).map(put).collect(),
            pairs.iter().skip(at).map(put).collect(),
        ];
        Database::written(recipe, form & 14 == 14, &transactions)
    }

    /// A file that is there.
    pub(crate) fn from_file(file: Vec<u8>, page_size: usize) -> Database {
        Database {
            page_size,
            file,
            before: Vec::new(),
        }
    }

    /// A database of raft's with these pairs in `bucket`, however many.
    pub(crate) fn long(bucket: &'static [u8], pairs: &Pairs) -> Database {
        let transaction = pairs
            .iter()
            .map(|(key, value)| (bucket, key.clone(), value.clone()))
            .collect();
        let (file, before) = put(4096, &[transaction]);
        Database {
            page_size: 4096,
            file,
            before,
        }
    }

    fn written(recipe: &mut Recipe<'_>, is_packed: bool, transactions: &[Transaction]) -> Database {
        let page_size = recipe.one_of(&[1024, 1024, 1024, 4096, 2048]);
        let (file, before) = if is_packed {
            (packed(page_size, transactions), Vec::new())
        } else {
            put(page_size, transactions)
        };
        let mut database = Database {
            page_size,
            file,
            before,
        };
        // Most of the rest is zeros, which only take time.
        let used = database.used_pages() * page_size;
        database.file.truncate(used.max(2 * page_size));
        database
    }

    fn used_pages(&self) -> usize {
        let high_water =
            Reader::open(&self.file[..]).map_or(2, |reader| reader.meta().high_water.0);
        usize::try_from(high_water)
            .unwrap()
            .min(self.file.len() / self.page_size)
    }

    /// Bends the file in some places.
    pub(crate) fn bend(&mut self, recipe: &mut Recipe<'_>) {
        for _ in 0..recipe.below(6) {
            self.bend_once(recipe);
        }
    }

    fn bend_once(&mut self, recipe: &mut Recipe<'_>) {
        let (page_size, pages) = (self.page_size, (self.file.len() / self.page_size).max(1));
        let page = recipe.below(pages) * page_size;
        match recipe.below(16) {
            // Id, flags, count and overflow of a page.
            0..=2 => {
                let (at, len) = recipe.one_of(&[(10, 2), (8, 2), (12, 4), (0, 8)]);
                self.change(&[page + at], len, recipe);
            }
            // A field of an element, or an id in the freelist.
            3..=5 => {
                let element = page + PAGE_HEADER_LEN + ELEMENT_LEN * recipe.below(64);
                let (at, len) = recipe.one_of(&[(0, 4), (4, 4), (8, 4), (12, 4), (8, 8), (0, 8)]);
                self.change(&[element + at], len, recipe);
            }
            // Somewhere in the data of an element: a bucket has its header there, or its page.
            6 | 7 => {
                let element = page + PAGE_HEADER_LEN + ELEMENT_LEN * recipe.below(64);
                let pos = self.file.get(element + 4..element + 8).map_or(0, |pos| {
                    usize::try_from(u32::from_le_bytes(pos.try_into().unwrap())).unwrap()
                });
                let at = recipe.below(80);
                let len = recipe.one_of(&[1, 2, 4, 8]);
                self.change(
                    &[element.saturating_add(pos).saturating_add(at)],
                    len,
                    recipe,
                );
            }
            // A field of a meta, or of both.
            8 | 9 => {
                let (at, len) = recipe.one_of(&[
                    (32, 8),
                    (48, 8),
                    (56, 8),
                    (64, 8),
                    (24, 4),
                    (40, 8),
                    (16, 4),
                    (20, 4),
                    (28, 4),
                ]);
                let slots = recipe.one_of(&[&[0, 1][..], &[0], &[1]]);
                let fields: Vec<usize> = slots.iter().map(|slot| slot * page_size + at).collect();
                self.change(&fields, len, recipe);
                mend_metas(&mut self.file, page_size);
            }
            // A checksum; or no freelist on the disk.
            10 => match recipe.below(3) {
                2 => {
                    for slot in 0..2 {
                        self.set(slot * page_size + 48, &[0xff; 8]);
                    }
                    mend_metas(&mut self.file, page_size);
                }
                slot => self.change(&[slot * page_size + 72], 8, recipe),
            },
            // A page in the place of another: with its own number, or with that of the place.
            11 => {
                let to = recipe.below(pages);
                let Some(bytes) = self.file.get(page..page + page_size).map(<[u8]>::to_vec) else {
                    return;
                };
                self.set_page(to, &bytes, recipe.one_in(2));
            }
            // Pages that the last transactions did not write.
            12 => {
                for at in page / page_size..(page / page_size + 1 + recipe.below(3)).min(pages) {
                    let old = self
                        .before
                        .get(at * page_size..(at + 1) * page_size)
                        .map(<[u8]>::to_vec);
                    old.iter().for_each(|old| self.set_page(at, old, false));
                }
            }
            13 => {
                let end = (page + recipe.one_of(&[0, 1, 16, 512, 1023])).min(self.file.len());
                self.file.truncate(end);
            }
            14 => {
                let bytes = recipe.bytes();
                let at = page + recipe.below(page_size);
                let end = (at + bytes.len()).min(self.file.len());
                if let Some(place) = self.file.get_mut(at..end) {
                    place.copy_from_slice(&bytes[..place.len()]);
                }
            }
            _ => {
                let end = (page + page_size).min(self.file.len());
                self.file[page..end].fill(0);
            }
        }
    }

    fn set_page(&mut self, to: usize, bytes: &[u8], renumber: bool) {
        let at = to * self.page_size;
        if let Some(place) = self.file.get_mut(at..at + self.page_size) {
            place.copy_from_slice(bytes);
            if renumber {
                place[..8].copy_from_slice(&(to as u64).to_le_bytes());
            }
        }
    }

    fn set(&mut self, at: usize, bytes: &[u8]) {
        if let Some(place) = self.file.get_mut(at..at + bytes.len()) {
            place.copy_from_slice(bytes);
        }
    }

    /// Puts another number of `len` bytes in the place of the first of `fields`, and in those of
    /// the others.
    fn change(&mut self, fields: &[usize], len: usize, recipe: &mut Recipe<'_>) {
        let field = |at: usize| at..at.saturating_add(len);
        let Some(first) = self.file.get(field(fields[0])) else {
            return;
        };
        let mut old = [0; 8];
        old[..len].copy_from_slice(first);
        let new = recipe.instead_of(u64::from_le_bytes(old)).to_le_bytes();
        for at in fields {
            if let Some(field) = self.file.get_mut(field(*at)) {
                field.copy_from_slice(&new[..len]);
            }
        }
    }
}

/// A file that is bent where the `choices` say.
pub fn bent(file: Vec<u8>, page_size: usize, choices: &[u8]) -> Vec<u8> {
    let mut database = Database::from_file(file, page_size);
    database.bend(&mut Recipe(choices));
    database.file
}

/// Keys and values, by the bucket that they are put into.
type Transaction = Vec<(&'static [u8], Vec<u8>, Vec<u8>)>;

/// Pairs of all lengths, in any order; long keys make a high tree of few pairs.
fn transactions(recipe: &mut Recipe<'_>) -> Vec<Transaction> {
    let (mut transactions, mut len, mut next) = (Vec::new(), 0, 0_u64);
    for _ in 0..1 + recipe.below(6) {
        let mut transaction = Transaction::new();
        for _ in 0..recipe.below(4) {
            let bucket = recipe.one_of(&[LOGS_BUCKET, LOGS_BUCKET, CONF_BUCKET, b"other"]);
            let more_key_len = recipe.one_of(&[0, 0, 1, 200, 450]);
            let value_len = recipe.one_of(&[8, 0, 60, 250, 1100, 5000]);
            let step = recipe.one_of(&[1, 1, 3, u64::MAX, 1 << 40]);
            for _ in 0..recipe.byte() % 64 {
                next = next.wrapping_add(step);
                len += 8 + more_key_len + value_len;
                if len > MOST_LEN {
                    break;
                }
                let key = [&next.to_be_bytes()[..], &vec![b'k'; more_key_len]].concat();
                transaction.push((bucket, key, vec![next.to_le_bytes()[0]; value_len]));
            }
        }
        transactions.push(transaction);
    }
    transactions
}

/// The file that put transactions write, and that before the last one.
fn put(page_size: usize, transactions: &[Transaction]) -> (Vec<u8>, Vec<u8>) {
    let mut db = Db::create(Vec::new(), page_size).unwrap();
    let mut tx = db.begin().unwrap();
    for name in [LOGS_BUCKET, CONF_BUCKET, b"other"] {
        tx.create_bucket_if_not_exists(name).unwrap();
    }
    tx.commit().unwrap();
    let mut before = Vec::new();
    for (number, transaction) in transactions.iter().enumerate() {
        if number + 1 == transactions.len() {
            let storage = db.into_storage();
            before.clone_from(&storage);
            db = Db::open(storage).unwrap();
        }
        let mut tx = db.begin().unwrap();
        for (bucket, key, value) in transaction {
            tx.put(bucket, key, value).unwrap();
        }
        tx.commit().unwrap();
    }
    (db.into_storage(), before)
}

/// A tree of branches, each of which leads to the next in so many `ways`: there are ways^levels to
/// its leaf.
fn ladder(levels: usize, ways: usize) -> Vec<u8> {
    const PAGE: usize = 1024;
    let (mut file, _) = put(PAGE, &[Transaction::new()]);
    let first = file.len() / PAGE;
    let header = |id: usize, kind: PageKind, count: usize| {
        let mut page = vec![0; PAGE];
        let (id, flags, count) = (
            PageId(id as u64),
            kind.flags(),
            u16::try_from(count).unwrap(),
        );
        PageHeader {
            id,
            flags,
            count,
            overflow: 0,
        }
        .encode(&mut page);
        page
    };
    for level in first..first + levels {
        let mut page = header(level, PageKind::Branch, ways);
        for way in 0..ways {
            let (element, key) = (
                PAGE_HEADER_LEN + ELEMENT_LEN * way,
                PAGE_HEADER_LEN + ELEMENT_LEN * ways + way,
            );
            page[element..element + 4]
                .copy_from_slice(&u32::try_from(key - element).unwrap().to_le_bytes());
            page[element + 4] = 1;
            page[element + 8..element + 16].copy_from_slice(&(level as u64 + 1).to_le_bytes());
            page[key] = u8::try_from(way).unwrap();
        }
        file.extend(page);
    }
    file.extend(header(first + levels, PageKind::Leaf, 0));
    for slot in 0..2 {
        let meta = &mut file[slot * PAGE..];
        meta[32..40].copy_from_slice(&(first as u64).to_le_bytes());
        meta[56..64].copy_from_slice(&((first + levels + 1) as u64).to_le_bytes());
    }
    mend_metas(&mut file, PAGE);
    file
}

/// The file that the bulk writer writes.
fn packed(page_size: usize, transactions: &[Transaction]) -> Vec<u8> {
    let mut writer = BulkWriter::new(Vec::new(), page_size).unwrap();
    for name in [LOGS_BUCKET, CONF_BUCKET] {
        let of_bucket = transactions
            .iter()
            .flatten()
            .filter(|(bucket, ..)| *bucket == name);
        let pairs: BTreeMap<&Vec<u8>, &Vec<u8>> =
            of_bucket.map(|(_, key, value)| (key, value)).collect();
        let mut bucket = writer.bucket(name, 7).unwrap();
        pairs
            .iter()
            .for_each(|(key, value)| bucket.push(key, value).unwrap());
        bucket.finish().unwrap();
    }
    writer.finish().unwrap()
}

/// Makes the checksums of both metas right, FNV-1a over all before them: without that, no change
/// comes further than there.
pub fn mend_metas(file: &mut [u8], page_size: usize) {
    for slot in 0..2 {
        if let Some(meta) = file.get_mut(slot * page_size + 16..slot * page_size + 80) {
            let step =
                |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
            let sum = meta[..56].iter().fold(0xcbf2_9ce4_8422_2325, step);
            meta[56..].copy_from_slice(&sum.to_le_bytes());
        }
    }
}
