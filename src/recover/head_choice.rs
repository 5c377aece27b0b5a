//! Chooses the unsafe head that a recovered cluster starts from.

use super::Error;
use super::facts::ServerFacts;
use super::input::Input;
use super::source_server::SourceServer;
use super::stored_heads::WhichHead;
use crate::payload::{Envelope, EnvelopeError, Head};

/// Where the unsafe head of a recovery comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HeadChoice {
    /// A block of the source server. With `None`, planning fails if the highest block is not also
    /// the last.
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
}

/// Reads and decodes the block that `choice` selects.
pub(super) fn choose_head(
    source_server: &SourceServer<'_>,
    inputs: &[Input],
    choice: &HeadChoice,
) -> Result<ChosenHead, Error> {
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
        HeadChoice::Base(None) => choose_default_head(source_server, inputs),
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

/// Chooses the source server's highest block, unless that server is corrupt and may have lost a
/// higher one.
fn choose_default_head(
    source_server: &SourceServer<'_>,
    inputs: &[Input],
) -> Result<ChosenHead, Error> {
    if let Some(higher) = intact_input_above_corrupt_source(source_server, inputs) {
        let description = format!(
            "the highest block of {}, because {} is corrupt and has a lower block",
            higher.facts.id,
            source_server.id()
        );
        let bytes = higher.read_head(WhichHead::Highest)?.ok_or(Error::NoHead)?;
        return ChosenHead::decode_and_verify(bytes, description);
    }
    refuse_ambiguous_head(source_server.facts())?;
    read_source_head(source_server, WhichHead::Highest)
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

/// Returns the intact input with the highest block, if the source server is corrupt and has a lower
/// block.
///
/// Only block numbers are compared. The input may be rolled back, or have an older term.
fn intact_input_above_corrupt_source<'a>(
    source_server: &SourceServer<'_>,
    inputs: &'a [Input],
) -> Option<&'a Input> {
    if source_server.facts().is_intact() {
        return None;
    }
    inputs
        .iter()
        .filter(|input| input.facts.is_intact())
        .max_by_key(|input| input.facts.head_number())
        .filter(|highest| highest.facts.head_number() > source_server.facts().head_number())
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
