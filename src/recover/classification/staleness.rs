//! Detects state that has been started, although the chain had moved past it or may have.

use crate::recover::inputs::block_evidence::BlockEvidence;
use crate::recover::inputs::input::Input;

/// The reason why started state is no better than a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Staleness {
    #[error("restored or compacted, and no block has been produced on this state")]
    UnchangedCopy,
    #[error("the log is empty beside a snapshot, so it may have been deleted")]
    EmptyLog,
}

/// Detects state that has been started, but has no block that a copy or a snapshot did not supply.
pub(super) fn find_staleness(input: &Input, present: &[&Input]) -> Option<Staleness> {
    match input.block_evidence {
        BlockEvidence::UnchangedCopy => Some(Staleness::UnchangedCopy),
        BlockEvidence::EmptyLog => Some(Staleness::EmptyLog),
        BlockEvidence::CaughtUp if has_head_of_restored_peer(input, present) => {
            Some(Staleness::UnchangedCopy)
        }
        BlockEvidence::CaughtUp | BlockEvidence::OwnBlock | BlockEvidence::NoBlock => None,
    }
}

/// Returns whether `input` may have its blocks from a server that was restored and then started.
///
/// Such a server sends the blocks of its backup to peers that are empty, freshly generated, or
/// restored from an earlier backup. A peer without a copy mark may also have had those blocks all
/// along, if the chain has halted at the backup's head.
pub(super) fn has_head_of_restored_peer(input: &Input, present: &[&Input]) -> bool {
    let Some(head) = input.tip() else {
        return false;
    };
    present.iter().any(|peer| {
        !peer.is_copy()
            && peer.block_evidence == BlockEvidence::UnchangedCopy
            && peer.tip().is_some_and(|tip| tip.hash == head.hash)
    })
}
