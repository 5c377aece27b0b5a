//! Lists the op-conductors of this host, and the reasons why that list may be incomplete.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fmt};

use super::conductor_flags::{ConductorFlags, ENV_PREFIX};
use super::conductor_process::{ConductorProcess, StartupStage};
use super::file_probe::is_same_directory;
use super::processes::Processes;
use super::systemd::{ConductorService, ServiceError, conductor_services};
use crate::text::one_line;

/// Timeout for comparing two state directories.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of a search for the op-conductors of this host.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    /// The running op-conductors, followed by those that a systemd service or the environment of
    /// this process would start on another state directory.
    pub conductors: Vec<ConductorProcess>,
    /// The parts of the host that could not be inspected. If there are any, an empty `conductors`
    /// does not prove that the host has no op-conductor.
    pub gaps: Vec<VisibilityGap>,
}

/// A part of this host that cannot be inspected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum VisibilityGap {
    /// The open files of the op-conductor with this process id are hidden.
    HiddenProcess(u32),
    /// /proc hides the processes of other users.
    HiddenUsers,
    /// `systemctl` timed out, so the services are unknown.
    SystemdTimedOut,
    /// An environment file of the service with this name cannot be read.
    UnreadableService(String),
}

impl VisibilityGap {
    /// Returns whether the gap hides systemd services, as opposed to processes.
    pub(crate) fn concerns_services(&self) -> bool {
        matches!(
            self,
            VisibilityGap::SystemdTimedOut | VisibilityGap::UnreadableService(_)
        )
    }
}

impl fmt::Display for VisibilityGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            VisibilityGap::HiddenProcess(pid) => write!(
                f,
                "cannot inspect op-conductor process {pid}, because it belongs to another user \
                 (this requires root with CAP_SYS_PTRACE)"
            ),
            VisibilityGap::HiddenUsers => {
                f.write_str("cannot inspect the processes of other users")
            }
            VisibilityGap::SystemdTimedOut => {
                f.write_str("cannot list the systemd services, because systemctl timed out")
            }
            VisibilityGap::UnreadableService(name) => {
                write!(
                    f,
                    "cannot read an environment file of the service {}",
                    one_line(name)
                )
            }
        }
    }
}

impl Processes {
    /// Searches the processes, the systemd services and the environment for op-conductors.
    pub(crate) fn discover(&self) -> Discovery {
        self.discover_with(conductor_services(), flags_from_own_environment())
    }

    /// Searches only the processes, so that a test does not depend on the services of its host.
    #[cfg(test)]
    pub(crate) fn discover_running(&self) -> Discovery {
        self.discover_with(Vec::new(), ConductorFlags::parse([], []))
    }

    /// Returns the op-conductors that [`Processes::discover`] finds, for callers that draw no
    /// conclusion from the absence of one.
    pub(crate) fn conductors(&self) -> Vec<ConductorProcess> {
        self.discover().conductors
    }

    /// Returns the op-conductors in this network namespace that use one of `dirs`, running or not.
    pub(crate) fn conductors_using(&self, dirs: &[&Path]) -> Vec<ConductorProcess> {
        let mut conductors = self.conductors();
        conductors.retain(|conductor| {
            conductor.netns_id == self.own_netns_id()
                && dirs.iter().any(|dir| conductor.uses_directory(dir))
        });
        conductors
    }

    /// Returns the flags with which the server `id` in `storage_dir` would start, and the root of its
    /// file system.
    ///
    /// A systemd service has the complete flags. Without one, the environment of this process is
    /// taken for that of op-conductor, unless it names another server.
    pub(crate) fn settings_before_start(
        &self,
        id: &str,
        storage_dir: &Path,
    ) -> Option<(ConductorFlags, PathBuf)> {
        let mut conductors = self.conductors_using(&[storage_dir]).into_iter();
        if let Some(conductor) = conductors.find(|conductor| conductor.id == id) {
            return Some((conductor.flags, conductor.root));
        }
        let flags = flags_from_own_environment();
        if flags.get("raft.server.id").is_some_and(|other| other != id) {
            return None;
        }
        Some((flags, "/".into()))
    }

    /// Returns a warning if this user cannot inspect all processes that may write to a database.
    pub(crate) fn visibility_warning(&self) -> Option<String> {
        let gaps = self.process_gaps(&self.running_conductors());
        gaps.first().map(VisibilityGap::to_string)
    }

    fn discover_with(
        &self,
        services: Vec<Result<ConductorService, ServiceError>>,
        own_flags: ConductorFlags,
    ) -> Discovery {
        let mut conductors = self.running_conductors();
        let mut service_gaps = Vec::new();
        for service in services {
            match service {
                Ok(service) => self.add_service(&mut conductors, service),
                Err(ServiceError::TimedOut) => service_gaps.push(VisibilityGap::SystemdTimedOut),
                Err(ServiceError::Unreadable { name }) => {
                    service_gaps.push(VisibilityGap::UnreadableService(name));
                }
            }
        }
        add_if_new(
            &mut conductors,
            self.stopped_conductor(own_flags, Some("/".into())),
        );

        let mut gaps = self.process_gaps(&conductors);
        gaps.extend(service_gaps);
        Discovery { conductors, gaps }
    }

