//! Rewrites a server's databases: the same pairs in the same order, on full pages, without free pages.
//!
//! bolt never returns space to the file system, and fills pages only half as a log grows. In place nothing else is touched; a copy in another
//! directory has the other files too.

mod rewrite;

use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rewrite::{KEEP_ALL, rewrite};
use serde::Serialize;

use crate::durable::{Committed, IoError, Recovery, Root};
use crate::report::Progress;
pub use crate::state::Destination;
pub use crate::state::dir::Error;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::{Part, Replacement, Servers, Stage, StateDir, Store, snapshots};
pub(crate) use rewrite::{copy_pairs, index_after, open_for_rewrite, verify_copy};

// Its name up to 0.1.0.
#[doc(hidden)]
pub use CompactedState as Outcome;

#[doc(hidden)]
#[deprecated(since = "0.2.0", note = "use Destination")]
pub type Target<'a> = Destination<'a>;

impl<'a> Destination<'a> {
    /// As 0.1.0 called [`Destination::Directory`].
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use Destination::Directory")]
    #[expect(non_snake_case, reason = "it was a variant")]
    pub const fn Folder(path: &'a Path) -> Destination<'a> {
        Destination::Directory(path)
    }
}

/// Outcome of compacting the databases of one or several servers.
#[derive(Debug)]
pub struct CompactedState {
    /// Each database.
    pub files: Vec<Compacted>,
    /// Directory that has the replaced databases.
    pub replaced: Option<PathBuf>,
    /// Replacements that earlier commands had left unfinished; they were settled first.
    pub recovered: Vec<Recovery>,
}

/// One database, before and after.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Compacted {
    /// Id of the server.
    pub id: String,
    /// Name of the file.
    pub file: &'static str,
    /// Its length in bytes before.
    pub before: u64,
    /// Its length in bytes now.
    pub after: u64,
}

/// Compacts the server in `state_dir`, or all servers in it: all of them or none. In place only the databases are replaced.
pub fn compact(
    state_dir: &Path,
    target: Destination<'_>,
    lock_timeout: Duration,
    progress: &dyn Progress,
) -> Result<CompactedState, Error> {
    let (servers, replacement) = target.open(state_dir, lock_timeout, refuse_damaged)?;
    let dirs = servers.dirs();
    // Each byte is copied, and then compared.
    progress.expect(2 * space(dirs, &replacement, target)?);
    let mut stage = replacement.stage()?;
    let mut files = Vec::new();
    for dir in dirs {
        match target {
            Destination::InPlace => stage.keep_directory(dir.id())?,
            Destination::Directory(_) => {
                carry(dir.path(), Path::new(dir.id()), Path::new(""), &mut stage)?
            }
        }
        for file in [LOG_FILE, STABLE_FILE] {
            let to = stage.path(dir.id(), file);
            let (before, after) = rewrite(
                &dir.path().join(file),
                &dir.snapshots_path(),
                &to,
                &mut stage.files,
                progress,
            )?;
            files.push(Compacted {
                id: dir.id().to_owned(),
                file,
                before,
                after,
            });
        }
        if let Destination::Directory(_) = target {
            // At last: the directory may be one that we could not write to with its own mode.
            stage
                .files
                .copy_attributes(dir.id(), &metadata(dir.path())?)?;
        }
    }
    let Committed {
        replaced,
        recovered,
    } = stage.commit()?;
    Ok(CompactedState {
        files,
        replaced,
        recovered,
    })
}

/// Refuses what would be refused after an interrupted replacement was settled: a refusal settles nothing.
fn refuse_damaged(servers: &Servers, root: &Root) -> Result<(), Error> {
    for dir in servers.dirs() {
        let within = if root.path() == dir.path() {
            String::new()
        } else {
            format!("{}/", dir.id())
        };
        let snapshots_dir = root.path_after(&format!("{within}{SNAPSHOTS_DIR}"));
        for file in [LOG_FILE, STABLE_FILE] {
            open_for_rewrite(
                &root.path_after(&format!("{within}{file}")),
                &snapshots_dir,
                KEEP_ALL,
            )?;
        }
    }
    Ok(())
}

