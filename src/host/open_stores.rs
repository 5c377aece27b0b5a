//! Finds the processes that have a server's Raft databases open.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use super::directory_id::DirectoryId;
use super::processes::Processes;
use crate::raft::{LOG_FILE, STABLE_FILE};

/// The suffix that the kernel appends to the path of an open file that has been deleted.
const DELETED_SUFFIX: &str = " (deleted)";
/// The bits of the `open` flags that hold the access mode.
const O_ACCMODE: u32 = 3;
/// The access mode of a file that is open for reading only.
const O_RDONLY: u32 = 0;

/// A Raft database that a process has open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OpenStore {
    /// The file descriptor in that process.
    pub fd: u32,
    /// The name under which op-conductor opens this database.
    pub name: &'static str,
    /// The path by which this process reaches the file. For a container, it leads through /proc.
    pub path: PathBuf,
    /// Whether the file was deleted or replaced after it was opened.
    pub is_deleted: bool,
    /// Whether the file is open for writing.
    pub is_writable: bool,
    /// Whether the process holds the file's lock.
    pub is_locked: bool,
}

/// A process that has one of a server's databases open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoreUser {
    pub pid: u32,
    /// The command name of the process.
    pub name: String,
    pub store: OpenStore,
}

impl fmt::Display for StoreUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} ({})", self.pid, self.name)
    }
}

impl Processes {
    /// Returns a process that has a database in one of `server_dirs` open for writing, even if the
    /// file or the directory has been deleted. Only root can see the processes of other users.
    pub(crate) fn find_writer<'a>(
        &self,
        server_dirs: impl IntoIterator<Item = &'a Path>,
    ) -> Option<StoreUser> {
        self.store_users(server_dirs)
            .find(|user| user.store.is_writable)
    }

    /// Returns a process that writes to a database which has been deleted from one of `server_dirs`,
    /// moved away, or replaced by another file.
    pub(crate) fn find_writer_of_deleted<'a>(
        &self,
        server_dirs: impl IntoIterator<Item = &'a Path>,
    ) -> Option<StoreUser> {
        self.store_users(server_dirs)
            .find(|user| user.store.is_writable && user.store.is_deleted)
    }

    /// Returns the processes that hold the lock of a database in one of `server_dirs`. op-conductor
    /// waits for that lock when it starts.
    pub(crate) fn lock_holders<'a>(
        &self,
        server_dirs: impl IntoIterator<Item = &'a Path>,
    ) -> Vec<StoreUser> {
        self.store_users(server_dirs)
            .filter(|user| user.store.is_locked)
            .collect()
    }

    /// Returns each open database in `server_dirs` with its process, in the order of the pids.
    fn store_users<'a>(
        &self,
        server_dirs: impl IntoIterator<Item = &'a Path>,
    ) -> impl Iterator<Item = StoreUser> {
        let server_dirs: Vec<DirectoryId> = server_dirs
            .into_iter()
            .filter_map(DirectoryId::from_path)
            .collect();
        let own_executable = self.own_process().read_link("exe");

        let mut users = Vec::new();
        for pid in self.pids() {
            let process = self.process(pid);
            // Another invocation of this program may have a database open while it waits for the
            // lock.
            if own_executable.is_some() && process.read_link("exe") == own_executable {
                continue;
            }
            let mut stores = self.open_stores(pid).unwrap_or_default();
            if !stores.is_empty() {
                // A moved database concerns both its present and its former directory.
                stores.extend(self.moved_stores(pid));
            }
            for store in stores {
                if store.is_in_any(&server_dirs) {
                    users.push(StoreUser {
                        pid,
                        name: process.command_name(),
                        store,
                    });
                }
            }
        }
        users.into_iter()
    }

    /// Returns the databases that a process has open, or `None` if its open files are hidden.
    pub(super) fn open_stores(&self, pid: u32) -> Option<Vec<OpenStore>> {
        let entries = match fs::read_dir(self.process(pid).join("fd")) {
            Ok(entries) => entries,
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return None,
            Err(_) => return Some(Vec::new()),
        };
        let links = entries.flatten().filter_map(|entry| {
            let fd = entry.file_name().to_str()?.parse().ok()?;
            Some((fd, fs::read_link(entry.path())))
        });
        self.stores_from_links(pid, links)
    }

    /// Returns the databases among the targets of a process's descriptors, or `None` if a link is
    /// denied. Without CAP_SYS_PTRACE, root can list the descriptors of another user's process, but
    /// cannot read their links. (proc(5))
    fn stores_from_links(
        &self,
        pid: u32,
        links: impl IntoIterator<Item = (u32, io::Result<PathBuf>)>,
    ) -> Option<Vec<OpenStore>> {
        let mut stores = Vec::new();
        for (fd, link) in links {
            match link {
                Ok(target) => stores.extend(self.inspect_descriptor(pid, fd, &target)),
                Err(error) if error.kind() == ErrorKind::PermissionDenied => return None,
                // The descriptor was closed after it was listed.
                Err(_) => {}
            }
        }
        Some(stores)
    }

    /// Describes a file descriptor of a process, if its `target` is a Raft database.
    fn inspect_descriptor(&self, pid: u32, fd: u32, target: &Path) -> Option<OpenStore> {
        let process = self.process(pid);
        let target = target.to_str()?;
        let path = Path::new(target.strip_suffix(DELETED_SUFFIX).unwrap_or(target));
        let file_name = path.file_name()?.to_str()?;
        let name = [LOG_FILE, STABLE_FILE]
            .into_iter()
            .find(|name| file_name.contains(name.trim_end_matches(".db")))?;

        let fdinfo = process.read_text(&format!("fdinfo/{fd}"));
        let is_locked = fdinfo.contains("FLOCK");
        // Only the lock tells a database that was renamed to raft-log.db.old from a copy in progress.
        if file_name != name && !is_locked {
            return None;
        }
        let open_flags = fdinfo
            .lines()
            .find_map(|line| u32::from_str_radix(line.strip_prefix("flags:")?.trim(), 8).ok());
        Some(OpenStore {
            fd,
            name,
            path: self.to_local_path(pid, path),
            is_deleted: target.ends_with(DELETED_SUFFIX),
            is_writable: open_flags.is_none_or(|flags| flags & O_ACCMODE != O_RDONLY),
            is_locked,
        })
    }
}

