//! Salvages the log, the stable store and the newest snapshot of one server, in that order.

use super::database::CorruptDatabase;
use super::entry_ranges::Extent;
use super::last_transaction::LogBounds;
use super::output::SalvageOutput;
use super::snapshot_repair::NewestSnapshot;
use super::tolerant_file::DEFAULT_PAGE_SIZE;
use super::{
    Error, Origin, Salvaged, Span, WhichLog, findings, log_selection, log_writer, term_and_vote,
    truncate_log,
};
use crate::raft::{Index, StableState, Term};
use crate::report::{Finding, Progress, Severity};
use crate::state::compact::KEEP_ALL;
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::{SALVAGE_FILE, SalvageMark, StateDir, write_stable_store};

/// Reads both databases of the source server, and stages their salvaged content in `output`.
pub(super) fn stage_salvaged_state(
    which: WhichLog,
    output: &mut SalvageOutput,
    progress: &dyn Progress,
) -> Result<Salvaged, Error> {
    let snapshot = NewestSnapshot::read(&output.source);
    let snapshot_position = snapshot
        .as_ref()
        .map(|snapshot| (snapshot.index, snapshot.term));
    let mut salvaged = Salvaged {
        id: output.source.id().to_owned(),
        ..Salvaged::default()
    };

    let last_entry = match which {
        WhichLog::Newest => {
            let snapshot_index = snapshot_position.map_or(0, |(index, _)| index.0);
            salvaged.salvage_log(snapshot_index, output, progress)?
        }
        WhichLog::Older => salvaged.salvage_previous_log(output, progress)?,
    };
    let highest_term_entry = last_entry
        .into_iter()
        .chain(snapshot_position)
        .max_by_key(|(_, term)| *term);
    salvaged.salvage_stable_store(highest_term_entry, output, progress)?;
    if let Some(snapshot) = snapshot
        && !snapshot.is_intact()
    {
        salvaged.repair_snapshot(&snapshot, output)?;
    }

    salvaged
        .doubts
        .extend(check_earlier_salvage(&output.source));
    salvaged.nothing_lost = salvaged
        .doubts
        .iter()
        .all(|finding| finding.severity < Severity::Error);
    Ok(salvaged)
}

impl Salvaged {
    /// Stages the newest log that can be identified. Returns the index and term of its last entry.
    fn salvage_log(
        &mut self,
        snapshot_index: u64,
        output: &mut SalvageOutput,
        progress: &dyn Progress,
    ) -> Result<Option<(Index, Term)>, Error> {
        let path = output.source.log_path();
        let bolt_error = Error::bolt(&path);
        let database = CorruptDatabase::open(&path, progress).map_err(&bolt_error)?;
        let file = output.create_database(LOG_FILE)?;
        let Some(database) = database else {
            self.add_losses(LOG_FILE, [findings::missing_file()]);
            // A stable store without keys is also a valid empty log store.
            write_stable_store(&StableState::default(), file, DEFAULT_PAGE_SIZE)
                .map_err(&bolt_error)?;
            return Ok(None);
        };

        progress.expect(2 * database.len());
        let selected = log_selection::select_log(&database, snapshot_index).map_err(&bolt_error)?;
        let block_report =
            log_writer::write_log(&database, &selected.extents, &file).map_err(&bolt_error)?;
        let conflict = log_writer::find_conflicting_entry(&database, &file).map_err(&bolt_error)?;

        self.add_corruption(&database, LOG_FILE);
        self.add_losses(LOG_FILE, selected.possible_losses);
        self.add_losses(LOG_FILE, findings::block_defects(&block_report));
        self.add_losses(LOG_FILE, conflict.map(findings::conflicting_entry));
        self.entries = group_by_origin(&selected.extents);
        Ok(selected
            .extents
            .last()
            .map(|extent| (Index(extent.last), extent.term)))
    }

