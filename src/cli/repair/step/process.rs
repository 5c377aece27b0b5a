//! Steps that start, drain and stop op-conductor.
//!
//! The command depends on how op-conductor is deployed, so a start or a stop has one only if the
//! systemd service of its server is known.

use super::{RepairStep, ServerDir, Starts};
use crate::cli::render::actions::{ActionId, systemctl_command};
use crate::cli::render::server_lists::{ids_with_noun, ids_with_verb, join_with_and, join_with_or};
use crate::cli::render::shell::member_command;
use crate::cli::render::text::shell_quote;
use crate::raft::Server;
use crate::state::Node;
use crate::text::one_line;
use crate::verify::UncheckedMembers;

/// The reason why all servers must stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// The following steps replace the state of all servers.
    ReplaceState,
    /// The quorum is lost, and the directories are the input of the recovery.
    QuorumLost,
    /// The remaining state of the other servers must be copied for a recovery.
    CollectState,
    /// A recovery changes the addresses of members.
    ChangeAddresses,
    /// A recovery takes the unsafe head from an execution client.
    ChangeUnsafeHead,
}

pub(crate) fn stop_all(reason: StopReason) -> RepairStep {
    let text = match reason {
        StopReason::ReplaceState => "Stop every op-conductor.",
        StopReason::QuorumLost => "Stop every op-conductor. Do not change the state directories.",
        StopReason::CollectState => {
            "Stop every op-conductor, and copy any remaining state of the other servers to this \
             host."
        }
        StopReason::ChangeAddresses => {
            "Stop every op-conductor, because all servers must get the new addresses together."
        }
        StopReason::ChangeUnsafeHead => {
            "Stop every op-conductor, so that a recovery can take the unsafe head from an \
             execution client."
        }
    };
    RepairStep::new(ActionId::StopAllServers, Starts::NoServer, text)
}

pub(crate) fn stop(servers: &[String]) -> RepairStep {
    let servers = join_with_and(servers);
    let text = format!("Stop op-conductor on {servers}, and keep the directories.");
    RepairStep::new(ActionId::StopServers, Starts::NoServer, text)
}

/// Stops a server that is about to be removed from the cluster, so that it does not restart.
pub(crate) fn stop_for_rejoin(dir: &ServerDir) -> RepairStep {
    let id = one_line(&dir.id);
    let text = format!("Stop op-conductor on server {id}, and keep it stopped.");
    let step = RepairStep::new(ActionId::StopServers, Starts::NoServer, text).stops(dir);
    match &dir.service {
        Some(service) => step.command(systemctl_command("stop", service)),
        None => step,
    }
}

/// Moves leadership away from the running server `id`, and checks that it can be stopped.
pub(crate) fn drain(id: &str) -> RepairStep {
    drain_with_flags(id, "")
}

/// Drains server `id` from a host that does not see enough of the other servers.
pub(crate) fn drain_with_members_file(id: &str) -> RepairStep {
    let mut step = drain_with_flags(id, " --members config.toml");
    step.text += " If you have no config.toml of op-conductor-ops, omit the flag, and follow the \
                  command's hint.";
    step
}

fn drain_with_flags(id: &str, flags: &str) -> RepairStep {
    let text = format!(
        "Drain server {}, and continue only if that succeeds.",
        one_line(id)
    );
    let command = member_command("drain", id, flags).unwrap_or_else(|| {
        format!(
            "op-conductor-init member drain{flags} -- {}",
            shell_quote(id)
        )
    });
    RepairStep::new(ActionId::DrainServer, Starts::NoServer, text).command(command)
}

/// Adds a reminder to a step that stops a server, if it is not known whether that server runs.
pub(crate) fn with_drain_reminder(mut stop: RepairStep) -> RepairStep {
    stop.text += " If it is running, run `member drain` first.";
    stop
}

/// Takes the place of a repair that would stop server `id`, whose drain is refused for `reason`.
pub(crate) fn check_cluster_before_stop(id: &str, reason: &str) -> RepairStep {
    let text = format!(
        "Keep {id} running, because it cannot be drained: {}. Repair the cluster first, as \
         `status` advises. If that is not possible, the repair needs a halt: stop {id} or, if \
         the quorum is lost, follow `explain runbooks/disaster-recovery`.",
        one_line(reason),
        id = one_line(id)
    );
    RepairStep::new(ActionId::CheckRunningCluster, Starts::NoServer, text)
        .command("op-conductor-init status")
}

/// Precedes the stop of all servers while their cluster has a leader.
pub(crate) fn check_cluster_before_halt() -> RepairStep {
    let text = "The cluster has a leader, and the next steps halt the chain. If the leader \
                produces blocks and only a follower is corrupt, do not continue. Add a voter with \
                `member add` instead, and run `verify` again.";
    RepairStep::new(ActionId::CheckRunningCluster, Starts::NoServer, text)
        .command("op-conductor-init status")
}

