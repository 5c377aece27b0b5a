//! The two meta pages, each of which points to one committed version of the database, and the
//! choice between them.

use std::io;

use super::element::{BUCKET_HEADER_LEN, BucketHeader};
use super::error::{Error, MetaError};
use super::page::{
    MAX_PAGE_SIZE, MIN_PAGE_SIZE, PAGE_HEADER_LEN, PageHeader, PageId, PageKind, TxId,
    is_page_size, le_u32, le_u64, put_le_u32, put_le_u64,
};
use super::storage::ReadAt;

/// The first 4 bytes of a meta. (bbolt db.go magic)
const MAGIC: u32 = 0xED0C_DAED;
/// The only format version that bolt has released. (bbolt db.go version)
const VERSION: u32 = 2;
/// The `freelist` field of a file whose freelist is not on disk. (bbolt db.go pgidNoFreelist)
const NO_FREELIST: u64 = u64::MAX;

// Field offsets in a meta, relative to the end of the page header. (bbolt db.go meta)
const MAGIC_OFFSET: usize = 0;
const VERSION_OFFSET: usize = MAGIC_OFFSET + size_of::<u32>();
const PAGE_SIZE_OFFSET: usize = VERSION_OFFSET + size_of::<u32>();
const FLAGS_OFFSET: usize = PAGE_SIZE_OFFSET + size_of::<u32>();
const ROOT_OFFSET: usize = FLAGS_OFFSET + size_of::<u32>();
const FREELIST_OFFSET: usize = ROOT_OFFSET + BUCKET_HEADER_LEN;
const HIGH_WATER_OFFSET: usize = FREELIST_OFFSET + size_of::<u64>();
const TXID_OFFSET: usize = HIGH_WATER_OFFSET + size_of::<u64>();
const CHECKSUM_OFFSET: usize = TXID_OFFSET + size_of::<u64>();
/// Length of a meta in bytes, without the page header.
pub(crate) const META_LEN: usize = CHECKSUM_OFFSET + size_of::<u64>();

/// The content of a meta page, which describes one committed version of the database.
///
/// It is stored in 64 bytes after the page header: magic (u32), version (u32), page size (u32),
/// flags (u32), root bucket (16 bytes), freelist (u64), high-water mark (u64), txid (u64), and an
/// FNV-1a checksum of the preceding 56 bytes (u64).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Meta {
    /// The page size in bytes.
    pub page_size: u32,
    /// The top-level bucket.
    pub root: BucketHeader,
    /// The first page of the freelist, or `None` if the freelist is not stored on disk.
    pub freelist: Option<PageId>,
    /// The lowest page id that has never been allocated (`pgid` in bbolt).
    pub high_water: PageId,
    /// The transaction that wrote this meta page.
    pub txid: TxId,
}

impl Meta {
    /// Decodes a meta page from its first 80 bytes, and checks magic, version, checksum and page
    /// size.
    ///
    /// A checksum of 0 is rejected. bbolt 1.3.6 and earlier treat it as "not checked", but later
    /// versions do not (meta validate).
    pub fn decode(page: &[u8]) -> Result<Meta, MetaError> {
        let meta = page
            .get(PAGE_HEADER_LEN..PAGE_HEADER_LEN + META_LEN)
            .ok_or(MetaError::Short { len: page.len() })?;
        let magic = le_u32(meta, MAGIC_OFFSET);
        if magic == MAGIC.swap_bytes() {
            return Err(MetaError::BigEndian);
        }
        if magic != MAGIC {
            return Err(MetaError::Magic { found: magic });
        }
        let version = le_u32(meta, VERSION_OFFSET);
        if version != VERSION {
            return Err(MetaError::Version { found: version });
        }
        let expected = fnv1a(&meta[..CHECKSUM_OFFSET]);
        let found = le_u64(meta, CHECKSUM_OFFSET);
        if expected != found {
            return Err(MetaError::Checksum { expected, found });
        }
        let page_size = le_u32(meta, PAGE_SIZE_OFFSET);
        if !usize::try_from(page_size).is_ok_and(is_page_size) {
            return Err(MetaError::PageSize { found: page_size });
        }
        let freelist = le_u64(meta, FREELIST_OFFSET);
        Ok(Meta {
            page_size,
            root: BucketHeader::decode(&meta[ROOT_OFFSET..])
                .expect("a bucket header is inside the meta"),
            freelist: (freelist != NO_FREELIST).then_some(PageId(freelist)),
            high_water: PageId(le_u64(meta, HIGH_WATER_OFFSET)),
            txid: TxId(le_u64(meta, TXID_OFFSET)),
        })
    }

