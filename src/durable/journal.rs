//! The journal of a replacement: what was decided, and how to find out how much of it was done.

use std::ffi::OsStr;
use std::io;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{FileType, Stat};
use rustix::io::Errno;
use rustix::process::geteuid;
use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::error::{Error, IoError, JournalError};
use super::fingerprint::Identity;
use super::read::{ReadError, read_bounded};
use crate::report::check_version;

/// Prefix of a stage's name.
pub(super) const STAGE_PREFIX: &str = ".op-conductor-init-";
/// Prefix of the name of a directory that keeps replaced state.
pub(crate) const REPLACED_PREFIX: &str = ".replaced-";
/// Prefix of unfinished entries: stages, and new entries of [`super::Publication`].
const UNFINISHED_PREFIX: &str = ".op-conductor-init";
/// Name of the journal in its stage.
pub(super) const JOURNAL: &str = "journal.json";
/// Name of the caller's record of a replacement: in the stage at first, and in `.replaced-<time>`
/// in the end.
pub(crate) const RECORD_FILE: &str = ".replacement.json";
/// 1 had the inodes of old and new alone in 0.1.0, and their whole identities in 0.2.0.
const VERSION: u32 = 2;
/// Bytes of the longest journal that is read: one of 10,000 servers with the longest names is
/// shorter.
const MAX_LEN: u64 = 16 << 20;

/// Whether an entry of this name was left by this tool: something unfinished, or replaced state.
pub(crate) fn is_left_over(name: &OsStr) -> bool {
    [UNFINISHED_PREFIX, REPLACED_PREFIX]
        .iter()
        .any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
}

/// Names of the directories in `path` that have what was replaced there.
pub(crate) fn replaced_in(path: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(path).into_iter().flatten();
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    names
        .filter(|name| name.starts_with(REPLACED_PREFIX))
        .collect()
}

/// A replacement that was decided.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Journal {
    version: u32,
    /// Name of the directory for what is replaced; a suffix is added where it is taken.
    pub replaced: String,
    /// Entries that are replaced.
    pub entries: Vec<Entry>,
}

/// One file or directory of the output directory, or of a directory in it that stays.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Its name, or that of the directory that stays, a slash, and its name.
    pub name: String,
    /// Identity of the new entry, or `None` if the old entry is only removed. The key is required,
    /// so that a damaged journal does not read as a removal.
    #[serde(deserialize_with = "Option::deserialize")]
    pub new: Option<Identity>,
    /// Identity of the old entry; none if there was none.
    pub old: Option<Identity>,
}

impl Entry {
    /// Whether it is the directory of the server `id`, or in that.
    pub(crate) fn is_of(&self, id: &str) -> bool {
        self.name == id || self.directory() == Some(id)
    }

    /// The directory that stays, if it is in one.
    pub(super) fn directory(&self) -> Option<&str> {
        Some(self.name.split_once('/')?.0)
    }

    /// Its name in its directory.
    pub(super) fn last_name(&self) -> &str {
        self.name
            .split_once('/')
            .map_or(&self.name, |(_, name)| name)
    }
}

