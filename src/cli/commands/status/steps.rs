//! What to do now, in this order, of which the first is said. Then people look again: so no step
//! depends on what an earlier one did.

use std::ffi::OsStr;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::time::Duration;

use super::text::{few, span};
use crate::cli::args::values;
use crate::cli::render::actions::{
    ActionId, ConditionId, Instruction, RenderedPlan, RenderedStep, VerifyCommand,
};
use crate::cli::render::shell::{curl_command, replay_blocks_command};
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::durable::{parent, temp_dir};
use crate::host::{StartupStage, run_with_timeout};
use crate::remediation::{Action, Diagnosis, Inspection, Invocation, plan_repair};
use crate::report::{Finding, FindingId, Severity};
use crate::status::{Limits, Live, Local, Member, ProbeError, RpcAddress, info};
use crate::verify::verify;

/// For systemd, which may hang.
const LIMIT: Duration = Duration::from_secs(1);

/// What must be true before a sequencer is started. Another site whose blocks do not arrive cannot
/// be detected from this host.
const NO_OTHER_SEQUENCER: &str =
    "no other sequencer makes blocks for this chain (another site, a handover)";

/// The steps that are known.
pub(crate) fn all(live: &Live) -> Vec<RenderedStep> {
    let mut steps: Vec<RenderedStep> = live
        .here
        .iter()
        .filter_map(|local| rescue(live, local))
        .collect();
    let awake: Vec<&Member> = live
        .answers()
        .filter(|member| member.is("conductor_paused") != Some(true))
        .collect();
    if live.is_elsewhere && !awake.is_empty() {
        steps.push(send(
            ActionId::PauseConductors,
            "Pause op-conductor, or the chain may fork:",
            call(&awake, "conductor_pause"),
        ));
    } else if live.is_elsewhere {
        let text = "Leave op-conductor paused, or the chain forks. To move the sequencer here:";
        steps.push(run(
            ActionId::KeepPaused,
            text,
            "op-conductor-init handover --help",
        ));
    } else {
        steps.extend(start(live));
        steps.extend(common_block(live, &awake).map_or_else(|| lead(live), |step| vec![step]));
    }
    steps
}

/// Returns a step without a command.
pub(super) fn step(action: ActionId, text: impl Into<String>) -> RenderedStep {
    RenderedStep::new(action, Instruction::new(text))
}

/// Returns a step with a shell command.
pub(super) fn run(
    action: ActionId,
    text: impl Into<String>,
    command: impl Into<String>,
) -> RenderedStep {
    RenderedStep::new(action, Instruction::with_command(text, command))
}

/// Returns a step whose command sends RPC calls.
fn send(action: ActionId, text: impl Into<String>, command: String) -> RenderedStep {
    let mut step = run(action, text, command);
    step.sends_rpc = true;
    step
}

fn call(members: &[&Member], method: &str) -> String {
    curl_command(
        &members
            .iter()
            .map(|member| member.rpc.to_string())
            .collect::<Vec<_>>(),
        method,
        &[],
    )
}

/// Whatever can start a sequencer has a condition, unless the leader is seen to sequence. `why`
/// comes before it.
fn alone(live: &Live, why: &str, mut step: RenderedStep) -> RenderedStep {
    if live.goes_on != Some(true) || live.sequences != Some(true) {
        step.text
            .get_mut(..1)
            .into_iter()
            .for_each(str::make_ascii_lowercase);
        step = step
            .with_condition(ConditionId::NoOtherSequencer, NO_OTHER_SEQUENCER)
            .with_prefix(&format!("If {NO_OTHER_SEQUENCER}, "));
    }
    step.with_prefix(why)
}

