//! The `next-block` and `large-block` checks, and the blocks that other checks commit.

use std::time::Duration;

use super::refusal::{is_leader_change, refusal_message};
use super::{CheckContext, CheckResult, fail};
use crate::gate::timeline::TimelineEventKind;
use crate::payload::{Envelope, Head};

/// The length of each transaction in a block that the gate builds.
const TRANSACTION_LEN: usize = 1024;

/// The content of a block that the gate builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BlockSize {
    /// One transaction, so that a release which drops transactions changes the block's hash.
    Small,
    /// No transaction, so that the block differs from its small sibling.
    Empty,
    /// 1 MiB of transactions.
    Large,
}

/// A commit that a leader has acknowledged.
pub(super) struct Commit {
    pub leader: String,
    /// The number of the block.
    pub number: u64,
    /// The time until the acknowledgement. It is zero for a block of a real op-node.
    pub duration: Duration,
}

impl CheckContext<'_> {
    /// Commits a block on top of the unsafe head.
    pub(super) async fn check_next_block(&mut self) -> CheckResult {
        let Commit { leader, number, .. } = self.commit_block(BlockSize::Small).await?;
        if self.cluster.has_real_stack() {
            Ok(format!(
                "{leader} produced block {number}, and all execution clients have it"
            ))
        } else {
            Ok(format!("block {number} committed"))
        }
    }

    /// Commits a block of a busy chain. The time of the commit is only reported, because
    /// it depends on the host.
    pub(super) async fn check_large_block(&mut self) -> CheckResult {
        let event = "a block of 1 MiB was submitted";
        let commit = self.commit_block(BlockSize::Large).await;
        let Commit { duration, .. } = commit.map_err(|error| error.after(event))?;
        let replication = self.wait_for_replication().await;
        replication.map_err(|error| error.after(event))?;

        let seconds = duration.as_secs_f64();
        Ok(format!("1 MiB committed in {seconds:.2} s"))
    }

    /// Commits the next block through the leader, and gives it to every op-node. A real op-node
    /// builds the block itself.
    pub(super) async fn commit_block(&mut self, size: BlockSize) -> CheckResult<Commit> {
        if self.cluster.has_real_stack() {
            let leader = self.wait_for_leader().await?;
            let (head, envelope) = self.wait_for_produced_block(&leader).await?;
            self.record_commit(&leader, head, envelope);
            return Ok(Commit {
                leader,
                number: head.number,
                duration: Duration::ZERO,
            });
        }
        let commit = self.commit_without_gossip(size).await?;
        if let Some(block) = self.withheld_block.take() {
            self.cluster.gossip(&block).await?;
        }
        Ok(commit)
    }

    /// Commits a block that no stub receives, as if its sequencer failed before it could publish
    /// the block.
    ///
    /// The caller must then make the cluster start a sequencer. The next commit checks that
    /// op-conductor gave that sequencer the block. (op-conductor/conductor/service.go
    /// startSequencer)
    pub(super) async fn commit_unpublished_block(&mut self) -> CheckResult<()> {
        if !self.cluster.has_real_stack() {
            self.commit_without_gossip(BlockSize::Small).await?;
        }
        Ok(())
    }

    /// Commits a block that every stub receives, except the one of server `id`. Returns the block.
    pub(super) async fn commit_block_missed_by(
        &mut self,
        id: &str,
        size: BlockSize,
    ) -> CheckResult<Envelope> {
        let block = self.build_next_block(size)?;
        let commit = self.commit_without_gossip(size).await?;
        self.withheld_block = None;
        if commit.leader == id {
            // An election has made the server the block's producer.
            self.cluster.gossip(&block).await?;
        } else {
            self.cluster.gossip_except(id, &block).await?;
        }
        Ok(block)
    }

    /// Submits a block that is not above the unsafe head, as if its request had been delayed. The
    /// leader may accept or refuse it, but the unsafe head must stay. (op-conductor/consensus/raft_fsm.go Apply)
    pub(super) async fn commit_late(&self, block: &Envelope) -> CheckResult<()> {
        self.call_leader(|leader| async move {
            match self
                .cluster
                .commit(&leader, block, self.options.timeout)
                .await
            {
                Err(error) if refusal_message(&error).is_none() || is_leader_change(&error) => {
                    Err(error)
                }
                Ok(_) | Err(_) => Ok(()),
            }
        })
        .await?;
        Ok(())
    }

    /// Gives the stubs a block that is never committed, as a sequencer under an override produces it.
    pub(super) async fn publish_uncommitted_block(&mut self) -> CheckResult<()> {
        let block = self.build_next_block(BlockSize::Small)?;
        self.cluster.gossip(&block).await?;
        self.last_committed_envelope = Some(block.encode());
        Ok(())
    }

    /// Builds the next block and commits it, as op-node would.
    async fn commit_without_gossip(&mut self, size: BlockSize) -> CheckResult<Commit> {
        self.publish_withheld_block().await?;
        let block = self.build_next_block(size)?;
        let (leader, duration) = self.submit_to_leader(&block).await?;
        let head = block.head();
        self.record_commit(&leader, head, block.encode());
        self.withheld_block = Some(block);
        Ok(Commit {
            leader,
            number: head.number,
            duration,
        })
    }

    /// Commits the block on which the stubs have started, which gives an unsafe head to a state that
    /// has none. Like the head of any other state, it does not count as the last block of a check.
    pub(super) async fn commit_sample_block(&self) -> CheckResult<Head> {
        let block = Envelope::decode(self.head_payload())
            .or_else(|error| fail(format!("cannot decode the sample block: {error}")))?;
        let (leader, _) = self.submit_to_leader(&block).await?;
        let head = block.head();
        self.cluster
            .record_event(&leader, TimelineEventKind::Committed { block: head.number });
        Ok(head)
    }

    /// Commits `block` through the leader. Returns the leader, and the time until its acknowledgement.
    async fn submit_to_leader(&self, block: &Envelope) -> CheckResult<(String, Duration)> {
        self.call_leader(|leader| async move {
            self.cluster
                .commit(&leader, block, self.options.timeout)
                .await
        })
        .await
    }

    /// Fails if the active sequencer lacks the withheld block, and otherwise gives that block to
    /// all stubs.
    async fn publish_withheld_block(&mut self) -> CheckResult<()> {
        let Some(block) = self.withheld_block.take() else {
            return Ok(());
        };
        if self.expects_sequencer() {
            let leader = self.wait_for_leader().await?;
            let head_number = self.cluster.sequencer(&leader)?.stub_head_number().await?;
            let committed_number = block.head().number;
            if head_number < committed_number {
                return fail(format!(
                    "{leader} sequences on block {head_number}, which drops the committed block \
                     {committed_number}"
                ));
            }
        }
        Ok(self.cluster.gossip(&block).await?)
    }

    /// Returns a child of the last block. The same parent and size always give the same block.
    pub(super) fn build_next_block(&self, size: BlockSize) -> CheckResult<Envelope> {
        let parent = self
            .last_committed_envelope
            .as_deref()
            .unwrap_or(self.head_payload());
        let transaction_count = match size {
            BlockSize::Empty => 0,
            BlockSize::Small => 1,
            BlockSize::Large => (1 << 20) / TRANSACTION_LEN,
        };
        // op-conductor does not decode transactions. The first byte is the type of EIP-1559.
        let transaction = [2; TRANSACTION_LEN];
        let transactions = vec![transaction.as_slice(); transaction_count];
        Envelope::decode(parent)
            .and_then(|parent| parent.child_with_transactions(&transactions))
            .or_else(|error| fail(format!("cannot build a block on the unsafe head: {error}")))
    }

    fn record_commit(&mut self, leader: &str, head: Head, envelope: Vec<u8>) {
        self.cluster
            .record_event(leader, TimelineEventKind::Committed { block: head.number });
        self.last_committed_envelope = Some(envelope);
    }

    /// Waits until the leader's op-node produces a block, and every running execution client has it
    /// without a reorg. Returns the block with its encoded envelope.
    async fn wait_for_produced_block(&self, leader: &str) -> CheckResult<(Head, Vec<u8>)> {
        let previous = self
            .last_block()
            .or(self.state.head.as_ref().map(|(head, _)| *head));
        let previous_number = previous.map_or(0, |head| head.number);
        let producer = self.cluster.sequencer(leader)?;
        let failure = format!("{leader} produced no block after block {previous_number}");
        let block = self
            .require(&failure, || async {
                let latest = producer.latest_block().await?;
                let is_new = latest.head.number > previous_number;
                Ok(is_new.then_some(latest))
            })
            .await?;

        for (id, sequencer) in &self.cluster.sequencers {
            if !sequencer.op_node.is_running().await? {
                continue;
            }
            let Head { number, hash, .. } = block.head;
            let failure =
                format!("the execution client of {id} did not receive block {number} {hash}");
            self.require(&failure, || async {
                Ok(sequencer.has_block(&block.head).await?.then_some(()))
            })
            .await?;
            if let Some(previous) = &previous
                && !sequencer.has_block(previous).await?
            {
                let Head { number, hash, .. } = previous;
                return fail(format!(
                    "the execution client of {id} lost block {number} {hash} in a reorg"
                ));
            }
        }
        Ok((block.head, block.bytes))
    }
}
