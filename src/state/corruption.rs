//! Effects of a damaged bolt file on the server that it belongs to.

use crate::bolt::{Problem, ProblemKind};
use crate::report::{Finding, FindingId, Severity};

/// Advice for a damaged directory, as far as it can be given for one server alone.
pub(crate) const ADD_AGAIN: &str = "keep a copy of the directory. If a quorum of the other servers is healthy, remove this server from the cluster and re-add it with an empty directory. Otherwise, follow docs/runbooks/disaster-recovery.md";

/// Description of a problem of a bolt file: what is wrong, what that means, and where it is.
pub fn describe_damage(problem: &Problem) -> String {
    problem.with_meaning(meaning(&problem.kind))
}

/// A problem of a bolt file as a finding at its page.
pub(crate) fn damage_finding(problem: &Problem, severity: Severity) -> Finding {
    let mut finding = Finding::with_severity(
        problem.kind.finding_id(),
        severity,
        describe_damage(problem),
    );
    (finding.place.page, finding.place.offset) = (problem.page.map(|page| page.0), problem.offset);
    finding
}

/// Whether a finding says that a bolt file is damaged.
pub(crate) fn is_damage(finding: &Finding) -> bool {
    finding.is_error_that(FindingId::is_about_pages)
}

/// Effect on op-conductor and raft, unless the problem itself states it.
fn meaning(kind: &ProblemKind) -> Option<&'static str> {
    Some(match kind {
        ProblemKind::NewerMeta { .. }
        | ProblemKind::OlderMeta { .. }
        | ProblemKind::MetaPageSize { .. }
        | ProblemKind::LastTxId { .. }
        | ProblemKind::MetaHeader { .. } => return None,
        ProblemKind::Empty => {
            "bbolt would silently create a new database, and the server would lose its stored state"
        }
        ProblemKind::NoMeta { .. } => "op-conductor cannot open the database and does not start",
        ProblemKind::Truncated { .. } => "op-conductor crashes when it reads a missing page",
        ProblemKind::Freelist(_) => {
            "op-conductor panics at startup or overwrites pages that are in use"
        }
        ProblemKind::FreelistBounds { .. } => {
            "bbolt would overwrite a meta page or allocate one page twice"
        }
        ProblemKind::AlreadyFreed => "bbolt would allocate the page twice",
        ProblemKind::FreelistOrder { .. } => "bbolt sorts the freelist when it opens the file",
        ProblemKind::ReachableFreed => "bbolt will eventually overwrite the page",
        ProblemKind::UnreachableUnfreed { .. } => {
            "either disk space is wasted or a B+ tree has lost entries"
        }
        ProblemKind::MultipleReferences => {
            "a write through one reference corrupts the data of the other"
        }
        ProblemKind::Cycle | ProblemKind::TooDeep => {
            "op-conductor hangs or crashes when it searches the B+ tree"
        }
        ProblemKind::Page(_) => {
            "the data on this page and its child pages is lost, and Raft panics when it needs that data"
        }
        ProblemKind::EmptyLeaf => {
            "either the entries of the page are lost, or the next write to the page frees it while it is still in use"
        }
        ProblemKind::UncountedElements { .. } => {
            "the last keys of the bucket are hidden, and the next write destroys them"
        }
        ProblemKind::KeyAboveParent { .. } => "bbolt frees the wrong page when it merges pages",
        ProblemKind::KeyOrder { .. }
        | ProblemKind::KeyBelowParent { .. }
        | ProblemKind::KeyAboveNext { .. } => {
            "lookups miss existing keys, and Raft treats those entries as lost"
        }
        ProblemKind::EmptyKey { .. } => "bbolt panics when it writes this page",
        ProblemKind::KeyTooLong { .. } | ProblemKind::ElementFlags { .. } => {
            "the element cannot have been written by Raft"
        }
        ProblemKind::Bucket { .. } | ProblemKind::InlineBucketInside { .. } => {
            "Raft cannot read the content of the bucket"
        }
        ProblemKind::Inline { inner, .. } => return meaning(inner),
    })
}