/// Whether the files of an op-conductor could be read; an error with what to do if it can't work on
/// them.
pub(crate) fn fault(local: &Local, live: Option<&Live>) -> Result<bool, Box<RenderedStep>> {
    let (id, Some(own)) = (&local.process.id, local.process.dir.as_deref()) else {
        return Ok(false);
    };
    if !local.has_volume {
        let text = format!(
            "The volume of {id} doesn't answer: {}. The kernel may say why:",
            shell_quote_path(own)
        );
        return Err(run(ActionId::CheckVolume, text, "dmesg | tail").into());
    }
    // The state of one that knows no members may be beside its directory.
    let dirs = [if local.servers.is_empty() {
        parent(own)
    } else {
        own
    }
    .to_owned()];
    let Ok(mut report) = verify(&dirs[0], None, &()) else {
        return Ok(false);
    };
    let user = local
        .process
        .user
        .as_deref()
        .and_then(|user| values::parse_user(user).ok());
    report.check_start(user.clone(), |_| true);
    let is_fault = |finding: &Finding| {
        finding.severity == Severity::Error || finding.is(FindingId::NestedDirectory)
    };
    if !report
        .findings
        .iter()
        .any(|finding| is_fault(finding) && finding.place.node.as_ref().is_none_or(|of| of == id))
    {
        return Ok(true);
    }
    let leader = live.and_then(|live| live.leader_apart(&report));
    let invocation = Invocation {
        state_dirs: &dirs,
        user: user.as_ref(),
        leader_rpc: leader,
        ..Invocation::default()
    };
    let plan = plan_repair(&report, &Diagnosis::new(&report), &invocation);
    let rendered = RenderedPlan::new(
        &plan,
        &VerifyCommand {
            state_dirs: &dirs,
            ..VerifyCommand::default()
        },
    );
    let why = format!("The files of {id}: {} ", rendered.situation);
    Err(Box::new(match plan.steps.as_slice() {
        [_, last] if last.action == Action::Inspect(Inspection::VerifyAgain) => {
            rendered.steps[0].clone().with_prefix(&why)
        }
        _ => run(
            ActionId::VerifyStateFiles,
            why + "The steps:",
            format!("op-conductor-init verify {}", shell_quote_path(&dirs[0])),
        ),
    }))
}

/// Puts deleted databases back. A frozen server confirms nothing more, so the copies are whole.
fn rescue(live: &Live, local: &Local) -> Option<RenderedStep> {
    let process = &local.process;
    let (dir, pid, first) = (
        process.dir.as_ref()?,
        process.pid?,
        process.deleted_stores().next()?,
    );
    let text = format!(
        "The databases of {} were deleted, and op-conductor still has them. Don't stop it",
        process.id
    );
    if let Some(lost) = cannot_go_on(local) {
        return Some(step(ActionId::KeepRunning, format!("{text}: {lost}.")));
    }
    let file = |fd: u32| format!("/proc/{pid}/fd/{fd}");
    let mut lines = vec![format!("kill -STOP {pid}")];
    let owner = Path::new(&file(first.fd))
        .metadata()
        .ok()
        .filter(|_| !dir.is_dir());
    lines.extend(owner.map(|owner| {
        format!(
            "install -d -o {} -g {} {}",
            owner.uid(),
            owner.gid(),
            shell_quote_path(dir)
        )
    }));
    lines.extend(
        process
            .deleted_stores()
            .map(|store| format!("cp -p {} {}", file(store.fd), shell_quote_path(&store.path))),
    );
    let (then, start) = restart(pid);
    lines.extend([format!("kill -KILL {pid}")].into_iter().chain(start));
    // One chain: if a copy fails, the process still has the only files, and must not be killed.
    Some(alone(
        live,
        &format!("{text}. "),
        run(
            ActionId::RestoreDeletedDatabases,
            format!("This puts them back{then}:"),
            lines.join(" &&\n"),
        ),
    ))
}

