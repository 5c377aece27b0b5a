//! The parts of op-conductor's interface that not every release has.
//!
//! A fork may be based on any release, so the absence of such a part is a failure only if the release
//! [must have](CheckContext::must_have) it, and the user has not accepted the absence. A part that is
//! present must always work. A fix of a bug is not such a part, so its absence cannot be accepted.
//!
//! A part that is missing at first and appears later in the run still counts as absent.

use serde_json::{Value, json};

use self::Requirement::{Always, ListedSince, UnlessListedBefore};
use super::proxied_requests::THROTTLE_METHOD;
use super::refusal::{is_unknown_method, refusal_message};
use super::{CheckContext, CheckResult, add_failure, fail};
use crate::gate::interface::{Change, ChangeKind, ChangeName};
use crate::gate::lock;
use crate::payload::Feature;

/// A method or a behavior that a release may lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Capability {
    /// The name of the method, or a noun that describes the behavior.
    pub name: &'static str,
    /// The part after `feature:` in the name that accepts its absence.
    id: &'static str,
    requirement: Requirement,
    /// A clause that says what it is for, and that follows "which".
    purpose: &'static str,
}

/// The releases that must have a capability, apart from the successor of a release that has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Requirement {
    /// The listed releases from this feature on.
    ListedSince(Feature),
    /// Those releases, and every version that the release table does not list.
    UnlessListedBefore(Feature),
    Always,
}

#[rustfmt::skip]
impl Capability {
    pub(super) const ACTIVE: Self = Self::method("conductor_active", ListedSince(Feature::Original),
        "tools need to see whether a server controls its sequencer");
    pub(super) const STOPPED: Self = Self::method("conductor_stopped", ListedSince(Feature::Original),
        "tools need to see whether a server has been shut down");
    pub(super) const HEALTH_STATUS: Self = Self::method("health_status", ListedSince(Feature::Original),
        "probes over JSON-RPC need");
    pub(super) const STOP: Self = Self::method("conductor_stop", ListedSince(Feature::Stop),
        "operators need to shut down a server over RPC");
    pub(super) const OVERRIDE: Self = Self::method("conductor_overrideLeader", ListedSince(Feature::LeaderOverride),
        "operators need to sequence without a quorum");
    pub(super) const OVERRIDDEN: Self = Self::method("conductor_leaderOverridden", ListedSince(Feature::LeaderOverride),
        "tools need to see an override of the leader");
    pub(super) const DEMOTE: Self = Self::method("conductor_demoteVoter", ListedSince(Feature::Demotion),
        "operators need to make a voter a nonvoter without removing it");
    pub(super) const MINER_PROXY: Self = Self::method(THROTTLE_METHOD, UnlessListedBefore(Feature::MinerProxy),
        "op-batcher needs to throttle the chain");

    pub(super) const HEALTH_PATH: Self = Self::new("/healthz", "healthz", ListedSince(Feature::Original),
        "HTTP probes need");
    pub(super) const METRICS: Self = Self::new("metrics", "metrics", ListedSince(Feature::Metrics),
        "dashboards and alerts need");
    pub(super) const CONFIGURATION_VERSION: Self = Self::new("the version parameter of membership changes", "configuration-version", Always,
        "op-conductor-ops and op-conductor-init send with every change");
    pub(super) const PORT_CHECK: Self = Self::new("the port check of new members", "port-check", ListedSince(Feature::PortCheck),
        "keeps a mistyped address from costing the quorum");
    pub(super) const OP_NODE_CHECK: Self = Self::new("the check of op-node's --conductor.enabled", "op-node-check", ListedSince(Feature::OpNodeCheck),
        "keeps op-node from publishing blocks that are not committed");
    pub(super) const BOOTSTRAP_PAUSE: Self = Self::new("the pause after a bootstrap", "bootstrap-pause", ListedSince(Feature::SafeBootstrap),
        "keeps a new cluster from controlling the sequencer before it is complete");
    pub(super) const REPEATED_BOOTSTRAP: Self = Self::new("a restart with --raft.bootstrap", "bootstrap-restart", ListedSince(Feature::SafeBootstrap),
        "a deployment needs if it keeps that flag");
    pub(super) const MINER_ERRORS: Self = Self::new("the errors of miner_setMaxDASize", "miner-errors", ListedSince(Feature::MinerErrors),
        "op-batcher needs to learn why throttling has failed");
    pub(super) const LEADER_REMOVAL: Self = Self::new("the return of a removed leader", "leader-removal", ListedSince(Feature::LeaderRemoval),
        "operators need to add that server again without a restart");
}

impl Capability {
    const fn new(
        name: &'static str,
        id: &'static str,
        requirement: Requirement,
        purpose: &'static str,
    ) -> Capability {
        Capability {
            name,
            id,
            requirement,
            purpose,
        }
    }

    const fn method(
        name: &'static str,
        requirement: Requirement,
        purpose: &'static str,
    ) -> Capability {
        Capability::new(name, name, requirement, purpose)
    }

    fn change_name(self) -> ChangeName {
        ChangeName::new(ChangeKind::Feature, self.id)
    }
}

/// A capability that a server lacks.
#[derive(Debug, Clone)]
pub(super) struct Absence {
    pub capability: Capability,
    /// The behavior that shows the absence. An unknown method needs no such description.
    evidence: Option<String>,
}

impl Absence {
    pub(super) fn new(capability: Capability, evidence: String) -> Absence {
        Absence {
            capability,
            evidence: Some(evidence),
        }
    }

    pub(super) fn of_method(method: Capability) -> Absence {
        Absence {
            capability: method,
            evidence: None,
        }
    }
}

