//! The fuzz targets for reading, checking and writing bolt databases.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::io;
use std::time::Duration;

use op_conductor_init::bolt::{
    self, Bucket, BulkWriter, Db, Error, MAX_PAGE_SIZE, PageId, PageKind, ReadAt, Reader, TreeItem,
};
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET};
use op_conductor_init::testing::{
    FoundLeaf, LeafReader, RetryPolicy, guess_page_size, read_committed,
};

use super::assert_has_message;
use crate::harness::generators::database::{Database, Pairs};
use crate::harness::recipe::{Recipe, generated_or_raw};

fn database_from_input(input: &[u8]) -> Cow<'_, [u8]> {
    generated_or_raw(input, |recipe| Database::generate(recipe).file)
}

/// Checks that reading any file terminates without a panic, whether by bucket, by page or by
/// scanning for leaves.
pub fn bolt_read(input: &[u8]) {
    let file = database_from_input(input);
    scan_for_leaves(&file);

    for meta_slot in 0..2 {
        let Ok(Some(reader)) = Reader::open_at(&file[..], meta_slot) else {
            continue;
        };
        exercise_bucket(&reader.root(), 2);
        let _ = reader.walk_tree(&mut |item| !format!("{item:?}").is_empty());
        for (_, page, _) in reader.page_map().unwrap().runs().take(64) {
            let _ = reader.page(page);
        }

        let current_leaves = Reader::open(&file[..]).unwrap().tree_leaves(None).unwrap();
        let leaves = reader.tree_leaves(Some(&current_leaves)).unwrap();
        assert!(leaves.iter().all(|page| page < reader.meta().high_water));
    }
}

/// Iterates over a bucket, looks up a present and an absent key, and does the same for nested
/// buckets down to `max_depth`.
fn exercise_bucket(bucket: &Bucket<'_, &[u8]>, max_depth: u32) {
    const MAX_NESTED_BUCKETS: usize = 8;

    let mut nested_names = Vec::new();
    let mut last_key = None;
    let mut cursor = bucket.cursor();
    while let Ok(Some(entry)) = cursor.next() {
        if entry.is_bucket() && max_depth > 0 && nested_names.len() < MAX_NESTED_BUCKETS {
            nested_names.push(entry.key.to_vec());
        }
        last_key = Some(entry.key.to_vec());
    }

    let _ = bucket.cursor().last();
    if let Some(last_key) = last_key {
        let absent_key = [last_key.as_slice(), &[0]].concat();
        let _ = bucket.get(&last_key);
        let _ = bucket.get(&absent_key);
        let _ = bucket.cursor().seek(&absent_key);
    }

    for name in nested_names {
        if let Ok(Some(nested)) = bucket.bucket(&name) {
            assert_eq!(nested.is_inline(), nested.header().root == PageId(0));
            exercise_bucket(&nested, max_depth - 1);
        }
    }
}

/// Tries to read every page as a leaf, as `salvage` does, and asserts that all values lie within
/// their page or bucket.
fn scan_for_leaves(file: &[u8]) {
    let page_size = guess_page_size(file).unwrap().unwrap_or(4096);
    assert!(page_size <= MAX_PAGE_SIZE);

    let mut reader = LeafReader::new(file, page_size).unwrap();
    for page in (0..reader.page_count()).map(PageId) {
        let Some(leaf) = reader.leaf(page).unwrap() else {
            continue;
        };
        for element in leaf.elements {
            assert!(element.value.end <= reader.run().len());
            if element.is_bucket
                && let Some(inline_leaf) = FoundLeaf::inline(reader.run(), &element.value)
            {
                assert!(
                    inline_leaf
                        .elements
                        .iter()
                        .all(|nested| nested.value.end <= element.value.end)
                );
            }
        }
    }
}

/// Reads all pairs of a valid database. Each key is prefixed with the path of its bucket, as in
/// `logs/KEY`.
fn read_all_pairs(file: &[u8]) -> Pairs {
    let mut pairs = Pairs::new();
    collect_pairs(&Reader::open(file).unwrap().root(), b"", &mut pairs);
    pairs
}

