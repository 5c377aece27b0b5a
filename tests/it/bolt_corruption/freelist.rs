//! Bolt files whose freelist is absent or very long.

use op_conductor_init::bolt::{Db, PageHeader, PageId, check};

use crate::common::bolt_corruption::{BoltFile, find_problems, new_store, sample_store};

#[test]
fn unsynced_freelist_is_valid_and_the_next_commit_writes_one() {
    let mut file = BoltFile(sample_store());
    file.set_meta(|meta| meta.freelist = None);
    assert_eq!(find_problems(&file), []);
    let mut db = Db::open(file.0).unwrap();
    let mut tx = db.begin().unwrap();
    tx.put(b"conf", b"key", b"value").unwrap();
    tx.commit().unwrap();
    assert!(db.meta().freelist.is_some());
    assert_eq!(find_problems(&BoltFile(db.into_storage())), []);
}

/// Returns a store with 1 KiB pages whose freelist has exactly `count` page ids.
fn store_with_free_pages(count: u64) -> Vec<u8> {
    let db = new_store(1024);
    let mut meta = db.meta();
    let original = db.into_storage();

    // The new list has the old ids, the old list's own page, and pages that were never used.
    let old_list = meta.freelist.unwrap();
    let old_page = &original[usize::try_from(old_list.0).unwrap() * 1024..];
    let old_count = PageHeader::decode(old_page).unwrap().count;
    let old_ids = old_page[16..16 + 8 * usize::from(old_count)]
        .chunks(8)
        .map(|id| u64::from_le_bytes(id.try_into().unwrap()));
    let first_unused = meta.high_water.0;
    let new_list = PageId(first_unused + count - u64::from(old_count) - 1);
    let mut elements: Vec<u64> = old_ids
        .chain([old_list.0])
        .chain(first_unused..new_list.0)
        .collect();
    assert_eq!(elements.len() as u64, count);
    if count >= 0xFFFF {
        elements.insert(0, count);
    }

    // Grow the file. In a debug build, `resize` would take a second for these 70 MiB.
    let page_count = (16 + 8 * elements.len() as u64) / 1024 + 1;
    meta.high_water = PageId(new_list.0 + page_count);
    let mut bytes = vec![0; usize::try_from(meta.high_water.0).unwrap() * 1024];
    bytes[..original.len()].copy_from_slice(&original);

    // Write the list, and a meta page that points to it.
    let offset = usize::try_from(new_list.0).unwrap() * 1024;
    let header = PageHeader {
        id: new_list,
        flags: 0x10,
        count: count.min(0xFFFF).try_into().unwrap(),
        overflow: u32::try_from(page_count).unwrap() - 1,
    };
    header.encode(&mut bytes[offset..]);
    let body: Vec<u8> = elements.into_iter().flat_map(u64::to_le_bytes).collect();
    bytes[offset + 16..][..body.len()].copy_from_slice(&body);
    meta.freelist = Some(new_list);
    bytes[..1024].copy_from_slice(&meta.encode(PageId(0)));
    bytes
}

/// From 65,535 ids on, the count does not fit in the page header, and is stored as the first
/// element.
#[test]
fn freelist_with_more_than_65534_ids_is_read_and_rewritten() {
    for count in [65_534_u64, 65_535, 70_000] {
        let bytes = store_with_free_pages(count);

        let before = check(bytes.as_slice()).unwrap();
        assert_eq!(
            (before.problems.len(), before.pages.free),
            (0, count),
            "{:?}",
            before.problems.first()
        );
        let mut db = Db::open(bytes).unwrap();
        let mut tx = db.begin().unwrap();
        tx.put(b"conf", b"key", b"value").unwrap();
        tx.commit().unwrap();
        let after = check(db.into_storage()).unwrap();
        assert_eq!(after.problems, []);
        // The pages of the new freelist were allocated from the old one.
        assert!(
            after.pages.free + after.pages.freelist >= count,
            "{:?}",
            after.pages
        );
    }
}
