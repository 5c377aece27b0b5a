//! Reads the process table in /proc: names, arguments, namespaces, sockets and file locks.

use std::collections::BTreeSet;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{env, fs};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

/// The target of `/proc/PID/ns/pid` outside any container. (Linux proc_ns.h PROC_PID_INIT_INO)
const INITIAL_PID_NAMESPACE: &str = "pid:[4026531836]";
/// The state of a listening socket in /proc/net/tcp.
const TCP_LISTEN: &str = "0A";
/// The environment variable that tests/common/program.rs sets. It is not meant for users.
const HIDE_CONDUCTORS_VAR: &str = "__OP_CONDUCTOR_INIT_TEST_HIDE_CONDUCTORS";

/// The reason why a process is not scheduled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Freeze {
    /// A signal such as SIGSTOP has stopped the process. SIGCONT resumes it.
    Signal,
    /// The cgroup of the process is frozen, as after `docker pause` or `systemctl freeze`.
    Cgroup,
}

/// The processes of a host, as its /proc shows them.
#[derive(Debug, Clone)]
pub(crate) struct Processes {
    proc_root: PathBuf,
    cgroup_root: PathBuf,
    /// Whether the search for running op-conductors finds none.
    pub(super) hides_conductors: bool,
}

impl Processes {
    /// Returns the processes of the local host.
    pub(crate) fn local() -> Processes {
        Processes {
            proc_root: PathBuf::from("/proc"),
            cgroup_root: PathBuf::from("/sys/fs/cgroup"),
            hides_conductors: false,
        }
    }

    /// Returns the processes among which a command looks for the op-conductors to report on.
    ///
    /// The project's tests hide the op-conductors of their host from this search. A safety check
    /// must use [`Processes::local`], which no environment variable affects.
    pub(crate) fn for_discovery() -> Processes {
        Processes {
            hides_conductors: env::var_os(HIDE_CONDUCTORS_VAR).is_some(),
            ..Processes::local()
        }
    }

    /// Returns the processes in a directory that is laid out like /proc. Its subdirectory `cgroup`
    /// represents /sys/fs/cgroup.
    #[cfg(test)]
    pub(crate) fn from_proc_root(proc_root: impl Into<PathBuf>) -> Processes {
        let proc_root = proc_root.into();
        Processes {
            cgroup_root: proc_root.join("cgroup"),
            proc_root,
            hides_conductors: false,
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
        self.own_process().0.exists() && !self.process(1).is_readable()
    }

    /// Returns whether /proc hides a process that is known to exist.
    pub(super) fn is_hidden(&self, pid: u32) -> bool {
        self.hides_other_users() && !self.process(pid).is_readable()
    }

    /// Returns the reason why a process is frozen, if it is.
    pub(super) fn freeze(&self, pid: u32) -> Option<Freeze> {
        let process = self.process(pid);
        if field(&process.read_text("status"), "State").is_some_and(|state| state.starts_with('T'))
        {
            return Some(Freeze::Signal);
        }
        let is_frozen = process
            .read_text("cgroup")
            .lines()
            .any(|line| self.is_cgroup_frozen(line));
        is_frozen.then_some(Freeze::Cgroup)
    }

    /// Returns whether the cgroup in a line of `/proc/PID/cgroup` is frozen. (cgroups(7))
    fn is_cgroup_frozen(&self, line: &str) -> bool {
        let (file, frozen_line) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", cgroup] => (format!(".{cgroup}/cgroup.events"), "frozen 1"),
            [_, "freezer", cgroup] => (format!("freezer{cgroup}/freezer.state"), "FROZEN"),
            _ => return false,
        };
        fs::read_to_string(self.cgroup_root.join(file))
            .is_ok_and(|content| content.lines().any(|line| line == frozen_line))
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
    /// This needs Linux 5.14 or later, where `fdinfo` includes the inode.
    pub(super) fn flock_owner(&self, pid: u32, fd: u32) -> Option<u32> {
        self.flock_owners(&self.process(pid), fd)?.first().copied()
    }

    /// Returns the processes that hold a `flock` on the file at `path`, or `None` if the lock table
    /// cannot tell. The table omits the processes outside this PID namespace.
    pub(super) fn flock_owners_of(&self, path: &Path) -> Option<Vec<u32>> {
        // Without NONBLOCK, opening a named pipe would block.
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = match rustix::fs::open(path, flags, Mode::empty()) {
            Err(Errno::NOENT) => return Some(Vec::new()),
            result => result.ok()?,
        };
        self.flock_owners(&self.own_process(), file.as_raw_fd().try_into().ok()?)
    }

    /// Returns the processes that /proc/locks lists for the file that `process` has open as `fd`.
    fn flock_owners(&self, process: &ProcessDir, fd: u32) -> Option<Vec<u32>> {
        let file_id = process.lock_table_id(fd)?;
        let locks = fs::read_to_string(self.proc_root.join("locks")).ok()?;
        let owners = locks.lines().filter_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            // The line of a process that only waits for the lock has `->` as its second field.
            match fields[..] {
                [_, "FLOCK", _, _, owner, file, ..] if file == file_id => owner.parse().ok(),
                _ => None,
            }
        });
        Some(owners.collect())
    }

    /// Returns whether this process is in the PID namespace that contains all processes.
    pub(super) fn is_in_initial_pid_namespace(&self) -> bool {
        self.own_process()
            .read_link("ns/pid")
            .is_some_and(|namespace| namespace == Path::new(INITIAL_PID_NAMESPACE))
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

    /// Returns whether the files of the process can be read. With `hidepid=1`, the directory exists
    /// but cannot be entered.
    fn is_readable(&self) -> bool {
        fs::File::open(self.join("comm")).is_ok()
    }

    /// Returns whether the process is process 1 of its own PID namespace.
    pub(super) fn is_namespace_init(&self) -> bool {
        let status = self.read_text("status");
        field(&status, "NSpid").and_then(|pids| pids.split_whitespace().last()) == Some("1")
    }

    /// Returns the `MAJOR:MINOR:INODE` by which /proc/locks identifies the file that is open as
    /// `fd`.
    ///
    /// The device is taken from the mount table, because `stat` can block on a failed disk, and
    /// reports another device on btrfs.
    fn lock_table_id(&self, fd: u32) -> Option<String> {
        let fdinfo = self.read_text(&format!("fdinfo/{fd}"));
        let inode = field(&fdinfo, "ino")?;
        let mount = self.mount_entry(fd)?;
        let (major, minor) = mount.split(' ').nth(2)?.split_once(':')?;
        let major: u32 = major.parse().ok()?;
        let minor: u32 = minor.parse().ok()?;
        Some(format!("{major:02x}:{minor:02x}:{inode}"))
    }

    /// Returns the line of `mountinfo` for the mount of the file that is open as `fd`.
    pub(super) fn mount_entry(&self, fd: u32) -> Option<String> {
        let fdinfo = self.read_text(&format!("fdinfo/{fd}"));
        let mount_id = field(&fdinfo, "mnt_id")?;
        self.read_text("mountinfo")
            .lines()
            .find(|line| line.split(' ').next() == Some(mount_id))
            .map(str::to_owned)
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

/// Returns the value in the line `NAME: VALUE` of a file in /proc.
fn field<'a>(content: &'a str, name: &str) -> Option<&'a str> {
    content
        .lines()
        .find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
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
