//! The description of what a restore would change, and of the safety checks that refuse it.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;

use crate::backup::NodeInfo;
use crate::durable::Owner;
use crate::payload::{Head, reports_unknown_head};
use crate::raft::{META_FILE, STATE_FILE};
use crate::report::{Finding, FindingId, Severity, lossy_path};
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::{CLUSTER_FILE, ReplacementTargets, Stage, StateDir, Validity};

/// The safety checks which report that a restore could lose data.
const DATA_LOSS_CHECKS: [FindingId; 5] = [
    FindingId::RestoreLowersTerm,
    FindingId::RestoreLosesVote,
    FindingId::RestoreLosesEntries,
    FindingId::RestoreSingleServer,
    FindingId::RestoreCurrentStateUnreadable,
];

/// The changes that a restore would make, and the results of its safety checks.
#[derive(Debug, Default, Serialize)]
pub struct RestorePlan {
    /// The path of the backup.
    #[serde(serialize_with = "lossy_path")]
    pub backup: PathBuf,
    /// The directory whose entries are replaced.
    #[serde(serialize_with = "lossy_path")]
    pub root: PathBuf,
    /// The servers that would be restored.
    pub nodes: Vec<NodeChange>,
    /// The files that would be written or removed.
    pub files: Vec<FileChange>,
    /// Paths in the backup that are not restored, because they are not Raft's.
    pub left_out: Vec<String>,
    /// The findings about the backup, and those of the safety checks. An overridden check is a
    /// warning.
    pub findings: Vec<Finding>,
    /// The ids of the safety checks that refuse the restore.
    pub refused_by: Vec<&'static str>,
    /// The owners as `[new, recorded]`, if files get another owner than the backup recorded. The
    /// files get the new group only if this process is allowed to set it.
    #[serde(skip)]
    pub owner: Option<[Owner; 2]>,
}

/// A server's state before and after a restore.
///
/// At most one of `now` and `now_unreadable` is set. If neither is, the server has no state yet.
#[derive(Debug, Serialize)]
pub struct NodeChange {
    /// The server's id in the backup.
    pub id: String,
    /// The directory to which the server is restored.
    #[serde(serialize_with = "lossy_path")]
    pub directory: PathBuf,
    /// A copy of `directory`, under the name that release 0.1.0 used.
    #[serde(serialize_with = "lossy_path")]
    pub(crate) folder: PathBuf,
    /// The state before the restore, or `None` if it is missing or unreadable.
    pub now: Option<NodeInfo>,
    /// The reason why the state before the restore cannot be read.
    pub now_unreadable: Option<String>,
    /// The state after the restore, or `None` if the server would have no state or the backup is
    /// too corrupt to read.
    pub after: Option<NodeInfo>,
    /// The unsafe head after the restore, if it can be read from the backup.
    #[serde(skip)]
    pub head: Option<Head>,
}

/// A file's size before and after a restore.
#[derive(Debug, Serialize)]
pub struct FileChange {
    /// The file's path, relative to [`RestorePlan::root`].
    #[serde(serialize_with = "lossy_path")]
    pub path: PathBuf,
    /// The size in bytes before the restore, or `None` if the file does not exist.
    pub now: Option<u64>,
    /// The size after the restore, or `None` if the file would be removed.
    pub after: Option<u64>,
}

impl RestorePlan {
    /// Returns whether `safety_check` failed and was not overridden.
    pub(crate) fn is_refused_by(&self, safety_check: FindingId) -> bool {
        self.refused_by.contains(&safety_check.code())
    }

    /// Returns whether the restore is refused because it could lose data.
    pub(crate) fn is_refused_for_data_loss(&self) -> bool {
        DATA_LOSS_CHECKS
            .into_iter()
            .any(|check| self.is_refused_by(check))
    }

    /// Returns whether a member may be running on another host, because the restore leaves out a voter
    /// or because a restored server has no readable state here.
    pub(crate) fn may_have_members_elsewhere(&self) -> bool {
        self.is_refused_by(FindingId::RestoreSingleServer)
            || self.nodes.iter().any(|node| node.now.is_none())
    }

    /// Returns whether the restore is refused only because servers whose state was read would go back.
    pub(super) fn is_refused_only_for_rollback(&self) -> bool {
        let mut refusals = self.refused_by.clone();
        if self.is_invalid_only_for_reorg() {
            refusals.retain(|id| *id != FindingId::RestoreBackupInvalid.code());
        }
        !self.is_refused_by(FindingId::RestoreCurrentStateUnreadable)
            && refusals
                .iter()
                .all(|id| DATA_LOSS_CHECKS.iter().any(|check| check.code() == *id))
    }

