//! The findings of a salvage: the corruption of a database, and the data that may have been lost.
//! docs/reference/error-codes.md explains each of them.

use super::block_check::BlockReport;
use super::entry_ranges::EntryRange;
use super::last_transaction::LogBounds;
use super::snapshot_repair::RebuiltFile;
use crate::bolt::{Check, Problem};
use crate::payload::newer_format_warning;
use crate::raft::{Index, LogId};
use crate::report::{Category, Finding, FindingId, Severity};
use crate::state::corruption_finding;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR};

/// Number of problems that are shown for each database. Beyond it, only the first of each id is
/// shown.
const MAX_SHOWN_PROBLEMS: usize = 10;

/// Returns the problems of a database as findings. Those that leave its content intact are notes.
pub(super) fn corruption(check: &Check) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for problem in &check.problems {
        let is_id_shown = findings
            .iter()
            .any(|shown| shown.is(problem.kind.finding_id()));
        if findings.len() >= MAX_SHOWN_PROBLEMS && is_id_shown {
            continue;
        }
        let severity = if affects_only_allocation(problem) {
            Severity::Note
        } else {
            Severity::Warning
        };
        findings.push(corruption_finding(problem, severity));
    }
    findings
}

/// Converts the errors about entries that a snapshot covers into warnings. A gap there is normal.
pub(super) fn corrupt_entries(findings: Vec<Finding>) -> impl Iterator<Item = Finding> {
    findings
        .into_iter()
        .filter(|finding| finding.severity == Severity::Error && !finding.is(FindingId::LogGap))
        .map(|mut finding| {
            finding.severity = Severity::Warning;
            finding.in_file(LOG_FILE)
        })
}

/// Returns whether `problem` concerns only the allocation of pages, and leaves the content intact.
fn affects_only_allocation(problem: &Problem) -> bool {
    problem.kind.finding_id().category() == Category::BoltAllocation
}

/// Returns the possible losses that follow from the corruption of a database. There are none if its
/// content is intact.
///
/// Each problem of a meta page gets its own finding. All other problems share one.
pub(super) fn losses_from_corruption(check: &Check) -> Vec<Finding> {
    let mut losses = Vec::new();
    let mut tree_problems = Vec::new();
    for problem in &check.problems {
        if affects_only_allocation(problem) {
            continue;
        }
        match loss_from_meta_problem(problem) {
            Some(loss) => losses.push(loss),
            None => tree_problems.push(problem),
        }
    }

    if let Some(first) = tree_problems.first() {
        // The problems have findings of their own, so this one only states their effect.
        let location = first
            .page
            .map_or_else(String::new, |page| format!(", first on page {page}"));
        let message = format!(
            "the current database version is corrupt{location}, so data of the last transaction \
             may be missing"
        );
        losses.push(Finding::error(FindingId::SalvageLastStateCorrupt, message));
    } else if check.omitted > 0 {
        let message = "the current database version may be corrupt, because the file has too many \
                       problems to list";
        losses.push(Finding::error(FindingId::SalvageLastStateCorrupt, message));
    }
    losses
}

/// Returns the possible loss if `problem` concerns the meta pages, and `None` otherwise.
fn loss_from_meta_problem(problem: &Problem) -> Option<Finding> {
    Some(match problem.kind.finding_id() {
        FindingId::EmptyFile => Finding::error(
            FindingId::SalvageLastStateUnknown,
            "the file is empty, so no data can be salvaged from it",
        ),
        FindingId::NoValidMeta | FindingId::PageSizeInvalid => {
            let message = "the last transaction cannot be identified because both meta pages are \
                           unusable. The output has the newest data that any page holds";
            Finding::error(FindingId::SalvageLastStateUnknown, message)
        }
        FindingId::NewerMetaInvalid => {
            let message = "the data of the last transaction may be missing, because one meta page \
                           is corrupt and may have been the newer one";
            Finding::error(FindingId::SalvageNewerMetaLost, message)
        }
        _ => return None,
    })
}

/// Reports that the disk failed to read `bytes` bytes.
pub(super) fn unreadable_bytes(bytes: u64) -> Finding {
    Finding::error(
        FindingId::SalvageLastStateCorrupt,
        format!("the disk could not read {bytes} bytes of the file"),
    )
}

/// Reports a current version that has valid pages, but from which not all entries can be read.
pub(super) fn unreachable_entries() -> Finding {
    Finding::error(
        FindingId::SalvageLastStateCorrupt,
        "some entries of the current database version are unreachable or cannot be decoded",
    )
}

/// Reports entries that were not found on any page.
pub(super) fn missing_entries(first: Index, last: Index) -> Finding {
    let message =
        "these entries were not found on any page, so Raft cannot use the entries after them";
    Finding::error(FindingId::SalvageEntriesMissing, message).at_indexes(first.0, last.0)
}

/// Reports entries that cannot belong to the same log as the selected ones.
pub(super) fn unused_entries(first: Index, last: Index) -> Finding {
    let message =
        "these entries were found but not used, because they cannot be joined to the salvaged log";
    Finding::warning(FindingId::SalvageEntriesOmitted, message).at_indexes(first.0, last.0)
}

/// Reports an entry that is newer than all entries of the `current` version.
pub(super) fn newer_entry(entry: LogId, current: LogBounds) -> Finding {
    let LogId { term, index } = entry;
    let current_end = match current.last_entry() {
        Some(last) => format!("ends at index {} (term {})", last.index, last.term),
        None => "has no entries".to_owned(),
    };
    let message = format!(
        "entry {index} (term {term}) was found outside the current database version, which \
         {current_end}. Either Raft deleted the entry, or the disk lost a write"
    );
    Finding::error(FindingId::SalvageNewerEntryFound, message).at_index(index.0)
}

