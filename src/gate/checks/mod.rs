//! The checks of one target on one state, as one table.

mod block;
mod final_state;
mod restart;
mod start;
mod upgrade;

use std::time::Duration;

use tokio::time::Instant;

use super::cluster::Campaign;
use super::conductor::Conductors;
use super::options::{GateOptions, Stack};
use super::program::ConductorImage;
use super::staged::StateCopy;
use super::target::Job;
use super::{Error, wait};
use crate::payload::Head;
use crate::report::with_sources;
pub(super) use start::state;
pub(super) use upgrade::SNAPSHOT_FLAGS;

/// Time to keep watching after there is a leader: a second sequencer would start at the next health check. What was
/// committed reaches all servers sooner.
const SETTLE: Duration = Duration::from_secs(2);

/// Names of the checks of a job on this number of servers, each of which builds on those before it. They are stable, and
/// docs/CHECKS.md explains them.
pub(super) fn plan(job: &Job, stack: Stack, servers: usize) -> Vec<String> {
    let round = |step: &str| (1..=servers).map(|number| format!(" {step}-{number}")).collect::<String>();
    let middle = match job {
        Job::Boot(_) => "transfer failover restart restored".to_owned(),
        Job::Upgrade(it) if it.rollback => format!("snapshot{} new-snapshot{}", round("upgrade"), round("rollback")),
        Job::Upgrade(_) => format!("snapshot{}", round("upgrade")),
    };
    let is_done = |name: &&str| match *name {
        // Raft alone sequences nothing, and snapshots of the oracle's state machine are not op-conductor's.
        "sequencing" | "snapshot" | "new-snapshot" => job.from().has_conductor(),
        "chain" | "transfer" | "failover" | "restored" => stack == Stack::Real,
        _ => true,
    };
    let all = format!("state boot first-leader members sequencing next-block chain {middle} state-left");
    all.split(' ').filter(is_done).map(str::to_owned).collect()
}

/// Reason why a check didn't see what it looked for.
#[derive(Debug)]
pub(super) enum Stop {
    /// The release refuses the state, or didn't do in its time what it should.
    Refused(String),
    /// Nobody can say: Docker, an image or this machine failed.
    Unable(Error),
}

impl<E: Into<Error>> From<E> for Stop {
    fn from(error: E) -> Stop {
        Stop::Unable(error.into())
    }
}

impl Stop {
    /// An error of a call to a node, which should have answered; others are of this machine.
    fn of_call(error: Error) -> Stop {
        match error {
            Error::Call { .. } | Error::Ended { .. } => Stop::Refused(with_sources(&error)),
            _ => Stop::Unable(error),
        }
    }

    /// The same, with what was seen before.
    fn after(self, seen: &str) -> Stop {
        match self {
            Stop::Refused(why) => Stop::Refused(format!("{seen}, but {why}")),
            unable @ Stop::Unable(_) => unable,
        }
    }
}

/// Observation of a check, in one sentence, or why there is none.
pub(super) type Seen<T = String> = Result<T, Stop>;

/// The release refuses the state, for this reason.
fn refused<T>(why: impl Into<String>) -> Seen<T> {
    Err(Stop::Refused(why.into()))
}

/// One target on one state, and what the checks have seen so far.
pub(super) struct Trial<'a> {
    pub staged: &'a StateCopy,
    pub job: &'a Job,
    /// Programs that the nodes are started from: that of the first target, and that of the one that takes its place.
    pub programs: &'a [ConductorImage],
    pub options: GateOptions,
    pub nodes: Conductors,
    /// The first leader, from `first-leader` on.
    pub leader: Option<Campaign>,
    /// Time at which it was seen.
    pub led: Instant,
    /// The envelope of the last block that was committed, from `next-block` on.
    pub tip: Option<Vec<u8>>,
    /// Servers that are still to be replaced, the next one first; filled when a round begins.
    pub to_replace: Vec<String>,
}