/// Total length of the files. Only their used pages must fit: most of a file can be free pages.
fn space(
    dirs: &[StateDir],
    replacement: &Replacement,
    target: Destination<'_>,
) -> Result<u64, Error> {
    let (mut len, mut needed) = (0, 0);
    for file in dirs
        .iter()
        .flat_map(|dir| [dir.log_path(), dir.stable_path()])
    {
        let of_file = metadata(&file)?.len();
        len += of_file;
        needed += Store::read(&file).map_or(of_file, |store| store.used_len().min(of_file));
    }
    // A copy has the snapshots too.
    let snapshots = dirs
        .iter()
        .filter_map(|dir| snapshots::list(&dir.snapshots_path()).ok())
        .flat_map(|it| it.listed);
    let copied = snapshots.filter(|_| matches!(target, Destination::Directory(_)));
    replacement
        .needs(copied.fold(needed, |sum, meta| meta.size.saturating_add(sum)))
        .map(|()| len)
}

fn metadata(path: &Path) -> Result<Metadata, IoError> {
    path.metadata().map_err(IoError::when("inspecting", path))
}

/// Copies all but the databases and what this tool left, modes and owners too. `inside` is the path of `from` in the server's
/// directory.
fn carry(from: &Path, to: &Path, inside: &Path, stage: &mut Stage) -> Result<(), Error> {
    let reading = IoError::when("reading", from);
    stage.files.create_dir(to, 0o700)?;
    for entry in fs::read_dir(from).map_err(&reading)? {
        let entry = entry.map_err(&reading)?;
        let (path, name) = (entry.path(), entry.file_name());
        let kind = entry.file_type().map_err(&reading)?;
        let part = Part::of(inside.join(&name));
        let is_left_out = part.is_database() || matches!(part, Part::LostFound | Part::LeftOver);
        let to = to.join(&name);
        // Snapshots may be on another disk; without them a log may have no beginning.
        let is_linked = kind.is_symlink() && part == Part::Snapshots && path.is_dir();
        if is_left_out {
            continue;
        } else if kind.is_dir() || is_linked {
            carry(&path, &to, &inside.join(&name), stage)?;
            stage.files.copy_attributes(&to, &metadata(&path)?)?;
        } else if kind.is_file() {
            stage.copy_file(&path, &to)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::PermissionsExt;

    use super::rewrite::contents_equal;
    use super::*;
    use crate::bolt::{BulkWriter, Db, Reader};
    use crate::durable::open_file;
    use crate::raft::LOGS_BUCKET;

    /// A storage dir with the server `a`, whose log is half empty.
    fn state() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let directory = dir.path().join("a");
        fs::create_dir_all(directory.join("snapshots/1-2-3")).unwrap();
        fs::write(directory.join("snapshots/1-2-3/state.bin"), "state").unwrap();
        fs::set_permissions(
            directory.join("snapshots"),
            fs::Permissions::from_mode(0o750),
        )
        .unwrap();
        for file in [LOG_FILE, STABLE_FILE] {
            let file = File::options()
                .read(true)
                .write(true)
                .create_new(true)
                .open(directory.join(file))
                .unwrap();
            let mut db = Db::create(file, 4096).unwrap();
            for index in 0..200_u64 {
                let mut tx = db.begin().unwrap();
                tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
                tx.put(LOGS_BUCKET, &index.to_be_bytes(), &[7; 900])
                    .unwrap();
                tx.commit().unwrap();
            }
        }
        dir
    }

    #[test]
    fn in_place_keeps_all_but_the_room() {
        let dir = state();
        let directory = dir.path().join("a");
        let before = Reader::open(open_file(&directory.join(LOG_FILE)).unwrap()).unwrap();
        let outcome = compact(&directory, Destination::InPlace, Duration::ZERO, &()).unwrap();
        let after = Reader::open(open_file(&directory.join(LOG_FILE)).unwrap()).unwrap();
        assert!(contents_equal(&before, &after, KEEP_ALL, &()).unwrap());
        assert!(
            outcome
                .files
                .iter()
                .all(|file| file.after * 2 < file.before),
            "{:?}",
            outcome.files
        );
        assert_eq!(
            fs::read(directory.join("snapshots/1-2-3/state.bin")).unwrap(),
            b"state"
        );
        assert_eq!(
            metadata(&directory.join("snapshots"))
                .unwrap()
                .permissions()
                .mode()
                & 0o777,
            0o750
        );
        let kept = outcome.replaced.unwrap().join("a").join(LOG_FILE);
        assert_eq!(metadata(&kept).unwrap().len(), before.file_len());
    }

    #[test]
    fn databases_say_the_same_only_if_all_buckets_do() {
        let store = |buckets: &[(&[u8], u64, &[u8])]| {
            let mut writer = BulkWriter::new(tempfile::tempfile().unwrap(), 4096).unwrap();
            for (name, sequence, value) in buckets {
                let mut bucket = writer.bucket(name, *sequence).unwrap();
                bucket.push(b"key", value).unwrap();
                bucket.finish().unwrap();
            }
            Reader::open(writer.finish().unwrap()).unwrap()
        };
        let one = store(&[(b"a", 1, b"x")]);
        let same = |other: &[(&[u8], u64, &[u8])]| {
            contents_equal(&one, &store(other), KEEP_ALL, &()).unwrap()
        };
        assert!(same(&[(b"a", 1, b"x")]));
        assert!(
            !same(&[(b"a", 1, b"y")]) && !same(&[(b"a", 2, b"x")]) && !same(&[(b"b", 1, b"x")])
        );
        assert!(!same(&[(b"a", 1, b"x"), (b"b", 1, b"x")]));
    }

    #[test]
    fn another_directory_leaves_the_first_as_it_was() {
        let dir = state();
        let out = dir.path().join("out");
        let target = Destination::Directory(&out);
        let outcome = compact(dir.path(), target, Duration::ZERO, &()).unwrap();
        assert_eq!((outcome.replaced, outcome.files.len()), (None, 2));
        assert!(out.join("a").join(LOG_FILE).is_file());
        assert_eq!(
            fs::read(out.join("a/snapshots/1-2-3/state.bin")).unwrap(),
            b"state"
        );
        assert_eq!(
            metadata(&out.join("a/snapshots"))
                .unwrap()
                .permissions()
                .mode()
                & 0o777,
            0o750
        );
        assert!(matches!(
            compact(&dir.path().join("a"), target, Duration::ZERO, &()),
            Err(Error::Existing { .. })
        ));
    }

    #[test]
    fn a_running_node_and_a_damaged_file_are_refused_and_nothing_is_left() {
        let dir = state();
        let directory = dir.path().join("a");
        let names = || StateDir::new(dir.path()).contents().unwrap().unwrap();
        let held = crate::state::lock(&[StateDir::new(&directory)], Duration::ZERO).unwrap();
        let error = compact(&directory, Destination::InPlace, Duration::ZERO, &()).unwrap_err();
        assert!(matches!(error, Error::Locked { .. }), "{error}");
        drop(held);
        let mut bytes = fs::read(directory.join(LOG_FILE)).unwrap();
        let reader = Reader::open(&bytes[..]).unwrap();
        let page = reader
            .survey()
            .unwrap()
            .runs()
            .find(|(kind, ..)| *kind == crate::bolt::PageUse::Leaf)
            .unwrap()
            .1;
        bytes[usize::try_from(page.0).unwrap() * 4096 + 8] = 0x40;
        fs::write(directory.join(LOG_FILE), &bytes).unwrap();
        let error = compact(&directory, Destination::InPlace, Duration::ZERO, &()).unwrap_err();
        assert!(matches!(error, Error::Damaged { .. }), "{error}");
        assert_eq!(names(), ["a"]);
        assert_eq!(fs::read(directory.join(LOG_FILE)).unwrap(), bytes);
    }
}
