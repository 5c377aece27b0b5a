//! The problems that the checker can find, with their messages and finding ids.

use std::fmt;

use crate::bolt::error::{MetaError, PageError};
use crate::bolt::page::{MAX_DEPTH, MAX_KEY_LEN, MAX_PAGE_SIZE, MIN_PAGE_SIZE, PageId, TxId};
use crate::report::FindingId;

/// A defect in a file, and its location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The kind of defect.
    pub kind: ProblemKind,
    /// The affected page, if the problem concerns a single page.
    pub page: Option<PageId>,
    /// The pages from the root down to and including `page`. This is empty if the page was not
    /// reached through a tree.
    pub path: Vec<PageId>,
    /// The byte offset in the file, or `None` if the page lies outside the file.
    pub offset: Option<u64>,
}

/// The kinds of defects in a file. Unless [`ProblemKind::is_harmless`] returns `true`, bbolt would
/// fail or lose data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum ProblemKind {
    #[error("the file is empty")]
    Empty,
    /// Both meta pages are invalid.
    #[error(
        "both meta pages are invalid (page 0: {first}; page 1: {second}){}",
        file_type_suffix(.format)
    )]
    NoMeta {
        first: MetaError,
        second: MetaError,
        format: Option<&'static str>,
    },
    /// A meta page that may be the newer one is corrupt, so bbolt uses transaction `live` and may
    /// lose the last commit.
    #[error(
        "meta page {slot} is corrupt ({error}), so bbolt silently rolls back to transaction \
         {live} and may lose the last commit"
    )]
    NewerMeta {
        slot: usize,
        error: MetaError,
        live: TxId,
    },
    /// The older meta page is corrupt, which loses no data.
    #[error(
        "the older meta page, {slot}, is corrupt ({error}). No data is lost, but bbolt has no \
         meta page to fall back to"
    )]
    OlderMeta { slot: usize, error: MetaError },
    /// Meta page 0 has a valid checksum but an invalid page size.
    #[error(
        "meta page 0 has a valid checksum but the invalid page size {found} (expected a power of \
         two from {MIN_PAGE_SIZE} to {MAX_PAGE_SIZE}), so bbolt reads all pages at wrong offsets"
    )]
    MetaPageSize { found: u32 },
    /// The transaction id is about to overflow.
    #[error("the transaction id {txid} is about to overflow, so later transactions would be lost")]
    LastTxId { txid: TxId },
    /// The header of a meta page has the wrong page id or flags.
    #[error(
        "meta page {slot} has a wrong header (page id {id}, flags {flags:#06x}). `bbolt check` \
         panics on it, but one of the next two commits will rewrite it"
    )]
    MetaHeader { slot: usize, id: PageId, flags: u16 },
    #[error("the file is truncated ({file_len} of {needed} bytes)")]
    Truncated { needed: u64, file_len: u64 },
    /// The freelist page is corrupt.
    #[error("the freelist is corrupt ({0})")]
    Freelist(PageError),
    /// The freelist contains a page id that is out of range.
    #[error(
        "the freelist contains the invalid page id {id} (expected at least 2 and less than \
         {high_water})"
    )]
    FreelistBounds { id: PageId, high_water: PageId },
    /// The freelist contains the page more than once.
    #[error("the page is listed in the freelist more than once (\"already freed\")")]
    AlreadyFreed,
    #[error("the freelist is not sorted (page {next} follows page {previous})")]
    FreelistOrder { previous: PageId, next: PageId },
    /// The page is in use, but is also in the freelist.
    #[error("the page is in use but is also listed in the freelist (\"reachable freed\")")]
    ReachableFreed,
    /// Some pages are neither in use nor in the freelist.
    #[error(
        "{count} page(s) starting at page {first} are neither in use nor free (\"unreachable \
         unfreed\")"
    )]
    UnreachableUnfreed { first: PageId, count: u64 },
    #[error(
        "the page is referenced more than once by the B+ trees or the freelist (\"multiple \
         references\")"
    )]
    MultipleReferences,
    #[error("the B+ tree has a cycle that leads back to this page")]
    Cycle,
    #[error("the B+ tree is more than {MAX_DEPTH} levels deep")]
    TooDeep,
    /// A page of a B+ tree is corrupt.
    #[error("{0}")]
    Page(PageError),
    #[error("the leaf page is empty, but a branch page still refers to it")]
    EmptyLeaf,
    #[error("key {index} is not greater than the previous key")]
    KeyOrder { index: usize },
    /// A key is less than the key that the parent page stores for this page.
    #[error("key {index} is less than the key that the parent page stores for this page")]
    KeyBelowParent { index: usize },
    /// The first key is greater than the key that the parent page stores for this page.
    #[error("key {index} is greater than the key that the parent page stores for this page")]
    KeyAboveParent { index: usize },
    /// A key belongs on a later page, according to the parent page.
    #[error("key {index} belongs on a later page, according to the parent page")]
    KeyAboveNext { index: usize },
    #[error("key {index} is empty")]
    EmptyKey { index: usize },
    #[error("key {index} is too long ({len} bytes, maximum {MAX_KEY_LEN})")]
    KeyTooLong { index: usize, len: u64 },
    /// An element has unknown flags.
    #[error(
        "element {index} has the unknown flags {flags:#x} (expected 0 for a value or 1 for a \
         bucket)"
    )]
    ElementFlags { index: usize, flags: u32 },
    /// The value of an element is not a valid bucket.
    #[error("the bucket in element {index} is corrupt: {error}")]
    Bucket { index: usize, error: PageError },
    /// An inline bucket contains another bucket, which bbolt never writes.
    #[error(
        "the inline bucket in element {index} contains another bucket, which bbolt never writes"
    )]
    InlineBucketInside { index: usize },
    /// An inline bucket has the defect `inner`.
    #[error("the inline bucket in element {index} is corrupt: {inner}")]
    Inline {
        index: usize,
        inner: Box<ProblemKind>,
    },
    /// The last leaf page has more elements than its header counts.
    #[error("the last leaf page has {actual} elements, but its header counts only {count}")]
    UncountedElements { count: usize, actual: usize },
}

