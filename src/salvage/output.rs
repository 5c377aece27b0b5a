//! The place in which the new databases are made, and their way to where they belong.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use super::Error;
use super::snapshot_repair::Rebuilt;
use crate::bolt::Reader;
use crate::durable::{IoError, open_file};
use crate::state::dir::{FILE_MODE, LOG_FILE, SNAPSHOTS_DIR};
use crate::state::{Destination, ServerDirs, Stage, StateDir};

/// The stage of one server.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) dir: StateDir,
    pub(super) stage: Stage,
    /// Whether the databases are replaced where they are, and nothing else.
    pub(super) is_in_place: bool,
    /// A file of a snapshot that goes in the place of what is there.
    pub(super) rebuilt: Option<Rebuilt>,
}

impl Place {
    /// Locks the only server in `state_dir`, and begins a stage for `target`.
    pub(super) fn open(
        state_dir: &Path,
        target: Destination<'_>,
        lock_timeout: Duration,
    ) -> Result<Place, Error> {
        only(&ServerDirs::find(state_dir)?, state_dir)?;
        // What is damaged is what this is for.
        let (servers, replacement) = target.open(state_dir, lock_timeout, |_, _| Ok(()))?;
        let dir = only(&servers, state_dir)?.clone();
        let mut stage = replacement.stage()?;
        let is_in_place = matches!(target, Destination::InPlace);
        if is_in_place {
            stage.keep_directory(dir.id())
        } else {
            stage.create_directory(dir.id())
        }?;
        Ok(Place {
            dir,
            stage,
            is_in_place,
            rebuilt: None,
        })
    }

    /// Makes a database, with mode and owner of the one that it stands for.
    pub(super) fn create_file(&mut self, name: &str) -> Result<File, Error> {
        let to = self.stage.path(self.dir.id(), name);
        let file = self.stage.files.create_file(&to)?;
        match self.dir.path().join(name).metadata() {
            Ok(like) if like.is_file() => self.stage.files.copy_attributes(&to, &like)?,
            _ => self.stage.files.set_mode(&to, FILE_MODE)?,
        }
        Ok(file)
    }

    /// Makes a small file.
    pub(super) fn write_file(&mut self, name: impl AsRef<Path>, bytes: &[u8]) -> Result<(), Error> {
        let to = self.stage.path(self.dir.id(), name);
        Ok(self.stage.files.write_file(to, bytes, FILE_MODE)?)
    }

    /// The new log, which is written.
    pub(super) fn log(&self) -> Result<Reader<File>, Error> {
        let path = self
            .stage
            .files
            .staged(self.stage.path(self.dir.id(), LOG_FILE));
        let file = open_file(&path).map_err(IoError::when("opening", &path))?;
        Reader::open(file).map_err(|source| Error::Bolt { path, source })
    }

    /// Copies the snapshots byte for byte, but for a file that was made anew.
    pub(super) fn carry_snapshots(&mut self) -> Result<(), Error> {
        let rebuilt = self
            .rebuilt
            .take()
            .map(|it| (Path::new(SNAPSHOTS_DIR).join(it.path), it.bytes));
        let is_old = |path: &Path| {
            path.starts_with(SNAPSHOTS_DIR) && rebuilt.as_ref().is_none_or(|(new, _)| new != path)
        };
        self.stage
            .copy_unchanged(&self.dir, self.dir.id(), is_old)?;
        rebuilt.map_or(Ok(()), |(path, bytes)| self.write_file(path, &bytes))
    }
}

fn only<'a>(servers: &'a ServerDirs, state_dir: &Path) -> Result<&'a StateDir, Error> {
    match servers.dirs() {
        [dir] => Ok(dir),
        dirs => Err(Error::Several {
            path: state_dir.to_owned(),
            count: dirs.len(),
        }),
    }
}
