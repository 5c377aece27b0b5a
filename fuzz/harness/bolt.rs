//! Databases: read, checked, written to, and read while another process writes.

use std::cell::{Cell, RefCell};
use std::io;
use std::time::Duration;

use op_conductor_init::bolt::{
    self, Bucket, BulkWriter, Db, Error, FoundLeaf, LeafReader, Limits, MAX_PAGE_SIZE, PageId,
    PageKind, ReadAt, Reader, guess_page_size, read_committed,
};
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET};

use super::database::{Database, Pairs};
use super::recipe::Recipe;

/// The database that an input is, or that it has the recipe of.
fn file(input: &[u8]) -> Vec<u8> {
    Recipe::of(input).map_or_else(
        || input.to_vec(),
        |mut recipe| Database::new(&mut recipe).file,
    )
}

/// Reads a file in all ways that there are: buckets, pages, trees, and leaves that no tree leads
/// to.
pub fn bolt_read(input: &[u8]) {
    let file = file(input);
    read_leaves(&file);
    for slot in 0..2 {
        let Ok(Some(reader)) = Reader::open_at(&file[..], slot) else {
            continue;
        };
        walk(&reader.root(), 2);
        let _ = reader.walk_tree(&mut |item| !format!("{item:?}").is_empty());
        let survey = reader.survey().unwrap();
        for (_, page, _) in survey.runs().take(64) {
            let _ = reader.page(page);
        }
        let other = Reader::open(&file[..]).unwrap().tree_leaves(None).unwrap();
        assert!(
            reader
                .tree_leaves(Some(&other))
                .unwrap()
                .iter()
                .all(|page| page < reader.meta().high_water)
        );
    }
}

/// Walks a bucket and those in it, and looks up its last key, and one that isn't there.
fn walk(bucket: &Bucket<'_, &[u8]>, levels: u32) {
    let mut cursor = bucket.cursor();
    let mut nested = Vec::new();
    let mut last: Option<Vec<u8>> = None;
    while let Ok(Some(entry)) = cursor.next() {
        if entry.is_bucket() && levels > 0 && nested.len() < 8 {
            nested.push(entry.key.to_vec());
        }
        last = Some(entry.key.to_vec());
    }
    let _ = bucket.cursor().last();
    if let Some(mut last) = last {
        let _ = bucket.get(&last);
        last.push(0);
        let _ = bucket.get(&last);
        let _ = bucket.cursor().seek(&last).map(|found| found.is_some());
    }
    for name in nested {
        if let Ok(Some(inner)) = bucket.bucket(&name) {
            assert_eq!(inner.is_inline(), inner.header().root == PageId(0));
            walk(&inner, levels - 1);
        }
    }
}

/// Takes every page for a leaf.
fn read_leaves(file: &[u8]) {
    let page_size = guess_page_size(file).unwrap().unwrap_or(4096);
    assert!(page_size <= MAX_PAGE_SIZE);
    let mut leaves = LeafReader::new(file, page_size).unwrap();
    for page in (0..leaves.page_count()).map(PageId) {
        let Some(FoundLeaf { elements, .. }) = leaves.leaf(page).unwrap() else {
            continue;
        };
        for element in elements {
            assert!(element.value.end <= leaves.run().len());
            let inner = element
                .is_bucket
                .then(|| FoundLeaf::inline(leaves.run(), &element.value))
                .flatten();
            assert!(inner.is_none_or(|inner| {
                inner
                    .elements
                    .iter()
                    .all(|it| it.value.end <= element.value.end)
            }));
        }
    }
}

/// The pairs of a bucket and of all buckets in it.
fn pairs(bucket: &Bucket<'_, &[u8]>, prefix: &[u8], found: &mut Pairs) {
    let mut cursor = bucket.cursor();
    let mut nested = Vec::new();
    while let Some(entry) = cursor.next().unwrap() {
        if entry.is_bucket() {
            nested.push(entry.key.to_vec());
        } else {
            found.insert([prefix, entry.key].concat(), entry.value.to_vec());
        }
    }
    for name in nested {
        pairs(
            &bucket.bucket(&name).unwrap().unwrap(),
            &[prefix, &name, b"/"].concat(),
            found,
        );
    }
}

/// Checks a file. What is sound can be read to its end, and a survey counts the same pages.
pub fn bolt_check(input: &[u8]) {
    let file = file(input);
    let check = bolt::check(&file[..]).unwrap();
    for problem in &check.problems {
        assert!(!problem.to_string().is_empty());
    }
    if !check
        .problems
        .iter()
        .all(|problem| problem.kind.is_harmless())
    {
        return;
    }
    let reader = Reader::open(&file[..]).unwrap();
    pairs(&reader.root(), b"", &mut Pairs::new());
    let mut counts = [0, 0];
    let count = |kind| match kind {
        PageKind::Branch => 0,
        _ => 1,
    };
    reader
        .walk_tree(&mut |item| {
            if let bolt::TreeItem::Page(page) = item {
                counts[count(page.kind)] += 1;
            }
            true
        })
        .unwrap();
    assert_eq!(counts, [check.pages.branch, check.pages.leaf]);
}

