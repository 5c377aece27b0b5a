//! Salvages the log, the stable store and the newest snapshot of one server, in that order.

use std::fs::File;

use super::database::CorruptDatabase;
use super::entry_ranges::EntryRange;
use super::last_transaction::{BoundaryEntry, LogBounds};
use super::output::SalvageOutput;
use super::snapshot_repair::{NewestSnapshot, RebuiltFile};
use super::tolerant_file::DEFAULT_PAGE_SIZE;
use super::{
    Error, Origin, Salvaged, Span, WhichLog, findings, log_selection, log_writer, term_and_vote,
    truncate_log,
};
use crate::bolt;
use crate::raft::{Index, LogId, StableState};
use crate::report::{Category, Finding, FindingId, Progress, Severity};
use crate::state::compact::KEEP_ALL;
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::{SALVAGE_FILE, SalvageMark, StateDir, Validity, write_stable_store};
use crate::verify::verify_copies;

/// The result of staging the databases of a server.
pub(super) struct StagedSalvage {
    pub(super) salvaged: Salvaged,
    /// The last entry of the log, or of the snapshot if that is newer.
    pub(super) last_entry: Option<LogId>,
    /// The repaired file of the newest snapshot. It is not staged yet, because snapshots are
    /// written only when the state is copied to another directory.
    pub(super) rebuilt_snapshot_file: Option<RebuiltFile>,
}

/// The result of checking the newest snapshot. Both fields are `None` if it is intact or absent.
#[derive(Default)]
struct SnapshotCheck {
    /// Reports the corruption, and whether it was repaired.
    finding: Option<Finding>,
    rebuilt_file: Option<RebuiltFile>,
}

/// The log that was written to the stage.
struct StagedLog {
    spans: Vec<Span>,
    last_entry: Option<LogId>,
    findings: DatabaseFindings,
}

/// The stable store that was written to the stage.
struct StagedStableStore {
    state: StableState,
    findings: DatabaseFindings,
}

/// The findings about one database file.
struct DatabaseFindings {
    corruption: Vec<Finding>,
    possible_losses: Vec<Finding>,
}

impl DatabaseFindings {
    /// Combines `losses` with the corrupt pages and the unreadable sectors of `database`, which is
    /// `None` if `file` is missing.
    ///
    /// Call this after the last read from `database`, because each read can find further unreadable
    /// sectors.
    fn new(
        file: &str,
        database: Option<&CorruptDatabase<'_>>,
        mut losses: Vec<Finding>,
    ) -> DatabaseFindings {
        let mut corruption = Vec::new();
        if let Some(database) = database {
            corruption = findings::corruption(&database.check);
            let unreadable_len = database.unreadable_len();
            if unreadable_len > 0 {
                losses.insert(0, findings::unreadable_bytes(unreadable_len));
            }
        }
        DatabaseFindings {
            corruption: corruption
                .into_iter()
                .map(|finding| finding.in_file(file))
                .collect(),
            possible_losses: losses
                .into_iter()
                .map(|finding| finding.in_file(file))
                .collect(),
        }
    }
}

/// Reads both databases of the source server, and stages their salvaged content in `output`.
pub(super) fn stage_salvaged_state(
    which: WhichLog,
    output: &mut SalvageOutput,
    progress: &dyn Progress,
) -> Result<StagedSalvage, Error> {
    let snapshot = NewestSnapshot::read(&output.source);
    let snapshot_end = snapshot.as_ref().map(NewestSnapshot::last_entry);
    let snapshot_index = snapshot_end.map_or(Index(0), |end| end.index);

    let log = match which {
        WhichLog::Newest => stage_newest_log(snapshot_index, output, progress)?,
        WhichLog::Older => stage_previous_log(output, progress)?,
    };
    let entry_ends = log.last_entry.into_iter().chain(snapshot_end);
    // The salvaged term must not be below the term of any entry.
    let highest_term_entry = entry_ends.clone().max_by_key(|entry| entry.term);
    let stable = stage_stable_store(highest_term_entry, output, progress)?;

    let snapshot_check = check_snapshot(snapshot.as_ref(), output)?;

    let mut possible_losses = log.findings.possible_losses;
    possible_losses.extend(stable.findings.possible_losses);
    possible_losses.extend(snapshot_check.finding);
    possible_losses.extend(check_earlier_salvage(&output.source));
    let mut corruption = [log.findings.corruption, stable.findings.corruption].concat();
    if Validity::new(&possible_losses).passes() {
        let mut errors = verify_copies(output.source.path(), None, None, &())?.findings;
        if snapshot_check.rebuilt_file.is_some() {
            errors.retain(|finding| {
                !finding.is_in(Category::Snapshot)
                    && !finding.is_any(&[FindingId::LogStartUncovered, FindingId::LogGap])
            });
        }
        add_overlooked_errors(errors, &mut corruption, &mut possible_losses);
    }
    // Only an error means that data may be lost. The other findings are informational.
    let nothing_lost = Validity::new(&possible_losses).passes();

    let salvaged = Salvaged {
        id: output.source.id().to_owned(),
        nothing_lost,
        entries: log.spans,
        current_term: stable.state.term(),
        vote: stable.state.last_vote(),
        corruption,
        possible_losses,
        ..Salvaged::default()
    };
    Ok(StagedSalvage {
        salvaged,
        last_entry: entry_ends.max_by_key(|entry| entry.index),
        rebuilt_snapshot_file: snapshot_check.rebuilt_file,
    })
}

