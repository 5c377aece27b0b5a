//! A recovery plan reaches only some of the hosts.

use super::Site;
use crate::stored_state::disk::Disk;
use crate::stored_state::tasks::planned_head;

impl Site<'_> {
    /// Recovers the cluster while one host is off. That host later starts on its old state.
    pub(super) fn recover_without_one_host(&mut self) {
        let backup_head = self.now().head;
        let backup = self.back_up_and_continue();
        let before = self.now();
        // The first member is the initial leader, which the first election needs.
        let lost = 1 + self.world().random.index(before.disks.len() - 1);
        let mut others = before.ids();
        let lost_id = others.remove(lost);

        let mut inputs = vec![backup];
        let are_disks_lost = self.world().inject("loss of all other disks", 2);
        for id in &others {
            if are_disks_lost {
                self.remove(&self.storage_dir(id));
            } else {
                inputs.push(self.server_dir(id));
            }
        }
        let (clients, client_flag) = self.start_clients(Some(before.head));
        let mut flags = format!("{} {client_flag}", before.exact_member_flags());
        // Exemption: if a reorg has replaced the backup's head, the operator must choose the branch.
        if are_disks_lost && !self.world().tree.branch(before.head).contains(&backup_head) {
            let situation = "situation: the only input is on an abandoned branch";
            self.world().count(situation.to_owned(), 1);
            let unguided = self.run(&format!("recover plan {} {flags}", inputs.join(" ")));
            let names_conflict = unguided
                .refused_by()
                .iter()
                .any(|id| ["RECOVER-003", "RECOVER-016"].contains(id));
            self.check(
                "recover: an abandoned branch is not continued silently",
                names_conflict || planned_head(&unguided) == Some(before.head),
            );
            flags = format!("{flags} --execution-rpc {}", clients[0].url());
        }
        let Some(plan) = self.plan_and_accept_risks(&inputs, &flags) else {
            return;
        };
        for id in &others {
            let outcome = self.apply_on_host(&plan, id, &client_flag);
            let rule = "recover: the plan can be applied on every host";
            if !self.check(rule, outcome.is_success()) {
                return;
            }
        }

        let disks: Vec<Disk> = self.read_disks().into_iter().flatten().collect();
        self.check(
            "recover: a host that returns cannot win an election",
            disks[lost].position() < disks[0].position(),
        );
        self.check(
            "recover: a host that returns catches up",
            disks[lost].can_continue_from_snapshot_of(&disks[0]),
        );
        self.check(
            "recover: the plan continues the block of the clients",
            disks[0].head() == Some(before.head),
        );
        self.cluster.now.disks = disks;
        self.cluster.run_without(lost);
        self.write_disks();

        let (_clients, client_flag) = self.start_clients(Some(self.now().head));
        let late = self.apply_on_host(&plan, &lost_id, &client_flag);
        self.check(
            "recover: a plan is refused after the chain has continued",
            !late.is_success() && late.has_hint(),
        );
        self.run_cluster();
    }

    /// Applies a plan from some of the hosts until another host refuses it. The operator then plans
    /// again from the state of every host, as the hint says.
    pub(super) fn plan_again_after_partial_apply(&mut self) {
        let backed_up = self.now();
        let backup = self.back_up_and_continue();
        let before = self.now();
        let (clients, mut client_flag) = self.start_clients(Some(before.head));
        if self.world().inject("plans without clients", 3) {
            client_flag.clear();
        }
        let flags = format!("{} {client_flag}", before.exact_member_flags());

        let mut ids = before.ids();
        self.world().shuffle(&mut ids);
        let input_count = self.world().any(&[1, 1, 2]);
        let mut inputs = vec![backup.clone()];
        inputs.extend(ids[..input_count].iter().map(|id| self.server_dir(id)));
        // Exemption: if a log ends within a reorg, the operator must choose the branch.
        let mut first_flags = flags.clone();
        let mut disks = before.disks.iter();
        if disks.any(|disk| ids[..input_count].contains(&disk.id) && disk.ends_in_reorg()) {
            let situation = "situation: an input ends within a reorg";
            self.world().count(situation.to_owned(), 1);
            first_flags = format!("{flags} --execution-rpc {}", clients[0].url());
        }
        let Some(first) = self.plan_and_accept_risks(&inputs, &first_flags) else {
            return;
        };
        // If no host refuses the plan, the operator is interrupted before the last one.
        let mut applied_count = 0;
        for id in &ids[..ids.len() - 1] {
            let outcome = self.apply_on_host(&first, id, &client_flag);
            if !outcome.is_success() {
                let rule = "recover: a refusal names the way forward";
                self.check(rule, outcome.has_hint());
                break;
            }
            applied_count += 1;
        }
        let rule = "recover: a plan can be applied to its inputs";
        self.check(rule, applied_count >= input_count);
        let untouched = &ids[applied_count..];
        let mut voters = before.members.voters();
        if voters.all(|voter| untouched.contains(&voter.id)) {
            let situation = "situation: a plan is applied on no voter";
            self.world().count(situation.to_owned(), 1);
        }

        let mut inputs: Vec<String> = ids.iter().map(|id| self.server_dir(id)).collect();
        if self.world().inject("collect files", 2) {
            inputs = inputs.iter().map(|dir| self.collect(dir)).collect();
        }
        let mut input_disks = before.disks.clone();
        if self.world().inject("backup in the second plan", 2) {
            input_disks.extend(backed_up.disks);
            inputs.push(backup);
        }
        let Some(second) = self.plan_and_accept_risks(&inputs, &flags) else {
            return;
        };
        let first_head = planned_head(&first.outcome).unwrap();
        let tree = &self.world().tree;
        let is_one_branch = tree.branch(before.head).contains(&first_head)
            || tree.branch(first_head).contains(&before.head);
        if before.is_quorum(untouched) {
            let mut overrides = second.overrides();
            // Exemption: the state of the first plan records its branch as committed.
            if !is_one_branch {
                overrides.remove("RECOVER-003");
                let situation = "situation: a half-applied plan is on another branch";
                self.world().count(situation.to_owned(), 1);
            }
            let is_justified = self.is_refusal_for_missed_reorg(&overrides, &input_disks, &before);
            let rule = "recover: an intact quorum beside a half-applied plan needs no --allow";
            self.check(rule, overrides.is_empty() || is_justified);
        }
        let head = planned_head(&second.outcome).unwrap();
        let keeps_all = self.world().tree.branch(head).contains(&before.head);
        let rule = "recover: a plan from all hosts keeps the acknowledged blocks";
        self.check(rule, keeps_all);
        self.apply(&second, &client_flag);
        self.adopt(head);
    }

    /// Backs up all servers, lets the cluster run on, and returns the path of the backup.
    pub(super) fn back_up_and_continue(&mut self) -> String {
        let backup = self.back_up("before-recovery", false);
        if self.world().inject("long run after the backup", 2) {
            self.cluster.commit_many_blocks();
        }
        self.run_cluster();
        backup
    }
}
