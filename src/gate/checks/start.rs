//! The checks of the first start: `boot`, `first-leader`, `members` and `sequencing`.

use std::collections::BTreeSet;

use tokio::time::{Instant, sleep_until};

use super::launch::Profile;
use super::state::membership_warning;
use super::{CheckContext, CheckError, CheckResult, SETTLE_TIME, fail};
use crate::gate::cluster::reported_member::Member;
use crate::payload::Head;
use crate::raft::Configuration;

impl CheckContext<'_> {
    /// Waits for the first leader, because a server that cannot use its state exits before there is
    /// one. If the user's settings pause op-conductor, every server must be paused.
    pub(super) async fn check_boot(&mut self) -> CheckResult {
        self.first_leader = self
            .poll(|| async { Ok(self.cluster.won_elections().await?.into_iter().next()) })
            .await?;
        self.elected_at = Instant::now();
        if self.profile == Profile::Boot && self.old_program.settings.starts_paused() {
            self.expect_all_started_paused().await?;
        }
        Ok(format!(
            "{} of {} servers started",
            self.state.nodes.len(),
            self.state.members.servers.len()
        ))
    }

    /// Checks that the first leader is a server that the state allows to win.
    pub(super) async fn check_first_leader(&self) -> CheckResult {
        let Some(election) = &self.first_leader else {
            return Err(self.no_leader_error().await);
        };
        let leader = &election.node;
        let candidates = &self.state.candidates;
        if !candidates.contains(leader) {
            return fail(format!(
                "{leader} won the first election, but only {} should win",
                candidates.join(", ")
            ));
        }
        if candidates.len() > 1 {
            return Ok(format!(
                "{leader}, one of {} possible winners",
                candidates.len()
            ));
        }

        let campaigns = self.cluster.campaigns().await?;
        let rivals: BTreeSet<&str> = campaigns
            .iter()
            .filter(|campaign| campaign.time <= election.time && campaign.node != *leader)
            .map(|campaign| campaign.node.as_str())
            .collect();
        if !rivals.is_empty() {
            let rivals = Vec::from_iter(rivals).join(", ");
            return fail(format!(
                "{leader} won the first election, but {rivals} requested votes earlier"
            ));
        }
        if !self.cluster.logs_raft_states(leader).await? {
            return Ok(format!(
                "{leader}, as expected (read over RPC, because the release has no Raft log lines)"
            ));
        }
        Ok(format!("{leader}, as expected"))
    }

    /// Returns the failure for an election that timed out, with the cause if a server has no
    /// members.
    pub(super) async fn no_leader_error(&self) -> CheckError {
        let timeout = format!("no leader was elected within {} s", self.timeout_secs());
        for id in &self.state.nodes {
            if self
                .cluster
                .members(id)
                .await
                .is_ok_and(|members| members.is_empty())
            {
                return CheckError::Failed(format!("{timeout}: {id} {NO_MEMBERS}"));
            }
        }
        CheckError::Failed(timeout)
    }

    /// Waits until every running server reports the members that the state contains.
    pub(super) async fn check_members(&self) -> CheckResult {
        self.wait_for_members(&self.expected_members()).await?;
        Ok("same on all servers".to_owned())
    }

    /// Waits until every running server reports the `expected` members.
    pub(super) async fn wait_for_members(&self, expected: &BTreeSet<Member>) -> CheckResult<()> {
        for id in self.cluster.started_ids() {
            // The RPC server starts shortly after Raft, so an error is retried.
            let agreement = self
                .poll(|| async {
                    let reported = self.cluster.members(id).await.ok();
                    Ok(reported.filter(|members| members == expected))
                })
                .await?;
            if agreement.is_some() {
                continue;
            }
            let reported = match self.cluster.members(id).await {
                Ok(members) => members,
                Err(error) => return Err(self.call_error(error).await),
            };
            let Some(difference) = describe_difference(&reported, expected) else {
                continue;
            };
            return Err(self.membership_error(format!("{id} {difference}"), &reported));
        }
        Ok(())
    }

    /// Returns the error for a server that reports unexpected members.
    ///
    /// If the state itself contains the reported membership, the state is at fault. Otherwise, the
    /// release is.
    fn membership_error(&self, description: String, reported: &BTreeSet<Member>) -> CheckError {
        let is_stored = self
            .state
            .stored_configurations
            .iter()
            .any(|stored| member_set(stored) == *reported);
        if !is_stored {
            return CheckError::Failed(description);
        }
        let cause = membership_warning(self.state).unwrap_or_else(|| {
            "the servers' logs disagree about the last membership change".to_owned()
        });
        CheckError::InvalidState(format!("{description}; {cause}"))
    }

    /// Returns the members that every server should report.
    pub(super) fn expected_members(&self) -> BTreeSet<Member> {
        member_set(&self.state.members)
    }

    /// Checks that only the leader starts its sequencer, and that it starts on the unsafe head.
    /// A state without an unsafe head first gets one, as it does in a migration.
    pub(super) async fn check_sequencing(&mut self) -> CheckResult {
        if let Some((head, _)) = &self.state.head {
            return self.expect_sequencer_start(head).await;
        }
        self.expect_no_sequencer_start().await?;
        let head = self
            .commit_sample_block()
            .await
            .map_err(|error| error.after("a sample block was submitted as the first block"))?;

        self.awaits_head = false;
        for id in &self.state.nodes {
            self.call_server(id, "conductor_resume").await?;
        }
        self.elected_at = Instant::now();
        let event = "a sample block was committed and all servers were resumed";
        let detail = self
            .expect_sequencer_start(&head)
            .await
            .map_err(|error| error.after(event))?;
        Ok(format!("{detail}, after {event}"))
    }

    /// Fails unless a sequencer starts, and every start is that of a leader on `head`.
    async fn expect_sequencer_start(&self, head: &Head) -> CheckResult {
        let leader = self.first_leader_id();
        let first_start = self
            .poll(|| async { Ok(self.cluster.sequencer_starts().await?.into_iter().next()) })
            .await?;
        let Some(first_start) = first_start else {
            let log_line = self.cluster.most_relevant_log_line(leader).await?;
            return fail(format!(
                "no sequencer started within {} s; {leader} logged: {log_line}",
                self.timeout_secs()
            ));
        };

        // A second sequencer would start at its next health check.
        sleep_until(self.elected_at + SETTLE_TIME).await;
        let starts = self.cluster.sequencer_starts().await?;
        // A busy host can cause another election, so every winner may have started its sequencer.
        let elections = self.cluster.won_elections().await?;
        for start in &starts {
            if !elections.iter().any(|election| election.node == start.node) {
                return fail(format!(
                    "{} started its sequencer, but has never been the leader",
                    start.node
                ));
            }
            if start.hash != head.hash.to_string() {
                let expected = format!("block {} {}", head.number, head.hash);
                return fail(format!(
                    "the sequencer started on {}, expected {expected}",
                    start.hash
                ));
            }
        }
        self.wait_for_leader().await?;
        Ok(format!("{}, from block {}", first_start.node, head.number))
    }

    /// Fails if a paused op-conductor starts its sequencer.
    async fn expect_no_sequencer_start(&self) -> CheckResult<()> {
        sleep_until(self.elected_at + SETTLE_TIME).await;
        if let Some(start) = self.cluster.sequencer_starts().await?.first() {
            return fail(format!(
                "{} started its sequencer although op-conductor is paused",
                start.node
            ));
        }
        Ok(())
    }

    /// Returns the id of the first leader, or an empty string if none has been elected.
    fn first_leader_id(&self) -> &str {
        self.first_leader
            .as_ref()
            .map_or("", |election| &election.node)
    }
}

