//! A site is lost, and its automation starts a new cluster before the operator recovers the old one.

use super::Site;
use crate::stored_state::chain::Block;
use crate::stored_state::disk::Disk;
use crate::stored_state::promise::{Evidence, PlanInputs};
use crate::stored_state::tasks::planned_head;

impl Site<'_> {
    /// Loses all state after a backup, and recovers from that backup and the rebuilt servers.
    pub(super) fn recover_rebuilt_site(&mut self) {
        self.cluster.run_for_a_while();
        self.write_disks();
        let backup_number = self.now().head.number;
        let mut plan_inputs = PlanInputs::default();
        plan_inputs.add_backup(&self.now().disks);
        let mut inputs = vec![self.back_up_and_continue()];
        let lost = self.now();

        let mut branch = self.world().tree.branch(lost.head);
        self.rebuild(branch[branch.len() - 1]);
        for disk in &self.now().disks {
            plan_inputs.add(disk, Evidence::of_own_state(disk));
        }
        let uses_collect = self.world().inject("collect files", 2);
        for id in lost.ids() {
            let dir = self.server_dir(&id);
            inputs.push(if uses_collect {
                self.collect(&dir)
            } else {
                dir
            });
        }

        // The execution clients may have lost their last blocks too.
        branch.retain(|block| *block == lost.head || block.number >= backup_number);
        let client_head = self.world().any(&branch);
        let (_clients, mut client_flag) = self.start_clients(Some(client_head));
        if self.world().inject("plans without clients", 4) {
            client_flag.clear();
        }
        let flags = format!("{} {client_flag}", lost.exact_member_flags());
        let Some(plan) = self.plan_and_accept_risks(&inputs, &flags) else {
            return;
        };

        let head = planned_head(&plan.outcome).unwrap();
        let world = self.world();
        world.check_evidence(&plan.outcome, &plan_inputs);
        world.check_lost_quorum(&plan.outcome, &plan_inputs, &lost.members);
        self.apply(&plan, &client_flag);
        self.adopt(head);
    }

    /// Generates state on empty disks at the head of the first start, and holds elections on it.
    fn rebuild(&mut self, first_block: Block) {
        let lost_term = self.now().disks.iter().map(Disk::term).max().unwrap();
        for (dir, _) in self.hosts() {
            self.remove(&dir);
        }
        self.generate(first_block, "");
        self.adopt(first_block);

        // The old head makes every leader unhealthy, so the term rises quickly.
        if !self.world().inject("few elections on a rebuilt site", 4) {
            let disk = &mut self.cluster.now.disks[0];
            disk.set_term(disk.term().max(lost_term));
        }
        self.hold_elections();
    }
}
