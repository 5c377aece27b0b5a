//! Processes of this machine that have servers' databases open, and op-conductor among them. All of
//! it comes from /proc, and nothing is changed or asked.

mod conductor_flags;
mod conductor_process;
mod resolver;
mod subprocess;
pub(crate) mod threads;

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf, absolute};
use std::{fmt, fs};

pub(crate) use conductor_flags::Settings;
pub(crate) use conductor_process::{Conductor, Stage};
pub(crate) use resolver::Names;
pub(crate) use subprocess::{Mute, tell};

use crate::raft::{LOG_FILE, STABLE_FILE};

/// What the kernel adds to the path of an open file that has none any more.
const DELETED: &str = " (deleted)";

/// The processes of a machine, as its /proc shows them.
#[derive(Debug, Clone)]
pub(crate) struct Processes {
    proc: PathBuf,
}

/// A database that a process has open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OpenStore {
    /// Number of the open file.
    pub fd: u32,
    /// The file as it is reached from here; a container's by way of its process.
    pub path: PathBuf,
    /// Whether the path leads to it no more.
    pub is_deleted: bool,
    /// Whether it may be written.
    pub is_written: bool,
    /// Whether the process has its lock.
    pub is_locked: bool,
}

/// A process that writes to a server's databases.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Writer {
    pub pid: u32,
    pub name: String,
    pub store: OpenStore,
}

impl fmt::Display for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} ({})", self.pid, self.name)
    }
}

impl Processes {
    /// Those of this machine.
    pub(crate) fn here() -> Processes {
        Processes::at("/proc")
    }

    /// Those of another /proc.
    pub(crate) fn at(proc: impl Into<PathBuf>) -> Processes {
        Processes { proc: proc.into() }
    }

    /// A process that has databases of one of these servers' directories open for writing, whether
    /// they are still there or not. Those of other users can't be seen, except by root.
    pub(crate) fn writer<'a>(&self, dirs: impl IntoIterator<Item = &'a Path>) -> Option<Writer> {
        self.with(dirs, |store| store.is_written)
    }

    /// The same of one that has a lock on them, for which op-conductor waits.
    pub(crate) fn holder<'a>(&self, dirs: impl IntoIterator<Item = &'a Path>) -> Option<Writer> {
        self.with(dirs, |store| store.is_locked)
    }

    fn with<'a>(
        &self,
        dirs: impl IntoIterator<Item = &'a Path>,
        is: fn(&OpenStore) -> bool,
    ) -> Option<Writer> {
        let dirs: Vec<_> = dirs.into_iter().filter_map(place).collect();
        // Other calls of this program wait for the locks of databases, too.
        let program = |process: &str| fs::read_link(self.proc.join(process).join("exe")).ok();
        let own = program("self");
        let others = self
            .pids()
            .into_iter()
            .filter(|pid| own.is_none() || program(&pid.to_string()) != own);
        others.into_iter().find_map(|pid| {
            let stores = self.stores(pid)?;
            let is_there = |store: &OpenStore| {
                store
                    .path
                    .parent()
                    .and_then(place)
                    .is_some_and(|open| dirs.contains(&open))
            };
            let store = stores
                .into_iter()
                .find(|store| is(store) && is_there(store))?;
            Some(Writer {
                pid,
                name: self.name(pid),
                store,
            })
        })
    }

    /// What this user can't see of those who may write to databases, in words.
    pub(crate) fn unseen(&self) -> Option<String> {
        let hidden = self
            .running()
            .into_iter()
            .find(|it| it.stage == Stage::Hidden)
            .and_then(|it| it.pid);
        // The first process is there, unless others are hidden. (Linux proc(5) hidepid)
        let hides = self.proc.join("self").exists() && !self.proc.join("1").exists();
        match hidden {
            Some(pid) => Some(format!(
                "cannot inspect op-conductor process {pid}, because it belongs to another user"
            )),
            None => hides.then(|| "cannot inspect the processes of other users".to_owned()),
        }
    }

    fn pids(&self) -> Vec<u32> {
        let entries = fs::read_dir(&self.proc).into_iter().flatten().flatten();
        let mut pids: Vec<u32> = entries
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
            .collect();
        pids.sort_unstable();
        pids
    }

    fn path(&self, pid: u32, name: &str) -> PathBuf {
        self.proc.join(pid.to_string()).join(name)
    }

    fn text(&self, pid: u32, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path(pid, name)).unwrap_or_default()).into_owned()
    }

    fn name(&self, pid: u32) -> String {
        self.text(pid, "comm").trim_end().to_owned()
    }

    /// The databases that a process has open; none when that can't be seen.
    fn stores(&self, pid: u32) -> Option<Vec<OpenStore>> {
        let entries = match fs::read_dir(self.path(pid, "fd")) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return None,
            entries => entries.into_iter().flatten().flatten(),
        };
        let store = |fd: u32| {
            let target = fs::read_link(self.path(pid, &format!("fd/{fd}")))
                .ok()?
                .into_os_string()
                .into_string()
                .ok()?;
            let path = Path::new(target.strip_suffix(DELETED).unwrap_or(&target));
            [LOG_FILE, STABLE_FILE]
                .iter()
                .find(|name| path.ends_with(name))?;
            let info = self.text(pid, &format!("fdinfo/{fd}"));
            let flags = info
                .lines()
                .find_map(|line| u32::from_str_radix(line.strip_prefix("flags:")?.trim(), 8).ok());
            Some(OpenStore {
                fd,
                path: self.seen_from_here(pid, path),
                is_deleted: target.ends_with(DELETED),
                // O_RDONLY is 0.
                is_written: flags.is_none_or(|flags| flags & 3 != 0),
                is_locked: info.contains("FLOCK"),
            })
        };
        Some(
            entries
                .filter_map(|entry| store(entry.file_name().to_str()?.parse().ok()?))
                .collect(),
        )
    }

    /// A path of a process that has other mounts, as a container has, by way of that process.
    fn seen_from_here(&self, pid: u32, path: &Path) -> PathBuf {
        let mounts = |process: &str| fs::read_link(self.proc.join(process).join("ns/mnt")).ok();
        match (mounts(&pid.to_string()), mounts("self")) {
            (Some(theirs), Some(own)) if theirs != own => self
                .path(pid, "root")
                .join(path.strip_prefix("/").unwrap_or(path)),
            _ => path.to_owned(),
        }
    }
}

