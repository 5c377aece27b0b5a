//! The reasons why a cluster may not continue the chain from a head, each with its message and hint.

use super::address::ClientKind;
use super::observation::{ClientFailure, ObservedClient};
use crate::payload::BlockRef;
use crate::report::{Finding, FindingId, Severity, SharedMessage};

/// The arguments with which the program prints the steps of a rollback.
pub(crate) const ROLLBACK_RUNBOOK: &str = "explain \"Roll back an execution client\"";

/// A result of comparing one client with a head.
#[derive(Debug, Clone)]
pub(crate) struct Concern<'a> {
    pub(crate) client: &'a ObservedClient,
    pub(crate) kind: ConcernKind,
}

/// What is wrong with a client, or unknown about it.
#[derive(Debug, Clone)]
pub(crate) enum ConcernKind {
    /// The client has not reported its latest block.
    NotChecked(ClientFailure),
    /// The client has reported its latest block once, but not when it was asked again.
    StoppedAnswering(ClientFailure),
    /// The op-node has not said whether it is the active sequencer.
    MaybeSequencing,
    /// The op-node is the active sequencer.
    Sequencing,
    /// The client has moved to a block that the head discards while it was observed.
    Advancing { from: BlockRef, to: BlockRef },
    /// The client is ahead of block `head`, or on another branch. `blocks` names what it would lose.
    Discards { head: u64, blocks: String },
    /// The client is too far behind to start sequencing on block `head`.
    Behind {
        head: u64,
        latest: BlockRef,
        is_branch_known: bool,
    },
}

impl<'a> Concern<'a> {
    /// Returns the concern about a `client` that has not reported its latest block.
    pub(crate) fn not_checked(client: &'a ObservedClient) -> Option<Concern<'a>> {
        let kind = ConcernKind::NotChecked(client.latest.clone().err()?);
        Some(Concern { client, kind })
    }

    /// Returns whether the concern is a question that the client has left open.
    pub(crate) fn is_unanswered(&self) -> bool {
        matches!(
            self.kind,
            ConcernKind::NotChecked(_)
                | ConcernKind::StoppedAnswering(_)
                | ConcernKind::MaybeSequencing
        )
    }

    /// Returns the finding that reports this concern.
    pub(crate) fn to_finding(&self, id: FindingId, severity: Severity) -> Finding {
        let (predicate, detail) = self.describe();
        let shared = self.client.server.clone().map(|server| SharedMessage {
            server,
            statement: format!("the {} {predicate}", self.client.kind),
            detail,
        });
        Finding::with_severity(id, severity, self.message())
            .hint(self.hint())
            .shared_as(shared)
    }

    /// Returns the concern as a sentence that names its client.
    pub(crate) fn message(&self) -> String {
        match self.describe() {
            (predicate, Some(detail)) => format!("{} {predicate}: {detail}", self.client),
            (predicate, None) => format!("{} {predicate}", self.client),
        }
    }

    /// Returns the predicate of a sentence about the client, and the facts that differ between the
    /// clients for which that predicate holds.
    fn describe(&self) -> (String, Option<String>) {
        match &self.kind {
            ConcernKind::NotChecked(failure) => {
                ("was not checked".to_owned(), Some(failure.reason.clone()))
            }
            ConcernKind::StoppedAnswering(failure) => (
                "stopped answering, so the chain may still be running".to_owned(),
                Some(failure.reason.clone()),
            ),
            ConcernKind::MaybeSequencing => {
                ("did not answer admin_sequencerActive".to_owned(), None)
            }
            ConcernKind::Sequencing => (
                "is the active sequencer, so the chain can still advance".to_owned(),
                None,
            ),
            ConcernKind::Advancing { from, to } => (
                "shows that the chain is still producing blocks".to_owned(),
                Some(format!(
                    "block {} ({}) has replaced block {} as the latest",
                    to.number, to.hash, from.number
                )),
            ),
            ConcernKind::Discards { head, blocks } => (
                format!("has blocks that a cluster which starts at block {head} discards"),
                Some(blocks.clone()),
            ),
            ConcernKind::Behind {
                head,
                latest,
                is_branch_known,
            } => {
                let remark = if *is_branch_known {
                    ""
                } else {
                    " (its branch was not checked)"
                };
                (
                    format!("is too far behind to start sequencing on block {head}"),
                    Some(format!("at block {}{remark}", latest.number)),
                )
            }
        }
    }

    /// Returns the operator's next step.
    pub(crate) fn hint(&self) -> String {
        let hint = match &self.kind {
            ConcernKind::NotChecked(ClientFailure { fix: Some(fix), .. }) => fix,
            ConcernKind::NotChecked(_) if self.client.kind == ClientKind::OpNode => {
                "make sure that this op-node is not sequencing, and has no block after the unsafe \
                 head"
            }
            ConcernKind::NotChecked(_) => {
                "make sure that this client has no block after the unsafe head, because the \
                 cluster would discard it"
            }
            ConcernKind::StoppedAnswering(_) => "make sure that no op-node is sequencing",
            ConcernKind::MaybeSequencing => "make sure that this op-node is not sequencing",
            ConcernKind::Sequencing => "call admin_stopSequencer on that op-node",
            ConcernKind::Advancing { .. } => {
                "if a cluster with a leader produces these blocks, keep its state. Otherwise, stop \
                 the active sequencer, or wait until the client has synced"
            }
            ConcernKind::Discards { .. } => {
                return format!(
                    "to keep these blocks, take the unsafe head from that server's execution \
                     client, by passing its URL without an id to --execution-rpc of `recover plan` \
                     or `generate`. To discard them, roll the client back (`{ROLLBACK_RUNBOOK}`)"
                );
            }
            ConcernKind::Behind { .. } => {
                "let the client sync, or send it the missing blocks with `replay`, to which you \
                 can also pass the old state in .replaced-<time>"
            }
        };
        hint.to_owned()
    }
}
