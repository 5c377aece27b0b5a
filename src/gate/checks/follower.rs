//! The `follower` check, and the override that makes a follower report that it leads.

use serde_json::{Value, json};

use super::block::BlockSize;
use super::capability::Capability;
use super::refusal::{has_surplus_parameter, refusal_message};
use super::status_api::expect_result;
use super::{CheckContext, CheckResult, UntestedCheck, fail, skip};
use crate::gate::Error;

/// The id of a server that is not a member.
pub(super) const UNKNOWN_ID: &str = "unknown.gate.test";

impl CheckContext<'_> {
    /// Checks that every follower refuses what only the leader may do, also with an override. The
    /// refusal of a block keeps a deposed sequencer from publishing one.
    pub(super) async fn check_follower(&mut self) -> CheckResult {
        if self.state.nodes.len() < 2 {
            return skip("there is no follower");
        }
        let election_count = self.cluster.won_elections().await?.len();
        let start_count = self.cluster.sequencer_starts().await?.len();
        let leader = self.wait_for_leader().await?;
        for id in self.state.nodes.iter().filter(|id| **id != leader) {
            self.expect_refusals(id, &leader, election_count).await?;
            if self.set_override(id, true).await? {
                self.expect_refusals(id, &leader, election_count)
                    .await
                    .map_err(|error| error.after(&format!("{id} was overridden")))?;
                self.set_override(id, false).await?;
            }
        }
        let detail = self
            .expect_recovery("every follower refused a block and changes of the members")
            .await?;

        for start in self
            .cluster
            .sequencer_starts()
            .await?
            .iter()
            .skip(start_count)
        {
            let id = &start.node;
            if *id != leader && !self.was_elected_since(id, election_count).await? {
                return fail(format!("the follower {id} started its sequencer"));
            }
        }
        Ok(detail)
    }

    /// Sets or removes the override of server `id`, and checks that the server reports it. Returns
    /// false if the release has no override that can be tested.
    pub(super) async fn set_override(
        &mut self,
        id: &str,
        is_overridden: bool,
    ) -> CheckResult<bool> {
        let has_override = self.has_method(id, Capability::OVERRIDE).await?;
        // A release that cannot report an override cannot remove it either.
        if self
            .call_optional(id, Capability::OVERRIDDEN, &json!([]))
            .await?
            .is_none()
        {
            if has_override {
                self.not_tested.push(UntestedCheck {
                    name: Capability::OVERRIDE.name.to_owned(),
                    reason: format!("the release lacks {}", Capability::OVERRIDDEN.name),
                });
            }
            return Ok(false);
        }
        let params = json!([is_overridden]);
        if self
            .call_optional(id, Capability::OVERRIDE, &params)
            .await?
            .is_none()
        {
            return Ok(false);
        }
        let event = format!("conductor_overrideLeader was called with {is_overridden}");
        self.expect_override_reported(id, is_overridden)
            .await
            .map_err(|error| error.after(&event))?;
        Ok(true)
    }

    async fn expect_override_reported(&self, id: &str, is_overridden: bool) -> CheckResult<()> {
        self.expect_optional_result(id, Capability::OVERRIDDEN, is_overridden)
            .await?;
        if is_overridden {
            let result = self.call_server(id, "conductor_leader").await?;
            return expect_result(id, "conductor_leader", &result, true);
        }
        // The server may have been elected, so only the number of leaders is certain.
        self.wait_for_leader().await?;
        Ok(())
    }

    /// Fails if the follower `id` acknowledges a block, a change of the members or a transfer.
    async fn expect_refusals(
        &self,
        id: &str,
        leader: &str,
        election_count: usize,
    ) -> CheckResult<()> {
        let block = self.build_next_block(BlockSize::Small)?;
        let response = self.cluster.commit(id, &block, self.options.timeout).await;
        let request = format!("block {}", block.head().number);
        self.expect_refusal(id, &request, response.err(), election_count)
            .await?;

        let address = self.state.address(leader)?.to_string();
        for (method, mut params) in harmless_changes(leader, &address) {
            let timeout = self.options.timeout;
            let mut response = self
                .cluster
                .call_with_timeout(id, method, &params, timeout)
                .await;
            // A release without the version parameter must refuse the change for a better reason.
            if response.as_ref().is_err_and(has_surplus_parameter) {
                params.as_array_mut().and_then(Vec::pop);
                response = self
                    .cluster
                    .call_with_timeout(id, method, &params, timeout)
                    .await;
            }
            self.expect_refusal(id, method, response.err(), election_count)
                .await?;
        }
        Ok(())
    }

    /// Fails unless the follower `id` has refused `request` with `error`, or has been elected.
    async fn expect_refusal(
        &self,
        id: &str,
        request: &str,
        error: Option<Error>,
        election_count: usize,
    ) -> CheckResult<()> {
        match error {
            Some(error) if refusal_message(&error).is_some() => Ok(()),
            Some(error) => Err(self.call_error(error).await),
            None if self.was_elected_since(id, election_count).await? => Ok(()),
            None => fail(format!("the follower {id} acknowledged {request}")),
        }
    }
}

/// Returns requests that only a leader may accept. They leave the members as they are, because the
/// server that receives them may just have been elected.
///
/// `conductor_transferLeader` is left out, because upstream acknowledges it on a follower.
fn harmless_changes(voter: &str, address: &str) -> [(&'static str, Value); 5] {
    [
        ("conductor_addServerAsVoter", json!([voter, address, 0])),
        ("conductor_addServerAsNonvoter", json!([voter, address, 0])),
        ("conductor_removeServer", json!([UNKNOWN_ID, 0])),
        (Capability::DEMOTE.name, json!([UNKNOWN_ID, 0])),
        ("conductor_transferLeaderToServer", json!([voter, address])),
    ]
}
