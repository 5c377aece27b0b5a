//! The cluster moves to new hosts, and the timer of an old host keeps backing up its frozen state.

use std::fs;

use jiff::{SignedDuration, Timestamp};

use super::Site;
use crate::stored_state::backup::move_and_redate;
use crate::stored_state::disk::Disk;
use crate::stored_state::host::{items, text};
use crate::stored_state::tasks::planned_head;

/// The directory to which all hosts upload their backups.
const UPLOAD_DIR: &str = "uploads";
/// The storage directory of the retired host.
const RETIRED_DIR: &str = "retired";

impl Site<'_> {
    /// Moves the cluster, and rehearses a recovery from the backups of the old and the new hosts.
    pub(super) fn move_and_leave_timer_running(&mut self) {
        let old = self.now();
        let retired_id = self.world().any(&old.ids());
        self.move_to_new_hosts(&retired_id);
        if self.world().inject("no block after the move", 3) {
            self.hold_elections();
        } else {
            self.run_cluster();
        }

        fs::create_dir(self.world().host.path(UPLOAD_DIR)).unwrap();
        let mut date: Timestamp = "2024-01-01T00:00:00Z".parse().unwrap();
        let mut current_backup = String::new();
        for id in self.now().ids() {
            date += SignedDuration::from_hours(1);
            current_backup = self.upload_backup(&self.storage_dir(&id), &id, date);
        }
        let is_retired_last = self.world().inject("retired host backs up last", 2);
        date += SignedDuration::from_mins(if is_retired_last { 30 } else { -30 });
        let retired_backup = self.upload_backup(RETIRED_DIR, &retired_id, date);

        let pruned = self.run(&format!("backups prune {UPLOAD_DIR} --keep 1"));
        self.check(
            "prune: a retired host's backup displaces no other",
            pruned.is_success() && items(&pruned.json["pruned"]["removed"]).is_empty(),
        );

        let command = format!(
            "recover plan {UPLOAD_DIR} --initial-leader {}",
            old.disks[0].id
        );
        let mut plan = self.run(&command);
        // Exemption: if the heads are two blocks of the same height, the backups do not show which
        // one was abandoned. `recover plan` may then refuse to choose, regardless of their dates.
        let head = self.now().head;
        let retired_head = old.disk(&retired_id).and_then(Disk::head);
        let has_rival_head =
            retired_head.is_some_and(|rival| rival.number == head.number && rival != head);
        if has_rival_head {
            let situation = "situation: a retired host has a rival head";
            self.world().count(situation.to_owned(), 1);
        }
        let verified = self.run(&format!("verify {UPLOAD_DIR}"));
        let checked = verified.json["nodes"].to_string();
        self.check(
            "backups: verify refuses with the plan, and never checks a retired host",
            !checked.contains(&retired_backup)
                && checked.contains(&current_backup) == planned_head(&plan).is_some(),
        );
        if (is_retired_last || has_rival_head) && planned_head(&plan).is_none() {
            let error = text(&plan.json["error"]["message"]);
            self.check(
                "backups: a refusal names the latest backup of both clusters",
                error.contains(&retired_backup)
                    && error.contains(&current_backup)
                    && plan.has_hint(),
            );
            self.remove(&format!("{UPLOAD_DIR}/{retired_backup}"));
            plan = self.run(&command);
        }
        let members = items(&plan.json["plan"]["members"]);
        let has_old_address = old.members.servers.iter().any(|server| {
            members
                .iter()
                .any(|member| text(&member["address"]) == server.address)
        });
        self.check(
            "backups: a plan after a move has the new addresses",
            !members.is_empty() && !has_old_address,
        );
        self.remove(UPLOAD_DIR);
        self.remove(RETIRED_DIR);
    }

    /// Recovers all members on empty hosts with new addresses. Of the old hosts, only that of
    /// `retired_id` keeps its state.
    fn move_to_new_hosts(&mut self, retired_id: &str) {
        let before = self.now();
        let ids = before.ids();
        let inputs: Vec<String> = ids.iter().map(|id| self.server_dir(id)).collect();
        let flags: Vec<String> = (0..ids.len())
            .map(|member| self.change_address(member))
            .collect();
        let plan = self
            .plan_and_accept_risks(&inputs, &flags.join(" "))
            .unwrap();
        let overrides = plan.overrides();
        let is_justified = self.is_refusal_for_missed_reorg(&overrides, &before.disks, &before);
        self.check(
            "recover: an intact quorum needs no --allow",
            overrides.is_empty() || is_justified,
        );

        let old_dir = self.storage_dir(retired_id);
        let host = &self.world().host;
        fs::rename(host.path(&old_dir), host.path(RETIRED_DIR)).unwrap();
        for (dir, _) in self.hosts() {
            self.remove(&dir);
        }
        self.apply(&plan, "");
        self.adopt(self.now().head);
    }

    /// Backs up the server `id` as its host's timer does at `date`, and returns the backup's name.
    fn upload_backup(&mut self, storage_dir: &str, id: &str, date: Timestamp) -> String {
        let outcome = self.run(&format!("backup {storage_dir}/{id} to-upload"));
        self.check(
            "backup: intact state can be backed up",
            outcome.has_stored_backup(),
        );
        let name = format!("raft-backup-{}-{id}", date.strftime("%Y%m%d-%H%M%S"));
        let host = &self.world().host;
        let created = host.path(text(&outcome.json["backup"]));
        move_and_redate(&created, &host.path(UPLOAD_DIR).join(&name), date);
        name
    }
}
