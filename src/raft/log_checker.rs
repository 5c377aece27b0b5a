//! Checks a log for entries that would break Raft at startup, and summarizes the log.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::codec::{decode_configuration, decode_log, decode_peers, take_log};
use super::configuration::{Configuration, Server, Suffrage};
use super::log::{EntryForm, Index, Log, LogType, Term};
use super::log_id::LogId;
use crate::report::{Finding, FindingId, Findings, Severity};

/// The highest index or term that is far enough from 2^64 for a cluster to keep running.
pub(crate) const MAX_INDEX_OR_TERM: u64 = u64::MAX - (1 << 32);

/// Checks the key-value pairs of the bucket `logs`, one at a time.
#[derive(Debug, Default)]
pub struct LogChecker {
    summary: LogSummary,
    /// The number of commands. Almost all entries are canonical commands, so for speed they are
    /// added to the summary's maps only at the end.
    command_count: u64,
    findings: Findings,
}

impl LogChecker {
    /// Checks the next pair, and returns its entry if it can be decoded. Pairs must be pushed in
    /// key order.
    pub fn push<'a>(&mut self, key: &[u8], value: &'a [u8]) -> Option<Log<'a>> {
        let mut decoded = None;
        self.push_with(key, value, |log| decoded = Some(log.clone()));
        decoded
    }

    /// Works like [`LogChecker::push`], but lends the decoded entry to `on_entry`, which is faster
    /// than returning it.
    #[inline(always)]
    pub(crate) fn push_with<'a>(
        &mut self,
        key: &[u8],
        value: &'a [u8],
        mut on_entry: impl FnMut(&Log<'a>),
    ) {
        self.summary.value_bytes += value.len() as u64;
        let index = match Index::from_key(key) {
            Ok(index) => index,
            Err(error) => {
                let message = format!(
                    "a log key is not a valid index ({error}), so raft-boltdb panics or reads a \
                     wrong index"
                );
                self.findings
                    .add(Finding::error(FindingId::KeyNotAnIndex, message));
                return;
            }
        };
        let mut rest = value;
        match &take_log(&mut rest) {
            Some(log) if rest.is_empty() => {
                self.check_entry(index, log);
                on_entry(log);
            }
            _ => self.push_noncanonical(index, value, &mut on_entry),
        }
    }

    /// Checks an entry whose encoding differs from the one that raft-boltdb writes.
    #[cold]
    fn push_noncanonical<'a>(
        &mut self,
        index: Index,
        value: &'a [u8],
        on_entry: &mut dyn FnMut(&Log<'a>),
    ) {
        let form = match &decode_log(value) {
            Ok(log) => {
                self.check_entry(index, log);
                let message = "the entry's encoding differs from raft-boltdb's, but Raft 1.6 and \
                               later can read it";
                self.add_finding(index, FindingId::EntryNotCanonical, Severity::Note, message);
                on_entry(log);
                EntryForm::from_noncanonical(value)
            }
            Err(error) => {
                self.add_finding(
                    index,
                    FindingId::EntryUndecodable,
                    Severity::Error,
                    format!("{error}. Raft panics on this entry at startup"),
                );
                // The entry's term is unknown, so assume that of the previous entry.
                let term = self.summary.last.map(|(_, term)| term).unwrap_or_default();
                self.record_entry(index, term);
                EntryForm::from_undecodable(index, value)
            }
        };
        *self.summary.forms.entry(form).or_default() += 1;
    }

    /// Checks a decoded entry that is stored under `index`, and adds it to the summary.
    #[inline(always)]
    fn check_entry(&mut self, index: Index, log: &Log<'_>) {
        self.check_position(index, log.index, log.term);
        match log.kind {
            LogType::Command => self.command_count += 1,
            kind => self.check_non_command(
                index,
                log.term,
                kind,
                log.data.as_deref().unwrap_or_default(),
            ),
        }
        self.record_entry(index, log.term);
        if !log.appended_at.is_zero() {
            self.summary.dated += 1;
            if let Some(time) = log.appended_at.timestamp() {
                let (first, last) = self.summary.times.unwrap_or((time, time));
                self.summary.times = Some((first.min(time), last.max(time)));
            }
        }
    }

    /// Returns the summary of the log and all findings.
    pub fn finish(mut self) -> (LogSummary, Vec<Finding>) {
        let summary = &mut self.summary;
        if self.command_count > 0 {
            summary
                .by_type
                .insert(LogType::Command.to_byte(), self.command_count);
        }
        let canonical_count = summary.count - summary.forms.values().sum::<u64>();
        if canonical_count > 0 {
            summary.forms.insert(EntryForm::Usual, canonical_count);
        }
        (self.summary, self.findings.finish())
    }

    #[cold]
    fn add_finding(
        &mut self,
        index: Index,
        id: FindingId,
        severity: Severity,
        message: impl Into<String>,
    ) {
        self.findings
            .add(Finding::with_severity(id, severity, message).at_index(index.0));
    }

    /// Checks an entry's index and term. The stored index must equal the key and must not be 0,
    /// neither number may be close to overflowing, indexes must be consecutive, and terms must not
    /// decrease.
    #[inline(always)]
    fn check_position(&mut self, index: Index, stored_index: Index, term: Term) {
        if stored_index != index {
            let message = format!(
                "the entry contains index {stored_index}, which differs from its key, so Raft \
                 will look for entries that do not exist"
            );
            self.add_finding(
                index,
                FindingId::EntryIndexMismatch,
                Severity::Error,
                message,
            );
        }
        if index == Index(0) {
            let message = "the log has an entry at index 0, so Raft treats the log as empty";
            self.add_finding(index, FindingId::EntryAtIndexZero, Severity::Error, message);
        }
        if index.0 > MAX_INDEX_OR_TERM || term.0 > MAX_INDEX_OR_TERM {
            let message = format!(
                "index {index} or term {term} is close to 2^64, so it will overflow and wrap \
                 around to 0"
            );
            self.add_finding(
                index,
                FindingId::CounterNearOverflow,
                Severity::Error,
                message,
            );
        }
        let Some((last, previous_term)) = self.summary.last else {
            return;
        };
        if last.0.checked_add(1) != Some(index.0) {
            // In a corrupt page, the keys need not increase.
            let gap = match index.0.saturating_sub(last.0) {
                0 | 1 => format!("the log has a gap after index {last}"),
                2 => format!("the log has a gap (entry {} is missing)", last.0 + 1),
                _ => format!(
                    "the log has a gap (entries {} to {} are missing)",
                    last.0 + 1,
                    index.0 - 1
                ),
            };
            let message = format!("{gap}, so Raft panics with \"log not found\"");
            self.add_finding(index, FindingId::LogGap, Severity::Error, message);
        }
        if term < previous_term {
            let message = format!(
                "the term decreases from {previous_term} to {term}, which is impossible in a \
                 valid Raft log"
            );
            self.add_finding(index, FindingId::TermDecreases, Severity::Error, message);
        }
    }

    /// Counts and checks an entry that is not a command. Its type must be known, and a
    /// configuration or list of peers must be decodable.
    #[cold]
    fn check_non_command(&mut self, index: Index, term: Term, kind: LogType, data: &[u8]) {
        *self.summary.by_type.entry(kind.to_byte()).or_default() += 1;
        match kind {
            LogType::Unknown(byte) => {
                let message = format!(
                    "the entry has the unknown type {byte}, so Raft panics when it applies the \
                     entry"
                );
                self.add_finding(index, FindingId::EntryTypeUnknown, Severity::Error, message);
            }
            LogType::Configuration => match decode_configuration(data) {
                Ok(configuration) => self.add_configuration(index, term, configuration),
                Err(error) => {
                    self.add_finding(
                        index,
                        FindingId::ConfigurationUndecodable,
                        Severity::Error,
                        format!("{error}. Raft panics on this entry at startup"),
                    );
                }
            },
            LogType::AddPeerDeprecated | LogType::RemovePeerDeprecated => {
                match decode_peers(data) {
                    Ok(peers) => self.add_configuration(index, term, legacy_configuration(peers)),
                    Err(error) => {
                        self.add_finding(
                            index,
                            FindingId::ConfigurationUndecodable,
                            Severity::Error,
                            format!("{error}. Raft does not start with this entry"),
                        );
                    }
                }
            }
            LogType::Command | LogType::Noop | LogType::Barrier => {}
        }
    }

    /// Validates `configuration` and records it as the latest one.
    fn add_configuration(&mut self, index: Index, term: Term, configuration: Configuration) {
        if let Err(error) = configuration.check() {
            self.add_finding(
                index,
                FindingId::ConfigurationInvalid,
                Severity::Error,
                format!("the cluster configuration is invalid: {error}"),
            );
        }
        let located = ConfigurationAt {
            index,
            term,
            configuration: Arc::new(configuration),
        };
        self.summary
            .first_configuration
            .get_or_insert_with(|| located.clone());
        self.summary.latest_configuration = Some(located);
    }

    /// Counts an entry and extends the summary's index range to include it.
    #[inline]
    fn record_entry(&mut self, index: Index, term: Term) {
        self.summary.first.get_or_insert((index, term));
        self.summary.last = Some((index, term));
        self.summary.count += 1;
    }
}