/// Why no copy of its deleted databases could go on: their log must begin at entry 1, or its
/// snapshot must still be there.
fn cannot_go_on(local: &Local) -> Option<&'static str> {
    let unread = "they can't be read at this moment";
    let links = temp_dir("look").ok()?;
    let dir = local.process.dir.as_ref()?;
    symlink(dir.join("snapshots"), links.path().join("snapshots")).ok()?;
    for store in &local.process.stores {
        let (pid, name) = (local.process.pid?, store.path.file_name()?);
        symlink(
            format!("/proc/{pid}/fd/{}", store.fd),
            links.path().join(name),
        )
        .ok()?;
    }
    match info(links.path(), Limits::default()) {
        Err(_) => Some(unread),
        Ok(state) => {
            let has_snapshot = state
                .get("snapshots")
                .and_then(|value| value.as_array())
                .is_some_and(|value| !value.is_empty());
            let is_whole = has_snapshot
                || state.get("first_index").and_then(serde_json::Value::as_u64) == Some(1);
            (!is_whole).then_some("their snapshot is gone, so it must be added again")
        }
    }
}

/// What starts an op-conductor again after its process has ended, in words or as a command. A
/// service or a container is named only if this is its main process: else more runs in it.
fn restart(pid: u32) -> (&'static str, Option<String>) {
    let read =
        |name: &str| std::fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
    let group = read("cgroup");
    let parts = || group.split(['/', '\n']);
    let hexadecimal =
        |text: &&str| text.len() == 64 && text.chars().all(|letter| letter.is_ascii_hexdigit());
    if group.contains("kubepods") {
        // A pod is never deleted: its votes may be in an emptyDir.
        return (", and Kubernetes starts it again", None);
    }
    let container = parts().find_map(|part| {
        Some(part.strip_prefix("docker-")?.trim_end_matches(".scope")).filter(hexadecimal)
    });
    let container = container.or_else(|| {
        group
            .contains("/docker/")
            .then(|| parts().find(hexadecimal))
            .flatten()
    });
    let is_first = read("status")
        .lines()
        .any(|line| line.starts_with("NSpid:") && line.ends_with("\t1"));
    if let Some(container) = container.filter(|_| is_first) {
        return ("", Some(format!("docker start {}", &container[..12])));
    }
    let unit = parts()
        .filter_map(|part| part.strip_suffix(".service"))
        .next_back();
    let is_main = |unit: &&str| {
        let shown = run_with_timeout(
            "systemctl",
            &["show", "--property=MainPID", unit].map(OsStr::new),
            LIMIT,
        );
        shown.is_ok_and(|shown| shown.trim_end() == format!("MainPID={pid}"))
    };
    match unit.filter(is_main) {
        Some(unit) => ("", Some(format!("systemctl start {}", shell_quote(unit)))),
        None => ("; then start op-conductor as you do", None),
    }
}

/// Who doesn't run. Only a refused connection proves it.
fn start(live: &Live) -> Vec<RenderedStep> {
    let runs = |id: &str| {
        live.here
            .iter()
            .any(|local| local.process.id == id && local.process.pid.is_some())
    };
    let of_here = |local: &Local| {
        let (process, id, pid) = (
            &local.process,
            &local.process.id,
            local.process.pid.unwrap_or_default(),
        );
        let waits =
            |who: &str| format!("Op-conductor {pid} waits: {who} has the databases of {id}.");
        match process.stage {
            StartupStage::WaitingForLock(Some(other)) => Some(run(
                ActionId::CheckLockHolder,
                waits(&format!("process {other}")),
                format!("ps -fp {other}"),
            )),
            StartupStage::WaitingForLock(None) => {
                Some(step(ActionId::CheckLockHolder, waits("another process")))
            }
            StartupStage::Starting if local.has_volume => Some(step(
                ActionId::WaitForStart,
                format!("{id} is starting: it waits for its op-node."),
            )),
            StartupStage::Stopped if !runs(id) => Some(fault(local, Some(live)).map_or_else(
                |step| *step,
                |is_sound| {
                    let service = process.service.as_ref().map(|name| {
                        run(
                            ActionId::StartServers,
                            "Start it:",
                            format!("systemctl start {}", shell_quote(name)),
                        )
                    });
                    let why = format!(
                        "{id} doesn't run here{}. ",
                        if is_sound {
                            ", and its state is sound"
                        } else {
                            ""
                        }
                    );
                    alone(
                        live,
                        &why,
                        service.unwrap_or_else(|| {
                            step(ActionId::StartServers, "Start op-conductor as you do.")
                        }),
                    )
                },
            )),
            _ if local.is_full || !local.has_volume || local.servers.is_empty() => {
                fault(local, Some(live)).err().map(|step| *step)
            }
            _ => None,
        }
    };
    let mut steps: Vec<RenderedStep> = live.here.iter().filter_map(of_here).collect();
    let gone = live
        .voters()
        .filter(|member| member.is_down && live.at(member.id()).is_none());
    let gone: Vec<String> = gone
        .map(|member| format!("{} ({})", member.id(), member.host()))
        .collect();
    if !gone.is_empty() {
        let start = alone(
            live,
            "",
            step(
                ActionId::StartServers,
                format!("Start op-conductor on {}.", few(&gone)),
            ),
        );
        let dir = live
            .here
            .iter()
            .find_map(|local| local.process.dir.as_deref());
        steps.push(
            match dir
                .filter(|_| live.voters().filter(|member| !member.is_down).count() < live.quorum())
            {
                Some(dir) => {
                    let plan = format!("op-conductor-init recover plan {}", shell_quote_path(dir));
                    run(
                        ActionId::CreateRecoveryPlan,
                        start.text + " Are their disks lost? Then:",
                        plan,
                    )
                    .with_condition(ConditionId::ServersLost, "their disks are lost")
                }
                None => start,
            },
        );
    }
    steps
}

