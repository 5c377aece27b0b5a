//! Checks the host that the servers will start on: op-conductor's user, the volumes and the kernel.

mod file_system;
mod free_space;

use std::collections::BTreeMap;

use super::checks::permissions::{self, User};
use super::forecast::VolumeFault;
use crate::durable::{IoError, Volume};
use crate::host::{ConductorProcess, DatabaseLock};
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, Severity};
use crate::state::{Growth, Node, members_of};

/// The state of each server's database locks, by server id.
pub(crate) type DatabaseLocks = BTreeMap<String, DatabaseLock>;

/// A problem of the host that affects the start of some servers.
pub(crate) struct HostProblem {
    /// Ids of the affected servers.
    servers: Vec<String>,
    finding: Finding,
    /// Set if the finding is about a volume that cannot be written to, now or soon.
    volume_fault: Option<VolumeFault>,
}

impl HostProblem {
    /// Returns a problem that affects `servers`. If that is one server, the finding names it.
    fn new(
        servers: &[String],
        mut finding: Finding,
        volume_fault: Option<VolumeFault>,
    ) -> HostProblem {
        if let [only] = servers {
            finding = finding.in_node(only);
        }
        HostProblem {
            servers: servers.to_vec(),
            finding,
            volume_fault,
        }
    }

    /// Returns whether the problem keeps op-conductor from starting.
    fn is_obstacle(&self) -> bool {
        self.finding.severity == Severity::Error && !is_hazard(&self.finding)
    }

    /// Returns whether the problem is a volume that is mounted read-only.
    pub(crate) fn is_read_only(&self) -> bool {
        self.volume_fault == Some(VolumeFault::ReadOnly)
    }
}

/// Returns whether `finding` is an error of the host with which op-conductor starts and works, but
/// can lose blocks.
pub(crate) fn is_hazard(finding: &Finding) -> bool {
    finding.severity == Severity::Error
        && (finding.is(FindingId::UnsuitableFileSystem)
            || finding.is(FindingId::LoopbackRaftAddress))
}

/// The facts about the host that the servers will start on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostEnvironment {
    /// The kernel release, as `uname -r` prints it.
    pub kernel: String,
    /// The user that op-conductor will run as. If `None`, each directory's owner is assumed.
    pub user: Option<User>,
    /// The volume of each server's directory, by server id.
    pub volumes: BTreeMap<String, Volume>,
}

/// The expected growth of the Raft logs on one volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VolumeForecast {
    /// The volume and its free space.
    pub volume: Volume,
    /// Ids of the servers that write to the volume.
    pub nodes: Vec<String>,
    /// The combined growth of their logs, or `None` if it cannot be estimated.
    pub growth: Option<Growth>,
}

impl VolumeForecast {
    fn add_server(&mut self, node: &Node) {
        self.nodes.push(node.id.clone());
        self.growth = match (self.growth, node.growth()) {
            (Some(total), Some(own)) => Some(total.saturating_add(own)),
            (total, own) => total.or(own),
        };
    }
}

impl HostEnvironment {
    /// Inspects the local host and the volumes that `nodes` are on.
    ///
    /// # Errors
    /// Fails if the volume of a directory cannot be inspected.
    pub fn local(nodes: &[Node], user: Option<User>) -> Result<HostEnvironment, IoError> {
        let kernel = rustix::system::uname()
            .release()
            .to_string_lossy()
            .into_owned();
        let mut volumes = BTreeMap::new();
        for node in nodes {
            volumes.insert(node.id.clone(), Volume::from_path(&node.path)?);
        }
        Ok(HostEnvironment {
            kernel,
            user,
            volumes,
        })
    }

