//! How many checks a job has run, and what it has not tested.

use std::collections::BTreeMap;

use super::{Status, TargetReport};
use crate::gate::checks::{CheckKind, Plan};
use crate::gate::interface::ChangeStatus;
use crate::gate::settings::IgnoreReason;

impl TargetReport {
    /// Records which checks the options have left out.
    pub(in crate::gate) fn record_plan(&mut self, plan: &Plan) {
        self.not_tested.clone_from(&plan.omitted);
        self.opt_in_checks.clone_from(&plan.opt_in);
        self.full_check_count = plan.checks.len() + plan.omitted.len() - plan.opt_in.len();
    }

    /// Returns the number of checks that have this status.
    pub(crate) fn count_checks(&self, status: Status) -> usize {
        let checks = self.checks.iter();
        checks.filter(|check| check.outcome == status).count()
    }

    /// Returns whether `--checks` or `--no-rollback` has left out some checks.
    pub(crate) fn is_partial(&self) -> bool {
        self.checks.len() < self.full_check_count
    }

    /// Returns one sentence for each thing about which the result says nothing.
    pub(crate) fn untested_items(&self) -> Vec<String> {
        let mut items = Vec::from_iter(self.describe_unreached_checks());
        items.extend(self.describe_omitted_checks());
        for change in self.changes.iter().filter(|change| change.is_gap_of_test()) {
            let suffix = if change.status == ChangeStatus::Accepted {
                " (accepted)"
            } else {
                ""
            };
            items.push(format!("{}{suffix}", change.description));
        }
        items.extend_from_slice(&self.untested_parts);
        for (reason, names) in self.ignored_settings_by_reason() {
            if !reason.is_routine() {
                items.push(format!("the settings {} ({reason})", names.join(", ")));
            }
        }
        if !self.absent_capabilities.is_empty() {
            let names = Vec::from_iter(self.absent_capabilities.iter().copied());
            items.push(format!(
                "optional features that the release lacks: {}",
                names.join(", ")
            ));
        }
        // After a failure, the limits of a complete run would only hide the important part.
        if self.decisive_check().is_none() {
            items.extend(self.describe_limits());
        }
        items
    }

    /// Counts the checks that did not run because an earlier one did not pass.
    fn describe_unreached_checks(&self) -> Option<String> {
        let name = &self.decisive_check()?.name;
        match self.checks.len() - self.reached_checks().len() {
            0 => None,
            1 => Some(format!("the check after {name}")),
            count => Some(format!("the {count} checks after {name}")),
        }
    }

    /// Names the checks that were left out or skipped, grouped by their reason.
    fn describe_omitted_checks(&self) -> Vec<String> {
        let mut names_by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for check in &self.not_tested {
            // The limits of the run describe these checks in other words.
            if self.opt_in_checks.contains(&check.name) {
                continue;
            }
            let names = names_by_reason.entry(&check.reason).or_default();
            names.push(&check.name);
        }
        names_by_reason
            .iter()
            .map(|(reason, names)| format!("{} ({reason})", names.join(", ")))
            .collect()
    }

    /// Describes what even a run with all ordinary checks leaves out.
    fn describe_limits(&self) -> Vec<String> {
        let mut limits = Vec::new();
        if self.has_conductor && !self.has_settings() {
            limits.push("your own settings (use --conductor-settings)".to_owned());
        }
        if self.has_conductor && self.chain.is_none() {
            limits.push("a real op-node and execution client (use --stack real)".to_owned());
        }
        let has_soaked = self
            .checks
            .iter()
            .any(|check| check.kind == CheckKind::Soak);
        if let Some(seconds) = self.observed_seconds {
            let advice = if has_soaked { "" } else { " (use --soak)" };
            limits.push(format!(
                "running for more than {seconds} s without a restart{advice}"
            ));
        }
        limits.push("your hosts, their network, and the load of your chain".to_owned());
        limits
    }

    /// Returns the names of the ignored settings for each reason.
    pub(super) fn ignored_settings_by_reason(&self) -> BTreeMap<IgnoreReason, Vec<&str>> {
        let mut names_by_reason: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for setting in &self.ignored_settings {
            let names = names_by_reason.entry(setting.reason).or_default();
            names.push(&setting.name);
        }
        names_by_reason
    }
}
