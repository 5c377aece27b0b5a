//! Finds and describes the undo points of a state directory, which are its `.replaced-<time>`
//! directories. Nothing is locked or written, so the servers may be running.

use std::fs;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::{KeptState, Provenance, has_entry, is_same_directory};
use crate::durable::{
    IoError, Presence, REPLACED_PREFIX, is_internal_name, list_replaced_dirs, parent,
    parse_time_prefix, presence,
};
use crate::payload::Head;
use crate::raft::{LOG_FILE, SNAPSHOTS_DIR};
use crate::report::with_sources;
use crate::restore::Error;
use crate::state::dir::parent_and_name;
use crate::state::replacement::replacement_record::is_replaced_by;
use crate::state::{CheckLevel, Node, ReplacementTargets, StateDir, heads_of_snapshots, snapshots};

/// A `.replaced-<time>` directory that a user can choose to restore.
#[derive(Debug)]
pub(crate) struct UndoPoint {
    /// The name by which the user chooses the point. It is the time in the directory's name, after
    /// the path from the listed directory to the point, as in `sequencer-1/20260131-235959`.
    pub name: String,
    pub path: PathBuf,
    /// The time of the replacement, or `None` if the directory's name has none.
    pub time: Option<Timestamp>,
    /// The only server to restore, if the point was found beside that server's directory.
    pub only_server: Option<String>,
}

/// The state that an [`UndoPoint`] would bring back.
#[derive(Debug, Default)]
pub(crate) struct PointContent {
    /// The subcommand that replaced the state. Releases up to 0.5.0 did not record it.
    pub command: Option<String>,
    pub server_ids: Vec<String>,
    /// The highest unsafe head that is readable in the old state of any server.
    pub unsafe_head: Option<Head>,
    /// The reasons why this description may be incomplete.
    pub problems: Vec<String>,
}

/// Returns the undo points that concern `state_dir`, oldest first.
///
/// A replacement keeps the old state beside the server's directory or, if that directory is a mount
/// point, inside it. Both places are searched, whether `state_dir` is one server's directory or the
/// parent of several.
pub(crate) fn find_undo_points(state_dir: &Path) -> Result<Vec<UndoPoint>, Error> {
    let read_error = IoError::context("reading", state_dir);
    let mut points = points_in(state_dir, "");

    for entry in fs::read_dir(state_dir).map_err(&read_error)? {
        let name = entry.map_err(&read_error)?.file_name();
        if !is_internal_name(&name) {
            let prefix = format!("{}/", name.to_string_lossy());
            points.extend(points_in(&state_dir.join(&name), &prefix));
        }
    }

    let (parent_dir, name) = parent_and_name(state_dir).map_err(&read_error)?;
    for mut point in points_in(&parent_dir, "../") {
        if presence(&point.path.join(&name)).is_ok_and(|kept| kept == Presence::Directory) {
            point.only_server = Some(name.to_string_lossy().into_owned());
            points.push(point);
        }
    }

    // Points of the same second have the suffixes -2, -3 and so on, so a shorter name is older.
    points.sort_by_key(|point| (point.time, point.name.len(), point.name.clone()));
    Ok(points)
}

/// Returns the points directly in `directory`, with `prefix` before each name.
///
/// A directory that cannot be listed has none, because `lost+found` or a parent that belongs to
/// another user must not prevent an undo.
fn points_in(directory: &Path, prefix: &str) -> Vec<UndoPoint> {
    let mut points = Vec::new();
    for directory_name in list_replaced_dirs(directory).unwrap_or_default() {
        let name = point_name(&directory_name);
        points.push(UndoPoint {
            name: format!("{prefix}{name}"),
            path: directory.join(&directory_name),
            time: parse_time_prefix(name),
            only_server: None,
        });
    }
    points
}

/// Returns the name of the point in the `.replaced-*` directory `directory_name`.
pub(crate) fn point_name(directory_name: &str) -> &str {
    match directory_name.strip_prefix(REPLACED_PREFIX) {
        // Any other name could be empty, or be mistaken for a flag.
        Some(name) if name.starts_with(char::is_alphanumeric) => name,
        _ => directory_name,
    }
}

impl UndoPoint {
    /// Returns whether `choice` is the point's name, or the path of its directory. The path may be
    /// relative to the listed `state_dir`.
    pub(crate) fn is_named(&self, choice: &Path, state_dir: &Path) -> bool {
        choice == Path::new(&self.name)
            || is_same_directory(choice, &self.path)
            || is_same_directory(&state_dir.join(choice), &self.path)
    }

    /// Reads the old state. An error becomes a problem, so that it cannot hide the other points.
    pub(crate) fn read_content(&self) -> PointContent {
        let mut content = PointContent::default();
        let kept = match KeptState::read(&self.path) {
            Ok(kept) => kept,
            Err(error) => {
                content.problems.push(with_sources(&error));
                return content;
            }
        };
        if let Provenance::InvalidRecord(reason) = &kept.provenance {
            content
                .problems
                .push(format!("the record is invalid: {reason}"));
        }

        content.command.clone_from(&kept.command);
        content.server_ids.clone_from(&kept.ids);
        if let Some(only) = &self.only_server {
            content.server_ids.retain(|id| id == only);
        }
        for id in content.server_ids.clone() {
            if let Err(error) = content.add_server(&kept, &id) {
                content.problems.push(with_sources(&error));
            }
        }
        content
    }
}

impl PointContent {
    /// Reads the unsafe head that the server `id` had before the replacement.
    fn add_server(&mut self, kept: &KeptState, id: &str) -> Result<(), Error> {
        let targets = ReplacementTargets {
            root: parent(&kept.path).to_owned(),
            root_kind: kept.root_kind,
            names: kept.ids.clone(),
        };
        let old_dir = StateDir::new(kept.path.join(targets.path(id, "")));
        if has_entry(&old_dir.log_path())? {
            let node = Node::load(&old_dir, CheckLevel::Content)?;
            if node.known_log().is_none() {
                self.problems
                    .push(format!("the log of {id} cannot be read completely"));
            }
            self.add_head(node.head.map(|stored| stored.head));
        } else if kept
            .server_record(id)
            .is_some_and(|record| record.before.contains(LOG_FILE))
        {
            self.problems.push(format!("the log of {id} is missing"));
        }

        // `compact`, `salvage` and `log cut` leave the snapshots in place. An undo keeps those that
        // the old state had, and the log need not repeat their block.
        if is_replaced_by(&kept.entries, &targets.entry_name(id, SNAPSHOTS_DIR)) {
            return Ok(());
        }
        let current_dir = targets.dir(id);
        let mut old_snapshots = snapshots::list(&current_dir.snapshots_path())?.listed;
        if let Some(record) = kept.server_record(id) {
            let later = record.before.later_snapshots(&current_dir.snapshots_path());
            old_snapshots.retain(|meta| !later.contains(&meta.directory));
        }
        if let Some(newest) = old_snapshots.first() {
            let stored = heads_of_snapshots(current_dir.path())?
                .into_iter()
                .find(|stored| stored.index == newest.index.0 && stored.term == newest.term.0);
            self.add_head(stored.map(|stored| stored.head));
        }
        Ok(())
    }

    fn add_head(&mut self, head: Option<Head>) {
        let candidates = self.unsafe_head.into_iter().chain(head);
        self.unsafe_head = candidates.max_by_key(|head| head.number);
    }
}
