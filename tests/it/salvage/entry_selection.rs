//! Which entries and which vote salvage chooses if a file holds several versions of them.

use std::ops::{Range, RangeInclusive};
use std::path::Path;

use op_conductor_init::bolt::{BulkWriter, Db, Reader};
use op_conductor_init::raft::{
    CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, LogType, Term,
};
use op_conductor_init::salvage::Salvaged;
use op_conductor_init::testing;

use super::finding_ids::{
    ENTRIES_MISSING, ENTRIES_NOT_USED, LAST_TRANSACTION_UNKNOWN, PAGES_OF_ANOTHER_LOG,
    TRANSACTIONS_INCONSISTENT, VOTE_MAY_BE_LOST,
};
use crate::common::salvage::history::EntryGenerator;
use crate::common::salvage::run_salvage;
use crate::common::state::add_snapshot;
use crate::common::{SplitMix, temp_dir};
use crate::fixtures::stores::encoded_entry;

const PAGE_SIZE: usize = 4096;

/// A key and its value in a bolt bucket.
type KeyValue = (Vec<u8>, Vec<u8>);

/// Builds a database with both of raft-boltdb's buckets, of which the bucket `name` holds `pairs`.
/// The file contains no earlier transaction.
fn build_store(name: &[u8], pairs: &[KeyValue]) -> Vec<u8> {
    let mut writer = BulkWriter::new(Vec::new(), 4096).unwrap();
    for bucket in [CONF_BUCKET, LOGS_BUCKET] {
        let mut bucket_writer = writer.bucket(bucket, 0).unwrap();
        if bucket == name {
            for (key, value) in pairs {
                bucket_writer.push(key, value).unwrap();
            }
        }
        bucket_writer.finish().unwrap();
    }
    writer.finish().unwrap()
}

/// Returns the entries 1 to `count` of term 1, each with a block.
fn block_entries(count: u64) -> Vec<KeyValue> {
    let mut random = SplitMix(3);
    let mut leader = EntryGenerator::new(&mut random);
    (1..=count)
        .map(|index| {
            (
                Index(index).to_key().to_vec(),
                leader.next_entry(index, 1, &mut random),
            )
        })
        .collect()
}

/// Returns an entry of term 1 whose data is not a block.
fn plain_entry(index: u64, data: &[u8]) -> KeyValue {
    (
        Index(index).to_key().to_vec(),
        encoded_entry(index, 1, LogType::Command, data),
    )
}

/// Builds a log with entries of `term` at `indexes`, none of which has a block.
fn log_of_term(term: u64, indexes: Range<u64>) -> Vec<u8> {
    let entries: Vec<KeyValue> = indexes
        .map(|index| {
            (
                Index(index).to_key().to_vec(),
                encoded_entry(index, term, LogType::Command, b"x"),
            )
        })
        .collect();
    build_store(LOGS_BUCKET, &entries)
}

/// Builds a stable store with a vote for `candidate` in the current term `term`.
fn stable_store(term: u64, candidate: &str) -> Vec<u8> {
    let encoded_term = term.to_be_bytes().to_vec();
    let pairs = [
        (CURRENT_TERM, encoded_term.clone()),
        (LAST_VOTE_CAND, candidate.into()),
        (LAST_VOTE_TERM, encoded_term),
    ];
    build_store(
        CONF_BUCKET,
        &pairs.map(|(key, value)| (key.as_bytes().to_vec(), value)),
    )
}

/// Appends the data pages of `source` to `file`, where no meta page leads to them.
fn with_unreachable_pages(mut file: Vec<u8>, source: &[u8]) -> Vec<u8> {
    for page in source.chunks_exact(PAGE_SIZE).skip(2) {
        let id = (file.len() / PAGE_SIZE) as u64;
        file.extend([&id.to_le_bytes()[..], &page[8..]].concat());
    }
    file
}

fn doubt_ids(salvaged: &Salvaged) -> Vec<&'static str> {
    salvaged
        .possible_losses
        .iter()
        .map(|loss| loss.id)
        .collect()
}

