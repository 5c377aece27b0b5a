//! Background syncing of a file that is still being written, which shortens the final sync.

use std::io;
use std::thread::{self, JoinHandle};

use crate::bolt::storage::Storage;

/// The minimum number of bytes that are written between the starts of two syncs.
const SYNC_INTERVAL_LEN: u64 = 16 << 20;

/// Repeatedly syncs one file on a background thread.
#[derive(Debug, Default)]
pub(crate) struct SyncAhead {
    /// The length that the file had when the last sync started.
    synced_len: u64,
    thread: Option<JoinHandle<io::Result<()>>>,
}

impl SyncAhead {
    /// Records that `len` bytes have been written to `storage` in total, and starts a sync if one
    /// is due.
    ///
    /// If no thread can be started, the data is left for the caller's final sync.
    pub(crate) fn record_written(&mut self, storage: &impl Storage, len: u64) -> io::Result<()> {
        let is_due = len - self.synced_len >= SYNC_INTERVAL_LEN;
        let is_idle = self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        if !is_due || !is_idle {
            return Ok(());
        }

        self.finish()?;
        self.synced_len = len;
        if let Some(mut handle) = storage.second_writer() {
            self.thread = thread::Builder::new().spawn(move || handle.sync()).ok();
        }
        Ok(())
    }

    /// Waits for the running sync and returns its result. The operating system reports a write-back
    /// error only once, so the caller must not ignore it.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        let Some(thread) = self.thread.take() else {
            return Ok(());
        };
        thread.join().unwrap_or_else(|_| {
            Err(io::Error::other(
                "the background thread that syncs the file panicked",
            ))
        })
    }
}
