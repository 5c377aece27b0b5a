//! The parts of op-conductor's interface that not every release has.
//!
//! A release must have such a part if the release table says so, or if the old release of the
//! upgrade has it. Otherwise, its absence is only a note, because a fork may be based on any release.

use serde_json::Value;

use super::refusal::is_unknown_method;
use super::{CheckContext, CheckResult, fail};
use crate::gate::lock;
use crate::payload::Feature;

/// A method or a behavior that a release may lack.
#[derive(Debug, Clone, Copy)]
pub(super) struct Capability {
    /// The name of the method, or a noun that describes the behavior.
    pub name: &'static str,
    /// The feature with which upstream added it.
    since: Feature,
}

impl Capability {
    pub(super) const ACTIVE: Self = Self::new("conductor_active", Feature::Original);
    pub(super) const STOPPED: Self = Self::new("conductor_stopped", Feature::Original);
    pub(super) const HEALTH_STATUS: Self = Self::new("health_status", Feature::Original);
    pub(super) const HEALTH_PATH: Self = Self::new("/healthz", Feature::Original);
    pub(super) const METRICS: Self = Self::new("metrics", Feature::Metrics);
    pub(super) const PORT_CHECK: Self =
        Self::new("the port check of new members", Feature::PortCheck);
    pub(super) const STOP: Self = Self::new("conductor_stop", Feature::Stop);
    pub(super) const OP_NODE_CHECK: Self = Self::new(
        "the check of op-node's --conductor.enabled",
        Feature::OpNodeCheck,
    );
    pub(super) const BOOTSTRAP_PAUSE: Self =
        Self::new("the pause after a bootstrap", Feature::SafeBootstrap);
    pub(super) const REPEATED_BOOTSTRAP: Self =
        Self::new("a restart with --raft.bootstrap", Feature::SafeBootstrap);
    pub(super) const OVERRIDE: Self =
        Self::new("conductor_overrideLeader", Feature::LeaderOverride);
    pub(super) const OVERRIDDEN: Self =
        Self::new("conductor_leaderOverridden", Feature::LeaderOverride);
    pub(super) const MINER_ERRORS: Self =
        Self::new("the errors of miner_setMaxDASize", Feature::MinerErrors);
    pub(super) const DEMOTE: Self = Self::new("conductor_demoteVoter", Feature::Demotion);
    pub(super) const LEADER_REMOVAL: Self =
        Self::new("the return of a removed leader", Feature::LeaderRemoval);

    const fn new(name: &'static str, since: Feature) -> Capability {
        Capability { name, since }
    }
}

impl CheckContext<'_> {
    /// Returns whether the tested release must have `capability`.
    pub(super) fn must_have(&self, capability: Capability) -> bool {
        self.new_program.is_known_to_have(capability.since)
            || self.old_program.is_known_to_have(capability.since)
            || lock(self.observations)
                .old
                .capabilities
                .contains(capability.name)
    }

    /// Records that server `id` has `capability`.
    pub(super) fn record_presence(&self, id: &str, capability: Capability) {
        self.observe(id, |release| release.capabilities.insert(capability.name));
    }

    /// Handles a `capability` that server `id` lacks. The old release of an upgrade may lack any.
    pub(super) fn allow_absence(
        &self,
        id: &str,
        capability: Capability,
        reason: String,
    ) -> CheckResult<()> {
        if !self.runs_tested_release(id) {
            return Ok(());
        }
        self.allow_absence_in_tested_release(capability, reason)
    }

    /// Fails with `reason` if the tested release must have `capability`, and otherwise records its
    /// absence.
    pub(super) fn allow_absence_in_tested_release(
        &self,
        capability: Capability,
        reason: String,
    ) -> CheckResult<()> {
        if self.must_have(capability) {
            return fail(reason);
        }
        lock(self.observations)
            .absent_capabilities
            .insert(capability.name);
        Ok(())
    }

    /// Calls an optional method. Returns `None` if server `id` lacks it, and is allowed to.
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
                self.allow_absence(id, method, format!("{id} has no method {}", method.name))?;
                Ok(None)
            }
            Err(error) => Err(self.call_error(error).await),
        }
    }
}
