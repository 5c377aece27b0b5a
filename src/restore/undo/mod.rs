//! Undo: restores a `.replaced-<time>` directory to the place where its state came from.
//!
//! An undo is a replacement like any other. It copies the old entries to a stage, verifies them,
//! and swaps them in, so it is atomic and can itself be undone. It differs from the restore of a
//! backup in two ways:
//!
//! - It reverses exactly the entries that the [`ReplacementRecord`] lists (`stage`).
//! - It waives the safety checks against rolling back if no server has changed since the
//!   replacement (`evidence`).
//!
//! Directories of releases up to 0.4.0 have no record. `legacy` infers what they hold.
//! `points` lists the directories that a user can choose from.

mod evidence;
mod legacy;
mod points;
mod stage;

use std::path::{Path, PathBuf};

pub(crate) use points::{PointContent, UndoPoint, find_undo_points, point_name};
use stage::StagePlan;

use super::current_state::CurrentCluster;
use super::destination::{Destinations, is_replaced};
use super::plan::list_file_changes;
use super::safety_checks::{StagedRestore, UndoStatus, lock_and_check_space};
use super::stage::{StagedState, verify_stage};
use super::{Error, PreparedRestore, RestoreOptions};
use crate::backup::NodeEntry;
use crate::cluster::find_member_id;
use crate::durable::{IoError, Presence, RECORD_FILE, parent, presence, read_file};
use crate::report::{Progress, with_sources};
use crate::state::dir::parent_and_name;
use crate::state::origin::copy_mark::mark_as_copy;
use crate::state::replacement::replacement_record::{
    ReplacedEntry, ReplacementRecord, ServerRecord,
};
use crate::state::{
    CLUSTER_FILE, COPY_MARK_FILE, Operation, Replacement, RootKind, ServerDirs, Stage,
};
use crate::verify::Report;

/// Returns whether `path` is a `.replaced-*` directory with a record. It can then be undone even if
/// it has no database. A record that cannot be inspected counts, so that the undo reports it.
pub(crate) fn has_record(path: &Path) -> bool {
    is_replaced(path) && !matches!(presence(&path.join(RECORD_FILE)), Ok(Presence::Absent))
}

/// The content of a `.replaced-*` directory.
#[derive(Debug)]
struct KeptState {
    path: PathBuf,
    /// The kind of directory in which the entries were replaced.
    root_kind: RootKind,
    /// The servers that had entries replaced.
    ids: Vec<String>,
    entries: Vec<ReplacedEntry>,
    provenance: Provenance,
    /// The subcommand that replaced the entries, if the record names it.
    command: Option<String>,
}

/// How the entries of a [`KeptState`] are known.
#[derive(Debug)]
enum Provenance {
    /// From the record, which describes these servers.
    Recorded(Vec<ServerRecord>),
    /// By inference, because there is no record.
    Legacy,
    /// By inference, because the record cannot be used for this reason.
    InvalidRecord(String),
}

impl KeptState {
    /// Reads the record in the `.replaced-*` directory `path`, or infers its content if it has no
    /// valid record.
    fn read(path: &Path) -> Result<KeptState, Error> {
        match ReplacementRecord::read(path) {
            Ok(Some(record)) => KeptState::from_record(path, record),
            Ok(None) => legacy::infer_kept_state(path, Provenance::Legacy),
            Err(error) => {
                legacy::infer_kept_state(path, Provenance::InvalidRecord(with_sources(&error)))
            }
        }
    }

    fn from_record(path: &Path, record: ReplacementRecord) -> Result<KeptState, Error> {
        let root_kind = record.root_kind();
        let ReplacementRecord {
            entries,
            mut servers,
            command,
            ..
        } = record;
        let mut ids = Vec::new();
        for server in &mut servers {
            if root_kind == RootKind::Server {
                // The volume may be mounted under another name by now.
                server.id = directory_name(parent(path))?;
            }
            if root_kind == RootKind::Server
                || entries
                    .iter()
                    .any(|entry| entry_server_id(entry) == server.id)
            {
                ids.push(server.id.clone());
            }
        }
        Ok(KeptState {
            path: path.to_owned(),
            root_kind,
            ids,
            entries,
            provenance: Provenance::Recorded(servers),
            command,
        })
    }

