//! Creates files that a test executes.
//!
//! Linux refuses to execute a file that any process has open for writing ("Text file busy"). A
//! process that another test spawns holds copies of our file descriptors until it calls `exec`, so
//! it can keep a file open that we have closed. These functions therefore let a child process write
//! the file.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::output::Capture;

/// Creates or replaces the executable file `path`.
pub(crate) fn write_executable(path: impl AsRef<Path>, content: impl AsRef<[u8]>) {
    let source = tempfile::NamedTempFile::new().unwrap();
    fs::write(&source, content).unwrap();
    copy_executable(&source, path);
}

/// Copies the file `from` to `to`, and lets every user execute the copy.
pub(crate) fn copy_executable(from: impl AsRef<Path>, to: impl AsRef<Path>) {
    Command::new("install")
        .args(["-m", "755"])
        .args([from.as_ref(), to.as_ref()])
        .capture()
        .expect_exit(0);
}
