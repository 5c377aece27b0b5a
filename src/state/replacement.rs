//! Replacing the state of servers. A command says what comes where; how that gets there is known
//! here alone:
//!
//! ```text
//! Places         where the servers' directories are, and whether one is changed from within
//! Replacement    their locks, and those of what an interrupted call still moves
//! Stage          what will be there, until it is committed; dropped, it leaves nothing behind
//! ```

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::copy::{CopiedAs, each_part};
use super::dir::{self, StateDir, is_backup, parent_and_name};
use super::fingerprint::StateFingerprint;
use super::lock::{StateLock, lock};
use super::path_kind::{SALVAGE_FILE, is_state};
use super::replacement_record::{
    OldEntry, ReplacedEntry, ReplacementRecord, ServerRecord, is_replaced_by,
};
use super::server_dirs::refuse_inside_server;
use crate::durable::{
    self, Committed, IoError, Moved, Owner, Recovery, Root, Staging, open_file_itself,
};
use crate::host::Processes;

/// Time between two looks at who writes.
const POLL: Duration = Duration::from_millis(50);

/// The place of each server that a call replaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Places {
    /// The directory whose entries are replaced.
    pub root: PathBuf,
    /// Whether that is the directory of the only server: then it stays, and what is in it is
    /// replaced.
    pub is_within: bool,
    /// Names of the servers' directories.
    pub names: Vec<String>,
}

impl Places {
    /// The directory of the server `name`.
    pub(crate) fn dir(&self, name: &str) -> StateDir {
        StateDir::new(if self.is_within {
            self.root.clone()
        } else {
            self.root.join(name)
        })
    }

    /// The directories of all of them.
    pub(crate) fn dirs(&self) -> Vec<StateDir> {
        self.names.iter().map(|name| self.dir(name)).collect()
    }

    /// Owner of the first of them that is there. Only root can give files to others.
    pub(crate) fn owner(&self) -> Option<Owner> {
        let found = self
            .dirs()
            .iter()
            .find_map(|dir| dir.path().metadata().ok())?;
        rustix::process::geteuid().is_root().then(|| Owner {
            uid: found.uid(),
            gid: found.gid(),
        })
    }

    /// The present path of the directory that will be the server's when what was interrupted in
    /// `root` is settled.
    pub(crate) fn dir_after(&self, root: &Root, name: &str) -> StateDir {
        if self.is_within {
            self.dir(name)
        } else {
            StateDir::new(root.path_after(name))
        }
    }

    /// The path `inside` of the server's directory, relative to the root.
    pub(crate) fn path(&self, name: &str, inside: impl AsRef<Path>) -> PathBuf {
        let name = if self.is_within { "" } else { name };
        // Joining an empty path would add a slash.
        Path::new(name).iter().chain(inside.as_ref()).collect()
    }

    /// Returns the name of the entry `part` of a server's directory, relative to the root.
    pub(crate) fn entry_name(&self, name: &str, part: &str) -> String {
        if self.is_within {
            part.to_owned()
        } else {
            format!("{name}/{part}")
        }
    }

    /// Refuses to change a backup.
    fn refuse_backup(&self) -> Result<(), dir::Error> {
        let above = self.is_within.then(|| durable::parent(&self.root));
        let backup = [Some(self.root.as_path()), above]
            .into_iter()
            .flatten()
            .find(|path| is_backup(path));
        backup.map_or(Ok(()), |path| {
            Err(dir::Error::Backup {
                path: path.to_owned(),
            })
        })
    }

    /// Refuses when a replacement was interrupted in another directory than the root: the command
    /// that began it must finish it.
    fn refuse_interrupted(&self) -> Result<(), dir::Error> {
        let above = if self.is_within {
            Some(
                parent_and_name(&self.root)
                    .map_err(IoError::when("inspecting", &self.root))?
                    .0,
            )
        } else {
            None
        };
        let dirs = self.dirs();
        let all = dirs.iter().map(StateDir::path).chain(above.as_deref());
        match durable::interrupted(all.filter(|path| *path != self.root))? {
            Some(stage) => Err(durable::Error::Pending { stage }.into()),
            None => Ok(()),
        }
    }
}