impl Journal {
    pub(super) fn new(replaced: String, entries: Vec<Entry>) -> Journal {
        Journal {
            version: VERSION,
            replaced,
            entries,
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a journal has only strings and numbers")
    }

    /// Decodes a journal; the names in it are taken only if they can't lead out of the directory.
    pub(super) fn decode(bytes: &[u8]) -> Result<Journal, JournalError> {
        check_version(bytes, VERSION)?;
        let journal: Journal = serde_json::from_slice(bytes).map_err(JournalError::Json)?;
        let bad = journal
            .entries
            .iter()
            .map(|entry| &entry.name)
            .find(|name| !is_entry_name(name));
        match bad.or(Some(&journal.replaced).filter(|name| !is_one_name(name))) {
            Some(name) => Err(JournalError::Name { name: name.clone() }),
            None => Ok(journal),
        }
    }
}

/// Whether `name` is that of an entry, or of one in a directory.
pub(crate) fn is_entry_name(name: &str) -> bool {
    let (first, second) = name
        .split_once('/')
        .map_or((name, None), |(first, second)| (first, Some(second)));
    is_one_name(first) && second.is_none_or(is_one_name)
}

fn is_one_name(name: &str) -> bool {
    let mut components = Path::new(name).components();
    matches!(components.next(), Some(Component::Normal(first)) if first == OsStr::new(name))
        && components.next().is_none()
}

/// A replacement that was interrupted, or is under way right now.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) struct Pending {
    /// The directory it was staged in.
    pub stage: PathBuf,
    /// Number of the user who owns it.
    pub uid: u32,
    /// Whether it can be trusted: it belongs to this user or to root, nobody else could have
    /// changed it, and it has directories where there should be directories. Anything else
    /// isn't settled.
    pub is_trusted: bool,
    /// The decision.
    pub decided: Decided,
}

/// Decision of an interrupted replacement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decided {
    /// Nothing was decided: the stage has no meaning.
    Nothing,
    /// These entries: some may be old and some new.
    Entries(Journal),
    /// Unknown: this user may not read it, or the journal was removed.
    Unknown,
}

impl Pending {
    /// Whether the directory `name`, or something in it, may be old though others are new, or new
    /// though others are old.
    pub(crate) fn may_have_moved(&self, name: &str) -> bool {
        match &self.decided {
            Decided::Nothing => false,
            Decided::Entries(journal) => journal.entries.iter().any(|entry| entry.is_of(name)),
            Decided::Unknown => true,
        }
    }

    /// Whether some entries may be old and some new.
    pub(crate) fn may_be_half(&self) -> bool {
        self.decided != Decided::Nothing
    }

    /// The error for a replacement that isn't trusted, or of which nobody knows what was decided:
    /// it is not settled.
    pub(crate) fn refusal(&self) -> Error {
        let stage = self.stage.clone();
        match self.is_trusted {
            true => altered(&stage, vec![stage.join(JOURNAL)]),
            false if self.uid == geteuid().as_raw() => Error::Untrusted { stage },
            false => Error::Foreign {
                stage,
                uid: self.uid,
            },
        }
    }

    /// Name of the stage.
    pub(super) fn name(&self) -> &OsStr {
        self.stage.file_name().unwrap_or_default()
    }
}

/// The error of a stage that can't be settled because of what is `missing`.
pub(super) fn altered(stage: &Path, missing: Vec<PathBuf>) -> Error {
    let name = stage.file_name().unwrap_or_default().to_string_lossy();
    let aside = stage.with_file_name(format!(
        "{REPLACED_PREFIX}{}",
        name.trim_start_matches(STAGE_PREFIX)
    ));
    Error::Altered {
        stage: stage.to_owned(),
        missing,
        aside,
    }
}

/// Replacements in `root` that were interrupted, or are under way right now. Reads only.
pub(crate) fn pending(root: &Path) -> Result<Vec<Pending>, Error> {
    match Directory::open(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        opened => pending_in(&opened.map_err(IoError::when("reading", root))?),
    }
}

pub(super) fn pending_in(root: &Directory) -> Result<Vec<Pending>, Error> {
    let entries = root.entries()?;
    let is_stage = |name: &OsStr| name.as_encoded_bytes().starts_with(STAGE_PREFIX.as_bytes());
    let stages = entries
        .iter()
        .filter(|(name, kind)| *kind == FileType::Directory && is_stage(name));
    stages
        .filter_map(|(name, _)| look(root, name).transpose())
        .collect()
}

