//! Derives from a timeline when each server was sequencing.

use jiff::{SignedDuration, Timestamp};

use crate::gate::timeline::{TimelineEvent, TimelineEventKind};

/// The time that a restarted follower has to stop its sequencer, as in the checks on an idle host.
const MAX_STOP_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// A period in which a server was sequencing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SequencingPeriod {
    pub start: Timestamp,
    pub end: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SequencerState {
    Inactive,
    Sequencing {
        since: Timestamp,
    },
    /// The sequencer is active, but its op-conductor is down.
    Orphaned,
    /// op-conductor has restarted beside an active sequencer, and has not been the leader since.
    AwaitingStop {
        since: Timestamp,
    },
}

impl SequencerState {
    fn after(self, event: &TimelineEvent) -> SequencerState {
        use SequencerState::{AwaitingStop, Inactive, Orphaned, Sequencing};
        let since = event.time;
        match (self, &event.kind) {
            (_, TimelineEventKind::SequencingStopped) => Inactive,
            (Sequencing { .. } | AwaitingStop { .. }, TimelineEventKind::Stopped) => Orphaned,
            (Orphaned, TimelineEventKind::Started { .. }) => AwaitingStop { since },
            (_, TimelineEventKind::Sequencing)
            | (Orphaned | AwaitingStop { .. }, TimelineEventKind::Leader) => Sequencing { since },
            _ => self,
        }
    }

    /// Returns the period that this state contributes if it lasts until `end`.
    fn period_until(self, end: Timestamp) -> Option<SequencingPeriod> {
        let start = match self {
            SequencerState::Sequencing { since } => since,
            SequencerState::AwaitingStop { since }
                if end.duration_since(since) > MAX_STOP_DELAY =>
            {
                since
            }
            _ => return None,
        };
        Some(SequencingPeriod { start, end })
    }
}

/// Returns the periods in which one server was sequencing, given its `events` until `end`.
///
/// op-node publishes a block only after its op-conductor has committed it, so a period ends when
/// either program stops. If op-conductor returns beside the active sequencer, another period starts
/// unless op-conductor stops that sequencer in time.
pub(crate) fn sequencing_periods(
    events: &[&TimelineEvent],
    end: Timestamp,
) -> Vec<SequencingPeriod> {
    let mut periods = Vec::new();
    let mut state = SequencerState::Inactive;
    for event in events {
        let next = state.after(event);
        if next != state {
            periods.extend(state.period_until(event.time));
        }
        state = next;
    }
    periods.extend(state.period_until(end));
    periods
}
