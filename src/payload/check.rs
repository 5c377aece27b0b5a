//! Checks the payloads of a log, and finds the highest block among them.

use serde::Serialize;

use super::hash_workers::HashWorkers;
use super::{Head, UndecodableTail, Version, detect_layout, has_block_len};
use crate::report::{Finding, FindingId, Findings};

/// The highest block that a server has stored. The files do not record whether it was committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct StoredHead {
    /// The block.
    #[serde(flatten)]
    pub head: Head,
    /// The index of the block's log entry. For a snapshot, this is the last index that the
    /// snapshot covers.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// Whether the block comes from a snapshot rather than from the log.
    pub in_snapshot: bool,
}

/// Checks the payloads of a log's command entries, in log order.
#[derive(Debug, Default)]
pub struct PayloadChecker {
    /// `None` if block hashes are not checked.
    hash_workers: Option<HashWorkers>,
    previous: Option<Head>,
    highest: Option<StoredHead>,
    /// The payload versions that occur, in the order of their first occurrence.
    versions: Vec<Version>,
    findings: Findings,
    /// The warnings about commands that have the length of a block, but no readable fixed part.
    without_head: Findings,
    tail: UndecodableTail,
}

impl PayloadChecker {
    /// Creates a checker. Unless `check_hashes` is set, it reads only the fixed part of each
    /// payload, and so detects neither corrupt content nor a newer format.
    pub fn new(check_hashes: bool) -> PayloadChecker {
        PayloadChecker {
            hash_workers: check_hashes.then(HashWorkers::default),
            ..PayloadChecker::default()
        }
    }

    /// Checks the data of the command entry at `index`.
    #[inline(always)]
    pub fn push(&mut self, index: u64, term: u64, data: &[u8]) {
        self.tail.push(index, data);
        // For a long run of entries that are not payloads, extend one finding rather than
        // formatting a message for each.
        if detect_layout(data).is_err() {
            let code = FindingId::CommandNotAPayload.code();
            let is_recorded = self.findings_for(data).try_extend_range(code, index);
            if is_recorded {
                return;
            }
        }
        self.check_payload(index, term, data);
    }

    /// Returns the highest block so far, and forgets it. The next block is not compared with the
    /// previous one, because a gap in the log separates them.
    pub(crate) fn end_segment(&mut self) -> Option<StoredHead> {
        self.previous = None;
        self.highest.take()
    }

    /// Returns the commands after the last decodable block so far.
    pub(crate) fn undecodable_tail(&self) -> &UndecodableTail {
        &self.tail
    }

    /// Returns the highest block, the payload versions that occur, and the findings in log order.
    pub fn finish(self) -> (Option<StoredHead>, Vec<Version>, Vec<Finding>) {
        let mut findings = self.findings.finish();
        let mut block_findings = self.without_head.finish();
        if let Some(workers) = self.hash_workers {
            block_findings.extend(workers.finish());
            self.tail.mark_corrupt(&mut block_findings);
        }
        findings.extend(block_findings);
        findings.sort_by_key(|finding| finding.place.first_index.unwrap_or(u64::MAX));
        (self.highest, self.versions, findings)
    }

    /// Compares a payload with the previous one, records it, and queues it for the hash check.
    fn check_payload(&mut self, index: u64, term: u64, data: &[u8]) {
        let head = match Head::peek(data) {
            Ok(head) => head,
            Err(reason) => {
                let message = format!("{reason}. op-conductor ignores this entry");
                let warning = Finding::warning(FindingId::CommandNotAPayload, message);
                self.findings_for(data).add(warning.at_index(index));
                return;
            }
        };
        if let Some(previous) = self.previous.replace(head) {
            self.check_chain(previous, head, index);
        }

        // op-conductor keeps the block with the highest number, not the last one. (raft_fsm.go
        // Apply)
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
        if let Some(workers) = &mut self.hash_workers {
            workers.add(index, head, data);
        }
    }

    /// Warns if `head` has a lower number than the previous block, replaces it, or does not name it
    /// as its parent. A gap in the numbers is normal.
    fn check_chain(&mut self, previous: Head, head: Head, index: u64) {
        let previous_number = previous.number;
        let number = head.number;
        if number < previous_number {
            let message = format!(
                "the block number decreases from {previous_number} to {number}, and op-conductor \
                 keeps the higher block as its unsafe head"
            );
            self.warn(FindingId::BlockNumberDecreases, index, message);
        } else if number == previous_number && head.hash != previous.hash {
            let message = format!(
                "block {number} appears twice, first with hash {} and then with hash {}. Either \
                 the chain had a reorg, or the entry was modified",
                previous.hash, head.hash
            );
            self.warn(FindingId::DuplicateBlockNumber, index, message);
        } else if previous_number.checked_add(1) == Some(number)
            && head.parent_hash != previous.hash
        {
            let message = format!(
                "block {number} has the parent hash {}, but block {previous_number} in the log \
                 has hash {}. Either the chain had a reorg, or an entry was modified",
                head.parent_hash, previous.hash
            );
            self.warn(FindingId::ParentHashMismatch, index, message);
        }
    }

