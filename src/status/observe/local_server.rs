//! Gathers the facts about one op-conductor on the local host.

use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::network::NetworkView;
use super::raft_log::LogExtent;
use super::state_probe::{ProbeError, ProbeRequest, ProbeResponse};
use super::target::{LocalAccess, RpcTarget};
use super::{NotObserved, StatusTimeouts};
use crate::cluster::is_loopback;
use crate::durable::{Presence, TempDir, presence, temp_dir};
use crate::host::threads::join;
use crate::host::{
    ConductorProcess, FileError, StartupStage, Supervisor, UnitActivity, free_space_with_timeout,
};
use crate::raft::{SNAPSHOTS_DIR, Server};
use crate::rpc::RpcAddress;
use crate::status::observation::{
    BlockRef, ConductorObservation, DeletedDatabase, DeletedDatabases, DeletedState,
    HealthCheckSettings, LocalServer, StateCondition, TransferKind,
};

/// A volume with less free space than this counts as full.
const MIN_FREE_BYTES: u64 = 1 << 20;

/// A local op-conductor, with what has been learned about it.
#[derive(Debug, Clone)]
pub(super) struct LocalConductor {
    pub(super) process: ConductorProcess,
    /// The members according to its response or else its files.
    pub(super) members: Vec<Server>,
    pub(super) facts: LocalServer,
    /// The network as this op-conductor sees it.
    pub(super) network: Arc<NetworkView>,
    /// The addresses of the members as this op-conductor resolves them, without loopback addresses.
    /// They are looked up only if the host has op-conductors in several network namespaces.
    pub(super) member_endpoints: Vec<SocketAddr>,
}

/// Runs `work` in the network namespace of `process`.
pub(super) fn run_in_namespace<T: Send>(
    process: &ConductorProcess,
    work: impl FnOnce() -> T + Send,
) -> Result<T, NotObserved> {
    // A thread stays in the namespace that it enters, and so do the threads that it starts.
    thread::scope(|scope| {
        let thread = thread::Builder::new().spawn_scoped(scope, || {
            if process.enter_netns() {
                Ok(work())
            } else {
                Err(NotObserved::OtherNamespace)
            }
        });
        thread
            .map_err(|_| NotObserved::NoThread)?
            .join()
            .unwrap_or(Err(NotObserved::Panicked))
    })
}

/// Like [`run_in_namespace`], but needs no privileges for this process's own namespace.
pub(crate) fn run_beside<T: Send>(
    process: &ConductorProcess,
    own_netns_id: Option<u64>,
    work: impl FnOnce() -> T + Send,
) -> Result<T, NotObserved> {
    if process.netns_id == own_netns_id {
        Ok(work())
    } else {
        run_in_namespace(process, work)
    }
}

impl LocalConductor {
    /// Inspects the process and its volume, and finds the members of its cluster.
    pub(super) fn inspect(process: &ConductorProcess, timeouts: StatusTimeouts) -> LocalConductor {
        let (free_space, (network, members)) = join(
            || {
                Some(free_space_with_timeout(
                    process.dir.as_ref()?,
                    timeouts.files,
                ))
            },
            || {
                let network = NetworkView::from_root(&process.root, timeouts.request);
                let members = query_members(process, &network, timeouts.request);
                (network, members)
            },
        );
        let mut local = LocalConductor {
            process: process.clone(),
            members,
            facts: process_facts(process),
            network: Arc::new(network),
            member_endpoints: Vec::new(),
        };
        match free_space.unwrap_or_default() {
            Some(Ok(free_bytes)) => local.facts.is_disk_full = free_bytes < MIN_FREE_BYTES,
            Some(Err(FileError::TimedOut | FileError::VolumeFailed)) => {
                local.facts.state = StateCondition::Unresponsive;
            }
            Some(Err(_)) | None => {}
        }
        if local.members.is_empty() {
            local.members = local.read_members(timeouts.files);
        }
        local
    }

