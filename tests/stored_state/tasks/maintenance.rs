//! Routine work on an intact cluster, after which the service must start and back up its state.

use crate::stored_state::disk::Disk;
use crate::stored_state::host::HAS_SERVICE_USER;
use crate::stored_state::world::{Moment, World};

#[derive(Debug, Clone, Copy)]
enum Operation {
    Backup,
    Compact,
    Salvage,
    RestoreDryRun,
    Restore,
    RestoreOneServer,
    Recover,
}

const OPERATIONS: &[(Operation, usize)] = &[
    (Operation::Backup, 1),
    (Operation::Compact, 1),
    (Operation::Salvage, 1),
    (Operation::RestoreDryRun, 1),
    (Operation::Restore, 2),
    (Operation::RestoreOneServer, 2),
    (Operation::Recover, 2),
];

/// Checks that the program accepts state that Raft has produced without a fault.
pub(super) fn restart(world: &mut World) {
    let present = world.present();
    let dir = world.write_disks(&present.disks);
    world.maybe_link_server(&format!("{dir}/{}", present.disks[0].id));
    world.disturb_environment(&dir);

    if present.have_all_run() {
        let report = world.run(&format!("verify {dir}"));
        world.check("verify: intact state has no error", report.is_success());
    }
    for disk in present.disks.iter().filter(|disk| disk.has_run()) {
        let is_accepted = prepare_start(world, &dir, &present, disk);
        world.check(
            "generate: --if-absent keeps intact state",
            is_accepted && world.holds(&dir, std::slice::from_ref(disk)),
        );
    }
    let backup = world.try_back_up(&dir, &present.disks);
    world.check("backup: intact state can be backed up", backup.is_some());
}

/// Runs a command that keeps all blocks, possibly as root and possibly not to its end.
pub(super) fn maintain(world: &mut World) {
    let present = world.present();
    if !present.have_all_run() {
        return;
    }
    let dir = world.write_disks(&present.disks);
    let Some(command) = prepare_operation(world, &dir, &present) else {
        return;
    };
    world.disturb_environment(&dir);
    world.host.switch_to_service_user();
    if world.inject_if(*HAS_SERVICE_USER, "root beside the service user", 2) {
        world.host.is_service_user = false;
    }
    if world.inject_kill(2) {
        world.run_and_kill(&command);
        // Exemption: after the commit point, the operator repeats the command, because a mix of old
        // and new files must block the service.
        if world.host.has_committed_stage() {
            world.run(&command);
        }
    } else {
        let outcome = world.run(&command);
        world.check("maintenance: the command succeeds", outcome.is_success());
    }
    world.host.is_service_user = *HAS_SERVICE_USER;

    let server = world.any(&present.disks);
    let can_start = prepare_start(world, &dir, &present, &server);
    if !world.check("maintenance: the service can start afterwards", can_start) {
        return;
    }
    let mut disks = Vec::new();
    for old in &present.disks {
        let server_dir = format!("{dir}/{}", old.id);
        disks.extend(Disk::read(&world.host.path(&server_dir)));
        if *HAS_SERVICE_USER {
            let rule = "maintenance: the service user owns the state afterwards";
            world.check(rule, world.host.service_user_owns(&server_dir));
        }
    }
    let recovered = disks.iter().filter(|disk| {
        let branch = disk.head().map(|head| world.tree.branch(head));
        !disk.has_run() && branch.is_some_and(|branch| branch.contains(&present.head))
    });
    // Exemption: `salvage` leaves out the entries before a gap that the snapshot covers, because Raft
    // does not need them.
    let mut salvaged = present.disks.clone();
    if command.starts_with("salvage ") {
        salvaged[0].remove_entries_before_gap();
    }
    world.check(
        "maintenance: all servers keep their state, or all are recovered",
        recovered.count() == present.disks.len()
            || world.holds(&dir, &present.disks)
            || world.holds(&dir, &salvaged),
    );
    let backup = world.try_back_up(&dir, &disks);
    let rule = "maintenance: the service can make a backup afterwards";
    world.check(rule, backup.is_some());
}

/// Chooses an operation, creates the files that it needs, and returns its command.
fn prepare_operation(world: &mut World, dir: &str, present: &Moment) -> Option<String> {
    let discard = world.any(&["", "--discard-replaced"]);
    Some(match world.choose("maintenance", OPERATIONS) {
        Operation::Backup => format!("backup {dir} manual-backups"),
        Operation::Compact => format!("compact {dir} --in-place {discard}"),
        Operation::Salvage => format!("salvage {dir}/{} --in-place", present.disks[0].id),
        Operation::RestoreDryRun => {
            format!("restore {} {dir} --dry-run", world.back_up(&present.disks)?)
        }
        Operation::Restore => {
            let backup = world.back_up(&present.disks)?;
            format!("restore {backup} {dir} --force {discard}")
        }
        Operation::RestoreOneServer => {
            let leader = present.disks.iter().max_by_key(|disk| disk.position())?;
            let backup = world.back_up(std::slice::from_ref(leader))?;
            let server_dir = format!("{dir}/{}", leader.id);
            world.maybe_link_server(&server_dir);
            let command = format!("restore {backup} {server_dir} --force {discard}");
            let preview = world.run(&format!("{command} --dry-run"));
            let accepted = overrides_for_one_server(world, present, leader);
            command + &world.accept_refusals(&preview, &accepted)
        }
        Operation::Recover => {
            world.run(&format!("recover plan {dir} --output plan.json"));
            format!("recover apply plan.json {dir}")
        }
    })
}

/// Returns the checks that may refuse to restore only `server`, although it has the most advanced log.
fn overrides_for_one_server(world: &World, present: &Moment, server: &Disk) -> Vec<&'static str> {
    let mut overrides = vec!["GUARD-005"];
    // Exemption: a server that missed an election looks like one that has lost its vote in it.
    if server.vote_term() < server.term() {
        overrides.push("GUARD-003");
    }
    // Exemption: a peer's proposal on another branch looks like a committed block.
    if let Some(branch) = server.head().map(|head| world.tree.branch(head)) {
        let mut heads = present.disks.iter().filter_map(Disk::head);
        if heads.any(|head| !branch.contains(&head)) {
            overrides.push("GUARD-004");
        }
    }
    overrides
}

/// Runs the `ExecStartPre` of deploy/systemd for one server, and returns whether it succeeds.
fn prepare_start(world: &mut World, dir: &str, present: &Moment, server: &Disk) -> bool {
    let head = world.write_block(world.moments[0].head);
    let command = format!(
        "generate --if-absent --only {} --output-dir {dir} --unsafe-head {head} {}",
        server.id,
        present.member_flags()
    );
    world.run(&command).is_success()
}