/// Starts op-conductor on those of the `servers` where it is not running.
pub(crate) fn ensure_running(servers: &[String]) -> RepairStep {
    let text = format!(
        "Make sure that op-conductor is running on {}.",
        ids_with_noun(servers)
    );
    RepairStep::new(ActionId::StartServers, Starts::Servers(servers), text)
}

/// Starts the `servers` before the others, and waits until one of the `up_to_date` ones, which have
/// all entries, is the leader. One of the `unchecked` members may already be the leader.
pub(crate) fn start_first(
    servers: &[String],
    up_to_date: &[String],
    unchecked: &UncheckedMembers,
) -> RepairStep {
    let start = if unchecked.servers.is_empty() {
        "Start"
    } else {
        "If the cluster has no leader, start"
    };
    let text = format!(
        "{start} op-conductor on {} first, and wait until {} is the leader. Only {} all entries, \
         so another leader could lose committed entries.",
        join_with_and(servers),
        join_with_or(up_to_date),
        ids_with_verb(up_to_date, "has", "have")
    );
    RepairStep::new(ActionId::StartServersFirst, Starts::Servers(servers), text)
}

/// Starts the servers that remain after [`start_first`].
pub(crate) fn start_remaining(servers: &[String]) -> RepairStep {
    let text = format!("Then start op-conductor on {}.", join_with_and(servers));
    RepairStep::new(ActionId::StartServers, Starts::Servers(servers), text)
}

/// Starts a server with an empty directory, so that it can be added to the cluster.
pub(crate) fn start_empty(dir: &ServerDir) -> RepairStep {
    let text = format!(
        "Start {} with an empty directory and --raft.bootstrap=false.",
        one_line(&dir.id)
    );
    let starts = Starts::Servers(std::slice::from_ref(&dir.id));
    let step = RepairStep::new(ActionId::StartEmptyServer, starts, text);
    match &dir.service {
        Some(service) => step.command(systemctl_command("start", service)),
        None => step,
    }
}

/// Starts all servers after a recovery. `initial_leader` is `None` if the plan is not known yet.
pub(crate) fn start_recovered(servers: &[String], initial_leader: Option<&str>) -> RepairStep {
    let mut text = "Start every op-conductor with --raft.bootstrap=false.".to_owned();
    if let Some(id) = initial_leader {
        let id = one_line(id);
        text += &format!(" Server {id} must be running for the first election.");
    }
    RepairStep::new(ActionId::StartServers, Starts::Servers(servers), text)
}

/// Starts the `servers` after a membership change was cut from their logs.
pub(crate) fn start_after_cut(servers: &[String]) -> RepairStep {
    let text = format!(
        "Start op-conductor on {}. Check the address before you repeat the change.",
        join_with_and(servers)
    );
    RepairStep::new(ActionId::StartServers, Starts::Servers(servers), text)
}

/// Starts one of the `voters` that would complete a quorum, and checks the address of the server
/// that the last membership change added or moved.
pub(crate) fn start_awaited_voter(voters: &[String], changed: &Server) -> RepairStep {
    let text = format!(
        "Start op-conductor on {} with --raft.bootstrap=false, and check that {} listens at {}.",
        join_with_or(voters),
        one_line(&changed.id),
        one_line(&changed.address)
    );
    RepairStep::new(ActionId::StartServers, Starts::Servers(voters), text)
}

/// Starts the initial leader, for which the only checked server waits.
pub(crate) fn start_initial_leader(id: &str) -> RepairStep {
    let id = one_line(id);
    let text =
        format!("Start op-conductor on server {id}, because the first election requires it.");
    RepairStep::new(ActionId::StartInitialLeader, Starts::Manually, text)
}

/// Starts the initial leader, whose state was not checked and may be lost.
pub(crate) fn start_unchecked_initial_leader(id: &str) -> RepairStep {
    let id = one_line(id);
    let text = format!(
        "Start op-conductor on {id} too. If the state of {id} is lost, generate the state of all \
         servers again with another --initial-leader."
    );
    RepairStep::new(ActionId::StartInitialLeader, Starts::Manually, text)
}

/// Starts server `id` on its `unused` state only if the other members began from the same state.
pub(crate) fn start_only_with_same_origin(id: &str, unused: &Node) -> RepairStep {
    let text = format!(
        "Start {} only if all other members began from the same {}, or joined that cluster later.",
        one_line(id),
        origin_name(unused)
    );
    RepairStep::new(ActionId::ConfirmSameOrigin, Starts::Manually, text)
}

/// Starts a server that has run under several ids with this `id`.
pub(crate) fn start_with_id(id: &str) -> RepairStep {
    let text = format!(
        "Start op-conductor with --raft.server.id={}, and do not change this id again.",
        shell_quote(id)
    );
    RepairStep::new(ActionId::StartWithServerId, Starts::Manually, text)
}

/// Names the source of `unused` state, to complete "began from the same ...".
pub(crate) fn origin_name(unused: &Node) -> &'static str {
    if unused.is_recovered() {
        "recovery plan"
    } else {
        "`generate` command"
    }
}
