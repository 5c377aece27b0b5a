//! Creates a new server directory from exported log entries.

use std::fs::File;
use std::io::BufRead;
use std::path::Path;

use super::{Error, Imported, import, write_term_only_store};
use crate::bolt;
use crate::durable::{self, LOCK_TIMEOUT, Recovery, find_interrupted_stage};
use crate::report::Progress;
use crate::state::dir::{self, FILE_MODE, LOG_FILE, STABLE_FILE};
use crate::state::{Operation, Replacement, ReplacementTargets, RootKind, Stage};

/// The server directory to create, and how to write it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ServerImport<'a> {
    /// The parent of the new directory.
    pub root: &'a Path,
    /// The name of the new directory.
    pub name: &'a str,
    /// The directory with the payload files that the lines refer to.
    pub payload_dir: Option<&'a Path>,
    pub page_size: usize,
}

/// A server directory that was created.
#[derive(Debug)]
pub(crate) struct ImportedServer {
    pub log: Imported,
    /// The interrupted commands that were cleaned up on the way.
    pub interrupted: Vec<Recovery>,
}

/// A reason why a server directory was not created.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServerImportError {
    #[error("the directory already exists")]
    AlreadyExists,
    /// The lines could not be imported.
    #[error(transparent)]
    Log(Error),
    #[error(transparent)]
    StableStore(bolt::Error),
    #[error(transparent)]
    Directory(#[from] dir::Error),
    #[error(transparent)]
    Durable(#[from] durable::Error),
}

impl ServerImport<'_> {
    /// Stages both databases of the server, and moves them into place atomically.
    ///
    /// `start_progress` is called once the locks are held. Its result is dropped as soon as all
    /// `lines` have been read.
    pub(crate) fn run<P: Progress>(
        &self,
        lines: impl BufRead,
        start_progress: impl FnOnce() -> P,
    ) -> Result<ImportedServer, ServerImportError> {
        let replacement = self.lock_destination()?;
        // Another import may have created the directory while this one waited for the lock.
        if replacement.root().contains(self.name)? {
            return Err(ServerImportError::AlreadyExists);
        }
        let mut stage = replacement.stage()?;
        stage.create_directory(self.name)?;

        let progress = start_progress();
        let log_file = self.create_staged_file(&mut stage, LOG_FILE)?;
        let log = import(lines, self.payload_dir, log_file, self.page_size, &progress)
            .map_err(ServerImportError::Log)?;
        drop(progress);

        let stable_file = self.create_staged_file(&mut stage, STABLE_FILE)?;
        write_term_only_store(log.last_term, stable_file, self.page_size)
            .map_err(ServerImportError::StableStore)?;

        let interrupted = stage.commit(Operation::LogImport)?.interrupted;
        Ok(ImportedServer { log, interrupted })
    }

    /// Finishes an import that was killed after it had renamed the directory into place. No other
    /// command would do so.
    pub(crate) fn finish_interrupted(&self) -> Result<Vec<Recovery>, ServerImportError> {
        if find_interrupted_stage([self.root])?.is_none() {
            return Ok(Vec::new());
        }
        Ok(self.lock_destination()?.finish_unchanged()?.interrupted)
    }

    /// Takes the locks for creating the directory.
    fn lock_destination(&self) -> Result<Replacement, dir::Error> {
        let destination = ReplacementTargets {
            root: self.root.to_owned(),
            root_kind: RootKind::Cluster,
            names: vec![self.name.to_owned()],
        };
        let mut replacement = Replacement::begin(destination, None, LOCK_TIMEOUT)?;
        replacement.lock(LOCK_TIMEOUT)?;
        Ok(replacement)
    }

    /// Creates an empty database file in the staged directory.
    fn create_staged_file(
        &self,
        stage: &mut Stage,
        file_name: &str,
    ) -> Result<File, durable::Error> {
        let path = stage.path(self.name, file_name);
        let file = stage.files.create_file(&path)?;
        stage.files.set_mode(path, FILE_MODE)?;
        Ok(file)
    }
}