    /// Returns the list for the warning about a `command` that is not a payload.
    fn findings_for(&mut self, command: &[u8]) -> &mut Findings {
        if has_block_len(command) {
            &mut self.without_head
        } else {
            &mut self.findings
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
    use crate::payload::head::{EXTRA_DATA_OFFSET, TRANSACTIONS_OFFSET, WITHDRAWALS_OFFSET};
    use crate::report::explain::documented;

    const V3: &[u8] = include_bytes!("../../tests/vectors/payload/v3.ssz");
    const V4: &[u8] = include_bytes!("../../tests/vectors/payload/v4.ssz");

    /// Checks payloads from index 2 on, and returns the index of the highest block and the finding
    /// ids.
    fn check_payloads(payloads: &[&[u8]]) -> (Option<u64>, Vec<&'static str>) {
        let mut checker = PayloadChecker::new(true);
        for (index, payload) in (2..).zip(payloads) {
            checker.push(index, 1, payload);
        }
        let (highest, _, findings) = checker.finish();
        (highest.map(|stored| stored.index), documented(&findings))
    }

    #[test]
    fn highest_block_is_chosen_by_number_not_by_position() {
        assert_eq!(check_payloads(&[V3, V4]), (Some(3), vec![]));
        assert_eq!(check_payloads(&[V4, V3]), (Some(2), vec!["PAY-004"]));
    }

    #[test]
    fn entry_without_a_payload_is_skipped_with_a_warning() {
        assert_eq!(check_payloads(&[b"x", V3]), (Some(3), vec!["PAY-003"]));
    }

    #[test]
    fn block_with_a_damaged_offset_is_corrupt() {
        for offset in [EXTRA_DATA_OFFSET, TRANSACTIONS_OFFSET, WITHDRAWALS_OFFSET] {
            let mut damaged = V3.to_vec();
            damaged[offset..offset + 4].fill(0);
            assert_eq!(check_payloads(&[V3, &damaged]).1, ["PAY-001"], "{offset}");
            assert_eq!(check_payloads(&[&damaged, V3]).1, ["PAY-001"], "{offset}");
        }
    }

    #[test]
    fn another_program_or_a_new_encoding_is_not_corruption() {
        let unknown: &[u8] = &[0xff; 1000];
        assert_eq!(check_payloads(&[unknown]).1, ["PAY-003"]);

        let mut log = [vec![V3], vec![unknown; 15]].concat();
        assert_eq!(check_payloads(&log).1, ["PAY-001"]);
        log.push(unknown);
        assert_eq!(check_payloads(&log).1, ["PAY-003"]);
        log.push(V4);
        assert_eq!(check_payloads(&log).1, ["PAY-001"]);
    }

    #[test]
    fn isthmus_block_stored_as_v3_is_a_warning() {
        let isthmus = include_bytes!("../../tests/vectors/payload/v3-isthmus.ssz");
        assert_eq!(check_payloads(&[isthmus]), (Some(2), vec!["PAY-006"]));
    }

    #[test]
    fn findings_of_several_workers_are_ordered_and_merged() {
        assert_corrupt_ranges_are_found(3 << 19);
    }

    #[test]
    #[ignore = "extended: hashes 12 MiB without optimization"]
    fn findings_of_many_batches_are_ordered_and_merged() {
        assert_corrupt_ranges_are_found(12 << 20);
    }

    /// Checks a log of `log_len` bytes with three corrupt ranges. A worker takes 512 KiB at a time.
    fn assert_corrupt_ranges_are_found(log_len: u64) {
        let count = log_len / V3.len() as u64;
        let mut changed = V3.to_vec();
        changed[100] ^= 1;
        let corrupt_ranges = [(3, 3), (count / 4, count / 2), (count, count)];
        let mut checker = PayloadChecker::new(true);
        for index in 1..=count {
            let is_corrupt = corrupt_ranges
                .iter()
                .any(|(first, last)| (*first..=*last).contains(&index));
            checker.push(index, 1, if is_corrupt { &changed } else { V3 });
        }
        let found: Vec<_> = checker
            .finish()
            .2
            .iter()
            .map(|finding| {
                (
                    finding.id,
                    finding.place.first_index,
                    finding.place.last_index,
                )
            })
            .collect();
        assert_eq!(
            found,
            corrupt_ranges.map(|(first, last)| ("PAY-001", Some(first), Some(last)))
        );
    }

    #[test]
    fn a_changed_payload_is_an_error() {
        let mut changed = V3.to_vec();
        changed[100] ^= 1;
        assert_eq!(check_payloads(&[&changed]), (Some(2), vec!["PAY-001"]));
    }
}
