//! Turns the paths that a user passes into inputs. A path can name server directories, backups, or
//! a `recover collect` file.
//!
//! Archives that are listed as inputs are unpacked one at a time. Of a directory of backups, the
//! latest archives of all servers are unpacked together. Unknown text files are ignored. Any other
//! unknown file is an error, because it may hold state.

use std::io::Read;
use std::path::{Path, PathBuf};

use super::backup_checksums::{BackupChecksums, add_checksum_mismatches};
use super::collect::CollectedFile;
use super::input::{BlockLocation, Input, StoredTip};
use super::logged_block::LoggedBlock;
use super::recent_blocks::SlicePool;
use super::rollback_check::mark_rolled_back;
use crate::backup::{self, Backup, BackupContent, Catalog, LaterBlocks, SkipCause, Verification};
use crate::bolt::is_archive;
use crate::durable::{IoError, Presence, TempDir, open_file, parent, presence, read_input};
use crate::recover::error::{Error, FormatError};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::origin::has_backup_name;
use crate::state::{CheckLevel, Node, ServerDirs, StateDir, StateOrigin, Validity, is_server};
use crate::text::TextError;

/// Size limit for a `recover collect` file, which has a block of up to a few MiB for each server.
const MAX_COLLECTED_LEN: u64 = 1 << 30;
/// The first bytes of a backup archive.
const ZSTD_MAGIC: &[u8] = b"\x28\xb5\x2f\xfd";

/// The inputs of a plan. If the unsafe head in a backup archive cannot be read, that archive stays
/// unpacked until this value is dropped.
#[derive(Debug)]
pub struct Inputs {
    /// The state of each server that was found.
    pub list: Vec<Input>,
    /// Files that were ignored because they hold no server state. A shell's `*` often matches such
    /// files.
    pub ignored_files: Vec<PathBuf>,
    /// Backups that were skipped in a directory of backups.
    pub(crate) skipped_backups: Vec<backup::SkippedBackup>,
    checksums: BackupChecksums,
    block_pool: SlicePool<LoggedBlock>,
    head_pool: SlicePool<u8>,
    _unpacked_archives: Vec<TempDir>,
}

/// Reads all server state at `paths` without changing it.
///
/// # Errors
/// Fails if a path cannot be read, or if the directories belong to two clusters. An unrecognized
/// text file is an error only if no other path has server state. Any other unrecognized file gives
/// [`Error::UnreadState`].
pub fn read_inputs(paths: &[impl AsRef<Path>]) -> Result<Inputs, Error> {
    let mut inputs = Inputs {
        list: Vec::new(),
        ignored_files: Vec::new(),
        skipped_backups: Vec::new(),
        checksums: BackupChecksums::default(),
        block_pool: SlicePool::new(),
        head_pool: SlicePool::new(),
        _unpacked_archives: Vec::new(),
    };
    let mut paths: Vec<&Path> = paths
        .iter()
        .map(|path| resolve_database_path(path.as_ref()))
        .collect();
    // The two databases of a server resolve to the same directory.
    paths.dedup();

    let mut first_unrecognized = None;
    for path in paths {
        match inputs.add_path(path) {
            Ok(()) => {}
            Err(error @ Error::UnrecognizedInput { .. }) => {
                inputs.ignored_files.push(path.to_owned());
                first_unrecognized.get_or_insert(error);
            }
            Err(error) => return Err(error),
        }
    }
    if inputs.list.is_empty()
        && let Some(error) = first_unrecognized
    {
        return Err(error);
    }
    if let Some(path) = inputs
        .ignored_files
        .iter()
        .find(|path| may_hold_state(path))
    {
        return Err(Error::UnreadState { path: path.clone() });
    }

    inputs.add_backups_with_later_blocks();
    inputs.record_skipped_tip();
    mark_rolled_back(&mut inputs.list)?;
    Ok(inputs)
}

