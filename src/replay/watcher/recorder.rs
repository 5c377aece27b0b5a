//! Repeats the self-check, and keeps the watcher's record up to date.
//!
//! This runs on a thread of its own, so that a slow server never delays the saving of blocks, and
//! a long replay does not let the record age.

use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::event::{Event, Reporter, Update};
use super::self_check::{SelfCheck, WRONG_HASH_ID, unwritable};
use crate::replay::Obstacle;
use crate::state::watcher::watcher_record::{Activity, CHECK_INTERVAL, Protection, WatcherRecord};

/// The first pause after a failed check, which then doubles. At a boot, most faults end soon.
const MIN_RETRY_INTERVAL: Duration = Duration::from_secs(4);

pub(super) struct Recorder<'a> {
    pub check: SelfCheck<'a>,
    pub server: String,
    pub saved_dir: &'a Path,
    pub report: Reporter<'a>,
    /// The result that the watcher's log has last shown.
    pub logged: Protection,
    pub activity: Activity<Obstacle>,
    pub replaces_gossip: bool,
    /// The time until which the log omits the hints about starting programs, unless it has passed.
    pub startup_end: Option<Instant>,
}

impl Recorder<'_> {
    /// Runs until the sender of `updates` is dropped, so that no record outlives the watcher's work.
    pub(super) fn run(mut self, updates: &Receiver<Update>) {
        for update in updates.try_iter() {
            self.apply(update);
        }
        let mut retry_interval = MIN_RETRY_INTERVAL;
        loop {
            let protection = self.check.run();
            let checked_at = Timestamp::now();
            self.record(&protection, checked_at);

            let mut next_check = Instant::now();
            if self.logged == Protection::Protected {
                next_check += CHECK_INTERVAL;
                retry_interval = MIN_RETRY_INTERVAL;
            } else {
                next_check += retry_interval;
                retry_interval = (retry_interval * 2).min(CHECK_INTERVAL);
            }
            while let Some(time_left) = next_check.checked_duration_since(Instant::now()) {
                match updates.recv_timeout(time_left) {
                    Ok(update) => self.apply(update),
                    Err(RecvTimeoutError::Timeout) => break,
                    Err(RecvTimeoutError::Disconnected) => return,
                }
                self.record(&protection, checked_at);
                // Whatever has changed the watcher's work has probably outdated the result.
                next_check = next_check.min(Instant::now() + MIN_RETRY_INTERVAL);
            }
            self.check.repeat_survey();
        }
    }

    fn apply(&mut self, update: Update) {
        match update {
            Update::Activity(activity) => self.activity = activity,
            Update::ReadFailed => self.check.has_read_failed = true,
            Update::ReplacesGossip(replaces_gossip) => self.replaces_gossip = replaces_gossip,
        }
    }

    /// Writes the record, and logs the result if it has changed.
    fn record(&mut self, protection: &Protection, checked_at: Timestamp) {
        let mut record = WatcherRecord {
            server: self.server.clone(),
            checked_at,
            protection: protection.clone(),
            activity: match &self.activity {
                Activity::Idle => Activity::Idle,
                Activity::Replaying => Activity::Replaying,
                Activity::Waiting(obstacle) => Activity::Waiting(self.check.describe(obstacle)),
            },
            replaces_gossip: self.replaces_gossip,
        };
        // A real stall outranks the rehearsal of one.
        if let Activity::Waiting(reason) = &record.activity
            && protection
                .reason()
                .is_none_or(|reason| reason.id() == WRONG_HASH_ID)
        {
            record.protection = Protection::SavesOnly(reason.clone());
        }
        let protection = match record.write(self.saved_dir) {
            Ok(()) => record.protection,
            Err(error) => Protection::CannotSave(unwritable(&error)),
        };
        // A fault that has outlasted the startup is logged again, this time with its hint.
        let has_startup_ended = self
            .startup_end
            .take_if(|end| *end <= Instant::now())
            .is_some();
        let needs_hint = has_startup_ended && matches!(protection, Protection::SavesOnly(_));
        if protection != self.logged || needs_hint {
            (self.report)(&Event::Checked(protection.clone()));
            self.logged = protection;
        }
    }
}