/// Raft's newest block and the clients' are apart: a leader that is told to go on from another
/// block doesn't sequence.
fn common_block(live: &Live, awake: &[&Member]) -> Option<RenderedStep> {
    // The leader itself, if it is here.
    let leader = live.leader.as_deref().and_then(|leader| live.at(leader));
    let (process, newest) = leader
        .into_iter()
        .chain(&live.here)
        .find_map(|local| Some((&local.process, local.newest?)))?;
    let head = live
        .head
        .as_ref()
        .filter(|_| live.goes_on == Some(false) && live.answers().count() >= live.quorum())?;
    // Its path may be a key.
    let node = process
        .flags
        .get("node.rpc")
        .and_then(RpcAddress::from_url)
        .and_then(|node| node.to_command_argument());
    let (node, next) = (
        node.unwrap_or_else(|| "OP-NODE".to_owned()),
        head.number.saturating_add(1),
    );
    let why = match newest {
        Some(newest) if newest > next => {
            let step = send(
                ActionId::ReplayBlocks,
                "This gives them back; do it on each machine:",
                replay_blocks_command(&shell_quote_path(process.dir.as_ref()?), next, &node),
            );
            return Some(alone(
                live,
                &format!("Raft has blocks up to {newest}, and the clients lost them. "),
                step,
            ));
        }
        Some(newest) if newest >= head.number => return None,
        Some(newest) => format!("Raft ends at block {newest}, and the chain went on without it. "),
        None => "Raft has no block yet, so nobody begins. ".to_owned(),
    };
    // An unhealthy leader gives the lead away each second. It stays where it is once all are
    // paused.
    if !awake.is_empty() {
        return Some(send(
            ActionId::PauseConductors,
            why + "First pause all:",
            call(awake, "conductor_pause"),
        ));
    }
    let member = |id: &str| live.answers().find(|member| member.id() == id);
    let (leader, own) = (member(live.leader.as_deref()?)?, member(&process.id)?);
    if leader.id() == own.id() {
        return Some(alone(
            live,
            &why,
            send(
                ActionId::StartSequencer,
                "Start it here:",
                curl_command(
                    &[node],
                    "admin_startSequencer",
                    &[head.hash.as_str().into()],
                ),
            ),
        ));
    }
    let params = [own.id(), &own.listed.address].map(Into::into);
    let command = curl_command(
        &[leader.rpc.to_string()],
        "conductor_transferLeaderToServer",
        &params,
    );
    Some(send(
        ActionId::TransferLeadership,
        why + "Move the lead to this machine:",
        command,
    ))
}

