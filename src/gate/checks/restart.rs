//! Whether the cluster goes on: `restart`, and on the real stack `transfer`, `failover` and `restored`.

use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::Instant;

use super::{Seen, Stop, Trial, refused};
use crate::backup::{self, Form};
use crate::gate::sweep::temp_dir;
use crate::report::{FindingId, with_sources};
use crate::restore;

impl Trial<'_> {
    /// Stops all and starts all again: somebody must lead, and sequence if it did before.
    pub(super) async fn restart(&self) -> Seen {
        self.stop_all().await?;
        // Counted, because the daemon's clock may not be ours.
        let before = self.nodes.leaders().await?.len();
        self.nodes.start_all().await?;
        let (what, seconds) = ("all were stopped and started again", self.seconds());
        let next = || async { Ok(self.nodes.leaders().await?.into_iter().nth(before)) };
        let leader = self.within(&format!("{what}, but nobody led"), next).await?.node;
        if !self.sequences() {
            return Ok(format!("{what}, and {leader} led"));
        }
        if let Some(node) = self.until(|| self.working_leader()).await? {
            return Ok(format!("{what}, and {node} leads and sequences"));
        }
        let (active, last) = (self.nodes.active().await?, self.nodes.last_words(&leader).await?);
        refused(format!(
            "{what}, and {leader} leads, but the active sequencers are {active:?} after {seconds} s; {leader} said last: {last}"
        ))
    }

    /// Lets the leader give leadership away.
    pub(super) async fn transfer(&mut self) -> Seen {
        let leader = self.wait_for_leader().await?;
        let moved = self.move_leadership(&leader).await?;
        self.goes_on_after(&moved).await
    }

    /// Kills the leader with its op-node and its execution client, and starts them again once another one goes on.
    pub(super) async fn failover(&mut self) -> Seen {
        let voters = self.staged.members.voters().count();
        if voters < 3 || self.staged.nodes.len() <= self.staged.members.quorum() {
            return Ok("not tried: a quorum needs all of these servers".to_owned());
        }
        let leader = self.wait_for_leader().await?;
        self.nodes.kill(&leader).await?;
        self.nodes.companion(&leader)?.kill().await?;
        let killed = Instant::now();
        let next = self.next_leader(&leader, "was killed").await?;
        let after = killed.elapsed().as_secs_f64();
        let seen = format!("{leader} was killed, {next} took its place after {after:.1} s");
        let seen = self.goes_on_after(&seen).await?;
        self.nodes.companion(&leader)?.restart().await?;
        self.nodes.restart(&leader).await?;
        self.goes_on_after(&seen).await?;
        Ok(format!("{seen}; {leader} came back and has the chain"))
    }

    /// Whoever leads now makes a block, and no execution client has lost the last one.
    pub(super) async fn goes_on_after(&mut self, what: &str) -> Seen {
        let leader = self.wait_for_leader().await.map_err(|stop| stop.after(what))?;
        let number = self.commit_next(&leader).await.map_err(|stop| stop.after(what))?;
        Ok(format!("{what}, and {leader} made block {number} without a reorg"))
    }

    /// Kills all servers while they work, backs up what they leave, restores it elsewhere, and starts new ones there. The
    /// files of a container can't be read from here while it runs; these are as they were in that moment.
    pub(super) async fn restored(&mut self) -> Seen {
        let (left, backups, restored) = (temp_dir()?, temp_dir()?, temp_dir()?);
        try_join_all(self.staged.nodes.iter().map(|id| self.nodes.kill(id))).await?;
        for id in &self.staged.nodes {
            self.nodes.take_away(id, &left.path().join(id)).await?;
        }
        back_up_and_restore(left.path(), backups.path(), restored.path()).map_err(Stop::Refused)?;
        for id in &self.staged.nodes {
            self.start(id, &restored.path().join(id), true, &[]).await?;
        }
        self.goes_on_after("all were killed, backed up, restored and started").await
    }
}

/// Backs up the state and restores it; the error is the reason why that didn't work.
fn back_up_and_restore(state: &Path, backups: &Path, to: &Path) -> Result<(), String> {
    let made = backup::backup(state, backups, Form::Directory, Duration::ZERO, &());
    let made = made.map_err(|error| format!("no backup could be made: {}", with_sources(&error)))?;
    // That a server is missing was said before.
    let allow = [FindingId::RestoreSingleServer.code().to_owned()];
    let options = restore::RestoreOptions { allow: &allow, ..restore::RestoreOptions::new(&made.path, to) };
    let fail = |error: restore::Error| format!("the backup could not be restored: {}", with_sources(&error));
    let (plan, committed) = restore::prepare(&options, &()).map_err(fail)?.commit();
    committed.map_err(fail)?;
    if plan.refused_by.is_empty() { Ok(()) } else { Err(format!("restore refuses: {}", plan.refused_by.join(", "))) }
}
