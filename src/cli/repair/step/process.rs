//! The wording of the actions that start and stop op-conductor.
//!
//! The command depends on how op-conductor is deployed, so a step has one only if the systemd
//! service of its server is known.

use super::Instruction;
use crate::cli::render::actions::systemctl_command;
use crate::cli::render::server_lists::{ids_with_noun, ids_with_verb, join_with_and, join_with_or};
use crate::cli::render::text::shell_quote;
use crate::cli::repair::{ProcessAction, StateOrigin, StopReason};
use crate::text::one_line;

/// Renders a start or a stop.
pub(super) fn render(action: &ProcessAction) -> Instruction {
    let text = describe(action);
    match action {
        ProcessAction::StopForRejoin {
            service: Some(service),
            ..
        } => Instruction::with_command(text, systemctl_command("stop", service)),
        ProcessAction::StartEmpty {
            service: Some(service),
            ..
        } => Instruction::with_command(text, systemctl_command("start", service)),
        _ => Instruction::new(text),
    }
}

/// Returns the wording of a start or a stop.
fn describe(action: &ProcessAction) -> String {
    match action {
        ProcessAction::StopAll(reason) => stop_all_text(*reason).to_owned(),
        ProcessAction::Stop { servers } => format!(
            "Stop op-conductor on {}, and keep the directories.",
            join_with_and(servers)
        ),
        ProcessAction::StopForRejoin { id, .. } => format!(
            "Stop op-conductor on server {}, and make sure that it does not restart.",
            one_line(id)
        ),
        ProcessAction::EnsureRunning { servers } => format!(
            "Make sure that op-conductor is running on {}.",
            ids_with_noun(servers)
        ),
        ProcessAction::StartFirst {
            servers,
            up_to_date,
            may_have_leader,
        } => {
            let start = if *may_have_leader {
                "If the cluster has no leader, start"
            } else {
                "Start"
            };
            format!(
                "{start} op-conductor on {} first, and wait until {} is the leader. Only {} all \
                 entries, so another leader could lose committed entries.",
                join_with_and(servers),
                join_with_or(up_to_date),
                ids_with_verb(up_to_date, "has", "have")
            )
        }
        ProcessAction::StartRemaining { servers } => {
            format!("Then start op-conductor on {}.", join_with_and(servers))
        }
        ProcessAction::StartEmpty { id, .. } => format!(
            "Start op-conductor on server {} with an empty directory and --raft.bootstrap=false.",
            one_line(id)
        ),
        ProcessAction::StartRecovered { initial_leader, .. } => {
            start_recovered_text(initial_leader.as_deref())
        }
        ProcessAction::StartAfterCut { servers } => format!(
            "Start op-conductor on {}. Check the address before you repeat the change.",
            join_with_and(servers)
        ),
        ProcessAction::StartAwaitedVoter { voters, changed } => format!(
            "Start op-conductor on {} with --raft.bootstrap=false, and check that {} listens at \
             {}.",
            join_with_or(voters),
            one_line(&changed.id),
            one_line(&changed.address)
        ),
        ProcessAction::StartInitialLeader { id } => format!(
            "Start op-conductor on server {}, because the first election requires it.",
            one_line(id)
        ),
        ProcessAction::StartUncheckedInitialLeader { id } => format!(
            "Start op-conductor on {id} too. If the state of {id} is lost, generate the state of \
             all servers again with another --initial-leader.",
            id = one_line(id)
        ),
        ProcessAction::StartOnlyWithSameOrigin { id, origin } => format!(
            "Start {} only if all other members began from the same {}, or joined that cluster \
             later.",
            one_line(id),
            origin_name(*origin)
        ),
        ProcessAction::StartWithId { id } => format!(
            "Start op-conductor with --raft.server.id={}, and do not change this id again.",
            shell_quote(id)
        ),
    }
}

fn stop_all_text(reason: StopReason) -> &'static str {
    match reason {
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
    }
}

fn start_recovered_text(initial_leader: Option<&str>) -> String {
    let mut text = "Start every op-conductor with --raft.bootstrap=false.".to_owned();
    if let Some(id) = initial_leader {
        text += &format!(
            " Server {} must be running for the first election.",
            one_line(id)
        );
    }
    text
}

/// Names the source of unused state, to complete "began from the same ...".
pub(crate) fn origin_name(origin: StateOrigin) -> &'static str {
    match origin {
        StateOrigin::Generate => "`generate` command",
        StateOrigin::Recovery => "recovery plan",
    }
}
