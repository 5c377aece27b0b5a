//! Background syncing of a file that is still being written.
//!
//! A commit of an op-conductor on the same disk waits for the data that a sync is writing. The file
//! is therefore synced in steps, and the writer pauses if it is a whole step ahead of the running
//! sync. At most two steps are unsynced at any time.
//!
//! The length of a step follows the speed of the disk, so that a fast disk needs few syncs. Only the
//! time beyond that of the shortest sync counts, because shorter steps would not reduce the latency
//! of a disk that is attached over a network.
//!
//! A file that is not on a local file system has no [second writer](Storage::second_writer), and is
//! synced only once, by the caller.
//!
//! On a FUSE mount of an object storage bucket, each sync would upload the whole file again.

use std::io;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::bolt::storage::Storage;

/// The length of the first step in bytes, which takes 0.1 s on a volume of 10 MB/s.
const MIN_STEP_LEN: u64 = 1 << 20;
const MAX_STEP_LEN: u64 = 32 << 20;
/// The time that the data of one step may add to a sync. op-node allows one second for a commit,
/// which needs two syncs.
const MAX_STEP_TIME: Duration = Duration::from_millis(100);

/// Repeatedly syncs one file on a background thread.
#[derive(Debug)]
pub(crate) struct SyncAhead {
    /// The length that the file had when the last sync started.
    synced_len: u64,
    /// The number of bytes that are written between the starts of two syncs.
    step_len: u64,
    /// The number of bytes that the last sync was started for.
    last_step_len: u64,
    shortest_sync: Duration,
    /// The running sync, which returns its duration.
    thread: Option<JoinHandle<io::Result<Duration>>>,
}

impl Default for SyncAhead {
    fn default() -> SyncAhead {
        SyncAhead {
            synced_len: 0,
            step_len: MIN_STEP_LEN,
            last_step_len: 0,
            shortest_sync: Duration::MAX,
            thread: None,
        }
    }
}

impl SyncAhead {
    /// Records that `len` bytes have been written to `storage` in total. If a sync is due, this
    /// waits for the previous sync before it starts the next.
    ///
    /// If no thread can be started, the data is left for the caller's final sync.
    pub(crate) fn record_written(&mut self, storage: &impl Storage, len: u64) -> io::Result<()> {
        if len - self.synced_len < self.step_len {
            return Ok(());
        }

        self.finish()?;
        self.last_step_len = len - self.synced_len;
        self.synced_len = len;
        let Some(mut handle) = storage.second_writer() else {
            // Asking again can cost a round trip to a server.
            self.step_len = u64::MAX;
            return Ok(());
        };
        let thread = thread::Builder::new().spawn(move || {
            let start = Instant::now();
            handle.sync()?;
            Ok(start.elapsed())
        });
        self.thread = thread.ok();
        Ok(())
    }

    /// Waits for the running sync and returns its result. The operating system reports a write-back
    /// error only once, so the caller must not ignore it.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        let Some(thread) = self.thread.take() else {
            return Ok(());
        };
        let duration = thread.join().unwrap_or_else(|_| {
            Err(io::Error::other(
                "the background thread that syncs the file panicked",
            ))
        })?;
        self.adjust_step(duration);
        Ok(())
    }

    /// Chooses the length of the next step from the `duration` of the last sync.
    fn adjust_step(&mut self, duration: Duration) {
        self.shortest_sync = self.shortest_sync.min(duration);
        let step_time = duration - self.shortest_sync;
        let step_len = if step_time > MAX_STEP_TIME {
            self.last_step_len / 2
        } else if step_time < MAX_STEP_TIME / 2 {
            self.last_step_len.saturating_mul(2)
        } else {
            self.last_step_len
        };
        self.step_len = step_len.clamp(MIN_STEP_LEN, MAX_STEP_LEN);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Returns the longest step in MiB on a disk with this latency and throughput.
    fn longest_step(latency_ms: u64, mib_per_sec: u64) -> u64 {
        let mut sync_ahead = SyncAhead {
            last_step_len: MIN_STEP_LEN,
            ..SyncAhead::default()
        };
        let mut longest = 0;
        for _ in 0..50 {
            // The next step is written while the sync of the previous one runs.
            let written_len = sync_ahead.step_len;
            let transfer_ms = 1000 * sync_ahead.last_step_len / (mib_per_sec * MIB);
            sync_ahead.adjust_step(Duration::from_millis(latency_ms + transfer_ms));
            sync_ahead.last_step_len = written_len;
            longest = longest.max(written_len / MIB);
        }
        longest
    }

    #[test]
    fn step_follows_the_throughput_and_not_the_latency() {
        assert_eq!(longest_step(1, 10), 2);
        assert_eq!(longest_step(1, 40), 4);
        assert_eq!(longest_step(1, 1000), 32);
        assert_eq!(longest_step(300, 1000), 32);
    }

    #[test]
    fn due_sync_waits_for_the_running_one() {
        let mut sync_ahead = SyncAhead {
            thread: Some(thread::spawn(|| {
                thread::sleep(Duration::from_millis(50));
                Err(io::ErrorKind::StorageFull.into())
            })),
            ..SyncAhead::default()
        };
        let storage = Vec::new();
        assert!(sync_ahead.record_written(&storage, MIB - 1).is_ok());
        assert!(sync_ahead.record_written(&storage, MIB).is_err());
    }
}
