//! `recover collect`: writes the facts and heads of local servers to a file, so that a recovery can
//! be planned on another host without copying their logs.

use std::path::Path;
use std::sync::Arc;

use const_hex as hex;
use serde::{Deserialize, Serialize};

use super::backup_checksums::BackupChecksums;
use super::block_evidence::BlockEvidence;
use super::facts::{History, ServerFacts};
use super::input::{BlockLocation, Input, Origin, WhichHead};
use super::logged_block::LoggedBlock;
use super::recent_blocks::RecentBlocks;
use super::rollback_check::mark_rolled_back;
use crate::payload::{BlockRef, Head, StoredHead};
use crate::raft::{LogId, Term};
use crate::recover::error::{Error, FormatError};
use crate::report::{Finding, FindingId};
use crate::state::{ServerDirs, StateOrigin};
use crate::text::{check_stored_json_size, check_version, decode_text};
use crate::verify::{Claim, LogOutline, MajorityProof, StoredEntries};

/// Number of blocks at the end of a log whose identities are collected, which take about 300 KB.
const MAX_COLLECTED_BLOCKS: usize = 1000;

/// The output of `recover collect`: the facts about the servers of one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectedFile {
    /// Always [`CollectedFile::FORMAT`].
    pub(crate) format: String,
    /// The version of the file format, currently [`CollectedFile::VERSION`].
    pub(crate) format_version: u32,
    /// The version of the tool that wrote the file.
    pub(crate) tool_version: String,
    /// The servers that were found.
    pub(crate) servers: Vec<CollectedServer>,
}

/// The facts and the heads of one server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CollectedServer {
    /// Whether the facts were read from the server's own directory or from a copy. Releases up to
    /// 0.4.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<Origin>,
    /// See [`Input::network`]. Releases up to 0.14.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    network: Option<String>,
    /// The summary of the server's state.
    #[serde(flatten)]
    pub(crate) facts: ServerFacts,
    /// The SSZ-encoded envelope of the highest block, in hexadecimal with `0x`.
    pub(crate) head_ssz: Option<String>,
    /// The envelope of the block that was stored last, if it differs from the highest.
    pub(crate) last_head_ssz: Option<String>,
    /// The identities of the newest blocks. Releases up to 0.5.0 did not record them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    recent_blocks: Vec<LoggedBlock>,
    /// See [`Input::hidden_tip`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hidden_tip: Option<BlockRef>,
    /// See [`Input::block_evidence`]. Releases up to 0.12.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    block_evidence: Option<BlockEvidence>,
    /// See [`Input::outline`]. Releases up to 0.6.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    outline: Option<LogOutline>,
    /// The messages of [`Input::unchecked`]. Releases up to 0.6.0 did not record them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unchecked_replaced_state: Vec<String>,
}

/// Collects the facts about the servers in `path`, which is a server's directory or the parent of
/// several. No state is changed.
pub fn collect(path: &Path) -> Result<CollectedFile, Error> {
    let servers = ServerDirs::find(path)?;
    let mut inputs = BackupChecksums::default().read_servers(&servers)?;
    mark_rolled_back(&mut inputs)?;
    Ok(CollectedFile {
        format: CollectedFile::FORMAT.to_owned(),
        format_version: CollectedFile::VERSION,
        tool_version: env!("CARGO_PKG_VERSION").to_owned(),
        servers: inputs
            .into_iter()
            .map(CollectedServer::from_input)
            .collect::<Result<_, Error>>()?,
    })
}

