//! Looks up the address that an op-conductor of this host advertises, for [`LoopbackAddress::find`].

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use super::conductor_flags::ConductorFlags;
use super::conductor_process::ConductorProcess;
use super::discovery::flags_from_own_environment;
use super::own_address::is_own_address;
use super::processes::Processes;
use super::resolver::NameResolver;
use crate::cluster::{HostNetwork, LoopbackAddress};
use crate::raft::Configuration;

/// Timeout for the first query to a name server.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

impl HostNetwork for NameResolver {
    fn resolve(&self, host: &str) -> Vec<IpAddr> {
        self.lookup(host).unwrap_or_default()
    }

    fn is_own_address(&self, ip: IpAddr) -> bool {
        is_own_address(ip)
    }
}

impl ConductorProcess {
    /// Returns the loopback address that this op-conductor would advertise to `members` on other
    /// hosts if it started now.
    pub(crate) fn find_loopback_address(&self, members: &Configuration) -> Option<LoopbackAddress> {
        find_loopback_address(&self.id, &self.flags, &self.root, members)
    }
}

impl Processes {
    /// Returns the loopback address that the server `id` in `storage_dir` would advertise to `members`
    /// on other hosts.
    ///
    /// A systemd service has the complete flags. Without one, the environment of this process is
    /// taken for that of op-conductor, unless it names another server.
    pub(crate) fn find_loopback_address_before_start(
        &self,
        id: &str,
        storage_dir: &Path,
        members: &Configuration,
    ) -> Option<LoopbackAddress> {
        let conductors = self.conductors_using(&[storage_dir]);
        if let Some(conductor) = conductors.iter().find(|conductor| conductor.id == id) {
            return conductor.find_loopback_address(members);
        }
        let flags = flags_from_own_environment();
        if flags.get("raft.server.id").is_some_and(|other| other != id) {
            return None;
        }
        find_loopback_address(id, &flags, Path::new("/"), members)
    }
}

/// Judges the `flags` of an op-conductor whose file system starts at `root`.
fn find_loopback_address(
    id: &str,
    flags: &ConductorFlags,
    root: &Path,
    members: &Configuration,
) -> Option<LoopbackAddress> {
    let advertised = flags.advertised_address()?;
    let members = Vec::from_iter(members.servers.iter().map(AsRef::as_ref));
    let resolver = NameResolver::from_root(root, QUERY_TIMEOUT);
    LoopbackAddress::find(id, &advertised, &members, &resolver)
}
