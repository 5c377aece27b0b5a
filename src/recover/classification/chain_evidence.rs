//! Compares a quorum with the chain, as the execution clients and op-nodes report it.
//!
//! Files cannot show that they are current, because a plain copy or a volume snapshot of a server
//! equals the disk that the server had at that time. Only the chain can. A lead of one block proves
//! nothing, as between two logs. A client that lags behind the quorum does not show where the chain
//! ends.

use super::block_lead::lacks_parent_of;
use crate::clients::ObservedClient;
use crate::recover::inputs::input::Input;

/// The highest block that a client has reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClientTip {
    /// The name of the client in messages, such as `the op-node of sequencer-1`.
    pub(crate) client: String,
    pub(crate) number: u64,
}

/// What the clients show about the most up-to-date log of a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ChainEvidence {
    /// No client has answered, or there is no quorum to compare.
    Absent,
    /// Even the highest client lacks the parent of the quorum's head.
    Behind(ClientTip),
    /// The highest client is within one block of the quorum's head.
    Agrees,
    /// A client is more than one block ahead.
    Ahead(ClientTip),
}

impl ClientTip {
    /// Returns the highest block of `clients`, or `None` if none has answered.
    ///
    /// The branch does not matter, because the chain may have reorged since a copy was made.
    pub(crate) fn find_highest(clients: &[ObservedClient]) -> Option<ClientTip> {
        let blocks = clients.iter().flat_map(|client| {
            let numbers = client.reported_blocks().map(|block| block.number);
            numbers.map(move |number| (client, number))
        });
        // Among equally high clients, the first one is named.
        let (client, number) = blocks.min_by_key(|(_, number)| std::cmp::Reverse(*number))?;
        Some(ClientTip {
            client: client.to_string(),
            number,
        })
    }

    /// Returns whether this block is below the parent of the head of `input`.
    fn lacks_parent_of_head(&self, input: &Input) -> bool {
        input
            .tip()
            .is_some_and(|head| self.number < head.number.saturating_sub(1))
    }
}

impl ChainEvidence {
    /// Compares the `highest` block of the clients with the head of `best_voter`.
    pub(super) fn of(highest: Option<ClientTip>, best_voter: &Input) -> ChainEvidence {
        match highest {
            None => ChainEvidence::Absent,
            Some(tip) if lacks_parent_of(best_voter, tip.number) => ChainEvidence::Ahead(tip),
            Some(tip) if tip.lacks_parent_of_head(best_voter) => ChainEvidence::Behind(tip),
            Some(_) => ChainEvidence::Agrees,
        }
    }
}
