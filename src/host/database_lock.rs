//! Determines who holds the locks of a server's databases, without taking a lock.

use std::path::{Path, PathBuf};

use super::conductor_process::{ConductorProcess, StartupStage};
use super::directory_id::DirectoryId;
use super::open_stores::StoreUser;
use super::processes::Processes;
use crate::raft::{LOG_FILE, STABLE_FILE};

/// The state of the locks on the databases of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DatabaseLock {
    /// No process holds a lock.
    Free,
    /// The server's own op-conductor holds the locks, and no other op-conductor waits for them.
    HeldByServer {
        pid: u32,
        /// The path through op-conductor's own mounts to the server's directory, if op-conductor
        /// runs in a container or a sandbox.
        container_dir: Option<PathBuf>,
    },
    /// The process holds a lock that keeps the server's op-conductor from starting.
    HeldByOther { pid: u32, name: String },
    /// A process that cannot be seen or identified may hold a lock.
    Unknown,
}

impl Processes {
    /// Returns the state of the locks in `server_dir`, which is the directory of the server `id`.
    /// `lock_holders` is the result of [`Processes::lock_holders`] for this and any other servers.
    pub(crate) fn database_lock(
        &self,
        id: &str,
        server_dir: &Path,
        lock_holders: &[StoreUser],
    ) -> DatabaseLock {
        let dir_id = DirectoryId::from_path(server_dir);
        // The lock table also names the processes of other users, whose open files are hidden. It
        // comes second, because it does not name a process that has inherited a lock.
        let mut holders: Vec<u32> = lock_holders
            .iter()
            .filter(|holder| holder.store.is_in_any(dir_id.as_slice()))
            .map(|holder| holder.pid)
            .collect();
        let mut is_table_complete = self.is_in_initial_pid_namespace();
        for name in [LOG_FILE, STABLE_FILE] {
            match self.flock_owners_of(&server_dir.join(name)) {
                Some(owners) => holders.extend(owners),
                None => is_table_complete = false,
            }
        }

        let mut lock = if is_table_complete {
            DatabaseLock::Free
        } else {
            DatabaseLock::Unknown
        };
        for pid in holders {
            lock = self.classify_holder(pid, id, server_dir);
            if matches!(lock, DatabaseLock::HeldByOther { .. }) {
                break;
            }
        }
        lock
    }

    /// Returns what it means for the server `id` that the process `pid` holds one of its locks.
    fn classify_holder(&self, pid: u32, id: &str, server_dir: &Path) -> DatabaseLock {
        // A process has no name if /proc hides it, or if it has exited.
        let name = self.process(pid).command_name();
        if name.is_empty() {
            return DatabaseLock::Unknown;
        }
        match self.inspect_conductor(pid) {
            Some(conductor) if conductor.id == id && !self.has_waiting_conductor(server_dir) => {
                DatabaseLock::HeldByServer {
                    pid,
                    container_dir: container_dir(conductor),
                }
            }
            // The server id may be in the environment, which is hidden from other users.
            Some(conductor)
                if conductor.id.is_empty() && conductor.stage == StartupStage::PermissionDenied =>
            {
                DatabaseLock::Unknown
            }
            _ => DatabaseLock::HeldByOther { pid, name },
        }
    }

    /// Returns whether an op-conductor is waiting for a lock in `server_dir`.
    fn has_waiting_conductor(&self, server_dir: &Path) -> bool {
        self.running_conductors().iter().any(|conductor| {
            matches!(conductor.stage, StartupStage::WaitingForLock(_))
                && conductor.uses_directory(server_dir)
        })
    }
}

/// Returns the directory of `conductor`, if that process has mounts of its own.
fn container_dir(conductor: ConductorProcess) -> Option<PathBuf> {
    if conductor.root == Path::new("/") {
        return None;
    }
    conductor.dir
}