    /// Returns the members according to the server's files.
    ///
    /// After a reboot, a long log may not be read in time. An earlier membership then leads to the
    /// other servers, which report the current one. It is not used if it is from before this server
    /// joined, or from before a bootstrapped server was joined by others.
    fn read_members(&mut self, timeout: Duration) -> Vec<Server> {
        let earlier = self.probe(&ProbeRequest::EarlierMembers, timeout).members;
        if let Some(latest) = self.probe_entire_log(&ProbeRequest::Members, timeout)
            && self.facts.state != StateCondition::Unresponsive
        {
            return latest.members;
        }
        let is_member = earlier.iter().any(|member| member.id == self.process.id);
        if is_member && earlier.len() > 1 {
            earlier
        } else {
            Vec::new()
        }
    }

    /// Looks for deleted databases, and verifies the state unless op-conductor is working on it.
    pub(super) fn check_state(&mut self, timeouts: StatusTimeouts) {
        self.facts.deleted_databases = self.find_deleted_databases(timeouts.files);
        let has_deleted_databases = self.facts.deleted_databases.is_some();
        if !has_deleted_databases && (!may_be_listening(&self.process) || self.members.is_empty()) {
            let request = ProbeRequest::Verify {
                user: self.process.user.clone(),
            };
            let response = self
                .probe_entire_log(&request, timeouts.files)
                .unwrap_or_else(|| self.probe(&ProbeRequest::Presence, timeouts.files));
            if let Some(condition) = response.condition {
                self.facts.state = condition;
            }
        }
    }

    /// Notes the initial leader and returns the members, if the files are from before the first
    /// election. Otherwise the result is empty.
    pub(super) fn read_first_election(&mut self, timeout: Duration) -> Vec<Server> {
        let response = self
            .probe_entire_log(&ProbeRequest::FirstElection, timeout)
            .unwrap_or_default();
        self.facts.initial_leader = response.initial_leader;
        response.members
    }

    /// Finds out what restarts the process, which may query systemd.
    pub(super) fn find_supervisor(&mut self) {
        if self.facts.supervisor == Supervisor::Unknown {
            self.facts.supervisor = self.process.supervisor();
        }
    }

    /// Returns the addresses of this op-conductor and its op-node, for an observer in the network
    /// namespace `netns_id`.
    pub(super) fn target(&self, netns_id: Option<u64>) -> RpcTarget {
        RpcTarget {
            listings: Vec::new(),
            local: Some(Arc::new(LocalAccess {
                process: self.process.clone(),
                network: Arc::clone(&self.network),
                is_in_other_namespace: self.process.netns_id != netns_id,
            })),
            conductor: self.process.rpc.clone(),
            op_node: self
                .process
                .flags
                .get("node.rpc")
                .and_then(RpcAddress::from_url),
            url_number: None,
        }
    }

    /// Returns whether the server runs on this host, or has a Raft address of this host. Otherwise
    /// its directory may be a copy.
    pub(super) fn is_hosted_here(&self) -> bool {
        let own_entry = self
            .members
            .iter()
            .find(|member| member.id == self.process.id);
        self.process.pid.is_some()
            || own_entry.is_some_and(|member| self.network.is_local_address(member))
    }

    /// Records that op-conductor has responded. It may have finished its start since its process
    /// was inspected, and the leader may have sent it the state that it lacked.
    pub(super) fn record_response(&mut self, response: &ConductorObservation) {
        if self.facts.state == StateCondition::Missing
            && self.process.pid.is_some()
            && !response.members.is_empty()
        {
            self.facts.state = StateCondition::Unknown;
        }
        if matches!(
            self.facts.stage,
            StartupStage::Starting | StartupStage::NotListening
        ) {
            self.facts.stage = StartupStage::Listening;
        }
    }

    /// Reads the log into the facts, and compares it with `head`.
    pub(super) fn read_log(
        &mut self,
        head: Option<BlockRef>,
        extent: LogExtent,
        timeout: Duration,
    ) {
        // The log of a stopped server lacks the entries that were committed since.
        if self.process.pid.is_none() || self.facts.deleted_databases.is_some() {
            return;
        }
        let request = ProbeRequest::Log {
            head,
            extent,
            saved_dir: self.process.saved_blocks_dir.clone(),
        };
        match extent {
            LogExtent::Tail => {
                let response = self.probe(&request, timeout);
                self.facts.log = response.log;
                self.facts.has_unknown_head = response.has_unknown_head;
            }
            // If reading the entire log fails or times out, the earlier result for its tail is
            // kept.
            LogExtent::Complete => {
                let response = self.probe_entire_log(&request, timeout);
                self.facts.log = response
                    .and_then(|response| response.log)
                    .or(self.facts.log);
            }
        }
        let was_read = self.facts.log.is_some() || self.facts.has_unknown_head;
        if was_read && self.facts.state == StateCondition::Unknown {
            self.facts.state = StateCondition::Present;
        }
    }

