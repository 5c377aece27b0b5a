//! Read-only discovery of unfinished replacements, and the rules for trusting their stages.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FileType, Stat};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::directory::Directory;
use super::error::{Error, IoError, JournalError};
use super::journal::{Journal, MAX_JOURNAL_LEN};
use super::names::{
    ASIDE_DIR, JOURNAL_FILE, NEW_DIR, OLD_DIR, RECORD_FILE, STAGE_PREFIX, has_prefix,
};
use super::read::{ReadError, read_bounded};

/// The entries that a stage may contain, with the type that each must have.
const STAGE_LAYOUT: [(&str, FileType); 5] = [
    (NEW_DIR, FileType::Directory),
    (OLD_DIR, FileType::Directory),
    (ASIDE_DIR, FileType::Directory),
    (JOURNAL_FILE, FileType::RegularFile),
    (RECORD_FILE, FileType::RegularFile),
];

/// The number of random characters in the name of a stage of release 0.1.0.
const LEGACY_RANDOM_LEN: usize = 6;

/// A replacement that was interrupted or is still in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) struct PendingReplacement {
    /// The path of the stage.
    pub stage: PathBuf,
    /// The id of the user who owns the stage.
    pub uid: u32,
    /// Whether the stage passes [`is_trusted_stage`]. An untrusted stage is never recovered.
    pub is_trusted: bool,
    /// The journal, which shows whether the replacement reached its commit point.
    pub journal: JournalState,
}

/// The state of a replacement according to the journal in its stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JournalState {
    /// There is no journal. The replacement was never committed or is complete, so the stage can
    /// be discarded.
    Absent,
    /// The replacement is committed. Some of its entries may be old and others new.
    Committed(Journal),
    /// The journal cannot be read by this user, or was removed during the swap.
    Unknown,
}

impl PendingReplacement {
    /// Returns whether the replacement may have moved the directory `name` or an entry in it.
    pub(crate) fn may_have_moved(&self, name: &str) -> bool {
        match &self.journal {
            JournalState::Absent => false,
            JournalState::Committed(journal) => {
                journal.entries.iter().any(|entry| entry.belongs_to(name))
            }
            JournalState::Unknown => true,
        }
    }

    /// Returns whether the replacement may have left a mix of old and new entries.
    pub(crate) fn may_be_partial(&self) -> bool {
        self.journal != JournalState::Absent
    }

    /// Returns the error for a replacement that cannot be recovered, because its stage is not
    /// trusted or its journal is unknown.
    pub(crate) fn refusal(&self) -> Error {
        let stage = self.stage.clone();
        if self.is_trusted {
            Error::altered(&stage, vec![stage.join(JOURNAL_FILE)])
        } else if self.uid == geteuid().as_raw() {
            Error::Untrusted { stage }
        } else {
            Error::Foreign {
                stage,
                uid: self.uid,
            }
        }
    }

    /// Returns the name of the stage in the output directory.
    pub(super) fn stage_name(&self) -> &OsStr {
        self.stage.file_name().unwrap_or_default()
    }
}

/// Returns the first stage in `directories` that may have left a mix of old and new entries.
///
/// A directory that cannot be listed is skipped. A service user often cannot list the parent of its
/// server's directory, and must still be able to work on that server.
pub(crate) fn find_interrupted_stage<'a>(
    directories: impl IntoIterator<Item = &'a Path>,
) -> Result<Option<PathBuf>, Error> {
    for directory in directories {
        let replacements = match find_pending_replacements(directory) {
            Ok(replacements) => replacements,
            Err(error) if error.has_io_kind(io::ErrorKind::PermissionDenied) => continue,
            Err(error) if error.has_io_kind(io::ErrorKind::NotADirectory) => continue,
            Err(error) => return Err(error),
        };
        if let Some(partial) = replacements
            .into_iter()
            .find(PendingReplacement::may_be_partial)
        {
            return Ok(Some(partial.stage));
        }
    }
    Ok(None)
}

/// Returns the unfinished replacements in the directory `root`, which need not exist.
pub(crate) fn find_pending_replacements(root: &Path) -> Result<Vec<PendingReplacement>, Error> {
    match Directory::open(root) {
        Ok(directory) => inspect_stages(&directory),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(IoError::new("reading", root, error).into()),
    }
}

/// Inspects all stages in `root`, in the order of their names.
pub(super) fn inspect_stages(root: &Directory) -> Result<Vec<PendingReplacement>, Error> {
    let mut replacements = Vec::new();
    for (name, file_type) in root.entries()? {
        if file_type == FileType::Directory && has_prefix(&name, STAGE_PREFIX) {
            replacements.extend(inspect_stage(root, &name)?);
        }
    }
    Ok(replacements)
}

