//! Whether committed blocks are kept: the state of the watchers, the blocks that were recently
//! replaced, leftover bootstrap flags and long unsafe intervals. None of these changes the state of
//! a cluster, which describes its availability.
//!
//! Replaced blocks count as not checked if Raft has deleted the entries that could show a
//! replacement. That is the case if a compacted log has fewer than 1,024 blocks, and all are less
//! than 15 minutes old, as after a long rotation of leadership or on a new server.

use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;

use super::cluster_status::{BlockProduction, ClusterStatus};
use crate::host::FileError;
use crate::state::entries::log_tail::{ReplacedBlocks, ReplacementSearch};
use crate::state::watcher::watcher_record::{Activity, Protection, Reason, WatcherRecord};

/// The time for which replaced blocks are reported.
const MAX_REPLACEMENT_AGE: Duration = Duration::from_secs(15 * 60);

/// The conditions of a protected server that no check can see.
pub(crate) const ASSUMPTIONS: &[&str] = &[
    "all_servers_return",
    "no_paused_start",
    "consensus_layer_sync",
    "client_storage",
    "l1_unchanged",
    "log_has_unwritten_blocks",
    "blocks_fit_op_node",
];

const RECORD_UNREADABLE_ID: &str = "record_unreadable";
const NO_RECORD_HINT: &str = "start the watcher, or read its log to see whether it can write to \
    that directory. A watcher of release 0.7.0 writes no record, so restart it after an upgrade";
const NAME_DIRECTORY_HINT: &str = "name the watcher's directory with `status --saved-blocks DIR`";

#[derive(Debug, Default)]
pub(crate) struct Durability {
    pub watchers: Vec<WatcherStatus>,
    /// The local logs that could be searched for replaced blocks.
    pub logs: Vec<SearchedLog>,
    /// The ids of the local servers whose logs could not be searched.
    pub unsearched_servers: Vec<String>,
    /// Those of the `unsearched_servers` whose logs are readable, but lack recent entries.
    pub compacted_servers: Vec<String>,
    /// The ids of the local servers that would bootstrap a new cluster after the loss of a disk.
    pub bootstrap_servers: Vec<String>,
    /// The ids of the local servers whose unsafe interval is longer than recommended.
    pub long_interval_servers: Vec<String>,
}

/// Returns whether a leader with this `--healthcheck.unsafe-interval` can still be sequencing when
/// its crashed execution client returns. The supplied delay of the client allows for 10 seconds. A
/// chain with slow blocks needs five block times, so that a late block causes no failover.
pub(crate) fn is_unsafe_interval_too_long(seconds: u64, block_time: Option<Duration>) -> bool {
    const RECOMMENDED: Duration = Duration::from_secs(10);

    let five_blocks = block_time.unwrap_or_default().saturating_mul(5);
    Duration::from_secs(seconds) > RECOMMENDED.max(five_blocks)
}

impl Durability {
    /// Records the result of a search in the log of `server`, at the time `now`.
    pub(crate) fn add_search(&mut self, server: &str, search: ReplacementSearch, now: Timestamp) {
        let server = server.to_owned();
        let replacement = match search {
            ReplacementSearch::Found(blocks) => RecentReplacement::new(blocks, now),
            ReplacementSearch::NothingFound => None,
            ReplacementSearch::Compacted => return self.compacted_servers.push(server),
        };
        self.logs.push(SearchedLog {
            server,
            replacement,
        });
    }

    /// Returns whether the local logs either show a recent replacement of blocks or rule one out.
    pub(crate) fn is_search_conclusive(&self) -> bool {
        let is_complete = !self.logs.is_empty() && self.unsearched_servers.is_empty();
        is_complete || self.logs.iter().any(|log| log.replacement.is_some())
    }

    /// Returns what `watcher` means for a halt of its cluster. Returns `None` if the watcher was not
    /// checked, or if neither `status` nor the watcher sees a halt.
    pub(crate) fn halt_outlook(
        &self,
        watcher: &WatcherStatus,
        status: &ClusterStatus,
    ) -> Option<HaltOutlook> {
        let is_halted = match status.production {
            BlockProduction::Halted => true,
            BlockProduction::Unknown => !matches!(watcher.activity, None | Some(Activity::Idle)),
            _ => false,
        };
        if !is_halted || watcher.state == WatcherState::NotChecked {
            return None;
        }

        let checked = self
            .watchers
            .iter()
            .filter(|other| other.state != WatcherState::NotChecked);
        let is_any_unseen = checked.count() < status.servers.len();
        let is_any_replaying = self
            .watchers
            .iter()
            .any(|other| other.activity == Some(Activity::Replaying));
        Some(match watcher.activity {
            Some(Activity::Replaying) => HaltOutlook::Working,
            Some(Activity::Idle) if is_any_replaying && watcher.state.saves_blocks() => {
                HaltOutlook::OtherWorking
            }
            Some(Activity::Idle) if is_any_unseen && watcher.state == WatcherState::Protected => {
                HaltOutlook::OthersUnseen
            }
            _ => HaltOutlook::NeedsOperator,
        })
    }
}