    /// Adds the op-conductor of a service, unless it is among the running ones.
    fn add_service(&self, conductors: &mut Vec<ConductorProcess>, service: ConductorService) {
        let main_pid = service.state.main_pid;
        let mut configured = self.stopped_conductor(service.flags, service.working_dir);

        if let Some(running) = conductors
            .iter_mut()
            .find(|known| known.pid.is_some() && known.pid == main_pid)
        {
            // The environment of a hidden process is unreadable, but its unit has the same
            // settings.
            if running.stage == StartupStage::PermissionDenied {
                running.adopt_settings(configured);
            }
            return;
        }

        if main_pid.is_some_and(|pid| self.is_hidden(pid)) {
            configured.pid = main_pid;
            configured.stage = StartupStage::PermissionDenied;
        } else {
            configured.service = Some(service.name);
            configured.user = service.user;
            configured.unit_state = Some(service.state);
        }
        add_if_new(conductors, configured);
    }

    /// Returns the gaps that concern processes.
    fn process_gaps(&self, conductors: &[ConductorProcess]) -> Vec<VisibilityGap> {
        let mut gaps: Vec<VisibilityGap> = conductors
            .iter()
            .filter(|conductor| conductor.stage == StartupStage::PermissionDenied)
            .filter_map(|conductor| conductor.pid.map(VisibilityGap::HiddenProcess))
            .collect();
        if self.hides_other_users() {
            gaps.push(VisibilityGap::HiddenUsers);
        }
        gaps
    }
}

/// Adds `candidate` if it has a state directory that none of `conductors` uses. The paths may
/// differ, because the files of a process with its own mounts are reached through /proc.
fn add_if_new(conductors: &mut Vec<ConductorProcess>, candidate: ConductorProcess) {
    let Some(dir) = &candidate.dir else {
        return;
    };
    let is_known = conductors
        .iter()
        .filter(|known| known.id == candidate.id)
        .filter_map(|known| known.dir.as_deref())
        .any(|known_dir| is_same_directory(known_dir, dir, COMPARE_TIMEOUT));
    if !is_known {
        conductors.push(candidate);
    }
}

/// Returns the flags that op-conductor would read from the environment of this process.
fn flags_from_own_environment() -> ConductorFlags {
    let mut env_vars = Vec::new();
    for (name, value) in env::vars_os() {
        let name = name.to_string_lossy();
        if name.starts_with(ENV_PREFIX) {
            env_vars.push((name.into_owned(), value.to_string_lossy().into_owned()));
        }
    }
    ConductorFlags::parse(
        [],
        env_vars
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    )
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::host::fake_proc::FakeProc;
    use crate::host::systemd::{UnitActivity, UnitState};

    /// Returns a service for the server `n1`, which stores its state in `storage_dir`.
    fn service(storage_dir: &str, main_pid: Option<u32>) -> ConductorService {
        ConductorService {
            name: "op-conductor".to_owned(),
            user: None,
            flags: ConductorFlags::parse(
                ["--raft.server.id=n1", "--raft.storage.dir", storage_dir],
                [],
            ),
            working_dir: Some("/srv".into()),
            state: UnitState {
                activity: UnitActivity::Unknown,
                restart_count: None,
                main_pid,
            },
        }
    }

    fn discover(proc: &FakeProc, service: Result<ConductorService, ServiceError>) -> Discovery {
        proc.processes()
            .discover_with(vec![service], ConductorFlags::parse([], []))
    }

    /// Adds process 7, an op-conductor that has its own mount namespace, as with `PrivateTmp=`.
    fn add_conductor_with_own_mounts(proc: &FakeProc, storage_dir: &str) {
        proc.add_process(1, &["init"], &[]);
        proc.add_process(
            7,
            &[
                "op-conductor",
                "--raft.server.id=n1",
                "--raft.storage.dir",
                storage_dir,
            ],
            &[],
        );
        for process in ["7", "self"] {
            fs::create_dir_all(proc.path().join(process).join("ns")).unwrap();
            symlink(process, proc.path().join(process).join("ns/mnt")).unwrap();
        }
        symlink("/", proc.path().join("7/root")).unwrap();
    }

    #[test]
    fn relative_directory_starts_at_the_working_directory() {
        let found = discover(&FakeProc::new(), Ok(service("raft", None)));
        assert_eq!(found.conductors[0].dir, Some("/srv/raft/n1".into()));
        assert_eq!(found.conductors[0].stage, StartupStage::Stopped);
        assert_eq!(found.gaps, []);
    }

    #[test]
    fn service_with_its_own_mounts_is_listed_once() {
        let proc = FakeProc::new();
        let storage_dir = proc.path().to_str().unwrap();
        add_conductor_with_own_mounts(&proc, storage_dir);

        let same_directory = discover(&proc, Ok(service(storage_dir, None)));
        assert_eq!(same_directory.conductors.len(), 1);
        let same_process = discover(&proc, Ok(service("/edited", Some(7))));
        assert_eq!(same_process.conductors.len(), 1);
        let other_server = discover(&proc, Ok(service("/other", None)));
        assert_eq!(other_server.conductors.len(), 2);
    }

    #[test]
    fn hidden_main_process_is_not_reported_as_stopped() {
        let proc = FakeProc::new();
        proc.write("self/comm", "test\n");
        let found = discover(&proc, Ok(service("/data", Some(7))));
        assert_eq!(found.conductors[0].stage, StartupStage::PermissionDenied);
        assert_eq!(
            found.gaps,
            [VisibilityGap::HiddenProcess(7), VisibilityGap::HiddenUsers]
        );
    }

    #[test]
    fn systemctl_timeout_is_a_gap() {
        let found = discover(&FakeProc::new(), Err(ServiceError::TimedOut));
        assert_eq!(found.gaps, [VisibilityGap::SystemdTimedOut]);
    }
}