/// Inspects the stage `name`. Returns `None` if it was removed in the meantime.
fn inspect_stage(root: &Directory, name: &OsStr) -> Result<Option<PendingReplacement>, Error> {
    let Some(stat) = root.lstat(name)? else {
        return Ok(None);
    };
    let unreadable = PendingReplacement {
        stage: root.path().join(name),
        uid: stat.st_uid,
        is_trusted: false,
        journal: JournalState::Unknown,
    };
    let stage = match root.child(name) {
        Ok(stage) => stage,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            // Another user's stage cannot be listed, but its entries can be looked up.
            let is_uncommitted = [JOURNAL_FILE, OLD_DIR, ASIDE_DIR]
                .iter()
                .all(|entry| matches!(root.contains(Path::new(name).join(entry)), Ok(false)));
            if is_uncommitted {
                return Ok(Some(PendingReplacement {
                    journal: JournalState::Absent,
                    ..unreadable
                }));
            }
            return Ok(Some(unreadable));
        }
        Err(error) => return Err(error.into()),
    };

    let is_trusted = is_trusted_stage(root, &stage)?;
    match read_journal(&stage) {
        Ok(journal) => Ok(Some(PendingReplacement {
            is_trusted,
            journal,
            ..unreadable
        })),
        // An untrusted stage may contain anything, so a malformed journal in it is not an error.
        Err(Error::Journal { .. }) if !is_trusted => Ok(Some(unreadable)),
        Err(error) => Err(error),
    }
}

/// Returns whether it is safe to act on the journal of `stage`.
///
/// A forged journal could make recovery move files on behalf of another user. The stage and its
/// entries must therefore belong to the current user or to root, have the expected types, and be
/// protected from other users.
fn is_trusted_stage(root: &Directory, stage: &Directory) -> Result<bool, IoError> {
    let stage_stat = stage.stat()?;
    if !has_trusted_owner(&stage_stat) || !has_safe_mode(&stage_stat, &root.stat()?) {
        return Ok(false);
    }
    for (name, expected_type) in STAGE_LAYOUT {
        let Some(stat) = stage.lstat(name)? else {
            continue;
        };
        if !has_trusted_owner(&stat) || FileType::from_raw_mode(stat.st_mode) != expected_type {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether a file belongs to the current user or to root.
fn has_trusted_owner(stat: &Stat) -> bool {
    stat.st_uid == geteuid().as_raw() || stat.st_uid == 0
}

/// Returns whether everybody who can write to `stage` could also modify `root` directly.
///
/// On each mount, Kubernetes assigns the entire volume, including stages, to the pod's `fsGroup`
/// and makes it group-writable. (kubernetes pkg/volume/volume_linux.go changeFilePermission) Unless
/// `root` is sticky, that group can already rename and replace every entry of `root`. A journal
/// cannot do more, because its names cannot escape from `root`.
fn has_safe_mode(stage: &Stat, root: &Stat) -> bool {
    let is_open_to_others = stage.st_mode & 0o006 != 0;
    let is_group_writable = stage.st_mode & 0o020 != 0;
    let is_root_group_writable = root.st_mode & 0o020 != 0;
    let is_root_sticky = root.st_mode & 0o1000 != 0;
    let group_controls_root =
        root.st_gid == stage.st_gid && is_root_group_writable && !is_root_sticky;
    !is_open_to_others && (!is_group_writable || group_controls_root)
}

/// Reads the journal of `stage`.
fn read_journal(stage: &Directory) -> Result<JournalState, Error> {
    let path = stage.path().join(JOURNAL_FILE);
    let file = match stage.open_file(JOURNAL_FILE) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return state_without_journal(stage);
        }
        Err(error) if is_foreign_file_error(&error) => return Ok(JournalState::Unknown),
        Err(error) => return Err(IoError::new("reading", &path, error).into()),
    };

    let decoded = match read_bounded(file, &path, MAX_JOURNAL_LEN) {
        Ok(bytes) => Journal::decode(&bytes),
        Err(ReadError::TooLarge { limit, .. }) => Err(JournalError::TooLarge { limit }),
        Err(ReadError::Io(error)) => return Err(error.into()),
    };
    match decoded {
        Ok(journal) => Ok(JournalState::Committed(journal)),
        Err(source) => Err(Error::Journal { path, source }),
    }
}

/// Returns whether opening a journal failed because it is not a file that this user wrote: it is
/// unreadable, a symbolic link, or not a regular file.
fn is_foreign_file_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput
    ) || Errno::from_io_error(error) == Some(Errno::LOOP)
}

/// Classifies a stage that has no journal.
///
/// `old/` and `aside/` are created after the journal and are removed before it, so no crash leaves
/// them without one. If they exist, the journal was deleted while the swap was incomplete.
fn state_without_journal(stage: &Directory) -> Result<JournalState, Error> {
    let has_swap_begun = stage.contains(OLD_DIR)? || stage.contains(ASIDE_DIR)?;
    if has_swap_begun && !is_uncommitted_legacy_stage(stage) {
        Ok(JournalState::Unknown)
    } else {
        Ok(JournalState::Absent)
    }
}

/// Returns whether release 0.1.0 left `stage` before the commit point.
///
/// That release created an empty `old/` together with the stage. The names of its stages are
/// shorter than those of later releases.
fn is_uncommitted_legacy_stage(stage: &Directory) -> bool {
    let has_legacy_name = stage.name().len() == STAGE_PREFIX.len() + LEGACY_RANDOM_LEN;
    has_legacy_name
        && stage
            .child(OLD_DIR)
            .and_then(|old| old.is_empty())
            .unwrap_or(false)
}
