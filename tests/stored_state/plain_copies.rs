//! A site is lost, and the operator plans a recovery from plain copies of its servers, such as volume
//! snapshots. Nothing in their files shows that they are copies.

use super::chain::Block;
use super::client::Client;
use super::disk::Disk;
use super::history::Cluster;
use super::host::Outcome;
use super::promise::{Evidence, PlanInputs};
use super::tasks::planned_head;
use super::world::{Moment, World};

#[derive(Debug, Clone, Copy, PartialEq)]
enum CopyAge {
    /// The servers were stopped before the copy, and have not run since.
    Current,
    FewBlocks,
    ManyBlocks,
}

const COPY_AGES: &[(CopyAge, usize)] = &[
    (CopyAge::Current, 1),
    (CopyAge::FewBlocks, 2),
    (CopyAge::ManyBlocks, 2),
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Clients {
    Current,
    /// The clients were restored from snapshots that are as old as the copies.
    Restored,
    Down,
    NotGiven,
}

const CLIENTS: &[(Clients, usize)] = &[
    (Clients::Current, 4),
    (Clients::Restored, 1),
    (Clients::Down, 1),
    (Clients::NotGiven, 1),
];

impl World {
    /// Simulates a recovery from plain copies, and the return of the hosts with their real disks.
    #[allow(dead_code, reason = "only tests/it uses this")]
    pub(crate) fn recover_from_plain_copies(&mut self) {
        let mut cluster = Cluster::with_short_history(self);
        let copied = cluster.now.clone();
        match cluster.world.choose("age of the copies", COPY_AGES) {
            CopyAge::Current => {}
            CopyAge::FewBlocks => cluster.commit_blocks(),
            CopyAge::ManyBlocks => cluster.commit_many_blocks(),
        }
        let lost = cluster.now;

        let mut copies = copied.disks.clone();
        if self.inject("server without a copy", 3) {
            copies.remove(self.random.index(copies.len()));
        }
        let mut inputs = PlanInputs::default();
        for copy in &copies {
            inputs.add(copy, Evidence::of_own_state(copy));
        }
        let dir = self.write_disks(&copies);

        let clients = self.choose("clients", CLIENTS);
        let client_head = match clients {
            Clients::Current => Some(lost.head),
            Clients::Restored => Some(copied.head),
            Clients::Down | Clients::NotGiven => None,
        };
        let client = Client::start(&self.tree, client_head);
        let mut command = format!("recover plan {dir} {}", lost.exact_member_flags());
        if clients != Clients::NotGiven {
            for voter in lost.members.voters() {
                command += &format!(" --execution-rpc {}={}", voter.id, client.url());
            }
        }

        let outcome = self.run(&command);
        let Some(planned) = planned_head(&outcome) else {
            self.check("copies: intact copies lead to a plan", false);
            return;
        };
        self.check_evidence(&outcome, &inputs);
        self.check_witness(&outcome, &inputs, client_head);
        match clients {
            Clients::Current => self.check_against_chain(&outcome, &inputs, planned, &lost),
            Clients::Down => self.check_clients_down(&outcome),
            // Exemption: the promise may be false if the clients are as old as the copies. It states
            // that assumption.
            Clients::Restored | Clients::NotGiven => {}
        }
        self.check_returning_hosts(&format!("{command}{}", outcome.allow_flag()), &lost);
    }

    /// Checks a plan whose clients have the last block of the `lost` cluster.
    fn check_against_chain(
        &mut self,
        outcome: &Outcome,
        inputs: &PlanInputs,
        planned: Block,
        lost: &Moment,
    ) {
        self.check(
            "copies: the plan keeps the blocks of the clients",
            self.tree.branch(planned).contains(&lost.head),
        );
        if !inputs.is_quorum_of_all(&inputs.configurations(), Evidence::Proven) {
            return;
        }
        if inputs.is_far_behind(lost.head) {
            let risks = outcome.risks();
            self.check(
                "copies: a client that is ahead needs RECOVER-001 and RECOVER-002",
                risks.contains("RECOVER-001") && risks.contains("RECOVER-002"),
            );
        } else {
            self.check(
                "copies: a quorum that the clients confirm gets the promise",
                outcome.is_success() && outcome.has_promise(),
            );
        }
    }

    /// Applies the plan of `command`, and checks that every disk of the `lost` cluster could join.
    fn check_returning_hosts(&mut self, command: &str, lost: &Moment) {
        self.run(&format!("{command} --output plan.json"));
        let applied = self.run("recover apply plan.json --output-dir recovered");
        if !self.check("copies: the printed override works", applied.is_success()) {
            return;
        }
        let leader = Disk::read(&self.host.path("recovered").join(&lost.disks[0].id)).unwrap();
        self.check(
            "copies: a host that returns catches up, and cannot win an election",
            lost.disks.iter().all(|disk| {
                disk.can_continue_from_snapshot_of(&leader) && disk.position() < leader.position()
            }),
        );
    }
}
