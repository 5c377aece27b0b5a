//! Disks are lost, and the operator follows the disaster recovery runbook.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use op_conductor_init::raft::Server;

use super::Site;
use super::plan::AcceptedPlan;
use crate::stored_state::chain::Block;
use crate::stored_state::disk::{Disk, STABLE_FILE};
use crate::stored_state::host::{Outcome, text};
use crate::stored_state::tasks::planned_head;
use crate::stored_state::world::Moment;

#[derive(Debug, Clone, Copy, PartialEq)]
enum DiskFate {
    Intact,
    Lost,
    /// The service has restarted on a new disk, and created databases.
    RestartedEmpty,
    /// It has done so several times with `--raft.bootstrap`, and is now ahead in its terms.
    Bootstrapped,
    LostStableStore,
}

const DISK_FATES: &[(DiskFate, usize)] = &[
    (DiskFate::Intact, 9),
    (DiskFate::Lost, 1),
    (DiskFate::RestartedEmpty, 2),
    (DiskFate::Bootstrapped, 2),
    (DiskFate::LostStableStore, 1),
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Clients {
    Current,
    Unreachable,
    NotGiven,
}

const CLIENTS: &[(Clients, usize)] = &[
    (Clients::Current, 4),
    (Clients::Unreachable, 2),
    (Clients::NotGiven, 1),
];

/// The arguments that the operator gives `recover plan`, and the truth about them.
#[derive(Default)]
struct Survivors {
    paths: Vec<String>,
    /// The blocks that the paths hold.
    blocks: BTreeSet<Block>,
    /// The ids of the servers whose own state is intact.
    intact_ids: Vec<String>,
}

impl Site<'_> {
    pub(super) fn recover_from_disaster(&mut self) {
        let before = self.now();
        let mut survivors = self.destroy_disks();
        let has_quorum = before.is_quorum(&survivors.intact_ids);

        let mut flags = String::new();
        if !has_quorum {
            if let Some((_, latest)) = self.backups.last() {
                survivors.paths.push("backups".to_owned());
                survivors
                    .blocks
                    .extend(latest.disks.iter().flat_map(Disk::blocks));
            }
            // The survivors may have missed a change of the members.
            flags = before.exact_member_flags();
        } else if self.world().inject("changed address", 4) {
            flags = self.change_address(0);
        }
        if survivors.blocks.is_empty() {
            return self.rebuild_without_backup();
        }

        let clients = self.world().choose("clients", CLIENTS);
        let client_head = Some(before.head).filter(|_| clients == Clients::Current);
        let (_clients, mut client_flag) = self.start_clients(client_head);
        if clients == Clients::NotGiven {
            client_flag.clear();
        }
        let plan_file = self.world().host.new_name("plan") + ".json";
        let paths = survivors.paths.join(" ");
        let command = format!("recover plan {paths} {flags} {client_flag} --output {plan_file}");
        let first = self.run(&command);
        self.check_findings(&first);
        if has_quorum {
            let mut refused_by = first.refused_by();
            if clients == Clients::Unreachable {
                refused_by.remove("RECOVER-020");
            }
            let is_justified =
                self.is_refusal_for_missed_reorg(&refused_by, &before.disks, &before);
            let rule = "recover: an intact quorum needs no --allow";
            let is_accepted = first.needs_no_override(clients == Clients::Unreachable);
            if !self.check(rule, is_accepted || is_justified) {
                return;
            }
        }
        // Exemption: a command that fails without a plan has no head to compare with the clients.
        if first.is_success() || planned_head(&first).is_some() {
            // The runbook accepts the first two risks on the strength of the clients' answers.
            let mut refusals = first.refused_by().into_iter();
            let goes_beyond_runbook =
                refusals.any(|id| !["RECOVER-001", "RECOVER-002"].contains(&id));
            let rule = "recover: clients that do not answer need a decision of their own";
            self.check(rule, clients != Clients::Unreachable || goes_beyond_runbook);
        }

        let mut plan = first;
        if !plan.is_success() {
            let Some(allow) = plan.suggested_override() else {
                // The hint says to plan without one of two chains, or names a missing block.
                self.check("recover: a refusal names the way forward", plan.has_hint());
                return self.rebuild_without_backup();
            };
            plan = self.run(&format!("{command} {allow}"));
        }
        let Some(head) = planned_head(&plan).filter(|_| plan.is_success()) else {
            self.check("recover: --allow accepts the plan that was shown", false);
            return;
        };
        if clients == Clients::Current {
            survivors
                .blocks
                .extend(self.world().tree.branch(before.head));
        }

        let plan = AcceptedPlan {
            file: plan_file,
            outcome: plan,
        };
        self.check_loss(&plan, &survivors, has_quorum);
        self.apply(&plan, &client_flag);
        self.adopt(head);
        let was_all_intact = survivors.intact_ids.len() == before.disks.len();
        if was_all_intact && self.world().inject("undo", 3) {
            let is_back = self.undo_latest() && self.holds(&before);
            self.check(
                "recover: an undo of unchanged servers needs no --allow",
                is_back,
            );
            self.cluster.now = before;
        }
    }

    /// Returns whether a plan is refused only by RECOVER-003, and one of `inputs` has missed a reorg
    /// in a way that justifies this even with a quorum.
    ///
    /// Exemption: the refusal is justified in two cases. A server ends in committed blocks that a
    /// reorg has replaced, and the source has compacted that reorg. Or a server ends in an
    /// unacknowledged block whose parent a reorg has replaced (see `judge_commitment`).
    pub(super) fn is_refusal_for_missed_reorg(
        &mut self,
        refused_by: &BTreeSet<&str>,
        inputs: &[Disk],
        moment: &Moment,
    ) -> bool {
        if *refused_by != BTreeSet::from(["RECOVER-003"]) {
            return false;
        }
        let situation = inputs.iter().find_map(|input| {
            if self.has_missed_compacted_reorg(input, moment) {
                Some("situation: a server has missed a compacted reorg")
            } else if self.ends_in_proposal_on_replaced_block(input, moment) {
                Some("situation: a reorg has replaced the parent of a proposal")
            } else {
                None
            }
        });
        if let Some(situation) = situation {
            self.world().count(situation.to_owned(), 1);
        }
        situation.is_some()
    }

    /// Returns whether `server` ends in a block that was never acknowledged, and a reorg has
    /// replaced the parent of that block.
    fn ends_in_proposal_on_replaced_block(&self, server: &Disk, moment: &Moment) -> bool {
        let tree = &self.cluster.world.tree;
        server.head().is_some_and(|head| {
            let parent = tree.branch(head).get(1).copied();
            !self.cluster.acknowledged.contains(&head)
                && parent.is_some_and(|parent| !tree.branch(moment.head).contains(&parent))
        })
    }

    /// Returns whether `server` ends in an acknowledged block that a reorg has replaced, and an
    /// up-to-date peer has compacted its log beyond the last entry of `server`.
    fn has_missed_compacted_reorg(&self, server: &Disk, moment: &Moment) -> bool {
        let branch = self.cluster.world.tree.branch(moment.head);
        let is_replaced = server.head().is_some_and(|head| {
            self.cluster.acknowledged.contains(&head) && !branch.contains(&head)
        });
        let is_compacted = moment.disks.iter().any(|peer| {
            peer.head() == Some(moment.head) && peer.term_at(server.last_index()).is_none()
        });
        is_replaced && is_compacted
    }

    /// Decides the fate of each disk, and returns what the operator then finds.
    fn destroy_disks(&mut self) -> Survivors {
        let now = self.now();
        let mut fates = DISK_FATES.to_vec();
        if self.world().inject("loss of most disks", 4) {
            fates[0].1 = 1;
        }
        let uses_collect = self.world().inject("collect files", 2);
        let highest_term = now.disks.iter().map(Disk::term).max().unwrap();

        let mut survivors = Survivors::default();
        for (disk, member) in now.disks.iter().zip(&now.members.servers) {
            let dir = self.server_dir(&disk.id);
            let fate = self.world().choose("disk", &fates);
            match fate {
                DiskFate::Intact => survivors.intact_ids.push(disk.id.clone()),
                DiskFate::LostStableStore => {
                    fs::remove_file(self.world().host.path(&dir).join(STABLE_FILE)).unwrap();
                }
                DiskFate::Lost | DiskFate::RestartedEmpty | DiskFate::Bootstrapped => {
                    self.remove(&dir);
                }
            }
            match fate {
                DiskFate::Lost => continue,
                DiskFate::RestartedEmpty => {
                    self.install(&Disk::empty(&disk.id));
                    if self.world().inject("empty server is no input", 2) {
                        continue;
                    }
                }
                DiskFate::Bootstrapped => {
                    let term = self.world().any(&[2, highest_term + 1]);
                    self.install(&Disk::bootstrapped(member, term));
                }
                DiskFate::Intact | DiskFate::LostStableStore => {
                    survivors.blocks.extend(disk.head());
                }
            }

            let path = if uses_collect {
                self.collect(&dir)
            } else {
                dir
            };
            survivors.paths.push(path);
        }
        survivors
    }

    /// Gives the member at `position` a new address, and returns the flag for that.
    pub(super) fn change_address(&mut self, position: usize) -> String {
        let address = self.world().host.new_name("moved") + ".example:50050";
        let member = &mut self.cluster.now.members.servers[position];
        *member = Arc::new(Server {
            address,
            ..Server::clone(member)
        });
        format!("--set {}={}", member.id, member.address)
    }

    fn check_findings(&mut self, plan: &Outcome) {
        for finding in plan.findings() {
            if finding["id"] == "RECOVER-017" {
                let message = text(&finding["message"]);
                let mut acknowledged = self.cluster.acknowledged.iter();
                let is_false = acknowledged.any(|block| message.contains(&block.hash.to_string()));
                self.check(
                    "recover: a block that is called uncommitted is so",
                    !is_false,
                );
            }
        }
    }

    /// Checks that an accepted plan keeps the acknowledged blocks, or has named the loss.
    fn check_loss(&mut self, plan: &AcceptedPlan, survivors: &Survivors, has_quorum: bool) {
        let acknowledged = self.now().head;
        let head = planned_head(&plan.outcome).unwrap();
        let keeps_all = self.world().tree.branch(head).contains(&acknowledged);
        if has_quorum || plan.outcome.trusts_inputs() {
            let rule = "recover: the promise that no committed entry can be lost is true";
            self.check(rule, keeps_all);
        }
        let tree = &self.world().tree;
        if tree
            .provable_loss(acknowledged, &survivors.blocks, head)
            .is_some()
        {
            let overrides = plan.overrides();
            let is_accepted =
                overrides.contains("RECOVER-003") || overrides.contains("RECOVER-016");
            self.check(
                "recover: discarding an acknowledged block needs --allow",
                is_accepted,
            );
        }
    }

    /// Follows the runbook's last resort, which starts from the execution clients.
    fn rebuild_without_backup(&mut self) {
        for (dir, _) in self.hosts() {
            self.remove(&dir);
        }
        let head = self.now().head;
        self.generate(head, "");
        self.adopt(head);
    }
}
