//! Reasons why a bolt file could not be read or written.

use std::io;

use super::page::{MAX_DEPTH, MAX_KEY_LEN, MAX_PAGE_SIZE, MAX_VALUE_LEN, MIN_PAGE_SIZE, PageId, PageKind};

/// Reasons why a meta page is not valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum MetaError {
    #[error("expected 80 bytes, found {len}")]
    Short { len: usize },
    #[error("expected magic 0xed0cdaed, found {found:#010x}")]
    Magic { found: u32 },
    #[error("magic 0xed0cdaed is byte-swapped: the file was written on a big-endian machine")]
    BigEndian,
    #[error("expected version 2, found {found}")]
    Version { found: u32 },
    #[error("expected checksum {expected:#018x}, found {found:#018x}")]
    Checksum { expected: u64, found: u64 },
    #[error("expected a page size that is a power of two from {MIN_PAGE_SIZE} to {MAX_PAGE_SIZE}, found {found}")]
    PageSize { found: u32 },
    #[error("expected page size {expected}, at which the meta is, found {found}")]
    OtherPageSize { expected: usize, found: u32 },
}

/// Reasons why a leaf, branch or freelist page can't be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum PageError {
    #[error("no such page: expected one from 2 to below the high-water mark {high_water}")]
    OutOfBounds { high_water: PageId },
    #[error("the page ends at {end}, the file at {file_len}")]
    Truncated { end: u64, file_len: u64 },
    #[error("expected a page header of 16 bytes, found {len} bytes")]
    Short { len: u64 },
    #[error("the page's header has the id of page {found}")]
    SelfId { found: PageId },
    #[error("unexpected page flags {found:#06x}")]
    Kind { found: u16 },
    #[error("overflow of {overflow} pages goes past the high-water mark {high_water}")]
    Overflow { overflow: u32, high_water: PageId },
    #[error("{count} elements do not fit into {run_len} bytes")]
    Count { count: u16, run_len: u64 },
    #[error("{count} free page ids do not fit into {run_len} bytes")]
    FreelistCount { count: u64, run_len: u64 },
    #[error("page referenced more than once, or the tree has a cycle")]
    Repeated,
    #[error("a branch page without elements")]
    EmptyBranch,
    #[error("element {index} ends at byte {end} of the page, the page at {run_len}")]
    ElementBounds { index: usize, end: u64, run_len: u64 },
    #[error("element {index} starts at byte {start} of the page, the data before it ends at {floor}")]
    ElementOverlap { index: usize, start: u64, floor: u64 },
    #[error("a bucket of {len} bytes: expected 16, or a header with an inline page")]
    BucketValue { len: u64 },
}

/// Reasons why a bolt file could not be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Error {
    #[error("{what}")]
    Io {
        what: &'static str,
        #[source]
        source: io::Error,
    },
    #[error("the file is empty (0 bytes)")]
    Empty,
    #[error("no valid meta page: page 0: {first}; page 1: {second}")]
    NoMeta { first: MetaError, second: MetaError },
    #[error("page {page}: {error} (offset {offset:#x})")]
    Page { page: PageId, offset: u64, error: PageError },
    #[error("page {page}: reached again from below itself")]
    Cycle { page: PageId },
    #[error("page {page}: deeper than {MAX_DEPTH} levels")]
    TooDeep { page: PageId },
    #[error("page {page}: more pages reached than the file has: some are used more than once")]
    TooManyPages { page: PageId },
    #[error("expected a page size that is a power of two from {MIN_PAGE_SIZE} to {MAX_PAGE_SIZE}, found {found}")]
    PageSize { found: usize },
    #[error("a key must have at least one byte")]
    EmptyKey,
    #[error("a key of {len} bytes: the longest is {MAX_KEY_LEN}")]
    KeyTooLong { len: usize },
    #[error("key {:?} is not greater than the key before it", String::from_utf8_lossy(.key))]
    KeyOrder { key: Vec<u8> },
    #[error("a value of {len} bytes: the longest is {MAX_VALUE_LEN}")]
    ValueTooLong { len: usize },
    #[error("no bucket {:?}", String::from_utf8_lossy(.name))]
    NoBucket { name: Vec<u8> },
    #[error("key {:?} is {}", String::from_utf8_lossy(.key), if *.is_bucket { "a bucket" } else { "not a bucket" })]
    Incompatible { key: Vec<u8>, is_bucket: bool },
    #[error("the last transaction has the highest txid there is")]
    LastTxId,
    #[error("an earlier transaction failed: open the file again")]
    Broken,
    #[error("opening the file")]
    Open(#[source] io::Error),
    #[error("it changed during each of {attempts} attempts to read it")]
    Moving { attempts: u32 },
}

impl Error {
    pub(crate) fn io(what: &'static str) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::Io { what, source }
    }
}

/// The word for a page that should have been of another kind.
impl std::fmt::Display for PageKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}
