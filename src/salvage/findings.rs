//! Doubts about saved state: what may have been lost, and why that can't be determined. Each kind
//! is a finding that docs/reference/error-codes.md explains.

use super::block_check::Judged;
use super::last_transaction::Ends;
use super::snapshot_repair::Rebuilt;
use crate::bolt::{Check, Problem};
use crate::raft::{Index, Term};
use crate::report::{Category, Finding, FindingId, Severity};
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::{corruption_finding, describe_corruption};

/// Number of problems that are shown for each database. Beyond it, only the first of each id is
/// shown.
const MAX_SHOWN: usize = 10;

/// Returns the problems of a database as findings. Those that leave its content intact are notes.
pub(super) fn damage(check: &Check) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for problem in &check.problems {
        if findings.len() >= MAX_SHOWN
            && findings
                .iter()
                .any(|shown| shown.is(problem.kind.finding_id()))
        {
            continue;
        }
        let severity = if is_beside_content(problem) {
            Severity::Note
        } else {
            Severity::Warning
        };
        findings.push(corruption_finding(problem, severity));
    }
    findings
}

fn is_beside_content(problem: &Problem) -> bool {
    problem.kind.finding_id().category() == Category::BoltAllocation
}

/// Doubts that the damage of a database leaves; none when its content is whole.
pub(super) fn of_damage(check: &Check) -> Vec<Finding> {
    let against = |problem: &&Problem| !is_beside_content(problem);
    let (metas, trees): (Vec<&Problem>, Vec<&Problem>) = check
        .problems
        .iter()
        .filter(against)
        .partition(|problem| of_metas(problem).is_some());
    let mut doubts: Vec<Finding> = metas.into_iter().filter_map(of_metas).collect();
    if let Some(first) = trees.first() {
        let more = trees.len() as u64 - 1 + check.omitted;
        let more = if more > 0 {
            format!(". Further problems: {more}")
        } else {
            String::new()
        };
        doubts.push(Finding::error(
            FindingId::SalvageLastStateCorrupt,
            format!(
                "the current database version is corrupt: {}{more}",
                describe_corruption(first)
            ),
        ));
    } else if check.omitted > 0 {
        doubts.push(Finding::error(
            FindingId::SalvageLastStateCorrupt,
            "the current database version may be corrupt, because the file has too many problems to list",
        ));
    }
    doubts
}

fn of_metas(problem: &Problem) -> Option<Finding> {
    Some(match problem.kind.finding_id() {
        FindingId::EmptyFile => Finding::error(
            FindingId::SalvageLastStateUnknown,
            "the file is empty, so no data can be salvaged from it",
        ),
        FindingId::NoValidMeta | FindingId::PageSizeInvalid => {
            let message = "the last transaction cannot be identified because both meta pages are unusable. The latest data found on any page was used";
            Finding::error(FindingId::SalvageLastStateUnknown, message)
        }
        FindingId::NewerMetaInvalid => {
            let message = "the data of the last transaction may be missing, because one meta page is corrupt and may have been the newer one";
            Finding::error(FindingId::SalvageNewerMetaLost, message)
        }
        _ => return None,
    })
}

/// Bytes that the disk doesn't give.
pub(super) fn unreadable(bytes: u64) -> Finding {
    Finding::error(
        FindingId::SalvageLastStateCorrupt,
        format!("the disk could not read {bytes} bytes of the file"),
    )
}

/// A last state whose pages are sound, and that doesn't lead to all of its entries.
pub(super) fn not_whole() -> Finding {
    Finding::error(
        FindingId::SalvageLastStateCorrupt,
        "some entries of the current database version are unreachable or cannot be decoded",
    )
}

/// Entries that are nowhere.
pub(super) fn missing(first: u64, last: u64) -> Finding {
    let message =
        "these entries were not found on any page, so Raft cannot use the entries after them";
    Finding::error(FindingId::SalvageEntriesMissing, message).at_indexes(first, last)
}

/// Entries that can't be a part of the same log as those that were taken.
pub(super) fn unused(first: u64, last: u64) -> Finding {
    let message =
        "these entries were found but not used, because they cannot be joined to the salvaged log";
    Finding::warning(FindingId::SalvageEntriesOmitted, message).at_indexes(first, last)
}

