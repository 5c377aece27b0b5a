//! A sample bolt file that has every kind of page, and the means to corrupt it.

mod cases;
mod editor;

pub(crate) use cases::CORRUPTION_CASES;
pub(crate) use editor::BoltFile;
use op_conductor_init::bolt::{Db, Problem, check};

/// The page size of [`sample_store`].
pub(crate) const SAMPLE_PAGE_SIZE: usize = 4096;
/// The length of the one value in [`sample_store`] that needs overflow pages.
const LONG_VALUE_LEN: usize = 40_000;

/// Returns an in-memory store that has the two empty buckets of raft-boltdb.
pub(crate) fn new_store(page_size: usize) -> Db<Vec<u8>> {
    let mut db = Db::create(Vec::new(), page_size).unwrap();
    create_raft_buckets(&mut db);
    db
}

/// Commits the transaction that raft-boltdb's `NewBoltStore` runs whenever it opens a file.
pub(crate) fn create_raft_buckets(db: &mut Db<Vec<u8>>) {
    let mut tx = db.begin().unwrap();
    tx.create_bucket_if_not_exists(b"logs").unwrap();
    tx.create_bucket_if_not_exists(b"conf").unwrap();
    tx.commit().unwrap();
}

/// Returns a valid file with a branch page, leaves and overflow pages in `logs`, two keys in the
/// inline bucket `conf`, and free pages.
pub(crate) fn sample_store() -> Vec<u8> {
    sample_store_with(|_, len| vec![7; len])
}

/// Returns a [`sample_store`] whose values `make_value` creates from their index and length.
pub(crate) fn sample_store_with(make_value: fn(u64, usize) -> Vec<u8>) -> Vec<u8> {
    let mut db = new_store(SAMPLE_PAGE_SIZE);
    for batch in 0..4_u64 {
        let mut tx = db.begin().unwrap();
        for index in batch * 10..batch * 10 + 10 {
            let len = if index == 25 { LONG_VALUE_LEN } else { 900 };
            tx.put(b"logs", &index.to_be_bytes(), &make_value(index, len))
                .unwrap();
        }
        tx.commit().unwrap();
    }

    let mut tx = db.begin().unwrap();
    tx.put(b"conf", b"CurrentTerm", &4_u64.to_be_bytes())
        .unwrap();
    tx.put(b"conf", b"LastVoteTerm", &4_u64.to_be_bytes())
        .unwrap();
    tx.commit().unwrap();
    db.into_storage()
}

/// Returns a new [`sample_store`] to which `corrupt` has been applied.
pub(crate) fn corrupt_sample_store(corrupt: fn(&mut BoltFile)) -> BoltFile {
    let mut file = BoltFile(sample_store());
    corrupt(&mut file);
    file
}

/// Returns the problems that the integrity check finds in `file`.
pub(crate) fn find_problems(file: &BoltFile) -> Vec<Problem> {
    check(file.0.as_slice()).unwrap().problems
}

/// Recomputes the checksum of a bolt meta, which is the FNV-1a hash of all fields before it. `meta`
/// starts after the page header.
pub(crate) fn repair_meta_checksum(meta: &mut [u8]) {
    const CHECKSUM_OFFSET: usize = 56;
    const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const FNV_PRIME: u64 = 0x0000_0100_0000_01b3;

    let mut checksum = FNV_OFFSET_BASIS;
    for &byte in &meta[..CHECKSUM_OFFSET] {
        checksum = (checksum ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
    }
    meta[CHECKSUM_OFFSET..CHECKSUM_OFFSET + 8].copy_from_slice(&checksum.to_le_bytes());
}
