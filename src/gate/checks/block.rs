//! `next-block`, and the blocks that later checks commit.

use super::{Seen, Stop, Trial, refused};
use crate::gate::timeline::Happened;
use crate::payload::{Envelope, Head};

impl Trial<'_> {
    /// Commits a block on top of the head.
    pub(super) async fn next_block(&mut self) -> Seen {
        let leader = self.leader.as_ref().map(|leader| leader.node.clone()).unwrap_or_default();
        let number = self.commit_next(&leader).await?;
        Ok(if self.nodes.make_blocks() {
            format!("{leader} made block {number}, and all execution clients have it")
        } else {
            format!("{leader} committed block {number} on top of it")
        })
    }

    /// Commits the next block through node `leader`; its number.
    pub(super) async fn commit_next(&mut self, leader: &str) -> Seen<u64> {
        let (head, bytes) = if self.nodes.make_blocks() {
            self.made_next(leader).await?
        } else {
            let next = Envelope::decode(self.tip.as_deref().unwrap_or(self.staged.payload())).and_then(|it| it.child());
            let next = next.or_else(|error| refused(format!("no block can be put on top of the head: {error}")))?;
            self.nodes.commit(leader, &next).await.map_err(Stop::of_call)?;
            (next.head(), next.encode())
        };
        self.nodes.note(leader, Happened::Committed { block: head.number });
        self.tip = Some(bytes);
        Ok(head.number)
    }

    /// Waits for a block that the leader's op-node makes, and until all execution clients that run have it, on top of the
    /// last one.
    async fn made_next(&self, leader: &str) -> Seen<(Head, Vec<u8>)> {
        let last = self.last_block().or(self.staged.head.as_ref().map(|(head, _)| *head));
        let after = last.map_or(0, |last| last.number);
        let maker = self.nodes.companion(leader)?;
        let made = || async { Ok(Some(maker.newest_block().await?).filter(|made| made.head.number > after)) };
        let made = self.within(&format!("{leader} made no block after {after}"), made).await?;
        for (id, companion) in &self.nodes.companions {
            if !companion.node.is_running().await? {
                continue;
            }
            let has_it = || async { Ok(companion.has_block(&made.head).await?.then_some(())) };
            let Head { number, hash, .. } = made.head;
            self.within(&format!("the execution client of {id} got no block {number} {hash} of {leader}"), has_it)
                .await?;
            if let Some(last) = &last
                && !companion.has_block(last).await?
            {
                let Head { number, hash, .. } = last;
                return refused(format!("a reorg: the execution client of {id} has lost block {number} {hash}"));
            }
        }
        Ok((made.head, made.bytes))
    }
}