/// Salvages `log` in `dir`, and returns the first index of the result.
fn first_salvaged_index(dir: &Path, log: &[u8]) -> u64 {
    let (_, entries) = run_salvage(dir, log, &stable_store(1, "a:1"));
    *entries.keys().next().unwrap()
}

#[test]
fn unreachable_earlier_entries_are_recovered_only_if_raft_needs_them() {
    let dir = temp_dir();
    let all = block_entries(20);
    let log = with_unreachable_pages(
        build_store(LOGS_BUCKET, &all[10..]),
        &build_store(LOGS_BUCKET, &all[..10]),
    );

    assert_eq!(
        first_salvaged_index(dir.path(), &log),
        1,
        "Raft cannot start on a log that begins at 11"
    );
    add_snapshot(&dir.path().join("state/a"), 10, 1);
    assert_eq!(
        first_salvaged_index(dir.path(), &log),
        11,
        "the snapshot covers the earlier entries"
    );
}

#[test]
fn entries_without_blocks_are_not_reported_as_corrupt() {
    let written: Vec<KeyValue> = (1..=3).map(|index| plain_entry(index, b"set x")).collect();
    let (salvaged, entries) = run_salvage(
        temp_dir().path(),
        &build_store(LOGS_BUCKET, &written),
        &stable_store(1, "a:1"),
    );
    assert!(salvaged.nothing_lost, "{:?}", salvaged.possible_losses);
    assert_eq!(entries.len(), 3, "{:?}", salvaged.possible_losses);
}

/// Two different entries with the same index and term cannot both belong to this log.
#[test]
fn different_entry_in_the_previous_transaction_is_reported() {
    let mut db = Db::open(build_store(
        LOGS_BUCKET,
        &[plain_entry(1, b"a"), plain_entry(2, b"b")],
    ))
    .unwrap();
    let mut tx = db.begin().unwrap();
    for (key, value) in [plain_entry(1, b"x"), plain_entry(3, b"c")] {
        tx.put(LOGS_BUCKET, &key, &value).unwrap();
    }
    tx.commit().unwrap();
    let (salvaged, _) = run_salvage(
        temp_dir().path(),
        &db.into_storage(),
        &stable_store(1, "a:1"),
    );
    assert_eq!(
        doubt_ids(&salvaged),
        [PAGES_OF_ANOTHER_LOG],
        "{:?}",
        salvaged.possible_losses
    );
    assert_eq!(salvaged.possible_losses[0].place.first_index, Some(1));
}

/// The id of a doubt, and the range of entries that the doubt concerns.
#[derive(Debug, PartialEq)]
struct RangeDoubt {
    id: &'static str,
    indexes: RangeInclusive<u64>,
}

/// Salvages a log without meta pages that holds the entries 1 to 3 of term 3, and entries of term 1
/// at `older`. Returns each doubt except the one about the meta pages.
fn doubts_about_older_entries(older: Range<u64>) -> Vec<RangeDoubt> {
    let mut log = with_unreachable_pages(log_of_term(3, 1..4), &log_of_term(1, older));
    log[..2 * PAGE_SIZE].fill(0);
    let (salvaged, entries) = run_salvage(temp_dir().path(), &log, &stable_store(3, "a:1"));
    assert_eq!(entries.keys().copied().collect::<Vec<_>>(), [1, 2, 3]);
    salvaged
        .possible_losses
        .iter()
        .filter(|loss| loss.id != LAST_TRANSACTION_UNKNOWN)
        .map(|doubt| RangeDoubt {
            id: doubt.id,
            indexes: doubt.place.first_index.unwrap()..=doubt.place.last_index.unwrap(),
        })
        .collect()
}

/// Terms never decrease in a log, so such entries cannot continue it even if its end is unknown.
#[test]
fn entries_of_an_older_term_are_reported_and_left_out() {
    assert_eq!(
        doubts_about_older_entries(4..6),
        [RangeDoubt {
            id: ENTRIES_NOT_USED,
            indexes: 4..=5
        }]
    );
    assert_eq!(
        doubts_about_older_entries(6..8),
        [
            RangeDoubt {
                id: ENTRIES_MISSING,
                indexes: 4..=5
            },
            RangeDoubt {
                id: ENTRIES_NOT_USED,
                indexes: 6..=7
            }
        ]
    );
}

