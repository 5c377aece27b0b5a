//! Planned work on a stopped cluster, which must succeed whatever has happened to it before.

use std::collections::BTreeSet;
use std::fs;

use super::{Layout, Site};
use crate::stored_state::backup::open_archive;
use crate::stored_state::disk::Disk;
use crate::stored_state::host::{Outcome, items, text};

impl Site<'_> {
    /// Backs up all servers to `directory`, and returns the path of the backup.
    pub(super) fn back_up(&mut self, directory: &str, is_archive: bool) -> String {
        let dirs = self.server_dirs();
        let outcome = self.run(&format!("backup {dirs} {directory} --archive={is_archive}"));
        self.check(
            "backup: intact state can be backed up",
            outcome.has_stored_backup(),
        );
        text(&outcome.json["backup"]).to_owned()
    }

    pub(super) fn back_up_and_prune(&mut self) {
        // A backup can also be taken between a reorg and the block that outgrows the old branch.
        let is_during_reorg = self.world().inject("backup during a reorg", 5);
        if is_during_reorg {
            self.cluster.begin_reorg();
            self.write_disks();
        }
        let is_archive = self.world().inject("backup as an archive", 3);
        let backup = self.back_up("backups", is_archive);
        if is_during_reorg || self.world().inject("backup in both forms", 3) {
            let other = self.back_up("other-form", !is_archive);
            self.compare_forms([&backup, &other]);
        }
        self.backups.push((backup, self.now()));
        self.cluster.finish_reorg();

        let pruned = self.run("backups prune backups --keep 2");
        self.check("prune: valid backups can be pruned", pruned.is_success());
        let host = &self.cluster.world.host;
        self.backups.retain(|(path, _)| host.path(path).exists());
        self.check_metrics();
    }

    /// Runs the read-only commands on a backup as a directory and as an archive.
    fn compare_forms(&mut self, backups: [&str; 2]) {
        let id = self.now().disks[0].id.clone();
        for command in [
            "verify {}",
            "backups verify {}",
            "info {}",
            "log stats {}/ID",
        ] {
            let [one, other] = backups.map(|backup| {
                let outcome = self.run(&command.replace("ID", &id).replace("{}", backup));
                (outcome.status, finding_ids(&outcome))
            });
            self.check("a backup and its archive are judged alike", one == other);
        }
    }

    /// Checks that the alert about an old backup watches every member, and no removed server.
    fn check_metrics(&mut self) {
        let now = self.now();
        let metrics = self.world().run_for_metrics("backups list backups");
        let mut watched: BTreeSet<&str> = metrics
            .lines()
            .filter(|line| line.starts_with("op_conductor_init_latest_backup_timestamp_seconds{"))
            .filter_map(|line| line.split("server=\"").nth(1)?.split('"').next())
            .collect();
        let members: BTreeSet<&str> = now.disks.iter().map(|disk| &*disk.id).collect();
        // Exemption: backups from before a change of all addresses look like those of another
        // cluster, whose servers stay in the metrics until the operator moves those backups away.
        for (_, earlier) in &self.backups {
            if earlier.members.servers.iter().all(|old| {
                now.members
                    .servers
                    .iter()
                    .all(|new| new.address != old.address)
            }) {
                watched.retain(|id| members.contains(id) || earlier.members.server(id).is_none());
            }
        }
        // Exemption: a removed server may stay while the latest backup is behind an earlier one,
        // because that backup may be of a server which has missed a change of the members.
        let is_most_advanced = (self.backups.iter())
            .all(|(_, earlier)| earlier.head == now.head || earlier.head.number < now.head.number);
        let is_exact = watched == members || (watched.is_superset(&members) && !is_most_advanced);
        self.check("backups: the metrics have the present members", is_exact);
    }

    pub(super) fn compact(&mut self) {
        let is_done = self.hosts().into_iter().all(|(dir, _)| {
            self.replace(&format!("compact {dir} --in-place"))
                .is_success()
        });
        let is_kept = self.holds(&self.now());
        self.check("compact: intact state is kept", is_done && is_kept);
    }

    /// Replaces the directories of most servers with their salvaged state.
    pub(super) fn salvage_and_move_in(&mut self) {
        for disk in &self.now().disks[1..] {
            let dir = self.server_dir(&disk.id);
            let output = self.world().host.new_name("salvaged");
            let command = format!("salvage {dir} --output-dir {output}");
            // Exemption: `salvage` may doubt a log with a reorg, which looks like pages of another log.
            if disk.has_reorg() {
                let is_doubted = self.run(&command).status == Some(1);
                let salvaged = self.world().host.path(&output).join(&disk.id);
                self.check(
                    "salvage: a log with a reorg is kept or doubted",
                    is_doubted || disk.is_salvaged_in(&salvaged),
                );
                continue;
            }
            let outcome = self.replace(&command);
            let is_kept = disk.is_salvaged_in(&self.world().host.path(&output).join(&disk.id));
            if self.check(
                "salvage: intact state is kept",
                outcome.is_success() && is_kept,
            ) {
                self.remove(&dir);
                let host = &self.world().host;
                fs::rename(host.path(&output).join(&disk.id), host.path(&dir)).unwrap();
            }
        }
        self.hold_elections();
    }

    /// Generates the state again at the latest block, which starts over with the terms and indexes.
    pub(super) fn generate_again(&mut self) {
        let head = self.now().head;
        self.try_to_refill_lost_server();
        self.generate(head, "--force");
        self.adopt(head);
    }

    /// Tries to generate one server again in a copy of the storage directory that has lost it.
    fn try_to_refill_lost_server(&mut self) {
        let now = self.now();
        let Some((lost, others)) = now.disks.split_first() else {
            return;
        };
        let lists_lost_server = |disk: &Disk| {
            let members = disk.members();
            members.is_some_and(|(_, members)| members.server(&lost.id).is_some())
        };
        if !others
            .iter()
            .any(|disk| disk.has_appended_block() && lists_lost_server(disk))
        {
            return;
        }
        let dir = self.world().write_disks(others);
        let file = self.world().write_block(now.head);
        let outcome = self.run(&format!(
            "generate {} --unsafe-head {file} --output-dir {dir} --only {} --force --allow GUARD-004",
            now.exact_member_flags(),
            lost.id
        ));
        let rule = "generate: no server is written beside members that have produced blocks";
        self.check(rule, outcome.status == Some(1) && outcome.has_hint());
    }

    /// Starts a new chain under the same ids and addresses, as on a devnet.
    pub(super) fn reset(&mut self) {
        let root = self.world().tree.build_later_root();
        let (_clients, flag) = self.start_clients(Some(root));
        let report = self.run(&format!("verify {} {flag}", self.server_dirs()));
        let mut steps = items(&report.json["what_to_do"]["steps"]).iter();
        // Each task undoes its own mistaken replacements, so `replaced_on_purpose` applies here.
        let leads_on = steps.any(|step| {
            let applies = step
                .get("only_if")
                .is_none_or(|branch| branch["condition_id"] == "replaced_on_purpose");
            applies && !text(&step["action"]).contains("wait")
        });
        self.check(
            "verify: after a reset, waiting is not the only step",
            leads_on,
        );

        self.generate(root, "--force");
        self.adopt(root);
    }

    /// Puts a backup into service with `tar`, and follows what `verify` says after the cluster has run.
    pub(super) fn unpack_backup(&mut self) {
        if self.layout != Layout::OneHost {
            return;
        }
        let archive = self.back_up("to-unpack", true);
        self.remove("state");
        let host = &self.world().host;
        open_archive(&host.path(&archive))
            .unpack(host.path("unpacked"))
            .unwrap();
        let backup = host.path("unpacked").read_dir().unwrap().next().unwrap();
        fs::rename(backup.unwrap().path(), host.path("state")).unwrap();
        self.run_cluster();

        let report = self.run("verify state");
        let findings = report.json["findings"].to_string();
        for name in ["manifest.json", "SHA256SUMS"] {
            if self.check(
                "verify: an unpacked backup is reported",
                findings.contains(name),
            ) {
                fs::remove_file(self.world().host.path("state").join(name)).unwrap();
            }
        }
    }
}

fn finding_ids(outcome: &Outcome) -> Vec<String> {
    let findings = outcome.findings().iter();
    findings.map(|finding| finding["id"].to_string()).collect()
}
