//! The status of a watcher as text and as JSON, for `status` and `replay --check-watcher`.

use serde::Serialize;

use crate::state::watcher::watcher_record::{Activity, Reason};
use crate::status::durability::{ASSUMPTIONS, WatcherState, WatcherStatus};

/// The [`ASSUMPTIONS`] in words.
pub(super) const ASSUMPTIONS_TEXT: &str = "every server returns with a watcher, L1 has no outage \
    or reorg, the execution client has written the blocks from before this Raft log began, and \
    no server uses --paused, execution-layer sync or op-geth's default storage";

/// Returns the state with its reason and remedy, or with its assumptions.
pub(crate) fn describe_watcher(watcher: &WatcherStatus) -> String {
    let state = state_words(watcher.state);
    match &watcher.reason {
        Some(reason) => format!("{state}: {}", describe_reason(reason)),
        None => format!("{state}, if {ASSUMPTIONS_TEXT}"),
    }
}

pub(crate) fn describe_reason(reason: &Reason) -> String {
    format!("{}; hint: {}", reason.message, reason.hint)
}

pub(super) fn state_words(state: WatcherState) -> &'static str {
    match state {
        WatcherState::Protected => "protected",
        WatcherState::SavesOnly => "saves only",
        WatcherState::CannotSave => "cannot save",
        WatcherState::NoRecentRecord => "no recent record",
        WatcherState::NotChecked => "not checked",
    }
}

/// The status of a watcher. docs/schema/replay-check-watcher.json describes the keys.
#[derive(Serialize)]
pub(crate) struct WatcherJson<'a> {
    server: &'a str,
    state: &'static str,
    reason: Option<&'a str>,
    message: Option<&'a str>,
    hint: Option<&'a str>,
    age_seconds: Option<i64>,
    activity: Option<&'static str>,
    waiting_for: Option<&'a str>,
    assumptions: &'static [&'static str],
}

impl WatcherJson<'_> {
    pub(crate) fn new(watcher: &WatcherStatus) -> WatcherJson<'_> {
        let reason = watcher.reason.as_ref();
        let (activity, waiting_for) = match &watcher.activity {
            None => (None, None),
            Some(Activity::Idle) => (Some("idle"), None),
            Some(Activity::Replaying) => (Some("replaying"), None),
            Some(Activity::Waiting(reason)) => (Some("waiting"), Some(reason.id())),
        };
        WatcherJson {
            server: &watcher.server,
            state: watcher.state.id(),
            reason: reason.map(Reason::id),
            message: reason.map(|reason| reason.message.as_str()),
            hint: reason.map(|reason| reason.hint.as_str()),
            age_seconds: watcher.age_seconds,
            activity,
            waiting_for,
            assumptions: match watcher.state {
                WatcherState::Protected => ASSUMPTIONS,
                _ => &[],
            },
        }
    }
}
