//! Writes and reads the files of one fuzz iteration.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use tempfile::TempDir;

/// File contents by relative path. The path of a directory ends with a slash.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

thread_local! {
    /// Reused between iterations, because creating a directory takes longer than most of them.
    static SCRATCH_DIR: TempDir = create_scratch_dir();
}

/// Creates a temporary directory, in memory if the system has `/dev/shm`.
fn create_scratch_dir() -> TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap()
}

/// Calls `run` with an empty directory, and empties the directory afterwards.
pub(crate) fn with_scratch_dir(run: impl FnOnce(&Path)) {
    SCRATCH_DIR.with(|directory| {
        run(directory.path());
        for entry in fs::read_dir(directory.path()).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                fs::remove_dir_all(path).unwrap();
            } else {
                fs::remove_file(path).unwrap();
            }
        }
    });
}

/// Writes `files` into `directory`, and creates their parent directories.
pub(crate) fn write_files(directory: &Path, files: &Files) {
    for (path, bytes) in files {
        let path = directory.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

/// Reads all files and directories below `directory`.
pub(crate) fn read_files(directory: &Path) -> Files {
    let mut files = Files::new();
    collect_files(directory, "", &mut files);
    files
}

/// Adds the contents of `directory` to `files`, with `prefix` before each path.
fn collect_files(directory: &Path, prefix: &str, files: &mut Files) {
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type().unwrap().is_dir() {
            let directory_name = name + "/";
            collect_files(&entry.path(), &directory_name, files);
            files.insert(directory_name, Vec::new());
        } else {
            files.insert(name, fs::read(entry.path()).unwrap());
        }
    }
}
