//! Checks the block hashes of a log on worker threads, while the calling thread continues to read.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{LazyLock, Mutex, PoisonError, mpsc};
use std::{mem, thread};

use super::undecodable::COMPARE_LOGS_HINT;
use super::{
    BlockHasher, EnvelopeError, HashMatch, Head, InvalidBlock, NewerFormatDetector,
    POSSIBLE_HARD_FORK_HINT, newer_format_warning,
};
use crate::report::{Finding, FindingId, Findings};

/// The number of payload bytes that a worker receives at a time. Hashing them takes about a hundred
/// times as long as waking the thread.
const BATCH_LEN: usize = 512 * 1024;

/// The number of workers: one more than there are CPUs, so that a batch is ready whenever another
/// one finishes. A single reader cannot keep more than eight busy.
static MAX_WORKERS: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, |cpus| cpus.get().min(7) + 1));

/// Checks the hashes of payloads in batches, and collects the findings in log order.
#[derive(Debug, Default)]
pub(super) struct HashWorkers {
    /// The batch that is being filled.
    current_batch: Batch,
    /// The workers that are checking a batch, ordered from the oldest batch to the newest.
    busy_workers: VecDeque<Worker>,
    /// This identifies a block by its log index.
    detector: NewerFormatDetector<u64>,
    findings: Findings,
}

impl HashWorkers {
    /// Adds the payload of the entry at `index`. This blocks if the batch is full and all workers
    /// are busy.
    pub(super) fn add(&mut self, index: u64, head: Head, payload: &[u8]) {
        self.current_batch
            .push(LoggedBlock { index, head }, payload);
        if self.current_batch.bytes.len() < BATCH_LEN {
            return;
        }

        let mut batch = mem::take(&mut self.current_batch);
        if let Some(worker) = self.acquire_worker() {
            worker
                .requests
                .send(batch)
                .expect("the worker runs until its channel is closed");
            self.busy_workers.push_back(worker);
        } else {
            // The host cannot start a thread, so do the work here.
            batch.check();
            self.collect_results(batch);
        }
    }

    /// Checks the remaining payloads, waits for all workers, and returns the findings.
    pub(super) fn finish(mut self) -> Vec<Finding> {
        let mut last_batch = mem::take(&mut self.current_batch);
        last_batch.check();
        while self.wait_for_oldest_worker().is_some() {}
        self.collect_results(last_batch);

        let tail = self.detector.finish();
        for block in &tail.invalid_blocks {
            let mut finding = invalid_block_finding(block);
            if tail.may_start_hard_fork {
                finding = finding.hint(POSSIBLE_HARD_FORK_HINT);
            }
            self.findings.add(finding);
        }
        if tail.has_newer_format {
            self.findings.add(newer_format_warning());
        }
        self.findings.finish()
    }

    /// Returns an idle worker, by starting a new one or by waiting for a busy one. Returns `None`
    /// if neither is possible.
    fn acquire_worker(&mut self) -> Option<Worker> {
        if self.busy_workers.len() < *MAX_WORKERS
            && let Some(worker) = Worker::spawn()
        {
            return Some(worker);
        }
        self.wait_for_oldest_worker()
    }

    /// Waits for the oldest batch, collects its results, and returns its now idle worker.
    fn wait_for_oldest_worker(&mut self) -> Option<Worker> {
        let mut worker = self.busy_workers.pop_front()?;
        let responses = worker
            .responses
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        self.collect_results(responses.recv().expect("the worker returns every batch"));
        Some(worker)
    }

    /// Records the findings of a checked batch, and reuses its memory as the current batch.
    fn collect_results(&mut self, mut batch: Batch) {
        for (LoggedBlock { index, head }, result) in batch.results.drain(..) {
            if result == Ok(HashMatch::OnlyAsIsthmus) {
                self.findings.add(isthmus_in_v3_warning().at_index(index));
            }
            for block in self.detector.push(index, head, result) {
                self.findings.add(invalid_block_finding(&block));
            }
        }
        self.current_batch = batch;
    }
}

/// The channels to and from a thread that checks batches. The thread ends when they are dropped.
#[derive(Debug)]
struct Worker {
    requests: mpsc::Sender<Batch>,
    /// The mutex is never locked. It keeps the public `PayloadChecker` `Sync`, which a bare
    /// `Receiver` is not.
    responses: Mutex<mpsc::Receiver<Batch>>,
}

impl Worker {
    /// Returns `None` if the operating system refuses to start a thread.
    fn spawn() -> Option<Worker> {
        let (request_sender, request_receiver) = mpsc::channel::<Batch>();
        let (response_sender, response_receiver) = mpsc::channel();
        thread::Builder::new()
            .spawn(move || {
                for mut batch in request_receiver {
                    batch.check();
                    if response_sender.send(batch).is_err() {
                        break;
                    }
                }
            })
            .ok()?;
        Some(Worker {
            requests: request_sender,
            responses: Mutex::new(response_receiver),
        })
    }
}

/// The identity of a block, and the index of its entry.
#[derive(Debug, Clone, Copy)]
struct LoggedBlock {
    index: u64,
    head: Head,
}

/// Carries payloads to a worker, and their results back.
#[derive(Debug, Default)]
struct Batch {
    /// The concatenated payloads.
    bytes: Vec<u8>,
    /// Each block, and the range of its payload in `bytes`.
    payloads: Vec<(LoggedBlock, Range<usize>)>,
    hasher: BlockHasher<LoggedBlock>,
    /// Each checked block and its result, in log order.
    results: Vec<(LoggedBlock, Result<HashMatch, EnvelopeError>)>,
}

impl Batch {
    fn push(&mut self, logged: LoggedBlock, payload: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(payload);
        self.payloads.push((logged, start..self.bytes.len()));
    }

    /// Decodes and hashes all payloads, and replaces them with their results.
    fn check(&mut self) {
        for (logged, range) in self.payloads.drain(..) {
            self.results
                .extend(self.hasher.push(logged, &self.bytes[range]));
        }
        self.results.extend(self.hasher.finish_batch());
        self.bytes.clear();
    }
}

fn isthmus_in_v3_warning() -> Finding {
    let message = "this Isthmus block is stored as payload V3 because the chain has never had a \
                   withdrawal. The leader can build on it, but op-node rejects it if op-conductor \
                   posts it to an execution client that is behind";
    Finding::warning(FindingId::IsthmusBlockInV3, message)
}

fn invalid_block_finding(block: &InvalidBlock<u64>) -> Finding {
    let InvalidBlock {
        id: index, error, ..
    } = block;
    let consequence = match error {
        EnvelopeError::Hash { .. } => "execution clients will reject this block",
        EnvelopeError::CorruptLayout { .. } => "op-conductor ignores it",
        _ => {
            let message = format!("{error}. op-conductor ignores this entry");
            return Finding::warning(FindingId::CommandNotAPayload, message).at_index(*index);
        }
    };
    let message = format!("{error}. The entry is corrupt, so {consequence}");
    Finding::error(FindingId::BlockHashMismatch, message)
        .hint(COMPARE_LOGS_HINT)
        .at_index(*index)
}
