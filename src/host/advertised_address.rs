//! Looks up the Raft addresses that an op-conductor of this host advertises and listens on.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use super::conductor_flags::ConductorFlags;
use super::conductor_process::ConductorProcess;
use super::own_address::is_own_address;
use super::processes::Processes;
use super::resolver::NameResolver;
use crate::cluster::{
    HostNetwork, LOOPBACK_ADDRESS_HINT, LOOPBACK_LISTENER_HINT, LoopbackAddress, LoopbackListener,
    resolve_to_same_endpoint,
};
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

/// A loopback address that an op-conductor would use for Raft if it started now.
///
/// It is displayed as the rest of a clause whose subject is the server.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LoopbackFault {
    Advertised(LoopbackAddress),
    Listener(LoopbackListener),
}

impl LoopbackFault {
    pub(crate) fn hint(self) -> &'static str {
        match self {
            LoopbackFault::Advertised(_) => LOOPBACK_ADDRESS_HINT,
            LoopbackFault::Listener(_) => LOOPBACK_LISTENER_HINT,
        }
    }
}

impl fmt::Display for LoopbackFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LoopbackFault::Advertised(address) => address.fmt(f),
            LoopbackFault::Listener(listener) => listener.fmt(f),
        }
    }
}

impl ConductorProcess {
    /// Returns the loopback address that this op-conductor would use with `members` on other hosts
    /// if it started now.
    pub(crate) fn find_loopback_fault(&self, members: &Configuration) -> Option<LoopbackFault> {
        find_loopback_fault(&self.id, &self.flags, &self.root, members)
    }

    /// Returns whether this op-conductor advertises the Raft address `address`, or another name for it.
    pub(super) fn advertises(&self, address: &str) -> bool {
        // op-conductor listens on loopback by default. (op-conductor/flags/flags.go)
        let port = self.flags.get("consensus.port").unwrap_or_default();
        let advertised = self
            .flags
            .advertised_address()
            .unwrap_or_else(|| format!("127.0.0.1:{port}"));
        let resolver = NameResolver::from_root(&self.root, QUERY_TIMEOUT);
        resolve_to_same_endpoint(&advertised, address, &resolver)
    }
}

impl Processes {
    /// Returns the loopback address that the server `id` in `storage_dir` would use with `members`
    /// on other hosts.
    pub(crate) fn find_loopback_fault_before_start(
        &self,
        id: &str,
        storage_dir: &Path,
        members: &Configuration,
    ) -> Option<LoopbackFault> {
        let (flags, root) = self.settings_before_start(id, storage_dir)?;
        find_loopback_fault(id, &flags, &root, members)
    }
}

/// Checks the `flags` of an op-conductor whose file system starts at `root`.
fn find_loopback_fault(
    id: &str,
    flags: &ConductorFlags,
    root: &Path,
    members: &Configuration,
) -> Option<LoopbackFault> {
    let members = Vec::from_iter(members.servers.iter().map(AsRef::as_ref));
    let resolver = NameResolver::from_root(root, QUERY_TIMEOUT);
    if let Some(advertised) = flags.advertised_address()
        && let Some(address) = LoopbackAddress::find(id, &advertised, &members, &resolver)
    {
        return Some(LoopbackFault::Advertised(address));
    }
    let host = flags.get("consensus.addr")?;
    LoopbackListener::find(id, host, &members, &resolver).map(LoopbackFault::Listener)
}