/// Converts a legacy list of peers to a configuration of voters whose ids are their addresses.
/// (hashicorp/raft configuration.go decodePeers)
fn legacy_configuration(peers: Vec<String>) -> Configuration {
    peers
        .into_iter()
        .map(|address| Server {
            suffrage: Suffrage::Voter,
            id: address.clone(),
            address,
        })
        .collect()
}

/// A configuration, with the position of the log entry that introduced it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigurationAt {
    /// Index of the entry.
    pub index: Index,
    /// Term of the entry. It is 0 if it was read from a file of a release that did not store it.
    #[serde(default)]
    pub term: Term,
    /// The members. Servers that have the same configuration can share it.
    #[serde(flatten)]
    pub configuration: Arc<Configuration>,
}

impl ConfigurationAt {
    /// Returns the id of the entry that holds the configuration.
    pub(crate) fn log_id(&self) -> LogId {
        LogId::from((self.index, self.term))
    }
}

/// Dereferences to the configuration, for callers that do not need its position.
impl Deref for ConfigurationAt {
    type Target = Configuration;

    fn deref(&self) -> &Configuration {
        &self.configuration
    }
}

/// Statistics about a log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogSummary {
    /// Index and term of the first entry.
    pub first: Option<(Index, Term)>,
    /// Index and term of the last entry.
    pub last: Option<(Index, Term)>,
    /// Number of entries.
    pub count: u64,
    /// Total length of all encoded entries in bytes.
    pub value_bytes: u64,
    /// Number of entries of each type, by [`LogType::to_byte`](super::LogType::to_byte).
    pub by_type: BTreeMap<u8, u64>,
    /// Number of entries with a non-zero time, which are those that a leader appended.
    pub dated: u64,
    /// The earliest and the latest of those times.
    pub times: Option<(Timestamp, Timestamp)>,
    /// Number of entries in each encoding.
    pub forms: BTreeMap<EntryForm, u64>,
    /// The first configuration.
    pub first_configuration: Option<ConfigurationAt>,
    /// The last configuration, which is the one that Raft uses.
    pub latest_configuration: Option<ConfigurationAt>,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::codec::{encode_configuration, encode_log};
    use super::*;
    use crate::report::explain::documented;

    fn encoded_entry(index: u64, term: u64, kind: LogType, data: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let log = Log::new(Index(index), Term(term), kind, Some(data.into()));
        encode_log(&log, &mut bytes);
        bytes
    }

    /// Encodes a configuration of voters with the given ids.
    fn configuration(ids: &[&str]) -> Vec<u8> {
        let configuration: Configuration = ids
            .iter()
            .map(|&id| Server {
                suffrage: Suffrage::Voter,
                id: id.to_owned(),
                address: format!("{id}:1"),
            })
            .collect();
        let mut bytes = Vec::new();
        encode_configuration(&configuration, &mut bytes);
        bytes
    }

    fn noop(index: u64, term: u64) -> Vec<u8> {
        encoded_entry(index, term, LogType::Noop, b"")
    }

    /// Returns the finding ids for a log in which the given pair follows a valid first entry.
    fn finding_ids_for_second_pair(key: &[u8], value: &[u8]) -> Vec<&'static str> {
        let mut checker = LogChecker::default();
        checker.push(&1_u64.to_be_bytes(), &noop(1, 1));
        checker.push(key, value);
        documented(&checker.finish().1)
    }

    /// Returns the finding ids for a log that has `values` under the keys 1, 2, and so on.
    fn finding_ids(values: &[Vec<u8>]) -> Vec<&'static str> {
        let mut checker = LogChecker::default();
        for (key, value) in (1_u64..).zip(values) {
            checker.push(&key.to_be_bytes(), value);
        }
        documented(&checker.finish().1)
    }

    #[test]
    fn index_or_term_near_overflow_is_reported() {
        for (index, term, expected) in [
            (MAX_INDEX_OR_TERM, MAX_INDEX_OR_TERM, false),
            (MAX_INDEX_OR_TERM + 1, MAX_INDEX_OR_TERM, true),
            (MAX_INDEX_OR_TERM, MAX_INDEX_OR_TERM + 1, true),
        ] {
            let mut checker = LogChecker::default();
            checker.push(
                &index.to_be_bytes(),
                &encoded_entry(index, term, LogType::Noop, b""),
            );
            let found = checker
                .finish()
                .1
                .iter()
                .any(|finding| finding.id == "RAFT-018");
            assert_eq!(found, expected, "{term}/{index}");
        }
    }

    /// Every configuration must be validated, even if it resembles the previous one.
    #[test]
    fn invalid_configuration_after_valid_one_is_reported() {
        let [valid, only_duplicates, added_duplicate] =
            [&["a", "b"][..], &["x", "x"], &["a", "b", "b"]]
                .map(|ids| encoded_entry(0, 1, LogType::Configuration, &configuration(ids)));
        for later in [only_duplicates, added_duplicate] {
            assert!(finding_ids(&[valid.clone(), later]).contains(&"RAFT-009"));
        }
    }

    #[test]
    fn entries_are_counted_by_encoding() {
        let mut checker = LogChecker::default();
        let values = [
            encoded_entry(1, 1, LogType::Noop, b""),
            b"x".to_vec(),
            encoded_entry(3, 1, LogType::Noop, b""),
            b"y".to_vec(),
        ];
        for (key, value) in (1_u64..).zip(&values) {
            checker.push(&key.to_be_bytes(), value);
        }
        let summary = checker.finish().0;
        assert_eq!(
            (
                summary.count,
                summary.forms.into_values().collect::<Vec<_>>()
            ),
            (4, vec![2, 2])
        );
    }

    #[test]
    fn valid_log_has_no_findings_and_correct_summary() {
        let mut checker = LogChecker::default();
        let values = [
            encoded_entry(1, 1, LogType::Configuration, &configuration(&["a", "b"])),
            encoded_entry(2, 1, LogType::Command, b"payload"),
            encoded_entry(3, 4, LogType::Configuration, &configuration(&["a"])),
        ];
        for (key, value) in (1_u64..).zip(&values) {
            assert!(checker.push(&key.to_be_bytes(), value).is_some());
        }
        let (summary, findings) = checker.finish();
        assert_eq!(findings, []);
        assert_eq!((summary.count, summary.dated), (3, 0));
        assert_eq!(
            summary.value_bytes,
            values.iter().map(|value| value.len() as u64).sum::<u64>()
        );
        assert_eq!(summary.last, Some((Index(3), Term(4))));
        assert_eq!(summary.first_configuration.unwrap().index, Index(1));
        assert_eq!(
            summary
                .latest_configuration
                .unwrap()
                .configuration
                .servers
                .len(),
            1
        );
        assert_eq!(summary.by_type, BTreeMap::from([(0, 1), (5, 2)]));
    }

    #[test]
    fn legacy_peer_list_is_treated_as_configuration() {
        let mut checker = LogChecker::default();
        let peers = b"\x92\xa3x:1\xa3y:1";
        checker.push(
            &1_u64.to_be_bytes(),
            &encoded_entry(1, 1, LogType::Configuration, &configuration(&["a"])),
        );
        checker.push(
            &2_u64.to_be_bytes(),
            &encoded_entry(2, 1, LogType::RemovePeerDeprecated, peers),
        );
        let (summary, findings) = checker.finish();
        assert_eq!(findings, []);
        let latest = summary.latest_configuration.unwrap();
        let members: Vec<_> = latest
            .configuration
            .voters()
            .map(|server| (&*server.id, &*server.address))
            .collect();
        assert_eq!(
            (latest.index, members),
            (Index(2), vec![("x:1", "x:1"), ("y:1", "y:1")])
        );
    }

    #[test]
    fn each_log_defect_has_its_own_finding() {
        assert_eq!(finding_ids(&[b"junk".to_vec()]), ["RAFT-002"]);
        assert_eq!(finding_ids(&[noop(7, 1)]), ["RAFT-003"]);
        assert_eq!(finding_ids(&[noop(1, 2), noop(2, 1)]), ["RAFT-006"]);
        assert_eq!(
            finding_ids(&[encoded_entry(1, 1, LogType::Unknown(9), b"")]),
            ["RAFT-007"]
        );
        assert_eq!(
            finding_ids(&[encoded_entry(1, 1, LogType::Configuration, b"junk")]),
            ["RAFT-008"]
        );
        assert_eq!(
            finding_ids(&[encoded_entry(1, 1, LogType::AddPeerDeprecated, b"junk")]),
            ["RAFT-008"]
        );
        assert_eq!(
            finding_ids(&[encoded_entry(
                1,
                1,
                LogType::Configuration,
                &configuration(&["a", "a"])
            )]),
            ["RAFT-009"]
        );
        assert_eq!(finding_ids(&[[noop(1, 1), vec![0]].concat()]), ["RAFT-010"]);

        assert_eq!(
            finding_ids_for_second_pair(b"short", &noop(2, 1)),
            ["RAFT-001"]
        );
        assert_eq!(
            finding_ids_for_second_pair(&3_u64.to_be_bytes(), &noop(3, 1)),
            ["RAFT-005"]
        );
        let mut zero = LogChecker::default();
        zero.push(&0_u64.to_be_bytes(), &noop(0, 1));
        assert_eq!(documented(&zero.finish().1)[0], "RAFT-004");
    }
}