/// Reports a current version that no Raft transaction produces from the previous one.
pub(super) fn implausible_transaction(reason: &str) -> Finding {
    let message = format!(
        "{reason}. Raft does not normally leave a database in this state, so the disk may have \
         lost a write"
    );
    Finding::error(FindingId::SalvageStatesInconsistent, message)
}

/// Reports that the salvaged term or vote may be older than the one that the server had.
pub(super) fn unproven_vote(message: impl Into<String>) -> Finding {
    Finding::error(FindingId::SalvageVoteUnproven, message)
}

/// Reports corrupt entries, and blocks that do not form one chain.
pub(super) fn block_defects(report: &BlockReport) -> Vec<Finding> {
    let mut findings = Vec::new();
    let corrupt = &report.corrupt_entries;
    if let (Some(first), Some(last)) = (corrupt.keys().next(), corrupt.keys().next_back()) {
        let message = "the content of an entry is corrupt (a wrong block hash or undecodable \
                       data), and the file has no intact copy of it";
        let mut finding =
            Finding::error(FindingId::SalvageEntryAltered, message).at_indexes(first.0, last.0);
        finding.count = corrupt.len() as u64;
        findings.push(finding);
    }
    if let Some(chain_break) = &report.chain_break {
        let message = format!(
            "{}. The file may contain pages of another log",
            chain_break.message
        );
        findings.push(Finding {
            place: chain_break.place.clone(),
            count: chain_break.count,
            ..Finding::error(FindingId::SalvageForeignPages, message)
        });
    }
    findings
}

/// Reports that the salvaged `ranges` have blocks whose content cannot be checked.
///
/// That is a possible loss if entries come from unreachable pages, because only a block's hash would
/// show that bbolt has reused a part of them.
pub(super) fn unchecked_blocks(report: &BlockReport, ranges: &[EntryRange]) -> Vec<Finding> {
    let mut findings = Vec::new();
    if report.has_newer_format {
        findings.push(newer_format_warning());
    }
    let unknown = &report.unknown_entries;
    if let (Some(first), Some(last)) = (unknown.keys().next(), unknown.keys().next_back()) {
        let message =
            "the log ends in entries of an unknown format, whose content cannot be checked";
        let hint = "if a hard fork or a fork of op-conductor has changed the format, upgrade \
                    op-conductor-init";
        let finding = Finding::warning(FindingId::CommandNotAPayload, message);
        findings.push(finding.at_indexes(first.0, last.0).hint(hint));
    }
    if ranges.iter().any(|range| !range.origin.is_reachable()) {
        for finding in &mut findings {
            finding.severity = Severity::Error;
        }
    }
    findings
}

/// Reports two different entries that have the same index and term.
pub(super) fn conflicting_entry(index: Index) -> Finding {
    let message = "the previous database version has a different entry with the same index and \
                   term, so the file contains pages of another log";
    Finding::error(FindingId::SalvageForeignPages, message).at_index(index.0)
}

/// Reports that the user chose the `previous` version of the log instead of the `current` one.
pub(super) fn previous_version_used(previous: LogBounds, current: LogBounds) -> Finding {
    let message = format!(
        "the log was read from the previous database version, as requested. That version has {}, \
         and the current version has {}",
        describe_entries(previous),
        describe_entries(current)
    );
    Finding::error(FindingId::SalvageOlderStateRequested, message)
}

fn describe_entries(bounds: LogBounds) -> String {
    match bounds {
        LogBounds::Entries { first, last } => format!(
            "entries {} to {} (last term {})",
            first.index, last.index, last.term
        ),
        LogBounds::Empty | LogBounds::Unknown => "no entries".to_owned(),
    }
}

/// Reports a missing or corrupt file in the newest snapshot. A `rebuilt` file repairs the snapshot
/// only in another directory, because an in-place salvage replaces nothing but the databases.
pub(super) fn corrupt_snapshot(
    name: &str,
    rebuilt: Option<&RebuiltFile>,
    is_in_place: bool,
) -> Finding {
    let finding = match rebuilt {
        None => unrepaired_snapshot("cannot be rebuilt, so Raft cannot load the snapshot"),
        Some(_) if is_in_place => {
            unrepaired_snapshot("an in-place salvage does not modify snapshots")
                .hint("to rebuild the file, run `salvage` with --output-dir instead of --in-place")
        }
        Some(RebuiltFile { path, .. }) => Finding::note(
            FindingId::SalvageSnapshotFileRebuilt,
            format!("{path} was missing or corrupt, and has been rebuilt"),
        ),
    };
    finding.in_file(&format!("{SNAPSHOTS_DIR}/{name}"))
}

fn unrepaired_snapshot(reason: &str) -> Finding {
    let message = format!("a file of the latest snapshot is missing or corrupt, and {reason}");
    Finding::error(FindingId::SalvageSnapshotCorrupt, message)
}

/// Reports a database that does not exist.
pub(super) fn missing_file() -> Finding {
    Finding::error(FindingId::SalvageLastStateUnknown, "the file is missing")
}

/// Reports that an earlier salvage of this state may have lost data.
pub(super) fn salvaged_before() -> Finding {
    Finding::error(
        FindingId::SalvagedBefore,
        "this state comes from an earlier salvage that may have lost data",
    )
}

/// Reports a log that starts at `first`, although no snapshot covers the earlier entries.
pub(super) fn missing_log_start(first: Index) -> Finding {
    let message = format!(
        "the log starts at index {first}, but no snapshot covers the entries up to index {}, so \
         Raft cannot start",
        first.0 - 1
    );
    Finding::error(FindingId::SalvageLogStartMissing, message).at_index(first.0)
}
