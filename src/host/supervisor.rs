//! Finds out what would restart a running op-conductor.

use super::processes::ProcessDir;
use super::systemd::main_pid;

/// The length of a complete container id, in hexadecimal digits.
const CONTAINER_ID_LEN: usize = 64;
/// The length to which Docker abbreviates a container id.
const SHORT_CONTAINER_ID_LEN: usize = 12;

/// The system that starts an op-conductor again after its process has exited.
///
/// A unit or a container is named only if op-conductor is its main process. Otherwise, restarting
/// it would also stop other programs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Supervisor {
    /// op-conductor is the main process of this systemd service. The name has no `.service`.
    SystemdUnit(String),
    /// op-conductor is process 1 of the Docker container with this abbreviated id.
    DockerContainer(String),
    /// op-conductor runs in a Kubernetes pod. The pod must never be deleted to restart
    /// op-conductor, because its state may be in an `emptyDir`.
    KubernetesPod,
    /// op-conductor was started in another way, or it shares its unit or container.
    Unknown,
}

impl Supervisor {
    /// Returns the supervisor of the process `pid`. This may query systemd.
    pub(super) fn from_process(pid: u32, process: &ProcessDir) -> Supervisor {
        Supervisor::identify(process, |unit| main_pid(unit) == Some(pid))
    }

    fn identify(process: &ProcessDir, is_main_process_of: impl Fn(&str) -> bool) -> Supervisor {
        let cgroups = process.read_text("cgroup");
        // Inside a pod, the cgroup namespace hides the names of the pod's cgroups.
        let has_pod_environment = process
            .read_text("environ")
            .split('\0')
            .any(|entry| entry.starts_with("KUBERNETES_SERVICE_HOST="));
        if cgroups.contains("kubepods") || has_pod_environment {
            return Supervisor::KubernetesPod;
        }
        if let Some(id) = docker_container_id(&cgroups)
            && process.is_namespace_init()
        {
            return Supervisor::DockerContainer(id.to_owned());
        }
        let innermost_service = cgroups
            .rsplit(['/', '\n'])
            .find_map(|name| name.strip_suffix(".service"));
        match innermost_service {
            Some(unit) if is_main_process_of(unit) => Supervisor::SystemdUnit(unit.to_owned()),
            _ => Supervisor::Unknown,
        }
    }
}

/// Returns the abbreviated id of the innermost Docker container in the content of
/// `/proc/PID/cgroup`. Docker's systemd driver names a cgroup `docker-ID.scope`, and its cgroupfs
/// driver names it `docker/ID`.
fn docker_container_id(cgroups: &str) -> Option<&str> {
    cgroups
        .rmatch_indices("/docker")
        .find_map(|(start, prefix)| {
            let rest = cgroups[start + prefix.len()..].strip_prefix(['-', '/'])?;
            let id = rest.split(['.', '/', '\n']).next()?;
            let is_id =
                id.len() == CONTAINER_ID_LEN && id.bytes().all(|byte| byte.is_ascii_hexdigit());
            is_id.then(|| &id[..SHORT_CONTAINER_ID_LEN])
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::fake_proc::FakeProc;

    /// Returns the supervisor of a process that is the main process of the unit `main` only.
    fn identify(cgroup: &str, namespace_pids: &str, environ: &str) -> Supervisor {
        let proc = FakeProc::new();
        proc.write("7/cgroup", &format!("0::{cgroup}\n"));
        proc.write("7/status", &format!("NSpid:\t{namespace_pids}\n"));
        proc.write("7/environ", environ);
        Supervisor::identify(&proc.processes().process(7), |unit| unit == "main")
    }

    #[test]
    fn unit_is_named_only_for_its_main_process() {
        let unit = Supervisor::SystemdUnit("main".to_owned());
        assert_eq!(identify("/system.slice/main.service", "7", ""), unit);
        assert_eq!(
            identify("/system.slice/ssh.service", "7", ""),
            Supervisor::Unknown
        );
        assert_eq!(
            identify("/main.service/inner.service", "7", ""),
            Supervisor::Unknown
        );
    }

    #[test]
    fn container_is_named_only_for_its_process_1() {
        let id = "0123456789abcdef".repeat(4);
        let container = Supervisor::DockerContainer("0123456789ab".to_owned());
        for cgroup in [
            format!("/system.slice/docker-{id}.scope"),
            format!("/docker/{id}"),
        ] {
            assert_eq!(identify(&cgroup, "7\t1", ""), container);
            assert_eq!(identify(&cgroup, "7\t11", ""), Supervisor::Unknown);
        }
        assert_eq!(
            identify("/docker/buildkit", "7\t1", ""),
            Supervisor::Unknown
        );
    }

    #[test]
    fn pod_is_recognized_from_the_node_and_from_inside() {
        let cgroup = format!("/kubepods.slice/docker-{}.scope", "a".repeat(64));
        assert_eq!(identify(&cgroup, "7\t1", ""), Supervisor::KubernetesPod);
        assert_eq!(
            identify("/", "1", "A=b\0KUBERNETES_SERVICE_HOST=x\0"),
            Supervisor::KubernetesPod
        );
    }
}
