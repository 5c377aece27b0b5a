//! Describes how corruption of a bolt file affects the server, and converts it to findings.

use crate::bolt::{Problem, ProblemKind};
use crate::report::{Finding, FindingId, Severity};

/// The advice for a corrupt server directory when nothing is known about the other servers.
pub(crate) const REJOIN_HINT: &str = "keep a copy of the directory. If a quorum of the other \
                                      servers is healthy, remove this server from the cluster and \
                                      re-add it with an empty directory. Otherwise, follow \
                                      `explain runbooks/disaster-recovery`";

/// Describes a problem of a bolt file: what is wrong, what the consequence is, and where it is.
pub fn describe_corruption(problem: &Problem) -> String {
    problem.describe(consequence(&problem.kind))
}

/// Converts a problem of a bolt file to a finding at its page and offset.
pub(crate) fn corruption_finding(problem: &Problem, severity: Severity) -> Finding {
    let mut finding = Finding::with_severity(
        problem.kind.finding_id(),
        severity,
        describe_corruption(problem),
    );
    finding.place.page = problem.page.map(|page| page.0);
    finding.place.offset = problem.offset;
    finding
}

/// Returns whether a finding is an error about the pages of a bolt file.
pub(crate) fn is_corruption(finding: &Finding) -> bool {
    finding.is_error_that(FindingId::is_about_pages)
}

/// Returns the effect of a problem on op-conductor and Raft, or `None` if the problem's own message
/// states it.
fn consequence(kind: &ProblemKind) -> Option<&'static str> {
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
            "the data on this page and its child pages is lost, and Raft panics when it needs that \
             data"
        }
        ProblemKind::EmptyLeaf => {
            "either the entries of the page are lost, or the next write to the page frees it while \
             it is still in use"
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
        ProblemKind::Inline { inner, .. } => return consequence(inner),
    })
}
