//! The earlier state of a server that commands have kept in `.replaced-<time>` directories.

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::replacement_record::ReplacementRecord;
use crate::durable::{REPLACED_PREFIX, list_replaced_dirs, open_file, parent, parse_time_prefix};
use crate::payload::Head;
use crate::raft::{Index, LOG_FILE, STABLE_FILE, Term};
use crate::report::{Finding, FindingId, with_sources};
use crate::state::entries::log_segments::LogSegments;
use crate::state::entries::{Entries, block_head};
use crate::state::server_dirs::has_state;
use crate::state::snapshots::heads_of_snapshots;
use crate::state::{CheckLevel, Node, Operation, StateDir};

/// The last block is almost always among this many of a log's last entries.
const SHORT_SEARCH_LEN: u64 = 10;
/// The search for the last block gives up after this many entries, to avoid reading the whole log.
const LONG_SEARCH_LEN: u64 = 1_000;

/// The state that one server had before a command replaced it.
#[derive(Debug, Clone)]
pub(crate) struct ReplacedState {
    /// The `.replaced-<time>` directory.
    pub point: PathBuf,
    /// The directory that holds the old databases.
    pub path: PathBuf,
}

/// The result of [`ReplacedState::find`].
#[derive(Debug, Default)]
pub(crate) struct ReplacedStates {
    /// The states whose log can be opened.
    pub readable: Vec<ReplacedState>,
    /// A note for each state that cannot be opened in full, and that may therefore be newer.
    pub unchecked: Vec<Finding>,
}

impl ReplacedStates {
    /// Returns whether the undo point `point` is known to be that of the latest replacement.
    pub(crate) fn is_latest(&self, point: &Path) -> bool {
        let latest = self
            .readable
            .iter()
            .max_by_key(|state| state.replacement_order());
        self.unchecked.is_empty() && latest.is_some_and(|state| state.point == point)
    }
}

impl ReplacedState {
    /// Finds the earlier states of the server `id` in `server_dir`. They are beside that directory,
    /// beside its target if it is a symbolic link, or inside it if it is a mounted volume.
    pub(crate) fn find(server_dir: &Path, id: &str) -> ReplacedStates {
        let absolute = std::path::absolute(server_dir).unwrap_or_default();
        let has_name = server_dir.file_name().is_some();
        let storage_dir = parent(if has_name { server_dir } else { &absolute });

        let mut places = vec![(storage_dir, Some(OsStr::new(id))), (server_dir, None)];
        let target = server_dir.canonicalize().ok();
        let own_path = storage_dir.canonicalize().ok().map(|dir| dir.join(id));
        if target != own_path
            && let Some(target) = &target
        {
            places.push((parent(target), target.file_name()));
        }

        let mut found = ReplacedStates::default();
        for (root, inner) in places {
            let names = match list_replaced_dirs(root) {
                Ok(names) => names,
                Err(error) => {
                    found.unchecked.push(not_checked_note(id, root, error));
                    continue;
                }
            };
            for name in names {
                let point = root.join(name);
                let path = inner.map_or_else(|| point.clone(), |name| point.join(name));
                match can_be_read(&path) {
                    Ok(true) => {
                        // The blocks can still be compared, but the term cannot.
                        if let Err(reason) = check_opens(&path.join(STABLE_FILE)) {
                            found.unchecked.push(not_checked_note(id, &point, reason));
                        }
                        found.readable.push(ReplacedState { point, path });
                    }
                    Ok(false) => {}
                    Err(reason) => found.unchecked.push(not_checked_note(id, &point, reason)),
                }
            }
        }
        found
    }

    /// Returns the second in which the state was replaced.
    pub(crate) fn replaced_at(&self) -> Option<Timestamp> {
        let name = self.point.file_name()?.to_str()?;
        parse_time_prefix(name.strip_prefix(REPLACED_PREFIX)?)
    }

    /// Returns a key that sorts states by the time of their replacement.
    pub(crate) fn replacement_order(&self) -> (Option<Timestamp>, usize, OsString) {
        // Points of the same second have the suffixes -2, -3 and so on, so a shorter name is older.
        let name = self.point.file_name().unwrap_or_default();
        (self.replaced_at(), name.len(), name.to_owned())
    }

