//! The operator restores a backup of any age over the present state, and undoes that.

use std::collections::BTreeSet;

use crate::stored_state::chain::Block;
use crate::stored_state::client::Client;
use crate::stored_state::disk::Disk;
use crate::stored_state::host::Outcome;
use crate::stored_state::world::World;

pub(super) fn restore(world: &mut World) {
    let present = world.present();
    let source = if world.inject("backup of another cluster", 10) {
        world.generate_other_cluster()
    } else {
        world.any_moment()
    };
    let Some(backup) = world.back_up(&source.disks) else {
        return;
    };

    restore_beside_client(world, &backup, &source.disks);

    let dir = world.write_disks(&present.disks);
    let mut seen = BTreeSet::new();
    let mut intact = Vec::new();
    for disk in &present.disks {
        if world.inject("corrupt destination", 8) {
            seen.extend(world.corrupt(&dir, disk));
        } else {
            seen.extend(disk.blocks());
            intact.push(disk.clone());
        }
    }
    let is_intact = intact == present.disks;

    let mut restored = source.disks.clone();
    let mut spellings = [dir.clone(), world.host.path_through_link(&dir)];
    let server = world.any(&source.disks);
    if present.disk(&server.id).is_some() && world.inject("restore of one server", 3) {
        let server_dir = format!("{dir}/{}", server.id);
        if world.maybe_link_server(&server_dir) {
            spellings[0] = server_dir;
        }
        spellings[0] += &format!(" --node {}", server.id);
        spellings[1] += &format!("/{0} --node {0}", server.id);
        restored = vec![server];
    }
    world.shuffle(&mut spellings);
    world.disturb_environment(&dir);

    let preview = world.run(&format!("restore {backup} {} --dry-run", spellings[0]));
    let rule = "restore: a dry run or a refusal changes nothing";
    world.check(rule, world.holds(&dir, &intact));
    let command = format!("restore {backup} {} --force", spellings[1]);
    let first = world.run(&command);
    world.check(
        "restore: a dry run agrees with the real run, however the destination is spelled",
        preview.status == first.status && preview.refused_by() == first.refused_by(),
    );
    if !first.is_success() {
        world.check(rule, world.holds(&dir, &intact));
    }
    if is_intact && present.have_all_run() && restored == present.disks {
        let rule = "restore: a backup of the present state needs no --allow";
        world.check(rule, first.is_success());
    }

    let refused_by = first.refused_by();
    if !first.is_success() && refused_by.is_empty() {
        return;
    }
    // The server with the most up-to-date log determines the head of the restored cluster.
    let leader = restored.iter().max_by_key(|disk| disk.position());
    let is_unchanged = restored.iter().all(|disk| intact.contains(disk));
    if let Some(new_head) = leader.and_then(Disk::head)
        && let Some(lost) = world.tree.provable_loss(present.head, &seen, new_head)
        && !is_unchanged
    {
        world.trace.push(format!("loses block {}", lost.number));
        let rule = "restore: discarding an acknowledged block needs --allow";
        if world.check(rule, refused_by.contains("GUARD-004")) {
            // The program may also find a higher block in the corrupt part of a log.
            seen.extend(present.disks.iter().flat_map(Disk::blocks));
            let named = seen.iter().filter(|block| block.number >= lost.number);
            world.check(
                "restore: the refusal names the highest discarded block",
                first.names_any(&["GUARD-004"], named),
            );
        }
    }

    let done = if first.is_success() {
        first
    } else if world.random.one_in(2) {
        world.run(&(command + &first.allow_flag()))
    } else {
        return;
    };
    if is_intact {
        world.check("restore: --allow overrides a refusal", done.is_success());
    }
    if done.is_success() {
        let rule = "restore: the restored state is that of the backup";
        world.check(rule, world.holds(&dir, &restored));
        if is_intact {
            undo(world, &dir, &done);
        }
    }
}

/// Previews the restore of `backup`, which holds `disks`, on a host that has lost its state but not its
/// execution client.
fn restore_beside_client(world: &mut World, backup: &str, disks: &[Disk]) {
    let latest = world.present().head;
    let heads: BTreeSet<Block> = disks.iter().filter_map(Disk::head).collect();
    let Some(&highest) = heads.last() else {
        return;
    };
    let client = Client::start(&world.tree, Some(latest));
    let url = client.url();
    let outcome = world.run(&format!(
        "restore {backup} empty-disk --dry-run --execution-rpc {url}"
    ));
    if heads.len() == 1 && highest == latest {
        let rule = "restore: a client at the head of the backup refuses nothing";
        world.check(rule, !outcome.refused_by().contains("GUARD-004"));
    } else if highest.number < latest.number {
        let rule = "restore: a client with blocks that the backup lacks needs --allow";
        world.check(rule, !outcome.is_success());
    }
}

fn undo(world: &mut World, dir: &str, restore: &Outcome) {
    let Some(replaced) = restore.json["replaced"].as_str() else {
        return;
    };
    world.maybe_lose_file_times(dir);
    let undone = world.run(&format!("restore {replaced} --force"));
    world.check(
        "restore: an undo of unchanged servers needs no --allow",
        undone.is_success() && world.holds(dir, &world.present().disks),
    );
    if let Some(second) = undone.json["replaced"].as_str()
        && world.inject("wildcard that matches two replaced directories", 4)
    {
        let outcome = world.run(&format!("restore {replaced} {second} --force"));
        let rule = "restore: replaced state is never a destination";
        world.check(rule, !outcome.is_success());
    }
}
