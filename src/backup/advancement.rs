//! The order of the states in backups, which every command uses to find the most advanced one.
//!
//! The time of the unsafe head decides, because it also orders the chains before and after the reset
//! of a devnet, and the state before and after `generate` has reset the term. The block number
//! decides within one second, and the log decides between equal heads.
//!
//! Two kinds of state have no such time. A manifest of release 0.10.0 or earlier is compared by its
//! block number, and a log that ends in an unknown format by its last entry. Both can be wrong across
//! a reset. These exceptions also keep the order from being transitive, so it cannot sort.

use super::manifest::NodeInfo;
use crate::raft::LogId;

/// How far the state of a server has advanced.
///
/// A state that is ahead need not continue the other one, because it may be on an abandoned branch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Advancement {
    pub(super) head_number: Option<u64>,
    head_timestamp: Option<u64>,
    /// Whether the log ends in an unknown format, so that `head_number` is only a lower bound.
    pub(super) has_unknown_head: bool,
    pub(super) last: LogId,
}

impl Advancement {
    /// Describes a server whose head is known. Its time is `None` if a manifest does not record it.
    pub(super) fn new(info: &NodeInfo, head_timestamp: Option<u64>) -> Advancement {
        Advancement {
            head_number: info.unsafe_head.as_ref().map(|head| head.number),
            head_timestamp,
            has_unknown_head: false,
            last: info.last_log_id(),
        }
    }

    /// Describes a server whose log ends in entries of an unknown format.
    pub(super) fn with_unknown_head(info: &NodeInfo) -> Advancement {
        Advancement {
            has_unknown_head: true,
            ..Advancement::new(info, None)
        }
    }

    /// Describes a server whose files have been read.
    #[cfg(feature = "gate")]
    pub(crate) fn from_node(node: &crate::state::Node) -> Advancement {
        let info = NodeInfo::from(node);
        if node.has_unknown_head() {
            return Advancement::with_unknown_head(&info);
        }
        Advancement::new(&info, node.head.map(|stored| stored.head.timestamp))
    }

    /// Returns whether this state has a later head than `other`, or an equal head and a later entry.
    pub(super) fn is_ahead_of(self, other: Advancement) -> bool {
        self.has_later_head_than(other)
            || (!other.has_later_head_than(self) && self.last > other.last)
    }

    /// Returns whether this state has a later unsafe head than `other`. If either head is unknown,
    /// any later entry may be such a block.
    pub(super) fn has_later_head_than(self, other: Advancement) -> bool {
        if self.has_unknown_head || other.has_unknown_head {
            return self.last > other.last;
        }
        match (self.head_timestamp, other.head_timestamp) {
            (Some(own_time), Some(other_time)) if own_time != other_time => own_time > other_time,
            _ => self.head_number > other.head_number,
        }
    }

    /// Returns a key that sorts the states of one chain, where a later block has a higher number.
    pub(super) fn height(self) -> impl Ord + Copy {
        (self.head_number, self.last)
    }
}

/// Returns the most advanced of `items`, and the first one among equals.
pub(crate) fn most_advanced<T>(
    items: impl IntoIterator<Item = T>,
    advancement: impl Fn(&T) -> Advancement,
) -> Option<T> {
    let mut best: Option<(T, Advancement)> = None;
    for item in items {
        let own = advancement(&item);
        if best.as_ref().is_none_or(|(_, best)| own.is_ahead_of(*best)) {
            best = Some((item, own));
        }
    }
    best.map(|(item, _)| item)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Index, Term};

    fn state(number: u64, timestamp: Option<u64>, term: u64) -> Advancement {
        Advancement {
            head_number: Some(number),
            head_timestamp: timestamp,
            last: LogId::from((Index(1), Term(term))),
            ..Advancement::default()
        }
    }

    #[test]
    fn time_decides_before_the_number_and_the_number_before_the_log() {
        let unknown = Advancement {
            has_unknown_head: true,
            last: LogId::from((Index(1), Term(9))),
            ..Advancement::default()
        };
        for (ahead, behind) in [
            (state(5, Some(2000), 1), state(900, Some(1000), 9)),
            (state(6, Some(1000), 1), state(5, Some(1000), 9)),
            (state(5, Some(1000), 2), state(5, Some(1000), 1)),
            (state(6, None, 1), state(5, Some(1000), 9)),
            (state(6, Some(1000), 1), state(5, None, 9)),
            (unknown, state(900, Some(1000), 8)),
            (state(900, Some(1000), 10), unknown),
        ] {
            assert!(ahead.is_ahead_of(behind), "{ahead:?} {behind:?}");
            assert!(!behind.is_ahead_of(ahead), "{ahead:?} {behind:?}");
            assert!(!ahead.is_ahead_of(ahead), "{ahead:?}");
        }
    }
}
