//! The states through which a world passes while the program runs.

use std::mem::take;
use std::sync::{Arc, Mutex};

use super::scenario::Timeline;
use crate::common::simulated_cluster::{SimulatedCluster, TICK_MS, World};

/// The world at the start of a run, and after each of its ticks.
#[derive(Default)]
pub(super) struct History {
    pub(super) moments: Vec<World>,
    /// The indexes of the moments that follow an event of the timeline.
    pub(super) events: Vec<usize>,
}

impl History {
    /// Calls `action`, and meanwhile lets the events of `timeline` happen and records the world.
    pub(super) fn record<T>(
        cluster: &SimulatedCluster,
        mut timeline: Timeline,
        action: impl FnOnce() -> T,
    ) -> (History, T) {
        let shared = Arc::new(Mutex::new(History {
            moments: vec![cluster.state().world.clone()],
            events: Vec::new(),
        }));
        let recorder = Arc::clone(&shared);
        cluster.state().after_tick = Some(Box::new(move |world| {
            let History { moments, events } = &mut *recorder.lock().unwrap();
            if timeline.apply_due_events(world) {
                events.push(moments.len());
            }
            moments.push(world.clone());
        }));
        let result = action();
        cluster.state().after_tick = None;
        let history = take(&mut *shared.lock().unwrap());
        (history, result)
    }

    pub(super) fn first(&self) -> &World {
        &self.moments[0]
    }

    pub(super) fn last(&self) -> &World {
        self.moments.last().unwrap()
    }

    pub(super) fn duration_ms(&self) -> u64 {
        self.last().now_ms - self.first().now_ms
    }

    /// Returns the moments of the last `duration_ms`, or all moments of a shorter run.
    pub(super) fn ending(&self, duration_ms: u64) -> &[World] {
        let count = usize::try_from(duration_ms / TICK_MS).unwrap() + 1;
        &self.moments[self.moments.len().saturating_sub(count)..]
    }

    /// Returns the states that a result can describe if it is at most `age_ms` old: the last one,
    /// the one before each event in that time, and the earliest one.
    pub(super) fn recent_states(&self, age_ms: u64) -> Vec<&World> {
        let earliest = self.moments.len() - self.ending(age_ms).len();
        let mut indexes = vec![self.moments.len() - 1];
        let events = self.events.iter().rev().filter(|&&index| index > earliest);
        indexes.extend(events.map(|index| index - 1));
        indexes.push(earliest);
        indexes.dedup();
        indexes
            .into_iter()
            .map(|index| &self.moments[index])
            .collect()
    }

    /// Returns how often another server, or none, became the leader of the first cluster.
    pub(super) fn leader_change_count(&self) -> usize {
        let pairs = self.moments.windows(2);
        pairs
            .filter(|pair| pair[0].clusters[0].leader != pair[1].clusters[0].leader)
            .count()
    }
}

/// Returns whether the head of `server` is the same in all `moments`.
pub(super) fn is_head_still(moments: &[World], server: usize) -> bool {
    let head = moments[0].servers[server].node.head;
    moments
        .iter()
        .all(|world| world.servers[server].node.head == head)
}