/// The number of transactions determines which copy comes first in the file.
#[test]
fn corrupt_block_is_replaced_by_an_intact_copy() {
    for count in [3, 4, 5] {
        let all = block_entries(count);
        let mut db = Db::open(build_store(LOGS_BUCKET, &all[..1])).unwrap();
        for (key, value) in &all[1..] {
            let mut tx = db.begin().unwrap();
            tx.put(LOGS_BUCKET, key, value).unwrap();
            tx.commit().unwrap();
        }

        // Find the current copy of the first entry.
        let mut file = db.into_storage();
        let root = Reader::open(&file[..])
            .unwrap()
            .bucket(LOGS_BUCKET)
            .unwrap()
            .unwrap()
            .header()
            .root;
        let root_offset = usize::try_from(root.0).unwrap() * PAGE_SIZE;
        let (_, value) = &all[0];
        let entry_offset = root_offset
            + file[root_offset..]
                .windows(value.len())
                .position(|bytes| bytes == value)
                .unwrap();
        // Flip a bit in the block's transaction.
        file[entry_offset + 700] ^= 1;
        let (salvaged, entries) = run_salvage(temp_dir().path(), &file, &stable_store(1, "a:1"));
        let (_, salvaged_value) = &entries[&1];
        assert!(
            salvaged_value == value,
            "{count}: {:?}",
            salvaged.possible_losses
        );
        assert_eq!(entries.len() as u64, count);
    }
}

/// Overwrites a page with the bytes of `entries`, without the element table that locates them.
fn overwrite_page(file: &mut [u8], page: usize, entries: &[KeyValue]) {
    let bytes: Vec<u8> = entries
        .iter()
        .flat_map(|(key, value)| [&key[..], value].concat())
        .collect();
    let page = &mut file[page * PAGE_SIZE..][..PAGE_SIZE];
    page.fill(0);
    page[100..100 + bytes.len()].copy_from_slice(&bytes);
}

/// Builds a log whose only entry, `long`, spans several pages, and overwrites one of those pages
/// with `entries`.
fn overwritten_log(long: KeyValue, entries: &[KeyValue]) -> Vec<u8> {
    let mut log = build_store(LOGS_BUCKET, &[long]);

    let first_page = (2..log.len() / PAGE_SIZE)
        .find(|page| log[page * PAGE_SIZE..][..PAGE_SIZE].ends_with(&[7; 100]))
        .unwrap();
    overwrite_page(&mut log, first_page + 2, entries);
    log
}

/// Salvages a log of the entries 1 to 4 that also holds the pages of `unreachable`, and returns the
/// indexes of the result.
fn salvaged_indexes(unreachable: &[u8]) -> Vec<u64> {
    let log = build_store(
        LOGS_BUCKET,
        &[1, 2, 3, 4].map(|index| plain_entry(index, b"x")),
    );
    let (_, entries) = run_salvage(
        temp_dir().path(),
        &with_unreachable_pages(log, unreachable),
        &stable_store(1, "a:1"),
    );
    entries.into_keys().collect()
}

