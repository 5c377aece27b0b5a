//! `replay --watch`, which runs beside each op-conductor.
//!
//! While a chain is halted, the op-conductors keep transferring leadership, and each transfer pushes
//! an older entry out of the log. Saving the blocks removes that deadline and cannot harm the chain,
//! so it comes first and has no condition. Posting them can start a sequencer, so it has many.
//!
//! Outside a stall, the watcher only asks the execution client for its head.

mod event;
mod stall;

use std::io;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use event::EventLog;
pub(crate) use event::{Event, Task};
use stall::{Motion, StallDetector};

use super::decision::{Assurance, Plan, decide, find_intervention, find_unseen_voter};
use super::history::{History, StandDownReason, block_time};
use super::posting::Posting;
use super::situation::{Examination, Situation};
use super::{BlockRange, Obstacle, Replay};
use crate::durable::IoError;
use crate::rpc::responses::BlockInfo;
use crate::state::raft_chain::{BlockReader, Error, RaftChain, Trace};
use crate::state::saved_blocks::{Addition, COPY_LIMIT, SavedBlocks};
use crate::status::observe::{Survey, survey_cluster};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two passes of a long stall, unless the log is slow to read.
const MAX_PASS_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between two passes is this many times as long as it takes to read the log.
const READ_TIME_FACTOR: u32 = 5;
/// The number of blocks that are saved although the client has them, because it may have them only
/// in memory. op-reth keeps up to 50 there.
const UNFLUSHED_BLOCKS: u64 = 128;

struct Watcher<'a> {
    replay: &'a Replay,
    saved_dir: &'a Path,
    log: EventLog<'a>,
    started: Instant,
    stall: StallDetector,
    history: History,
    /// The history as its file has it, or `None` until that file has been read.
    stored_history: Option<History>,
    /// The time before which the log is not read again.
    next_pass: Instant,
    /// Whether there has been a pass since the client last moved.
    is_in_stall: bool,
    /// The time at which op-node was reset in this stall.
    reset_at: Option<Instant>,
}

/// Watches the execution client for ever, and keeps its blocks in `saved_dir`.
pub(crate) fn watch(replay: &Replay, saved_dir: &Path, report: &mut dyn FnMut(&Event)) -> ! {
    let mut watcher = Watcher {
        replay,
        saved_dir,
        log: EventLog::new(report),
        started: Instant::now(),
        stall: StallDetector::default(),
        history: History::default(),
        stored_history: None,
        next_pass: Instant::now(),
        is_in_stall: false,
        reset_at: None,
    };
    watcher.start();
    loop {
        watcher.poll();
        sleep(POLL_INTERVAL);
    }
}