    /// Returns the id of the server that `only` names, or the ids of all servers that had entries
    /// replaced.
    fn select_ids(&self, only: Option<&str>) -> Result<Vec<String>, Error> {
        let Some(only) = only else {
            return Ok(self.ids.clone());
        };
        match find_member_id(only, self.ids.iter().map(String::as_str)) {
            Some(id) => Ok(vec![id.to_owned()]),
            None => Err(Error::UnknownNode {
                id: only.to_owned(),
                known: self.ids.clone(),
            }),
        }
    }

    /// Returns the directory from which the entries were moved, or `None` if `state_dir` does not
    /// refer to it.
    fn original_root(
        &self,
        state_dir: &Path,
        selected_ids: &[String],
    ) -> Result<Option<PathBuf>, Error> {
        let origin = parent(&self.path);
        if is_same_directory(state_dir, origin) {
            return Ok(Some(state_dir.to_owned()));
        }
        // The user may name the directory of the only server in place of its parent.
        let (parent_dir, name) =
            parent_and_name(state_dir).map_err(IoError::context("resolving", state_dir))?;
        let is_only_server = matches!(selected_ids, [id] if name == id.as_str());
        if self.root_kind == RootKind::Server
            || !is_only_server
            || !is_same_directory(&parent_dir, origin)
        {
            return Ok(None);
        }
        Ok(Some(parent_dir))
    }

    /// Returns the record of the server `id`, if there is a record.
    fn server_record(&self, id: &str) -> Option<&ServerRecord> {
        match &self.provenance {
            Provenance::Recorded(servers) => servers.iter().find(|server| server.id == id),
            Provenance::Legacy | Provenance::InvalidRecord(_) => None,
        }
    }
}

/// An undo of all servers of a replacement, or of one of them.
#[derive(Debug)]
pub(super) struct Undo {
    /// The kept state, reduced to the entries that this undo reverses.
    kept: KeptState,
    destinations: Destinations,
}

impl Undo {
    /// Returns the undo that `options` ask for. Returns `None` if they name a backup, or restore a
    /// `.replaced-*` directory to another place or under other names: it is then treated as a
    /// backup.
    pub(super) fn find(options: &RestoreOptions<'_>) -> Result<Option<Undo>, Error> {
        if !is_replaced(options.backup) || !options.rename.is_empty() {
            return Ok(None);
        }
        let mut kept = KeptState::read(options.backup)?;
        let ids = kept.select_ids(options.node)?;
        let Some(root) = kept.original_root(options.state_dir, &ids)? else {
            return Ok(None);
        };

        if kept.root_kind == RootKind::Cluster {
            let restores_cluster_file = options.node.is_none();
            kept.entries.retain(|entry| {
                ids.iter().any(|id| id == entry_server_id(entry))
                    || (restores_cluster_file && entry.name == CLUSTER_FILE)
            });
        }
        let destinations = Destinations::for_undo(&root, kept.root_kind, ids);
        Ok(Some(Undo { kept, destinations }))
    }