impl Inputs {
    /// Adds the servers at `path`. Returns [`Error::UnrecognizedInput`] for a file that holds no server
    /// state.
    fn add_path(&mut self, path: &Path) -> Result<(), Error> {
        if may_be_collected_file(path)? {
            for input in read_collected_file(path)? {
                self.push(input);
            }
            return Ok(());
        }
        match Backup::open(path) {
            Ok(_) if is_in_service(path) => self.add_servers(path),
            Ok(backup) => self.add_backup(&backup, BackupContent::read(&backup, "recover", &())?),
            Err(error) if presence(path)? == Presence::Directory => {
                self.add_directory(path, &error)
            }
            Err(backup::Error::NoBackup { .. }) => Err(Error::UnrecognizedInput {
                path: path.to_owned(),
            }),
            Err(error) => Err(error.into()),
        }
    }

    /// Adds the servers in a directory that failed to open as a backup with `open_error`.
    fn add_directory(&mut self, path: &Path, open_error: &backup::Error) -> Result<(), Error> {
        if matches!(open_error, backup::Error::Parent { .. }) {
            let catalog = Catalog::read(path)?;
            if catalog.has_only_backups()? {
                backup::refuse_backup_subdirs(path)?;
                return self.add_newest_backups(&catalog);
            }
        }
        self.add_servers(path)
    }

    fn add_servers(&mut self, path: &Path) -> Result<(), Error> {
        let servers = ServerDirs::find(path)?;
        for input in self.checksums.read_servers(&servers)? {
            self.push(input);
        }
        Ok(())
    }

    /// Adds the newest backup of each server from a directory of backups.
    fn add_newest_backups(&mut self, catalog: &Catalog) -> Result<(), Error> {
        if let Ok(latest) = backup::select(catalog, None, None, Verification::Deferred)
            && let Some(backups) = read_if_intact(&latest.backups)
        {
            self.skipped_backups.extend(latest.skipped);
            for (backup, content) in backups {
                self.add_backup(&backup, content)?;
            }
            return Ok(());
        }

        let selection = backup::select(catalog, None, None, Verification::DuringSelection)?;
        self.skipped_backups.extend(selection.skipped);
        for path in &selection.backups {
            self.add_path(path)?;
        }
        Ok(())
    }

    /// Adds the backups that were skipped for their date, although they have later blocks. On a
    /// rebuilt site, only they show that the servers and the newest backups hold state that was
    /// generated again. A backup that cannot be read stays skipped.
    fn add_backups_with_later_blocks(&mut self) {
        for skipped in std::mem::take(&mut self.skipped_backups) {
            let has_later_blocks = skipped.cause == SkipCause::EarlierDate
                && skipped.later_blocks != LaterBlocks::Absent;
            if !has_later_blocks || self.add_path(&skipped.backup).is_err() {
                self.skipped_backups.push(skipped);
            }
        }
    }

    /// Sets [`Input::skipped_tip`] of every input.
    fn record_skipped_tip(&mut self) {
        let mut tips = Vec::new();
        for skipped in &self.skipped_backups {
            if let LaterBlocks::UpTo(number) = skipped.later_blocks {
                let path = skipped.backup.clone();
                tips.push(StoredTip { path, number });
            }
        }
        let highest = tips.into_iter().max_by_key(|tip| tip.number);
        for input in &mut self.list {
            input.skipped_tip.clone_from(&highest);
        }
    }

    /// Adds the servers of a backup. A file that differs from the manifest counts as corruption.
    fn add_backup(&mut self, backup: &Backup, content: BackupContent) -> Result<(), Error> {
        let mut needs_files = false;
        for node in &backup.manifest().nodes {
            let dir = StateDir::new(content.root.join(&node.id));
            let mut input = Input::read_in_backup(&dir, backup.path())?;
            add_checksum_mismatches(&mut input.facts, &content.findings, &node.id);
            // An unreadable head is an error only if the plan needs that block. The files then stay,
            // so that the plan can report it.
            if content.unpacked.is_some() && input.load_heads().is_err() {
                needs_files = true;
            }
            self.push(input);
        }
        if needs_files {
            self._unpacked_archives.extend(content.unpacked);
        }
        Ok(())
    }

