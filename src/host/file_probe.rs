//! Reads files and volumes with a timeout.
//!
//! A thread that is blocked on a failed disk can keep its process from exiting. The executable
//! therefore accesses the disk in a subprocess: it runs itself with a hidden subcommand, so that no
//! other program has to be installed. A test binary, or a program that only links this library,
//! does not have that subcommand and uses a thread instead.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::directory_id::DirectoryId;
use super::subprocess::{SubprocessError, allow_running_self, run_self_with_timeout};
use crate::durable::{free_space, is_volume_failure};

/// The name of the hidden subcommand. Its arguments are the name of a [`Probe`] and a path.
const SUBCOMMAND: &str = "__probe-file";
/// The size of the largest file that is read, in bytes.
const MAX_FILE_LEN: u64 = 1 << 25;

/// The reason why a file or a volume could not be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FileError {
    NotFound,
    PermissionDenied,
    /// The volume did not respond within the timeout.
    TimedOut,
    /// The volume returned an error such as EIO.
    VolumeFailed,
    Other,
}

impl From<io::Error> for FileError {
    fn from(error: io::Error) -> FileError {
        match error.kind() {
            ErrorKind::NotFound => FileError::NotFound,
            ErrorKind::PermissionDenied => FileError::PermissionDenied,
            _ if is_volume_failure(&error) => FileError::VolumeFailed,
            _ => FileError::Other,
        }
    }
}

/// Returns the content of a text file, with invalid UTF-8 replaced.
pub(crate) fn read_file_with_timeout(path: &Path, timeout: Duration) -> Result<String, FileError> {
    Probe::ReadFile.run_with_timeout(path, timeout)
}

/// Returns the names of the entries of a directory, with invalid UTF-8 replaced. The error is
/// `NotFound` also if `path` is not a directory.
pub(crate) fn list_directory_with_timeout(
    path: &Path,
    timeout: Duration,
) -> Result<Vec<String>, FileError> {
    let names = Probe::ListDirectory.run_with_timeout(path, timeout)?;
    Ok(names.split_terminator('/').map(str::to_owned).collect())
}

/// Returns the number of bytes that an unprivileged user can still write to the volume of `path`.
pub(crate) fn free_space_with_timeout(path: &Path, timeout: Duration) -> Result<u64, FileError> {
    let free_bytes = Probe::FreeSpace.run_with_timeout(path, timeout)?;
    free_bytes.parse().map_err(|_| FileError::Other)
}

/// Returns whether two paths are known to lead to the same directory, which need not exist.
pub(super) fn is_same_directory(left: &Path, right: &Path, timeout: Duration) -> bool {
    if left == right {
        return true;
    }
    let Ok(left_id) = Probe::DirectoryId.run_with_timeout(left, timeout) else {
        return false;
    };
    Probe::DirectoryId.run_with_timeout(right, timeout) == Ok(left_id)
}

