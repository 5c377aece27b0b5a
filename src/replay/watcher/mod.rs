//! `replay --watch`, which runs beside each op-conductor.
//!
//! While a chain is halted, the op-conductors keep transferring leadership, and each transfer pushes
//! an older entry out of the log. Saving the blocks removes that deadline and cannot harm the chain,
//! so it comes first and has no condition. Posting them can start a sequencer, so it has many.
//!
//! Outside a stall, the watcher only asks the execution client for its head, and checks itself.
//!
//! A host name is looked up again if its last lookup is more than two seconds old. A post that is
//! refused as `block_too_large` or `admin_api_missing` does not count as an attempt, and is
//! repeated every 30 seconds.
//!
//! The latest blocks are saved at startup, during a stall, and when the client has lost blocks. If
//! the leader is producing blocks and this server was at most 30 seconds behind, the watcher pauses
//! for 5 seconds after a replay, so that `member` can distinguish replayed blocks from gossip.

mod event;
mod gossip;
mod recorder;
mod saving;
mod self_check;
mod stall;
mod startup;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::mpsc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

pub(crate) use event::{Event, Task};
use event::{EventLog, Reporter};
use jiff::Timestamp;
use recorder::Recorder;
use self_check::SelfCheck;
use stall::{Motion, StallDetector};
use startup::STARTUP_PERIOD;
pub(crate) use startup::is_part_of_startup;

use super::decision::{Assurance, Plan, decide, find_intervention};
use super::history::{History, StandDownReason, block_time};
use super::posting::{Outcome, Posting};
use super::situation::{Examination, Situation, find_newer_format};
use super::{Obstacle, Replay};
use crate::payload::is_within_gossip_window;
use crate::rpc::responses::BlockInfo;
use crate::state::raft_chain::{RaftChain, Trace};
use crate::state::watcher::watcher_record::{Activity, Protection, watched_server_id};
use crate::status::observe::{Survey, survey_cluster};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two passes of a long stall, unless the log is slow to read.
const MAX_PASS_INTERVAL: Duration = Duration::from_secs(5);
/// The pause between two passes is this many times as long as it takes to read the log.
const READ_TIME_FACTOR: u32 = 5;
/// The pause after a replay that op-node did not take, so that a short fault does not use up all
/// attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a refused post, which can succeed only once an operator has changed a setting.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(30);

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
    /// Whether the log has been read since the client last moved.
    has_read_log: bool,
    /// The time at which op-node was reset in this stall.
    reset_at: Option<Instant>,
}

/// Watches the execution client for ever, and keeps its blocks in `saved_dir`.
pub(crate) fn watch(replay: &Replay, saved_dir: &Path, report: Reporter<'_>) -> ! {
    let (sender, updates) = mpsc::channel();
    let mut watcher = Watcher {
        replay,
        saved_dir,
        log: EventLog::new(report, sender),
        started: Instant::now(),
        stall: StallDetector::default(),
        history: History::default(),
        stored_history: None,
        next_pass: Instant::now(),
        has_read_log: false,
        reset_at: None,
    };
    // A survey can take seconds, so the blocks are saved first.
    let chain = watcher.save_at_start();
    let check = SelfCheck::new(replay, saved_dir);
    let recorder = Recorder {
        logged: watcher.log_start(chain, &check),
        check,
        server: watched_server_id(&replay.server_dir),
        saved_dir,
        report,
        activity: Activity::Idle,
        replaces_gossip: false,
        startup_end: Some(watcher.started + STARTUP_PERIOD),
    };
    thread::scope(move |scope| {
        // Without this thread the watcher still works, and the missing record is reported.
        _ = thread::Builder::new().spawn_scoped(scope, move || recorder.run(&updates));
        loop {
            watcher.poll();
            sleep(POLL_INTERVAL);
        }
    })
}