impl Watcher<'_> {
    fn start(&mut self) {
        let client_head = self.replay.node.client_head().ok();
        self.stall.record(client_head, Duration::ZERO);
        self.read_and_save(client_head);
        let cluster = survey_cluster(&self.replay.cluster, None);
        self.log.add(&Event::Started(find_unseen_voter(&cluster)));
        self.log.end_stall();
    }

    fn poll(&mut self) {
        let client_head = self.replay.node.client_head().ok();
        let motion = self.stall.record(client_head, self.started.elapsed());
        if let Motion::Dropped(earlier) = motion {
            self.note_drop(&earlier);
        }
        if let Some(head) = client_head
            && motion != Motion::None
        {
            self.note_motion(&head);
        }

        if let Some(stalled_for) = self.stall.stalled_for(self.started.elapsed())
            && Instant::now() >= self.next_pass
        {
            self.is_in_stall = true;
            self.next_pass = Instant::now() + (stalled_for / 20).min(MAX_PASS_INTERVAL);
            self.pass(client_head);
        }
        self.store_history();
    }

    /// Stands down, unless op-node still reports the `earlier` head. The client has then crashed and
    /// restarted between two polls.
    fn note_drop(&mut self, earlier: &BlockInfo) {
        let op_node_head = self
            .replay
            .node
            .op_node_state()
            .ok()
            .and_then(|op_node| op_node.head);
        if op_node_head.is_none_or(|head| head.number < earlier.number) {
            self.stand_down(
                StandDownReason::DroppedBlocks,
                earlier.timestamp,
                Obstacle::BlocksDropped,
            );
        }
    }

    fn note_motion(&mut self, head: &BlockInfo) {
        self.history.forget_before(head);
        if self.stall.block_time.is_none() {
            let op_node = self.replay.node.op_node_state().ok();
            self.stall.block_time = op_node.and_then(|op_node| op_node.block_time);
        }
        if std::mem::take(&mut self.is_in_stall) {
            self.reset_at = None;
            self.log.end_stall();
            if let Err(error) = self.open_saved_blocks(Some(*head)) {
                self.log.add_error(Task::Save, &error);
            }
        }
    }

    /// Does the work of a stall once.
    fn pass(&mut self, client_head: Option<BlockInfo>) {
        let chain = self.read_and_save(client_head);
        let examination = match &chain {
            Some(chain) => self.replay.examine(chain).map(Some),
            None => Ok(None),
        };
        let examination = examination.unwrap_or_else(|error| {
            self.log.add_error(Task::Read, &error);
            None
        });

        // An operator may take over before any block is missing, as in a rollback.
        let raft_time = chain.as_ref().map(|chain| block_time(chain.head.timestamp));
        let until = raft_time.max(client_head.map(|head| head.timestamp));
        let obstacle = match (chain, examination) {
            (Some(chain), Some(Examination::Behind(situation, trace))) => {
                self.note_intervention(&situation.cluster, until);
                self.replay_if_certain(&chain, &situation, trace).err()
            }
            (_, examination) => {
                self.note_intervention(&survey_cluster(&self.replay.cluster, None), until);
                match examination {
                    Some(Examination::Blocked(obstacle)) => Some(obstacle),
                    _ => None,
                }
            }
        };
        match (obstacle, until) {
            // The client may lose the orphaned blocks later, and must not get them back then.
            (Some(reorg @ Obstacle::ClientAhead { .. }), Some(until)) => {
                self.stand_down(StandDownReason::DroppedBlocks, until, reorg);
            }
            (Some(obstacle), _) => self.log.add(&Event::Waiting(obstacle)),
            (None, _) => {}
        }
    }

    fn note_intervention(&mut self, cluster: &Survey, until: Option<i64>) {
        if let (Some(sign), Some(until)) = (find_intervention(cluster), until) {
            self.stand_down(StandDownReason::Operator, until, sign);
        }
    }

    fn stand_down(&mut self, reason: StandDownReason, until: i64, sign: Obstacle) {
        if self.history.stand_down(reason, until) {
            self.log.add(&Event::StoodDown(sign));
        }
    }

    /// Reads the log, and saves its latest blocks. Returns `None` if it has none or cannot be read.
    fn read_and_save(&mut self, client_head: Option<BlockInfo>) -> Option<RaftChain> {
        let started = Instant::now();
        let chain = self.replay.read_chain();
        self.next_pass = self
            .next_pass
            .max(Instant::now() + started.elapsed() * READ_TIME_FACTOR);
        let chain = chain
            .inspect_err(|error| self.log.add_error(Task::Read, error))
            .ok()??;

        if let Err(error) = self.save(&chain.latest_branch(), client_head) {
            self.log.add_error(Task::Save, &error);
        }
        let raft_time = block_time(chain.head.timestamp);
        self.load_history(raft_time, client_head);
        // The log shows a rollback only until it is compacted.
        if chain.superseding_block.is_some() {
            self.stand_down(
                StandDownReason::DroppedBlocks,
                raft_time,
                Obstacle::BlocksDropped,
            );
        }
        Some(chain)
    }

    fn save(&mut self, chain: &RaftChain, client_head: Option<BlockInfo>) -> Result<(), Error> {
        let mut saved = self.open_saved_blocks(client_head)?;
        let lowest = client_head.map_or(0, |head| head.number.saturating_sub(UNFLUSHED_BLOCKS));
        let mut reader = BlockReader::new(chain, chain.trace(lowest, COPY_LIMIT)?);
        let mut written: Option<BlockRange> = None;
        while let Some(block) = reader.next_block()? {
            let number = block.head.number;
            match saved.add(block.head, &block.bytes)? {
                Addition::Written => {
                    let first = written.map_or(number, |blocks| blocks.first);
                    written = Some(BlockRange {
                        first,
                        last: number,
                    });
                }
                Addition::AlreadySaved => {}
                Addition::NoRoom => {
                    let cause =
                        io::Error::other("it is full of blocks that the execution client may lack");
                    return Err(IoError::context("saving to", self.saved_dir)(cause).into());
                }
            }
        }
        if let Some(blocks) = written {
            self.log.add(&Event::Saved(blocks));
        }
        Ok(())
    }

    /// Lists the saved blocks, and makes room for more if the client says which it has.
    fn open_saved_blocks(&self, client_head: Option<BlockInfo>) -> Result<SavedBlocks, IoError> {
        let mut saved = SavedBlocks::read(self.saved_dir)?;
        if let Some(head) = client_head {
            saved.trim(head.number, head.timestamp.unsigned_abs())?;
        }
        Ok(saved)
    }

    /// Resets op-node or posts the blocks, if nothing is in doubt.
    fn replay_if_certain(
        &mut self,
        chain: &RaftChain,
        situation: &Situation,
        trace: Trace,
    ) -> Result<(), Obstacle> {
        let plan = decide(situation)?;
        let Some(blocks) = plan.blocks else {
            return Ok(());
        };
        check_unattended(&plan, &self.history, situation)?;
        if plan.needs_reset {
            return self.reset_once(situation);
        }

        let history_before = self.history.clone();
        self.history.begin_attempt(situation);
        if !self.store_history() {
            self.history = history_before;
            return Ok(());
        }
        self.log.add(&Event::Replaying(blocks));
        let posting = Posting {
            replay: self.replay,
            chain,
            blocks,
            accepts_doubt: false,
            progress: &(),
        };
        let outcome = match posting.run(trace, situation.client_head) {
            Ok(outcome) => outcome,
            Err(error) => {
                self.log.add_error(Task::Read, &error);
                return Ok(());
            }
        };

        self.stall.record_replayed(outcome.client_head);
        if let Some(blocks) = outcome.imported {
            let left_to_conductor = plan
                .left_to_conductor
                .filter(|_| outcome.obstacle.is_none());
            self.log.add(&Event::Replayed {
                blocks,
                left_to_conductor,
            });
        }
        match outcome.obstacle {
            Some(obstacle @ (Obstacle::NotImported { .. } | Obstacle::CorruptBlock { .. })) => {
                let has_op_node_head =
                    situation.op_node_head().is_some() || outcome.imported.is_some();
                self.history
                    .mark_stuck(outcome.client_head.hash, has_op_node_head);
                self.log.add(&Event::NotImported(obstacle));
                Ok(())
            }
            Some(obstacle @ Obstacle::ClientDown(_)) => {
                self.stall.record(None, self.started.elapsed());
                Err(obstacle)
            }
            Some(obstacle) => Err(obstacle),
            None => Ok(()),
        }
    }

    fn reset_once(&mut self, situation: &Situation) -> Result<(), Obstacle> {
        match self.reset_at {
            Some(reset_at) if reset_at.elapsed() > self.replay.timeout => {
                Err(situation.failed_reset())
            }
            Some(_) => Ok(()),
            None => {
                self.reset_at = Some(Instant::now());
                self.log.add(&Event::Reset);
                self.replay.node.reset_op_node()
            }
        }
    }

    /// Reads the history of earlier runs, unless that has been done. `raft_time` is the time of
    /// Raft's head.
    fn load_history(&mut self, raft_time: i64, client_head: Option<BlockInfo>) {
        if self.stored_history.is_some() {
            return;
        }
        let stored = match History::read(self.saved_dir) {
            Ok(stored) => stored,
            Err(error) => return self.log.add_error(Task::Remember, &error),
        };
        // A file that is not valid may have said that an operator had taken over.
        if stored.is_none() {
            self.stand_down(
                StandDownReason::Operator,
                raft_time,
                Obstacle::OperatorTookOver,
            );
        }
        let stored = stored.unwrap_or_default();
        self.history.merge(&stored);
        self.stored_history = Some(stored);
        if let Some(head) = client_head {
            self.history.forget_before(&head);
        }
    }

    /// Writes the history if it has changed. Returns whether the file is up to date.
    fn store_history(&mut self) -> bool {
        let Some(stored) = &mut self.stored_history else {
            return false;
        };
        if *stored != self.history {
            if let Err(error) = self.history.write(self.saved_dir) {
                self.log.add_error(Task::Remember, &error);
                return false;
            }
            stored.clone_from(&self.history);
        }
        true
    }
}

/// Fails unless `plan` may be carried out without an operator.
pub(super) fn check_unattended(
    plan: &Plan,
    history: &History,
    situation: &Situation,
) -> Result<(), Obstacle> {
    match (&plan.assurance, history.stand_down_obstacle()) {
        (Assurance::Doubt(doubt), _) => Err(doubt.clone()),
        (Assurance::IdleCluster, Some(obstacle)) => Err(obstacle),
        (Assurance::IdleCluster | Assurance::CatchUp, _) => history.check_attempt(situation),
    }
}
