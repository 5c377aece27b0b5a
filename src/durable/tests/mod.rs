//! Fixtures and fault injection that the tests of this module share.
//!
//! Most tests interrupt a replacement at each of its disk operations in turn, and then check that
//! the directory is all old or all new.

mod atomic_create;
mod crash_consistency;
mod errors;
mod modified_after_crash;
mod pending;
mod recovery;
mod replacement_record;
mod root;
mod staging;
mod sync_order;

use std::collections::BTreeMap;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::{fs, io};

use rustix::io::Errno;
use tempfile::TempDir;

use super::disk::{Disk, DiskOperation};
use super::*;

const NO_WAIT: Duration = Duration::ZERO;

/// Maps the paths below a directory to the content of the files. Directory paths end in a slash.
type FileTree = BTreeMap<String, String>;

/// Creates a temporary directory, on tmpfs if possible, because the tests sync thousands of times.
fn scratch_dir() -> TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap()
}

/// Creates a temporary directory that contains `tree`.
fn scratch_dir_with(tree: &FileTree) -> TempDir {
    let dir = scratch_dir();
    write_tree(dir.path(), tree);
    dir
}

fn file_tree(entries: &[(&str, &str)]) -> FileTree {
    entries
        .iter()
        .map(|&(path, text)| (path.to_owned(), text.to_owned()))
        .collect()
}

fn write_tree(root: &Path, tree: &FileTree) {
    for (path, text) in tree {
        match path.strip_suffix('/') {
            Some(directory) => fs::create_dir_all(root.join(directory)).unwrap(),
            None => fs::write(root.join(path), text).unwrap(),
        }
    }
}

fn read_tree(root: &Path) -> FileTree {
    let mut tree = FileTree::new();
    let mut unvisited = vec![root.to_owned()];
    while let Some(directory) = unvisited.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let name = path
                .strip_prefix(root)
                .unwrap()
                .to_str()
                .unwrap()
                .to_owned();
            if path.is_dir() {
                tree.insert(name + "/", String::new());
                unvisited.push(path);
            } else {
                tree.insert(name, fs::read_to_string(&path).unwrap());
            }
        }
    }
    tree
}

