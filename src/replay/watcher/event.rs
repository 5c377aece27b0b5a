//! The things that the watcher does or refuses to do.

use std::collections::BTreeSet;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::gossip::BlockSupply;
use crate::replay::{BlockRange, Obstacle};
use crate::rpc::responses::BlockInfo;
use crate::state::watcher::watcher_record::{Activity, Protection, Reason};

/// The time after a replay in which the leader is expected to start its sequencer.
const START_DELAY: Duration = Duration::from_secs(30);

/// The function that prints the events of both threads.
pub(super) type Reporter<'a> = &'a (dyn Fn(&Event) + Sync);

/// One line in the log of the watcher.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    /// The watcher has made its first survey. While the reason lasts, it can only save blocks.
    Started(Option<Reason>),
    /// The result of the self-check has changed, or a fault has outlasted the startup.
    Checked(Protection),
    Saved(BlockRange),
    Waiting(Obstacle),
    StoodDown(Obstacle),
    Reset,
    Replaying(BlockRange),
    Replayed {
        blocks: BlockRange,
        left_to_conductor: Option<u64>,
    },
    /// op-node, which waited for its first block, has taken the head of its client.
    ReplayedClientHead(BlockRange),
    NotImported(Obstacle),
    /// The members file has become unusable, so its last valid version stays in use.
    InvalidMembersFile(String),
    /// A file could not be read or written. The watcher tries again.
    Error {
        task: Task,
        message: String,
    },
}

/// The work with files that can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Task {
    Read,
    Save,
    Remember,
}

/// What an event is about, if every pass of a stall would report it again.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    Saved,
    /// The id of an obstacle, and the server that cannot be seen.
    Obstacle(&'static str, Option<String>),
    Error(Task),
}

impl Topic {
    fn from_obstacle(obstacle: &Obstacle) -> Topic {
        let server = match obstacle {
            Obstacle::MemberUnreachable { server } | Obstacle::OpNodeUnknown { server } => {
                Some(server.clone())
            }
            _ => None,
        };
        Topic::Obstacle(obstacle.id(), server)
    }
}

/// News for the thread that keeps the watcher's record.
#[derive(Debug)]
pub(super) enum Update {
    Activity(Activity<Obstacle>),
    ReadFailed,
    ReplacesGossip(bool),
}

/// Passes events on, but each topic only once in a stall, and derives the watcher's activity from
/// them.
pub(super) struct EventLog<'a> {
    report: Reporter<'a>,
    topics: BTreeSet<Topic>,
    updates: Sender<Update>,
    activity: Activity<Obstacle>,
    /// Whether the current pass has set the activity.
    is_pass_active: bool,
    /// The end of the latest replay of this stall.
    replayed_at: Option<Instant>,
    supply: BlockSupply,
    replaces_gossip: bool,
}

impl EventLog<'_> {
    pub(super) fn new(report: Reporter<'_>, updates: Sender<Update>) -> EventLog<'_> {
        EventLog {
            report,
            topics: BTreeSet::new(),
            updates,
            activity: Activity::Idle,
            is_pass_active: false,
            replayed_at: None,
            supply: BlockSupply::default(),
            replaces_gossip: false,
        }
    }

    /// Reports `event`, unless it only repeats a topic of the current stall.
    pub(super) fn add(&mut self, event: &Event) {
        self.update_recorder(event);
        let topic = match event {
            Event::Saved(_) => Topic::Saved,
            Event::Waiting(obstacle)
            | Event::StoodDown(obstacle)
            | Event::NotImported(obstacle) => Topic::from_obstacle(obstacle),
            Event::Error { task, .. } => Topic::Error(*task),
            Event::Started(_)
            | Event::Checked(_)
            | Event::Reset
            | Event::Replaying(_)
            | Event::Replayed { .. }
            | Event::ReplayedClientHead(_)
            | Event::InvalidMembersFile(_) => {
                return (self.report)(event);
            }
        };
        let is_new = self.topics.insert(topic);
        if is_new || matches!(event, Event::StoodDown(_) | Event::NotImported(_)) {
            (self.report)(event);
        }
    }

    /// Passes the new activity or the failed read that `event` shows to the recorder.
    fn update_recorder(&mut self, event: &Event) {
        match event {
            // These attempts are repeated without a limit, so they are no sign of progress.
            Event::Replaying(_)
                if matches!(
                    self.activity,
                    Activity::Waiting(Obstacle::OpNodeStarting | Obstacle::BlockTooLarge { .. })
                ) => {}
            Event::Reset | Event::Replaying(_) => self.set_activity(Activity::Replaying),
            Event::Replayed { .. } | Event::ReplayedClientHead(_) => {
                self.replayed_at = Some(Instant::now());
                self.set_activity(Activity::Replaying);
            }
            Event::Waiting(obstacle) | Event::NotImported(obstacle) => {
                self.set_activity(Activity::Waiting(obstacle.clone()));
            }
            Event::Error {
                task: Task::Read, ..
            } => _ = self.updates.send(Update::ReadFailed),
            _ => {}
        }
    }

    pub(super) fn add_error(&mut self, task: Task, error: &dyn std::error::Error) {
        let message = error_chain(error);
        self.add(&Event::Error { task, message });
    }

    pub(super) fn set_activity(&mut self, activity: Activity<Obstacle>) {
        self.is_pass_active = activity != Activity::Idle;
        if activity != self.activity {
            _ = self.updates.send(Update::Activity(activity.clone()));
            self.activity = activity;
        }
    }

    /// Marks the watcher as idle if the pass has neither done nor awaited anything.
    pub(super) fn end_pass(&mut self) {
        let has_just_replayed = self
            .replayed_at
            .is_some_and(|time| time.elapsed() < START_DELAY);
        if !std::mem::take(&mut self.is_pass_active) && !has_just_replayed {
            self.set_activity(Activity::Idle);
        }
    }

    /// Records that blocks of a producing leader were replayed on top of `old_head`.
    pub(super) fn note_catch_up(&mut self, old_head: &BlockInfo) {
        let replaces_gossip = self.supply.record(old_head, Timestamp::now().as_second());
        self.set_replaces_gossip(replaces_gossip);
    }

    fn set_replaces_gossip(&mut self, replaces_gossip: bool) {
        if replaces_gossip != self.replaces_gossip {
            _ = self.updates.send(Update::ReplacesGossip(replaces_gossip));
            self.replaces_gossip = replaces_gossip;
        }
    }

    pub(super) fn end_stall(&mut self) {
        self.supply = BlockSupply::default();
        self.set_replaces_gossip(false);
        self.topics.clear();
        self.replayed_at = None;
        self.set_activity(Activity::Idle);
    }
}

