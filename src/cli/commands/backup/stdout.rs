//! `backup DIR -`, which writes an archive to stdout.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use anyhow::anyhow;

use super::{Options, backup_failure, refusal_with_findings};
use crate::backup::{Error, NewBackup, StagedArchive, StagingError};
use crate::cli::failure::{Failure, upload_hint};
use crate::cli::render::interruption;
use crate::cli::render::progress::{ProgressBar, with_spinner};

impl Options {
    /// Writes an archive to stdout, and returns its description.
    pub(super) fn back_up_to_stdout(&self) -> Result<NewBackup, Failure> {
        let mut stdout = open_stdout()?;
        interruption::print_on_ctrl_c(
            "note: the backup was interrupted, so the archive is incomplete".to_owned(),
        );
        let (state_dir, other_state_dirs) = self.split_state_dirs()?;
        let mut archive = StagedArchive::create(
            state_dir,
            other_state_dirs,
            self.lock_timeout.get(),
            &ProgressBar::bytes("backup"),
        )
        .map_err(staging_failure)?;
        archive.check_reserve(&stdout)?;

        // Unlike for a report, a closed pipe is an error here.
        with_spinner("writing the archive", || archive.write_to(&mut stdout)).map_err(|error| {
            write_failure(error).hint("discard the incomplete archive, and run the backup again")
        })?;
        Ok(NewBackup {
            path: self.backup_dir.clone(),
            ..archive.backup
        })
    }
}

/// Returns stdout as an unbuffered file. Fails if an archive would not survive there.
fn open_stdout() -> Result<File, Failure> {
    if io::stdout().is_terminal() {
        let error = anyhow!("cannot write an archive to a terminal");
        return Err(Failure::new(error).hint(upload_hint()));
    }
    let stdout = duplicate(io::stdout()).map_err(write_failure)?;
    if is_shared_with_stderr(&stdout).map_err(write_failure)? {
        let error = anyhow!(
            "standard output and standard error are the same stream, so the report would corrupt \
             the archive"
        );
        return Err(Failure::new(error).hint("redirect only standard output, without 2>&1"));
    }
    Ok(stdout)
}

/// Returns whether stderr leads to the same file, pipe or socket as `stdout`. That is the case
/// after `2>&1`, and in a systemd service or a cron job that does not redirect its output.
fn is_shared_with_stderr(stdout: &File) -> io::Result<bool> {
    let stdout = stdout.metadata()?;
    let stderr = duplicate(io::stderr())?.metadata()?;
    // Both may be /dev/null, for a run that only tests whether a backup would succeed.
    Ok(!stdout.file_type().is_char_device()
        && stdout.dev() == stderr.dev()
        && stdout.ino() == stderr.ino())
}

fn duplicate(stream: impl AsFd) -> io::Result<File> {
    Ok(stream.as_fd().try_clone_to_owned()?.into())
}

fn write_failure(error: io::Error) -> Failure {
    Failure::new(error).context("cannot write the archive to standard output")
}

fn staging_failure(error: StagingError) -> Failure {
    match error {
        StagingError::Backup(error @ Error::NoReserve { .. }) => Failure::new(error)
            .hint("set the environment variable TMPDIR to a directory on another disk"),
        StagingError::Backup(error) => backup_failure(error),
        StagingError::TempDirInsideState { .. } => Failure::refused(error)
            .hint("set the environment variable TMPDIR to a directory outside the state directory"),
        StagingError::Invalid { ref findings } => refusal_with_findings(&error, findings).hint(
            "run `verify` for the repair. To save the state as it is, run `backup DIR TO \
             --archive`, and keep the older backups",
        ),
    }
}