/// A newer entry than the last state has.
pub(super) fn newer(index: Index, term: Term, last: Option<(Index, Term)>) -> Finding {
    let last = last.map_or_else(
        || "has no entries".to_owned(),
        |(index, term)| format!("ends at index {index} (term {term})"),
    );
    let message = format!(
        "entry {index} (term {term}) was found outside the current database version, which {last}. Either Raft deleted the entry, or the disk lost a write"
    );
    Finding::error(FindingId::SalvageNewerEntryFound, message).at_index(index.0)
}

/// A last state that no transaction of raft makes of the one before.
pub(super) fn step(what: &str) -> Finding {
    let message = format!(
        "{what}. Raft does not normally leave a database in this state, so the disk may have lost a write"
    );
    Finding::error(FindingId::SalvageStatesInconsistent, message)
}

/// Term or vote that may be older than what the server had.
pub(super) fn vote(message: impl Into<String>) -> Finding {
    Finding::error(FindingId::SalvageVoteUnproven, message)
}

/// Blocks that aren't what they were, and a chain that doesn't hold together.
pub(super) fn blocks(judged: &Judged) -> Vec<Finding> {
    let changed = judged.wrong.keys().next().zip(judged.wrong.keys().next_back()).map(|(first, last)| {
        let message = "the content of an entry is corrupt (a wrong block hash or undecodable data), and the file has no intact copy of it";
        Finding { count: judged.wrong.len() as u64, ..Finding::error(FindingId::SalvageEntryAltered, message).at_indexes(first.0, last.0) }
    });
    let broken = judged.broken_chain.as_ref().map(|broken| {
        let message = format!(
            "{}. The file may contain pages of another log",
            broken.message
        );
        Finding {
            place: broken.place.clone(),
            count: broken.count,
            ..Finding::error(FindingId::SalvageForeignPages, message)
        }
    });
    changed.into_iter().chain(broken).collect()
}

/// Two entries of one index and term.
pub(super) fn contradiction(index: Index) -> Finding {
    let message = "the previous database version has a different entry with the same index and term, so the file contains pages of another log";
    Finding::error(FindingId::SalvageForeignPages, message).at_index(index.0)
}

/// The state before the last, which was asked for, and what the last one has.
pub(super) fn older([older, last]: [Ends; 2]) -> Finding {
    let text = |ends: Ends| {
        ends.map_or_else(
            || "no entries".to_owned(),
            |[first, last]| {
                format!(
                    "entries {} to {} (last term {})",
                    first.index, last.index, last.term
                )
            },
        )
    };
    let message = format!(
        "the log was read from the previous database version, as requested. That version has {}, and the current version has {}",
        text(older),
        text(last)
    );
    Finding::error(FindingId::SalvageOlderStateRequested, message)
}

/// The newest snapshot, of which a file is gone or changed. In place only databases are replaced,
/// not one that was `rebuilt`.
pub(super) fn snapshot(name: &str, rebuilt: Option<&Rebuilt>, is_in_place: bool) -> Finding {
    let broken = |why| {
        Finding::error(
            FindingId::SalvageSnapshotCorrupt,
            format!("a file of the latest snapshot is missing or corrupt, and {why}"),
        )
    };
    let finding = match rebuilt {
        None => broken("cannot be rebuilt, so Raft cannot load the snapshot"),
        Some(_) if is_in_place => broken("an in-place salvage does not modify snapshots")
            .hint("to rebuild the file, run `salvage` with --output-dir instead of --in-place"),
        Some(Rebuilt { path, .. }) => Finding::note(
            FindingId::SalvageSnapshotFileRebuilt,
            format!("{path} was missing or corrupt, and has been rebuilt"),
        ),
    };
    finding.in_file(&format!("{SNAPSHOTS_DIR}/{name}"))
}

/// A database that isn't there.
pub(super) fn no_file() -> Finding {
    Finding::error(FindingId::SalvageLastStateUnknown, "the file is missing")
}

/// State that was salvaged, and had forgotten something then.
pub(super) fn salvaged_before() -> Finding {
    Finding::error(
        FindingId::SalvagedBefore,
        "this state comes from an earlier salvage that may have lost data",
    )
}

/// A log whose beginning is nowhere.
pub(super) fn no_beginning(first: u64) -> Finding {
    let message = format!(
        "the log starts at index {first}, but no snapshot covers the entries up to index {}, so Raft cannot start",
        first - 1
    );
    Finding::error(FindingId::SalvageLogStartMissing, message).at_index(first)
}