#[test]
fn entries_are_found_inside_the_overflow_pages_that_they_overwrote() {
    let unreachable = overwritten_log(
        plain_entry(5, &[7; 14_000]),
        &[plain_entry(6, b"x"), plain_entry(7, b"x")],
    );
    assert_eq!(salvaged_indexes(&unreachable), [1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn entry_inside_the_data_of_another_entry_is_ignored() {
    let (_, inner_entry) = plain_entry(6, b"x");
    let mut unreachable = vec![0; 4 * PAGE_SIZE];
    overwrite_page(&mut unreachable, 2, &[plain_entry(5, &inner_entry)]);
    assert_eq!(salvaged_indexes(&unreachable), [1, 2, 3, 4, 5]);
}

/// The overflow count of such a leaf may be as wrong as its content.
#[test]
fn overflow_pages_of_a_leaf_without_valid_entries_are_searched() {
    let unreachable = overwritten_log(
        (Index(5).to_key().to_vec(), vec![7; 14_000]),
        &[plain_entry(5, b"x")],
    );
    assert_eq!(salvaged_indexes(&unreachable), [1, 2, 3, 4, 5]);
}

/// Only the last transaction can have written the entry, so the file has one page too many or too
/// few.
#[test]
fn second_copy_of_an_entry_of_the_last_transaction_is_reported() {
    let mut db = Db::open(build_store(
        LOGS_BUCKET,
        &[plain_entry(1, b"x"), plain_entry(2, b"x")],
    ))
    .unwrap();
    let mut tx = db.begin().unwrap();
    let (key, value) = plain_entry(3, b"x");
    tx.put(LOGS_BUCKET, &key, &value).unwrap();
    tx.commit().unwrap();
    let log = db.into_storage();
    let vote = stable_store(1, "a:1");

    // The log is intact as long as it has one copy of the entry.
    let (salvaged, _) = run_salvage(temp_dir().path(), &log, &vote);
    assert!(salvaged.nothing_lost);

    let (salvaged, _) = run_salvage(
        temp_dir().path(),
        &with_unreachable_pages(log, &build_store(LOGS_BUCKET, &[(key, value)])),
        &vote,
    );
    assert_eq!(
        doubt_ids(&salvaged),
        [TRANSACTIONS_INCONSISTENT],
        "{:?}",
        salvaged.possible_losses
    );
}

#[test]
fn newer_vote_on_an_unreachable_page_is_used_and_reported() {
    let log = build_store(LOGS_BUCKET, &block_entries(2));
    let (salvaged, _) = run_salvage(
        temp_dir().path(),
        &log,
        &with_unreachable_pages(stable_store(5, "a:1"), &stable_store(9, "b:1")),
    );
    assert_eq!(salvaged.current_term, Term(9));
    assert_eq!(salvaged.vote.as_ref().unwrap().candidate.as_str(), "b:1");
    assert_eq!(
        doubt_ids(&salvaged),
        [VOTE_MAY_BE_LOST],
        "{:?}",
        salvaged.possible_losses
    );
}

/// Salvages a server whose only entry has `log_term`, and checks that the reported current term is
/// the one that was written.
fn salvage_with_log_term(log_term: u64, stable: &[u8]) -> Salvaged {
    let dir = temp_dir();
    let (salvaged, _) = run_salvage(dir.path(), &log_of_term(log_term, 1..2), stable);
    let written = testing::read_stable_state(&dir.path().join("out/a")).unwrap();
    assert_eq!(written.current_term, Some(salvaged.current_term));
    salvaged
}

#[test]
fn current_term_is_at_least_that_of_the_log_and_never_implausibly_high() {
    let salvaged = salvage_with_log_term(5, &stable_store(5, "a:1"));
    assert_eq!(salvaged.current_term, Term(5));
    assert!(
        salvaged.possible_losses.is_empty(),
        "{:?}",
        salvaged.possible_losses
    );

    let salvaged = salvage_with_log_term(7, &stable_store(5, "a:1"));
    assert_eq!(salvaged.current_term, Term(7));
    assert_eq!(doubt_ids(&salvaged), [VOTE_MAY_BE_LOST]);

    let garbage = with_unreachable_pages(stable_store(5, "a:1"), &stable_store(u64::MAX, "b:1"));
    let salvaged = salvage_with_log_term(5, &garbage);
    assert_eq!(salvaged.current_term, Term(5));
    assert!(
        salvaged.possible_losses.is_empty(),
        "{:?}",
        salvaged.possible_losses
    );
}

#[test]
fn unknown_keys_in_the_stable_store_are_kept() {
    let dir = temp_dir();
    let pairs = [(b"Other".to_vec(), b"x".to_vec())];
    run_salvage(
        dir.path(),
        &build_store(LOGS_BUCKET, &block_entries(1)),
        &build_store(CONF_BUCKET, &pairs),
    );
    let written = testing::read_stable_state(&dir.path().join("out/a")).unwrap();
    assert_eq!(written.other, pairs);
}
