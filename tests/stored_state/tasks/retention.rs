//! Timers fill a directory with backups. The operator restores the latest one, or prunes them.

use std::collections::BTreeSet;
use std::fs;

use jiff::{SignedDuration, Timestamp};

use super::recovery::planned_head;
use crate::stored_state::backup::{ARCHIVE_EXTENSION, move_and_redate};
use crate::stored_state::disk::{Disk, LOG_FILE};
use crate::stored_state::host::{Outcome, items, text};
use crate::stored_state::world::{Moment, World};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Ordinary,
    OtherCluster,
    /// The servers have lost their disks, and were started on empty ones.
    Empty,
    /// The state was generated again by mistake, at the first block.
    Regenerated,
    UnmountedSnapshots,
    GoTool,
}

const KINDS: &[(Kind, usize)] = &[
    (Kind::Ordinary, 8),
    (Kind::OtherCluster, 1),
    (Kind::Empty, 1),
    (Kind::Regenerated, 1),
    (Kind::UnmountedSnapshots, 1),
    (Kind::GoTool, 1),
];

/// The truth about a backup in the directory `all`.
struct Backup {
    name: String,
    kind: Kind,
    date: Timestamp,
    disks: Vec<Disk>,
    is_corrupt: bool,
    is_linked: bool,
}

impl Backup {
    fn path(&self) -> String {
        format!("all/{}", self.name)
    }

    fn is_foreign(&self) -> bool {
        self.kind == Kind::OtherCluster
    }

    /// Returns the number of the highest block of a server, or `None` if the backup has no valid
    /// state of that server.
    fn height(&self, id: &str) -> Option<u64> {
        if self.is_corrupt {
            return None;
        }
        let disk = self.disks.iter().find(|disk| disk.id == id)?;
        Some(disk.head().map_or(0, |head| head.number))
    }

    /// Returns the disks whose head is still acknowledged, because no recovery has abandoned it.
    fn valuable_disks(&self, world: &World) -> Vec<&Disk> {
        let acknowledged = world.tree.branch(world.present().head);
        let disks = self.disks.iter().filter(|disk| {
            disk.head()
                .is_some_and(|head| self.is_foreign() || acknowledged.contains(&head))
        });
        disks.collect()
    }
}

pub(super) fn keep_backups(world: &mut World) {
    fs::create_dir(world.host.path("all")).unwrap();
    let is_per_server = world.inject("each host backs up its own server", 2);
    let other_cluster = world.generate_other_cluster();
    let mut times: Vec<usize> = (0..2 + world.random.below(3))
        .map(|_| world.random.index(world.moments.len()))
        .collect();
    times.sort_unstable();

    let mut backups = Vec::new();
    let mut date: Timestamp = "2024-01-01T00:00:00Z".parse().unwrap();
    for time in times {
        date += SignedDuration::from_hours(1);
        let kind = world.choose("backup", KINDS);
        let moment = world.moments[time].clone();
        let mut disks = match kind {
            Kind::OtherCluster => other_cluster.disks.clone(),
            Kind::Empty => moment
                .disks
                .iter()
                .map(|disk| Disk::empty(&disk.id))
                .collect(),
            Kind::Regenerated => {
                let head = world.tree.branch(moment.head).pop().unwrap();
                world.generate_state(&Moment { head, ..moment }).disks
            }
            _ => moment.disks,
        };
        if is_per_server {
            disks.truncate(2);
            disks = vec![world.any(&disks)];
        }
        backups.extend(create_backup(world, kind, disks, date));
    }
    if backups.is_empty() {
        return;
    }
    world.maybe_lose_file_times("all");

    check_listing(world, &backups);
    if world.random.one_in(2) {
        restore_latest(world, backups);
    } else {
        prune(world, &backups);
    }
}

