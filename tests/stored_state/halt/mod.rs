//! The chain halts, the operator or automation tries to start it again, and the operator then
//! plans a recovery from what that attempt has left.

mod attempt;
mod survivors;

use self::attempt::{HaltedCluster, make_attempt};
use self::survivors::Survivors;
use super::client::Client;
use super::history::Cluster;
use super::host::Outcome;
use super::promise::Evidence;
use super::tasks::planned_head;
use super::world::World;

/// The storage directory of all servers.
const STATE_DIR: &str = "state";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Clients {
    Current,
    Down,
    NotGiven,
}

const CLIENTS: &[(Clients, usize)] = &[
    (Clients::Current, 1),
    (Clients::Down, 2),
    (Clients::NotGiven, 1),
];

impl World {
    /// Simulates a halt and the recovery after it.
    #[allow(dead_code, reason = "only tests/it uses this")]
    pub(crate) fn halt_and_recover(&mut self) {
        let mut cluster = Cluster::with_short_history(self);
        if cluster.world.inject("single task during the halt", 4) {
            if cluster.world.random.one_in(2) {
                cluster.begin_change_of_members();
            }
            return self.perform_task_after_halt();
        }
        let Some(halted) = make_attempt(cluster) else {
            return;
        };
        let survivors = self.gather_survivors(&halted);
        self.plan_after_halt(&halted, &survivors);
    }

    /// Plans from the directories, and sometimes from their `recover collect` files too.
    fn plan_after_halt(&mut self, halted: &HaltedCluster, survivors: &Survivors) {
        let clients = self.choose("clients", CLIENTS);
        let head = match clients {
            Clients::Current => Some(halted.acknowledged),
            Clients::Down | Clients::NotGiven => None,
        };
        let client = Client::start(&self.tree, head);
        let mut flags = halted.now.exact_member_flags();
        if clients != Clients::NotGiven {
            for voter in halted.now.members.voters() {
                flags += &format!(" --execution-rpc {}={}", voter.id, client.url());
            }
        }

        let backup = &survivors.backup;
        let dirs = survivors.server_dirs.join(" ");
        let outcome = self.run(&format!("recover plan {dirs} {backup} {flags}"));
        self.check_plan_after_halt(&outcome, halted, survivors, clients);
        if !self.inject("collect files", 3) {
            return;
        }

        let mut files = String::new();
        for dir in &survivors.server_dirs {
            let file = self.host.new_name("collected") + ".json";
            let collected = self.run(&format!("recover collect {dir} --output {file}"));
            files += if collected.is_success() { &file } else { dir };
            files += " ";
        }
        let other = self.run(&format!("recover plan {files} {backup} {flags}"));
        self.check_plan_after_halt(&other, halted, survivors, clients);
        self.check(
            "recover: directories and their collect files give the same promise",
            other.has_promise() == outcome.has_promise()
                && other.trusts_inputs() == outcome.trusts_inputs(),
        );
    }

    fn check_plan_after_halt(
        &mut self,
        outcome: &Outcome,
        halted: &HaltedCluster,
        survivors: &Survivors,
        clients: Clients,
    ) {
        self.check_usefulness(outcome, halted, survivors, clients);
        let Some(planned) = planned_head(outcome) else {
            let rule = "recover: a refusal names the way forward";
            self.check(rule, outcome.has_hint());
            return;
        };
        self.trace.push(format!("plans block {}", planned.number));
        self.check_evidence(outcome, &survivors.inputs);
        self.check_lost_quorum(outcome, &survivors.inputs, &halted.now.members);
        if clients == Clients::Down {
            self.check_clients_down(outcome);
        }
        let client_head = (clients == Clients::Current).then_some(halted.acknowledged);
        self.check_witness(outcome, &survivors.inputs, client_head);
        if outcome.trusts_inputs() {
            self.check(
                "recover: the promise that no committed entry can be lost is true",
                self.tree.branch(planned).contains(&halted.acknowledged),
            );
        }
    }

    /// Checks that a plan from an intact quorum needs no more than its evidence calls for.
    fn check_usefulness(
        &mut self,
        outcome: &Outcome,
        halted: &HaltedCluster,
        survivors: &Survivors,
        clients: Clients,
    ) {
        if survivors.may_refuse {
            return;
        }
        // The plan counts by the members of its source, which can be any input.
        let mut configurations = survivors.inputs.configurations();
        configurations.push(halted.now.members.clone());
        let intact = &survivors.intact;
        if intact.is_quorum_of_all(&configurations, Evidence::Proven) {
            self.check(
                "recover: a proven quorum needs no --allow, and gets the promise",
                outcome.needs_no_override(clients == Clients::Down)
                    && outcome.trusts_inputs()
                    && (outcome.has_promise() || clients != Clients::Current),
            );
        } else if intact.is_quorum_of_all(&configurations, Evidence::Unproven) {
            let mut risks = outcome.risks();
            if clients == Clients::Down {
                risks.remove("RECOVER-020");
            }
            self.check(
                "recover: an unproven quorum needs no --allow while its clients answer",
                planned_head(outcome).is_some() && risks.is_empty(),
            );
        }
    }
}