/// Returns the message of `error`, followed by those of its causes.
pub(super) fn error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    Vec::from_iter(causes.map(ToString::to_string)).join(": ")
}

#[cfg(test)]
mod tests {
    use std::sync::{Mutex, mpsc};

    use super::*;

    #[test]
    fn each_awaited_server_is_logged_once_and_the_wait_ends_with_a_quiet_pass() {
        let printed = Mutex::new(Vec::new());
        let report: Reporter<'_> = &|event| printed.lock().unwrap().push(event.clone());
        let mut log = EventLog::new(report, mpsc::channel().0);
        let unreachable = Obstacle::MemberUnreachable { server: "c".into() };
        let events = [Obstacle::MembersUnknown, unreachable.clone()].map(Event::Waiting);
        for event in events.iter().chain(&events) {
            log.add(event);
            log.end_pass();
        }
        assert_eq!(*printed.lock().unwrap(), events);
        assert_eq!(log.activity, Activity::Waiting(unreachable));

        log.end_pass();
        assert_eq!(log.activity, Activity::Idle);
    }

    #[test]
    fn replay_counts_as_activity_until_the_stall_ends_unless_it_repeats_a_refused_post() {
        let blocks = BlockRange { first: 5, last: 8 };
        let mut log = EventLog::new(&|_| {}, mpsc::channel().0);
        log.add(&Event::Waiting(Obstacle::OpNodeStarting));
        log.add(&Event::Replaying(blocks));
        assert_eq!(log.activity, Activity::Waiting(Obstacle::OpNodeStarting));

        for event in [
            Event::Reset,
            Event::Replaying(blocks),
            Event::ReplayedClientHead(blocks),
        ] {
            log.end_stall();
            assert_eq!(log.activity, Activity::Idle);
            log.add(&event);
            assert_eq!(log.activity, Activity::Replaying, "{event:?}");
        }
    }

    #[test]
    fn failed_read_is_passed_to_the_self_check() {
        let (sender, updates) = mpsc::channel();
        EventLog::new(&|_| {}, sender).add_error(Task::Read, &std::io::Error::other("corrupt"));
        assert!(matches!(updates.try_recv(), Ok(Update::ReadFailed)));
    }

    #[test]
    fn quiet_pass_ends_a_replay_only_once_the_leader_has_had_time_to_start() {
        // A time in the future stays recent, however long the test takes.
        for (replayed_at, expected) in [
            (Instant::now() + 100 * START_DELAY, Activity::Replaying),
            (Instant::now() - START_DELAY, Activity::Idle),
        ] {
            let mut log = EventLog::new(&|_| {}, mpsc::channel().0);
            log.activity = Activity::Replaying;
            log.replayed_at = Some(replayed_at);
            log.end_pass();
            assert_eq!(log.activity, expected);
        }
    }

    #[test]
    fn message_of_an_error_includes_its_cause() {
        #[derive(Debug, thiserror::Error)]
        #[error("saving")]
        struct SaveError(#[source] std::io::Error);

        let error = SaveError(std::io::Error::other("disk full"));
        assert_eq!(error_chain(&error), "saving: disk full");
    }
}
