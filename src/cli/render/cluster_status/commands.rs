//! The shell commands of the next step. Each function returns `None` if a fact is missing without
//! which its command would not work as pasted.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::cli::render::actions::systemctl_command;
use crate::cli::render::shell::{direct_curl_command, member_command};
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::host::Supervisor;
use crate::member::pause::{Selection, find_selection};
use crate::member::{Request, is_accepted};
use crate::raft::Server;
use crate::rpc::PauseCall;
use crate::status::cluster_status::ClusterStatus;
use crate::status::next_step::{Action, ChosenStep};
use crate::status::observation::{LocalServer, Observations, ServerKey, ServerObservation};

/// The program of a server that receives an RPC call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Receiver {
    Conductor,
    OpNode,
}

/// An RPC call to one program on each of several servers.
pub(super) struct ServerCall<'a> {
    pub(super) receiver: Receiver,
    pub(super) servers: &'a [ServerKey],
    pub(super) method: &'static str,
    pub(super) params: Vec<Value>,
}

/// Returns the command that sends `call` to all of its servers. It never omits a server.
pub(super) fn send(call: &ServerCall<'_>, observations: &Observations) -> Option<String> {
    let mut urls_by_namespace: BTreeMap<Option<u32>, Vec<String>> = BTreeMap::new();
    for key in call.servers {
        let server = observations.find(key)?;
        urls_by_namespace
            .entry(observations.netns_pid(server))
            .or_default()
            .push(command_url(server, call.receiver)?);
    }
    let commands: Vec<String> = urls_by_namespace
        .iter()
        .map(|(pid, urls)| direct_curl_command(*pid, urls, call.method, &call.params))
        .collect();
    Some(commands.join(" &&\n"))
}

/// Returns the `member` command that carries out `step`, if it would not be refused. A step that needs
/// a confirmation has it as its condition, so the command does not ask again.
pub(super) fn member(
    step: &ChosenStep,
    status: &ClusterStatus,
    observations: &Observations,
    cluster_flags: &str,
) -> Option<String> {
    let yes = if step.needs_confirmation {
        " --yes"
    } else {
        ""
    };
    let flags = format!("{cluster_flags}{yes}");
    let (request, subcommand, argument) = match &step.action {
        Action::PauseConductors { servers, .. } => {
            let selection = find_selection(PauseCall::Pause, servers, observations, status)?;
            return selection_command("pause", &selection, &flags);
        }
        Action::ResumeConductors { servers } => {
            let selection = find_selection(PauseCall::Resume, servers, observations, status)?;
            return selection_command("resume", &selection, &flags);
        }
        Action::TransferLeadership {
            target: ServerKey::Id(id),
            ..
        } => (Request::Transfer(Some(id.clone())), "transfer", id.clone()),
        Action::UpdateRaftAddress {
            server: ServerKey::Id(id),
            suffrage,
            address,
            ..
        } => {
            let entry = Server {
                suffrage: *suffrage,
                id: id.clone(),
                address: address.as_str().to_owned(),
            };
            let argument = format!("{id}={}", entry.address);
            (Request::SetAddress(entry), "set-address", argument)
        }
        _ => return None,
    };
    if !is_accepted(&request, observations, status) {
        return None;
    }
    member_command(subcommand, &argument, &flags)
}

/// Returns a `member` command for several servers, unless an id would be taken for a flag or a URL.
fn selection_command(subcommand: &str, selection: &Selection, flags: &str) -> Option<String> {
    let mut command = format!("op-conductor-init member {subcommand}");
    let Selection::Ids(ids) = selection else {
        return Some(format!("{command} --all{flags}"));
    };
    for id in ids {
        if id.starts_with('-') || id.contains('/') {
            return None;
        }
        command += &format!(" {}", shell_quote(id));
    }
    Some(command + flags)
}

/// Returns the `replay` command for a local server, which finds the URLs in op-conductor's flags.
/// The step has the confirmation as its condition, so the command does not ask again.
pub(super) fn replay_blocks(key: &ServerKey, observations: &Observations) -> Option<String> {
    let local = find_local(observations, key)?;
    let mut command = "replay --yes".to_owned();
    if let Some(dir) = &local.saved_blocks_dir {
        command += &format!(" --saved-blocks={}", shell_quote_path(dir));
    }
    Some(on_directory(&command, local.dir.as_ref()?))
}

/// Returns the command that copies the deleted databases of a running op-conductor back, and then
/// ends that process and restarts it, if its supervisor is known.
///
/// A process that can still write would acknowledge entries and votes that the copies lack. `kill`
/// reports success even if the signal is ignored, so the state of every thread is checked. The
/// commands are chained, because after any failure the process still has the only databases and
/// must not be killed.
pub(super) fn restore_deleted_databases(server: &LocalServer) -> Option<String> {
    let pid = server.pid?;
    let dir = shell_quote_path(server.dir.as_deref()?);
    let deleted = server.deleted_databases.as_ref()?;

    let mut lines = vec![
        format!("kill -STOP {pid} && sleep 1"),
        format!(r#"awk '/^State:/ && $2 != "T" {{print; exit 1}}' /proc/{pid}/task/*/status"#),
    ];
    if let Some((uid, gid)) = deleted.missing_dir_owner {
        lines.push(format!("install -d -o {uid} -g {gid} {dir}"));
    }
    for file in &deleted.files {
        lines.push(format!(
            "cp -p /proc/{pid}/fd/{} {}",
            file.fd,
            shell_quote_path(&file.path)
        ));
    }
    lines.push(format!("sync -f {dir} && kill -KILL {pid}"));
    // `start` does nothing while the supervisor still counts the killed process as running.
    lines.extend(supervisor_command(&server.supervisor, "restart"));
    Some(lines.join(" &&\n"))
}

/// Returns the command that makes systemd or Docker `start` or `restart` an op-conductor.
pub(super) fn supervisor_command(supervisor: &Supervisor, subcommand: &str) -> Option<String> {
    match supervisor {
        Supervisor::SystemdUnit(unit) => Some(systemctl_command(subcommand, unit)),
        Supervisor::DockerContainer(id) => Some(format!("docker {subcommand} {}", shell_quote(id))),
        Supervisor::KubernetesPod | Supervisor::Unknown => None,
    }
}

/// Returns the invocation of a subcommand of this program on `dir`.
pub(super) fn on_directory(subcommand: &str, dir: &Path) -> String {
    format!("op-conductor-init {subcommand} {}", shell_quote_path(dir))
}

/// Returns the facts about a server, if it is on this host.
pub(super) fn find_local<'a>(
    observations: &'a Observations,
    key: &ServerKey,
) -> Option<&'a LocalServer> {
    observations.find(key)?.local.as_ref()
}

fn command_url(server: &ServerObservation, receiver: Receiver) -> Option<String> {
    match receiver {
        Receiver::Conductor => server.rpc.command_url.clone(),
        Receiver::OpNode => server.op_node_rpc.as_ref()?.command_url.clone(),
    }
}