    /// Groups `nodes` by volume, and returns the expected growth on each volume.
    pub(crate) fn forecast(&self, nodes: &[Node]) -> Vec<VolumeForecast> {
        let mut forecasts: Vec<VolumeForecast> = Vec::new();
        for node in nodes {
            let Some(volume) = self.volumes.get(&node.id) else {
                continue;
            };
            match forecasts
                .iter_mut()
                .find(|forecast| forecast.volume.device == volume.device)
            {
                Some(forecast) => forecast.add_server(node),
                None => forecasts.push(VolumeForecast {
                    volume: volume.clone(),
                    nodes: vec![node.id.clone()],
                    growth: node.growth(),
                }),
            }
        }
        forecasts
    }

    /// Returns the problems that `nodes` would have on this host.
    fn find_problems(&self, nodes: &[Node], locks: &DatabaseLocks) -> Vec<HostProblem> {
        let mut problems = Vec::new();
        for forecast in self.forecast(nodes) {
            let VolumeForecast {
                volume,
                nodes: servers,
                ..
            } = &forecast;
            if let Some(finding) = free_space::check_volume(&forecast) {
                problems.push(HostProblem::new(
                    servers,
                    finding,
                    Some(free_space::fault_kind(volume)),
                ));
            }
            if let Some(finding) = file_system::check_type(volume) {
                problems.push(HostProblem::new(servers, finding, None));
            }
            if let Some(finding) = file_system::check_fast_commit(volume, &self.kernel) {
                problems.push(HostProblem::new(servers, finding, None));
            }
        }
        for node in nodes {
            let servers = std::slice::from_ref(&node.id);
            for (finding, fault) in free_space::check_server_directory(node) {
                problems.push(HostProblem::new(servers, finding, Some(fault)));
            }
            let lock = locks.get(&node.id);
            for finding in self.check_permissions(node, lock) {
                problems.push(HostProblem::new(servers, finding, None));
            }
            if let Some(finding) = lock.and_then(|lock| check_lock(&node.id, lock)) {
                problems.push(HostProblem::new(&[], finding, None));
            }
        }
        problems
    }

    /// Checks that op-conductor's user, or the best guess for that user, can open the files.
    fn check_permissions(&self, node: &Node, lock: Option<&DatabaseLock>) -> Vec<Finding> {
        // An op-conductor in a container does not pass through the parent directories on the host.
        let conductor_path = match lock {
            Some(DatabaseLock::HeldByServer {
                container_dir: Some(dir),
                ..
            }) => dir.clone(),
            _ => node.path.canonicalize().unwrap_or_default(),
        };
        match self.user.clone().or_else(|| permissions::owner_of(node)) {
            Some(user) => permissions::check_as_user(&user, node, &conductor_path),
            None => permissions::check_as_parent_owner(node)
                .into_iter()
                .collect(),
        }
    }
}

/// The problems that the servers would have when they start on a host.
pub(crate) struct HostCheck {
    problems: Vec<HostProblem>,
    /// Whether `problems` has all findings, and not only the obstacles to a start.
    is_complete: bool,
}

impl HostCheck {
    /// Finds all problems that `nodes` would have on `host`.
    pub(crate) fn preflight(
        host: &HostEnvironment,
        nodes: &[Node],
        locks: &DatabaseLocks,
    ) -> HostCheck {
        HostCheck {
            problems: host.find_problems(nodes, locks),
            is_complete: true,
        }
    }

    /// Adds the problems in the flags of those `conductors` that run one of the `nodes`.
    pub(crate) fn with_flags(
        mut self,
        nodes: &[Node],
        conductors: &[ConductorProcess],
    ) -> HostCheck {
        let members = members_of(nodes);
        for node in nodes {
            let conductor = conductors
                .iter()
                .find(|conductor| conductor.uses_directory(&node.path));
            let Some(conductor) = conductor else {
                continue;
            };
            for finding in check_flags(conductor, &members) {
                let servers = std::slice::from_ref(&node.id);
                self.problems.push(HostProblem::new(servers, finding, None));
            }
        }
        self
    }

