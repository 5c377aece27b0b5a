//! The things that the watcher does or refuses to do.

use std::collections::BTreeSet;

use crate::replay::{BlockRange, Obstacle};

/// One line in the log of the watcher.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    /// The watcher has made its first survey. While the obstacle lasts, it can only save blocks.
    Started(Option<Obstacle>),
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
    Obstacle(&'static str),
    Error(Task),
}

/// Passes events on, but each topic only once in a stall.
pub(super) struct EventLog<'a> {
    report: &'a mut dyn FnMut(&Event),
    topics: BTreeSet<Topic>,
}

impl EventLog<'_> {
    pub(super) fn new(report: &mut dyn FnMut(&Event)) -> EventLog<'_> {
        EventLog {
            report,
            topics: BTreeSet::new(),
        }
    }

    pub(super) fn add(&mut self, event: &Event) {
        let topic = match event {
            Event::Saved(_) => Topic::Saved,
            Event::Waiting(obstacle)
            | Event::StoodDown(obstacle)
            | Event::NotImported(obstacle) => Topic::Obstacle(obstacle.id()),
            Event::Error { task, .. } => Topic::Error(*task),
            Event::Started(_)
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

    pub(super) fn add_error(&mut self, task: Task, error: &dyn std::error::Error) {
        let causes = std::iter::successors(Some(error), |error| error.source());
        let message = Vec::from_iter(causes.map(ToString::to_string)).join(": ");
        self.add(&Event::Error { task, message });
    }

    pub(super) fn end_stall(&mut self) {
        self.topics.clear();
    }
}