impl OpenStore {
    /// Returns whether the database is directly in one of `dirs`.
    pub(super) fn is_in_any(&self, dirs: &[DirectoryId]) -> bool {
        let parent = self.path.parent().and_then(DirectoryId::from_path);
        parent.is_some_and(|parent| dirs.contains(&parent))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::fs::symlink;
    use std::process::{Child, Command, Stdio};

    use super::*;
    use crate::host::fake_proc::{FakeDescriptor, FakeProc};

    /// A child process that keeps a file open. It is killed when dropped.
    struct FileHolder(Child);

    impl FileHolder {
        fn spawn(file: File) -> FileHolder {
            FileHolder(
                Command::new("sleep")
                    .arg("1000")
                    .stdin(Stdio::from(file))
                    .spawn()
                    .unwrap(),
            )
        }
    }

    impl Drop for FileHolder {
        fn drop(&mut self) {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }

    fn find_local_writer(server_dir: &Path) -> Option<StoreUser> {
        Processes::local().find_writer([server_dir])
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn writer_is_found_after_its_file_or_directory_is_deleted() {
        let state = tempfile::tempdir().unwrap();
        let server_dir = state.path().join("n1");
        fs::create_dir(&server_dir).unwrap();
        let _holder = FileHolder::spawn(File::create(server_dir.join(STABLE_FILE)).unwrap());
        assert!(!find_local_writer(&server_dir).unwrap().store.is_deleted);

        fs::remove_file(server_dir.join(STABLE_FILE)).unwrap();
        assert!(find_local_writer(&server_dir).unwrap().store.is_deleted);
        assert_eq!(find_local_writer(&state.path().join("n2")), None);

        fs::remove_dir(&server_dir).unwrap();
        let writer = find_local_writer(&server_dir).unwrap();
        assert_eq!(
            writer.to_string(),
            format!("process {} (sleep)", writer.pid)
        );
    }

    #[test]
    fn denied_link_hides_the_open_files() {
        let proc = FakeProc::new();
        for (error, expected) in [
            (ErrorKind::PermissionDenied, None),
            (ErrorKind::NotFound, Some(Vec::new())),
        ] {
            assert_eq!(
                proc.processes()
                    .stores_from_links(7, [(3, Err(error.into()))]),
                expected
            );
        }
    }

    #[test]
    fn reader_is_not_a_writer() {
        let server_dir = tempfile::tempdir().unwrap();
        let log_path = server_dir.path().join(LOG_FILE);
        fs::write(&log_path, "").unwrap();
        let _holder = FileHolder::spawn(File::open(log_path).unwrap());
        assert_eq!(find_local_writer(server_dir.path()), None);
    }

    #[test]
    fn another_invocation_of_this_program_is_not_a_writer() {
        let proc = FakeProc::new();
        let log_path = proc.path().join(LOG_FILE);
        let log = FakeDescriptor {
            target: log_path.to_str().unwrap(),
            fdinfo: "flags:\t0100002",
        };
        for (pid, program) in [(7, "op-conductor-init"), (8, "bbolt")] {
            proc.add_process(pid, &[program], &[log]);
            symlink(program, proc.path().join(format!("{pid}/exe"))).unwrap();
        }
        fs::create_dir(proc.path().join("self")).unwrap();
        symlink("op-conductor-init", proc.path().join("self/exe")).unwrap();

        let writer = proc.processes().find_writer([proc.path()]).unwrap();
        assert_eq!(writer.to_string(), "process 8 (bbolt)");
    }
}
