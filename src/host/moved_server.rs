//! Finds the op-conductor that runs a server on another directory than the expected one.

use std::path::Path;

use super::conductor_process::{ConductorProcess, StartupStage};
use super::processes::Processes;
use crate::raft::LOG_FILE;

impl Processes {
    /// Returns the one of the running `conductors` that has the server `id` and the Raft `address`,
    /// unless any of them uses `server_dir`. This blocks if a volume does not respond.
    pub(crate) fn find_moved_server<'a>(
        &self,
        conductors: &'a [ConductorProcess],
        id: &str,
        address: &str,
        server_dir: &Path,
    ) -> Option<&'a ConductorProcess> {
        let mut with_id = conductors.iter().filter(|conductor| conductor.id == id);
        if with_id
            .clone()
            .any(|conductor| conductor.uses_directory(server_dir))
        {
            return None;
        }
        with_id
            .find(|conductor| self.is_directory_known(conductor) && conductor.advertises(address))
    }

    /// Returns whether the directory of `conductor` is certain. The mounts of another user's process
    /// are hidden, so only its lock shows that a path means the same to both processes.
    fn is_directory_known(&self, conductor: &ConductorProcess) -> bool {
        let (Some(dir), Some(pid)) = (&conductor.dir, conductor.pid) else {
            return false;
        };
        conductor.stage != StartupStage::PermissionDenied
            || self
                .flock_owners_of(&dir.join(LOG_FILE))
                .is_some_and(|owners| owners.contains(&pid))
    }
}
