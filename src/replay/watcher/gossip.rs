//! Notices that the watcher has taken the place of gossip.
//!
//! A follower whose op-node receives no blocks gets them from its watcher, and so looks healthy.
//! Nodes outside the cluster have no such source, so the operator must be told.

use crate::payload::is_within_gossip_window;
use crate::rpc::responses::BlockInfo;

/// The time for which the watcher supplies current blocks before it reports that.
const MIN_SUPPLY_SECONDS: i64 = 30;

/// The replays since the client last advanced by itself, while the leader produced blocks.
#[derive(Debug, Default)]
pub(super) struct BlockSupply {
    /// The end of the first replay of current blocks, in seconds since the Unix epoch.
    since: Option<i64>,
}

impl BlockSupply {
    /// Records a replay on top of `old_head` that has ended at the time `now`. Returns whether the
    /// watcher is replacing gossip, and is not just closing the gap of an outage.
    pub(super) fn record(&mut self, old_head: &BlockInfo, now: i64) -> bool {
        if !is_within_gossip_window(old_head.timestamp, now) {
            self.since = None;
            return false;
        }
        now.saturating_sub(*self.since.get_or_insert(now)) >= MIN_SUPPLY_SECONDS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replay::tests::power_failure;

    #[test]
    fn only_a_lasting_supply_of_current_blocks_replaces_gossip() {
        let mut supply = BlockSupply::default();
        let mut head = power_failure().client_head;
        for (now, head_age, expected) in [
            (1000, 600, false),
            (1060, 60, false),
            (1070, 10, false),
            (1099, 2, false),
            (1100, 2, true),
            (1200, 100, false),
            (1202, 2, false),
        ] {
            head.timestamp = now - head_age;
            assert_eq!(supply.record(&head, now), expected, "{now}");
        }
    }
}
