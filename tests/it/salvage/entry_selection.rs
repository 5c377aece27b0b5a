//! Which of several copies, states and runs of entries is taken.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use op_conductor_init::bolt::{BulkWriter, Db, Reader};
use op_conductor_init::raft::{
    CONF_BUCKET, CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LOGS_BUCKET, LogType, Term,
};
use op_conductor_init::report::Finding;
use op_conductor_init::salvage::Salvaged;
use op_conductor_init::state;

use super::command::lose_freelist;
use crate::common::SplitMix;
use crate::common::salvage::history::Leader;
use crate::common::salvage::run;
use crate::common::state::{cluster, run as run_command, snapshot};
use crate::common::temp_dir;
use crate::hostile::entry;

type Pair = (Vec<u8>, Vec<u8>);

/// A database with both of raft-boltdb's buckets, of which one has these pairs. It has no state before that.
fn store(name: &[u8], pairs: &[Pair]) -> Vec<u8> {
    let mut writer = BulkWriter::new(Vec::new(), 4096).unwrap();
    for bucket in [CONF_BUCKET, LOGS_BUCKET] {
        let mut bucket_writer = writer.bucket(bucket, 0).unwrap();
        pairs
            .iter()
            .filter(|_| bucket == name)
            .for_each(|(key, value)| bucket_writer.push(key, value).unwrap());
        bucket_writer.finish().unwrap();
    }
    writer.finish().unwrap()
}

/// Entries 1 to `count` of term 1, each with a block.
fn blocks(count: u64) -> Vec<Pair> {
    let mut random = SplitMix(3);
    let mut leader = Leader::new(&mut random);
    (1..=count)
        .map(|index| {
            (
                Index(index).to_key().to_vec(),
                leader.value(index, 1, &mut random),
            )
        })
        .collect()
}

/// An entry of term 1 that has no block.
fn other(index: u64, data: &[u8]) -> Pair {
    (
        Index(index).to_key().to_vec(),
        entry(index, 1, LogType::Command, data),
    )
}

fn stable(term: u64, candidate: &str) -> Vec<u8> {
    let number = term.to_be_bytes().to_vec();
    let pairs = [
        (CURRENT_TERM, number.clone()),
        (LAST_VOTE_CAND, candidate.into()),
        (LAST_VOTE_TERM, number),
    ];
    store(
        CONF_BUCKET,
        &pairs.map(|(key, value)| (key.as_bytes().to_vec(), value)),
    )
}

/// Puts the pages of another file behind all others, where no state leads to them.
fn with_lost_pages(mut file: Vec<u8>, of: &[u8]) -> Vec<u8> {
    for page in of.chunks_exact(4096).skip(2) {
        let id = (file.len() / 4096) as u64;
        file.extend([&id.to_le_bytes()[..], &page[8..]].concat());
    }
    file
}

fn doubts(salvaged: &Salvaged) -> Vec<&'static str> {
    salvaged.doubts.iter().map(|doubt| doubt.id).collect()
}

#[test]
fn entries_before_the_last_state_are_taken_if_raft_needs_them() {
    let dir = temp_dir();
    let all = blocks(20);
    let log = with_lost_pages(
        store(LOGS_BUCKET, &all[10..]),
        &store(LOGS_BUCKET, &all[..10]),
    );
    let first_found = |dir: &Path| *run(dir, &log, &stable(1, "a:1")).1.keys().next().unwrap();
    assert_eq!(
        first_found(dir.path()),
        1,
        "raft can't start on a log that begins at 11"
    );
    snapshot(&dir.path().join("state/a"), 10, 1);
    assert_eq!(first_found(dir.path()), 11, "the snapshot has the others");
}

#[test]
fn a_log_without_blocks_has_no_wrong_ones() {
    let entries: Vec<Pair> = (1..=3).map(|index| other(index, b"set x")).collect();
    let (salvaged, found) = run(
        temp_dir().path(),
        &store(LOGS_BUCKET, &entries),
        &stable(1, "a:1"),
    );
    assert!(
        salvaged.nothing_lost && found.len() == 3,
        "{:?}",
        salvaged.doubts
    );
}

/// What one page has for an entry and another page has for it too can't both be of this log.
#[test]
fn another_entry_in_the_state_before_is_a_doubt() {
    let mut db = Db::open(store(LOGS_BUCKET, &[other(1, b"a"), other(2, b"b")])).unwrap();
    let mut tx = db.begin().unwrap();
    for (key, value) in [other(1, b"x"), other(3, b"c")] {
        tx.put(LOGS_BUCKET, &key, &value).unwrap();
    }
    tx.commit().unwrap();
    let (salvaged, _) = run(temp_dir().path(), &db.into_storage(), &stable(1, "a:1"));
    assert_eq!(doubts(&salvaged), ["SALVAGE-012"], "{:?}", salvaged.doubts);
    assert_eq!(salvaged.doubts[0].place.first_index, Some(1));
}

