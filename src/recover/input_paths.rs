//! Meaning of the paths of a call: directories of servers, backups, and files with collected facts.

use std::io::Read;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::backup_checksums::{BackupChecksums, backup_damage};
use super::collect::CollectedFile;
use super::error::{Error, FormatError};
use super::input::{Input, Origin};
use super::rollback_check::compare;
use crate::backup::{self, Backup, Content};
use crate::durable::{IoError, open_file, parent, read_given};
use crate::report::TextError;
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::{self, Servers, StateDir, is_server};

/// Bytes of the longest file with facts that is read: it has a head for each server, of a few MiB.
const MAX_COLLECTED_LEN: u64 = 1 << 30;

/// The inputs of a plan. Backups that are archives are unpacked as long as this lives.
#[derive(Debug)]
pub struct Inputs {
    /// Each server's state.
    pub list: Vec<Input>,
    /// Files that have no server's state, among several paths: a shell's `*` names them too.
    pub left_out: Vec<PathBuf>,
    /// Corrupt backups that were skipped in a directory of backups.
    pub(crate) skipped_backups: Vec<backup::SkippedBackup>,
    checksums: BackupChecksums,
    _unpacked: Vec<TempDir>,
}

/// Reads everything that `paths` mean. Nothing is changed.
pub fn read_inputs(paths: &[impl AsRef<Path>]) -> Result<Inputs, Error> {
    let mut inputs = Inputs {
        list: Vec::new(),
        left_out: Vec::new(),
        skipped_backups: Vec::new(),
        checksums: BackupChecksums::default(),
        _unpacked: Vec::new(),
    };
    let mut other = None;
    let mut paths: Vec<&Path> = paths.iter().map(|path| server_of(path.as_ref())).collect();
    // Of a server that is named by its databases, both may be given.
    paths.dedup();
    for path in paths {
        match inputs.add(path) {
            Err(error @ Error::Unknown { .. }) => {
                inputs.left_out.push(path.to_owned());
                other.get_or_insert(error);
            }
            added => added?,
        }
    }
    if let Some(error) = other.filter(|_| inputs.list.is_empty()) {
        return Err(error);
    }
    compare(&mut inputs.list)?;
    Ok(inputs)
}

impl Inputs {
    fn add(&mut self, path: &Path) -> Result<(), Error> {
        if is_text(path)? {
            self.list.extend(collected(path)?);
            return Ok(());
        }
        match Backup::open(path) {
            Ok(backup) => self.add_backup(&backup),
            Err(error) if path.is_dir() => self.add_directory(path, &error),
            Err(backup::Error::NoBackup { .. }) => Err(Error::Unknown {
                path: path.to_owned(),
            }),
            Err(error) => Err(error.into()),
        }
    }

    /// `error` is why the directory isn't a backup. Of a directory of backups the newest of each
    /// server is taken.
    fn add_directory(&mut self, path: &Path, error: &backup::Error) -> Result<(), Error> {
        let servers = match Servers::find(path) {
            Err(state::Error::NoState { .. }) if matches!(error, backup::Error::Parent { .. }) => {
                let selection = backup::select(path, None)?;
                self.skipped_backups.extend(selection.skipped);
                return selection.backups.iter().try_for_each(|path| self.add(path));
            }
            servers => servers?,
        };
        self.list.extend(self.checksums.read_servers(&servers)?);
        Ok(())
    }

    /// Adds the servers of a backup; a file that isn't what the manifest says counts as damage.
    fn add_backup(&mut self, backup: &Backup) -> Result<(), Error> {
        let content = Content::read(backup, "recover", &())?;
        for node in &backup.manifest().nodes {
            let dir = StateDir::new(content.root.join(&node.id));
            let mut input = Input::read_as(&dir, Origin::Backup, backup.path())?;
            input
                .facts
                .damage
                .splice(0..0, backup_damage(&content.findings, &node.id));
            self.list.push(input);
        }
        self._unpacked.extend(content.unpacked);
        Ok(())
    }
}

fn collected(path: &Path) -> Result<Vec<Input>, Error> {
    let bytes = read_given(path, MAX_COLLECTED_LEN)?;
    let file = CollectedFile::decode(&bytes).map_err(|cause| match cause {
        FormatError::Format { .. } | FormatError::Text(TextError::Encoding { .. }) => {
            Error::Unknown {
                path: path.to_owned(),
            }
        }
        cause => Error::Format {
            path: path.to_owned(),
            cause,
        },
    })?;
    file.inputs(path)
}

/// The directory of the server whose database `path` is, or the path itself.
fn server_of(path: &Path) -> &Path {
    let is_database = [LOG_FILE, STABLE_FILE]
        .iter()
        .any(|name| path.ends_with(name))
        && path.is_file();
    if is_database && is_server(parent(path)).unwrap_or_default() {
        parent(path)
    } else {
        path
    }
}

/// Whether a path is a file that doesn't begin as an archive does, or a pipe: that can only have
/// collected facts.
fn is_text(path: &Path) -> Result<bool, Error> {
    const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";
    if path.as_os_str() == "-" {
        return Ok(true);
    }
    let fail = IoError::when("reading", path);
    let metadata = path.metadata().map_err(&fail)?;
    if !metadata.is_file() {
        return Ok(!metadata.is_dir());
    }
    let mut first = Vec::new();
    open_file(path)
        .and_then(|file| file.take(4).read_to_end(&mut first))
        .map_err(fail)?;
    Ok(first != ZSTD)
}