/// Adds the pairs of `bucket` and its nested buckets to `pairs`, with `prefix` before each key.
fn collect_pairs(bucket: &Bucket<'_, &[u8]>, prefix: &[u8], pairs: &mut Pairs) {
    let mut nested_names = Vec::new();
    let mut cursor = bucket.cursor();
    while let Some(entry) = cursor.next().unwrap() {
        if entry.is_bucket() {
            nested_names.push(entry.key.to_vec());
        } else {
            pairs.insert([prefix, entry.key].concat(), entry.value.to_vec());
        }
    }
    for name in nested_names {
        let nested = bucket.bucket(&name).unwrap().unwrap();
        collect_pairs(&nested, &[prefix, &name, b"/"].concat(), pairs);
    }
}

/// Checks that a file that passes `bolt::check` can be read completely, and has as many pages as
/// the check counted.
pub fn bolt_check(input: &[u8]) {
    let file = database_from_input(input);
    let check = bolt::check(&file[..]).unwrap();
    for problem in &check.problems {
        assert_has_message(problem);
    }
    if check
        .problems
        .iter()
        .any(|problem| !problem.kind.is_harmless())
    {
        return;
    }

    // This panics if any pair cannot be read.
    read_all_pairs(&file);

    let mut branch_count = 0;
    let mut leaf_count = 0;
    let reader = Reader::open(&file[..]).unwrap();
    reader
        .walk_tree(&mut |item| {
            match item {
                TreeItem::Page(page) if page.kind == PageKind::Branch => branch_count += 1,
                TreeItem::Page(_) => leaf_count += 1,
                _ => {}
            }
            // Continue the walk.
            true
        })
        .unwrap();
    assert_eq!(branch_count, check.pages.branch);
    assert_eq!(leaf_count, check.pages.leaf);
}

/// Checks that a valid database stays valid when pairs are written to it, has the old and the new
/// pairs, and can be compacted.
pub fn bolt_write(input: &[u8]) {
    let Some(mut recipe) = Recipe::from_input(input) else {
        return;
    };
    let file = Database::generate(&mut recipe).file;
    if !bolt::check(&file[..]).unwrap().problems.is_empty() {
        // Writing to a corrupt database may fail, but must not panic.
        let _ = write_random_pairs(file, &mut recipe, &mut Pairs::new());
        return;
    }

    let mut expected = read_all_pairs(&file);
    let file = match write_random_pairs(file, &mut recipe, &mut expected) {
        Ok(file) => file,
        // The name of a new bucket may already be the key of a value.
        Err(Error::Incompatible { .. }) => return,
        Err(error) => panic!("{error}"),
    };
    assert_eq!(bolt::check(&file[..]).unwrap().problems, []);
    assert!(read_all_pairs(&file) == expected);

    let compacted = copy_with_bulk_writer(&file, recipe.one_of(&[1024, 4096]));
    assert_eq!(bolt::check(&compacted[..]).unwrap().problems, []);
}

/// Copies Raft's two buckets into a new database.
fn copy_with_bulk_writer(file: &[u8], page_size: usize) -> Vec<u8> {
    let reader = Reader::open(file).unwrap();
    let mut writer = BulkWriter::new(Vec::new(), page_size).unwrap();
    for name in [LOGS_BUCKET, CONF_BUCKET] {
        let Ok(Some(source)) = reader.bucket(name) else {
            continue;
        };
        let mut target = writer.bucket(name, source.header().sequence).unwrap();
        let mut cursor = source.cursor();
        while let Some(entry) = cursor.next().unwrap() {
            target.push(entry.key, entry.value).unwrap();
        }
        target.finish().unwrap();
    }
    writer.finish().unwrap()
}