/// Who runs, and couldn't lead.
fn lead(live: &Live) -> Vec<RenderedStep> {
    let mut steps = Vec::new();
    let paused: Vec<&Member> = live
        .answers()
        .filter(|member| member.is("conductor_paused") == Some(true))
        .collect();
    if !paused.is_empty() {
        let names: Vec<String> = paused.iter().map(|member| member.id().to_owned()).collect();
        let (who, wake) = match paused.len() {
            1 => (format!("{} is", names[0]), "Wake it:"),
            all if all == live.members.len() => ("All are".to_owned(), "Wake them:"),
            _ => (format!("{} are", few(&names)), "Wake them:"),
        };
        steps.push(alone(
            live,
            &format!("{who} paused. "),
            send(
                ActionId::ResumeConductors,
                wake,
                call(&paused, "conductor_resume"),
            ),
        ));
    }
    for member in live.answers().filter(|_| live.goes_on.is_some()) {
        if let Some(lacks) = member.lacks {
            steps.push(step(
                ActionId::CheckDependency,
                format!(
                    "Op-conductor of {} can't reach its {lacks}. Does that run?",
                    member.id()
                ),
            ));
        } else if member.is("conductor_sequencerHealthy") == Some(false) {
            let is_leader = live.leader.as_deref() == Some(member.id());
            let then = if is_leader {
                "may lose the lead"
            } else {
                "could not take over"
            };
            steps.push(step(
                ActionId::CheckUnhealthyServer,
                format!(
                    "{} is unhealthy, and {then}: {}",
                    member.id(),
                    why(live, member)
                ),
            ));
        }
    }
    steps
}

/// The checks of op-conductor, as far as they can be repeated from here.
/// (op-conductor/health/monitor.go)
fn why(live: &Live, member: &Member) -> String {
    let (Some(local), Some(node)) = (live.at(member.id()), live.nodes.get(member.id())) else {
        return "look there.".to_owned();
    };
    let limit = |flag| {
        local
            .process
            .flags
            .get(flag)
            .and_then(|value| value.parse::<i64>().ok())
            .unwrap_or_default()
    };
    let peers = node
        .get("opp2p_peerStats")
        .and_then(|value| value.get("connected")?.as_i64());
    let least = limit("healthcheck.min-peer-count");
    if let Some(peers) = peers.filter(|peers| *peers < least) {
        return format!("its op-node has {peers} peers, and {least} are wanted.");
    }
    let made = node
        .get("optimism_syncStatus")
        .and_then(|value| value.pointer("/unsafe_l2/timestamp")?.as_i64());
    match node
        .clock
        .zip(made)
        .map(|(clock, made)| clock.saturating_sub(made))
    {
        Some(age) if age > limit("healthcheck.unsafe-interval") => {
            format!("its newest block is {} old.", span(age))
        }
        _ => "its log says why.".to_owned(),
    }
}

/// Where more is known. Silence is no reason to restart anything, and never who leads.
pub(crate) fn hint(live: &Live) -> RenderedStep {
    let hidden = live
        .here
        .iter()
        .find(|local| local.process.stage == StartupStage::PermissionDenied)
        .and_then(|local| local.process.pid);
    if let Some(pid) = hidden {
        let text = format!("Op-conductor {pid} is another user's. More is known to root:");
        return run(
            ActionId::VerifyAsRoot,
            text,
            "sudo op-conductor-init verify",
        );
    }
    if let Some(silent) = live
        .members
        .iter()
        .find(|member| member.is_silent() && live.at(member.id()).is_none())
    {
        let reason = silent.reason.unwrap_or(ProbeError::Failed);
        let text = format!(
            "{}: {reason}. More is known there ({}):",
            silent.id(),
            silent.host()
        );
        return run(
            ActionId::VerifyOtherServers,
            text,
            "op-conductor-init verify",
        );
    }
    let on = live
        .leader
        .as_ref()
        .map(|leader| format!(" on {leader}"))
        .unwrap_or_default();
    step(
        ActionId::CheckLogs,
        format!("The logs of op-conductor and op-node{on} may say why."),
    )
}