impl CheckContext<'_> {
    /// Returns whether the tested release must have `capability`, unless its absence is accepted.
    pub(super) fn must_have(&self, capability: Capability) -> bool {
        let is_required = match capability.requirement {
            ListedSince(feature) => self.new_program.is_known_to_have(feature),
            UnlessListedBefore(feature) => {
                !self.new_program.lacks(feature) || !self.old_program.lacks(feature)
            }
            Always => true,
        };
        is_required || self.old_release_has(capability)
    }

    /// Returns whether the job is an upgrade whose old release is known to have `capability`.
    fn old_release_has(&self, capability: Capability) -> bool {
        let is_listed = match capability.requirement {
            ListedSince(feature) | UnlessListedBefore(feature) => {
                self.old_program.is_known_to_have(feature)
            }
            Always => false,
        };
        let has_shown = lock(self.observations)
            .old
            .capabilities
            .contains(capability.name);
        self.is_upgrade() && (is_listed || has_shown)
    }

    /// Records that server `id` has `capability`.
    pub(super) fn record_presence(&self, id: &str, capability: Capability) {
        self.observe(id, |release| release.capabilities.insert(capability.name));
    }

    /// Records that server `id` lacks a capability. The old release of an upgrade may lack any.
    ///
    /// Fails if the tested release has shown the capability before, because it is then broken and not
    /// absent.
    pub(super) fn record_absence(&self, id: &str, absence: Absence) -> CheckResult<()> {
        if !self.runs_tested_release(id) {
            return Ok(());
        }
        let name = absence.capability.name;
        if lock(self.observations).tested.capabilities.contains(name) {
            let evidence = absence.evidence.as_deref().unwrap_or("unknown method");
            return fail(format!(
                "{id} lacks {name}, although the release had it earlier in this run ({evidence})"
            ));
        }
        self.record_absence_in_tested_release(absence);
        Ok(())
    }

    /// Records that the tested release lacks a capability. The check continues without it in any case,
    /// so that [`Self::describe_missing_capabilities`] can name all that the check has found.
    pub(super) fn record_absence_in_tested_release(&self, absence: Absence) {
        let capability = absence.capability;
        let is_new = lock(self.observations)
            .tested
            .absences
            .insert(capability.name);
        if self.accepted.contains(&capability.change_name()) {
            if is_new {
                let description = self.describe_absence(&absence);
                let change = Change::new(ChangeKind::Feature, capability.id, description);
                lock(self.observations).accepted_absences.push(change);
            }
        } else if self.must_have(capability) {
            let mut missing = lock(&self.missing_capabilities);
            if missing.iter().all(|known| known.capability != capability) {
                missing.push(absence);
            }
        } else {
            lock(self.observations)
                .absent_capabilities
                .insert(capability.name);
        }
    }

    /// Returns whether a check has found that the tested release lacks `capability`.
    pub(super) fn is_absent(&self, capability: Capability) -> bool {
        lock(self.observations)
            .tested
            .absences
            .contains(capability.name)
    }

    /// Fails a check with this `result` if the tested release lacks a required capability.
    pub(super) fn fail_on_missing_capabilities(&self, result: CheckResult) -> CheckResult {
        let missing = lock(&self.missing_capabilities);
        if missing.is_empty() {
            return result;
        }
        let mut descriptions = Vec::new();
        let mut names = Vec::new();
        for absence in missing.iter() {
            descriptions.push(self.describe_absence(absence));
            names.push(absence.capability.change_name());
        }
        let flag = self.accepted.flag_with(&names);
        Err(add_failure(result, &descriptions.join("; "), &flag))
    }

    fn describe_absence(&self, absence: &Absence) -> String {
        let Capability { name, purpose, .. } = absence.capability;
        let mut text = format!("the release lacks {name}, ");
        if self.old_release_has(absence.capability) {
            text += "which the old release has, and ";
        }
        text += &format!("which {purpose}");
        if let Some(evidence) = &absence.evidence {
            text += &format!(" ({evidence})");
        }
        text
    }

    /// Returns and records whether server `id` has an optional `method`, without executing it.
    pub(super) async fn has_method(&self, id: &str, method: Capability) -> CheckResult<bool> {
        // The server looks up the method, and then refuses this many parameters.
        // (go-ethereum rpc/json.go parsePositionalArguments)
        let surplus_params = json!([0, 0, 0, 0]);
        let timeout = self.options.timeout;
        match self
            .cluster
            .call_with_timeout(id, method.name, &surplus_params, timeout)
            .await
        {
            Err(error) if is_unknown_method(&error) => {
                self.record_absence(id, Absence::of_method(method))?;
                Ok(false)
            }
            Err(error) if refusal_message(&error).is_none() => Err(self.call_error(error).await),
            Ok(_) | Err(_) => {
                self.record_presence(id, method);
                Ok(true)
            }
        }
    }

    /// Calls an optional method. Returns `None` if server `id` lacks it.
    pub(super) async fn call_optional(
        &self,
        id: &str,
        method: Capability,
        params: &Value,
    ) -> CheckResult<Option<Value>> {
        let timeout = self.options.timeout;
        match self
            .cluster
            .call_with_timeout(id, method.name, params, timeout)
            .await
        {
            Ok(result) => {
                self.record_presence(id, method);
                Ok(Some(result))
            }
            Err(error) if is_unknown_method(&error) => {
                self.record_absence(id, Absence::of_method(method))?;
                Ok(None)
            }
            Err(error) => Err(self.call_error(error).await),
        }
    }
}
