//! The `membership` check, which replaces a server as an operator does after the loss of its disk.

use std::fs;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::refusal::{is_dial_failure, is_leader_change, refusal_message};
use super::{CheckContext, CheckResult, fail, skip};
use crate::durable::{IoError, temp_dir};
use crate::gate::reported_member::Member;
use crate::gate::{Error, POLL_INTERVAL};

/// The configuration version that makes a change unconditional. (hashicorp/raft api.go `AddVoter`)
const ANY_VERSION: u64 = 0;
/// A configuration version that is out of date after any change, because it is the first index.
const STALE_VERSION: u64 = 1;

impl CheckContext<'_> {
    /// Removes a follower, starts it on an empty directory, adds it as a nonvoter, and gives it its
    /// vote back.
    pub(super) async fn check_membership(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        let Some(id) = self.dispensable_followers(&leader).pop() else {
            return skip("the quorum requires every started voter");
        };
        let mut members = self.expected_members();
        let Some(member) = members.iter().find(|member| member.id == id).cloned() else {
            return Err(Error::not_started(&id).into());
        };

        self.stop_server(&id).await?;
        self.change_members("conductor_removeServer", &json!([id, ANY_VERSION]))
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

        let params = json!([id, member.address, ANY_VERSION]);
        self.change_members("conductor_addServerAsNonvoter", &params)
            .await?;
        members.insert(Member {
            suffrage: 1,
            ..member.clone()
        });
        self.wait_for_members(&members)
            .await
            .map_err(|error| error.after(&format!("{id} was added as a nonvoter")))?;

        self.expect_stale_change_refused("conductor_removeServer", &json!([id, STALE_VERSION]))
            .await?;
        let stale_params = json!([id, member.address, STALE_VERSION]);
        for method in [
            "conductor_addServerAsNonvoter",
            "conductor_addServerAsVoter",
        ] {
            self.expect_stale_change_refused(method, &stale_params)
                .await?;
        }

        if self.is_voter(&id) {
            self.change_members("conductor_addServerAsVoter", &params)
                .await?;
        }
        let event = format!("{id} was removed and added again with an empty directory");
        self.expect_recovery(&event).await
    }

    /// Requests a change, and repeats it while the leader cannot connect to the new member.
    ///
    /// The leader may still wait for a DNS query that it sent while the member's container did not
    /// exist. Go shares the failure of that query with later ones for the same name.
    async fn change_members(&self, method: &str, params: &Value) -> CheckResult<()> {
        let timeout = self.options.timeout;
        let deadline = Instant::now() + timeout;
        self.call_leader(|leader| async move {
            loop {
                let result = self
                    .cluster
                    .call_with_timeout(&leader, method, params, timeout)
                    .await;
                if !result.as_ref().is_err_and(is_dial_failure) || Instant::now() > deadline {
                    return result;
                }
                sleep(POLL_INTERVAL).await;
            }
        })
        .await?;
        Ok(())
    }

    /// Fails if the leader accepts a change whose `params` have [`STALE_VERSION`]. The version
    /// keeps two operators from overwriting each other's changes.
    async fn expect_stale_change_refused(&self, method: &str, params: &Value) -> CheckResult<()> {
        let timeout = self.options.timeout;
        let (leader, is_accepted) = self
            .call_leader(|leader| async move {
                match self
                    .cluster
                    .call_with_timeout(&leader, method, params, timeout)
                    .await
                {
                    Ok(_) => Ok(true),
                    Err(error)
                        if refusal_message(&error).is_some() && !is_leader_change(&error) =>
                    {
                        Ok(false)
                    }
                    Err(error) => Err(error),
                }
            })
            .await?;
        if is_accepted {
            return fail(format!(
                "{leader} accepted {method} with a stale configuration version"
            ));
        }
        Ok(())
    }
}
