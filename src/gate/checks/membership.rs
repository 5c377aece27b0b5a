//! The `membership` check, which replaces a server as an operator does after the loss of its disk.

use std::fs;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::capability::{Absence, Capability};
use super::follower::UNKNOWN_ID;
use super::refusal::{
    has_surplus_parameter, is_dial_failure, is_leader_change, is_raft_shutdown, refusal_message,
};
use super::{CheckContext, CheckResult, fail, skip};
use crate::durable::{IoError, temp_dir};
use crate::gate::cluster::reported_member::Member;
use crate::gate::{Error, POLL_INTERVAL};

/// The configuration version that makes a change unconditional. (hashicorp/raft api.go `AddVoter`)
pub(super) const ANY_VERSION: u64 = 0;
/// A configuration version that is out of date after any change, because it is the first index.
pub(super) const STALE_VERSION: u64 = 1;
/// A port on which no server listens.
const CLOSED_PORT: u16 = 9;

impl CheckContext<'_> {
    /// Removes a follower, starts it on an empty directory, adds it as a nonvoter, and gives it its
    /// vote back. It then tries the other changes of the members.
    pub(super) async fn check_membership(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        let Some(id) = self.dispensable_followers(&leader).pop() else {
            return skip("the quorum requires every started voter");
        };
        let mut members = self.expected_members();
        let Some(member) = members.iter().find(|member| member.id == id).cloned() else {
            return Err(Error::not_started(&id).into());
        };

        self.probe_version_parameter().await?;
        self.stop_server(&id).await?;
        self.change_members(
            "conductor_removeServer",
            &self.change_params(&[&id], ANY_VERSION),
        )
        .await?;
        members.remove(&member);
        self.wait_for_members(&members)
            .await
            .map_err(|error| error.after(&format!("{id} was removed")))?;

        let discarded = temp_dir("gate")?;
        self.cluster.remove_stopped(&id, discarded.path()).await?;
        let empty = temp_dir("gate")?;
        let directory = empty.path().join(&id);
        fs::create_dir(&directory).map_err(IoError::context("creating", &directory))?;
        self.start_servers(std::slice::from_ref(&id), empty.path())
            .await?;
        // The leader refuses to add a server whose Raft port is still closed.
        self.require(
            &format!("{id} did not start on an empty directory"),
            || async { Ok(self.cluster.members(&id).await.ok()) },
        )
        .await?;

        let params = self.change_params(&[&id, &member.address], ANY_VERSION);
        self.change_members("conductor_addServerAsNonvoter", &params)
            .await?;
        self.wait_until_nonvoter(&member, "was added as a nonvoter")
            .await?;

        self.expect_stale_change_refused("conductor_removeServer", &[&id])
            .await?;
        for method in [
            "conductor_addServerAsNonvoter",
            "conductor_addServerAsVoter",
        ] {
            self.expect_stale_change_refused(method, &[&id, &member.address])
                .await?;
        }
        self.expect_closed_port_refused(&member).await?;
        self.wait_until_nonvoter(&member, "got requests that must be refused")
            .await?;

        if self.is_voter(&id) {
            self.promote(&member).await?;
            self.demote_and_promote(&member).await?;
        }
        let event = format!("{id} was removed and added again with an empty directory");
        let detail = self.expect_recovery(&event).await?;
        if self.can_lose_voter() && self.must_have(Capability::LEADER_REMOVAL) {
            return Ok(format!("{detail}; {}", self.remove_and_add_leader().await?));
        }
        Ok(detail)
    }

    /// Records whether the release lacks the version parameter. The request changes no member.
    async fn probe_version_parameter(&self) -> CheckResult<()> {
        let method = "conductor_removeServer";
        let (leader, refusal) = self
            .request_change(method, &json!([UNKNOWN_ID, STALE_VERSION]))
            .await?;
        if refusal.as_ref().is_some_and(has_surplus_parameter) {
            let evidence = format!("{leader} refused {method} with \"too many arguments\"");
            self.record_absence(
                &leader,
                Absence::new(Capability::CONFIGURATION_VERSION, evidence),
            )?;
        }
        Ok(())
    }

    /// Returns the parameters of a change, which end with the `version` if the release takes one.
    fn change_params(&self, arguments: &[&str], version: u64) -> Value {
        let mut params = Vec::from_iter(arguments.iter().copied().map(Value::from));
        if !self.is_absent(Capability::CONFIGURATION_VERSION) {
            params.push(version.into());
        }
        params.into()
    }

    /// Waits until every server reports `member` as a nonvoter, and the other members as before.
    /// `event` says what has happened to the member, as in "was demoted".
    async fn wait_until_nonvoter(&self, member: &Member, event: &str) -> CheckResult<()> {
        let mut members = self.expected_members();
        members.remove(member);
        members.insert(Member {
            suffrage: 1,
            ..member.clone()
        });
        self.wait_for_members(&members)
            .await
            .map_err(|error| error.after(&format!("{} {event}", member.id)))
    }

    /// Makes `member` a voter, with the configuration version that the leader reports.
    async fn promote(&self, member: &Member) -> CheckResult<()> {
        // A request that has failed with a change of leader may still have raised the version.
        self.call_leader(|leader| async move {
            let membership = self
                .cluster
                .call_with_timeout(
                    &leader,
                    "conductor_clusterMembership",
                    &json!([]),
                    self.options.timeout,
                )
                .await?;
            let version = membership["version"].as_u64().unwrap_or(ANY_VERSION);
            let params = self.change_params(&[&member.id, &member.address], version);
            self.send_change(&leader, "conductor_addServerAsVoter", &params)
                .await
        })
        .await?;
        self.check_members()
            .await
            .map_err(|error| error.after(&format!("{} was promoted", member.id)))?;
        Ok(())
    }

    /// Takes the vote from `member` and gives it back, if the release can demote a voter.
    async fn demote_and_promote(&self, member: &Member) -> CheckResult<()> {
        let method = Capability::DEMOTE;
        if !self.has_method(&member.id, method).await? {
            return Ok(());
        }
        self.expect_stale_change_refused(method.name, &[&member.id])
            .await?;
        self.change_members(method.name, &self.change_params(&[&member.id], ANY_VERSION))
            .await?;
        self.wait_until_nonvoter(member, "was demoted").await?;
        self.promote(member).await
    }

    /// Makes the leader remove itself, and adds it again without a restart. op-conductor-ops does
    /// this to change the suffrage of a server.
    async fn remove_and_add_leader(&mut self) -> CheckResult {
        let id = self.wait_for_leader().await?;
        let event = format!("the leader {id} removed itself and was added again");
        self.change_members(
            "conductor_removeServer",
            &self.change_params(&[&id], ANY_VERSION),
        )
        .await?;
        self.restart_if_raft_has_shut_down(&id).await?;
        let params = self.change_params(&[&id, &self.state.address(&id)?.to_string()], ANY_VERSION);
        self.change_members("conductor_addServerAsVoter", &params)
            .await
            .map_err(|error| error.after(&format!("the leader {id} removed itself")))?;
        self.expect_recovery(&event).await
    }

    /// Restarts the removed leader `id` if it has shut down Raft, as older releases do.
    /// (hashicorp/raft config.go `ShutdownOnRemove`)
    async fn restart_if_raft_has_shut_down(&self, id: &str) -> CheckResult<()> {
        // A server whose Raft still runs refuses this request as a follower.
        let params = self.change_params(&[UNKNOWN_ID], ANY_VERSION);
        let response = self
            .cluster
            .call_with_timeout(id, "conductor_removeServer", &params, self.options.timeout)
            .await;
        if !response.is_err_and(|error| is_raft_shutdown(&error)) {
            return Ok(());
        }
        let evidence = format!("{id} shut down Raft when it removed itself");
        self.record_absence(id, Absence::new(Capability::LEADER_REMOVAL, evidence))?;
        // The server must stop its sequencer in any case.
        self.wait_for_leader()
            .await
            .map_err(|error| error.after(&format!("the leader {id} removed itself")))?;
        self.cluster.kill(id).await?;
        Ok(self.cluster.restart(id).await?)
    }

    /// Returns an address on the host of server `id` at which nothing listens.
    pub(super) fn closed_address(&self, id: &str) -> Result<String, Error> {
        Ok(format!("{}:{CLOSED_PORT}", self.state.address(id)?.host))
    }

    /// Fails if the leader adds a server at a closed port of the host of `member`. A mistyped address
    /// could otherwise cost the quorum.
    async fn expect_closed_port_refused(&self, member: &Member) -> CheckResult<()> {
        let params = self.change_params(
            &[UNKNOWN_ID, &self.closed_address(&member.id)?],
            ANY_VERSION,
        );
        for method in [
            "conductor_addServerAsNonvoter",
            "conductor_addServerAsVoter",
        ] {
            let (leader, refusal) = self.request_change(method, &params).await?;
            if refusal.as_ref().is_some_and(is_dial_failure) {
                self.record_presence(&leader, Capability::PORT_CHECK);
            } else if refusal.is_none() {
                let reason =
                    format!("{leader} accepted {method} for a server whose port is closed");
                self.record_absence(&leader, Absence::new(Capability::PORT_CHECK, reason))?;
                return self
                    .change_members(
                        "conductor_removeServer",
                        &self.change_params(&[UNKNOWN_ID], ANY_VERSION),
                    )
                    .await;
            }
        }
        Ok(())
    }

    /// Requests a change from whichever server leads.
    async fn change_members(&self, method: &str, params: &Value) -> CheckResult<()> {
        self.call_leader(|leader| async move { self.send_change(&leader, method, params).await })
            .await?;
        Ok(())
    }

    /// Sends a change, and repeats it while `leader` cannot connect to the new member.
    ///
    /// The leader may still wait for a DNS query that it sent while the member's container did not
    /// exist. Go shares the failure of that query with later ones for the same name.
    async fn send_change(
        &self,
        leader: &str,
        method: &str,
        params: &Value,
    ) -> Result<Value, Error> {
        let timeout = self.options.timeout;
        let deadline = Instant::now() + timeout;
        loop {
            let result = self
                .cluster
                .call_with_timeout(leader, method, params, timeout)
                .await;
            if !result.as_ref().is_err_and(is_dial_failure) || Instant::now() > deadline {
                return result;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Fails if the leader accepts a change with [`STALE_VERSION`]. The version keeps two operators
    /// from overwriting each other's changes.
    async fn expect_stale_change_refused(
        &self,
        method: &str,
        arguments: &[&str],
    ) -> CheckResult<()> {
        if self.is_absent(Capability::CONFIGURATION_VERSION) {
            return Ok(());
        }
        let params = self.change_params(arguments, STALE_VERSION);
        match self.request_change(method, &params).await? {
            (_, Some(_)) => Ok(()),
            (leader, None) => fail(format!(
                "{leader} accepted {method} with a stale configuration version"
            )),
        }
    }

    /// Requests a change that the leader may refuse. Returns the leader, and its refusal.
    async fn request_change(
        &self,
        method: &str,
        params: &Value,
    ) -> CheckResult<(String, Option<Error>)> {
        let timeout = self.options.timeout;
        self.call_leader(|leader| async move {
            match self
                .cluster
                .call_with_timeout(&leader, method, params, timeout)
                .await
            {
                Ok(_) => Ok(None),
                Err(error) if refusal_message(&error).is_some() && !is_leader_change(&error) => {
                    Ok(Some(error))
                }
                Err(error) => Err(error),
            }
        })
        .await
    }
}
