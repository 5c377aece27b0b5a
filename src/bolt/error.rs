//! Errors from reading and writing bolt files.

use std::io;

use super::page::{
    MAX_DEPTH, MAX_KEY_LEN, MAX_PAGE_SIZE, MAX_VALUE_LEN, MIN_PAGE_SIZE, PageId, PageKind,
};

/// Reasons why a meta page is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum MetaError {
    /// The meta page is truncated to `len` bytes.
    #[error("only {len} of 80 bytes are present")]
    Short { len: usize },
    #[error("the magic number is {found:#010x} instead of 0xed0cdaed")]
    Magic { found: u32 },
    #[error("the magic number is byte-swapped, so the file was written on a big-endian host")]
    BigEndian,
    #[error("the format version is {found} instead of 2")]
    Version { found: u32 },
    #[error("the checksum is {found:#018x} instead of {expected:#018x}")]
    Checksum { expected: u64, found: u64 },
    /// The page size is not a power of two in the supported range.
    #[error("the page size {found} is not a power of two from {MIN_PAGE_SIZE} to {MAX_PAGE_SIZE}")]
    PageSize { found: u32 },
    /// The stored page size differs from the one that the position of the meta page implies.
    #[error("the page size is {found}, but the position of the meta page implies {expected}")]
    OtherPageSize { expected: usize, found: u32 },
}

/// Reasons why a leaf, branch or freelist page is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum PageError {
    #[error("the page id is out of range (expected at least 2 and less than {high_water})")]
    OutOfBounds { high_water: PageId },
    #[error("the page ends at byte {end}, but the file has only {file_len} bytes")]
    Truncated { end: u64, file_len: u64 },
    /// The page header is truncated to `len` bytes.
    #[error("the page header is truncated ({len} of 16 bytes)")]
    Short { len: u64 },
    /// The page header contains the wrong page id.
    #[error("the page header contains the wrong page id {found}")]
    SelfId { found: PageId },
    /// The flags in the page header are not those of the expected page type.
    #[error("the page has the wrong type (flags {found:#06x})")]
    Kind { found: u16 },
    /// The page's overflow pages extend past the last allocated page.
    #[error(
        "the page's {overflow} overflow pages extend past the last allocated page (high-water \
         mark {high_water})"
    )]
    Overflow { overflow: u32, high_water: PageId },
    /// The page header counts more elements than fit in the page.
    #[error("the page header counts {count} elements, which do not fit in {run_len} bytes")]
    Count { count: u16, run_len: u64 },
    /// The freelist counts more page ids than fit in its pages.
    #[error("the freelist counts {count} page ids, which do not fit in {run_len} bytes")]
    FreelistCount { count: u64, run_len: u64 },
    /// The page is referenced more than once, or the B+ tree has a cycle.
    #[error("the page is referenced more than once, or the B+ tree has a cycle")]
    Repeated,
    #[error("the branch page has no elements")]
    EmptyBranch,
    #[error("element {index} ends at byte {end}, but the page has only {run_len} bytes")]
    ElementBounds {
        index: usize,
        end: u64,
        run_len: u64,
    },
    #[error(
        "element {index} starts at byte {start} and overlaps the preceding data, which ends at \
         byte {floor}"
    )]
    ElementOverlap {
        index: usize,
        start: u64,
        floor: u64,
    },
    /// A bucket's value has an invalid length.
    #[error(
        "the bucket value has {len} bytes (expected a 16-byte header, optionally followed by an \
         inline page)"
    )]
    BucketValue { len: u64 },
}

/// Reasons why a bolt file could not be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum Error {
    #[error("{what}")]
    Io {
        what: &'static str,
        #[source]
        source: io::Error,
    },
    #[error("the file is empty (0 bytes)")]
    Empty,
    /// Both meta pages are invalid.
    #[error("both meta pages are invalid (page 0: {first}; page 1: {second})")]
    NoMeta { first: MetaError, second: MetaError },
    /// A leaf, branch or freelist page is corrupt.
    #[error("page {page}: {error} (offset {offset:#x})")]
    Page {
        page: PageId,
        offset: u64,
        error: PageError,
    },
    #[error("page {page}: the B+ tree has a cycle that leads back to this page")]
    Cycle { page: PageId },
    #[error("page {page}: the B+ tree is more than {MAX_DEPTH} levels deep")]
    TooDeep { page: PageId },
    /// The B+ tree refers to more pages than the file has.
    #[error(
        "page {page}: the B+ tree refers to more pages than the file has, so some pages are \
         referenced more than once"
    )]
    TooManyPages { page: PageId },
    /// The page size is not a power of two in the supported range.
    #[error("the page size {found} is not a power of two from {MIN_PAGE_SIZE} to {MAX_PAGE_SIZE}")]
    PageSize { found: usize },
    #[error("a key must not be empty")]
    EmptyKey,
    #[error("the key is too long ({len} bytes, maximum {MAX_KEY_LEN})")]
    KeyTooLong { len: usize },
    #[error(
        "key {:?} is out of order, because it is not greater than the previous key",
        String::from_utf8_lossy(.key)
    )]
    KeyOrder { key: Vec<u8> },
    #[error("the value is too long ({len} bytes, maximum {MAX_VALUE_LEN})")]
    ValueTooLong { len: usize },
    #[error("bucket {:?} does not exist", String::from_utf8_lossy(.name))]
    NoBucket { name: Vec<u8> },
    /// The key names a bucket where a plain value is expected, or the reverse.
    #[error(
        "key {:?} is {}",
        String::from_utf8_lossy(.key),
        if *.is_bucket { "a bucket" } else { "not a bucket" }
    )]
    Incompatible { key: Vec<u8>, is_bucket: bool },
    /// No transaction can start, because the transaction id has reached its maximum.
    #[error("cannot start a transaction because the transaction id has reached its maximum")]
    LastTxId,
    /// The database must be reopened, because an earlier transaction failed.
    #[error("the database must be reopened because an earlier transaction failed")]
    Broken,
    #[error("cannot open the file")]
    Open(#[source] io::Error),
    /// The file changed during every attempt to read it.
    #[error("the file changed during each of {attempts} attempts to read it")]
    Moving { attempts: u32 },
}

impl Error {
    /// Returns a function for `map_err` that wraps an I/O error with the message `what`.
    pub(crate) fn io(what: &'static str) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::Io { what, source }
    }
}

/// Writes the name that bbolt uses for this kind of page.
impl std::fmt::Display for PageKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}
