//! Chooses the unsafe head that a recovered cluster starts from.
//!
//! [`SeenBlocks`] gathers the blocks of all inputs and clients, and [`choose_head`] selects one.
//! `lost_blocks` then checks the result without knowing how it was chosen.

use std::cmp::Reverse;

use crate::clients::{ClientComparison, ObservedClient};
use crate::payload::{Ancestry, BlockRef, Envelope, EnvelopeError, Fate, Head};
use crate::recover::Error;
use crate::recover::classification::commitment::{BlockVotes, Commitment, judge_commitment};
use crate::recover::classification::source_server::SourceServer;
use crate::recover::classification::{Classification, Quorum};
use crate::recover::inputs::facts::ServerFacts;
use crate::recover::inputs::input::{Input, WhichHead};
use crate::recover::inputs::logged_block::LoggedBlock;

/// Where the unsafe head of a recovery comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HeadChoice {
    /// A block of the source server. With `None`, the head is the highest block of any input that
    /// provably continues the source's log, and planning fails if the source's highest block is
    /// chosen but is not also its last.
    Base(Option<WhichHead>),
    /// A block that the caller provides.
    Given {
        /// The SSZ-encoded execution payload envelope.
        bytes: Vec<u8>,
        /// A description of the block's origin, for messages.
        source: String,
    },
    /// The latest block of an execution client, or the source server's head if that is its child.
    ///
    /// op-conductor commits a block before the execution clients receive it, and posts it to them
    /// when it starts.
    Client {
        /// The SSZ-encoded execution payload envelope of the latest block.
        bytes: Vec<u8>,
        /// A description of the execution client, for messages.
        source: String,
    },
}

impl HeadChoice {
    /// Returns the block that the caller provides. Invalid bytes are reported when the head is
    /// chosen.
    pub(crate) fn given_block(&self) -> Option<Head> {
        match self {
            HeadChoice::Given { bytes, .. } | HeadChoice::Client { bytes, .. } => {
                Head::peek(bytes).ok()
            }
            HeadChoice::Base(_) => None,
        }
    }
}

/// An execution client with which the planned head is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExecutionClient {
    /// The client's latest block.
    pub head: Head,
}

/// The unsafe head that was chosen for a plan.
pub(crate) struct ChosenHead {
    /// The SSZ-encoded execution payload envelope.
    pub(crate) bytes: Vec<u8>,
    pub(crate) head: Head,
    /// A description of the block's origin, for messages.
    pub(crate) description: String,
    /// The error that was found if the block's content does not match its hash.
    pub(crate) hash_error: Option<EnvelopeError>,
    /// Whether the only evidence for the block is a log that ends in an earlier term than the
    /// source's.
    pub(crate) is_from_stale_term: bool,
}

/// Reads and decodes the block that `choice` selects.
pub(crate) fn choose_head(seen: &SeenBlocks<'_>, choice: &HeadChoice) -> Result<ChosenHead, Error> {
    let source_server = &seen.source;
    let source_id = source_server.id();
    match choice {
        HeadChoice::Given {
            bytes,
            source: description,
        } => ChosenHead::decode(bytes.clone(), description.clone()),
        HeadChoice::Client {
            bytes,
            source: client,
        } => match read_head_if_child(source_server, bytes)? {
            Some(child) => {
                let description = format!(
                    "the highest block of {source_id}, which is the child of the latest block of \
                     {client}"
                );
                ChosenHead::decode_and_verify(child, description)
            }
            None => ChosenHead::decode(bytes.clone(), client.clone()),
        },
        HeadChoice::Base(Some(which)) => read_source_head(source_server, *which),
        HeadChoice::Base(None) => choose_default_head(seen),
    }
}

