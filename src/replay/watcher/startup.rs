//! The first minute of a watcher, in which the other programs of its host are usually starting too.

use std::time::Duration;

/// The time after which a program that does not respond deserves the operator's attention.
pub(super) const STARTUP_PERIOD: Duration = Duration::from_secs(60);

/// The ids of the obstacles that every boot goes through.
const STARTUP_REASONS: [&str; 6] = [
    "client_down",
    "client_syncing",
    "op_node_down",
    "op_node_starting",
    "op_node_unknown",
    "voter_unreachable",
];

/// Returns whether a reason is expected to end by itself, when the watcher has run for `uptime`.
pub(crate) fn is_part_of_startup(reason_id: &str, uptime: Duration) -> bool {
    uptime < STARTUP_PERIOD && STARTUP_REASONS.contains(&reason_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replay::Obstacle;

    #[test]
    fn only_a_silent_program_is_expected_and_only_at_first() {
        for obstacle in [Obstacle::OpNodeStarting, Obstacle::MembersUnknown] {
            assert!(is_part_of_startup(obstacle.id(), Duration::ZERO));
            assert!(!is_part_of_startup(obstacle.id(), STARTUP_PERIOD));
        }
        assert!(!is_part_of_startup(
            Obstacle::ChainForked.id(),
            Duration::ZERO
        ));
    }
}
