//! Both databases and the newest snapshot of one server, saved one after the other.

use super::database::Database;
use super::extents::Piece;
use super::output::Place;
use super::snapshot_repair::Snapshot;
use super::term_and_vote::FoundStable;
use super::{
    Error, Origin, Salvaged, Span, WhichLog, cut, findings, last_transaction, log_selection,
    log_writer, tolerant_file,
};
use crate::raft::{Index, StableState, Term};
use crate::report::{Finding, Progress, Severity};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::{SALVAGE_FILE, SalvageMark, StateDir, write_stable_store};

/// Index and term of the last entry, if there is one.
type Last = Option<(Index, Term)>;

impl Salvaged {
    /// Reads both databases, and writes what they have to where the new ones are staged.
    pub(super) fn write(
        which: WhichLog,
        place: &mut Place,
        progress: &dyn Progress,
    ) -> Result<Salvaged, Error> {
        let dir = &place.dir.clone();
        let newest = Snapshot::newest(dir);
        let snapshot = newest.as_ref().map(|newest| (newest.index, newest.term));
        let mut salvaged = Salvaged {
            id: dir.id().to_owned(),
            ..Salvaged::default()
        };
        let last = match which {
            WhichLog::Newest => salvaged.add_log(snapshot, place, progress)?,
            WhichLog::Older => salvaged.add_older_log(place, progress)?,
        };
        let highest = last
            .into_iter()
            .chain(snapshot)
            .max_by_key(|(_, term)| *term);
        salvaged.add_stable(highest, place, progress)?;
        if let Some(broken) = newest.filter(|newest| !newest.is_whole()) {
            let rebuilt = broken
                .rebuild(&place.log()?)
                .map_err(|source| Error::Bolt {
                    path: dir.log_path(),
                    source,
                })?;
            salvaged.doubts.push(findings::snapshot(
                &broken.name,
                rebuilt.as_ref(),
                place.is_in_place,
            ));
            place.rebuilt = rebuilt;
        }
        salvaged.doubts.extend(of_mark(dir));
        salvaged.nothing_lost = salvaged
            .doubts
            .iter()
            .all(|doubt| doubt.severity < Severity::Error);
        Ok(salvaged)
    }

    /// Saves the log; returns its last entry.
    fn add_log(
        &mut self,
        snapshot: Last,
        place: &mut Place,
        progress: &dyn Progress,
    ) -> Result<Last, Error> {
        let path = &place.dir.log_path();
        let fail = |source| Error::Bolt {
            path: path.to_owned(),
            source,
        };
        let database = Database::open(path, progress).map_err(fail)?;
        let file = place.create_file(LOG_FILE)?;
        let Some(database) = database else {
            self.doubts.push(findings::no_file().in_file(LOG_FILE));
            write_stable_store(&StableState::default(), file, tolerant_file::PAGE_SIZE)
                .map_err(fail)?;
            return Ok(None);
        };
        progress.expect(2 * database.len());
        let log_selection::Chosen { pieces, doubts } =
            log_selection::find(&database, snapshot).map_err(fail)?;
        let judged = log_writer::write_log(&database, &pieces, &file).map_err(fail)?;
        let contradiction = log_writer::contradiction(&database, &file)
            .map_err(fail)?
            .map(findings::contradiction);
        self.add_damage(&database, LOG_FILE);
        let doubts = doubts
            .into_iter()
            .chain(findings::blocks(&judged))
            .chain(contradiction);
        self.doubts
            .extend(doubts.map(|doubt| doubt.in_file(LOG_FILE)));
        self.entries = spans(&pieces);
        Ok(pieces.last().map(|piece| (Index(piece.last), piece.term)))
    }

    /// Saves the log of the other meta; returns its last entry.
    fn add_older_log(&mut self, place: &mut Place, progress: &dyn Progress) -> Result<Last, Error> {
        let path = &place.dir.log_path();
        let fail = |source| Error::Bolt {
            path: path.to_owned(),
            source,
        };
        let database = Database::open(path, progress).map_err(fail)?;
        let Some((database, older)) = database
            .as_ref()
            .and_then(|it| Some((it, it.before.as_ref()?)))
        else {
            return Err(Error::NoOlder {
                path: path.to_owned(),
            });
        };
        cut::copy_to(
            &older.reader,
            Index(u64::MAX),
            place.create_file(LOG_FILE)?,
            progress,
        )
        .map_err(fail)?;
        self.add_damage(database, LOG_FILE);
        let ends = [Some(older), database.last.as_ref()]
            .map(|state| last_transaction::ends(state?).ok()?);
        self.doubts.push(findings::older(ends).in_file(LOG_FILE));
        let Some([first, last]) = ends[0] else {
            return Ok(None);
        };
        self.entries = vec![Span {
            first_index: first.index,
            last_index: last.index,
            origin: Origin::StateBefore,
        }];
        Ok(Some((last.index, last.term)))
    }

    /// Saves term and vote; `newest` is the entry with the highest term.
    fn add_stable(
        &mut self,
        newest: Last,
        place: &mut Place,
        progress: &dyn Progress,
    ) -> Result<(), Error> {
        let path = &place.dir.stable_path();
        let fail = |source| Error::Bolt {
            path: path.to_owned(),
            source,
        };
        let database = Database::open(path, progress).map_err(fail)?;
        let found = FoundStable::read(database.as_ref(), newest).map_err(fail)?;
        let page_size = database
            .as_ref()
            .map_or(tolerant_file::PAGE_SIZE, Database::page_size);
        write_stable_store(&found.state, place.create_file(STABLE_FILE)?, page_size)
            .map_err(fail)?;
        if let Some(database) = &database {
            self.add_damage(database, STABLE_FILE);
        }
        self.doubts.extend(
            found
                .doubts
                .into_iter()
                .map(|doubt| doubt.in_file(STABLE_FILE)),
        );
        self.current_term = found.state.term();
        self.vote = found.state.last_vote();
        Ok(())
    }

    fn add_damage(&mut self, database: &Database<'_>, file: &str) {
        self.damage.extend(
            findings::damage(&database.check)
                .into_iter()
                .map(|damage| damage.in_file(file)),
        );
        let unreadable = Some(database.unreadable()).filter(|bytes| *bytes > 0);
        self.doubts
            .extend(unreadable.map(|bytes| findings::unreadable(bytes).in_file(file)));
    }

    /// The mark for the new directory.
    pub(super) fn mark(&self) -> SalvageMark {
        let doubts = self
            .doubts
            .iter()
            .map(|doubt| format!("{}: {}", doubt.place, doubt.message))
            .collect();
        let nothing_lost = self.nothing_lost;
        SalvageMark {
            format_version: SalvageMark::VERSION,
            nothing_lost,
            doubts,
            is_replaced: false,
        }
    }
}

/// The doubt from an earlier salvage of the state, if there is one.
fn of_mark(dir: &StateDir) -> Option<Finding> {
    let is_whole = match SalvageMark::read(dir.path()) {
        Ok(mark) => mark?.nothing_lost,
        Err(_) => false,
    };
    (!is_whole).then(|| findings::salvaged_before().in_file(SALVAGE_FILE))
}

/// Neighbours of one origin together.
fn spans(taken: &[Piece]) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for piece in taken {
        let last_index = Index(piece.last);
        match spans.last_mut() {
            Some(span) if span.origin == piece.origin => span.last_index = last_index,
            _ => spans.push(Span {
                first_index: Index(piece.first),
                last_index,
                origin: piece.origin,
            }),
        }
    }
    spans
}
