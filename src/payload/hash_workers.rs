//! The hashes of a log's blocks, computed again on all processors while one thread reads on.

use std::collections::VecDeque;
use std::sync::{LazyLock, Mutex, PoisonError, mpsc};
use std::{mem, thread};

use super::{Block, BlockHashes, EnvelopeError, RightHash};
use crate::report::{Finding, FindingId, Findings};

/// Bytes of payloads that a thread gets at a time: it hashes a hundred times as long as it takes to
/// wake.
const BATCH_LEN: usize = 512 << 10;
/// One is ready when another ends. More than eight would wait for the one that reads.
static THREADS: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, |it| it.get().min(7) + 1));

/// Takes payloads in the order of their entries, and finds those that aren't what they claim to be.
#[derive(Debug, Default)]
pub(super) struct Hashing {
    batch: Batch,
    /// Threads that have a batch, the one with the oldest first.
    busy: VecDeque<Worker>,
    findings: Findings,
}

/// The way to a thread, and back. It ends when they are dropped.
///
/// The mutex is never locked. It keeps the public `PayloadChecker` `Sync`, which a bare `Receiver`
/// is not.
type Worker = (mpsc::Sender<Batch>, Mutex<mpsc::Receiver<Batch>>);

/// Payloads on the way there, findings on the way back. Its memory is used again.
#[derive(Debug, Default)]
struct Batch {
    bytes: Vec<u8>,
    /// The index of each entry, and where its payload is in `bytes`.
    entries: Vec<(u64, std::ops::Range<usize>)>,
    hashes: BlockHashes<u64>,
    judged: Vec<(u64, Result<RightHash, EnvelopeError>)>,
}

impl Hashing {
    pub(super) fn add(&mut self, index: u64, payload: &[u8]) {
        let Batch { bytes, entries, .. } = &mut self.batch;
        entries.push((index, bytes.len()..bytes.len() + payload.len()));
        bytes.extend_from_slice(payload);
        if bytes.len() < BATCH_LEN {
            return;
        }
        let full = mem::take(&mut self.batch);
        let new = (self.busy.len() < *THREADS).then(start).flatten();
        // Where no thread can be started, this one does it.
        let Some(worker) = new.or_else(|| self.take_oldest()) else {
            return self.take(full.judge());
        };
        worker.0.send(full).expect("it waits for a batch");
        self.busy.push_back(worker);
    }

    pub(super) fn finish(mut self) -> Vec<Finding> {
        let last = mem::take(&mut self.batch).judge();
        while self.take_oldest().is_some() {}
        self.take(last);
        self.findings.finish()
    }

    /// Waits for the oldest batch, and gives its thread.
    fn take_oldest(&mut self) -> Option<Worker> {
        let mut worker = self.busy.pop_front()?;
        let receiver = worker.1.get_mut().unwrap_or_else(PoisonError::into_inner);
        self.take(receiver.recv().expect("it gives each batch back"));
        Some(worker)
    }

    /// Takes the findings of a batch, and its room for the next.
    fn take(&mut self, mut batch: Batch) {
        let found = batch
            .judged
            .drain(..)
            .filter_map(|(index, it)| Some(finding(it)?.at_index(index)));
        found.for_each(|finding| self.findings.add(finding));
        self.batch = batch;
    }
}

fn start() -> Option<Worker> {
    let ((there, batches), (judged, back)) = (mpsc::channel(), mpsc::channel());
    let work = move || {
        batches
            .iter()
            .try_for_each(|batch: Batch| judged.send(batch.judge()).ok())
    };
    thread::Builder::new()
        .spawn(work)
        .ok()
        .map(|_| (there, Mutex::new(back)))
}

impl Batch {
    fn judge(mut self) -> Batch {
        for (index, place) in self.entries.drain(..) {
            match Block::decode(&self.bytes[place]) {
                Ok(block) => self.hashes.add(index, block),
                Err(error) => self.judged.push((index, Err(error))),
            }
            if self.hashes.is_full() {
                self.judged.extend(self.hashes.take());
            }
        }
        self.judged.extend(self.hashes.take());
        self.bytes.clear();
        self
    }
}

fn finding(judged: Result<RightHash, EnvelopeError>) -> Option<Finding> {
    Some(match judged {
        Ok(RightHash::ForAll) => return None,
        Ok(RightHash::OnlyAsIsthmus) => {
            let message = "this Isthmus block is stored as payload V3 because the chain has never had a withdrawal. The leader \
                 can build on it, but op-node rejects it if op-conductor posts it to an execution client that is \
                 behind";
            Finding::warning(FindingId::IsthmusBlockInV3, message)
        }
        Err(error @ EnvelopeError::Hash { .. }) => {
            let message = format!(
                "{error}. The entry is corrupt, so execution clients will reject this block"
            );
            let hint = "run `log diff` to compare the entry with another server's log";
            Finding::error(FindingId::BlockHashMismatch, message).hint(hint)
        }
        Err(error) => Finding::warning(
            FindingId::CommandNotAPayload,
            format!("{error}. op-conductor ignores this entry"),
        ),
    })
}