    /// Runs a `request` whose work grows with the log. Returns `None` after a timeout, which a
    /// working volume can cause too. The response is empty if the state cannot be read.
    fn probe_entire_log(
        &mut self,
        request: &ProbeRequest,
        timeout: Duration,
    ) -> Option<ProbeResponse> {
        let Some(dir) = self.responsive_dir() else {
            return Some(ProbeResponse::default());
        };
        match request.run_with_timeout(dir, timeout) {
            Ok(response) => return Some(response),
            Err(ProbeError::TimedOut) => return None,
            Err(ProbeError::VolumeFailed) => self.facts.state = StateCondition::Unresponsive,
            Err(ProbeError::Unreadable) => {}
        }
        Some(ProbeResponse::default())
    }

    /// Runs a `request` that reads little, so that a timeout is a fault of the volume too.
    fn probe(&mut self, request: &ProbeRequest, timeout: Duration) -> ProbeResponse {
        let response = self.probe_entire_log(request, timeout);
        if response.is_none() {
            self.facts.state = StateCondition::Unresponsive;
        }
        response.unwrap_or_default()
    }

    /// Returns the state directory, unless its volume has failed or timed out before.
    fn responsive_dir(&self) -> Option<&Path> {
        if self.facts.state == StateCondition::Unresponsive {
            return None;
        }
        self.process.dir.as_deref()
    }

    /// Returns the open databases that were deleted or moved, each with the path where it belongs.
    fn find_deleted_databases(&mut self, timeout: Duration) -> Option<DeletedDatabases> {
        let pid = self.process.pid?;
        if self.process.stores.is_empty() {
            return None;
        }
        let moved_fds = self
            .probe(&ProbeRequest::MovedDatabases { pid }, timeout)
            .moved_fds;
        let dir = self.responsive_dir()?.to_owned();
        let mut files = Vec::new();
        for store in &self.process.stores {
            let path = if store.is_deleted {
                store.path.clone()
            } else if moved_fds.contains(&store.fd) {
                dir.join(store.name)
            } else {
                continue;
            };
            files.push(DeletedDatabase { fd: store.fd, path });
        }
        let first_file = descriptor_path(pid, files.first()?.fd);
        let owner = first_file
            .metadata()
            .ok()
            .map(|metadata| (metadata.uid(), metadata.gid()));
        let state = match self.has_complete_history(pid, &dir, timeout) {
            Ok(true) => DeletedState::CanStart,
            Ok(false) => DeletedState::SnapshotLost,
            // /proc also marks a file as deleted whose NFS handle is stale.
            Err(ProbeError::VolumeFailed) => {
                self.facts.state = StateCondition::Unresponsive;
                return None;
            }
            Err(ProbeError::TimedOut | ProbeError::Unreadable) => DeletedState::Unreadable,
        };
        let is_dir_missing = matches!(presence(&dir), Ok(Presence::Absent));
        Some(DeletedDatabases {
            files,
            missing_dir_owner: if is_dir_missing { owner } else { None },
            state,
        })
    }

    /// Checks the databases that the process has open.
    fn has_complete_history(
        &self,
        pid: u32,
        dir: &Path,
        timeout: Duration,
    ) -> Result<bool, ProbeError> {
        let links = self.link_open_state(pid, dir);
        let links = links.ok_or(ProbeError::Unreadable)?;
        let response = ProbeRequest::History.run_with_timeout(links.path(), timeout)?;
        response.has_complete_history.ok_or(ProbeError::Unreadable)
    }

