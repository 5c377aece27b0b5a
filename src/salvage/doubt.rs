//! Doubts about saved state: what may have been lost, and why that can't be determined. Each kind is a finding that
//! docs/reference/error-codes.md explains.

use super::blocks::Judged;
use super::snapshot::Rebuilt;
use super::step::Ends;
use crate::bolt::{Check, Problem};
use crate::raft::{Index, Term};
use crate::report::{Category, Finding, FindingId, Severity};
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::{damage_finding, describe_damage};

/// Number of problems that are shown for each database. Beyond it, only the first of each id is shown.
const MAX_SHOWN: usize = 10;

/// Returns the problems of a database as findings. Those that leave its content intact are notes.
pub(super) fn damage(check: &Check) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for problem in &check.problems {
        if findings.len() >= MAX_SHOWN && findings.iter().any(|shown| shown.is(problem.kind.finding_id())) {
            continue;
        }
        let severity = if is_beside_content(problem) { Severity::Note } else { Severity::Warning };
        findings.push(damage_finding(problem, severity));
    }
    findings
}

fn is_beside_content(problem: &Problem) -> bool {
    problem.kind.finding_id().category() == Category::BoltAllocation
}

/// Doubts that the damage of a database leaves; none when its content is whole.
pub(super) fn of_damage(check: &Check) -> Vec<Finding> {
    let against = |problem: &&Problem| !is_beside_content(problem);
    let (metas, trees): (Vec<&Problem>, Vec<&Problem>) =
        check.problems.iter().filter(against).partition(|problem| of_metas(problem).is_some());
    let mut doubts: Vec<Finding> = metas.into_iter().filter_map(of_metas).collect();
    if let Some(first) = trees.first() {
        let more = trees.len() as u64 - 1 + check.omitted;
        let more = if more > 0 { format!("; {more} more problems") } else { String::new() };
        doubts.push(Finding::error(
            FindingId::SalvageLastStateCorrupt,
            format!("the last state is damaged: {}{more}", describe_damage(first)),
        ));
    } else if check.omitted > 0 {
        doubts.push(Finding::error(
            FindingId::SalvageLastStateCorrupt,
            "it has more problems than are kept, and the last state may be damaged",
        ));
    }
    doubts
}

fn of_metas(problem: &Problem) -> Option<Finding> {
    Some(match problem.kind.finding_id() {
        FindingId::EmptyFile => {
            Finding::error(FindingId::SalvageLastStateUnknown, "the file is empty: nothing of it is left")
        }
        FindingId::NoValidMeta | FindingId::PageSizeInvalid => {
            let message = "neither meta page can be used, so nothing says which state was the last: what is taken is the newest that was found";
            Finding::error(FindingId::SalvageLastStateUnknown, message)
        }
        FindingId::NewerMetaInvalid => {
            let message = "a meta page is not valid, and may have been the newer one: what the last transaction wrote may be missing";
            Finding::error(FindingId::SalvageNewerMetaLost, message)
        }
        _ => return None,
    })
}

/// Bytes that the disk doesn't give.
pub(super) fn unreadable(bytes: u64) -> Finding {
    Finding::error(FindingId::SalvageLastStateCorrupt, format!("the disk could not read {bytes} bytes of it"))
}

/// A last state whose pages are sound, and that doesn't lead to all of its entries.
pub(super) fn not_whole() -> Finding {
    Finding::error(
        FindingId::SalvageLastStateCorrupt,
        "the last state doesn't lead to all of its entries, or some can't be read",
    )
}

/// Entries that are nowhere.
pub(super) fn missing(first: u64, last: u64) -> Finding {
    let message = "no page has these entries: raft can't use what comes after them";
    Finding::error(FindingId::SalvageEntriesMissing, message).at_indexes(first, last)
}

/// Entries that can't be a part of the same log as those that were taken.
pub(super) fn unused(first: u64, last: u64) -> Finding {
    let message = "these entries were found too, and are left out: no log can have them together with the others";
    Finding::warning(FindingId::SalvageEntriesOmitted, message).at_indexes(first, last)
}

/// A newer entry than the last state has.
pub(super) fn newer(index: Index, term: Term, last: Option<(Index, Term)>) -> Finding {
    let last = last.map_or_else(|| "has none".to_owned(), |(index, term)| format!("ends at {index} of term {term}"));
    let message = format!(
        "entry {index} of term {term} was found outside of the last state, which {last}: raft removed it, or a write of the last state was lost"
    );
    Finding::error(FindingId::SalvageNewerEntryFound, message).at_index(index.0)
}

/// A last state that no transaction of raft makes of the one before.
pub(super) fn step(what: &str) -> Finding {
    let message = format!("{what}: no call of raft does that, so a write of the last state may have been lost");
    Finding::error(FindingId::SalvageStatesInconsistent, message)
}

/// Term or vote that may be older than what the server had.
pub(super) fn vote(message: impl Into<String>) -> Finding {
    Finding::error(FindingId::SalvageVoteUnproven, message)
}

/// Blocks that aren't what they were, and a chain that doesn't hold together.
pub(super) fn blocks(judged: &Judged) -> Vec<Finding> {
    let changed = judged.wrong.keys().next().zip(judged.wrong.keys().next_back()).map(|(first, last)| {
        let message = "bytes of an entry were changed: its block doesn't have the hash that it claims, and there is no better copy";
        Finding { count: judged.wrong.len() as u64, ..Finding::error(FindingId::SalvageEntryAltered, message).at_indexes(first.0, last.0) }
    });
    let broken = judged.broken_chain.as_ref().map(|broken| {
        let message = format!("{}; or pages of another log are in this one", broken.message);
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
    let message =
        "the state before the last has another entry with this index and term: pages of another log are in this one";
    Finding::error(FindingId::SalvageForeignPages, message).at_index(index.0)
}

/// The state before the last, which was asked for, and what the last one has.
pub(super) fn older([older, last]: [Ends; 2]) -> Finding {
    let text = |ends: Ends| {
        ends.map_or_else(
            || "no entry".to_owned(),
            |[first, last]| format!("{} to {} of term {}", first.index, last.index, last.term),
        )
    };
    let message = format!(
        "the log of the transaction before the last was asked for: it has {}, the last one {}",
        text(older),
        text(last)
    );
    Finding::error(FindingId::SalvageOlderStateRequested, message)
}

/// The newest snapshot, of which a file is gone or changed. In place only databases are replaced, not one that was `rebuilt`.
pub(super) fn snapshot(name: &str, rebuilt: Option<&Rebuilt>, is_in_place: bool) -> Finding {
    let broken = |why| {
        Finding::error(
            FindingId::SalvageSnapshotCorrupt,
            format!("a file of the newest snapshot is gone or changed, and {why}"),
        )
    };
    let finding = match rebuilt {
        None => broken("can't be made anew: raft can't load it"),
        Some(_) if is_in_place => {
            broken("is not replaced in place").hint("run this with --output-dir instead: it makes that file anew")
        }
        Some(Rebuilt { path, .. }) => Finding::note(
            FindingId::SalvageSnapshotFileRebuilt,
            format!("{path} was gone or changed, and was made anew"),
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
    Finding::error(FindingId::SalvagedBefore, "this state was salvaged before, and something may have been lost then")
}

/// A log whose beginning is nowhere.
pub(super) fn no_beginning(first: u64) -> Finding {
    let message = format!("the log begins at {first}, and no snapshot reaches {}: raft can't start on it", first - 1);
    Finding::error(FindingId::SalvageLogStartMissing, message).at_index(first)
}
