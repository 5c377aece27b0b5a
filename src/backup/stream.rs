//! A backup that is written to a stream, such as a pipe to another host.
//!
//! The reader of a stream cannot take back what it has received, so the archive is completed and
//! verified in `TMPDIR` before its first byte is written.

use std::fs::File;
use std::io;
use std::io::ErrorKind::{InvalidInput, Unsupported};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::copy::SyncingWriter;
use super::create::{NewBackup, backup};
use super::destination::BackupOptions;
use super::error::Error;
use super::open::BackupFormat;
use crate::durable::{IoError, open_file, temp_dir};
use crate::report::{Finding, Progress};

/// A verified archive that has no name, so that the kernel frees it however the process ends.
pub(crate) struct StagedArchive {
    file: File,
    /// The description of the archive. Its path no longer exists.
    pub(crate) backup: NewBackup,
}

/// The reason why an archive cannot be staged.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StagingError {
    #[error(transparent)]
    Backup(Error),
    #[error("the temporary directory {} is inside the state directory {}", temp_dir.display(), state_dir.display())]
    TempDirInsideState {
        temp_dir: PathBuf,
        state_dir: PathBuf,
    },
    /// Raft could start from the archive, but it would not pass `backups verify`.
    #[error("no backup was written, because the state has errors")]
    Invalid { findings: Vec<Finding> },
}

impl StagedArchive {
    /// Backs up the servers in `state_dir` and `other_state_dirs` to an archive in `TMPDIR`, and
    /// removes what killed processes have left there.
    ///
    /// # Errors
    /// Unlike a backup to a directory, this fails if the archive is not valid. In a
    /// directory, `backups prune` keeps the latest valid backup, but nothing protects that backup
    /// at the other end of a stream.
    pub(crate) fn create(
        state_dir: &Path,
        other_state_dirs: &[PathBuf],
        lock_timeout: Duration,
        progress: &dyn Progress,
    ) -> Result<StagedArchive, StagingError> {
        let stage = temp_dir("stream").map_err(Error::from)?;
        let options = BackupOptions {
            other_state_dirs,
            ..BackupFormat::Archive.into()
        };
        let backup = backup(state_dir, stage.path(), options, lock_timeout, progress)?;
        if !backup.is_valid() {
            return Err(StagingError::Invalid {
                findings: backup.findings,
            });
        }

        let file = open_file(&backup.path)
            .map_err(IoError::context("opening", &backup.path))
            .map_err(Error::from)?;
        Ok(StagedArchive { file, backup })
    }

    /// Fails if `stream` is a file beside the state, and the archive would use up the reserve there.
    pub(crate) fn check_reserve(&self, stream: &File) -> Result<(), Error> {
        let metadata = self.file.metadata();
        let len = metadata
            .map_err(IoError::context("inspecting", &self.backup.path))?
            .len();
        let reserve = &self.backup.reserve;
        reserve.check_stream(stream, Path::new("standard output"), len)
    }

    /// Writes the archive to `stream`. A regular file is also synced, if its file system can do that.
    pub(crate) fn write_to(&mut self, stream: &mut File) -> io::Result<()> {
        if !stream.metadata()?.is_file() {
            io::copy(&mut self.file, stream)?;
            return Ok(());
        }
        let mut writer = SyncingWriter::new(stream);
        io::copy(&mut self.file, &mut writer)?;
        writer.finish()?;
        match stream.sync_all() {
            Err(error) if matches!(error.kind(), Unsupported | InvalidInput) => Ok(()),
            result => result,
        }
    }
}

impl From<Error> for StagingError {
    /// Makes the errors about the backup directory refer to `TMPDIR`, which the user can change.
    fn from(error: Error) -> StagingError {
        match error {
            Error::NoSpace { needed, free, .. } => StagingError::Backup(Error::NoTempSpace {
                path: std::env::temp_dir(),
                needed,
                free,
            }),
            Error::NoReserve { remaining, .. } => StagingError::Backup(Error::NoReserve {
                path: std::env::temp_dir(),
                remaining,
            }),
            Error::Inside { state_dir, .. } => StagingError::TempDirInsideState {
                temp_dir: std::env::temp_dir(),
                state_dir,
            },
            other => StagingError::Backup(other),
        }
    }
}