    /// Stages and verifies the old state, and runs the safety checks. The current state is not
    /// changed.
    pub(super) fn prepare(
        &self,
        options: &RestoreOptions<'_>,
        progress: &dyn Progress,
    ) -> Result<PreparedRestore, Error> {
        let Undo { kept, destinations } = self;
        let mut stage_plan = StagePlan::from_kept_entries(kept)?;
        let mut replacement = Replacement::begin(
            destinations.targets.clone(),
            options.owner,
            options.lock_timeout,
        )?;
        let mut plan = lock_and_check_space(&mut replacement, options, stage_plan.total_len())?;
        if !plan.refused_by.is_empty() {
            return Ok(PreparedRestore::refused_before_staging(plan));
        }

        // The servers are locked from here on, so the evidence holds until the commit.
        let evidence = evidence::gather(kept, &destinations.targets, replacement.root());
        stage_plan.add_unreplaced_parts(kept, &destinations.targets, replacement.root())?;
        // If a server may have run since the replacement, its old state is no better than a backup.
        let mut outdated_ids = destinations.targets.names.clone();
        outdated_ids.retain(|id| {
            matches!(
                evidence.status(id),
                UndoStatus::Changed | UndoStatus::Unknown
            )
        });
        for id in &evidence.already_undone {
            let mark = destinations.targets.entry_name(id, COPY_MARK_FILE);
            let current_mark = replacement.root().locate_after_recovery(&mark);
            // A mark that the old state lacks shows that the interrupted undo found it outdated.
            if has_entry(&current_mark)? && !is_same_mark(&current_mark, &kept.path.join(mark)) {
                outdated_ids.push(id.clone());
            }
        }
        // Its old copy mark is left out, because it gets a new one below.
        for id in &outdated_ids {
            stage_plan.omit(&destinations.targets.entry_name(id, COPY_MARK_FILE));
        }
        progress.begin_phase("copying");
        progress.expect(stage_plan.total_len());
        let mut stage = replacement.stage()?;
        stage_plan
            .write(&mut stage, progress)
            .map_err(|error| destinations.refine_mount_point_error(error))?;
        let report = verify_old_state(&stage, destinations, progress)?;
        for node in &report.nodes {
            if outdated_ids.contains(&node.id) {
                mark_as_copy(&mut stage, &node.id, Some(node), None)?;
            }
        }

        let nodes = node_entries(&report);
        let staged = StagedState {
            stage,
            checksum_findings: Vec::new(),
            report,
            owner_change: None,
            network: None,
            destination_network: None,
        };
        plan.files = list_file_changes(stage_plan.files(), &destinations.targets, &staged.stage);
        plan.left_out = stage_plan.into_left_out();

        progress.begin_phase("reading the current state");
        let current = CurrentCluster::read(&destinations.targets, &staged, options.peer_states)?;
        plan.nodes = current.describe_changes(destinations, &staged);
        let restore = StagedRestore {
            backup_nodes: &nodes,
            destinations,
            staged: &staged,
            current: &current,
            rename: options.rename,
            undo: Some(&evidence),
        };
        let block_fate = restore.decide(&mut plan, options.allow);
        plan.findings.extend(current.unknown_head_notes());
        Ok(PreparedRestore {
            plan,
            client_mismatch: None,
            block_fate,
            reverses_mistake: restore.raises_head(),
            suggested_rename: None,
            is_corrupt: staged.is_corrupt(),
            restored_nodes: staged.report.nodes,
            stage: Some(staged.stage),
            operation: Operation::Undo,
            is_lossless_undo: evidence.proves_lossless(),
        })
    }
}

/// Verifies the staged state. The report is empty if no server had any state before the
/// replacement.
fn verify_old_state(
    stage: &Stage,
    destinations: &Destinations,
    progress: &dyn Progress,
) -> Result<Report, Error> {
    if ServerDirs::find_any(&stage.files.staged_path(""))?
        .dirs()
        .is_empty()
    {
        return Ok(Report::from_findings(Vec::new()));
    }
    verify_stage(stage, destinations, progress)
}

/// Returns whether two copy marks can be read, and are equal.
fn is_same_mark(current: &Path, old: &Path) -> bool {
    const MAX_MARK_LEN: u64 = 4096;
    match (
        read_file(current, MAX_MARK_LEN),
        read_file(old, MAX_MARK_LEN),
    ) {
        (Ok(current), Ok(old)) => current == old,
        _ => false,
    }
}

/// Describes the verified servers as the manifest of a backup would.
fn node_entries(report: &Report) -> Vec<NodeEntry> {
    let nodes = report.nodes.iter();
    nodes
        .map(|node| NodeEntry {
            id: node.id.clone(),
            running: false,
            rewritten: Vec::new(),
            info: node.into(),
        })
        .collect()
}

/// Returns the first component of an entry's name, which is a server's id unless the entry is
/// inside the server.
fn entry_server_id(entry: &ReplacedEntry) -> &str {
    entry
        .name
        .split_once('/')
        .map_or(&entry.name, |(directory, _)| directory)
}

/// Returns the name of the directory at `path`, even if the path ends in `.` or `..`.
fn directory_name(path: &Path) -> Result<String, IoError> {
    let (_, name) = parent_and_name(path).map_err(IoError::context("resolving", path))?;
    Ok(name.to_string_lossy().into_owned())
}

/// Returns whether there is an entry at `path`. A link counts wherever it leads, because an undo
/// restores the link itself.
fn has_entry(path: &Path) -> Result<bool, IoError> {
    Ok(path.is_symlink() || presence(path)? != Presence::Absent)
}

fn is_same_directory(one: &Path, other: &Path) -> bool {
    matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_mark_differs_from_a_missing_one() {
        let dir = tempfile::tempdir().unwrap();
        let mark = dir.path().join(COPY_MARK_FILE);
        assert!(!is_same_mark(dir.path(), &mark));

        std::fs::write(&mark, "{}").unwrap();
        assert!(is_same_mark(&mark, &mark));
    }
}