/// Adds the corruption that `verify` has `found` in files which appear intact to a salvage, because
/// all their data can be read. Such an error may remain in the salvaged state.
fn add_overlooked_errors(
    mut found: Vec<Finding>,
    corruption: &mut Vec<Finding>,
    possible_losses: &mut Vec<Finding>,
) {
    found.retain(|finding| {
        // An interrupted replacement is completed when the salvaged state is committed.
        finding.is_error_that(FindingId::means_corruption)
            && !finding.is(FindingId::ReplacementInterrupted)
            && corruption
                .iter()
                .all(|known| known.place.file != finding.place.file)
    });
    for mut finding in found {
        if finding.is_any(&[FindingId::DatabasesSwapped, FindingId::UnusedContent]) {
            // One database was overwritten with the other, so its own content is gone.
            possible_losses.push(finding);
            continue;
        }
        // The blocks of the salvaged log have passed their check, so this one was repaired.
        if finding.is(FindingId::BlockHashMismatch)
            && finding.place.file.as_deref() == Some(LOG_FILE)
        {
            finding.severity = Severity::Warning;
        }
        corruption.push(finding);
    }
}

/// Stages the newest log that can be identified. A missing log store becomes an empty one.
fn stage_newest_log(
    snapshot_index: Index,
    output: &mut SalvageOutput,
    progress: &dyn Progress,
) -> Result<StagedLog, Error> {
    let path = output.source.log_path();
    let bolt_error = Error::bolt(&path);
    let database = CorruptDatabase::open(&path, progress).map_err(&bolt_error)?;
    let file = output.create_database(LOG_FILE)?;
    let Some(database) = database else {
        write_empty_log_store(file).map_err(&bolt_error)?;
        let findings = DatabaseFindings::new(LOG_FILE, None, vec![findings::missing_file()]);
        return Ok(StagedLog {
            spans: Vec::new(),
            last_entry: None,
            findings,
        });
    };

    // The file is normally read twice: to select the entries, and to copy them.
    progress.expect(2 * database.len());
    let selected = log_selection::select_log(&database, snapshot_index).map_err(&bolt_error)?;
    let block_report =
        log_writer::write_log(&database, &selected.ranges, &file).map_err(&bolt_error)?;
    let conflict = log_writer::find_conflicting_entry(&database, &file).map_err(&bolt_error)?;

    let mut losses = selected.possible_losses;
    losses.extend(findings::block_defects(&block_report));
    losses.extend(findings::unchecked_blocks(&block_report, &selected.ranges));
    losses.extend(conflict.map(findings::conflicting_entry));

    // A corrupt entry that the snapshot covers is dropped with all earlier ones. That loses
    // nothing, but the operator must learn that the disk has corrupted data.
    let mut dropped = Vec::new();
    if findings::losses_from_corruption(&database.check).is_empty()
        && let Some(kept) = selected.ranges.first()
        && let LogBounds::Entries { first, .. } = LogBounds::read(database.current.as_ref())
        && first.index < kept.first
    {
        dropped = database
            .check_entries_before(kept.first)
            .map_err(&bolt_error)?;
    }
    let mut log_findings = DatabaseFindings::new(LOG_FILE, Some(&database), losses);
    log_findings
        .corruption
        .extend(findings::corrupt_entries(dropped));
    Ok(StagedLog {
        spans: group_by_origin(&selected.ranges),
        last_entry: selected.ranges.last().map(EntryRange::last_entry),
        findings: log_findings,
    })
}

