//! Tests of the chain, on real log files whose blocks have made-up hashes.

use std::fs::{self, File};

use super::*;
use crate::bolt::BulkWriter;
use crate::payload::{BLOCK_NUMBER_OFFSET, Version};
use crate::raft::codec::encode_log;
use crate::raft::{LOG_FILE, LOGS_BUCKET, Log, LogType, Term};

/// Returns a block of the main branch.
pub(crate) fn block(number: u64) -> Head {
    Head {
        version: Version::V1,
        number,
        hash: hash(0, number),
        parent_hash: hash(0, number - 1),
        timestamp: 2 * number,
    }
}

/// Returns a block of a branch that begins with the block `first`.
pub(crate) fn fork(first: u64, number: u64) -> Head {
    Head {
        hash: hash(1, number),
        parent_hash: hash((number > first).into(), number - 1),
        ..block(number)
    }
}

fn hash(branch: u8, number: u64) -> Hash {
    let mut bytes = [branch; 32];
    bytes[..8].copy_from_slice(&number.to_be_bytes());
    Hash(bytes)
}

/// Returns the fixed part of an envelope, with the fields that [`Head::peek`] reads.
pub(crate) fn encode(head: &Head) -> Vec<u8> {
    let mut bytes = vec![0; 540];
    let mut put =
        |offset: usize, field: &[u8]| bytes[offset..][..field.len()].copy_from_slice(field);
    put(32, &head.parent_hash.0);
    put(BLOCK_NUMBER_OFFSET, &head.number.to_le_bytes());
    put(460, &head.timestamp.to_le_bytes());
    put(468, &508_u32.to_le_bytes());
    put(504, &head.hash.0);
    assert_eq!(Head::peek(&bytes), Ok(*head));
    bytes
}

/// Writes a log with these entries, where `None` is the no-op of a new leader.
pub(crate) fn write_entries(dir: &Path, entries: impl IntoIterator<Item = (u64, Option<Head>)>) {
    let entries = entries.into_iter();
    write_commands(
        dir,
        entries.map(|(index, head)| (index, head.as_ref().map(encode))),
    );
}

/// Writes a log like [`write_entries`], with the data of each command.
pub(crate) fn write_commands(
    dir: &Path,
    entries: impl IntoIterator<Item = (u64, Option<Vec<u8>>)>,
) {
    fs::create_dir_all(dir).unwrap();
    let mut writer = BulkWriter::new(File::create(dir.join(LOG_FILE)).unwrap(), 4096).unwrap();
    let mut bucket = writer.bucket(LOGS_BUCKET, 0).unwrap();
    for (index, data) in entries {
        let kind = data.as_ref().map_or(LogType::Noop, |_| LogType::Command);
        let entry = Log::new(Index(index), Term(1), kind, data.map(Into::into));
        let mut value = Vec::new();
        encode_log(&entry, &mut value);
        bucket.push(&Index(index).to_key(), &value).unwrap();
    }
    bucket.finish().unwrap();
    writer.finish().unwrap();
}

pub(crate) fn write_log(dir: &Path, blocks: impl IntoIterator<Item = Head>) {
    write_entries(dir, (1..).zip(blocks.into_iter().map(Some)));
}

fn write_snapshot(dir: &Path, index: u64, head: Head) {
    let name = format!("1-{index}-1");
    let snapshot_dir = dir.join("snapshots").join(&name);
    fs::create_dir_all(&snapshot_dir).unwrap();
    let meta = serde_json::json!({"Version": 1, "ID": name, "Index": index, "Term": 1});
    fs::write(snapshot_dir.join("meta.json"), meta.to_string()).unwrap();
    fs::write(snapshot_dir.join("state.bin"), encode(&head)).unwrap();
}

fn read(dir: &Path) -> RaftChain {
    RaftChain::read(dir, Index(0)).unwrap().unwrap()
}

fn read_blocks(chain: &RaftChain, trace: Trace) -> Vec<Head> {
    let mut reader = BlockReader::new(chain, trace);
    std::iter::from_fn(|| Some(reader.next_block().unwrap()?.head)).collect()
}

fn blocks_after(chain: &RaftChain, head: Head) -> Vec<Head> {
    match chain.locate(&head).unwrap() {
        Position::Below(trace) => read_blocks(chain, trace),
        position => panic!("{position:?}"),
    }
}

#[test]
fn block_is_located_by_number_and_hash() {
    let dir = tempfile::tempdir().unwrap();
    write_log(dir.path(), (4..=6).map(block));
    let chain = read(dir.path());
    let locate = |head: Head| chain.locate(&head).unwrap();

    assert!(matches!(locate(block(7)), Position::Above));
    assert!(matches!(locate(block(6)), Position::AtHead));
    assert_eq!(blocks_after(&chain, block(3)), [4, 5, 6].map(block));
    assert!(matches!(
        locate(block(1)),
        Position::BelowGap { last_missing: 3 }
    ));
    assert!(matches!(locate(fork(6, 6)), Position::OtherBranch));
    assert!(matches!(locate(fork(3, 3)), Position::OtherBranch));
}