    /// Stages the log as it was before the last transaction. Returns the index and term of its last
    /// entry.
    fn salvage_previous_log(
        &mut self,
        output: &mut SalvageOutput,
        progress: &dyn Progress,
    ) -> Result<Option<(Index, Term)>, Error> {
        let path = output.source.log_path();
        let Some(database) = CorruptDatabase::open(&path, progress).map_err(Error::bolt(&path))?
        else {
            return Err(Error::NoOlder { path });
        };
        let Some(previous) = &database.previous else {
            return Err(Error::NoOlder { path });
        };
        let file = output.create_database(LOG_FILE)?;
        truncate_log::copy_up_to(&previous.reader, KEEP_ALL, file, progress)
            .map_err(Error::bolt(&path))?;
        self.add_corruption(&database, LOG_FILE);

        let previous_bounds = LogBounds::read(Some(previous));
        let current_bounds = LogBounds::read(database.current.as_ref());
        self.add_losses(
            LOG_FILE,
            [findings::previous_version_used(
                previous_bounds,
                current_bounds,
            )],
        );

        let LogBounds::Entries { first, last } = previous_bounds else {
            return Ok(None);
        };
        self.entries = vec![Span {
            first_index: first.index,
            last_index: last.index,
            origin: Origin::StateBefore,
        }];
        Ok(Some((last.index, last.term)))
    }

    /// Stages the stable store. `highest_term_entry` is the log entry or snapshot with the highest
    /// term.
    fn salvage_stable_store(
        &mut self,
        highest_term_entry: Option<(Index, Term)>,
        output: &mut SalvageOutput,
        progress: &dyn Progress,
    ) -> Result<(), Error> {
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

        if let Some(database) = &database {
            self.add_corruption(database, STABLE_FILE);
        }
        self.add_losses(STABLE_FILE, stable.possible_losses);
        self.current_term = stable.state.term();
        self.vote = stable.state.last_vote();
        Ok(())
    }

    /// Tries to rebuild the corrupt file of `snapshot` from the staged log, and reports the
    /// outcome.
    fn repair_snapshot(
        &mut self,
        snapshot: &NewestSnapshot,
        output: &mut SalvageOutput,
    ) -> Result<(), Error> {
        let rebuilt = snapshot
            .rebuild(&output.open_staged_log()?)
            .map_err(Error::bolt(&output.source.log_path()))?;
        self.doubts.push(findings::corrupt_snapshot(
            &snapshot.name,
            rebuilt.as_ref(),
            output.is_in_place,
        ));
        output.rebuilt_file = rebuilt;
        Ok(())
    }

    /// Records the corrupt pages and the unreadable sectors of the database `file`.
    fn add_corruption(&mut self, database: &CorruptDatabase<'_>, file: &str) {
        for finding in findings::corruption(&database.check) {
            self.damage.push(finding.in_file(file));
        }
        let unreadable_len = database.unreadable_len();
        if unreadable_len > 0 {
            self.add_losses(file, [findings::unreadable_bytes(unreadable_len)]);
        }
    }

    /// Records possible losses in the database `file`.
    fn add_losses(&mut self, file: &str, losses: impl IntoIterator<Item = Finding>) {
        self.doubts
            .extend(losses.into_iter().map(|finding| finding.in_file(file)));
    }

    /// Returns the mark that records this salvage in the new directory.
    pub(super) fn to_mark(&self) -> SalvageMark {
        let doubts = self
            .doubts
            .iter()
            .map(|finding| format!("{}: {}", finding.place, finding.message))
            .collect();
        SalvageMark {
            format_version: SalvageMark::VERSION,
            nothing_lost: self.nothing_lost,
            doubts,
            is_replaced: false,
        }
    }
}

/// Reports an earlier salvage of `dir`, unless its mark proves that nothing was lost.
fn check_earlier_salvage(dir: &StateDir) -> Option<Finding> {
    match SalvageMark::read(dir.path()) {
        Ok(None) => None,
        Ok(Some(mark)) if mark.nothing_lost => None,
        Ok(Some(_)) | Err(_) => Some(findings::salvaged_before().in_file(SALVAGE_FILE)),
    }
}

/// Merges consecutive extents that have the same origin.
fn group_by_origin(extents: &[Extent]) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for extent in extents {
        let last_index = Index(extent.last);
        match spans.last_mut() {
            Some(span) if span.origin == extent.origin => span.last_index = last_index,
            _ => spans.push(Span {
                first_index: Index(extent.first),
                last_index,
                origin: extent.origin,
            }),
        }
    }
    spans
}
