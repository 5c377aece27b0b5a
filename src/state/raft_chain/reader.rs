//! Streams the blocks that lead to Raft's unsafe head.

use super::{Error, Piece, RaftChain, Trace};
use crate::durable::read_file;
use crate::payload::{BlockRef, Head};
use crate::raft::Index;
use crate::state::entries::{Entries, block_head};
use crate::state::watcher::saved_blocks::Amount;

/// The longest file that is read as a block. op-node gossips at most 10 MiB.
const MAX_BLOCK_LEN: u64 = 64 << 20;

/// A block with its encoded payload envelope.
#[derive(Debug, Clone)]
pub(crate) struct EncodedBlock {
    pub head: Head,
    pub bytes: Vec<u8>,
}

/// Streams the blocks of a [`Trace`].
#[derive(Debug)]
pub(crate) struct BlockReader<'a> {
    chain: &'a RaftChain,
    previous: BlockRef,
    /// The unread pieces, with the next one at the end.
    pieces: Vec<Piece>,
    /// The piece that is being read, and its last index.
    entries: Option<(Entries, Index)>,
}

impl BlockReader<'_> {
    /// Returns a reader of the blocks in a `trace` of `chain`, from the lowest to the head.
    pub(crate) fn new(chain: &RaftChain, trace: Trace) -> BlockReader<'_> {
        BlockReader {
            chain,
            previous: trace.parent,
            pieces: trace.pieces,
            entries: None,
        }
    }

    /// Returns the child of the previous block, or `None` after the head.
    pub(crate) fn next_block(&mut self) -> Result<Option<EncodedBlock>, Error> {
        if self.previous.number >= self.chain.head.number {
            return Ok(None);
        }
        let block = self.read_child().or_else(|_| {
            // The server may have compacted its log since the trace, and another source may still
            // have the block.
            let trace = self
                .chain
                .trace(self.previous.number + 1, Amount::UNLIMITED)?;
            self.pieces = trace.pieces;
            self.entries = None;
            self.read_child()
        })?;
        self.previous = BlockRef::from(&block.head);
        Ok(Some(block))
    }

    fn read_child(&mut self) -> Result<EncodedBlock, Error> {
        let number = self.previous.number + 1;
        self.read_next()?
            .filter(|block| block.head.number == number)
            .filter(|block| block.head.parent_hash == self.previous.hash)
            .ok_or(Error::Vanished(number))
    }

    fn read_next(&mut self) -> Result<Option<EncodedBlock>, Error> {
        loop {
            if let Some((entries, last)) = &mut self.entries {
                while let Some(entry) = entries.next_log_up_to(*last)? {
                    if let Some(head) = block_head(&entry)
                        && head.hash != self.previous.hash
                    {
                        let bytes = entry.data.unwrap_or_default().into_owned();
                        return Ok(Some(EncodedBlock { head, bytes }));
                    }
                }
            }
            self.entries = match self.pieces.pop() {
                Some(Piece::Entries { dir, first, last }) => {
                    Some((Entries::open(&dir, first)?, last))
                }
                Some(Piece::File(path)) => {
                    self.entries = None;
                    let bytes = read_file(&path, MAX_BLOCK_LEN)?;
                    let head = Head::peek(&bytes).ok();
                    return Ok(head.map(|head| EncodedBlock { head, bytes }));
                }
                None => return Ok(None),
            };
        }
    }
}
