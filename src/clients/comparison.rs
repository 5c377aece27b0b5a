//! Compares the answers of the clients with an unsafe head.

use serde::Serialize;

use super::address::ClientKind;
use super::concern::{Concern, ConcernKind};
use super::observation::ObservedClient;
use crate::payload::{Ancestry, BlockRef, Fate, Head, Relation};
use crate::raft::Configuration;

/// Where a client stands, relative to a head.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClientFit {
    /// The client is at the head or at its parent, so its op-conductor can start sequencing.
    Ready,
    Behind,
    Ahead,
    /// The client has left the head's branch, or has passed the head, while it was observed.
    #[serde(rename = "ahead")]
    Advancing,
    OtherBranch,
    NotChecked,
}

/// A client that must give up blocks before its server can sequence on a head.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rollback {
    /// The id of the client's server, if it is known.
    pub(crate) server: Option<String>,
    /// The number of the client's last block that the head keeps, if it is known.
    pub(crate) target: Option<u64>,
}

/// The clients, and the head that they are compared with.
#[derive(Clone, Copy)]
pub(crate) struct ClientComparison<'a> {
    pub(crate) clients: &'a [ObservedClient],
    /// The links between the blocks. It must include those of [`ancestry_of`].
    pub(crate) ancestry: &'a Ancestry,
    pub(crate) head: &'a Head,
}

/// Returns the ancestry that the `clients` alone show.
pub(crate) fn ancestry_of(clients: &[ObservedClient]) -> Ancestry {
    let mut ancestry = Ancestry::default();
    for client in clients {
        ancestry.insert_branch(client.blocks());
    }
    ancestry
}

impl ObservedClient {
    /// Returns where the client stands, relative to `head`.
    pub(crate) fn fit(&self, ancestry: &Ancestry, head: &Head) -> ClientFit {
        let Ok(latest) = self.latest else {
            return ClientFit::NotChecked;
        };
        match ancestry.fate(latest, head) {
            Fate::Kept if self.advance(ancestry, head).is_some() => ClientFit::Advancing,
            Fate::Kept if head.number - latest.number <= 1 => ClientFit::Ready,
            Fate::Kept | Fate::Unknown => ClientFit::Behind,
            Fate::Above => ClientFit::Ahead,
            Fate::OtherBranch | Fate::OtherChain => ClientFit::OtherBranch,
        }
    }

    /// Returns the block to which the client has moved while it was observed, if `head` discards it.
    /// A client that only catches up with the head does not show that the chain is running.
    fn advance(&self, ancestry: &Ancestry, head: &Head) -> Option<BlockRef> {
        self.moved_to()
            .filter(|block| ancestry.fate(*block, head).is_discarded())
    }
}

impl<'a> ClientComparison<'a> {
    /// Returns where `client` stands.
    pub(crate) fn fit(&self, client: &ObservedClient) -> ClientFit {
        client.fit(self.ancestry, self.head)
    }

    /// Returns each client with its position, for the output.
    pub(crate) fn fits(&self) -> Vec<(ObservedClient, ClientFit)> {
        let clients = self.clients.iter();
        clients
            .map(|client| (client.clone(), self.fit(client)))
            .collect()
    }

    /// Returns the number of the highest block that the head discards, and to which a client has
    /// moved while it was observed.
    pub(crate) fn highest_advance(&self) -> Option<u64> {
        self.clients
            .iter()
            .filter_map(|client| Some(client.advance(self.ancestry, self.head)?.number))
            .max()
    }