    /// Encodes the complete meta page with the page id `id`. As in bbolt, the rest of the page is
    /// zero (tx.go writeMeta).
    pub fn encode(&self, id: PageId) -> Vec<u8> {
        let mut page = vec![0; self.page_size as usize];
        PageHeader {
            id,
            flags: PageKind::Meta.flags(),
            count: 0,
            overflow: 0,
        }
        .encode(&mut page);
        let meta = &mut page[PAGE_HEADER_LEN..PAGE_HEADER_LEN + META_LEN];
        put_le_u32(meta, MAGIC_OFFSET, MAGIC);
        put_le_u32(meta, VERSION_OFFSET, VERSION);
        put_le_u32(meta, PAGE_SIZE_OFFSET, self.page_size);
        meta[ROOT_OFFSET..FREELIST_OFFSET].copy_from_slice(&self.root.encode());
        put_le_u64(
            meta,
            FREELIST_OFFSET,
            self.freelist.map_or(NO_FREELIST, |id| id.0),
        );
        put_le_u64(meta, HIGH_WATER_OFFSET, self.high_water.0);
        put_le_u64(meta, TXID_OFFSET, self.txid.0);
        let checksum = fnv1a(&meta[..CHECKSUM_OFFSET]);
        put_le_u64(meta, CHECKSUM_OFFSET, checksum);
        page
    }
}

/// Returns the txid field of a meta page without validating the page.
pub(crate) fn raw_txid(page: &[u8]) -> Option<TxId> {
    let meta = page.get(PAGE_HEADER_LEN..PAGE_HEADER_LEN + META_LEN)?;
    Some(TxId(le_u64(meta, TXID_OFFSET)))
}

/// Returns the 64-bit FNV-1a hash of `bytes`.
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// Both meta pages of a file, validated by bbolt's rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metas {
    /// The page size in bytes.
    pub page_size: usize,
    /// Meta pages 0 and 1, or the reason why each is invalid.
    pub slots: [Result<Meta, MetaError>; 2],
    /// The txid field of each meta page, even if the page is invalid.
    pub raw_txids: [Option<TxId>; 2],
    /// The index of the active slot: the valid one with the higher txid, or slot 0 if the txids
    /// are equal. (bbolt db.go meta)
    pub live: usize,
}

impl Metas {
    /// Reads and validates both meta pages.
    ///
    /// The page size is taken from meta page 0. If that is invalid, meta page 1 is searched for at
    /// each possible page size. (db.go getPageSize, since bbolt 1.3.7)
    ///
    /// # Errors
    /// Fails with [`Error::Empty`] or [`Error::NoMeta`] if `source` is not a bolt file.
    pub fn read<R: ReadAt + ?Sized>(source: &R) -> Result<Metas, Error> {
        let file_len = source
            .byte_len()
            .map_err(Error::io("cannot read the size of the file"))?;
        if file_len == 0 {
            return Err(Error::Empty);
        }

        let first = read_slot(source, 0)?;
        let page_size = match first.meta {
            Ok(meta) => meta.page_size as usize,
            Err(error) => page_size_from_second_meta(source, error)?,
        };
        let mut second = read_slot(source, page_size as u64)?;
        if let Ok(meta) = second.meta
            && meta.page_size as usize != page_size
        {
            second.meta = Err(MetaError::OtherPageSize {
                expected: page_size,
                found: meta.page_size,
            });
        }

        let live = match (first.meta, second.meta) {
            (Ok(first), Ok(second)) => usize::from(second.txid > first.txid),
            (Ok(_), Err(_)) => 0,
            (Err(_), Ok(_)) => 1,
            (Err(first), Err(second)) => return Err(Error::NoMeta { first, second }),
        };
        Ok(Metas {
            page_size,
            slots: [first.meta, second.meta],
            raw_txids: [first.raw_txid, second.raw_txid],
            live,
        })
    }

    /// Returns the active meta.
    pub fn live(&self) -> Meta {
        self.slots[self.live].expect("the live slot was chosen because it is valid")
    }

    /// Returns whether `source` has committed since these meta pages were read. Only the page that
    /// the next commit overwrites is read. (bbolt db.go meta.write)
    pub(super) fn is_superseded<R: ReadAt>(&self, source: &R) -> io::Result<bool> {
        let slot = usize::from(self.live().txid.0.is_multiple_of(2));
        let found = MetaSlot::read(source, (slot * self.page_size) as u64)?;
        let valid = found
            .meta
            .ok()
            .filter(|meta| meta.page_size as usize == self.page_size);
        Ok(valid != self.slots[slot].ok() || found.raw_txid != self.raw_txids[slot])
    }
}

