//! Chooses the unsafe head that a recovered cluster starts from.

use std::cmp::Reverse;

use super::Error;
use super::facts::ServerFacts;
use super::input::WhichHead;
use super::seen_blocks::SeenBlocks;
use super::source_server::SourceServer;
use crate::payload::{Envelope, EnvelopeError, Head};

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
    pub(super) fn given_block(&self) -> Option<Head> {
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
pub(super) struct ChosenHead {
    /// The SSZ-encoded execution payload envelope.
    pub(super) bytes: Vec<u8>,
    pub(super) head: Head,
    /// A description of the block's origin, for messages.
    pub(super) description: String,
    /// The error that was found if the block's content does not match its hash.
    pub(super) hash_error: Option<EnvelopeError>,
    /// Whether the only evidence for the block is a log that ends in an earlier term than the
    /// source's.
    pub(super) is_from_stale_term: bool,
}

/// Reads and decodes the block that `choice` selects.
pub(super) fn choose_head(seen: &SeenBlocks<'_>, choice: &HeadChoice) -> Result<ChosenHead, Error> {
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
    for tip in seen.other_tips.iter().filter(|tip| !tip.is_uncommitted) {
        let facts = &tip.input.facts;
        if let Some(bytes) = &tip.payload
            && Some(tip.block.number) > source.facts().head_number()
        {
            let description = format!("the highest block of {}", facts.id);
            candidates.push(ChosenHead {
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
    refuse_ambiguous_head(source.facts())?;
    read_source_head(source, WhichHead::Highest)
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

/// Fails if the last block is not the highest, because releases of op-conductor then disagree about
/// the head.
fn refuse_ambiguous_head(facts: &ServerFacts) -> Result<(), Error> {
    // `last_head` is set only if it differs from `head`.
    match (&facts.head, &facts.last_head) {
        (Some(highest), Some(last)) => Err(Error::UnclearHead {
            highest: highest.number,
            last: last.number,
        }),
        _ => Ok(()),
    }
}