/// Servers whose state is about to be replaced.
#[derive(Debug)]
pub(crate) struct Replacement {
    places: Places,
    root: Root,
    locked: Locked,
    /// Replacements that earlier calls had left unfinished, and that were settled.
    recovered: Vec<Recovery>,
}

/// The locks of servers, which are held until the swap is done.
#[derive(Debug, Default)]
struct Locked {
    dirs: Vec<StateDir>,
    /// None when a node runs and that is allowed.
    lock: Option<StateLock>,
}

impl Locked {
    fn hold(&mut self, moved: Moved<'_>) -> Result<(), dir::Error> {
        self.lock
            .as_mut()
            .map_or(Ok(()), |lock| lock.hold(&self.dirs, moved))
    }
}

impl Replacement {
    /// Opens the directory that holds the servers, and makes it where it is missing. No server is
    /// locked yet.
    ///
    /// # Errors
    /// Fails if it is inside a server's directory, or if a replacement was interrupted that another
    /// command must settle.
    pub(crate) fn begin(
        places: Places,
        owner: Option<Owner>,
        lock_timeout: Duration,
    ) -> Result<Replacement, dir::Error> {
        // All are made in the same directory.
        if let Some(name) = places.names.first() {
            refuse_inside_server(places.dir(name).path())?;
        }
        let root = Root::open(&places.root, owner, lock_timeout)?;
        places.refuse_interrupted()?;
        Ok(Replacement::at(root, places))
    }

    /// The same in a directory that is open already.
    pub(crate) fn at(mut root: Root, places: Places) -> Replacement {
        root.guard_links(is_state);
        Replacement {
            places,
            root,
            locked: Locked::default(),
            recovered: Vec::new(),
        }
    }

    /// The directory whose entries are replaced.
    pub(crate) fn root(&self) -> &Root {
        &self.root
    }

    /// The present path of the directory that will be the server's when what was interrupted is
    /// settled.
    pub(crate) fn now(&self, name: &str) -> StateDir {
        self.places.dir_after(&self.root, name)
    }

    /// Locks what the servers have now, and what they will have when what was interrupted is
    /// settled.
    pub(crate) fn lock(&mut self, lock_timeout: Duration) -> Result<(), dir::Error> {
        self.lock_dirs(self.places.dirs(), lock_timeout)
    }

    /// The same, of servers whose state goes to another place.
    pub(crate) fn lock_dirs(
        &mut self,
        dirs: Vec<StateDir>,
        lock_timeout: Duration,
    ) -> Result<(), dir::Error> {
        self.places.refuse_backup()?;
        // What was locked before is locked again.
        self.locked.lock = None;
        let after: Vec<StateDir> = self
            .places
            .names
            .iter()
            .map(|name| self.now(name))
            .collect();
        let all = [dirs.as_slice(), &after].concat();
        let deadline = Instant::now() + lock_timeout;
        let locked = lock(&all, lock_timeout);
        if matches!(locked, Ok(_) | Err(dir::Error::Locked { .. })) {
            refuse_writer(&all, deadline)?;
        }
        self.locked.lock = Some(locked?);
        self.locked.dirs = dirs;
        Ok(())
    }

    /// Refuses when so many bytes of new state would not fit beside the old.
    pub(crate) fn needs(&self, needed: u64) -> Result<(), dir::Error> {
        let root = &self.places.root;
        durable::room(root, needed, |free| dir::Error::NoSpace {
            path: root.clone(),
            needed,
            free,
        })
    }

    /// Finishes or undoes what was interrupted; returns whether there was anything.
    pub(crate) fn settle(&mut self) -> Result<bool, dir::Error> {
        let settled = self.root.settle(&mut |moved| self.locked.hold(moved))?;
        let is_any = !settled.is_empty();
        self.recovered.extend(settled);
        Ok(is_any)
    }

    /// Settles what was interrupted, and changes nothing else.
    pub(crate) fn leave(mut self) -> Result<Committed, dir::Error> {
        self.settle()?;
        Ok(Committed {
            replaced: None,
            recovered: self.recovered,
        })
    }