/// The result of reading one meta page.
struct MetaSlot {
    meta: Result<Meta, MetaError>,
    raw_txid: Option<TxId>,
}

impl MetaSlot {
    /// Reads the meta page at the byte offset `offset`.
    fn read<R: ReadAt + ?Sized>(source: &R, offset: u64) -> io::Result<MetaSlot> {
        let mut bytes = [0; PAGE_HEADER_LEN + META_LEN];
        let len = source.read_full_at(&mut bytes, offset)?;
        Ok(MetaSlot {
            meta: Meta::decode(&bytes[..len]),
            raw_txid: raw_txid(&bytes[..len]),
        })
    }
}

fn read_slot<R: ReadAt + ?Sized>(source: &R, offset: u64) -> Result<MetaSlot, Error> {
    MetaSlot::read(source, offset).map_err(Error::io("cannot read a meta page"))
}

/// Returns the page size at which a valid meta page 1 declares that same size. `first_error` is the
/// reason why meta page 0 is invalid.
fn page_size_from_second_meta<R: ReadAt + ?Sized>(
    source: &R,
    first_error: MetaError,
) -> Result<usize, Error> {
    let mut size = MIN_PAGE_SIZE;
    while size <= MAX_PAGE_SIZE {
        if let Ok(meta) = read_slot(source, size as u64)?.meta
            && meta.page_size as usize == size
        {
            return Ok(size);
        }
        size *= 2;
    }

    // Report what is wrong at the most common page size.
    let second_error = match read_slot(source, 4096)?.meta {
        Err(error) => error,
        Ok(meta) => MetaError::OtherPageSize {
            expected: 4096,
            found: meta.page_size,
        },
    };
    Err(Error::NoMeta {
        first: first_error,
        second: second_error,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Page 0 of a new file in which Go (bbolt 1.3.6) created two buckets, as raft-boltdb's
    /// NewBoltStore does.
    const GO_META: &str = "00000000000000000400000000000000edda0ced0200000000100000000000000400000000000000\
                           0000000000000000050000000000000006000000000000000200000000000000\
                           6e331b2c7a6df9ee";

    fn decode_hex(text: &str) -> Vec<u8> {
        (0..text.len())
            .step_by(2)
            .map(|i| u8::from_str_radix(&text[i..i + 2], 16).unwrap())
            .collect()
    }

    #[test]
    fn meta_written_by_bbolt_round_trips() {
        let page = decode_hex(GO_META);
        let meta = Meta::decode(&page).unwrap();
        assert_eq!(meta.root.root, PageId(4));
        assert_eq!(meta.freelist, Some(PageId(5)));
        assert_eq!(meta.high_water, PageId(6));
        assert_eq!(meta.txid, TxId(2));
        assert_eq!(meta.encode(PageId(0))[..80], page[..]);
        // bbolt stores an all-ones page id if it does not sync the freelist. (db.go pgidNoFreelist)
        let without_freelist = Meta {
            freelist: None,
            ..meta
        }
        .encode(PageId(0));
        assert_eq!(without_freelist[48..56], [0xff; 8]);
        assert_eq!(Meta::decode(&without_freelist).unwrap().freelist, None);
    }

    /// Returns the error for [`GO_META`] with the byte at `offset` replaced.
    fn error_with_byte(offset: usize, byte: u8) -> MetaError {
        let mut page = decode_hex(GO_META);
        page[offset] = byte;
        Meta::decode(&page).unwrap_err()
    }

    #[test]
    fn each_kind_of_invalid_meta_has_its_own_error() {
        let valid = decode_hex(GO_META);
        assert_eq!(
            Meta::decode(&valid[..79]),
            Err(MetaError::Short { len: 79 })
        );
        assert_eq!(
            error_with_byte(16, 0),
            MetaError::Magic { found: 0xED0C_DA00 }
        );
        assert_eq!(error_with_byte(20, 3), MetaError::Version { found: 3 });
        assert!(matches!(error_with_byte(64, 3), MetaError::Checksum { .. }));
        let mut swapped = valid.clone();
        swapped[16..20].reverse();
        assert_eq!(Meta::decode(&swapped), Err(MetaError::BigEndian));
        let odd_page_size = Meta {
            page_size: 1000,
            ..Meta::decode(&valid).unwrap()
        }
        .encode(PageId(0));
        assert_eq!(
            Meta::decode(&odd_page_size),
            Err(MetaError::PageSize { found: 1000 })
        );
    }
}