/// The prospect that a halt ends unattended, as far as one watcher shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HaltOutlook {
    Working,
    /// This watcher is idle, and another one is replaying blocks.
    OtherWorking,
    /// This watcher is idle, and one that is not visible from here may be replaying blocks.
    OthersUnseen,
    NeedsOperator,
}

impl HaltOutlook {
    /// Returns whether an operator must act, or `None` if that is not known.
    pub(crate) fn needs_operator(self) -> Option<bool> {
        match self {
            HaltOutlook::Working | HaltOutlook::OtherWorking => Some(false),
            HaltOutlook::OthersUnseen => None,
            HaltOutlook::NeedsOperator => Some(true),
        }
    }
}

#[derive(Debug)]
pub(crate) struct SearchedLog {
    pub server: String,
    pub replacement: Option<RecentReplacement>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct RecentReplacement {
    pub blocks: ReplacedBlocks,
    pub age_seconds: u64,
}

impl RecentReplacement {
    /// Returns the Unix time of the oldest replacement that has not expired at the time `now`.
    pub(crate) fn earliest_time(now: Timestamp) -> i64 {
        now.as_second()
            .saturating_sub_unsigned(MAX_REPLACEMENT_AGE.as_secs())
    }

    /// Returns the replacement of `blocks`, if it has not expired at the time `now`.
    pub(crate) fn new(blocks: ReplacedBlocks, now: Timestamp) -> Option<RecentReplacement> {
        // The leader's clock may be ahead of this one.
        let age_seconds = now.as_second().abs_diff(blocks.replaced_at);
        (age_seconds <= MAX_REPLACEMENT_AGE.as_secs()).then_some(RecentReplacement {
            blocks,
            age_seconds,
        })
    }
}

/// The result of reading the directory of one watcher.
#[derive(Debug)]
pub(crate) struct WatcherObservation {
    pub server: String,
    pub dir: PathBuf,
    pub record: Result<WatcherRecord, NoRecord>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NoRecord {
    Missing,
    Invalid,
    /// The record is from the watcher of the server with this id.
    OtherServer(String),
    Unreadable(FileError),
    /// The watcher may have its directory in another container, or on another host.
    NotVisible,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WatcherState {
    Protected,
    SavesOnly,
    CannotSave,
    NoRecentRecord,
    NotChecked,
}

impl WatcherState {
    pub(crate) const ALL: [WatcherState; 5] = [
        WatcherState::Protected,
        WatcherState::SavesOnly,
        WatcherState::CannotSave,
        WatcherState::NoRecentRecord,
        WatcherState::NotChecked,
    ];

    pub(crate) fn id(self) -> &'static str {
        match self {
            WatcherState::Protected => "protected",
            WatcherState::SavesOnly => "saves_only",
            WatcherState::CannotSave => "cannot_save",
            WatcherState::NoRecentRecord => "no_recent_record",
            WatcherState::NotChecked => "not_checked",
        }
    }

