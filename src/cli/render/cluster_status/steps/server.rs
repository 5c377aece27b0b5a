//! Steps that concern the process or the files of a server.

use std::path::Path;

use super::{hosts_of, manual_step, step};
use crate::cli::render::actions::{ActionId, ConditionId, RenderedStep};
use crate::cli::render::cluster_status::commands::{self, find_local};
use crate::cli::render::shell::{CLIENTS_FLAG, CLIENTS_NOTE};
use crate::cli::render::text::shell_quote_path;
use crate::host::Supervisor;
use crate::status::next_step::{KeepRunningReason, UNBLOCK_LEADER};
use crate::status::observation::{ChainProgress, Observations, ServerKey, ServerObservation};
use crate::text::one_line;

pub(super) fn start_conductor(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let command = commands::supervisor_command(supervisor(server, observations), "start");
    let id = one_line(server.as_str());
    // op-conductor's RPC shows no term or index, so only the operator knows about a recovery.
    let has_leader = observations
        .servers
        .iter()
        .any(ServerObservation::responds_as_leader);
    let text = if has_leader {
        format!(
            "If the cluster was recovered without {id}, follow `explain runbooks/replace-server`. \
             Otherwise, start op-conductor on {id}"
        )
    } else {
        format!("Start op-conductor on {id}")
    };
    step(ActionId::StartServers, &text, command)
}

pub(super) fn restart_conductor(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let supervisor = supervisor(server, observations);
    if *supervisor == Supervisor::KubernetesPod {
        let text = format!(
            "Terminate the op-conductor process of {}, so that Kubernetes restarts its container. \
             Do not delete the pod",
            one_line(server.as_str())
        );
        let pid = find_local(observations, server).and_then(|local| local.pid);
        return step(
            ActionId::RestartConductor,
            &text,
            pid.map(|pid| format!("kill {pid}")),
        );
    }
    step(
        ActionId::RestartConductor,
        &format!("Restart op-conductor on {}", one_line(server.as_str())),
        commands::supervisor_command(supervisor, "restart"),
    )
}

pub(super) fn restart_idle_leader(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let text = format!(
        "Restart op-conductor on {}, which has no other voter to transfer leadership to",
        one_line(server.as_str())
    );
    let command = commands::supervisor_command(supervisor(server, observations), "restart");
    step(ActionId::RestartConductor, &text, command)
}

pub(super) fn start_initial_leader(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Start op-conductor on {}, because only the initial leader can win the first election. If \
         it does not start, run `status` there",
        hosts_of(servers)
    );
    manual_step(ActionId::StartInitialLeader, &text)
}

pub(super) fn restore_deleted_databases(
    server: &ServerKey,
    observations: &Observations,
) -> RenderedStep {
    let restart = match supervisor(server, observations) {
        Supervisor::SystemdUnit(_) | Supervisor::DockerContainer(_) => "",
        Supervisor::KubernetesPod => " Kubernetes restarts the container afterwards.",
        Supervisor::Unknown => " Start op-conductor again afterwards.",
    };
    let text = format!(
        "Move the files of {} back if they were only moved. Otherwise, copy the databases back \
         with this command, and do not stop op-conductor in any other way.{restart} If the \
         command fails, resume the process with `kill -CONT`",
        one_line(server.as_str())
    );
    step(
        ActionId::RestoreDeletedDatabases,
        &text,
        find_local(observations, server).and_then(commands::restore_deleted_databases),
    )
}

pub(super) fn keep_running(server: &ServerKey, reason: KeepRunningReason) -> RenderedStep {
    let then = match reason {
        KeepRunningReason::CannotBeFrozen => {
            "Run `status` as root on the container's host, which prints the command that copies \
             them back. Process 1 cannot be frozen from inside its container"
        }
        KeepRunningReason::Unreadable => {
            "They cannot be read at the moment, so run `status` again, as root"
        }
        KeepRunningReason::SnapshotLost => {
            "If its files were only moved, move them back. Otherwise, the snapshot is lost too, so \
             remove the server while it runs, and re-add it. Follow `explain runbooks/replace-server`"
        }
    };
    let text = format!(
        "Do not stop op-conductor on {}, because it has the only copy of its databases. {then}",
        one_line(server.as_str())
    );
    manual_step(ActionId::KeepRunning, &text)
}