    /// Finds the errors that keep op-conductor from starting on the local host. Returns `None` if
    /// the volumes cannot be inspected.
    ///
    /// A problem for which `applies` is false, as for a copy, becomes a note if it is about a
    /// volume, and is dropped otherwise.
    pub(crate) fn local_errors(
        nodes: &[Node],
        user: Option<User>,
        applies: impl Fn(&HostProblem) -> bool,
    ) -> Option<HostCheck> {
        let host = HostEnvironment::local(nodes, user).ok()?;
        let mut problems = Vec::new();
        for mut problem in host.find_problems(nodes, &DatabaseLocks::new()) {
            if !problem.is_obstacle() {
                continue;
            }
            if applies(&problem) {
                problems.push(problem);
            } else if problem.volume_fault.is_some() {
                problem.finding.id = FindingId::CopyNotWritable.code();
                problem.finding.severity = Severity::Note;
                problems.push(problem);
            }
        }
        Some(HostCheck {
            problems,
            is_complete: false,
        })
    }

    /// Returns whether this check replaces a finding of the scan.
    ///
    /// The scan checks permissions for the owner of each directory, which is only a guess at the
    /// user that op-conductor runs as.
    pub(super) fn replaces(&self, finding: &Finding) -> bool {
        let has_error_at_same_place = self
            .obstacles()
            .any(|(_, error)| error.place == finding.place);
        finding.is(FindingId::FilesNotAccessible) && (self.is_complete || has_error_at_same_place)
    }

    /// Returns each error that keeps servers from starting, with the ids of those servers.
    pub(super) fn obstacles(&self) -> impl Iterator<Item = (&[String], &Finding)> {
        self.problems
            .iter()
            .filter(|problem| problem.is_obstacle())
            .map(|problem| (problem.servers.as_slice(), &problem.finding))
    }

    /// Returns why volumes cannot be written to, each with the id of the finding that reports it.
    pub(super) fn volume_faults(&self) -> impl Iterator<Item = (FindingId, VolumeFault)> {
        self.problems
            .iter()
            .filter_map(|problem| problem.finding.kind().zip(problem.volume_fault))
    }

    pub(super) fn into_findings(self) -> impl Iterator<Item = Finding> {
        self.problems.into_iter().map(|problem| problem.finding)
    }
}

/// Reports the flags with which `conductor` endangers the cluster of `members`.
fn check_flags(conductor: &ConductorProcess, members: &Configuration) -> Vec<Finding> {
    let mut findings = Vec::new();
    if conductor.flags.is_enabled("raft.bootstrap") {
        let message = "op-conductor has --raft.bootstrap, so it can form a second cluster if it \
                       loses its disk";
        let hint = "remove that flag or OP_CONDUCTOR_RAFT_BOOTSTRAP before the next start";
        findings.push(Finding::warning(FindingId::BootstrapFlagSet, message).hint(hint));
    }
    if let Some(fault) = conductor.find_loopback_fault(members) {
        let message = format!("op-conductor {fault}");
        let hint = format!(
            "{}. If the server is running, then run `member drain` for it, and restart its \
             op-conductor",
            fault.hint()
        );
        findings.push(Finding::error(FindingId::LoopbackRaftAddress, message).hint(hint));
    }
    findings
}

/// Reports who holds the database locks of the server `id`, unless they are known to be free.
fn check_lock(id: &str, lock: &DatabaseLock) -> Option<Finding> {
    let finding = match lock {
        DatabaseLock::Free => return None,
        DatabaseLock::HeldByServer { pid, .. } => Finding::note(
            FindingId::DatabasesInUse,
            format!(
                "{id} is running, and its op-conductor (process {pid}) has locked the databases"
            ),
        ),
        DatabaseLock::HeldByOther { pid, name } => Finding::warning(
            FindingId::DatabasesInUse,
            format!(
                "process {pid} ({name}) has locked the databases of {id}, so an op-conductor that \
                 starts waits for them without logging anything"
            ),
        )
        .hint("if that process should not be running, stop it"),
        DatabaseLock::Unknown => Finding::note(
            FindingId::LocksNotChecked,
            format!(
                "the database locks of {id} were not checked, because some processes are hidden"
            ),
        )
        .hint("run the command as root on the host, outside any container"),
    };
    Some(finding)
}