/// Commits one or two transactions and returns the new file. Each pair that is written is also
/// added to `written`.
fn write_random_pairs(
    file: Vec<u8>,
    recipe: &mut Recipe<'_>,
    written: &mut Pairs,
) -> Result<Vec<u8>, Error> {
    let mut db = Db::open(file)?;
    for _ in 0..=recipe.below(2) {
        let mut tx = db.begin()?;
        for _ in 0..recipe.below(6) {
            let bucket = recipe.one_of(&[LOGS_BUCKET, CONF_BUCKET, b"new"]);
            let key = recipe.number().to_be_bytes();
            let value = vec![7; recipe.one_of(&[0, 10, 300, 3000])];
            tx.create_bucket_if_not_exists(bucket)?;
            tx.put(bucket, &key, &value)?;
            written.insert([bucket, b"/", &key].concat(), value);
        }
        tx.commit()?;
    }
    Ok(db.into_storage())
}

/// Simulates a file that another process writes, by switching to its next version between reads.
struct ChangingFile {
    versions: Vec<Vec<u8>>,
    current_version: Cell<usize>,
    /// For each switch, the number of reads that precede it. The next switch is the last element.
    reads_until_switch: RefCell<Vec<u8>>,
}

impl ReadAt for &ChangingFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut reads_until_switch = self.reads_until_switch.borrow_mut();
        match reads_until_switch.last_mut() {
            Some(0) => {
                reads_until_switch.pop();
                let next_version = (self.current_version.get() + 1).min(self.versions.len() - 1);
                self.current_version.set(next_version);
            }
            Some(remaining) => *remaining -= 1,
            None => {}
        }
        self.versions[self.current_version.get()].read_at(buffer, offset)
    }

    fn byte_len(&self) -> io::Result<u64> {
        self.versions[self.current_version.get()].byte_len()
    }
}

/// Checks that reading a database during concurrent writes returns the content of one committed
/// version.
pub fn bolt_live(input: &[u8]) {
    let Some(mut recipe) = Recipe::from_input(input) else {
        return;
    };
    let Ok(versions) = generate_versions(&mut recipe) else {
        return;
    };
    let limits = RetryPolicy {
        attempts: 4,
        attempts_of_long: 2,
        long_len: recipe.one_of(&[1 << 20, 40 << 10]),
        copied_len: recipe.one_of(&[1 << 20, 0, 40 << 10]),
        pause: Duration::ZERO,
        // No commit follows the last version, so waiting for one would only waste time.
        next_commit: Duration::ZERO,
    };
    let file = ChangingFile {
        versions,
        current_version: Cell::new(0),
        reads_until_switch: RefCell::new(recipe.rest().iter().map(|byte| byte % 32).collect()),
    };

    match read_committed(limits, || Ok(&file), |reader, _| read_log_bucket(reader)) {
        Ok(entries) => {
            let mut readers = file
                .versions
                .iter()
                .filter_map(|version| Reader::open(version).ok());
            assert!(readers.any(|reader| read_log_bucket(&reader).unwrap() == entries));
        }
        Err(Error::Moving { attempts }) => assert!(attempts <= 4),
        Err(_) => {}
    }
}

/// Generates successive versions of one database. Occasionally one of them is all zeros.
fn generate_versions(recipe: &mut Recipe<'_>) -> Result<Vec<Vec<u8>>, Error> {
    let mut versions = vec![Database::with_pairs(recipe, LOGS_BUCKET, &Pairs::new()).file];
    for _ in 0..=recipe.below(5) {
        let latest = versions.last().unwrap().clone();
        versions.push(write_random_pairs(latest, recipe, &mut Pairs::new())?);
    }
    if recipe.one_in(8) {
        let position = recipe.below(versions.len());
        versions[position].fill(0);
    }
    Ok(versions)
}

/// Returns the pairs of Raft's `logs` bucket, or none if the bucket does not exist.
pub(super) fn read_log_bucket<R: ReadAt>(reader: &Reader<R>) -> Result<Pairs, Error> {
    let mut pairs = Pairs::new();
    if let Some(bucket) = reader.bucket(LOGS_BUCKET)? {
        let mut cursor = bucket.cursor();
        while let Some(entry) = cursor.next()? {
            pairs.insert(entry.key.to_vec(), entry.value.to_vec());
        }
    }
    Ok(pairs)
}