impl Watcher<'_> {
    fn save_at_start(&mut self) -> Option<RaftChain> {
        let client_head = self.replay.node.client_head().ok();
        self.stall.record(client_head, Duration::ZERO);
        self.read_and_save(client_head)
    }

    /// Logs the start, and returns the protection that this line states.
    fn log_start(&mut self, chain: Option<RaftChain>, check: &SelfCheck<'_>) -> Protection {
        let reason = chain
            .and_then(|chain| find_newer_format(&chain))
            .or_else(|| check.cluster_doubt())
            .map(|obstacle| check.describe(&obstacle));
        self.log.add(&Event::Started(reason.clone()));
        self.log.end_stall();
        reason.map_or(Protection::Protected, Protection::SavesOnly)
    }

    /// Queries the client's head, and makes a pass if the client is stalled and one is due.
    fn poll(&mut self) {
        if let Err(message) = self.replay.cluster.refresh() {
            self.log.add(&Event::InvalidMembersFile(message));
        }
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
        // A client that is far behind can keep moving for longer than the log keeps the blocks.
        if matches!(motion, Motion::Crashed | Motion::Dropped(_)) {
            self.read_and_save(client_head);
        }

        if let Some(stalled_for) = self.stall.stalled_for(self.started.elapsed())
            && Instant::now() >= self.next_pass
        {
            // The interval between two passes grows with the duration of the stall.
            self.next_pass = Instant::now() + (stalled_for / 20).min(MAX_PASS_INTERVAL);
            self.run_pass(client_head);
            self.log.end_pass();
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

    /// Ends the current stall, if there is one, because the client has the new head `head`.
    fn note_motion(&mut self, head: &BlockInfo) {
        self.history.forget_before(head);
        if self.stall.block_time.is_none() {
            let op_node = self.replay.node.op_node_state().ok();
            self.stall.block_time = op_node.and_then(|op_node| op_node.block_time);
        }
        if std::mem::take(&mut self.has_read_log) {
            self.reset_at = None;
            self.log.end_stall();
            if let Err(error) = saving::read_and_trim(self.saved_dir, Some(*head)) {
                self.log.add_error(Task::Save, &error);
            }
        }
    }

    /// Makes one pass of a stall: saves the blocks, examines the client, and replays if that is
    /// safe.
    fn run_pass(&mut self, client_head: Option<BlockInfo>) {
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
        match (chain, examination) {
            (Some(chain), Some(Examination::Behind(situation, trace))) => {
                self.note_intervention(&situation.cluster, until);
                if let Err(obstacle) = self.replay_if_certain(&chain, &situation, trace) {
                    self.note_failed_replay(obstacle, until);
                }
            }
            (_, examination) => {
                self.note_intervention(&survey_cluster(&self.replay.cluster.access(), None), until);
                if let Some(Examination::Blocked(obstacle)) = examination {
                    self.note_blocked_client(obstacle, until);
                }
            }
        }
    }

    /// Logs why a replay was refused or ended early, and stands down if an operator is the cause.
    fn note_failed_replay(&mut self, obstacle: Obstacle, until: Option<i64>) {
        // The cluster is surveyed again while blocks are posted, so this sign can be new.
        if let Obstacle::ConductorPaused { .. } | Obstacle::LeaderOverride { .. } = obstacle
            && let Some(until) = until
        {
            self.stand_down(StandDownReason::Operator, until, obstacle.clone());
        }
        self.log.add(&Event::Waiting(obstacle));
    }

    /// Logs why the client cannot get any blocks, or stands down if `obstacle` shows a reorg.
    fn note_blocked_client(&mut self, obstacle: Obstacle, until: Option<i64>) {
        if let Obstacle::ClientAhead { .. } = obstacle
            && let Some(until) = until
        {
            // The client may lose the orphaned blocks later, and must not get them back then.
            self.stand_down(StandDownReason::DroppedBlocks, until, obstacle);
        } else {
            self.log.add(&Event::Waiting(obstacle));
        }
    }

    /// Stands down until the block time `until`, if `cluster` shows that an operator has taken
    /// over.
    fn note_intervention(&mut self, cluster: &Survey, until: Option<i64>) {
        if let (Some(sign), Some(until)) = (find_intervention(cluster), until) {
            self.stand_down(StandDownReason::Operator, until, sign);
        }
    }

    fn stand_down(&mut self, reason: StandDownReason, until: i64, sign: Obstacle) {
        if self.history.stand_down(reason, until) {
            // An operator who has read this line may restart the host at once.
            self.store_history();
            self.log.add(&Event::StoodDown(sign));
        }
    }

    /// Reads the log, and saves its latest blocks. Returns `None` if it has none or cannot be read.
    fn read_and_save(&mut self, client_head: Option<BlockInfo>) -> Option<RaftChain> {
        self.has_read_log = true;
        let started = Instant::now();
        let chain = self.replay.read_chain();
        self.next_pass = self
            .next_pass
            .max(Instant::now() + started.elapsed() * READ_TIME_FACTOR);
        let chain = chain
            .inspect_err(|error| self.log.add_error(Task::Read, error))
            .ok()??;

        match saving::save(self.saved_dir, &chain, client_head) {
            Ok(Some(blocks)) => self.log.add(&Event::Saved(blocks)),
            Ok(None) => {}
            Err(error) => self.log.add_error(Task::Save, &error),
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

        // A block that op-node has never taken cannot have crashed the client.
        if let Some(
            Obstacle::OpNodeStarting | Obstacle::BlockTooLarge { .. } | Obstacle::AdminApiMissing,
        ) = outcome.obstacle
            && outcome.imported.is_none()
        {
            self.history = history_before;
        }
        self.note_outcome(situation, &plan, outcome)
    }

    /// Logs and remembers how a replay has ended. Fails with an obstacle that may pass.
    fn note_outcome(
        &mut self,
        situation: &Situation,
        plan: &Plan,
        outcome: Outcome,
    ) -> Result<(), Obstacle> {
        self.stall.record_replayed(outcome.client_head);
        if plan.assurance == Assurance::CatchUp && outcome.imported.is_some() {
            self.log.note_catch_up(&situation.client_head);
            // Without this pause, a watcher would supply blocks almost as promptly as gossip, and
            // `member` could not see that the leader publishes nothing.
            let now = Timestamp::now().as_second();
            if is_within_gossip_window(situation.client_head.timestamp, now) {
                self.next_pass = self.next_pass.max(Instant::now() + MAX_PASS_INTERVAL);
            }
        }
        match outcome.imported {
            Some(head) if situation.is_client_at_raft_head() => {
                self.log.add(&Event::ReplayedClientHead(head));
            }
            Some(blocks) => self.log.add(&Event::Replayed {
                blocks,
                left_to_conductor: if outcome.obstacle.is_none() {
                    plan.left_to_conductor
                } else {
                    None
                },
            }),
            None => {}
        }
        match outcome.obstacle {
            Some(
                obstacle @ (Obstacle::NotImported { .. }
                | Obstacle::CorruptBlock { .. }
                | Obstacle::OpNodeWithoutHead),
            ) => {
                self.history.mark_stuck(situation, outcome.client_head.hash);
                self.log.add(&Event::NotImported(obstacle));
                Ok(())
            }
            Some(obstacle @ Obstacle::ClientDown(_)) => {
                self.stall.record(None, self.started.elapsed());
                Err(obstacle)
            }
            Some(obstacle @ (Obstacle::BlockTooLarge { .. } | Obstacle::AdminApiMissing)) => {
                self.next_pass = Instant::now() + REFUSAL_INTERVAL;
                Err(obstacle)
            }
            Some(obstacle @ (Obstacle::OpNodeDown(_) | Obstacle::OpNodeStarting))
                if outcome.imported.is_none() =>
            {
                self.next_pass = Instant::now() + RETRY_INTERVAL;
                Err(obstacle)
            }
            Some(obstacle) => Err(obstacle),
            None => Ok(()),
        }
    }

    /// Resets op-node, at most once in a stall. Fails if an earlier reset has had no effect in
    /// time.
    fn reset_once(&mut self, situation: &Situation) -> Result<(), Obstacle> {
        match self.reset_at {
            Some(reset_at) if reset_at.elapsed() > self.replay.timeout => {
                Err(situation.failed_reset())
            }
            Some(_) => {
                self.log.set_activity(Activity::Replaying);
                Ok(())
            }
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