/// The stage `name` and its decision; none when it is gone by now.
fn look(root: &Directory, name: &OsStr) -> Result<Option<Pending>, Error> {
    let Some(stat) = root.look_at(name)? else {
        return Ok(None);
    };
    let (is_trusted, decided) = match root.child(name) {
        Ok(stage) => match (is_trusted(root, &stage)?, read_journal(&stage)) {
            // What others wrote need not make sense.
            (false, Err(Error::Journal { .. })) => (false, Decided::Unknown),
            (is_trusted, decided) => (is_trusted, decided?),
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => (false, Decided::Unknown),
        Err(error) => return Err(error.into()),
    };
    Ok(Some(Pending {
        stage: root.path().join(name),
        uid: stat.st_uid,
        is_trusted,
        decided,
    }))
}

/// Whether a stage in `root` was made by this user or by root, and changed by nobody who couldn't
/// do the same without it: a journal that somebody else wrote could have any file moved anywhere.
fn is_trusted(root: &Directory, stage: &Directory) -> Result<bool, IoError> {
    let is_own = |stat: &Stat| [geteuid().as_raw(), 0].contains(&stat.st_uid);
    let stat = stage.metadata()?;
    if !is_own(&stat) || !is_closed(&stat, &root.metadata()?) {
        return Ok(false);
    }
    let parts = [
        ("new", FileType::Directory),
        ("old", FileType::Directory),
        ("aside", FileType::Directory),
    ];
    for (name, kind) in parts.into_iter().chain([
        (JOURNAL, FileType::RegularFile),
        (RECORD_FILE, FileType::RegularFile),
    ]) {
        if stage
            .look_at(name)?
            .is_some_and(|stat| !is_own(&stat) || FileType::from_raw_mode(stat.st_mode) != kind)
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether nobody else may write to a stage who may not do so in `root` either.
///
/// Kubernetes gives all of a volume to the pod's fsGroup at each mount, stages too, and lets that
/// group write everywhere. (kubernetes pkg/volume/volume_linux.go changeFilePermission) Who is in
/// it can rename and replace each entry of `root` already, and a journal can't do more: its names
/// don't lead out of `root`. In a sticky directory they couldn't.
fn is_closed(stage: &Stat, root: &Stat) -> bool {
    let is_group_free = stage.st_mode & 0o020 != 0;
    let may_do_it_anyway = root.st_gid == stage.st_gid && root.st_mode & 0o1020 == 0o020;
    stage.st_mode & 0o007 == 0 && (!is_group_free || may_do_it_anyway)
}

/// Whether it was interrupted before it was decided, by 0.1.0: that made `old` with the stage,
/// whose name ended in 6 letters. Since then `old` is made when it is decided, and there are 12.
fn is_undecided_of_0_1_0(stage: &Directory) -> bool {
    stage.name().len() == STAGE_PREFIX.len() + 6
        && stage
            .child("old")
            .and_then(|old| old.is_empty())
            .unwrap_or(false)
}

fn read_journal(stage: &Directory) -> Result<Decided, Error> {
    let path = stage.path().join(JOURNAL);
    let file = match stage.open_file(JOURNAL) {
        Ok(file) => file,
        Err(source) if source.kind() == io::ErrorKind::NotFound => {
            // These are made when it is decided, and removed before the journal: somebody removed
            // that, but not what it is about.
            let is_moved = stage.look_at("old")?.is_some() || stage.look_at("aside")?.is_some();
            return Ok(if is_moved && !is_undecided_of_0_1_0(stage) {
                Decided::Unknown
            } else {
                Decided::Nothing
            });
        }
        // What isn't a file, or leads elsewhere, is not what this tool wrote.
        Err(source)
            if matches!(
                source.kind(),
                io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput
            ) || Errno::from_io_error(&source) == Some(Errno::LOOP) =>
        {
            return Ok(Decided::Unknown);
        }
        Err(source) => return Err(IoError::when("reading", &path)(source).into()),
    };
    let journal = match read_bounded(file, &path, MAX_LEN) {
        Ok(bytes) => Journal::decode(&bytes),
        Err(ReadError::Io(error)) => return Err(error.into()),
        Err(ReadError::TooLarge { limit, .. }) => Err(JournalError::TooLarge { limit }),
    };
    journal
        .map(Decided::Entries)
        .map_err(|source| Error::Journal { path, source })
}
