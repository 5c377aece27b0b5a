//! The checks that run while one server, or all but one, are upgraded: `mixed-lead`, `mixed-vote`
//! and `mixed-sync`.

use super::block::BlockSize;
use super::launch::Profile;
use super::{CheckContext, CheckResult, ClusterPurpose, Side, skip};

/// The voters of a cluster in which one voter runs another release than the rest.
struct Mixture {
    /// The only voter with its release.
    minority: String,
    /// A voter with the other release.
    majority: String,
}

impl CheckContext<'_> {
    /// Lets each release lead, and commit a block to the other.
    pub(super) async fn check_mixed_lead(&mut self) -> CheckResult {
        let Mixture { minority, majority } = self.mixture()?;
        for id in [&minority, &majority] {
            self.commit_through(id).await?;
        }
        Ok(format!(
            "{} and {} each led and committed to all servers",
            self.describe_server(&minority),
            self.describe_server(&majority)
        ))
    }

    /// Kills the leader while the next one needs the vote of the other release, and restarts it.
    ///
    /// Exactly a quorum survives, and the minority's voter has missed a block. So a voter of the
    /// majority must win, with the minority's vote. The two mixtures cover both directions.
    pub(super) async fn check_mixed_vote(&mut self) -> CheckResult {
        let Mixture { minority, majority } = self.mixture()?;
        self.require_spare_voter()?;
        if self
            .job
            .lacks_votes_for(self.target(self.release_of(&majority)))
        {
            return skip("raft 1.7 cannot get a pre-vote from raft 1.6");
        }

        self.stop_server(&minority).await?;
        let leader = self.converge().await?.leader;
        let mut stopped = self.voters();
        stopped.retain(|id| *id != minority && *id != leader);
        // The minority's voter completes the quorum.
        stopped.drain(..self.state.members.quorum() - 1);
        stopped.push(leader.clone());
        for id in &stopped {
            self.cluster.kill(id).await?;
        }
        self.cluster.restart(&minority).await?;
        let detail = self
            .expect_recovery(&format!(
                "{leader} was killed, the election needed the vote of {}",
                self.describe_server(&minority)
            ))
            .await?;

        for id in &stopped {
            self.cluster.restart(id).await?;
        }
        let event = format!(
            "{} was restarted after the failover",
            self.describe_server(&leader)
        );
        self.expect_recovery(&event).await?;
        Ok(format!("{detail}; {leader} rejoined"))
    }

    /// Lets each release send a snapshot to the other.
    pub(super) async fn check_mixed_sync(&mut self) -> CheckResult {
        let Mixture { minority, majority } = self.mixture()?;
        self.require_spare_voter()?;
        self.use_frequent_snapshots().await?;
        self.send_snapshot(&majority, &minority, BlockSize::Small)
            .await?;
        self.send_snapshot(&minority, &majority, BlockSize::Small)
            .await?;
        // If the next step would restart all servers, a release that cannot start on these snapshots
        // must fail here instead.
        if self.purpose == ClusterPurpose::General {
            self.use_profile(Profile::Checks).await?;
        } else if self.release_of(&minority) == Side::Old {
            // In the last mixture, each release starts on the other's snapshot, and both hold an election.
            self.restart_with(Profile::FrequentSnapshots).await?;
            self.expect_recovery("all servers restarted on their snapshots")
                .await?;
        }
        Ok(format!(
            "{} and {} each sent a snapshot to the other",
            self.describe_server(&minority),
            self.describe_server(&majority)
        ))
    }

    /// Returns a voter of each release, or skips the check if all voters run the same one.
    fn mixture(&self) -> CheckResult<Mixture> {
        let mut new_voters = self.voters();
        new_voters.retain(|id| self.release_of(id) == Side::New);
        let mut old_voters = self.voters();
        old_voters.retain(|id| self.release_of(id) == Side::Old);
        match (new_voters.as_slice(), old_voters.as_slice()) {
            ([minority], [majority, ..]) | ([majority, ..], [minority]) => Ok(Mixture {
                minority: minority.clone(),
                majority: majority.clone(),
            }),
            _ => skip("there is no other voter"),
        }
    }

    /// Returns a server's id, and whether it runs the old or the new release.
    fn describe_server(&self, id: &str) -> String {
        match self.release_of(id) {
            Side::New => format!("{id} (new)"),
            Side::Old => format!("{id} (old)"),
        }
    }
}
