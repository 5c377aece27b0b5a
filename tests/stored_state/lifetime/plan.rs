//! The steps that all recoveries share: collect the state, accept a plan, and apply it.

use std::collections::BTreeSet;

use super::Site;
use crate::stored_state::host::{Outcome, items};

/// A plan that `recover plan` has written.
pub(super) struct AcceptedPlan {
    pub(super) file: String,
    pub(super) outcome: Outcome,
}

impl AcceptedPlan {
    /// Returns the ids of the checks that the operator had to override.
    pub(super) fn overrides(&self) -> BTreeSet<&str> {
        items(&self.outcome.json["plan"]["overrides"])
            .iter()
            .map(|check| check["id"].as_str().unwrap())
            .collect()
    }
}

impl Site<'_> {
    /// Runs `recover collect` on a server's directory, and returns the name of the file.
    pub(super) fn collect(&mut self, dir: &str) -> String {
        let file = self.world().host.new_name("collected") + ".json";
        let outcome = self.run(&format!("recover collect {dir} --output {file}"));
        self.check("recover: any server can be collected", outcome.is_success());
        file
    }

    /// Creates a plan, with the override that a refusal offers. Returns `None` after a violation.
    pub(super) fn plan_and_accept_risks(
        &mut self,
        inputs: &[String],
        flags: &str,
    ) -> Option<AcceptedPlan> {
        let file = self.world().host.new_name("plan") + ".json";
        let command = format!("recover plan {} {flags} --output {file}", inputs.join(" "));
        let mut outcome = self.run(&command);
        if let Some(allow) = outcome.suggested_override() {
            outcome = self.run(&format!("{command} {allow}"));
        }
        if !self.check(
            "recover: intact inputs lead to a plan",
            outcome.is_success(),
        ) {
            return None;
        }
        Some(AcceptedPlan { file, outcome })
    }

    /// Applies a plan on every host.
    pub(super) fn apply(&mut self, plan: &AcceptedPlan, client_flag: &str) {
        for (dir, only) in self.hosts() {
            let outcome = self.run_apply(plan, &format!("{dir} {only} {client_flag}"));
            let rule = "recover: the plan can be applied on every host";
            self.check(rule, outcome.is_success());
        }
    }

    /// Tries to apply a plan on the host of the server `id`.
    pub(super) fn apply_on_host(
        &mut self,
        plan: &AcceptedPlan,
        id: &str,
        client_flag: &str,
    ) -> Outcome {
        let dir = self.storage_dir(id);
        self.run_apply(plan, &format!("{dir} --only {id} {client_flag}"))
    }

    /// Runs `recover apply`. After a refusal, repeats the plan's override for the clients' blocks.
    fn run_apply(&mut self, plan: &AcceptedPlan, arguments: &str) -> Outcome {
        let command = format!("recover apply {} {arguments}", plan.file);
        let outcome = self.replace(&command);
        if outcome.status != Some(1) || !plan.overrides().contains("RECOVER-016") {
            return outcome;
        }
        self.world().count("override: RECOVER-016".to_owned(), 1);
        self.run(&format!("{command} --allow RECOVER-016"))
    }
}
