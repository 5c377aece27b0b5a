//! Effects of a damaged bolt file on the server that it belongs to.

use crate::bolt::{Problem, ProblemKind};
use crate::report::{Finding, FindingId, Severity};

/// Advice for a damaged directory, as far as it can be given for one server alone.
pub(crate) const ADD_AGAIN: &str = "keep a copy of the directory; if a quorum of the other servers is intact, remove this one from the cluster and add it again with an empty directory, else recover the cluster";

/// Description of a problem of a bolt file: what is wrong, what that means, and where it is.
pub fn describe_damage(problem: &Problem) -> String {
    problem.with_meaning(meaning(&problem.kind))
}

/// A problem of a bolt file as a finding at its page.
pub(crate) fn damage_finding(problem: &Problem, severity: Severity) -> Finding {
    let mut finding = Finding::with_severity(problem.kind.finding_id(), severity, describe_damage(problem));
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
        ProblemKind::Empty => "bbolt would silently make it a new database, and the server would forget what it knew",
        ProblemKind::NoMeta { .. } => "op-conductor can't open it and does not start",
        ProblemKind::Truncated { .. } => "op-conductor crashes when it reads what is missing",
        ProblemKind::Freelist(_) => "op-conductor panics when it starts, or writes over pages in use",
        ProblemKind::FreelistBounds { .. } => "bbolt would write over a meta, or use one page for two things",
        ProblemKind::AlreadyFreed => "bbolt would use it for two things at once",
        ProblemKind::FreelistOrder { .. } => "bbolt sorts it when it opens the file",
        ProblemKind::ReachableFreed => "bbolt writes over it sooner or later",
        ProblemKind::UnreachableUnfreed { .. } => "space is lost, or a tree has lost entries",
        ProblemKind::MultipleReferences => "a change through one of them damages the other",
        ProblemKind::Cycle | ProblemKind::TooDeep => "op-conductor hangs or crashes when it searches the tree",
        ProblemKind::Page(_) => "everything on it and below it is lost, and raft panics when it needs that",
        ProblemKind::EmptyLeaf => {
            "its entries are lost, or the next one that bbolt puts there frees the page while the tree still has it"
        }
        ProblemKind::UncountedElements { .. } => {
            "the last keys of the bucket are hidden, and the next write destroys them"
        }
        ProblemKind::KeyAboveParent { .. } => "bbolt frees another page than this one when it merges pages",
        ProblemKind::KeyOrder { .. } | ProblemKind::KeyBelowParent { .. } | ProblemKind::KeyAboveNext { .. } => {
            "searches miss keys that are there, and raft treats their entries as lost"
        }
        ProblemKind::EmptyKey { .. } => "bbolt panics when it writes this page",
        ProblemKind::KeyTooLong { .. } | ProblemKind::ElementFlags { .. } => "no raft store has an element like this",
        ProblemKind::Bucket { .. } | ProblemKind::InlineBucketInside { .. } => "raft can't read what is in it",
        ProblemKind::Inline { inner, .. } => return meaning(inner),
    })
}