/// After a log whose end is unknown, older entries can't follow.
#[test]
fn entries_of_an_older_term_are_named_and_left_out() {
    let of_term = |term: u64, indexes: std::ops::Range<u64>| -> Vec<Pair> {
        indexes
            .map(|index| {
                (
                    Index(index).to_key().to_vec(),
                    entry(index, term, LogType::Command, b"x"),
                )
            })
            .collect()
    };
    let found = |older: std::ops::Range<u64>| {
        let mut log = with_lost_pages(
            store(LOGS_BUCKET, &of_term(3, 1..4)),
            &store(LOGS_BUCKET, &of_term(1, older)),
        );
        log[..2 * 4096].fill(0);
        let (salvaged, entries) = run(temp_dir().path(), &log, &stable(3, "a:1"));
        assert_eq!(entries.keys().copied().collect::<Vec<_>>(), [1, 2, 3]);
        let range = |it: &Finding| (it.id, it.place.first_index, it.place.last_index);
        salvaged
            .doubts
            .iter()
            .map(range)
            .filter(|(id, ..)| *id != "SALVAGE-001")
            .collect::<Vec<_>>()
    };
    assert_eq!(found(4..6), [("SALVAGE-005", Some(4), Some(5))]);
    assert_eq!(
        found(6..8),
        [
            ("SALVAGE-004", Some(4), Some(5)),
            ("SALVAGE-005", Some(6), Some(7))
        ]
    );
}

/// Either copy may come first in the file.
#[test]
fn a_changed_block_is_replaced_by_a_right_copy() {
    for count in [3, 4, 5] {
        let all = blocks(count);
        let mut db = Db::open(store(LOGS_BUCKET, &all[..1])).unwrap();
        for (key, value) in &all[1..] {
            let mut tx = db.begin().unwrap();
            tx.put(LOGS_BUCKET, key, value).unwrap();
            tx.commit().unwrap();
        }
        let mut file = db.into_storage();
        let root = Reader::open(&file[..])
            .unwrap()
            .bucket(LOGS_BUCKET)
            .unwrap()
            .unwrap()
            .header()
            .root;
        let from = usize::try_from(root.0).unwrap() * 4096;
        let (_, value) = &all[0];
        let at = from
            + file[from..]
                .windows(value.len())
                .position(|bytes| bytes == value)
                .unwrap();
        // A byte of the block's transaction.
        file[at + 700] ^= 1;
        let (salvaged, found) = run(temp_dir().path(), &file, &stable(1, "a:1"));
        assert!(found[&1].1 == *value, "{count}: {:?}", salvaged.doubts);
        assert_eq!(found.len() as u64, count);
    }
}

/// Writes the bytes of entries over a page, without a table that says where they are.
fn write_over(file: &mut [u8], page: usize, entries: &[Pair]) {
    let bytes: Vec<u8> = entries
        .iter()
        .flat_map(|(key, value)| [&key[..], value].concat())
        .collect();
    let page = &mut file[page * 4096..][..4096];
    page.fill(0);
    page[100..100 + bytes.len()].copy_from_slice(&bytes);
}

/// A log whose only value takes several pages, one of which these entries were written over.
fn written_over(long: Pair, entries: &[Pair]) -> Vec<u8> {
    let mut log = store(LOGS_BUCKET, &[long]);
    let is_first = |page: &usize| log[page * 4096..][..4096].ends_with(&[7; 100]);
    let first = (2..log.len() / 4096).find(is_first).unwrap();
    write_over(&mut log, first + 2, entries);
    log
}

/// Indexes of the entries that are found in a log and in `lost`, to whose pages nothing leads.
fn found_with(lost: &[u8]) -> Vec<u64> {
    let log = store(LOGS_BUCKET, &[1, 2, 3, 4].map(|index| other(index, b"x")));
    run(
        temp_dir().path(),
        &with_lost_pages(log, lost),
        &stable(1, "a:1"),
    )
    .1
    .into_keys()
    .collect()
}

#[test]
fn entries_are_found_within_the_pages_of_one_that_they_were_written_over() {
    let lost = written_over(other(5, &[7; 14_000]), &[other(6, b"x"), other(7, b"x")]);
    assert_eq!(found_with(&lost), [1, 2, 3, 4, 5, 6, 7]);
}