/// Runs the hidden subcommand and returns its exit status, if `args` invoke it.
///
/// `args` are the arguments of the process, including the program name. Only the executable may
/// call this function, and it must do so first: the call declares that the running program has the
/// hidden subcommand, and may therefore be started again as a subprocess.
pub(crate) fn run_hidden_subcommand(args: &[OsString]) -> Option<ExitCode> {
    allow_running_self();
    let [_, subcommand, name, path] = args else {
        return None;
    };
    if subcommand != SUBCOMMAND {
        return None;
    }
    let probe = Probe::ALL.into_iter().find(|probe| name == probe.name())?;
    let is_written = serde_json::to_vec(&probe.run(Path::new(path)))
        .is_ok_and(|response| io::stdout().write_all(&response).is_ok());
    Some(if is_written {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// A read-only operation on a path, whose result is text.
#[derive(Debug, Clone, Copy)]
enum Probe {
    ReadFile,
    ListDirectory,
    FreeSpace,
    DirectoryId,
}

impl Probe {
    const ALL: [Probe; 4] = [
        Probe::ReadFile,
        Probe::ListDirectory,
        Probe::FreeSpace,
        Probe::DirectoryId,
    ];

    fn name(self) -> &'static str {
        match self {
            Probe::ReadFile => "read",
            Probe::ListDirectory => "list",
            Probe::FreeSpace => "free-space",
            Probe::DirectoryId => "directory-id",
        }
    }

    /// Runs the operation on the calling thread, which may block forever. A volume counts as failed
    /// only after a second attempt, because NFS returns ESTALE for a file that was just replaced.
    fn run(self, path: &Path) -> Result<String, FileError> {
        match self.run_once(path) {
            Err(FileError::VolumeFailed) => self.run_once(path),
            result => result,
        }
    }

    fn run_once(self, path: &Path) -> Result<String, FileError> {
        match self {
            Probe::ReadFile => read_text(path),
            Probe::ListDirectory => list_names(path),
            Probe::FreeSpace => Ok(free_space(path).map_err(io::Error::from)?.to_string()),
            Probe::DirectoryId => {
                let id = DirectoryId::from_path(path).ok_or(FileError::Other)?;
                Ok(format!("{id:?}"))
            }
        }
    }

    /// Runs the operation in a subprocess, or on a thread if no subprocess can be started.
    fn run_with_timeout(self, path: &Path, timeout: Duration) -> Result<String, FileError> {
        let args = [
            OsStr::new(SUBCOMMAND),
            OsStr::new(self.name()),
            path.as_os_str(),
        ];
        match run_self_with_timeout(&args, timeout) {
            Ok(response) => serde_json::from_str(&response).unwrap_or(Err(FileError::Other)),
            Err(SubprocessError::TimedOut) => Err(FileError::TimedOut),
            Err(SubprocessError::Failed) => self.run_on_thread(path, timeout),
        }
    }

    /// Runs the operation on a thread that is abandoned after the timeout. If not even a thread can
    /// be started, the operation runs without a timeout.
    fn run_on_thread(self, path: &Path, timeout: Duration) -> Result<String, FileError> {
        let (sender, receiver) = mpsc::channel();
        let owned_path = path.to_owned();
        // If the thread cannot be started, the sender is dropped and the channel disconnects at
        // once.
        _ = thread::Builder::new().spawn(move || sender.send(self.run(&owned_path)));
        match receiver.recv_timeout(timeout) {
            Ok(result) => result,
            Err(RecvTimeoutError::Timeout) => Err(FileError::TimedOut),
            Err(RecvTimeoutError::Disconnected) => self.run(path),
        }
    }
}

/// Reads a file of at most [`MAX_FILE_LEN`] bytes.
fn read_text(path: &Path) -> Result<String, FileError> {
    let mut reader = File::open(path)?.take(MAX_FILE_LEN + 1);
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes)?;
    if reader.limit() == 0 {
        return Err(FileError::Other);
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Lists a directory. Each name is followed by a slash, which no name can contain.
fn list_names(path: &Path) -> Result<String, FileError> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotADirectory => return Err(FileError::NotFound),
        result => result?,
    };
    let mut names = String::new();
    for entry in entries {
        names += &entry?.file_name().to_string_lossy();
        names.push('/');
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;
    use std::process::Command;

    use super::*;

    const LONG_TIMEOUT: Duration = Duration::from_secs(600);

    #[test]
    fn empty_file_differs_from_a_missing_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        assert_eq!(
            read_file_with_timeout(&path, LONG_TIMEOUT),
            Err(FileError::NotFound)
        );
        assert_eq!(
            free_space_with_timeout(&path, LONG_TIMEOUT),
            Err(FileError::NotFound)
        );

        fs::write(&path, "").unwrap();
        assert_eq!(read_file_with_timeout(&path, LONG_TIMEOUT).unwrap(), "");
        assert!(free_space_with_timeout(&path, LONG_TIMEOUT).unwrap() > 0);
    }

    #[test]
    fn file_that_blocks_times_out() {
        let dir = tempfile::tempdir().unwrap();
        let fifo = dir.path().join("fifo");
        assert!(
            Command::new("mkfifo")
                .arg(&fifo)
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(
            read_file_with_timeout(&fifo, Duration::from_millis(10)),
            Err(FileError::TimedOut)
        );
    }

    #[test]
    fn directory_is_recognized_through_a_link() {
        let dir = tempfile::tempdir().unwrap();
        symlink(dir.path(), dir.path().join("link")).unwrap();
        let direct = dir.path().join("n1");
        assert!(is_same_directory(
            &direct,
            &dir.path().join("link/n1"),
            LONG_TIMEOUT
        ));
        assert!(!is_same_directory(
            &direct,
            &dir.path().join("link/n2"),
            LONG_TIMEOUT
        ));
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn volume_that_reports_no_size_is_not_full() {
        assert_eq!(
            free_space_with_timeout(Path::new("/proc"), LONG_TIMEOUT).unwrap(),
            u64::MAX
        );
    }
}
