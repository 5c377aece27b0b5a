//! The line of a report that sums up the watchers, and their details for `--verbose`.

use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::text::wrap;
use crate::cli::render::verbosity::Verbosity;
use crate::cli::render::watcher::{ASSUMPTIONS_TEXT, describe_reason, state_words};
use crate::state::watcher::watcher_record::{Activity, Reason};
use crate::status::cluster_status::ClusterStatus;
use crate::status::durability::{Durability, HaltOutlook, WatcherState, WatcherStatus};

/// Renders one line about the watchers that matter most, which `--verbose` follows with the details
/// of each watcher. The line names servers only if their watchers differ.
pub(super) fn watcher_lines(
    durability: &Durability,
    status: &ClusterStatus,
    verbosity: Verbosity,
) -> String {
    let watchers = &durability.watchers;
    let Some(first) = watchers
        .iter()
        .min_by_key(|watcher| rank(watcher, durability.halt_outlook(watcher, status)))
    else {
        return String::new();
    };
    let outlook = durability.halt_outlook(first, status);
    let summary = summarize(first, outlook);
    let servers: Vec<&String> = watchers
        .iter()
        .filter(|watcher| summarize(watcher, durability.halt_outlook(watcher, status)) == summary)
        .map(|watcher| &watcher.server)
        .collect();
    let line = if servers.len() == watchers.len() {
        format!("Watcher: {summary}")
    } else {
        format!("Watcher of {}: {summary}", join_with_and(&servers))
    };

    if verbosity != Verbosity::Verbose {
        let has_no_details = first.state == WatcherState::Protected && outlook.is_none();
        let pointer = if has_no_details { "" } else { "; see -v" };
        return wrap("", 2, &format!("{line}{pointer}"));
    }
    let mut text = wrap("", 2, &line);
    text.extend(watchers.iter().map(detail_lines));
    if watchers
        .iter()
        .any(|watcher| watcher.state == WatcherState::Protected)
    {
        text += &wrap(
            "  ",
            2,
            &format!("The protection assumes that {ASSUMPTIONS_TEXT}."),
        );
    }
    text
}

/// Returns a rank that is lower for a watcher that matters more. One replay can end a halt.
fn rank(watcher: &WatcherStatus, outlook: Option<HaltOutlook>) -> u8 {
    match (watcher.state, outlook) {
        (_, Some(HaltOutlook::Working)) => 0,
        (WatcherState::CannotSave, _) => 1,
        (WatcherState::NoRecentRecord, _) => 2,
        (WatcherState::SavesOnly, _) => 3,
        (WatcherState::NotChecked, _) => 4,
        (WatcherState::Protected, _) => 5,
    }
}

/// Describes a watcher without any path or address, so that the text fits into one line.
fn summarize(watcher: &WatcherStatus, outlook: Option<HaltOutlook>) -> String {
    let state = state_words(watcher.state);
    let reason = awaited_reason(watcher).or(watcher.reason.as_ref());
    match (outlook, reason) {
        (Some(HaltOutlook::Working), _) => "working, so check again before you act".to_owned(),
        (Some(HaltOutlook::OtherWorking | HaltOutlook::OthersUnseen), _) => {
            "nothing to replay here, but other hosts may be replaying".to_owned()
        }
        (Some(HaltOutlook::NeedsOperator), Some(reason)) => {
            format!("needs an operator; {state} ({})", reason.id())
        }
        (Some(HaltOutlook::NeedsOperator), None) => {
            "needs an operator; nothing to replay".to_owned()
        }
        (None, Some(_)) if watcher.state == WatcherState::NoRecentRecord => {
            format!("{state} (not running, or cannot write)")
        }
        (None, Some(reason)) => format!("{state} ({})", reason.id()),
        (None, None) => state.to_owned(),
    }
}

/// Returns what the watcher is waiting for, unless it cannot even save blocks.
fn awaited_reason(watcher: &WatcherStatus) -> Option<&Reason> {
    match &watcher.activity {
        Some(Activity::Waiting(reason)) if watcher.state.saves_blocks() => Some(reason),
        _ => None,
    }
}

fn detail_lines(watcher: &WatcherStatus) -> String {
    let mut line = format!("{}: {}", watcher.server, state_words(watcher.state));
    if let Some(reason) = &watcher.reason {
        line += &format!(": {}", describe_reason(reason));
    }
    if let Some(reason) = awaited_reason(watcher)
        && watcher.reason.as_ref() != Some(reason)
    {
        line += &format!(". It is waiting, because {}", describe_reason(reason));
    }
    wrap("  ", 4, &line)
}
