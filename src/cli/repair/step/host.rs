//! The wording and commands of the actions on a server's host.

use super::Instruction;
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::text::shell_quote_path;
use crate::cli::repair::{HostAction, ServerDir};
use crate::text::one_line;
use crate::verify::User;

/// Renders an action on a host.
pub(super) fn render(action: &HostAction) -> Instruction {
    match action {
        HostAction::FreeSpace => Instruction::new("Free up space on the volume, or enlarge it."),
        HostAction::FreeSpaceBeforeStart => Instruction::new(
            "Free up space on the volume, or enlarge it, before you start op-conductor.",
        ),
        HostAction::MountReadWrite => Instruction::new("Mount the volume read-write."),
        HostAction::MountVolumes { servers } => Instruction::new(format!(
            "Mount the volume of {} before you start op-conductor there.",
            join_with_and(servers)
        )),
        HostAction::RemoveSymlink { id } => Instruction::new(format!(
            "If the volume of {} is lost, remove the symbolic link that points to it.",
            one_line(id)
        )),
        HostAction::CopyReadableFiles => Instruction::new(
            "If the disk is failing, copy the files that are still readable, and verify the copy.",
        ),
        HostAction::ChangeOwner { dir, owner } => change_owner(dir, owner),
        HostAction::RestoreAddresses => Instruction::new(
            "Give each host the address that the cluster has recorded for it (--verbose lists \
             them), and start op-conductor. The state is valid.",
        ),
        HostAction::SwitchRelease { releases } => {
            Instruction::new(format!("Switch to op-conductor {releases}."))
        }
        HostAction::RunRelease { releases } => Instruction::new(format!(
            "Run op-conductor {releases} on this state. No other change is needed."
        )),
        HostAction::ApplyAllFixes => Instruction::new("Apply the fix of each error above."),
        HostAction::FollowHint { hint } => Instruction::new(hint_as_sentence(&one_line(hint))),
    }
}

fn change_owner(dir: &ServerDir, user: &User) -> Instruction {
    let id = one_line(&dir.id);
    let path = shell_quote_path(&dir.path);
    let owner = user.uid_and_gid();
    Instruction::with_command(
        format!(
            "Make the user that runs op-conductor the owner of the files of {id}. The command \
             assumes {owner}."
        ),
        format!("chown -R {owner} {path} && chmod -R u+rwX {path}"),
    )
}

/// Gives the hint of a finding a capital letter and exactly one final full stop.
fn hint_as_sentence(hint: &str) -> String {
    let mut characters = hint.trim_end_matches('.').chars();
    match characters.next() {
        Some(first) => format!("{}{}.", first.to_uppercase(), characters.as_str()),
        None => ".".to_owned(),
    }
}