/// Chooses the highest block of any client or input that provably continues the source's log.
///
/// In a fork this choice is only a proposal, because the final check refuses to discard the other
/// branch.
fn choose_default_head(seen: &SeenBlocks<'_>) -> Result<ChosenHead, Error> {
    let source = &seen.source;
    let mut candidates = Vec::new();
    for client in seen.clients {
        if let Some(bytes) = &client.payload {
            candidates.push(ChosenHead::decode(bytes.clone(), client.to_string())?);
        }
    }
    // `SeenBlocks` has checked the hashes of these blocks.
    for tip in &seen.other_tips {
        let facts = &tip.input.facts;
        if let Some(bytes) = &tip.payload
            && tip.commitment == Commitment::Possible
        {
            let description = format!("the highest block of {}", facts.id);
            candidates.push(ChosenHead {
                // A later leader may have replaced this block, so a safety check refuses it.
                is_from_stale_term: facts.last.is_some_and(|last| last.term < source.term),
                ..ChosenHead::decode(bytes.clone(), description)?
            });
        }
    }

    // Among equally high blocks, the first one wins: users have seen the block of a client.
    let highest = candidates
        .into_iter()
        .filter(|candidate| seen.keeps_source_head((&candidate.head).into()))
        .min_by_key(|candidate| Reverse(candidate.head.number));
    // A client at the source's own head does not settle an ambiguity, because it may be outdated.
    if let Some(highest) = highest
        && (source.facts().last_head.is_none()
            || Some(highest.head.number) > source.facts().head_number())
    {
        return Ok(highest);
    }
    if source.facts().has_unknown_head() {
        return Err(Error::UnknownHead {
            id: source.id().to_owned(),
        });
    }
    refuse_ambiguous_head(source.facts())?;
    read_source_head(source, WhichHead::Highest)
}

/// Fails if the last block is not the highest, because releases of op-conductor then disagree about
/// the head.
fn refuse_ambiguous_head(facts: &ServerFacts) -> Result<(), Error> {
    // `last_head` is set only if it differs from `head`.
    match (&facts.head, &facts.last_head) {
        (Some(highest), Some(last)) => Err(Error::AmbiguousHead {
            highest: highest.number,
            last: last.number,
        }),
        _ => Ok(()),
    }
}

impl ChosenHead {
    /// Decodes a block without checking its hash. For a block that the caller provides, that check
    /// is the caller's decision.
    fn decode(bytes: Vec<u8>, description: String) -> Result<ChosenHead, Error> {
        let (head, _) = decode_block(&bytes, &description)?;
        Ok(ChosenHead {
            bytes,
            head,
            description,
            hash_error: None,
            is_from_stale_term: false,
        })
    }

    /// Decodes a block that a server has stored, and checks its hash.
    fn decode_and_verify(bytes: Vec<u8>, description: String) -> Result<ChosenHead, Error> {
        let (head, envelope) = decode_block(&bytes, &description)?;
        let hash_error = envelope.check_hash().err();
        Ok(ChosenHead {
            bytes,
            head,
            description,
            hash_error,
            is_from_stale_term: false,
        })
    }
}

fn decode_block(bytes: &[u8], description: &str) -> Result<(Head, Envelope), Error> {
    let head = Head::peek(bytes).map_err(|error| invalid_head(description, error.into()))?;
    let envelope = Envelope::decode(bytes).map_err(|error| invalid_head(description, error))?;
    Ok((head, envelope))
}

fn invalid_head(description: &str, cause: EnvelopeError) -> Error {
    Error::Head {
        from: description.to_owned(),
        source: cause,
    }
}

fn read_source_head(
    source_server: &SourceServer<'_>,
    which: WhichHead,
) -> Result<ChosenHead, Error> {
    let adjective = match which {
        WhichHead::Highest => "highest",
        WhichHead::Last => "last",
    };
    let bytes = source_server.input.read_head(which)?.ok_or(Error::NoHead)?;
    ChosenHead::decode_and_verify(
        bytes,
        format!("the {adjective} block of {}", source_server.id()),
    )
}

/// Returns the source server's highest block if it is the child of the encoded block `parent`.
fn read_head_if_child(
    source_server: &SourceServer<'_>,
    parent: &[u8],
) -> Result<Option<Vec<u8>>, Error> {
    let Ok(parent) = Head::peek(parent) else {
        return Ok(None);
    };
    let Some(bytes) = source_server.input.read_head(WhichHead::Highest)? else {
        return Ok(None);
    };
    let is_child = Head::peek(&bytes).is_ok_and(|head| is_child_of(&head, &parent));
    Ok(is_child.then_some(bytes))
}

