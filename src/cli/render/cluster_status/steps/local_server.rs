//! The steps that concern the process or the files of a server on this host.

use std::path::Path;

use super::{manual_step, step};
use crate::cli::render::actions::{ActionId, ConditionId, RenderedStep};
use crate::cli::render::cluster_status::commands::{self, find_local};
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::text::shell_quote_path;
use crate::host::Supervisor;
use crate::status::next_step::KeepRunningReason;
use crate::status::observation::Observations;
use crate::text::one_line;

pub(super) fn start(id: &str, observations: &Observations) -> RenderedStep {
    let command = commands::supervisor_command(supervisor(id, observations), "start");
    step(
        ActionId::StartServers,
        &format!("Start op-conductor on {}", one_line(id)),
        command,
    )
}

pub(super) fn restart(id: &str, observations: &Observations) -> RenderedStep {
    let supervisor = supervisor(id, observations);
    if *supervisor == Supervisor::KubernetesPod {
        let text = format!(
            "Terminate the op-conductor process of {}, so that Kubernetes restarts its container. \
             Do not delete the pod",
            one_line(id)
        );
        let pid = find_local(observations, id).and_then(|server| server.pid);
        return step(
            ActionId::RestartConductor,
            &text,
            pid.map(|pid| format!("kill {pid}")),
        );
    }
    step(
        ActionId::RestartConductor,
        &format!("Restart op-conductor on {}", one_line(id)),
        commands::supervisor_command(supervisor, "restart"),
    )
}

pub(super) fn restore_deleted_databases(id: &str, observations: &Observations) -> RenderedStep {
    let restart = match supervisor(id, observations) {
        Supervisor::SystemdUnit(_) | Supervisor::DockerContainer(_) => "",
        Supervisor::KubernetesPod => " Kubernetes restarts the container afterwards.",
        Supervisor::Unknown => " Start op-conductor again afterwards.",
    };
    let text = format!(
        "Copy the databases of {} back with this command, and do not stop op-conductor in any \
         other way.{restart} If the command fails, resume the process with `kill -CONT`",
        one_line(id)
    );
    step(
        ActionId::RestoreDeletedDatabases,
        &text,
        find_local(observations, id).and_then(commands::restore_deleted_databases),
    )
}

pub(super) fn keep_running(id: &str, reason: KeepRunningReason) -> RenderedStep {
    let then = match reason {
        KeepRunningReason::CannotBeFrozen => {
            "Run `status` as root on the container's host, which prints the command that copies \
             them back. Process 1 cannot be frozen from inside its container"
        }
        KeepRunningReason::Unreadable => {
            "They cannot be read at the moment, so run `status` again, as root"
        }
        KeepRunningReason::SnapshotLost => {
            "Their snapshot is lost too, so remove the server while it runs, and re-add it. Follow \
             docs/runbooks/replace-server.md"
        }
    };
    let text = format!(
        "Do not stop op-conductor on {}, because it has the only copy of its databases. {then}",
        one_line(id)
    );
    manual_step(ActionId::KeepRunning, &text)
}

pub(super) fn replace(id: &str, leader: &str) -> RenderedStep {
    let text = format!(
        "Remove and re-add {id}, in this order: stop its op-conductor, remove the server on {} \
         (the leader), move its directory aside, start op-conductor, and add the server. The \
         commands are in docs/runbooks/replace-server.md",
        one_line(leader),
        id = one_line(id),
    );
    manual_step(ActionId::RejoinServers, &text)
}

pub(super) fn restore_quorum(
    down: &[String],
    survivor: Option<&str>,
    observations: &Observations,
) -> RenderedStep {
    let text = format!(
        "Run `status` on the hosts of {}, which shows how to start them. Only if their disks are \
         lost, stop every op-conductor and follow docs/runbooks/disaster-recovery.md",
        join_with_and(down)
    );
    let Some(dir) = survivor.and_then(|id| state_dir(id, observations)) else {
        return manual_step(ActionId::StartServers, &text);
    };
    let command = commands::on_directory("recover plan", dir) + " --output plan.json";
    step(
        ActionId::CreateRecoveryPlan,
        &format!("{text}, which begins with"),
        Some(command),
    )
    .with_condition(
        ConditionId::ServersLost,
        "their disks are lost, and every op-conductor is stopped",
    )
}

pub(super) fn verify_files(id: &str, observations: &Observations) -> RenderedStep {
    let command = state_dir(id, observations).map(|dir| commands::on_directory("verify", dir));
    step(
        ActionId::VerifyStateFiles,
        &format!(
            "Run `verify` on the state files of {}, which prints the repair steps",
            one_line(id)
        ),
        command,
    )
}

pub(super) fn free_space(id: &str, observations: &Observations) -> RenderedStep {
    let text = format!(
        "Free up space on the volume of {}, or enlarge it. Do not delete any Raft file",
        one_line(id)
    );
    let command = state_dir(id, observations).map(|dir| format!("df -h {}", shell_quote_path(dir)));
    step(ActionId::FreeSpace, &text, command)
}

pub(super) fn check_volume(id: &str) -> RenderedStep {
    let text = format!(
        "Read the kernel's log for errors of the volume of {}",
        one_line(id)
    );
    step(
        ActionId::CheckVolume,
        &text,
        Some("dmesg | tail".to_owned()),
    )
}

pub(super) fn check_lock_holder(id: &str, holder: Option<u32>) -> RenderedStep {
    let text = format!(
        "Find out why another process has locked the databases of {}",
        one_line(id)
    );
    step(
        ActionId::CheckLockHolder,
        &text,
        holder.map(|pid| format!("ps -fp {pid}")),
    )
}

fn supervisor<'a>(id: &str, observations: &'a Observations) -> &'a Supervisor {
    find_local(observations, id).map_or(&Supervisor::Unknown, |server| &server.supervisor)
}

fn state_dir<'a>(id: &str, observations: &'a Observations) -> Option<&'a Path> {
    find_local(observations, id)?.dir.as_deref()
}
