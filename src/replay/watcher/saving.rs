//! Copies the latest blocks of the log to the watcher's directory.

use std::io;
use std::path::Path;

use crate::durable::IoError;
use crate::replay::BlockRange;
use crate::rpc::responses::BlockInfo;
use crate::state::raft_chain::{BlockReader, Error, RaftChain};
use crate::state::watcher::saved_blocks::{Addition, COPY_LIMIT, SavedBlocks, UNFLUSHED_BLOCKS};

/// Saves the blocks that a client with this head lacks or can lose. Returns those that are new.
pub(super) fn save(
    dir: &Path,
    chain: &RaftChain,
    client_head: Option<BlockInfo>,
) -> Result<Option<BlockRange>, Error> {
    let mut saved = read_and_trim(dir, client_head)?;
    let chain = chain.deletable_blocks();
    let lowest = client_head.map_or(0, |head| head.number.saturating_sub(UNFLUSHED_BLOCKS));
    let mut reader = BlockReader::new(&chain, chain.trace(lowest, COPY_LIMIT)?);
    let mut written: Option<BlockRange> = None;
    while let Some(block) = reader.next_block()? {
        match saved.add(block.head, &block.bytes)? {
            Addition::Written => {
                let last = block.head.number;
                let first = written.map_or(last, |blocks| blocks.first);
                written = Some(BlockRange { first, last });
            }
            Addition::AlreadySaved => {}
            Addition::NoRoom => {
                let cause =
                    io::Error::other("it is full of blocks that the execution client may lack");
                return Err(IoError::context("saving to", dir)(cause).into());
            }
        }
    }
    if written.is_some() {
        // The client may be down when the next copy needs the room.
        read_and_trim(dir, client_head)?;
    }
    Ok(written)
}

/// Returns the saved blocks. If the client's head is known, they are trimmed to free space first.
pub(super) fn read_and_trim(
    dir: &Path,
    client_head: Option<BlockInfo>,
) -> Result<SavedBlocks, IoError> {
    let mut saved = SavedBlocks::read(dir)?;
    if let Some(head) = client_head {
        saved.trim(head.number, head.timestamp.unsigned_abs())?;
    }
    Ok(saved)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::Index;
    use crate::replay::tests::info;
    use crate::state::raft_chain::tests::{block, write_log};

    #[test]
    fn full_copy_fits_while_the_client_is_down() {
        let dir = tempfile::tempdir().unwrap();
        let save_up_to = |last: u64, client: Option<u64>| {
            let state = tempfile::tempdir().unwrap();
            write_log(state.path(), (last - 1100..=last).map(block));
            let chain = RaftChain::read(state.path(), Index(0)).unwrap().unwrap();
            let client_head = client.map(|number| info(block(number)));
            let blocks = save(dir.path(), &chain, client_head).unwrap().unwrap();
            (blocks.first, blocks.last)
        };
        assert_eq!(save_up_to(2000, None), (977, 2000));
        assert_eq!(save_up_to(3000, Some(3000)), (2872, 3000));
        assert_eq!(save_up_to(5000, None), (3977, 5000));
    }
}
