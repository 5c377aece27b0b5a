//! The unsafe head that a recovered cluster starts from.

use std::path::Path;

use super::Error;
use crate::durable::read_file;
use crate::payload::{Envelope, Head, StoredHead};
use crate::raft::{Index, STATE_FILE, Term};
use crate::state::entries::Entries;
use crate::state::{StateDir, snapshots};

/// Bytes of the longest state.bin that is read: the largest blocks have a few MiB.
const MAX_HEAD_LEN: u64 = 256 << 20;

/// One of the blocks that the base has stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhichHead {
    /// The one with the highest number: what op-conductor takes.
    Highest,
    /// The one that was written last: what releases with reorg recovery take.
    Last,
}

/// Source of the head.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields say what they are")]
pub enum HeadChoice {
    /// The base's own. Without a choice, an error when the highest block isn't the last one.
    Base(Option<WhichHead>),
    /// A block that the caller has: an execution payload envelope, and where it is from.
    Given { bytes: Vec<u8>, source: String },
    /// The latest block of an execution client, or the base's own when that is its child:
    /// op-conductor commits a block before clients get it, and posts it to them at its start.
    Client { bytes: Vec<u8>, source: String },
}

/// The latest block of an execution client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Client {
    /// The block.
    pub head: Head,
}

/// Blocks that op-conductor's state machine would have applied. (op-conductor consensus/raft_fsm.go
/// Apply)
#[derive(Debug, Clone, Copy)]
pub(super) struct Replay {
    snapshot: Index,
    highest: Option<StoredHead>,
    last: Option<StoredHead>,
}

impl Replay {
    /// Commands up to `snapshot` are in its state.
    pub(super) fn new(snapshot: Index) -> Replay {
        Replay {
            snapshot,
            highest: None,
            last: None,
        }
    }

    pub(super) fn add(&mut self, index: Index, term: Term, data: &[u8]) {
        // op-conductor skips what it can't decode.
        let (true, Ok(head), Ok(_)) = (
            index > self.snapshot,
            Head::peek(data),
            Envelope::decode(data),
        ) else {
            return;
        };
        let stored = StoredHead {
            head,
            index: index.0,
            term: term.0,
            in_snapshot: false,
        };
        if self
            .highest
            .is_none_or(|highest| head.number > highest.head.number)
        {
            self.highest = Some(stored);
        }
        self.last = Some(stored);
    }

    /// The highest block and the last one, after the snapshot's was applied first.
    pub(super) fn finish(
        self,
        snapshot: Option<StoredHead>,
    ) -> (Option<StoredHead>, Option<StoredHead>) {
        let above = |log: &StoredHead| {
            snapshot.is_none_or(|snapshot| log.head.number > snapshot.head.number)
        };
        (
            self.highest.filter(above).or(snapshot),
            self.last.or(snapshot),
        )
    }
}

/// The bytes of the head that the stores of `directory` have at `index`: in the newest snapshot, or
/// in an entry after it.
pub(super) fn read_head(directory: &Path, index: Index) -> Result<Option<Vec<u8>>, Error> {
    let store = StateDir::new(directory).snapshots_path();
    if let Some(meta) = snapshots::list(&store)?
        .listed
        .first()
        .filter(|meta| meta.index >= index)
    {
        return Ok(Some(read_file(
            &store.join(&meta.directory).join(STATE_FILE),
            MAX_HEAD_LEN,
        )?));
    }
    Ok(Entries::open(directory, index)?
        .one()
        .next_log()?
        .and_then(|log| log.data)
        .map(Into::into))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// op-conductor takes a block from the log only when its number is higher than that of the
    /// state that it has.
    #[test]
    fn a_block_of_the_log_must_be_above_that_of_the_snapshot() {
        let block = include_bytes!("../../tests/vectors/payload/v3.ssz");
        let head = Head::peek(block).unwrap();
        let mut replay = Replay::new(Index(5));
        replay.add(Index(5), Term(1), block);
        let snapshot = |number| {
            Some(StoredHead {
                head: Head { number, ..head },
                index: 5,
                term: 1,
                in_snapshot: true,
            })
        };
        assert_eq!(
            replay.finish(snapshot(1)),
            (snapshot(1), snapshot(1)),
            "what the snapshot has is not applied again"
        );
        replay.add(Index(6), Term(1), block);
        let is_of_snapshot = |number| replay.finish(snapshot(number)).0.unwrap().in_snapshot;
        assert_eq!(
            [head.number - 1, head.number].map(is_of_snapshot),
            [false, true]
        );
    }
}
