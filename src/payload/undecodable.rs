//! Decides whether the commands of a log that cannot be decoded are corrupt blocks.
//!
//! op-conductor commits nothing but blocks, so such a command is a block with damaged offsets. The
//! exceptions are the log of another program, and a hard fork that has changed the encoding.

use super::head::MIN_LEN;
use super::newer_format::MIN_HARD_FORK_BLOCKS;
use super::{EnvelopeError, HashMatch, POSSIBLE_HARD_FORK_HINT};
use crate::report::{Finding, FindingId, Severity};

/// The next step for a corrupt block.
pub(super) const COMPARE_LOGS_HINT: &str =
    "run `log diff` to compare the entry with another server's log";

/// Returns whether a command is long enough to have been a block. Damage inside an entry does not
/// change its length.
pub(crate) fn has_block_len(command: &[u8]) -> bool {
    command.len() >= MIN_LEN
}

/// Records whether a log contains blocks, and where the last decodable one is.
///
/// An undecodable command before that block is corrupt. Those after it may instead have the
/// encoding of a later hard fork, and a log without any block may belong to another program.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct DecodedBlocks {
    has_block: bool,
    /// The index of the last block that could be decoded.
    last_index: Option<u64>,
}

impl DecodedBlocks {
    /// Records the `result` of checking the next command that has the fixed part of a block.
    pub(super) fn push(&mut self, index: u64, result: &Result<HashMatch, EnvelopeError>) {
        match result {
            Err(EnvelopeError::NotAPayload(_) | EnvelopeError::BeforeEcotone(_)) => {}
            Err(EnvelopeError::Undecodable(_)) => self.has_block = true,
            _ => {
                self.has_block = true;
                self.last_index = Some(index);
            }
        }
    }

    /// Turns the warnings about undecodable commands into errors, if those are corrupt blocks.
    pub(super) fn mark_corrupt(self, findings: &mut [Finding]) {
        if !self.has_block {
            return;
        }
        let (at_end, between_blocks): (Vec<_>, Vec<_>) = findings
            .iter_mut()
            .filter(|finding| finding.is(FindingId::CommandNotAPayload))
            .partition(|finding| finding.place.first_index > self.last_index);
        for finding in between_blocks {
            make_error(finding, COMPARE_LOGS_HINT);
        }

        let count: u64 = at_end.iter().map(|finding| entry_count(finding)).sum();
        let hint = match count {
            MIN_HARD_FORK_BLOCKS.. => return,
            1 => COMPARE_LOGS_HINT,
            _ => POSSIBLE_HARD_FORK_HINT,
        };
        for finding in at_end {
            make_error(finding, hint);
        }
    }
}

/// Returns the number of consecutive entries that a finding covers.
fn entry_count(finding: &Finding) -> u64 {
    match (finding.place.first_index, finding.place.last_index) {
        (Some(first), Some(last)) => last.saturating_sub(first).saturating_add(1),
        _ => 1,
    }
}

fn make_error(finding: &mut Finding, hint: &str) {
    finding.id = FindingId::BlockHashMismatch.code();
    finding.severity = Severity::Error;
    finding.message = format!("the block is corrupt: {}", finding.message);
    finding.hint = Some(hint.into());
}