#[test]
fn what_looks_like_an_entry_in_the_data_of_one_is_none() {
    let mut lost = vec![0; 4 * 4096];
    write_over(&mut lost, 2, &[other(5, &other(6, b"x").1)]);
    assert_eq!(found_with(&lost), [1, 2, 3, 4, 5]);
}

/// Its length may be as wrong as the rest of it.
#[test]
fn a_leaf_without_a_single_entry_explains_only_its_own_page() {
    let lost = written_over(
        (Index(5).to_key().to_vec(), vec![7; 14_000]),
        &[other(5, b"x")],
    );
    assert_eq!(found_with(&lost), [1, 2, 3, 4, 5]);
}

/// Nothing but the last transaction can have written it, so there is one page too many, or one too few.
#[test]
fn an_entry_of_the_last_transaction_on_an_older_page_is_a_doubt() {
    let mut db = Db::open(store(LOGS_BUCKET, &[other(1, b"x"), other(2, b"x")])).unwrap();
    let mut tx = db.begin().unwrap();
    let (key, value) = other(3, b"x");
    tx.put(LOGS_BUCKET, &key, &value).unwrap();
    tx.commit().unwrap();
    let (log, vote) = (db.into_storage(), stable(1, "a:1"));
    assert!(run(temp_dir().path(), &log, &vote).0.nothing_lost);
    let (salvaged, _) = run(
        temp_dir().path(),
        &with_lost_pages(log, &store(LOGS_BUCKET, &[(key, value)])),
        &vote,
    );
    assert_eq!(doubts(&salvaged), ["SALVAGE-007"], "{:?}", salvaged.doubts);
}

#[test]
fn a_newer_vote_that_the_last_state_does_not_lead_to_is_taken_and_a_doubt() {
    let log = store(LOGS_BUCKET, &blocks(2));
    let (salvaged, _) = run(
        temp_dir().path(),
        &log,
        &with_lost_pages(stable(5, "a:1"), &stable(9, "b:1")),
    );
    assert_eq!(
        (
            salvaged.current_term,
            salvaged.vote.as_ref().unwrap().candidate.as_str()
        ),
        (Term(9), "b:1")
    );
    assert_eq!(doubts(&salvaged), ["SALVAGE-008"], "{:?}", salvaged.doubts);
}

/// Its new databases are staged within it.
#[test]
fn a_linked_directory_is_salvaged_in_place() {
    let dir = temp_dir();
    let server = cluster(dir.path()).join("a");
    let disk = dir.path().join("disk");
    fs::rename(&server, &disk).unwrap();
    symlink(&disk, &server).unwrap();
    lose_freelist(&disk.join("raft-log.db"));
    let (code, stdout, stderr) = run_command(&[
        "salvage",
        "--in-place",
        "--state-dir",
        server.to_str().unwrap(),
    ]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    let found = fs::read(disk.join("raft-log.db")).unwrap();
    assert_eq!(
        Reader::open(&found[..]).unwrap().check().unwrap().problems,
        []
    );
    assert!(fs::symlink_metadata(&server).unwrap().is_symlink() && !disk.join("a").exists());
}

#[test]
fn a_term_is_at_least_that_of_the_last_entry_and_at_most_one_that_raft_can_reach() {
    let of_term = |term| {
        store(
            LOGS_BUCKET,
            &[(
                Index(1).to_key().to_vec(),
                entry(1, term, LogType::Command, b"x"),
            )],
        )
    };
    let found = |log_term, stable: &[u8]| {
        let dir = temp_dir();
        let (salvaged, _) = run(dir.path(), &of_term(log_term), stable);
        let written = state::stable_state(&dir.path().join("out/a")).unwrap();
        assert_eq!(written.current_term, Some(salvaged.current_term));
        (salvaged.current_term.0, doubts(&salvaged))
    };
    assert_eq!(found(5, &stable(5, "a:1")), (5, vec![]));
    assert_eq!(found(7, &stable(5, "a:1")), (7, vec!["SALVAGE-008"]));
    let garbage = with_lost_pages(stable(5, "a:1"), &stable(u64::MAX, "b:1"));
    assert_eq!(found(5, &garbage), (5, vec![]));
}

#[test]
fn what_others_have_stored_beside_the_vote_is_kept() {
    let dir = temp_dir();
    let pairs = [(b"Other".to_vec(), b"x".to_vec())];
    run(
        dir.path(),
        &store(LOGS_BUCKET, &blocks(1)),
        &store(CONF_BUCKET, &pairs),
    );
    let written = state::stable_state(&dir.path().join("out/a")).unwrap();
    assert_eq!(written.other, pairs);
}
