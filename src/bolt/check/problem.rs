//! Problems that a check can find.

use std::fmt;

use super::super::error::{MetaError, PageError};
use super::super::page::{MAX_DEPTH, MAX_KEY_LEN, MAX_PAGE_SIZE, MIN_PAGE_SIZE, PageId, TxId};
use crate::report::FindingId;

/// One thing that is wrong with a file, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// Kind of the problem.
    pub kind: ProblemKind,
    /// The page it is on.
    pub page: Option<PageId>,
    /// Pages from the root down to and including that page; empty if no tree leads there.
    pub path: Vec<PageId>,
    /// Bytes from the start of the file; `None` for a page that is not in the file.
    pub offset: Option<u64>,
}

/// One way to be wrong. bbolt would fail or lose data, unless [`ProblemKind::is_harmless`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum ProblemKind {
    #[error("the file is empty")]
    Empty,
    #[error("no valid meta page ({first}; {second}){}", looks_like(.format))]
    NoMeta { first: MetaError, second: MetaError, format: Option<&'static str> },
    #[error(
        "meta page {slot} is not valid ({error}): bbolt silently falls back to transaction {live}, which may be older than what was committed"
    )]
    NewerMeta { slot: usize, error: MetaError, live: TxId },
    #[error("meta page {slot} is not valid ({error}): it is the older one, but there is nothing to fall back to")]
    OlderMeta { slot: usize, error: MetaError },
    #[error(
        "meta page 0 says that pages have {found} bytes, expected a power of two from {MIN_PAGE_SIZE} to {MAX_PAGE_SIZE}: its checksum is right, so bbolt looks for all pages in the wrong places"
    )]
    MetaPageSize { found: u32 },
    #[error("the last transaction has the number {txid}: the next ones would begin at 0 again, and be lost")]
    LastTxId { txid: TxId },
    #[error(
        "the header of meta page {slot} says page {id}, flags {flags:#06x}: `bbolt check` panics on it, and the second commit from now at the latest writes it anew"
    )]
    MetaHeader { slot: usize, id: PageId, flags: u16 },
    #[error("the file has {file_len} bytes, its pages need {needed}: it was cut off")]
    Truncated { needed: u64, file_len: u64 },
    #[error("the freelist can't be read: {0}")]
    Freelist(PageError),
    #[error("the freelist holds page {id}: expected pages from 2 to below {high_water}")]
    FreelistBounds { id: PageId, high_water: PageId },
    #[error("already freed: the page is in the freelist more than once")]
    AlreadyFreed,
    #[error("the freelist is not in ascending order: page {next} comes after page {previous}")]
    FreelistOrder { previous: PageId, next: PageId },
    #[error("reachable freed: the page is in use and in the freelist")]
    ReachableFreed,
    #[error("unreachable unfreed: {count} page(s) from {first} on are neither in use nor free")]
    UnreachableUnfreed { first: PageId, count: u64 },
    #[error("multiple references: the page is used more than once, by trees or by a tree and the freelist")]
    MultipleReferences,
    #[error("the page is reached again from below itself")]
    Cycle,
    #[error("the tree is deeper than {MAX_DEPTH} levels")]
    TooDeep,
    #[error("{0}")]
    Page(PageError),
    #[error("the leaf is empty, and a branch leads to it")]
    EmptyLeaf,
    #[error("key {index} is not greater than the key before it")]
    KeyOrder { index: usize },
    #[error("key {index} is below the key that the parent page has for this page")]
    KeyBelowParent { index: usize },
    #[error("key {index} is above the key that the parent page has for this page")]
    KeyAboveParent { index: usize },
    #[error("key {index} is not below the key that the parent page has for the next page")]
    KeyAboveNext { index: usize },
    #[error("key {index} is empty")]
    EmptyKey { index: usize },
    #[error("key {index} has {len} bytes, the longest that bolt writes has {MAX_KEY_LEN}")]
    KeyTooLong { index: usize, len: u64 },
    #[error("element {index} has flags {flags:#x}: expected 0, or 1 for a bucket")]
    ElementFlags { index: usize, flags: u32 },
    #[error("element {index}: the bucket can't be read: {error}")]
    Bucket { index: usize, error: PageError },
    #[error("element {index}: an inline bucket with a bucket inside: bolt never writes that")]
    InlineBucketInside { index: usize },
    #[error("element {index}, inline bucket: {inner}")]
    Inline { index: usize, inner: Box<ProblemKind> },
    #[error("the last leaf counts {count} elements, but its table has {actual}")]
    UncountedElements { count: usize, actual: usize },
}

impl ProblemKind {
    /// The stable id of this way to be wrong.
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
            ProblemKind::KeyBelowParent { .. } | ProblemKind::KeyAboveParent { .. } => FindingId::KeyDiffersFromParent,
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

    /// Whether raft-boltdb works with the file without harm.
    pub fn is_harmless(&self) -> bool {
        matches!(
            self,
            // The next commit writes the older meta, whatever is there. (bbolt tx.go writeMeta)
            ProblemKind::OlderMeta { .. }
            // Only a transaction's check reads a meta as a page; opening and committing take it as it is, and each commit writes
            // the header too. (bbolt db.go mmap, internal/common/page.go FastCheck, meta.go Write)
            | ProblemKind::MetaHeader { .. }
            // Sorted when it is read. (bbolt freelist.go read)
            | ProblemKind::FreelistOrder { .. }
        )
    }
}

impl Problem {
    /// Description of the problem: what is wrong, what that means to the reader of the message, and where it is.
    pub(crate) fn with_meaning(&self, meaning: Option<&str>) -> String {
        let page = self.page.map_or_else(String::new, |page| format!("page {page}: "));
        let meaning = meaning.map_or_else(String::new, |meaning| format!(": {meaning}"));
        let path = path_text(&self.path);
        let place = match (self.path.len() > 1, self.offset) {
            (true, Some(offset)) => format!(" (path {path}, offset {offset:#x})"),
            (true, None) => format!(" (path {path})"),
            (false, Some(offset)) => format!(" (offset {offset:#x})"),
            (false, None) => String::new(),
        };
        format!("{page}{}{meaning}{place}", self.kind)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.with_meaning(None))
    }
}

/// `3 > 7 > 9`; only the two ends of a path that is longer than in any real file.
fn path_text(path: &[PageId]) -> String {
    let text = |pages: &[PageId]| pages.iter().map(ToString::to_string).collect::<Vec<_>>().join(" > ");
    match path.len() {
        0..=10 => text(path),
        len => format!("{} > ... > {}", text(&path[..4]), text(&path[len - 4..])),
    }
}

fn looks_like(format: &Option<&'static str>) -> String {
    format.map_or_else(String::new, |format| format!(": it looks like {format}"))
}
