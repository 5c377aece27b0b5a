//! The staging area that receives the new files of a salvaged server.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use super::Error;
use super::snapshot_repair::RebuiltFile;
use crate::bolt::Reader;
use crate::durable::{IoError, open_file};
use crate::state::dir::{FILE_MODE, LOG_FILE, SNAPSHOTS_DIR};
use crate::state::{Destination, RunMode, ServerDirs, Stage, StateDir};

/// The staged files of one server, together with the locked directory that they are derived from.
#[derive(Debug)]
pub(super) struct SalvageOutput {
    pub(super) source: StateDir,
    pub(super) stage: Stage,
    /// Whether only the databases in `source` are replaced.
    pub(super) is_in_place: bool,
}

impl SalvageOutput {
    /// Locks the only server in `state_dir`, and creates a staging area for `destination`.
    pub(super) fn open(
        state_dir: &Path,
        destination: Destination<'_>,
        mode: RunMode,
        lock_timeout: Duration,
    ) -> Result<SalvageOutput, Error> {
        // Several servers are rejected before anything is locked or created.
        single_server(&ServerDirs::find(state_dir)?, state_dir)?;
        // There is no precheck, because corrupt databases are the expected input.
        let (servers, replacement) =
            destination.open(state_dir, mode, lock_timeout, |_, _| Ok(()))?;
        let source = single_server(&servers, state_dir)?.clone();

        let mut stage = replacement.stage()?;
        stage.inherit_owner(&source)?;
        let is_in_place = matches!(destination, Destination::InPlace);
        if is_in_place {
            stage.keep_directory(source.id())?;
        } else {
            stage.create_directory(source.id())?;
        }
        Ok(SalvageOutput {
            source,
            stage,
            is_in_place,
        })
    }

    /// Creates an empty file for the database `name`, with the permissions and owner of the
    /// original.
    pub(super) fn create_database(&mut self, name: &str) -> Result<File, Error> {
        let path = self.stage.path(self.source.id(), name);
        let file = self.stage.files.create_file(&path)?;
        match self.source.path().join(name).metadata() {
            Ok(original) if original.is_file() => {
                self.stage.files.copy_attributes(&path, &original)?;
            }
            _ => self.stage.files.set_mode(&path, FILE_MODE)?,
        }
        Ok(file)
    }

    /// Stages a file with the content `bytes`. `name` is relative to the server directory.
    pub(super) fn write_file(&mut self, name: impl AsRef<Path>, bytes: &[u8]) -> Result<(), Error> {
        let path = self.stage.path(self.source.id(), name);
        Ok(self.stage.files.write_file(path, bytes, FILE_MODE)?)
    }

    /// Opens the new log store, which must have been written completely.
    pub(super) fn open_staged_log(&self) -> Result<Reader<File>, Error> {
        let path = self
            .stage
            .files
            .staged_path(self.stage.path(self.source.id(), LOG_FILE));
        let file = open_file(&path).map_err(IoError::context("opening", &path))?;
        Reader::open(file).map_err(Error::bolt(&path))
    }

    /// Copies the snapshots byte for byte, and writes `rebuilt` instead of the file that it
    /// repairs.
    pub(super) fn copy_snapshots(&mut self, rebuilt: Option<&RebuiltFile>) -> Result<(), Error> {
        let rebuilt_path = rebuilt.map(|file| Path::new(SNAPSHOTS_DIR).join(&file.path));
        self.stage
            .copy_unchanged(&self.source, self.source.id(), |path| {
                path.starts_with(SNAPSHOTS_DIR) && rebuilt_path.as_deref() != Some(path)
            })?;
        if let (Some(path), Some(file)) = (rebuilt_path, rebuilt) {
            self.write_file(path, &file.bytes)?;
        }
        Ok(())
    }
}

/// Returns the directory of the only server, or fails if `state_dir` contains several.
fn single_server<'a>(servers: &'a ServerDirs, state_dir: &Path) -> Result<&'a StateDir, Error> {
    match servers.dirs() {
        [dir] => Ok(dir),
        dirs => Err(Error::Several {
            path: state_dir.to_owned(),
            count: dirs.len(),
        }),
    }
}