impl CollectedServer {
    /// Reads the input's heads, and combines them with its facts.
    fn from_input(input: Input) -> Result<CollectedServer, Error> {
        let head_ssz = input
            .read_head(WhichHead::Highest)?
            .map(hex::encode_prefixed);
        let mut last_head_ssz = None;
        if input.facts.last_head.is_some() {
            last_head_ssz = input.read_head(WhichHead::Last)?.map(hex::encode_prefixed);
        }
        let first = input
            .recent_blocks
            .count()
            .saturating_sub(MAX_COLLECTED_BLOCKS);
        Ok(CollectedServer {
            hidden_tip: input.hidden_tip,
            recent_blocks: input.recent_blocks.iter().skip(first).copied().collect(),
            origin: Some(input.origin),
            network: input.network,
            block_evidence: Some(input.block_evidence),
            outline: Some(input.outline),
            unchecked_replaced_state: input
                .unchecked
                .into_iter()
                .map(|note| note.message)
                .collect(),
            facts: input.facts,
            head_ssz,
            last_head_ssz,
        })
    }

    /// Converts the facts to an input of a plan. `path` is the file that held them.
    fn into_input(self, path: &Path) -> Result<Input, FormatError> {
        let block_evidence = self
            .block_evidence
            .unwrap_or_else(|| self.derive_block_evidence());
        let highest = self.head_ssz.map(decode_block).transpose()?;
        let last = self.last_head_ssz.map(decode_block).transpose()?;
        let origin = match self.origin {
            Some(Origin::Backup) => Origin::Backup,
            Some(Origin::Directory | Origin::Collected) | None => Origin::Collected,
        };
        let is_origin_unknown = matches!(self.origin, Some(Origin::Collected) | None);
        let head = locate_head(&self.facts, highest.as_deref());
        let mut recent_blocks = self.recent_blocks;
        for bytes in highest.iter().chain(&last) {
            add_timestamp(&mut recent_blocks, bytes);
        }
        let unchecked = self
            .unchecked_replaced_state
            .into_iter()
            .map(|message| {
                Finding::note(FindingId::ReplacedStateNotChecked, message).in_node(&self.facts.id)
            })
            .collect();
        let mut input = Input {
            hidden_tip: self.hidden_tip,
            skipped_tip: None,
            network: self.network,
            recent_blocks: RecentBlocks::new(&recent_blocks),
            origin,
            path: path.to_owned(),
            facts: self.facts,
            blocks: BlockLocation::Memory {
                last: last.or_else(|| highest.clone()),
                highest,
            },
            block_evidence,
            outline: LogOutline::default(),
            unchecked,
            is_origin_unknown,
            state_origin: match origin {
                Origin::Backup => StateOrigin::Backup,
                Origin::Directory | Origin::Collected => StateOrigin::Live,
            },
        };
        if input.tip().is_none() {
            recent_blocks.splice(..0, head);
            input.recent_blocks = RecentBlocks::new(&recent_blocks);
        }
        input.outline = self.outline.unwrap_or_else(|| derive_outline(&input));
        Ok(input)
    }

    /// Derives the evidence from a file of releases up to 0.12.0, which does not record a copy mark.
    ///
    /// The state may have been restored before any election. Only a block from the last leader
    /// therefore shows that the chain has run on it.
    fn derive_block_evidence(&self) -> BlockEvidence {
        let facts = &self.facts;
        let log = self
            .outline
            .as_ref()
            .and_then(|outline| outline.log.as_ref());
        let has_empty_log = log.is_some_and(|log| log.terms.as_ref().is_some_and(Vec::is_empty));
        if has_empty_log && facts.snapshot.is_some() {
            return BlockEvidence::EmptyLog;
        }
        let (Some(last), History::Used) = (facts.last, facts.history) else {
            return BlockEvidence::NoBlock;
        };
        // Releases up to 0.5.0 recorded only the index of the head.
        let ends_in_block = facts.snapshot != Some(last)
            && facts
                .head
                .as_ref()
                .is_some_and(|head| head.index == last.index);
        let has_block_in_last_term = self
            .recent_blocks
            .iter()
            .any(|block| !block.in_snapshot && block.term == last.term);
        if ends_in_block || has_block_in_last_term {
            BlockEvidence::OwnBlock
        } else {
            BlockEvidence::NoBlock
        }
    }
}