/// Puts pairs into a file. A sound one is sound afterwards, has them, and all that it had; so has
/// its packed copy.
pub fn bolt_write(input: &[u8]) {
    let Some(mut recipe) = Recipe::of(input) else {
        return;
    };
    let file = Database::new(&mut recipe).file;
    let is_sound = bolt::check(&file[..]).unwrap().problems.is_empty();
    let mut expected = Pairs::new();
    if is_sound {
        pairs(&Reader::open(&file[..]).unwrap().root(), b"", &mut expected);
    }
    let file = match put(file, &mut recipe, &mut expected) {
        Ok(file) => file,
        // The name of a bucket may be that of a value.
        Err(Error::Incompatible { .. }) => return,
        Err(error) => return assert!(!is_sound, "{error}"),
    };
    if !is_sound {
        return;
    }
    assert_eq!(bolt::check(&file[..]).unwrap().problems, []);
    let reader = Reader::open(&file[..]).unwrap();
    let mut found = Pairs::new();
    pairs(&reader.root(), b"", &mut found);
    assert!(found == expected);
    let mut writer = BulkWriter::new(Vec::new(), recipe.one_of(&[1024, 4096])).unwrap();
    for name in [LOGS_BUCKET, CONF_BUCKET] {
        let Ok(Some(from)) = reader.bucket(name) else {
            continue;
        };
        let (mut to, mut cursor) = (
            writer.bucket(name, from.header().sequence).unwrap(),
            from.cursor(),
        );
        while let Some(entry) = cursor.next().unwrap() {
            to.push(entry.key, entry.value).unwrap();
        }
        to.finish().unwrap();
    }
    let packed = writer.finish().unwrap();
    assert_eq!(bolt::check(&packed[..]).unwrap().problems, []);
}

/// One or two transactions; `expected` gets what is put.
fn put(file: Vec<u8>, recipe: &mut Recipe<'_>, expected: &mut Pairs) -> Result<Vec<u8>, Error> {
    let mut db = Db::open(file)?;
    for _ in 0..1 + recipe.below(2) {
        let mut tx = db.begin()?;
        for _ in 0..recipe.below(6) {
            let (name, key) = (
                recipe.one_of(&[LOGS_BUCKET, CONF_BUCKET, b"new"]),
                recipe.number().to_be_bytes(),
            );
            let value = vec![7; recipe.one_of(&[0, 10, 300, 3000])];
            tx.create_bucket_if_not_exists(name)?;
            tx.put(name, &key, &value)?;
            expected.insert([name, b"/", &key].concat(), value);
        }
        tx.commit()?;
    }
    Ok(db.into_storage())
}

/// A file that another process writes: after some reads it is at its next state.
struct Moving<'s> {
    states: &'s [Vec<u8>],
    at: &'s Cell<usize>,
    /// Reads that are left before each move.
    reads: &'s RefCell<Vec<u8>>,
}

impl ReadAt for Moving<'_> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut reads = self.reads.borrow_mut();
        match reads.last_mut() {
            Some(0) => {
                reads.pop();
                self.at.set((self.at.get() + 1).min(self.states.len() - 1));
            }
            Some(left) => *left -= 1,
            None => {}
        }
        self.states[self.at.get()].read_at(buf, offset)
    }

    fn byte_len(&self) -> io::Result<u64> {
        self.states[self.at.get()].byte_len()
    }
}

/// Reads a database while it is written: what is returned is one of the states that it had.
pub fn bolt_live(input: &[u8]) {
    let Some(mut recipe) = Recipe::of(input) else {
        return;
    };
    let mut states = vec![Database::of(&mut recipe, LOGS_BUCKET, &Pairs::new()).file];
    for _ in 0..1 + recipe.below(5) {
        let last = states.last().unwrap().clone();
        let Ok(next) = put(last, &mut recipe, &mut Pairs::new()) else {
            return;
        };
        states.push(next);
    }
    if recipe.one_in(8) {
        let at = recipe.below(states.len());
        states[at].fill(0);
    }
    let limits = Limits {
        attempts: 4,
        attempts_of_long: 2,
        long_len: recipe.one_of(&[1 << 20, 40 << 10]),
        copied_len: recipe.one_of(&[1 << 20, 0, 40 << 10]),
        pause: Duration::ZERO,
        // After the last state nothing is committed, and to wait for that is most of the time
        // otherwise.
        next_commit: Duration::ZERO,
    };
    let (at, reads) = (
        Cell::new(0),
        RefCell::new(recipe.rest().iter().map(|reads| reads % 32).collect()),
    );
    let open = || {
        Ok(Moving {
            states: &states,
            at: &at,
            reads: &reads,
        })
    };
    match read_committed(limits, open, |reader, _| logs(reader)) {
        Ok(found) => {
            let is_it = |state: &Vec<u8>| {
                Reader::open(state).is_ok_and(|reader| logs(&reader).unwrap() == found)
            };
            assert!(states.iter().any(is_it));
        }
        Err(Error::Moving { attempts }) => assert!(attempts <= 4),
        Err(_) => {}
    }
}

/// The pairs of the bucket of entries.
fn logs<R: ReadAt>(reader: &Reader<R>) -> Result<Pairs, Error> {
    let mut found = Pairs::new();
    let Some(bucket) = reader.bucket(LOGS_BUCKET)? else {
        return Ok(found);
    };
    let mut cursor = bucket.cursor();
    while let Some(entry) = cursor.next()? {
        found.insert(entry.key.to_vec(), entry.value.to_vec());
    }
    Ok(found)
}