fn create_backup(
    world: &mut World,
    kind: Kind,
    disks: Vec<Disk>,
    mut date: Timestamp,
) -> Option<Backup> {
    if world.inject("wrong clock of a backup host", 5) {
        const YEAR_HOURS: i64 = 365 * 24;
        date += SignedDuration::from_hours(world.any(&[-YEAR_HOURS, 24, 100 * YEAR_HOURS]));
    }
    let mut backup = Backup {
        name: date.strftime("raft-backup-%Y%m%d-%H%M%S").to_string(),
        kind,
        date,
        disks,
        is_corrupt: false,
        is_linked: false,
    };
    let disks = &backup.disks;
    if kind == Kind::GoTool {
        if disks.iter().any(|disk| disk.snapshot.is_some()) {
            return None;
        }
        world.write_go_backup(disks, &backup.path(), date);
    } else {
        let created = if kind == Kind::UnmountedSnapshots {
            let dir = world.write_disks(disks);
            world.unmount_snapshots(&dir, &disks[0]);
            world.try_back_up(&dir, disks)?
        } else {
            world.back_up(disks)?
        };
        if let [disk] = &disks[..] {
            backup.name += &format!("-{}", disk.id);
        }
        if created.ends_with(ARCHIVE_EXTENSION) {
            backup.name += ARCHIVE_EXTENSION;
        }
        let path = world.host.path(&backup.path());
        move_and_redate(&world.host.path(&created), &path, date);
    }
    world.trace.push(format!("is stored as {}", backup.path()));

    backup.is_corrupt = world.inject("truncated backup", 7);
    if backup.is_corrupt {
        let mut file = world.host.path(&backup.path());
        if !backup.name.ends_with(ARCHIVE_EXTENSION) {
            file = file.join(&disks[0].id).join(LOG_FILE);
        }
        fs::write(&file, &fs::read(&file).unwrap()[..500]).unwrap();
    }
    backup.is_linked = world.inject("linked backup", 10);
    if backup.is_linked {
        world.host.move_to_volume(&backup.path());
    }
    Some(backup)
}

fn check_listing(world: &mut World, backups: &[Backup]) {
    let listing = world.run("backups list all");
    let rows = items(&listing.json["backups"]);
    let listed: BTreeSet<&str> = rows.iter().map(|row| text(&row["name"])).collect();
    let existing = backups.iter().map(|backup| &*backup.name).collect();
    world.check("backups: the list has every backup", listed == existing);

    let readable_count = rows.iter().filter(|row| row["problem"].is_null()).count();
    let metrics = world.run_for_metrics("backups list all");
    let mut is_true = true;
    for (series, value) in metrics.lines().filter_map(|line| line.rsplit_once(' ')) {
        if series.starts_with("op_conductor_init_backups{") {
            is_true &= value.parse() == Ok(readable_count);
        } else if series.starts_with("op_conductor_init_latest_backup_timestamp_seconds{") {
            let mut dates = backups.iter().map(|backup| backup.date.as_second());
            is_true &= dates.any(|date| value.parse() == Ok(date));
        }
    }
    world.check("backups: the metrics agree with the list", is_true);
}