    /// Begins the new state.
    pub(crate) fn stage(self) -> Result<Stage, durable::Error> {
        let Replacement {
            places,
            root,
            locked,
            recovered,
        } = self;
        Ok(Stage {
            files: root.stage()?,
            places,
            locked,
            recovered,
        })
    }
}

/// Refuses when another process still writes to the databases of these servers at the `deadline`:
/// their locks say nothing of files that were deleted.
fn refuse_writer(dirs: &[StateDir], deadline: Instant) -> Result<(), dir::Error> {
    let writer = loop {
        let Some(writer) = Processes::here().writer(dirs.iter().map(StateDir::path)) else {
            return Ok(());
        };
        if Instant::now() >= deadline {
            break writer;
        }
        sleep(POLL);
    };
    let by = writer.to_string();
    Err(dir::Error::InUse {
        path: writer.store.path,
        by,
        is_deleted: writer.store.is_deleted,
    })
}

/// The new state of servers.
#[derive(Debug)]
pub(crate) struct Stage {
    /// Their files, by paths relative to the root.
    pub files: Staging,
    places: Places,
    locked: Locked,
    recovered: Vec<Recovery>,
}

impl Stage {
    /// The path `inside` of the server's directory, as [`Stage::files`] has it.
    pub(crate) fn path(&self, name: &str, inside: impl AsRef<Path>) -> PathBuf {
        self.places.path(name, inside)
    }

    /// Lets the server's directory stay, so that only those of its files are replaced that are
    /// staged.
    pub(crate) fn keep_directory(&mut self, name: &str) -> Result<(), durable::Error> {
        if self.places.is_within {
            Ok(())
        } else {
            self.files.replace_within(name)
        }
    }

    /// Makes the server's directory, which takes the place of the one that is there, unless it must
    /// stay.
    pub(crate) fn create_directory(&mut self, name: &str) -> Result<(), durable::Error> {
        if self.places.is_within {
            Ok(())
        } else {
            self.files.create_dir(name, dir::DIR_MODE)
        }
    }

    /// Copies a file with its mode and its owner; a symbolic link is not followed.
    pub(crate) fn copy_file(&mut self, from: &Path, to: &Path) -> Result<(), dir::Error> {
        let copying = IoError::when("copying", from);
        let mut source = open_file_itself(from).map_err(&copying)?;
        io::copy(&mut source, &mut self.files.create_file(to)?).map_err(&copying)?;
        Ok(self
            .files
            .copy_attributes(to, &source.metadata().map_err(copying)?)?)
    }

    /// Gives the server `name` the `wanted` parts of `dir` that aren't staged, but never the mark
    /// of salvaged state.
    pub(crate) fn carry(
        &mut self,
        dir: &StateDir,
        name: &str,
        wanted: impl Fn(&Path) -> bool,
    ) -> Result<(), dir::Error> {
        each_part(dir, &mut |part, from, path| {
            let to = self.path(name, path);
            let is_missing =
                wanted(path) && path != SALVAGE_FILE && !self.files.staged(&to).exists();
            match (part, from.metadata().ok().filter(|_| is_missing)) {
                (CopiedAs::Directory, Some(like)) => {
                    self.files.create_dir(&to, dir::DIR_MODE)?;
                    Ok(self.files.set_attributes(
                        to,
                        dir::DIR_MODE,
                        Some(Owner {
                            uid: like.uid(),
                            gid: like.gid(),
                        }),
                    )?)
                }
                (CopiedAs::Database | CopiedAs::File, Some(_)) => self.copy_file(from, &to),
                _ => Ok(()),
            }
        })
    }

    /// Leaves everything as it is; returns what was settled.
    pub(crate) fn give_up(self) -> Vec<Recovery> {
        self.recovered
    }

