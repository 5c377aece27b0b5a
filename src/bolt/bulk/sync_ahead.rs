//! Makes durable what was written so far while more is written, so that less is left to do at the end.

use std::io;
use std::thread::{self, JoinHandle};

use super::super::storage::Storage;

/// Bytes that are written before the next sync begins.
const SYNC_LEN: u64 = 16 << 20;

/// Syncs one file on another thread, again and again.
#[derive(Debug, Default)]
pub(crate) struct SyncAhead {
    /// Bytes that were written when the last sync began.
    synced: u64,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl SyncAhead {
    /// Hears that `storage` has `len` bytes now. Where no thread can be started, all is left for the end.
    pub(crate) fn written(&mut self, storage: &impl Storage, len: u64) -> io::Result<()> {
        if len - self.synced >= SYNC_LEN && self.thread.as_ref().is_none_or(JoinHandle::is_finished)
        {
            self.finish()?;
            let start = |mut own: Box<dyn Storage + Send>| {
                thread::Builder::new().spawn(move || own.sync()).ok()
            };
            (self.synced, self.thread) = (len, storage.second_writer().and_then(start));
        }
        Ok(())
    }

    /// Waits for the last sync. The system reports a failure only once, so it must not be missed.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        let ended = self.thread.take().map_or(Ok(Ok(())), JoinHandle::join);
        ended.unwrap_or_else(|_| {
            Err(io::Error::other(
                "the background thread that syncs the file panicked",
            ))
        })
    }
}