    /// Returns whether `generate` wrote this state, and `undo` replaced it before any server ran on it.
    /// Such state is no evidence of a loss, because no server has acknowledged its block, and the
    /// operator has rejected it.
    pub(crate) fn is_undone_generation(&self) -> bool {
        let record = ReplacementRecord::read(&self.point).ok().flatten();
        record.is_some_and(|record| record.is_of(Operation::Undo))
            && Node::load(&StateDir::new(&self.path), CheckLevel::Content)
                .is_ok_and(|node| node.is_freshly_generated())
    }

    /// Returns the last block near the end of the log, or else that of the newest snapshot. A corrupt
    /// log has none: it is the usual reason for a replacement, and no evidence against its successor.
    pub(crate) fn last_block(&self) -> Option<Head> {
        let snapshot_heads = heads_of_snapshots(&self.path).unwrap_or_default();
        let snapshot = snapshot_heads.first();
        self.last_logged_block(Index(snapshot.map_or(0, |stored| stored.index)))
            .or(snapshot.map(|stored| stored.head))
    }

    /// Returns the index and term of the last entry, or of a readable snapshot if that is newer.
    pub(crate) fn last_entry(&self) -> Option<(Index, Term)> {
        let snapshot_heads = heads_of_snapshots(&self.path).unwrap_or_default();
        let snapshot = snapshot_heads.first();
        let snapshot_end = snapshot.map(|stored| (Index(stored.index), Term(stored.term)));
        self.last_logged_entry().max(snapshot_end)
    }

    fn last_logged_entry(&self) -> Option<(Index, Term)> {
        let (_, last_index) = Entries::open(&self.path, Index(0)).ok()?.bounds().ok()??;
        let mut entries = Entries::open(&self.path, last_index).ok()?;
        let entry = entries.next_log().ok()??;
        Some((entry.index, entry.term))
    }

    /// Returns the last block near the end of the log, unless the snapshot has superseded it.
    fn last_logged_block(&self, snapshot_index: Index) -> Option<Head> {
        let (_, last_index) = Entries::open(&self.path, Index(0)).ok()?.bounds().ok()??;
        [SHORT_SEARCH_LEN, LONG_SEARCH_LEN]
            .into_iter()
            .find_map(|search_len| {
                let start = Index(last_index.0.saturating_sub(search_len));
                let mut entries = Entries::open(&self.path, start).ok()?;
                let mut segments = LogSegments::<Option<Head>>::default();
                while let Some(entry) = entries.next_log().ok()? {
                    let last = segments.add(entry.index);
                    *last = block_head(&entry).or(*last);
                }
                segments.current(snapshot_index).flatten().last().copied()
            })
    }
}

/// Returns whether a server whose unsafe head is `current` is behind the `replaced` block. A server
/// without an unsafe head is behind every block.
///
/// If `current` has a lower number but a later timestamp, the chain is assumed to have been reset, and
/// the result is false. A mistaken `generate --force` with the head of another chain can write such a
/// head too, and is then not detected. Equal timestamps show no reset, because a chain can have several
/// blocks per second.
pub(crate) fn is_behind_replaced_block(current: Option<Head>, replaced: Head) -> bool {
    current.is_none_or(|current| {
        current.number < replaced.number && current.timestamp <= replaced.timestamp
    })
}

/// Returns whether `path` holds state, or the reason why that state cannot be opened.
fn can_be_read(path: &Path) -> Result<bool, String> {
    if !has_state(path).map_err(|error| with_sources(&error))? {
        return Ok(false);
    }
    check_opens(&path.join(LOG_FILE))?;
    Ok(true)
}

/// Returns the reason why `database` cannot be opened, unless it does not exist.
fn check_opens(database: &Path) -> Result<(), String> {
    match open_file(database) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.to_string()),
        _ => Ok(()),
    }
}

/// Returns the note that the `place` may hold newer state of the server `id`.
fn not_checked_note(id: &str, place: &Path, reason: impl Display) -> Finding {
    let message = format!(
        "it was not checked whether the replaced state in {} is newer: {reason}",
        place.display()
    );
    Finding::note(FindingId::ReplacedStateNotChecked, message).in_node(id)
}
