//! The JSON output of `replay`, and the lines of `replay --watch`.

use jiff::Timestamp;
use serde::Serialize;

use crate::replay::manual::Report;
use crate::replay::watcher::Event;
use crate::replay::{BlockRange, Obstacle};
use crate::state::watcher::watcher_record::Reason;

/// The output of `replay`.
#[derive(Serialize)]
pub(crate) struct ReplayOutput {
    result: &'static str,
    reason: Option<&'static str>,
    message: String,
    hint: Option<String>,
    raft_head: Option<u64>,
    first_block: Option<u64>,
    last_block: Option<u64>,
    left_to_conductor: Option<u64>,
    missing: Option<BlockRange>,
    resets_op_node: bool,
    needs_confirmation: bool,
    doubt: Option<&'static str>,
}

impl ReplayOutput {
    pub(crate) fn new(report: &Report, is_dry_run: bool, message: String) -> ReplayOutput {
        let result = match (&report.obstacle, report.blocks) {
            (None, None) => "up_to_date",
            (None, Some(_)) if is_dry_run => "would_replay",
            (None, Some(_)) => "replayed",
            (Some(obstacle), _) if obstacle.is_inconclusive() => "incomplete",
            (Some(_), _) if report.has_begun => "not_imported",
            (Some(_), _) => "refused",
        };
        ReplayOutput {
            result,
            reason: report.obstacle.as_ref().map(Obstacle::id),
            message,
            hint: report.obstacle.as_ref().map(Obstacle::hint),
            raft_head: report.raft_head,
            first_block: report.blocks.map(|blocks| blocks.first),
            last_block: report.blocks.map(|blocks| blocks.last),
            left_to_conductor: report.left_to_conductor,
            missing: match report.obstacle {
                Some(Obstacle::BlocksMissing(blocks)) => Some(blocks),
                _ => None,
            },
            resets_op_node: report.resets_op_node,
            needs_confirmation: report.needs_confirmation,
            doubt: report.doubt.as_ref().map(Obstacle::id),
        }
    }
}

/// One line of `replay --watch`.
#[derive(Serialize)]
pub(crate) struct EventJson<'a> {
    time: Timestamp,
    event: &'static str,
    reason: Option<&'a str>,
    first_block: Option<u64>,
    last_block: Option<u64>,
    message: &'a str,
}

impl EventJson<'_> {
    pub(crate) fn new<'a>(event: &'a Event, time: Timestamp, message: &'a str) -> EventJson<'a> {
        let (name, reason, blocks) = match event {
            Event::Started(reason) => ("started", reason.as_ref().map(Reason::id), None),
            Event::Checked(result) => ("checked", result.reason().map(Reason::id), None),
            Event::Saved(blocks) => ("saved", None, Some(blocks)),
            Event::Waiting(obstacle) => ("waiting", Some(obstacle.id()), None),
            Event::StoodDown(obstacle) => ("stood_down", Some(obstacle.id()), None),
            Event::Reset => ("reset", None, None),
            Event::Replaying(blocks) => ("replaying", None, Some(blocks)),
            Event::Replayed { blocks, .. } | Event::ReplayedClientHead(blocks) => {
                ("replayed", None, Some(blocks))
            }
            Event::NotImported(obstacle) => ("not_imported", Some(obstacle.id()), None),
            Event::Error { .. } | Event::InvalidMembersFile(_) => ("error", None, None),
        };
        EventJson {
            time,
            event: name,
            reason,
            first_block: blocks.map(|blocks| blocks.first),
            last_block: blocks.map(|blocks| blocks.last),
            message,
        }
    }
}
