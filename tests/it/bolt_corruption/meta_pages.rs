//! Which of the two meta pages is used, and how impossible values in it are handled.

use op_conductor_init::bolt::{Db, Error, Meta, MetaError, PageError, PageId, Reader, TxId};

use crate::common::bolt_corruption::{BoltFile, SAMPLE_PAGE_SIZE, new_store, sample_store};

/// Writes both meta pages with these transaction ids, or with a bad checksum for `None`. Returns
/// the slot and the transaction id of the meta page that the reader chooses.
fn live_meta(first: Option<u64>, second: Option<u64>) -> Option<(usize, u64)> {
    let mut file = BoltFile(sample_store());
    let original = file.meta();
    for (slot, txid) in [(PageId(0), first), (PageId(1), second)] {
        let meta = Meta {
            txid: TxId(txid.unwrap_or(100)),
            ..original
        };
        file.page_mut(slot)[..80].copy_from_slice(&meta.encode(slot)[..80]);
        file.page_mut(slot)[79] ^= u8::from(txid.is_none());
    }
    let reader = Reader::open(file.0.as_slice()).ok()?;
    Some((reader.metas().live, reader.meta().txid.0))
}

/// The valid meta page with the higher transaction id is live.
#[test]
fn live_meta_page_is_chosen_as_in_bbolt() {
    assert_eq!(
        live_meta(Some(8), Some(7)),
        Some((0, 8)),
        "the higher txid counts"
    );
    assert_eq!(
        live_meta(Some(8), Some(9)),
        Some((1, 9)),
        "the higher txid counts"
    );
    assert_eq!(
        live_meta(Some(8), Some(8)),
        Some((0, 8)),
        "the first wins a tie"
    );
    assert_eq!(
        live_meta(Some(8), None),
        Some((0, 8)),
        "an invalid meta page is ignored"
    );
    assert_eq!(
        live_meta(None, Some(7)),
        Some((1, 7)),
        "an invalid meta page is ignored"
    );
    assert_eq!(live_meta(None, None), None);
}

#[test]
fn page_size_is_found_from_the_second_meta_page_alone() {
    for page_size in [1024, 2048, 4096, 8192, 16384, 32768, 65536] {
        let mut db = new_store(page_size);
        let mut tx = db.begin().unwrap();
        tx.put(b"conf", b"key", b"value").unwrap();
        tx.commit().unwrap();
        assert_eq!(db.meta().txid, TxId(3), "the live meta is meta 1");
        let mut bytes = db.into_storage();
        bytes[..80].fill(0xff);
        let reader = Reader::open(bytes.as_slice()).unwrap();
        assert_eq!(
            (reader.metas().page_size, reader.metas().live),
            (page_size, 1)
        );
        assert!(
            reader
                .bucket(b"conf")
                .unwrap()
                .unwrap()
                .get(b"key")
                .unwrap()
                .is_some()
        );
    }
}

#[test]
fn second_meta_page_with_another_page_size_is_invalid() {
    let mut file = BoltFile(sample_store());
    let meta = Meta {
        page_size: 8192,
        ..file.meta()
    };
    file.page_mut(PageId(1))[..80].copy_from_slice(&meta.encode(PageId(1))[..80]);
    let reader = Reader::open(file.0.as_slice()).unwrap();
    let expected = MetaError::OtherPageSize {
        expected: SAMPLE_PAGE_SIZE,
        found: 8192,
    };
    assert_eq!(
        (reader.metas().slots[1], reader.metas().live),
        (Err(expected), 0)
    );
}

/// Allocating a page after a high-water mark of 2^63 would overflow.
#[test]
fn writes_are_refused_for_an_impossible_high_water_mark_or_txid() {
    let mut file = BoltFile(sample_store());
    file.set_meta(|meta| meta.high_water = PageId(1 << 63));
    assert!(matches!(
        Db::open(file.0),
        Err(Error::Page {
            error: PageError::Truncated { .. },
            ..
        })
    ));
    let mut file = BoltFile(sample_store());
    file.set_meta(|meta| meta.txid = TxId(u64::MAX));
    assert!(matches!(
        Db::open(file.0).unwrap().begin(),
        Err(Error::LastTxId)
    ));
}