/// Lets `restore` and `recover plan` choose from the directory.
fn restore_latest(world: &mut World, mut backups: Vec<Backup>) {
    let backup = &backups[world.random.index(backups.len())];
    let has_unreadable_backup = !backup.name.ends_with(ARCHIVE_EXTENSION)
        && world.inject_unreadable("unreadable backup", 8);
    if has_unreadable_backup {
        world.host.make_unreadable(&backup.path());
    }

    let command = "restore all restored --force";
    let mut restore = world.run_and_accept(command, &["GUARD-005"]);
    if !has_unreadable_backup && is_refused_for_two_clusters(&restore, &backups) {
        // Exemption: a refusal is accepted, because nothing in the backups of two clusters says
        // which one is wanted. The hint says to move the other cluster's backups away.
        for foreign in backups.iter().filter(|backup| backup.is_foreign()) {
            let host = &world.host;
            fs::rename(host.path(&foreign.path()), host.path(&foreign.name)).unwrap();
        }
        backups.retain(|backup| !backup.is_foreign());
        restore = world.run_and_accept(command, &["GUARD-005"]);
    }
    let restored_path = text(&restore.json["plan"]["backup"]);
    let restored = backups
        .iter()
        .find(|backup| restore.is_success() && restored_path.ends_with(&backup.name));
    if let Some(restored) = restored {
        let rule = "restore: the restored state is that of the backup";
        world.check(rule, world.holds("restored", &restored.disks));
        check_choice(world, &backups, &[restored], &restore);
    }
    // Exemption: an unreadable backup does not show its blocks.
    if !has_unreadable_backup {
        check_later_blocks(world, &backups, restored, &restore);
    }

    let plan = world.run("recover plan all");
    let inputs = plan.json["plan"]["inputs"].to_string();
    let planned = backups
        .iter()
        .filter(|backup| inputs.contains(&backup.name));
    let planned: Vec<&Backup> = planned.collect();
    if !planned.is_empty() {
        check_choice(world, &backups, &planned, &plan);
        if let Some(head) = planned_head(&plan)
            && !has_unreadable_backup
        {
            let keeps_blocks = head.number >= best_height(world, &backups, planned[0]);
            world.check(
                "recover: discarding a block of a skipped backup needs RECOVER-003",
                keeps_blocks || plan.refused_by().contains("RECOVER-003"),
            );
        }
        if let Some(restored) = restored {
            let rule = "backups: restore and recover plan choose the same backup";
            world.check(rule, inputs.contains(&restored.name));
        }
    }
    let has_blocks = backups
        .iter()
        .any(|backup| !backup.is_corrupt && !backup.valuable_disks(world).is_empty());
    // Exemption: the operator must choose if there is a nonvoter, which needs `--initial-leader`, a
    // second cluster, or an unreadable backup, which may be the latest one.
    let mut disks = backups.iter().flat_map(|backup| &backup.disks);
    let has_nonvoter = disks.any(|disk| disk.has_run() && !disk.is_voter());
    if has_blocks
        && !has_nonvoter
        && !has_unreadable_backup
        && !backups.iter().any(Backup::is_foreign)
    {
        world.check(
            "backups: a valid backup yields a plan, or is named in the refusal",
            planned_head(&plan).is_some() || backups.iter().any(|backup| names(&plan, backup)),
        );
    }
}

/// Checks that `restore` has left no acknowledged block behind, or has named a backup that can be
/// restored instead.
fn check_later_blocks(
    world: &mut World,
    backups: &[Backup],
    restored: Option<&Backup>,
    outcome: &Outcome,
) {
    if let Some(restored) = restored {
        let heights = restored.disks.iter().map(|disk| restored.height(&disk.id));
        world.check(
            "restore: no acknowledged block of a skipped backup is discarded",
            heights.max().flatten() >= Some(best_height(world, backups, restored)),
        );
    } else if text(&outcome.json["error"]["message"]).contains("later blocks") {
        let hint = text(&outcome.json["error"]["hint"]);
        let command = hint.lines().last().unwrap().trim();
        let command = command.trim_start_matches("op-conductor-init ");
        let named = world.run_and_accept(&format!("{command} --dry-run"), &["GUARD-005"]);
        world.check(
            "restore: a backup that it refuses to choose can be named",
            named.is_success() || !named.refused_by().is_empty(),
        );
    }
}

/// Returns the highest acknowledged block in any valid backup of the cluster of `chosen`.
fn best_height(world: &World, backups: &[Backup], chosen: &Backup) -> u64 {
    let mut best = 0;
    for backup in backups {
        if backup.is_corrupt || backup.is_foreign() != chosen.is_foreign() {
            continue;
        }
        for disk in backup.valuable_disks(world) {
            best = best.max(backup.height(&disk.id).unwrap());
        }
    }
    best
}

/// Returns whether the command's error names a backup of each cluster.
fn is_refused_for_two_clusters(outcome: &Outcome, backups: &[Backup]) -> bool {
    let error = text(&outcome.json["error"]["message"]);
    let mut named = backups.iter().filter(|backup| error.contains(&backup.name));
    named.clone().any(Backup::is_foreign) && named.any(|backup| !backup.is_foreign())
}

/// Returns whether the output lists `backup` as used or skipped, or names it in its error.
fn names(outcome: &Outcome, backup: &Backup) -> bool {
    let places = ["/plan/backup", "/plan/inputs", "/skipped", "/error"];
    let mut values = places
        .iter()
        .filter_map(|place| outcome.json.pointer(place));
    values.any(|value| value.to_string().contains(&backup.name))
}

