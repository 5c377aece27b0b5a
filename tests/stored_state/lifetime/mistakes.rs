//! The operator goes back to earlier state, with good reason or without.

use std::fs;

use super::{Layout, Site};
use crate::stored_state::chain::Block;
use crate::stored_state::disk::Disk;
use crate::stored_state::host::{Outcome, items, text};

impl Site<'_> {
    /// Generates the state again with the head file of the first start, and follows `verify`.
    pub(super) fn generate_by_mistake(&mut self) {
        let before = self.now();
        let first_block = self.world().tree.branch(before.head).pop().unwrap();
        self.try_first_start(first_block);
        self.generate(first_block, "--force");
        self.adopt(first_block);
        if self.world().inject("start before the undo", 2) {
            self.hold_elections();
        }

        for (dir, _) in self.hosts() {
            let report = self.run(&format!("verify {dir}"));
            let mut commands = items(&report.json["what_to_do"]["steps"])
                .iter()
                .map(|step| text(&step.get("only_if").unwrap_or(step)["command"]))
                .filter_map(|command| command.strip_prefix("op-conductor-init "));
            let Some(undo) = commands.find(|command| command.starts_with("undo ")) else {
                self.check("verify: prints the undo of a mistake", false);
                return;
            };
            // From a list of undo points, the operator chooses that of the mistake.
            let undo = if undo == format!("undo {dir}") {
                let situation = "situation: verify lists the undo points";
                self.world().count(situation.to_owned(), 1);
                self.latest_undo_command(&dir)
            } else {
                undo.to_owned()
            };
            let mut outcome = self.replace(&format!("{undo} --force"));
            if let Some(allow) = outcome.suggested_override() {
                outcome = self.run(&format!("{undo} --force {allow}"));
            }
            let rule = "verify: the undo that it prints works, or leads on";
            if !self.check(rule, outcome.is_success()) {
                return;
            }
        }
        self.check("undo: the old state is back", self.holds(&before));
        self.cluster.now = before;
    }

    /// Tries a first start with `head` on an empty disk, while the clients have the present chain.
    fn try_first_start(&mut self, head: Block) {
        let now = self.now();
        let (_clients, flag) = self.start_clients(Some(now.head));
        let file = self.world().write_block(head);
        let outcome = self.run(&format!(
            "generate {} --unsafe-head {file} {flag} --output-dir empty-disk --only {} --if-absent \
             --first-start --dry-run",
            now.exact_member_flags(),
            now.disks[0].id
        ));
        let expected = i32::from(head != now.head);
        let rule = "generate: a first start is refused exactly if the clients have left its head";
        self.check(rule, outcome.status == Some(expected));
    }

    /// Restores the backup from before a start that has produced no block.
    pub(super) fn fail_upgrade(&mut self) {
        if self.layout != Layout::OneHost {
            return;
        }
        self.cluster.connect_all();
        self.write_disks();
        let before = self.now();
        let backup = self.back_up("before-upgrade", false);
        self.hold_elections();

        let mut neighbors = Vec::new();
        if self
            .world()
            .inject("second cluster in the storage directory", 2)
        {
            neighbors = self.world().generate_neighbor_cluster().disks;
            for disk in &neighbors {
                self.install(disk);
            }
        }
        let outcome = self.replace(&format!("restore {backup} state --force"));
        self.follow_printed_restore(&outcome);
        let is_kept = self.world().holds("state", &neighbors);
        self.check("restore: another cluster is left alone", is_kept);
        let rule = "restore: discarding only elections needs no --allow";
        self.check(rule, outcome.is_success() && self.holds(&before));

        for disk in neighbors {
            fs::remove_dir_all(self.world().host.path("state").join(disk.id)).unwrap();
        }
        self.cluster.now = before;
    }

    /// Tries to restore a backup of any age, and sometimes insists.
    pub(super) fn restore_old_backup(&mut self) {
        if self.layout != Layout::OneHost || self.backups.is_empty() {
            return;
        }
        let before = self.now();
        let backups = self.backups.clone();
        let (backup, old) = self.world().any(&backups);
        let command = format!("restore {backup} state --force");
        let mut outcome = self.replace(&command);
        self.follow_printed_restore(&outcome);

        let seen = before.disks.iter().flat_map(Disk::blocks).collect();
        let tree = &self.world().tree;
        if tree.provable_loss(before.head, &seen, old.head).is_some() {
            let rule = "restore: discarding an acknowledged block needs --allow";
            self.check(
                rule,
                outcome.refused_by().contains("GUARD-004") && self.holds(&before),
            );
        }
        if !outcome.is_success() {
            if old.members != before.members || !self.world().inject("rollback on purpose", 2) {
                return;
            }
            outcome = self.run(&(command + &outcome.allow_flag()));
        }
        let rule = "restore: the restored state is that of the backup";
        self.check(rule, outcome.is_success() && self.holds(&old));

        if old.members != before.members || self.world().inject("undo", 2) {
            let is_back = self.undo_latest() && self.holds(&before);
            self.check(
                "restore: an undo of unchanged servers needs no --allow",
                is_back,
            );
        } else {
            self.cluster.now = old;
            self.cluster.finish_reorg();
        }
    }

    /// Runs the `restore` command in the hint of a refusal, if there is one.
    fn follow_printed_restore(&mut self, outcome: &Outcome) {
        let mut commands = outcome.stderr.lines().map(str::trim);
        if let Some(arguments) =
            commands.find_map(|line| line.strip_prefix("op-conductor-init restore "))
        {
            self.run(&format!("restore {arguments} --force"));
        }
    }
}