    pub(crate) fn saves_blocks(self) -> bool {
        matches!(self, WatcherState::Protected | WatcherState::SavesOnly)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WatcherStatus {
    pub server: String,
    pub state: WatcherState,
    /// This is `None` only for a protected server.
    pub reason: Option<Reason>,
    /// The age of the record, which is negative if the record is dated in the future.
    pub age_seconds: Option<i64>,
    /// This is `None` without a recent record.
    pub activity: Option<Activity<Reason>>,
}

impl WatcherStatus {
    /// Classifies a watcher at the time `now`. `paused_voter` is a voter of its cluster that is known
    /// to start paused, which the watcher cannot see while that voter is resumed.
    pub(crate) fn new(
        observation: WatcherObservation,
        paused_voter: Option<&str>,
        now: Timestamp,
    ) -> WatcherStatus {
        let record = match observation.record {
            Ok(record) => record,
            Err(ref cause) => return WatcherStatus::without_record(&observation, cause),
        };
        let age_seconds = now.as_second() - record.checked_at.as_second();
        let is_recent = record.is_recent(now);
        let (state, reason) = match (record.protection, paused_voter) {
            _ if !is_recent => {
                let dir = observation.dir.display();
                let message = format!("the record in {dir} is from {:.0}", record.checked_at);
                let reason = Reason::new("record_outdated", message, NO_RECORD_HINT);
                (WatcherState::NoRecentRecord, Some(reason))
            }
            (Protection::CannotSave(reason), _) => (WatcherState::CannotSave, Some(reason)),
            (Protection::SavesOnly(reason), _) => (WatcherState::SavesOnly, Some(reason)),
            (Protection::Protected, Some(voter)) => {
                let reason = Reason::new(
                    "starts_paused",
                    format!("op-conductor on {voter} starts with --paused"),
                    "remove that flag, or run `replay` yourself after a power failure",
                );
                (WatcherState::SavesOnly, Some(reason))
            }
            (Protection::Protected, None) => (WatcherState::Protected, None),
        };
        WatcherStatus {
            server: observation.server,
            state,
            reason,
            age_seconds: Some(age_seconds),
            activity: is_recent.then_some(record.activity),
        }
    }

    /// Records that the server's volume has failed or hangs. The watcher's record may be from before
    /// that, or be on the same volume.
    pub(crate) fn record_volume_failure(&mut self) {
        let reason_id = self.reason.as_ref().map(Reason::id);
        if self.state.saves_blocks() || reason_id == Some(RECORD_UNREADABLE_ID) {
            self.state = WatcherState::CannotSave;
            self.reason = Some(Reason::volume_failed(
                "the volume of the Raft log has failed or does not respond",
            ));
        }
    }

    fn without_record(observation: &WatcherObservation, cause: &NoRecord) -> WatcherStatus {
        let dir = observation.dir.display();
        let reason = match cause {
            NoRecord::Missing => {
                Reason::new("record_missing", format!("{dir} has none"), NO_RECORD_HINT)
            }
            NoRecord::Invalid => Reason::new(
                "record_invalid",
                format!("the record in {dir} is not valid"),
                "restart the watcher with this release",
            ),
            NoRecord::OtherServer(owner) => Reason::new(
                "record_of_other_server",
                format!("the record in {dir} is from the watcher of {owner}"),
                "run a watcher on <raft.storage.dir>/<server id> of this server, and give each \
                 watcher its own directory in --saved-blocks",
            ),
            NoRecord::Unreadable(FileError::PermissionDenied) => Reason::new(
                "permission_denied",
                format!("this user cannot read {dir}"),
                "run this command as the watcher's user or as root",
            ),
            NoRecord::Unreadable(_) => Reason::new(
                RECORD_UNREADABLE_ID,
                format!("the record in {dir} cannot be read"),
                "check that directory and its volume",
            ),
            NoRecord::NotVisible => Reason::new(
                "directory_not_visible",
                "its directory is not visible from here",
                NAME_DIRECTORY_HINT,
            ),
        };
        let state = match cause {
            NoRecord::NotVisible | NoRecord::Unreadable(FileError::PermissionDenied) => {
                WatcherState::NotChecked
            }
            _ => WatcherState::NoRecentRecord,
        };
        WatcherStatus {
            server: observation.server.clone(),
            state,
            reason: Some(reason),
            age_seconds: None,
            activity: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn record_counts_only_while_it_is_recent() {
        for (now, state, activity) in [
            (1090, WatcherState::Protected, Some(Activity::Replaying)),
            (1091, WatcherState::NoRecentRecord, None),
            (909, WatcherState::NoRecentRecord, None),
        ] {
            let observation = WatcherObservation {
                server: "a".to_owned(),
                dir: PathBuf::new(),
                record: Ok(WatcherRecord {
                    server: "a".to_owned(),
                    checked_at: time(1000),
                    protection: Protection::Protected,
                    activity: Activity::Replaying,
                    replaces_gossip: false,
                }),
            };
            let status = WatcherStatus::new(observation, None, time(now));
            assert_eq!(status.state, state);
            assert_eq!(status.activity, activity);
        }
    }

    #[test]
    fn replacement_expires() {
        let blocks = ReplacedBlocks {
            first: 5,
            last: 9,
            replaced_at: 1000,
        };
        assert!(RecentReplacement::new(blocks, time(1900)).is_some());
        assert!(RecentReplacement::new(blocks, time(1901)).is_none());
    }
}
