//! Checks the host that the servers will start on: op-conductor's user, the volumes and the kernel.

mod file_system;
mod free_space;

use std::collections::BTreeMap;

use super::Report;
use super::checks::permissions::{self, User};
use super::forecast::VolumeFault;
use crate::durable::{IoError, Volume};
use crate::report::{Finding, FindingId, Severity};
use crate::state::{Growth, Node};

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

    /// Returns whether the problem is a volume that is mounted read-only.
    pub(crate) fn is_read_only(&self) -> bool {
        self.volume_fault == Some(VolumeFault::ReadOnly)
    }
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
pub struct VolumeForecast {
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
    pub fn forecast(&self, nodes: &[Node]) -> Vec<VolumeForecast> {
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
    fn find_problems(&self, nodes: &[Node]) -> Vec<HostProblem> {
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
            for finding in self.check_permissions(node) {
                problems.push(HostProblem::new(servers, finding, None));
            }
        }
        problems
    }

    /// Checks that op-conductor's user, or the best guess for that user, can open the files.
    fn check_permissions(&self, node: &Node) -> Vec<Finding> {
        match self.user.clone().or_else(|| permissions::owner_of(node)) {
            Some(user) => permissions::check_as_user(&user, node),
            None => permissions::check_as_parent_owner(node)
                .into_iter()
                .collect(),
        }
    }
}

impl Report {
    /// Adds findings about the problems that the servers would have when they start on `host`.
    pub fn preflight(&mut self, host: &HostEnvironment) {
        // The scan assumed the directories' owners. Permissions are now checked for the real user.
        self.findings
            .retain(|finding| !finding.is(FindingId::FilesNotAccessible));
        self.add_host_problems(host.find_problems(&self.nodes));
    }

    /// Adds the errors that keep op-conductor from starting on the local host.
    ///
    /// A problem for which `applies` is false, as for a copy, becomes a note if it is about a
    /// volume, and is dropped otherwise.
    pub(crate) fn check_start(
        &mut self,
        user: Option<User>,
        applies: impl Fn(&HostProblem) -> bool,
    ) {
        let Ok(host) = HostEnvironment::local(&self.nodes, user) else {
            return;
        };
        let mut kept = Vec::new();
        for mut problem in host.find_problems(&self.nodes) {
            if problem.finding.severity != Severity::Error {
                continue;
            }
            if applies(&problem) {
                // The error replaces the scan's warning about the same file.
                let place = &problem.finding.place;
                self.findings.retain(|finding| {
                    !(finding.is(FindingId::FilesNotAccessible) && finding.place == *place)
                });
                kept.push(problem);
            } else if problem.volume_fault.is_some() {
                problem.finding.id = FindingId::CopyNotWritable.code();
                problem.finding.severity = Severity::Note;
                kept.push(problem);
            }
        }
        self.add_host_problems(kept);
    }

    /// Adds the findings, and updates the forecast for the servers that an error keeps from
    /// starting.
    fn add_host_problems(&mut self, problems: Vec<HostProblem>) {
        for HostProblem {
            servers,
            finding,
            volume_fault,
        } in &problems
        {
            if finding.severity == Severity::Error {
                self.outlook.block_start(servers, finding);
            }
            self.outlook
                .volume_faults
                .extend(finding.kind().zip(*volume_fault));
        }
        self.update_election();
        self.add(problems.into_iter().map(|problem| problem.finding));
    }
}
