//! Reads the process table in /proc: names, arguments, namespaces, sockets and file locks.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The state of a listening socket in /proc/net/tcp.
const TCP_LISTEN: &str = "0A";

/// The processes of a host, as its /proc shows them.
#[derive(Debug, Clone)]
pub(crate) struct Processes {
    proc_root: PathBuf,
}

impl Processes {
    /// Returns the processes of the local host.
    pub(crate) fn local() -> Processes {
        Processes::from_proc_root("/proc")
    }

    /// Returns the processes in a directory that is laid out like /proc.
    pub(crate) fn from_proc_root(proc_root: impl Into<PathBuf>) -> Processes {
        Processes {
            proc_root: proc_root.into(),
        }
    }

    /// Returns the identity of this process's network namespace.
    pub(crate) fn own_netns_id(&self) -> Option<u64> {
        self.own_process().netns_id()
    }

    /// Returns all visible processes, in the order of their ids.
    pub(super) fn pids(&self) -> Vec<u32> {
        let entries = fs::read_dir(&self.proc_root)
            .into_iter()
            .flatten()
            .flatten();
        let mut pids: Vec<u32> = entries
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
            .collect();
        pids.sort_unstable();
        pids
    }

    /// Returns the /proc directory of a process.
    pub(super) fn process(&self, pid: u32) -> ProcessDir {
        ProcessDir(self.proc_root.join(pid.to_string()))
    }

    /// Returns the /proc directory of this process.
    pub(super) fn own_process(&self) -> ProcessDir {
        ProcessDir(self.proc_root.join("self"))
    }

    /// Returns whether /proc hides the processes of other users. Process 1 is visible otherwise.
    /// (Linux proc(5) hidepid)
    pub(super) fn hides_other_users(&self) -> bool {
        self.own_process().0.exists() && !self.process(1).0.exists()
    }

    /// Translates a path as the process `pid` sees it into a path that this process can open.
    ///
    /// The files of a process in another mount namespace, such as a container, are reached through
    /// `/proc/PID/root`.
    pub(super) fn to_local_path(&self, pid: u32, path: &Path) -> PathBuf {
        let process = self.process(pid);
        match (
            process.read_link("ns/mnt"),
            self.own_process().read_link("ns/mnt"),
        ) {
            (Some(namespace), Some(own_namespace)) if namespace != own_namespace => process
                .join("root")
                .join(path.strip_prefix("/").unwrap_or(path)),
            _ => path.to_owned(),
        }
    }

    /// Returns the process that holds the `flock` on the file that `pid` has open as `fd`.
    ///
    /// This needs Linux 5.14 or later, where `fdinfo` includes the inode. The device is not
    /// compared, so a locked file with the same inode on another file system matches too.
    pub(super) fn flock_owner(&self, pid: u32, fd: u32) -> Option<u32> {
        let fdinfo = self.process(pid).read_text(&format!("fdinfo/{fd}"));
        let inode = fdinfo
            .lines()
            .find_map(|line| line.strip_prefix("ino:"))?
            .trim();

        let locks = fs::read_to_string(self.proc_root.join("locks")).ok()?;
        locks.lines().find_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            // The line of a process that only waits for the lock has `->` as its second field.
            match fields[..] {
                [_, "FLOCK", _, _, owner, file, ..] if file.rsplit(':').next() == Some(inode) => {
                    owner.parse().ok()
                }
                _ => None,
            }
        })
    }
}

/// The directory of one process in /proc. The process may exit at any time, so a file that cannot
/// be read counts as empty.
#[derive(Debug, Clone)]
pub(super) struct ProcessDir(PathBuf);

impl ProcessDir {
    /// Returns the path of an entry in this directory.
    pub(super) fn join(&self, entry: &str) -> PathBuf {
        self.0.join(entry)
    }

    /// Returns the content of a file, with invalid UTF-8 replaced.
    pub(super) fn read_text(&self, entry: &str) -> String {
        let bytes = fs::read(self.join(entry)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns the target of a symbolic link.
    pub(super) fn read_link(&self, entry: &str) -> Option<PathBuf> {
        fs::read_link(self.join(entry)).ok()
    }

    /// Returns the command name, which the kernel truncates to 15 bytes.
    pub(super) fn command_name(&self) -> String {
        self.read_text("comm").trim_end().to_owned()
    }

    /// Returns a number that is equal for all processes in one network namespace. It is the inode
    /// of `net/tcp`, which can be read without privileges.
    pub(super) fn netns_id(&self) -> Option<u64> {
        let metadata = fs::metadata(self.join("net/tcp")).ok()?;
        Some(metadata.ino())
    }

    /// Returns whether the process has a TCP socket that listens on `port`.
    pub(super) fn is_listening_on(&self, port: u16) -> bool {
        let descriptors = fs::read_dir(self.join("fd"))
            .into_iter()
            .flatten()
            .flatten();
        let open_files: BTreeSet<PathBuf> = descriptors
            .filter_map(|entry| fs::read_link(entry.path()).ok())
            .collect();

        // These tables list the sockets of the entire network namespace.
        for table in ["net/tcp", "net/tcp6"] {
            for line in self.read_text(table).lines() {
                if let Some(inode) = listening_socket_inode(line, port)
                    && open_files.contains(Path::new(&format!("socket:[{inode}]")))
                {
                    return true;
                }
            }
        }
        false
    }
}

/// Returns the inode in a line of /proc/net/tcp, if the line's socket listens on `port`.
fn listening_socket_inode(line: &str, port: u16) -> Option<&str> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [_, local_address, _, TCP_LISTEN, _, _, _, _, _, inode, ..] = fields[..] else {
        return None;
    };
    let (_, hex_port) = local_address.rsplit_once(':')?;
    (u16::from_str_radix(hex_port, 16) == Ok(port)).then_some(inode)
}
