//! `snapshot`, `upgrade-N` and the same on the way back: servers are replaced one after the other, the leader last.

use std::path::Path;

use super::{Seen, Stop, Trial, refused};
use crate::gate::Error;
use crate::gate::container::Storage;
use crate::gate::sweep::temp_dir;
use crate::gate::timeline::Happened;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::snapshots;

/// Blocks that make op-conductor take a snapshot: more than [`SNAPSHOT_FLAGS`] want.
const BLOCKS: usize = 10;
/// So that op-conductor takes a snapshot soon, and what it leaves in the log is less than all.
pub(in crate::gate) const SNAPSHOT_FLAGS: [&str; 3] =
    ["--raft.snapshot-interval=1s", "--raft.snapshot-threshold=8", "--raft.trailing-logs=4"];

impl Trial<'_> {
    /// Commits blocks until all servers have a newer snapshot than before.
    pub(super) async fn snapshot(&mut self) -> Seen {
        let leader = self.wait_for_leader().await?;
        let before = self.newest_snapshots().await?;
        for _ in 0..BLOCKS {
            self.commit_next(&leader).await?;
        }
        let look = || async {
            let now = self.newest_snapshots().await?;
            let all = now.iter().zip(&before).all(|(now, before)| now.is_some() && now > before);
            Ok(all.then_some(now))
        };
        let now = self.within(&format!("after {BLOCKS} blocks, not all servers took a snapshot"), look).await?;
        let indexes: Vec<String> = now.into_iter().flatten().map(|index| index.to_string()).collect();
        Ok(format!("all servers have a new snapshot, of entries {}", indexes.join(", ")))
    }

    /// Index of each server's newest snapshot, in the order of the servers.
    async fn newest_snapshots(&self) -> Seen<Vec<Option<u64>>> {
        let directory = self.copy_out().await?;
        let newest = |id: &String| {
            let listed = snapshots::list(&directory.path().join(id).join(SNAPSHOTS_DIR)).ok()?;
            listed.listed.first().map(|meta| meta.index.0)
        };
        Ok(self.staged.nodes.iter().map(newest).collect())
    }

    /// Replaces the next server by one of the new target, or back by one of the first; then a block is committed, and all is
    /// looked at.
    pub(super) async fn replace_next(&mut self, forward: bool) -> Seen {
        let leader = self.wait_for_leader().await?;
        if self.to_replace.is_empty() {
            self.to_replace = self.staged.nodes.iter().filter(|id| **id != leader).cloned().collect();
            self.to_replace.push(leader.clone());
        }
        let id = self.to_replace.remove(0);
        let mut seen = if id == leader { self.move_leadership(&id).await? + ", " } else { String::new() };
        let directory = temp_dir()?;
        self.nodes.take_away(&id, directory.path()).await?;
        self.start(&id, directory.path(), !forward, &SNAPSHOT_FLAGS).await?;
        let targets = self.job.targets();
        let target = if forward { targets.last() } else { targets.first() };
        seen += &format!("{id} was replaced by {}", target.map(ToString::to_string).unwrap_or_default());
        Ok(format!("{seen}, {}", self.keeps_working().await.map_err(|stop| stop.after(&seen))?))
    }

    /// Starts a server at its address on a copy of this state, with the job's first program or its last one.
    pub(super) async fn start(&mut self, id: &str, state: &Path, first: bool, flags: &[&str]) -> Result<(), Error> {
        let program = if first { self.programs.first() } else { self.programs.last() };
        let Some(program) = program else { return Ok(()) };
        let place = (id, self.staged.address(id)?, Storage::Copy(state));
        self.nodes.start_each(program, &[place], &[flags, self.staged.flags()].concat()).await
    }

    /// Transfers leadership to another server, if there is one.
    pub(super) async fn move_leadership(&self, leader: &str) -> Seen {
        if self.staged.members.voters().count() < 2 {
            return Ok(format!("{leader} leads alone"));
        }
        let asked = self.nodes.transfer_leadership(leader).await;
        asked.map_err(|error| Stop::of_call(error).after(&format!("{leader} was asked to transfer leadership")))?;
        let now = self.next_leader(leader, "gave up leadership").await?;
        // Where op-nodes make blocks, it went on after the last one that was looked at; the next look says whether that is there.
        let (tip, last) = (self.last_block(), self.nodes.sequencing().await?.pop());
        let began = last.map(|last| last.hash).filter(|hash| tip.is_none_or(|tip| *hash != tip.hash.to_string()));
        match began {
            Some(hash) if !self.nodes.make_blocks() => {
                refused(format!("{now} sequences on {hash}, which is not the last block"))
            }
            _ => Ok(format!("leadership went from {leader} to {now}{}", self.pause().await?)),
        }
    }

    /// One leads and sequences, commits the next block, and all logs have it.
    async fn keeps_working(&mut self) -> Seen {
        let leader = self.wait_for_leader().await?;
        let number = self.commit_next(&leader).await?;
        // A server that comes back needs a moment to catch up, and a copy of a running one may be torn.
        if self.until(|| async { Ok(self.look_at_state().await.ok()) }).await?.is_none() {
            self.look_at_state().await?;
        }
        Ok(format!("{leader} {}, block {number} is in all logs, and verify finds no error", self.work()))
    }

    /// In words, how long nobody sequenced when leadership moved last.
    async fn pause(&self) -> Seen {
        let timeline = self.nodes.timeline().await?;
        let last = |what: &Happened| timeline.iter().rfind(|moment| moment.what == *what);
        let (Some(stopped), Some(started)) = (last(&Happened::SequencingStopped), last(&Happened::Sequencing)) else {
            return Ok(String::new());
        };
        let seconds = started.time.duration_since(stopped.time).as_secs_f64();
        Ok(if seconds < 0.0 {
            format!(" (both sequenced for {:.2} s)", -seconds)
        } else {
            format!(" ({seconds:.2} s between their sequencers)")
        })
    }
}