    /// Returns all concerns, in the order of the clients.
    pub(crate) fn concerns(&self) -> Vec<Concern<'a>> {
        let mut concerns = Vec::new();
        for client in self.clients {
            let kinds = self.find_concerns(client).into_iter();
            concerns.extend(kinds.map(|kind| Concern { client, kind }));
        }
        // One client is enough to show that the chain is running.
        let mut advance_count = 0;
        concerns.retain(|concern| {
            let is_advance = matches!(concern.kind, ConcernKind::Advancing { .. });
            advance_count += usize::from(is_advance);
            !is_advance || advance_count == 1
        });
        concerns
    }

    fn find_concerns(&self, client: &ObservedClient) -> Vec<ConcernKind> {
        let mut concerns = Vec::new();
        if client.is_sequencing == Some(true) {
            concerns.push(ConcernKind::Sequencing);
        }
        let latest = match &client.latest {
            Ok(latest) => *latest,
            Err(failure) => {
                concerns.push(ConcernKind::NotChecked(failure.clone()));
                return concerns;
            }
        };
        if client.kind == ClientKind::OpNode && client.is_sequencing.is_none() {
            concerns.push(ConcernKind::MaybeSequencing);
        }
        if let Some(failure) = client.failure() {
            concerns.push(ConcernKind::StoppedAnswering(failure.clone()));
        }
        if let Some(to) = client.advance(self.ancestry, self.head) {
            concerns.push(ConcernKind::Advancing { from: latest, to });
        }
        match self.fit(client) {
            ClientFit::Ready | ClientFit::Advancing | ClientFit::NotChecked => {}
            ClientFit::Behind => concerns.push(ConcernKind::Behind {
                head: self.head.number,
                latest,
                is_branch_known: self.ancestry.relation(latest, self.head) != Relation::Unknown,
            }),
            ClientFit::Ahead | ClientFit::OtherBranch => concerns.push(ConcernKind::Discards {
                head: self.head.number,
                blocks: self.ancestry.describe_discarded(latest, self.head.into()),
            }),
        }
        concerns
    }

    /// Returns the voters that are known to be able to start sequencing on the head.
    pub(crate) fn ready_voters<'m>(&self, members: &'m Configuration) -> Vec<&'m str> {
        let mut ready = Vec::new();
        for voter in members.voters() {
            let mut fits = self.fits_of_server(&voter.id);
            fits.retain(|fit| *fit != ClientFit::NotChecked);
            if !fits.is_empty() && fits.iter().all(|fit| *fit == ClientFit::Ready) {
                ready.push(voter.id.as_str());
            }
        }
        ready
    }

    /// Returns whether `client` is behind, and no other voter of `members` is known to be able to
    /// start sequencing instead. A client with a bare URL stands for all of them.
    pub(crate) fn prevents_start(&self, client: &ObservedClient, members: &Configuration) -> bool {
        if self.fit(client) != ClientFit::Behind {
            return false;
        }
        if client.server.is_none() {
            return true;
        }
        let is_bare_client_ready = self
            .clients
            .iter()
            .any(|other| other.server.is_none() && self.fit(other) == ClientFit::Ready);
        // The bare client may be that of any voter, but not of one whose op-node cannot start. After a
        // reorg, op-reth still returns the block that its op-node has dropped.
        let mut voters = members.voters();
        let may_have_bare_client =
            voters.any(|voter| !self.fits_of_server(&voter.id).contains(&ClientFit::Behind));
        let can_start = !self.ready_voters(members).is_empty()
            || (is_bare_client_ready && may_have_bare_client);
        !can_start && members.voters().any(|voter| client.belongs_to(&voter.id))
    }

    fn fits_of_server(&self, id: &str) -> Vec<ClientFit> {
        let own = self.clients.iter().filter(|client| client.belongs_to(id));
        own.map(|client| self.fit(client)).collect()
    }

    /// Returns one rollback for each server whose clients have blocks that the head discards.
    pub(crate) fn rollbacks(&self) -> Vec<Rollback> {
        let mut rollbacks = Vec::new();
        for client in self.clients {
            let target = match (self.fit(client), &client.latest) {
                (ClientFit::Ahead, _) => Some(self.head.number),
                (ClientFit::OtherBranch, Ok(latest)) => self.last_kept_block(*latest),
                _ => continue,
            };
            let server = client.server.clone();
            rollbacks.push(Rollback { server, target });
        }
        // The execution client of a server comes before its op-node, and has told more.
        rollbacks.dedup_by(|next, previous| next.server == previous.server);
        rollbacks
    }

    /// Returns the number of the block after which the branch of `tip` leaves that of the head.
    fn last_kept_block(&self, tip: BlockRef) -> Option<u64> {
        let mut branch = self.ancestry.chain(tip);
        let kept = branch.find(|block| self.ancestry.fate(*block, self.head) == Fate::Kept)?;
        Some(kept.number)
    }
}