/// Derives as much of an outline as a file of releases up to 0.6.0 shows. It has only the latest
/// configuration, and no terms but that of the last entry.
fn derive_outline(input: &Input) -> LogOutline {
    let facts = &input.facts;
    let mut claims = Vec::new();
    if facts.has_been_used() && facts.is_intact() {
        claims.extend(facts.last.map(|last| Claim::Term(last.term)));
        claims.extend(facts.snapshot.map(Claim::Snapshot));
    }
    // The voters of a later configuration need not have the entry.
    if let (Some(tip), Some(members)) = (input.tip(), &facts.configuration)
        && let Some(parent) = input.recent_blocks.iter().find(|block| {
            block.hash == tip.parent_hash && !block.in_snapshot && members.index < block.index
        })
    {
        claims.push(Claim::Parent {
            entry: LogId::from((parent.index, parent.term)),
            child: tip.into(),
        });
    }

    let proofs = claims.into_iter().map(|claim| MajorityProof {
        claim,
        configurations: Vec::from_iter(facts.members()),
    });
    LogOutline {
        // A freshly generated server has seen no term.
        seen_term: Some(match facts.history {
            History::Generated => Term(0),
            _ => facts.current_term,
        }),
        log: Some(StoredEntries {
            last: facts.last.unwrap_or_default(),
            head: input.tip().map(BlockRef::from),
            snapshot: facts.snapshot,
            ..StoredEntries::default()
        }),
        proofs: proofs.collect(),
    }
}

/// Copies the timestamp of the encoded block to its entry in `blocks`.
fn add_timestamp(blocks: &mut [LoggedBlock], bytes: &[u8]) {
    let Ok(head) = Head::peek(bytes) else { return };
    for block in blocks.iter_mut().filter(|block| block.hash == head.hash) {
        block.timestamp = BlockRef::from(&head).timestamp;
    }
}

/// Describes the head of a server whose file does not list it. The term of its entry is not
/// recorded, so the last term stands in as an upper bound.
fn locate_head(facts: &ServerFacts, bytes: Option<&[u8]>) -> Option<LoggedBlock> {
    let index = facts.head.as_ref()?.index;
    Some(LoggedBlock::from(StoredHead {
        head: Head::peek(bytes?).ok()?,
        index: index.0,
        term: facts.last?.term.0,
        in_snapshot: facts
            .snapshot
            .is_some_and(|snapshot| snapshot.index == index),
    }))
}

fn decode_block(hex_digits: String) -> Result<Arc<[u8]>, FormatError> {
    hex::decode(hex_digits)
        .map(Arc::from)
        .map_err(FormatError::Block)
}

impl CollectedFile {
    /// The value of the `format` field, which identifies the file.
    pub(crate) const FORMAT: &'static str = "op-conductor-init recover facts";
    /// The format version that this release writes.
    const VERSION: u32 = 1;

    /// Decodes the output of `recover collect`.
    ///
    /// # Errors
    /// Fails if the bytes have another format, or if a later release wrote them.
    pub fn decode(bytes: &[u8]) -> Result<CollectedFile, FormatError> {
        let wrong_format = FormatError::Format {
            expected: CollectedFile::FORMAT,
        };
        let text = decode_text(bytes)?;
        if !text.contains(CollectedFile::FORMAT) {
            return Err(wrong_format);
        }
        check_version(text.as_bytes(), CollectedFile::VERSION)?;
        check_stored_json_size(text.as_bytes())?;

        let file: CollectedFile =
            serde_json::from_str(&text).map_err(FormatError::from_json_error)?;
        if file.format != CollectedFile::FORMAT {
            return Err(wrong_format);
        }
        Ok(file)
    }

    /// Encodes the file as indented JSON.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("it has only strings and numbers");
        bytes.push(b'\n');
        bytes
    }

    /// Converts the servers to inputs of a plan. `path` is the file that held them.
    pub(super) fn into_inputs(self, path: &Path) -> Result<Vec<Input>, Error> {
        let inputs = self
            .servers
            .into_iter()
            .map(|server| server.into_input(path));
        inputs
            .collect::<Result<_, _>>()
            .map_err(|cause| Error::Format {
                path: path.to_owned(),
                cause,
            })
    }
}
