//! Steps on a server's host: its volumes, file owners, addresses and software.

use super::{RepairStep, ServerDir, Starts};
use crate::cli::render::actions::ActionId;
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::text::shell_quote_path;
use crate::text::one_line;
use crate::verify::User;

pub(crate) fn free_space() -> RepairStep {
    let text = "Free up space on the volume, or enlarge it.";
    RepairStep::new(ActionId::FreeSpace, Starts::NoServer, text)
}

pub(crate) fn free_space_before_start() -> RepairStep {
    let text = "Free up space on the volume, or enlarge it, before you start op-conductor.";
    RepairStep::new(ActionId::FreeSpace, Starts::NoServer, text)
}

pub(crate) fn mount_read_write() -> RepairStep {
    let text = "Mount the volume read-write. If `dmesg` shows that a disk error has made it \
                read-only, first repair the disk and the file system.";
    RepairStep::new(ActionId::MountVolume, Starts::NoServer, text)
}

pub(crate) fn mount_volumes(servers: &[String]) -> RepairStep {
    let servers = join_with_and(servers);
    let text = format!("Mount the volume of {servers} before you start op-conductor there.");
    RepairStep::new(ActionId::MountVolume, Starts::NoServer, text)
}

pub(crate) fn remove_symlink_if_volume_lost(id: &str) -> RepairStep {
    let id = one_line(id);
    let text =
        format!("If the volume of {id} is lost, remove the symbolic link that points to it.");
    RepairStep::new(ActionId::RemoveSymlinkIfVolumeLost, Starts::NoServer, text)
}

pub(crate) fn copy_files_if_disk_failing() -> RepairStep {
    let text =
        "If the disk is failing, copy the files that are still readable, and verify the copy.";
    RepairStep::new(ActionId::CopyFilesIfDiskFailing, Starts::NoServer, text)
}

/// Makes `user` the owner of a server's files, with read and write access.
pub(crate) fn change_owner(dir: &ServerDir, user: &User) -> RepairStep {
    let id = one_line(&dir.id);
    let path = shell_quote_path(&dir.path);
    let owner = user.uid_and_gid();
    let text = format!(
        "Make the user that runs op-conductor the owner of the files of {id}. The command assumes \
         {owner}."
    );
    let command = format!("chown -R {owner} {path} && chmod -R u+rwX {path}");
    RepairStep::new(ActionId::ChangeOwner, Starts::NoServer, text).command(command)
}

pub(crate) fn restore_host_addresses() -> RepairStep {
    let text = "Give each host the address that the cluster has recorded for it (--verbose lists \
                them), and start op-conductor. The state is valid.";
    RepairStep::new(ActionId::RestoreHostAddresses, Starts::Manually, text)
}

/// Switches to one of these op-conductor `releases`, before the other steps.
pub(crate) fn switch_release(releases: &str) -> RepairStep {
    let text = format!("Switch to op-conductor {releases}.");
    RepairStep::new(ActionId::ChangeRelease, Starts::NoServer, text)
}

/// Runs one of these op-conductor `releases`, as the only step of a repair.
pub(crate) fn run_release(releases: &str) -> RepairStep {
    let text = format!("Run op-conductor {releases} on this state. No other change is needed.");
    RepairStep::new(ActionId::ChangeRelease, Starts::Manually, text)
}

pub(crate) fn follow_all_hints() -> RepairStep {
    let text = "Apply the fix of each error above.";
    RepairStep::new(ActionId::FollowHint, Starts::NoServer, text)
}

/// Follows the `hint` of one finding, which gets a capital letter and exactly one final full stop.
pub(crate) fn follow_hint(hint: &str) -> RepairStep {
    let hint = one_line(hint);
    let mut characters = hint.trim_end_matches('.').chars();
    let text = match characters.next() {
        Some(first) => format!("{}{}.", first.to_uppercase(), characters.as_str()),
        None => ".".to_owned(),
    };
    RepairStep::new(ActionId::FollowHint, Starts::NoServer, text)
}