    /// Returns whether GUARD-007 objects only to a log that ends during a reorg, as that of a lagging
    /// server can. That check has further findings if an undo point was modified.
    fn is_invalid_only_for_reorg(&self) -> bool {
        let mut errors: Vec<&Finding> = Validity::new(&self.findings).restore_blockers().collect();
        let has_reorg = errors.iter().any(|error| error.is(FindingId::ChainReorged));
        errors
            .retain(|error| !error.is(FindingId::ChainReorged) && !error.is_any(&DATA_LOSS_CHECKS));
        has_reorg && matches!(errors[..], [only] if only.is(FindingId::RestoreBackupInvalid))
    }

    /// Returns whether a restored log ends in entries of an unknown format.
    pub(crate) fn has_unknown_head(&self) -> bool {
        self.findings.iter().any(reports_unknown_head)
    }

    /// Returns whether a log that the restore replaces ends in entries of an unknown format.
    pub(crate) fn replaces_unknown_head(&self) -> bool {
        self.findings.iter().any(|finding| {
            finding.is(FindingId::CommandNotAPayload) && finding.severity == Severity::Note
        })
    }

    /// Returns the highest unsafe head that any server has after the restore, unless it is unknown.
    pub(crate) fn restored_head(&self) -> Option<Head> {
        if self.has_unknown_head() {
            return None;
        }
        self.nodes
            .iter()
            .filter_map(|node| node.head)
            .max_by_key(|head| head.number)
    }

    /// Returns the first server whose old state must not be deleted, because it is unreadable and
    /// may hold newer data than the backup.
    pub(crate) fn server_preventing_discard(&self) -> Option<&NodeChange> {
        self.nodes.iter().find(|node| node.now_unreadable.is_some())
    }
}

/// A file that a restore writes.
pub(super) struct RestoredFile {
    /// The path relative to the directory whose entries are replaced.
    pub(super) path: PathBuf,
    pub(super) len: u64,
}

/// Returns the number of bytes in all `files`.
pub(super) fn total_len(files: &[RestoredFile]) -> u64 {
    files
        .iter()
        .map(|file| file.len)
        .fold(0, u64::saturating_add)
}

/// Returns a change for each file in `written` and for each other file that the restore
/// replaces, sorted by path.
pub(super) fn list_file_changes(
    written: Vec<RestoredFile>,
    targets: &ReplacementTargets,
    stage: &Stage,
) -> Vec<FileChange> {
    let mut changes = Vec::new();
    for RestoredFile { path, len } in written {
        changes.push(FileChange {
            now: regular_file_len(&targets.root.join(&path)),
            after: Some(len),
            path,
        });
    }

    let mut existing_paths: Vec<PathBuf> =
        targets.dirs().iter().flat_map(raft_file_paths).collect();
    if stage.files.changes_entry(CLUSTER_FILE) {
        existing_paths.push(targets.root.join(CLUSTER_FILE));
    }
    for existing in existing_paths {
        let Ok(path) = existing.strip_prefix(&targets.root) else {
            continue;
        };
        let Some(current_len) = regular_file_len(&targets.root.join(path)) else {
            continue;
        };
        if changes.iter().any(|change| change.path == path) {
            continue;
        }
        // An undo keeps some files by linking them into the stage. All others are removed.
        let staged_len = stage
            .files
            .staged_path(path)
            .metadata()
            .ok()
            .map(|metadata| metadata.len());
        changes.push(FileChange {
            path: path.to_owned(),
            now: Some(current_len),
            after: staged_len,
        });
    }

    changes.sort_by(|left, right| left.path.cmp(&right.path));
    changes
}

/// Returns the paths of a server's databases and snapshot files, which need not exist.
///
/// Snapshots that cannot be listed are omitted. The paths are only shown to the user, and do not
/// decide what is replaced.
fn raft_file_paths(dir: &StateDir) -> Vec<PathBuf> {
    let mut paths = vec![dir.log_path(), dir.stable_path()];
    if let Ok(snapshots) = fs::read_dir(dir.path().join(SNAPSHOTS_DIR)) {
        for snapshot in snapshots.flatten() {
            paths.push(snapshot.path().join(META_FILE));
            paths.push(snapshot.path().join(STATE_FILE));
        }
    }
    paths
}

fn regular_file_len(path: &Path) -> Option<u64> {
    let metadata = path.metadata().ok()?;
    metadata.is_file().then_some(metadata.len())
}