/// Identity of a directory, by whatever way it is reached: the nearest one above that is there, and
/// the names that follow.
fn place(path: &Path) -> Option<(u64, u64, PathBuf)> {
    let path = absolute(path).ok()?;
    path.ancestors().find_map(|above| {
        let found = above.metadata().ok()?;
        Some((
            found.dev(),
            found.ino(),
            path.strip_prefix(above).ok()?.to_owned(),
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::symlink;
    use std::process::{Child, Command, Stdio};

    use tempfile::TempDir;

    use super::*;

    /// A made-up /proc.
    pub(super) struct Made(pub(super) TempDir);

    impl Made {
        pub(super) fn new() -> Made {
            Made(tempfile::tempdir().unwrap())
        }

        pub(super) fn processes(&self) -> Processes {
            Processes::at(self.0.path())
        }

        /// A process with open files: the target of each, and its flags.
        pub(super) fn process(&self, pid: u32, words: &[&str], files: &[(&str, &str)]) {
            let dir = self.0.path().join(pid.to_string());
            ["fd", "fdinfo"]
                .iter()
                .for_each(|name| fs::create_dir_all(dir.join(name)).unwrap());
            let name = Path::new(words[0]).file_name().unwrap().to_str().unwrap();
            fs::write(
                dir.join("comm"),
                format!("{}\n", name.chars().take(15).collect::<String>()),
            )
            .unwrap();
            fs::write(
                dir.join("cmdline"),
                words
                    .iter()
                    .map(|word| format!("{word}\0"))
                    .collect::<String>(),
            )
            .unwrap();
            for (fd, (target, flags)) in (3..).zip(files) {
                symlink(target, dir.join(format!("fd/{fd}"))).unwrap();
                fs::write(
                    dir.join(format!("fdinfo/{fd}")),
                    format!("pos:\t0\nflags:\t{flags}\n"),
                )
                .unwrap();
            }
        }
    }

    /// A process that runs until this is dropped.
    struct Running(Child);

    impl Drop for Running {
        fn drop(&mut self) {
            self.0.kill().and_then(|()| self.0.wait()).unwrap();
        }
    }

    fn open_by_another(file: File) -> Running {
        Running(
            Command::new("sleep")
                .arg("1000")
                .stdin(Stdio::from(file))
                .spawn()
                .unwrap(),
        )
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn who_writes_to_a_server_is_found_though_the_files_or_the_directory_are_gone() {
        let state = tempfile::tempdir().unwrap();
        let (server, other) = (state.path().join("n1"), state.path().join("n2"));
        fs::create_dir(&server).unwrap();
        let file = File::create(server.join(STABLE_FILE)).unwrap();
        let _running = open_by_another(file);
        let writer = |dir: &Path| Processes::here().writer([dir]);
        assert!(!writer(&server).unwrap().store.is_deleted);
        fs::remove_file(server.join(STABLE_FILE)).unwrap();
        assert!(writer(&server).unwrap().store.is_deleted && writer(&other).is_none());
        fs::remove_dir(&server).unwrap();
        let found = writer(&server).unwrap();
        assert_eq!(found.to_string(), format!("process {} (sleep)", found.pid));
    }

    #[test]
    fn who_only_reads_stops_nobody() {
        let server = tempfile::tempdir().unwrap();
        fs::write(server.path().join(LOG_FILE), "").unwrap();
        let _agent = open_by_another(File::open(server.path().join(LOG_FILE)).unwrap());
        assert_eq!(Processes::here().writer([server.path()]), None);
    }

    #[test]
    fn what_cannot_be_seen_is_said() {
        let made = Made::new();
        assert_eq!(made.processes().unseen(), None);
        fs::create_dir(made.0.path().join("self")).unwrap();
        assert!(made.processes().unseen().is_some());
        made.process(1, &["init"], &[]);
        assert_eq!(made.processes().unseen(), None);
    }

    #[test]
    fn a_call_of_this_program_that_waits_for_the_lock_is_no_server() {
        let made = Made::new();
        let file = made.0.path().join(LOG_FILE);
        for (pid, program) in [(7, "op-conductor-init"), (8, "bbolt")] {
            made.process(pid, &[program], &[(file.to_str().unwrap(), "0100002")]);
            symlink(program, made.0.path().join(format!("{pid}/exe"))).unwrap();
        }
        fs::create_dir(made.0.path().join("self")).unwrap();
        symlink("op-conductor-init", made.0.path().join("self/exe")).unwrap();
        assert_eq!(
            made.processes()
                .writer([made.0.path()])
                .unwrap()
                .to_string(),
            "process 8 (bbolt)"
        );
    }
}