impl Trial<'_> {
    /// Does a check of the [`plan`], from `boot` on. Those before it must have passed.
    pub(super) async fn check(&mut self, name: &str) -> Seen {
        match name {
            "boot" => self.boot().await,
            "first-leader" => self.first_leader().await,
            "members" => self.members().await,
            "sequencing" => self.sequencing().await,
            "next-block" => self.next_block().await,
            "chain" => self.chain().await,
            "transfer" => self.transfer().await,
            "failover" => self.failover().await,
            "restart" => self.restart().await,
            "restored" => self.restored().await,
            "snapshot" | "new-snapshot" => self.snapshot().await,
            "state-left" => self.state_left().await,
            numbered => self.replace_next(numbered.starts_with("upgrade-")).await,
        }
    }

    /// All that comes before, on a chain of its own.
    async fn chain(&mut self) -> Seen {
        self.boot().await?;
        let led = self.first_leader().await?;
        self.members().await?;
        self.sequencing().await?;
        Ok(format!("with a copy on a chain of its own: {led}; {}", self.next_block().await?))
    }

    /// The last block that was committed, once there is one.
    fn last_block(&self) -> Option<Head> {
        Head::peek(self.tip.as_deref()?).ok()
    }

    fn seconds(&self) -> u64 {
        self.options.timeout.as_secs()
    }

    /// Whether a leader starts its sequencer: not raft alone, nor an op-conductor that is paused for want of a head.
    fn sequences(&self) -> bool {
        self.job.from().has_conductor() && self.staged.head.is_some()
    }

    /// What a leader does, in words.
    fn work(&self) -> &'static str {
        if self.sequences() { "leads and sequences" } else { "leads" }
    }

    /// The server that leads, and whose sequencer is the only active one when there are any.
    async fn working_leader(&self) -> Seen<Option<String>> {
        Ok(if self.sequences() { self.nodes.sequencing_leader().await? } else { self.nodes.leader().await? })
    }

    /// The same, as soon as there is one.
    async fn wait_for_leader(&self) -> Seen {
        // Raft can't do it at all in some upgrades.
        let limit = self.job.known_limit().map(|limit| format!("; {limit}")).unwrap_or_default();
        let leader = self.until(|| self.working_leader()).await?;
        leader.ok_or_else(|| Stop::Refused(format!("nobody {} within {} s{limit}", self.work(), self.seconds())))
    }

    /// The same, once it is another than `old`, to which this happened.
    async fn next_leader(&self, old: &str, happened: &str) -> Seen {
        let next = || async { Ok(self.working_leader().await?.filter(|next| next != old)) };
        self.within(&format!("{old} {happened}, and nobody took its place"), next).await
    }

    /// Looks until there is something; when the time is over, the release is refused with these words.
    async fn within<T, F: Future<Output = Seen<Option<T>>>>(&self, missing: &str, look: impl Fn() -> F) -> Seen<T> {
        self.until(look).await?.ok_or_else(|| Stop::Refused(format!("{missing} within {} s", self.seconds())))
    }

    /// Looks until there is something; none when the time is over.
    async fn until<T, F: Future<Output = Seen<Option<T>>>>(&self, look: impl Fn() -> F) -> Seen<Option<T>> {
        let look = || async {
            self.all_run().await?;
            look().await
        };
        wait(self.options.timeout, look).await
    }

    /// Sees that no server ended by itself; otherwise its own words say why.
    async fn all_run(&self) -> Seen<()> {
        let Some((id, code)) = self.nodes.ended().await? else { return Ok(()) };
        refused(format!("{id} ended with exit code {code}: {}", self.nodes.last_words(&id).await?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::explain::find_check;

    #[test]
    fn every_check_is_explained() {
        let jobs = [Job::Boot("v0.9.4".parse().unwrap()), Job::Upgrade("v0.9.3..v0.9.4".parse().unwrap())];
        for name in jobs.iter().flat_map(|job| plan(job, Stack::Real, 12)) {
            assert!(find_check(&name).is_some(), "{name}");
        }
    }
}