    /// Puts all of it in place, or nothing. The old state is kept together with a
    /// [`ReplacementRecord`].
    ///
    /// # Errors
    /// Also when a node has started since, or something else changed what is there.
    pub(crate) fn commit(mut self) -> Result<Committed, dir::Error> {
        let Committed {
            replaced,
            recovered,
        } = self
            .files
            .commit_with_record(&mut |moved| self.locked.hold(moved), |staging| {
                Ok(Some(describe_replacement(staging, &self.places)?.encode()))
            })?;
        self.recovered.extend(recovered);
        Ok(Committed {
            replaced,
            recovered: self.recovered,
        })
    }
}

/// Describes the replacement that `staging` is about to commit. The old entries must be in their
/// places.
fn describe_replacement(staging: &Staging, places: &Places) -> Result<ReplacementRecord, IoError> {
    let root = staging.root().path();
    let mut entries = Vec::new();
    for name in staging.entry_names() {
        let path = root.join(name);
        let old = OldEntry::read(&path).map_err(IoError::when("reading", &path))?;
        entries.push(ReplacedEntry {
            name: name.to_owned(),
            old,
        });
    }
    let mut servers = Vec::new();
    for id in &places.names {
        let before = StateFingerprint::read(|part| root.join(places.entry_name(id, part)));
        let after = StateFingerprint::read(|part| {
            let name = places.entry_name(id, part);
            if is_replaced_by(&entries, &name) {
                staging.staged(name)
            } else {
                root.join(name)
            }
        });
        servers.push(ServerRecord {
            id: id.clone(),
            before,
            after,
        });
    }
    Ok(ReplacementRecord::new(places.is_within, entries, servers))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::state::dir::LOG_FILE;

    const TIMEOUT: Duration = Duration::ZERO;

    fn places(root: &Path, is_within: bool) -> Places {
        Places {
            root: root.to_owned(),
            is_within,
            names: vec!["a".to_owned()],
        }
    }

    #[test]
    fn a_path_in_a_server_is_relative_to_the_root_either_way() {
        let root = Path::new("/state/a");
        let paths = [false, true].map(|is_within| places(root, is_within).path("a", "raft-log.db"));
        assert_eq!(paths, ["a/raft-log.db", "raft-log.db"].map(PathBuf::from));
        assert_eq!(
            [false, true].map(|is_within| places(root, is_within).path("a", "")),
            ["a", ""].map(PathBuf::from)
        );
    }

    #[test]
    fn the_directory_or_only_what_is_staged_is_replaced() {
        let temp = tempfile::tempdir().unwrap();
        let a = temp.path().join("a");
        for (keeps, left) in [(true, 2), (false, 1)] {
            fs::create_dir_all(&a).unwrap();
            fs::write(a.join(LOG_FILE), "old").unwrap();
            fs::write(a.join("jwt.hex"), "secret").unwrap();
            let mut replacement =
                Replacement::begin(places(temp.path(), false), None, TIMEOUT).unwrap();
            replacement.lock(TIMEOUT).unwrap();
            let mut stage = replacement.stage().unwrap();
            if keeps {
                stage.keep_directory("a")
            } else {
                stage.create_directory("a")
            }
            .unwrap();
            let log = stage.path("a", LOG_FILE);
            stage.files.write_file(log, b"new", 0o600).unwrap();
            let replaced = stage.commit().unwrap().replaced.unwrap();
            assert_eq!(fs::read(a.join(LOG_FILE)).unwrap(), b"new");
            assert_eq!(fs::read(replaced.join("a").join(LOG_FILE)).unwrap(), b"old");
            assert_eq!(fs::read_dir(&a).unwrap().count(), left);
        }
    }

    #[test]
    fn a_server_that_runs_is_not_replaced() {
        let temp = tempfile::tempdir().unwrap();
        fs::create_dir(temp.path().join("a")).unwrap();
        fs::write(temp.path().join("a").join(LOG_FILE), "old").unwrap();
        let _held = lock(&places(temp.path(), false).dirs(), TIMEOUT).unwrap();
        let mut replacement =
            Replacement::begin(places(temp.path(), false), None, TIMEOUT).unwrap();
        assert!(matches!(
            replacement.lock(TIMEOUT),
            Err(dir::Error::Locked { .. })
        ));
    }
}
