//! The payloads of a log, one after the other: the highest, and what is wrong with them.

use serde::Serialize;

use super::hash_workers::Hashing;
use super::{Head, Version, version_of};
use crate::report::{Finding, FindingId, Findings};

/// The highest unsafe head that a node has stored. Whether it was committed is not on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct StoredHead {
    /// Identity of the block.
    #[serde(flatten)]
    pub head: Head,
    /// Index of the entry; of the last entry that it covers for a snapshot.
    pub index: u64,
    /// Term of that entry.
    pub term: u64,
    /// Whether it comes from a snapshot's state.bin.
    pub in_snapshot: bool,
}

/// Checks the data of LogCommand entries.
#[derive(Debug, Default)]
pub struct PayloadChecker {
    /// Recomputes block hashes.
    hashes: Option<Hashing>,
    last: Option<Head>,
    highest: Option<StoredHead>,
    versions: Vec<Version>,
    findings: Findings,
}

impl PayloadChecker {
    /// A checker that recomputes hashes or only looks at the fixed parts.
    pub fn new(hashes: bool) -> PayloadChecker {
        PayloadChecker {
            hashes: hashes.then(Hashing::default),
            ..PayloadChecker::default()
        }
    }

    /// Takes the data of the command at `index`.
    #[inline(always)]
    pub fn push(&mut self, index: u64, term: u64, data: &[u8]) {
        // The words are made once for a run of entries that are no payloads.
        if version_of(data).is_ok()
            || !self
                .findings
                .extend(FindingId::CommandNotAPayload.code(), index)
        {
            self.take(index, term, data);
        }
    }

    /// The highest head, the forms that occur, and what was found.
    pub fn finish(self) -> (Option<StoredHead>, Vec<Version>, Vec<Finding>) {
        let mut findings = [
            self.findings.finish(),
            self.hashes.map(Hashing::finish).unwrap_or_default(),
        ]
        .concat();
        findings.sort_by_key(|finding| finding.place.first_index.unwrap_or(u64::MAX));
        (self.highest, self.versions, findings)
    }

    fn take(&mut self, index: u64, term: u64, data: &[u8]) {
        let head = match Head::peek(data) {
            Ok(head) => head,
            Err(reason) => {
                return self.warn(
                    FindingId::CommandNotAPayload,
                    index,
                    format!("{reason}. op-conductor ignores this entry"),
                );
            }
        };
        if let Some(last) = self.last.replace(head) {
            self.check_chain(last, head, index);
        }
        // op-conductor keeps the block with the highest number, not the last. (raft_fsm.go Apply)
        if self
            .highest
            .is_none_or(|highest| head.number > highest.head.number)
        {
            self.highest = Some(StoredHead {
                head,
                index,
                term,
                in_snapshot: false,
            });
        }
        if !self.versions.contains(&head.version) {
            self.versions.push(head.version);
        }
        self.hashes
            .iter_mut()
            .for_each(|hashes| hashes.add(index, data));
    }

    /// Whether a block follows the one that was stored before it.
    fn check_chain(&mut self, last: Head, head: Head, index: u64) {
        let (before, number) = (last.number, head.number);
        if number < before {
            let message = format!(
                "the block number decreases from {before} to {number}, and op-conductor keeps the higher block \
                     as its unsafe head"
            );
            self.warn(FindingId::BlockNumberDecreases, index, message);
        } else if number == before && head.hash != last.hash {
            let message = format!(
                "block {number} appears twice, first with hash {1} and then with hash {0}. Either the chain had a \
                 reorg, or the entry was modified",
                head.hash, last.hash
            );
            self.warn(FindingId::DuplicateBlockNumber, index, message);
        } else if before.checked_add(1) == Some(number) && head.parent_hash != last.hash {
            let message = format!(
                "block {number} has the parent hash {}, but block {before} in the log has hash {}. Either the chain \
                 had a reorg, or an entry was modified",
                head.parent_hash, last.hash
            );
            self.warn(FindingId::ParentHashMismatch, index, message);
        }
    }

    fn warn(&mut self, id: FindingId, index: u64, message: String) {
        self.findings
            .add(Finding::warning(id, message).at_index(index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::explain::documented;

    const V3: &[u8] = include_bytes!("../../tests/vectors/payload/v3.ssz");
    const V4: &[u8] = include_bytes!("../../tests/vectors/payload/v4.ssz");

    fn found(payloads: &[&[u8]]) -> (Option<u64>, Vec<&'static str>) {
        let mut checker = PayloadChecker::new(true);
        for (index, payload) in (2..).zip(payloads) {
            checker.push(index, 1, payload);
        }
        let (highest, _, findings) = checker.finish();
        (highest.map(|stored| stored.index), documented(&findings))
    }

    #[test]
    fn the_highest_number_counts_and_not_the_last() {
        assert_eq!(found(&[V3, V4]), (Some(3), vec![]));
        assert_eq!(found(&[V4, V3]), (Some(2), vec!["PAY-004"]));
    }

    #[test]
    fn what_is_no_payload_is_ignored_and_told() {
        assert_eq!(found(&[b"x", V3]), (Some(3), vec!["PAY-003"]));
    }

    #[test]
    fn a_right_block_that_op_node_finds_wrong_is_a_warning() {
        let isthmus = include_bytes!("../../tests/vectors/payload/v3-isthmus.ssz");
        assert_eq!(found(&[isthmus]), (Some(2), vec!["PAY-006"]));
    }

    #[test]
    fn what_several_threads_find_is_in_the_order_of_the_entries_and_joined() {
        let (count, mut changed) = ((12 << 20) / V3.len() as u64, V3.to_vec());
        changed[100] ^= 1;
        let wrong = [(3, 3), (count / 4, count / 2), (count, count)];
        let mut checker = PayloadChecker::new(true);
        for index in 1..=count {
            let is_wrong = wrong
                .iter()
                .any(|(first, last)| (*first..=*last).contains(&index));
            checker.push(index, 1, if is_wrong { &changed } else { V3 });
        }
        let found: Vec<_> = checker
            .finish()
            .2
            .iter()
            .map(|it| (it.id, it.place.first_index, it.place.last_index))
            .collect();
        assert_eq!(
            found,
            wrong.map(|(first, last)| ("PAY-001", Some(first), Some(last)))
        );
    }

    #[test]
    fn a_changed_payload_is_an_error() {
        let mut changed = V3.to_vec();
        changed[100] ^= 1;
        assert_eq!(found(&[&changed]), (Some(2), vec!["PAY-001"]));
    }
}