fn is_child_of(block: &Head, parent: &Head) -> bool {
    block.hash != parent.hash
        && block.parent_hash == parent.hash
        && parent.number.checked_add(1) == Some(block.number)
}

/// The highest or the last block of an input, if the source server's log does not account for it.
pub(crate) struct OtherTip<'a> {
    pub(crate) input: &'a Input,
    pub(crate) block: LoggedBlock,
    /// Whether the block is readable and matches its hash.
    pub(crate) is_valid: bool,
    /// The encoded block, if it is valid and higher than the source server's head. No other block can
    /// become the planned head.
    pub(crate) payload: Option<Vec<u8>>,
    pub(crate) commitment: Commitment,
}

/// All blocks of the inputs and the clients.
pub(crate) struct SeenBlocks<'a> {
    pub(crate) source: SourceServer<'a>,
    pub(crate) inputs: &'a [Input],
    pub(crate) other_tips: Vec<OtherTip<'a>>,
    /// The blocks that were found in corrupt logs, and cannot be read from them.
    pub(crate) hidden_tips: Vec<(&'a Input, BlockRef)>,
    pub(crate) has_proven_quorum: bool,
    pub(crate) clients: &'a [ObservedClient],
    pub(crate) ancestry: Ancestry,
}

impl<'a> SeenBlocks<'a> {
    pub(crate) fn new(
        inputs: &'a [Input],
        classification: &Classification<'a>,
        clients: &'a [ObservedClient],
    ) -> SeenBlocks<'a> {
        let source = classification.source;

        // Later links replace earlier ones, so a corrupt input cannot change the source's chain.
        let mut ancestry = Ancestry::default();
        for input in inputs.iter().chain([source.input]) {
            for block in input.recent_blocks.iter() {
                ancestry.insert(*block);
            }
        }
        for client in clients {
            ancestry.insert_branch(client.blocks());
        }

        if let Some(tip) = source.input.tip() {
            ancestry.index_chain(tip.into());
        }

        let mut tips = Vec::new();
        for input in inputs {
            for block in input.tip().into_iter().chain(input.last_block_if_not_tip()) {
                // If the source's log has replaced this block, the cluster has abandoned it already.
                if !source.input.has_entry_of(input, block) {
                    tips.push((input, block));
                }
            }
        }

        let votes = BlockVotes::new(&tips, classification);
        let mut other_tips = Vec::new();
        for (input, block) in tips {
            let commitment = if votes.is_outvoted(input, block) {
                judge_commitment(input, block, &source, &ancestry)
            } else {
                Commitment::Possible
            };
            let payload = input.read_valid_head(block);
            // Any block is higher than a source that has none, because `None` is less than every
            // number.
            let is_above_source = Some(block.number) > source.facts().head_number();
            other_tips.push(OtherTip {
                input,
                block,
                is_valid: payload.is_some(),
                payload: if is_above_source { payload } else { None },
                commitment,
            });
        }
        SeenBlocks {
            source,
            inputs,
            other_tips,
            hidden_tips: inputs
                .iter()
                .filter_map(|input| Some((input, input.hidden_tip?)))
                .collect(),
            has_proven_quorum: classification.quorum() == Quorum::Proven,
            clients,
            ancestry,
        }
    }

    /// Returns the comparison of the clients with `head`.
    pub(crate) fn compare_clients<'s>(&'s self, head: &'s Head) -> ClientComparison<'s> {
        ClientComparison {
            clients: self.clients,
            ancestry: &self.ancestry,
            head,
        }
    }

    /// Returns whether `block` is the source server's head or provably continues it. Any block
    /// continues a log that has none.
    fn keeps_source_head(&self, block: BlockRef) -> bool {
        self.source
            .input
            .tip()
            .is_none_or(|tip| self.ancestry.fate(tip, block) == Fate::Kept)
    }
}