    /// Returns a temporary directory with links to the open databases and to the snapshots in `dir`.
    fn link_open_state(&self, pid: u32, dir: &Path) -> Option<TempDir> {
        let links = temp_dir("status").ok()?;
        symlink(dir.join(SNAPSHOTS_DIR), links.path().join(SNAPSHOTS_DIR)).ok()?;
        for store in &self.process.stores {
            symlink(
                descriptor_path(pid, store.fd),
                links.path().join(store.name),
            )
            .ok()?;
        }
        Some(links)
    }
}

/// Returns whether an op-conductor of another user is configured through its environment. Its id is
/// then unknown, and its ports are merely the defaults.
pub(super) fn are_settings_hidden(process: &ConductorProcess) -> bool {
    process.stage == StartupStage::PermissionDenied && process.id.is_empty()
}

fn may_be_listening(process: &ConductorProcess) -> bool {
    matches!(
        process.stage,
        StartupStage::Listening | StartupStage::PermissionDenied
    )
}

/// Returns the members that the process reports, or none if it does not respond.
fn query_members(
    process: &ConductorProcess,
    network: &NetworkView,
    timeout: Duration,
) -> Vec<Server> {
    if !may_be_listening(process) || are_settings_hidden(process) {
        return Vec::new();
    }
    network
        .query_conductor(&process.rpc, timeout)
        .map(|response| response.members)
        .unwrap_or_default()
}

fn descriptor_path(pid: u32, fd: u32) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}/fd/{fd}"))
}

/// Returns the facts that need no further I/O.
fn process_facts(process: &ConductorProcess) -> LocalServer {
    LocalServer {
        pid: process.pid,
        freeze: process.freeze,
        dir: process.dir.clone(),
        saved_blocks_dir: process.saved_blocks_dir.clone(),
        is_in_container: process.root != Path::new("/") || process.is_own_namespace_init(),
        starts_paused: process.flags.is_enabled("paused"),
        has_bootstrap_flag: process.flags.is_enabled("raft.bootstrap"),
        supervisor: process
            .service
            .clone()
            .map_or(Supervisor::Unknown, Supervisor::SystemdUnit),
        unit_activity: process
            .unit_state
            .map_or(UnitActivity::Unknown, |state| state.activity),
        is_process_one: process.is_own_namespace_init(),
        is_rpc_private: process.flags.get("rpc.addr").is_some_and(is_loopback),
        health_check: health_check_settings(process),
        transfer_kind: transfer_kind(process),
        ..LocalServer::new(process.stage)
    }
}

fn transfer_kind(process: &ConductorProcess) -> Option<TransferKind> {
    if process.flags.is_enabled("raft.round-robin-leader-transfer") {
        Some(TransferKind::RoundRobin)
    } else if process.stage == StartupStage::PermissionDenied {
        // The flag may be in the environment, which this user cannot read.
        None
    } else {
        Some(TransferKind::FirstVoter)
    }
}

fn health_check_settings(process: &ConductorProcess) -> HealthCheckSettings {
    let flags = &process.flags;
    let safe_interval = flags
        .get("healthcheck.safe-interval")
        .and_then(|value| value.parse().ok());
    HealthCheckSettings {
        interval_seconds: flags
            .get("healthcheck.interval")
            .and_then(|value| value.parse().ok()),
        unsafe_interval_seconds: flags
            .get("healthcheck.unsafe-interval")
            .and_then(|value| value.parse().ok())
            .filter(|seconds| *seconds > 0),
        safe_interval_seconds: if flags.is_enabled("healthcheck.safe-enabled") {
            safe_interval
        } else {
            None
        },
        min_peer_count: flags
            .get("healthcheck.min-peer-count")
            .and_then(|value| value.parse().ok()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::builder::{listening_process, voter};

    #[test]
    fn state_is_missing_only_until_the_server_has_joined() {
        let mut local = LocalConductor {
            process: listening_process("127.0.0.1"),
            members: Vec::new(),
            facts: LocalServer::new(StartupStage::Listening),
            network: Arc::new(NetworkView::from_system(Duration::ZERO)),
            member_endpoints: Vec::new(),
        };
        local.facts.state = StateCondition::Missing;
        let mut response = ConductorObservation::default();
        local.record_response(&response);
        assert_eq!(local.facts.state, StateCondition::Missing);

        response.members.push(voter("n1"));
        local.record_response(&response);
        assert_eq!(local.facts.state, StateCondition::Unknown);
    }
}