pub(super) fn replace_server(server: &ServerKey, leader: &ServerKey) -> RenderedStep {
    let text = format!(
        "Remove and re-add {id}, in this order: stop its op-conductor, remove the server on {} \
         (the leader), move its directory aside, start op-conductor, and add the server. For \
         the commands, run `explain runbooks/replace-server`",
        one_line(leader.as_str()),
        id = one_line(server.as_str()),
    );
    manual_step(ActionId::RejoinServers, &text)
}

pub(super) fn restore_quorum(
    down: &[ServerKey],
    survivor: Option<&ServerKey>,
    observations: &Observations,
) -> RenderedStep {
    let text = format!(
        "Run `status` on {}, which shows how to start op-conductor. Only if the disks there are \
         lost, stop every op-conductor and follow `explain runbooks/disaster-recovery`",
        hosts_of(down)
    );
    let Some(dir) = survivor.and_then(|server| state_dir(server, observations)) else {
        return manual_step(ActionId::StartServers, &text);
    };
    let command = format!(
        "{} {CLIENTS_FLAG} --output plan.json",
        commands::on_directory("recover plan", dir)
    );
    step(
        ActionId::CreateRecoveryPlan,
        &format!("{text}. {CLIENTS_NOTE} Its plan is created with"),
        Some(command),
    )
    .with_condition(
        ConditionId::ServersLost,
        "their disks are lost, and every op-conductor is stopped",
    )
}

pub(super) fn verify_state_files(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let command = state_dir(server, observations).map(|dir| commands::on_directory("verify", dir));
    step(
        ActionId::VerifyStateFiles,
        &format!(
            "Run `verify` on the state files of {}, which prints the repair steps",
            one_line(server.as_str())
        ),
        command,
    )
}

pub(super) fn free_space(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let text = format!(
        "Free up space on the volume of {}, or enlarge it. Do not delete any Raft file",
        one_line(server.as_str())
    );
    let command =
        state_dir(server, observations).map(|dir| format!("df -h {}", shell_quote_path(dir)));
    step(ActionId::FreeSpace, &text, command)
}

pub(super) fn check_volume(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let id = one_line(server.as_str());
    let is_leader = observations
        .find(server)
        .is_some_and(ServerObservation::responds_as_leader);
    // Heartbeats need no disk, so Raft does not replace such a leader.
    let text = if is_leader && observations.chain.progress != ChainProgress::Advancing {
        format!(
            "To end the halt, {UNBLOCK_LEADER}. Then read the kernel's log for errors of the \
             volume of {id}"
        )
    } else {
        format!("Read the kernel's log for errors of the volume of {id}")
    };
    step(
        ActionId::CheckVolume,
        &text,
        Some("dmesg | tail".to_owned()),
    )
}

pub(super) fn check_log_writes(server: &ServerKey) -> RenderedStep {
    let text = format!(
        "Check whether the disk of {} is slow or hung, and search the log of its op-conductor \
         for \"failed to append to logs\". If the disk works, blocks may bypass Raft, so run \
         `status` on the leader's host",
        one_line(server.as_str())
    );
    manual_step(ActionId::CheckVolume, &text)
}

pub(super) fn check_lock_holder(server: &ServerKey, holder: Option<u32>) -> RenderedStep {
    let text = format!(
        "Find out why another process has locked the databases of {}",
        one_line(server.as_str())
    );
    step(
        ActionId::CheckLockHolder,
        &text,
        holder.map(|pid| format!("ps -fp {pid}")),
    )
}

fn supervisor<'a>(server: &ServerKey, observations: &'a Observations) -> &'a Supervisor {
    find_local(observations, server).map_or(&Supervisor::Unknown, |local| &local.supervisor)
}

fn state_dir<'a>(server: &ServerKey, observations: &'a Observations) -> Option<&'a Path> {
    find_local(observations, server)?.dir.as_deref()
}