/// Writes a log store without entries. It has the same empty buckets as a stable store without
/// keys.
fn write_empty_log_store(file: File) -> Result<(), bolt::Error> {
    write_stable_store(&StableState::default(), file, DEFAULT_PAGE_SIZE)
}

/// Stages the log as it was before the last transaction, and reports that rollback as a possible
/// loss. Fails if the log store is missing or has no previous version.
fn stage_previous_log(
    output: &mut SalvageOutput,
    progress: &dyn Progress,
) -> Result<StagedLog, Error> {
    let path = output.source.log_path();
    let Some(database) = CorruptDatabase::open(&path, progress).map_err(Error::bolt(&path))? else {
        return Err(Error::NoOlder { path });
    };
    let Some(previous) = &database.previous else {
        return Err(Error::NoOlder { path });
    };
    let file = output.create_database(LOG_FILE)?;
    truncate_log::copy_up_to(&previous.reader, KEEP_ALL, file, progress)
        .map_err(Error::bolt(&path))?;
    let mut database_findings = DatabaseFindings::new(LOG_FILE, Some(&database), Vec::new());

    let previous_bounds = LogBounds::read(Some(previous));
    let current_bounds = LogBounds::read(database.current.as_ref());
    let rollback = findings::previous_version_used(previous_bounds, current_bounds);
    database_findings
        .possible_losses
        .push(rollback.in_file(LOG_FILE));

    let mut spans = Vec::new();
    if let LogBounds::Entries { first, last } = previous_bounds {
        spans.push(Span {
            first_index: first.index,
            last_index: last.index,
            origin: Origin::StateBefore,
        });
    }
    Ok(StagedLog {
        spans,
        last_entry: previous_bounds.last_entry().map(BoundaryEntry::id),
        findings: database_findings,
    })
}

/// Stages the stable store. `highest_term_entry` is the log entry or snapshot with the highest
/// term.
fn stage_stable_store(
    highest_term_entry: Option<LogId>,
    output: &mut SalvageOutput,
    progress: &dyn Progress,
) -> Result<StagedStableStore, Error> {
    let path = output.source.stable_path();
    let bolt_error = Error::bolt(&path);
    let database = CorruptDatabase::open(&path, progress).map_err(&bolt_error)?;
    let stable = term_and_vote::salvage_term_and_vote(database.as_ref(), highest_term_entry)
        .map_err(&bolt_error)?;

    let page_size = database
        .as_ref()
        .map_or(DEFAULT_PAGE_SIZE, CorruptDatabase::page_size);
    let file = output.create_database(STABLE_FILE)?;
    write_stable_store(&stable.state, file, page_size).map_err(&bolt_error)?;
    Ok(StagedStableStore {
        state: stable.state,
        findings: DatabaseFindings::new(STABLE_FILE, database.as_ref(), stable.possible_losses),
    })
}

/// Checks the newest `snapshot`. If it is corrupt, tries to rebuild its file from the staged log.
fn check_snapshot(
    snapshot: Option<&NewestSnapshot>,
    output: &SalvageOutput,
) -> Result<SnapshotCheck, Error> {
    let Some(snapshot) = snapshot.filter(|snapshot| !snapshot.is_intact()) else {
        return Ok(SnapshotCheck::default());
    };
    let rebuilt = snapshot
        .rebuild(&output.open_staged_log()?)
        .map_err(Error::bolt(&output.source.log_path()))?;
    let finding = findings::corrupt_snapshot(&snapshot.name, rebuilt.as_ref(), output.is_in_place);
    Ok(SnapshotCheck {
        finding: Some(finding),
        rebuilt_file: rebuilt,
    })
}

/// Reports an earlier salvage of `dir`, unless its mark proves that nothing was lost.
fn check_earlier_salvage(dir: &StateDir) -> Option<Finding> {
    match SalvageMark::read(dir.path()) {
        Ok(None) => None,
        Ok(Some(mark)) if mark.nothing_lost => None,
        Ok(Some(_)) | Err(_) => Some(findings::salvaged_before().in_file(SALVAGE_FILE)),
    }
}

/// Merges consecutive ranges that have the same origin.
fn group_by_origin(ranges: &[EntryRange]) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for range in ranges {
        let last_index = range.last;
        match spans.last_mut() {
            Some(span) if span.origin == range.origin => span.last_index = last_index,
            _ => spans.push(Span {
                first_index: range.first,
                last_index,
                origin: range.origin,
            }),
        }
    }
    spans
}