    /// Adds an input, which shares the memory of the blocks that earlier inputs have too.
    fn push(&mut self, mut input: Input) {
        input.recent_blocks.share_with(&mut self.block_pool);
        if let BlockLocation::Memory { highest, last } = &mut input.blocks {
            for head in highest.iter_mut().chain(last) {
                self.head_pool.share(head);
            }
        }
        self.list.push(input);
    }
}

/// Reads and verifies backups. Returns `None` if one of them is corrupt or cannot be read.
fn read_if_intact(paths: &[PathBuf]) -> Option<Vec<(Backup, BackupContent)>> {
    let mut backups = Vec::new();
    for path in paths {
        let backup = Backup::open(path).ok()?;
        let content = BackupContent::read(&backup, "recover", &()).ok()?;
        let report = content.verify(&backup, None, &()).ok()?;
        if !Validity::new(&report.findings).is_intact() {
            return None;
        }
        backups.push((backup, content));
    }
    Some(backups)
}

/// Returns whether the backup at `path` has become a storage directory, on which servers have run.
fn is_in_service(path: &Path) -> bool {
    let has_run = |dir: &StateDir| {
        Node::load(dir, CheckLevel::Content).is_ok_and(|node| !StateOrigin::of(&node).is_copy())
    };
    !has_backup_name(path)
        && ServerDirs::find(path).is_ok_and(|servers| servers.dirs().iter().any(has_run))
}

/// Reads the servers in a `recover collect` file. Returns [`Error::UnrecognizedInput`] for any other kind of
/// file.
fn read_collected_file(path: &Path) -> Result<Vec<Input>, Error> {
    let bytes = read_input(path, MAX_COLLECTED_LEN)?;
    match CollectedFile::decode(&bytes) {
        Ok(file) => file.into_inputs(path),
        Err(FormatError::Text(cause @ TextError::Encoding { .. }))
            if String::from_utf8_lossy(&bytes).contains(CollectedFile::FORMAT) =>
        {
            Err(Error::Format {
                path: path.to_owned(),
                cause: cause.into(),
            })
        }
        Err(FormatError::Format { .. } | FormatError::Text(TextError::Encoding { .. })) => {
            Err(Error::UnrecognizedInput {
                path: path.to_owned(),
            })
        }
        Err(cause) => Err(Error::Format {
            path: path.to_owned(),
            cause,
        }),
    }
}

/// Returns the server's directory if `path` is one of its databases, and otherwise `path` itself.
fn resolve_database_path(path: &Path) -> &Path {
    let is_database = (path.ends_with(LOG_FILE) || path.ends_with(STABLE_FILE))
        && matches!(presence(path), Ok(Presence::File));
    if is_database && is_server(parent(path)).unwrap_or(false) {
        parent(path)
    } else {
        path
    }
}

/// Returns whether `path` is standard input, a pipe, or a file that is not an archive. These can
/// only hold collected facts.
fn may_be_collected_file(path: &Path) -> Result<bool, Error> {
    if path.as_os_str() == "-" {
        return Ok(true);
    }
    let read_error = IoError::context("reading", path);
    let metadata = path.metadata().map_err(&read_error)?;
    if !metadata.is_file() {
        return Ok(!metadata.is_dir());
    }

    let mut magic = Vec::new();
    let file = open_file(path).map_err(&read_error)?;
    file.take(ZSTD_MAGIC.len() as u64)
        .read_to_end(&mut magic)
        .map_err(read_error)?;
    Ok(magic != ZSTD_MAGIC)
}

/// Returns whether the file at `path` is anything but text. A pipe has been read already, and counts.
fn may_hold_state(path: &Path) -> bool {
    const PREFIX_LEN: u64 = 512;
    if !matches!(presence(path), Ok(Presence::File)) {
        return true;
    }
    let mut prefix = Vec::new();
    let read = open_file(path).and_then(|file| file.take(PREFIX_LEN).read_to_end(&mut prefix));
    let is_utf16 = prefix.starts_with(b"\xff\xfe") || prefix.starts_with(b"\xfe\xff");
    let is_binary = prefix.iter().any(|byte| *byte < b'\t') && !is_utf16;
    read.is_err() || prefix.is_empty() || is_archive(&prefix) || is_binary
}
