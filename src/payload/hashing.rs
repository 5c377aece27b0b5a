//! The hashes of a log's blocks, computed again on all processors while one thread reads on.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};
use std::thread::{self, JoinHandle};

use super::{Block, BlockHashes, EnvelopeError, RightHash};
use crate::report::{Finding, Findings};

/// Bytes of payloads that are worth a thread: it hashes a hundred times as long as it takes to start.
const BATCH_LEN: usize = 1 << 20;
/// One is ready when another ends. More than eight would wait for the one that reads.
static THREADS: LazyLock<usize> = LazyLock::new(|| thread::available_parallelism().map_or(1, |it| it.get().min(7) + 1));

/// Takes payloads in the order of their entries, and finds those that aren't what they claim to be.
#[derive(Debug, Default)]
pub(super) struct Hashing {
    batch: Batch,
    /// The oldest first.
    full: VecDeque<Full>,
    findings: Findings,
}

/// A batch with its thread, if one could be started.
type Full = (Arc<Batch>, Option<JoinHandle<Vec<Finding>>>);

#[derive(Debug, Default)]
struct Batch {
    bytes: Vec<u8>,
    /// The index of each entry, and where its payload is in `bytes`.
    entries: Vec<(u64, std::ops::Range<usize>)>,
}

impl Hashing {
    pub(super) fn add(&mut self, index: u64, payload: &[u8]) {
        let Batch { bytes, entries } = &mut self.batch;
        entries.push((index, bytes.len()..bytes.len() + payload.len()));
        bytes.extend_from_slice(payload);
        if bytes.len() < BATCH_LEN {
            return;
        }
        let empty = if self.full.len() < *THREADS { None } else { self.take_oldest() };
        let batch = Arc::new(std::mem::replace(&mut self.batch, empty.unwrap_or_default()));
        self.full.push_back((Arc::clone(&batch), thread::Builder::new().spawn(move || batch.judge()).ok()));
    }

    pub(super) fn finish(mut self) -> Vec<Finding> {
        let last = self.batch.judge();
        while self.take_oldest().is_some() {}
        last.into_iter().for_each(|finding| self.findings.add(finding));
        self.findings.finish()
    }

    /// Waits for the findings of the oldest batch, and gives its room.
    fn take_oldest(&mut self) -> Option<Batch> {
        let (batch, thread) = self.full.pop_front()?;
        let found = thread.and_then(|thread| thread.join().ok()).unwrap_or_else(|| batch.judge());
        found.into_iter().for_each(|finding| self.findings.add(finding));
        let mut bytes = Arc::into_inner(batch).unwrap_or_default().bytes;
        bytes.clear();
        Some(Batch { bytes, entries: Vec::new() })
    }
}

impl Batch {
    fn judge(&self) -> Vec<Finding> {
        let (mut hashes, mut judged) = (BlockHashes::default(), Vec::new());
        for (index, place) in &self.entries {
            match Block::decode(&self.bytes[place.clone()]) {
                Ok(block) => hashes.add(*index, block),
                Err(error) => judged.push((*index, Err(error))),
            }
            if hashes.is_full() {
                judged.extend(hashes.take());
            }
        }
        judged.into_iter().chain(hashes.take()).filter_map(|(index, it)| Some(finding(it)?.at_index(index))).collect()
    }
}

fn finding(judged: Result<RightHash, EnvelopeError>) -> Option<Finding> {
    Some(match judged {
        Ok(RightHash::ForAll) => return None,
        Ok(RightHash::OnlyAsIsthmus) => {
            let message = "an Isthmus block of a chain that never had a withdrawal, in the form V3: op-conductor leads with it, but op-node refuses it when op-conductor posts it to catch up";
            Finding::warning("PAY-006", message)
        }
        Err(error @ EnvelopeError::Hash { .. }) => {
            let message = format!("{error}: the entry was changed, and no client will take this block");
            let hint = "compare the entry with that of another server: log diff";
            Finding::error("PAY-001", message).hint(hint)
        }
        Err(error) => Finding::warning("PAY-003", format!("{error}: op-conductor ignores the entry")),
    })
}