#[test]
fn repeated_and_abandoned_blocks_are_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let branch = [6, 7, 8].map(|number| fork(6, number));
    write_log(
        dir.path(),
        [4, 4, 5, 6, 7].map(block).into_iter().chain(branch),
    );
    let chain = read(dir.path());
    assert_eq!(chain.superseding_block, None);
    assert_eq!(
        blocks_after(&chain, block(3)),
        [&[block(4), block(5)], &branch[..]].concat()
    );
}

#[test]
fn first_of_the_highest_blocks_is_the_head_even_after_a_rollback() {
    let dir = tempfile::tempdir().unwrap();
    write_log(dir.path(), [block(4), block(5), fork(5, 5)]);
    let chain = read(dir.path());
    assert_eq!(
        (chain.head, chain.superseding_block),
        (block(5), Some(fork(5, 5)))
    );

    write_entries(dir.path(), [(10, Some(fork(5, 5)))]);
    write_snapshot(dir.path(), 9, block(8));
    let chain = read(dir.path());
    assert_eq!(
        (chain.head, chain.superseding_block),
        (block(8), Some(fork(5, 5)))
    );
}

#[test]
fn entries_from_before_an_installed_snapshot_are_no_rollback() {
    let dir = tempfile::tempdir().unwrap();
    write_entries(dir.path(), [(1, Some(block(1))), (51, None)]);
    write_snapshot(dir.path(), 50, block(40));
    let chain = read(dir.path());
    assert_eq!(chain.superseding_block, None);
    assert_eq!(blocks_after(&chain, block(39)), [block(40)]);
}

#[test]
fn discarded_blocks_before_a_received_snapshot_are_not_in_the_chain() {
    const SNAPSHOT: u64 = 1 << 50;
    let old = [
        (1, Some(block(4))),
        (2, Some(block(5))),
        (3, Some(fork(6, 6))),
        (4, Some(fork(6, 7))),
    ];
    let new = [(SNAPSHOT + 1, None), (SNAPSHOT + 2, Some(block(6)))];
    for (new_count, head) in [(0, 5), (1, 5), (2, 6)] {
        let dir = tempfile::tempdir().unwrap();
        write_entries(dir.path(), old.iter().chain(&new[..new_count]).copied());
        write_snapshot(dir.path(), SNAPSHOT, block(5));

        let chain = read(dir.path());
        assert_eq!((chain.head, chain.superseding_block), (block(head), None));
        assert_eq!(
            blocks_after(&chain, block(3)),
            Vec::from_iter((4..=head).map(block))
        );
    }
}

#[test]
fn long_log_is_followed_across_windows_and_a_huge_gap() {
    let dir = tempfile::tempdir().unwrap();
    let blocks = (1..=3000).map(|number| (number, Some(block(number))));
    write_entries(dir.path(), blocks.chain([(u64::MAX - 1, None)]));
    let chain = read(dir.path());
    assert_eq!(
        blocks_after(&chain, block(1)),
        Vec::from_iter((2..=3000).map(block))
    );

    let limit = Amount {
        block_count: 5,
        len: 3 * 540,
    };
    assert_eq!(
        read_blocks(&chain, chain.trace(0, limit).unwrap()),
        [2998, 2999, 3000].map(block)
    );
}

#[test]
fn saved_blocks_and_replaced_logs_count_only_if_they_lead_to_the_head() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("a");
    let saved_dir = root.path().join("saved");
    write_log(&dir, [block(9)]);
    write_log(
        &root.path().join(".replaced-20260101T000000Z/a"),
        (6..=7).map(block),
    );
    let mut saved = SavedBlocks::read(&saved_dir).unwrap();
    for head in [fork(4, 4), block(5), block(8), fork(8, 8)] {
        saved.add(head, &encode(&head)).unwrap();
    }

    let gap_end = |chain: &RaftChain| match chain.locate(&block(3)).unwrap() {
        Position::BelowGap { last_missing } => last_missing,
        position => panic!("{position:?}"),
    };
    assert_eq!(gap_end(&read(&dir)), 8);
    let chain = read(&dir).with_other_sources(Some(&saved_dir));
    assert_eq!(gap_end(&chain), 4);
    assert_eq!(blocks_after(&chain, block(4)), [5, 6, 7, 8, 9].map(block));
}

#[test]
fn block_that_is_compacted_after_the_trace_is_read_from_another_source() {
    let dir = tempfile::tempdir().unwrap();
    let saved_dir = dir.path().join("saved");
    write_log(dir.path(), (4..=6).map(block));
    let chain = read(dir.path()).with_other_sources(Some(&saved_dir));
    let trace = chain.trace(4, Amount::UNLIMITED).unwrap();

    write_entries(dir.path(), [(4, None)]);
    write_snapshot(dir.path(), 3, block(6));
    let result = BlockReader::new(&chain, trace.clone()).next_block();
    assert!(matches!(result, Err(Error::Vanished(4))));

    let mut saved = SavedBlocks::read(&saved_dir).unwrap();
    for head in [block(4), block(5)] {
        saved.add(head, &encode(&head)).unwrap();
    }
    assert_eq!(read_blocks(&chain, trace), [4, 5, 6].map(block));
}