/// Checks the backups that a command has chosen against those that it has passed over.
fn check_choice(world: &mut World, backups: &[Backup], chosen: &[&Backup], outcome: &Outcome) {
    let is_foreign = chosen[0].is_foreign();
    let best_height = best_height(world, backups, chosen[0]);
    let mut best_named_height = 0;
    for backup in backups {
        if backup.is_corrupt || backup.is_foreign() != is_foreign {
            continue;
        }
        if names(outcome, backup) {
            for disk in &backup.disks {
                best_named_height = best_named_height.max(backup.height(&disk.id).unwrap());
            }
        }
    }
    let rule = "backups: a more advanced backup is not passed over in silence";
    world.check(rule, best_named_height >= best_height);
    if best_height > 0 {
        let rule = "backups: an empty backup does not take the place of one with blocks";
        world.check(rule, chosen.iter().all(|backup| backup.kind != Kind::Empty));
    }

    // Exemption: a backup from the future has no place in time, and an empty one has no cluster.
    let latest = backups.iter().max_by_key(|backup| backup.date).unwrap();
    if latest.date < Timestamp::now() && latest.disks.iter().all(Disk::has_run) {
        let is_same_cluster = chosen
            .iter()
            .all(|backup| backup.is_foreign() == latest.is_foreign());
        // Exemption: the cluster of a backup without a readable manifest cannot be known.
        let is_anonymous = latest.is_corrupt
            && (latest.kind == Kind::GoTool || latest.name.ends_with(ARCHIVE_EXTENSION));
        let rule = "backups: another cluster does not take the place of the latest backup";
        world.check(rule, is_same_cluster || is_anonymous);
    }
}

fn prune(world: &mut World, backups: &[Backup]) {
    let keep_count = world.any(&[1, 1, 2]);
    let command = format!("backups prune all --keep {keep_count}");
    let is_killed = world.inject_kill(6);
    let mut outcomes = None;
    if is_killed {
        world.run_and_kill(&command);
    } else {
        outcomes = Some([
            world.run(&format!("{command} --dry-run")),
            world.run(&command),
        ]);
    }
    let (kept, removed): (Vec<&Backup>, Vec<&Backup>) = backups
        .iter()
        .partition(|backup| world.host.path(&backup.path()).try_exists().unwrap());

    for backup in &removed {
        world.trace.push(format!("{} is removed", backup.name));
        let is_superseded = backup.valuable_disks(world).iter().all(|disk| {
            let rivals = kept
                .iter()
                .filter(|kept| kept.is_foreign() == backup.is_foreign());
            rivals.filter_map(|kept| kept.height(&disk.id)).max() >= backup.height(&disk.id)
        });
        let rule = "prune: the most advanced valid backup of each server remains";
        world.check(rule, is_superseded);
    }

    let Some([preview, outcome]) = outcomes else {
        return;
    };
    let reported = items(&outcome.json["pruned"]["removed"]).iter().map(text);
    world.check(
        "prune: a dry run and the report agree with what is removed",
        preview.json["pruned"] == outcome.json["pruned"]
            && BTreeSet::from_iter(reported)
                == removed.iter().map(|backup| &*backup.name).collect(),
    );
    // Exemption: after a fault, `prune` may keep more, because the latest backup may not be the best.
    let is_routine = backups
        .windows(2)
        .all(|pair| is_routine(&pair[0], &pair[1]));
    if is_routine && backups.len() > keep_count {
        let rule = "prune: without a fault, exactly the latest backups remain";
        let oldest_kept = &backups[backups.len() - keep_count];
        world.check(
            rule,
            kept.len() == keep_count && kept[0].name == oldest_kept.name,
        );
    }
}

/// Returns whether two backups are free of faults, and the later one is ahead in every respect.
fn is_routine(earlier: &Backup, later: &Backup) -> bool {
    let are_ordinary = [earlier, later]
        .iter()
        .all(|backup| backup.kind == Kind::Ordinary && !backup.is_corrupt && !backup.is_linked);
    are_ordinary
        && (earlier.date..Timestamp::now()).contains(&later.date)
        && earlier.disks.len() == later.disks.len()
        && earlier.disks.iter().zip(&later.disks).all(|(old, new)| {
            old.id == new.id
                && new.has_run()
                && old.position() <= new.position()
                && old.head() <= new.head()
        })
}