impl ProblemKind {
    /// Returns the stable finding id of this kind of problem.
    pub fn id(&self) -> &'static str {
        self.finding_id().code()
    }

    /// Returns the id under which this problem is reported.
    pub(crate) fn finding_id(&self) -> FindingId {
        match self {
            ProblemKind::Empty => FindingId::EmptyFile,
            ProblemKind::NoMeta { .. } => FindingId::NoValidMeta,
            ProblemKind::NewerMeta { .. } => FindingId::NewerMetaInvalid,
            ProblemKind::OlderMeta { .. } => FindingId::OlderMetaInvalid,
            ProblemKind::MetaHeader { .. } => FindingId::MetaHeaderInvalid,
            ProblemKind::Truncated { .. } => FindingId::FileTruncated,
            ProblemKind::Freelist(_) => FindingId::FreelistUnreadable,
            ProblemKind::FreelistBounds { .. } => FindingId::FreelistOutOfBounds,
            ProblemKind::AlreadyFreed => FindingId::FreelistDuplicate,
            ProblemKind::FreelistOrder { .. } => FindingId::FreelistUnsorted,
            ProblemKind::ReachableFreed => FindingId::PageInUseAndFree,
            ProblemKind::UnreachableUnfreed { .. } => FindingId::PagesLeaked,
            ProblemKind::MultipleReferences => FindingId::PageReferencedTwice,
            ProblemKind::Cycle => FindingId::TreeCycle,
            ProblemKind::TooDeep => FindingId::TreeTooDeep,
            ProblemKind::Page(_) => FindingId::PageInvalid,
            ProblemKind::KeyOrder { .. } => FindingId::KeysUnsorted,
            ProblemKind::KeyBelowParent { .. } | ProblemKind::KeyAboveParent { .. } => {
                FindingId::KeyDiffersFromParent
            }
            ProblemKind::KeyAboveNext { .. } => FindingId::KeyBelongsToNextPage,
            ProblemKind::EmptyKey { .. } => FindingId::KeyEmpty,
            ProblemKind::KeyTooLong { .. } => FindingId::KeyTooLong,
            ProblemKind::ElementFlags { .. } => FindingId::ElementFlagsUnknown,
            ProblemKind::Bucket { .. } => FindingId::BucketInvalid,
            ProblemKind::InlineBucketInside { .. } => FindingId::BucketInInlineBucket,
            ProblemKind::Inline { inner, .. } => inner.finding_id(),
            ProblemKind::MetaPageSize { .. } => FindingId::PageSizeInvalid,
            ProblemKind::LastTxId { .. } => FindingId::TxIdExhausted,
            ProblemKind::EmptyLeaf => FindingId::EmptyLeaf,
            ProblemKind::UncountedElements { .. } => FindingId::UncountedElements,
        }
    }

    /// Returns whether raft-boltdb can use the file safely despite this problem.
    pub fn is_harmless(&self) -> bool {
        matches!(
            self,
            // The next commit overwrites the older meta page without reading it. (bbolt tx.go
            // writeMeta)
            ProblemKind::OlderMeta { .. }
            // Only `Tx.Check` validates the header of a meta page. Opening and committing ignore
            // it, and each commit rewrites one. (bbolt db.go mmap, internal/common/page.go
            // FastCheck, meta.go Write)
            | ProblemKind::MetaHeader { .. }
            // bbolt sorts the freelist when it reads it. (bbolt freelist.go read)
            | ProblemKind::FreelistOrder { .. }
        )
    }
}

impl Problem {
    /// Returns a message that states the problem, its `consequence` if one is given, and its
    /// location.
    pub(crate) fn describe(&self, consequence: Option<&str>) -> String {
        let page = self
            .page
            .map_or_else(String::new, |page| format!("page {page}: "));
        let consequence =
            consequence.map_or_else(String::new, |consequence| format!(", so {consequence}"));
        let path = format_path(&self.path);
        let location = match (self.path.len() > 1, self.offset) {
            (true, Some(offset)) => format!(" (page path {path}, offset {offset:#x})"),
            (true, None) => format!(" (page path {path})"),
            (false, Some(offset)) => format!(" (offset {offset:#x})"),
            (false, None) => String::new(),
        };
        format!("{page}{}{consequence}{location}", self.kind)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(None))
    }
}

/// Formats `path` as `3 > 7 > 9`. If it is longer than any path in a real file, only its two ends
/// are shown.
fn format_path(path: &[PageId]) -> String {
    match path.len() {
        0..=10 => join_pages(path),
        len => format!(
            "{} > ... > {}",
            join_pages(&path[..4]),
            join_pages(&path[len - 4..])
        ),
    }
}

fn join_pages(pages: &[PageId]) -> String {
    let ids: Vec<String> = pages.iter().map(ToString::to_string).collect();
    ids.join(" > ")
}

/// Returns the clause that says what the file starts with, or an empty string if that is unknown.
fn file_type_suffix(format: &Option<&'static str>) -> String {
    format.map_or_else(String::new, |format| {
        format!(", and the file starts with {format}")
    })
}
