//! Reads the blocks of a log from the last to the first, in windows of bounded size.

use std::collections::VecDeque;
use std::path::Path;

use crate::payload::Head;
use crate::raft::Index;
use crate::state::entries::{Entries, Error, block_head};

/// The most blocks that are held at once.
const WINDOW_LEN: usize = 1024;

/// A block in a log.
pub(super) struct LoggedBlock {
    pub index: Index,
    pub head: Head,
    /// The length of the encoded block.
    pub len: u64,
}

pub(super) struct ReverseScan<'a> {
    dir: &'a Path,
    /// The first and the last index that have not been read.
    unread: Option<(u64, u64)>,
    /// The number of indexes in the next window. It doubles while there are no blocks, because a
    /// log can have a gap of any size.
    span: u64,
    window: VecDeque<LoggedBlock>,
}

impl ReverseScan<'_> {
    /// Prepares to read the log in the server directory `dir`, down to the entry `start`.
    pub(super) fn new(dir: &Path, start: Index) -> Result<ReverseScan<'_>, Error> {
        let bounds = Entries::open(dir, start)?.bounds()?;
        Ok(ReverseScan {
            dir,
            unread: bounds.map(|(first, last)| (first.max(start).0, last.0)),
            span: WINDOW_LEN as u64,
            window: VecDeque::new(),
        })
    }

    pub(super) fn next_block(&mut self) -> Result<Option<LoggedBlock>, Error> {
        while self.window.is_empty()
            && let Some((first, last)) = self.unread.filter(|(first, last)| first <= last)
        {
            let start = first.max(last.saturating_sub(self.span - 1));
            let read_from = self.fill_window(start, last)?;
            self.unread = read_from.checked_sub(1).map(|last| (first, last));
            self.span = if self.window.is_empty() {
                self.span.saturating_mul(2)
            } else {
                WINDOW_LEN as u64
            };
        }
        Ok(self.window.pop_back())
    }

    /// Reads the last blocks of the entries `start` to `last`. Returns the index from which the
    /// window has all of them.
    fn fill_window(&mut self, start: u64, last: u64) -> Result<u64, Error> {
        let mut entries = Entries::open(self.dir, Index(start))?;
        let mut read_from = start;
        while let Some(entry) = entries.next_log_up_to(Index(last))? {
            let Some(head) = block_head(&entry) else {
                continue;
            };
            // The index inside a corrupt entry can be anything.
            let index = entry.index.clamp(Index(start), Index(last));
            let len = entry.data.unwrap_or_default().len() as u64;
            self.window.push_back(LoggedBlock { index, head, len });
            if self.window.len() > WINDOW_LEN {
                self.window.pop_front();
                read_from = self.window[0].index.0;
            }
        }
        Ok(read_from)
    }
}