fn read_text(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

/// Returns the state before [`replace`]. It has a directory, an empty directory, a file and a
/// nested file to replace, and entries that must not be touched. `b` does not exist yet.
fn old_state() -> FileTree {
    file_tree(&[
        ("a/", ""),
        ("a/db", "old"),
        ("a/snapshots/", ""),
        ("cluster.json", "old"),
        ("empty/", ""),
        ("stays/", ""),
        ("stays/db", "old"),
        ("stays/mine", "mine"),
        ("lost+found/", ""),
        ("foreign", "mine"),
    ])
}

/// Returns the state after [`replace`], without the `.replaced-*` directory.
fn new_state() -> FileTree {
    file_tree(&[
        ("a/", ""),
        ("a/db", "new"),
        ("b/", ""),
        ("b/db", "new"),
        ("cluster.json", "new"),
        ("empty/", ""),
        ("empty/db", "new"),
        ("stays/", ""),
        ("stays/db", "new"),
        ("stays/mine", "mine"),
        ("stays/more", "new"),
        ("lost+found/", ""),
        ("foreign", "mine"),
    ])
}

/// Reads `root` without its `.replaced-*` directory. If there is one, asserts that it preserves all
/// the old entries.
fn read_live_state(root: &Path) -> FileTree {
    let mut tree = read_tree(root);
    let Some(replaced) = tree
        .keys()
        .find(|path| path.starts_with(".replaced-"))
        .cloned()
    else {
        return tree;
    };
    let expected = file_tree(&[
        ("a/", ""),
        ("a/db", "old"),
        ("a/snapshots/", ""),
        ("cluster.json", "old"),
        ("stays/", ""),
        ("stays/db", "old"),
    ]);
    assert_eq!(
        read_tree(&root.join(&replaced)),
        expected,
        "the old entries are preserved"
    );
    tree.retain(|path, _| !path.starts_with(&replaced));
    tree
}

/// The lock callback for tests in which no server is running.
fn lock_nothing(_request: LockRequest<'_>) -> Result<(), Error> {
    Ok(())
}

fn open_root(path: &Path) -> Result<Root, Error> {
    Root::open(path, None, NO_WAIT)
}

fn begin_staging(path: &Path) -> Staging {
    open_root(path).unwrap().stage().unwrap()
}

/// Replaces [`old_state`] with [`new_state`], and returns the `.replaced-*` directory.
fn replace(disk: Disk, path: &Path) -> Result<Option<PathBuf>, Error> {
    let mut staging = Root::open_with_disk(disk, path, None, NO_WAIT)?.stage()?;
    for name in ["a", "b", "empty"] {
        staging.create_dir(name, 0o755)?;
        staging.write_file(Path::new(name).join("db"), b"new", 0o600)?;
    }
    if path.join("stays").exists() {
        staging.replace_within("stays")?;
        staging.write_file("stays/db", b"new", 0o600)?;
        staging.write_file("stays/more", b"new", 0o600)?;
    }
    staging.write_file("cluster.json", b"new", 0o600)?;
    Ok(staging.commit(&mut lock_nothing)?.replaced)
}

/// Recovers interrupted replacements and removes abandoned stages, as the next command would.
fn recover(disk: Disk, path: &Path) -> Result<Vec<Recovery>, Error> {
    Root::open_with_disk(disk, path, None, NO_WAIT)?.recover(&mut lock_nothing)
}

/// Returns a directory in which [`replace`] crashed after swapping `a` and before creating `b`.
fn half_swapped_dir() -> TempDir {
    let mut step = 0;
    loop {
        let dir = scratch_dir_with(&old_state());
        let result = replace(crash_at(step, Exchange::Supported), dir.path());
        assert!(result.is_err(), "no crash left the swap half done");
        if read_text(&dir.path().join("a/db")) == "new" && !dir.path().join("b").exists() {
            return dir;
        }
        step += 1;
    }
}

/// Returns the path of the first stage in `root`.
fn first_stage(root: &Path) -> PathBuf {
    find_pending_replacements(root).unwrap().remove(0).stage
}

/// Returns the stage of a replacement that may have left `root` partly old and partly new.
fn find_partial_stage(root: &Path) -> Option<PathBuf> {
    let replacements = find_pending_replacements(root).unwrap();
    replacements
        .into_iter()
        .find(PendingReplacement::may_be_partial)
        .map(|partial| partial.stage)
}

/// Whether the simulated file system supports `RENAME_EXCHANGE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Exchange {
    Supported,
    Unsupported,
}

impl Exchange {
    const ALL: [Exchange; 2] = [Exchange::Supported, Exchange::Unsupported];

    /// Fails like the kernel if `operation` is an exchange and exchanges are unsupported.
    fn check(self, operation: DiskOperation<'_>) -> io::Result<()> {
        if self == Exchange::Unsupported && matches!(operation, DiskOperation::Exchange { .. }) {
            return Err(Errno::INVAL.into());
        }
        Ok(())
    }
}

/// Simulates a crash: operation number `step` fails, and so does every later one, including
/// cleanup.
fn crash_at(step: usize, exchange: Exchange) -> Disk {
    faulty_disk(move |current| current >= step, exchange).0
}

/// Simulates an I/O error: only operation number `step` fails.
fn error_at(step: usize, exchange: Exchange) -> Disk {
    counting_error_at(step, exchange).0
}

/// Returns a disk like [`error_at`], and a counter of the operations that were attempted on it.
fn counting_error_at(step: usize, exchange: Exchange) -> (Disk, Arc<AtomicUsize>) {
    faulty_disk(move |current| current == step, exchange)
}

/// Returns a disk that fails with `EIO` at the operation numbers that `should_fail` selects, and a
/// counter of the attempted operations.
fn faulty_disk(
    should_fail: impl Fn(usize) -> bool + Send + 'static,
    exchange: Exchange,
) -> (Disk, Arc<AtomicUsize>) {
    let step_count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&step_count);
    let disk = Disk::with_hook(move |operation| {
        if should_fail(counter.fetch_add(1, Ordering::Relaxed)) {
            return Err(Errno::IO.into());
        }
        exchange.check(operation)
    });
    (disk, step_count)
}