fn member_set(configuration: &Configuration) -> BTreeSet<Member> {
    configuration
        .servers
        .iter()
        .map(|server| Member::from_server(server))
        .collect()
}

/// The description of a server that reports an empty membership. It follows the server's id.
const NO_MEMBERS: &str = "has no members, so it did not load its state";

/// Describes how a server's membership differs from the expected one. The text has no subject, as
/// in "reports a as missing".
pub(super) fn describe_difference(
    reported: &BTreeSet<Member>,
    expected: &BTreeSet<Member>,
) -> Option<String> {
    if reported == expected {
        return None;
    }
    if reported.is_empty() {
        return Some(NO_MEMBERS.to_owned());
    }
    let mut differences = Vec::new();
    for member in expected.difference(reported) {
        let id = &member.id;
        differences.push(match reported.iter().find(|other| other.id == *id) {
            None => format!("{id} as missing"),
            Some(other) if other.address != member.address => {
                format!("{id} at {} instead of {}", other.address, member.address)
            }
            Some(other) => format!(
                "{id} as a {} instead of a {}",
                other.suffrage_name(),
                member.suffrage_name()
            ),
        });
    }
    for member in reported {
        if expected.iter().all(|other| other.id != member.id) {
            differences.push(format!("{} as an extra member", member.id));
        }
    }
    Some(format!("reports {}", differences.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: &str, suffrage: u8) -> Member {
        Member {
            id: id.to_owned(),
            address: format!("{id}:1"),
            suffrage,
        }
    }

    #[test]
    fn a_difference_names_only_the_members_that_differ() {
        let expected =
            BTreeSet::from([member("same", 0), member("demoted", 1), member("absent", 0)]);
        let reported =
            BTreeSet::from([member("same", 0), member("demoted", 0), member("added", 0)]);
        let text = describe_difference(&reported, &expected).unwrap();
        assert!(
            ["demoted", "absent", "added"]
                .iter()
                .all(|id| text.contains(id))
                && !text.contains("same"),
            "{text}"
        );
        assert_eq!(describe_difference(&expected, &expected), None);
    }
}
