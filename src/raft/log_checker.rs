//! Checks of a log for what raft would do with it at its start.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::codec::{decode_configuration, decode_log, decode_peers, take_log};
use super::configuration::{Configuration, Server, Suffrage};
use super::log::{EntryForm, Index, Log, LogType, Term};
use crate::report::{Finding, FindingId, Findings, Severity};

/// An index or a term above this one is too close to 2^64 for a cluster to continue.
pub(crate) const LAST_NUMBER: u64 = u64::MAX - (1 << 32);

/// Looks at the pairs of the bucket `logs`, one after the other.
#[derive(Debug, Default)]
pub struct LogChecker {
    summary: LogSummary,
    /// Nearly all entries are commands in the usual form: the summary's maps get their numbers at
    /// the end.
    commands: u64,
    findings: Findings,
}

impl LogChecker {
    /// Adds the next pair, in key order; returns the entry when it can be decoded.
    pub fn push<'a>(&mut self, key: &[u8], value: &'a [u8]) -> Option<Log<'a>> {
        let mut decoded = None;
        self.push_to(key, value, |log| decoded = Some(log.clone()));
        decoded
    }

    /// The same; `then` gets the entry where it was decoded, which is faster than moving it.
    #[inline(always)]
    pub(crate) fn push_to<'a>(
        &mut self,
        key: &[u8],
        value: &'a [u8],
        mut then: impl FnMut(&Log<'a>),
    ) {
        self.summary.value_bytes += value.len() as u64;
        let index = match Index::from_key(key) {
            Ok(index) => index,
            Err(error) => {
                let message = format!(
                    "a log key is not a valid index ({error}), so raft-boltdb panics or reads a wrong index"
                );
                return self
                    .findings
                    .add(Finding::error(FindingId::KeyNotAnIndex, message));
            }
        };
        let mut rest = value;
        match &take_log(&mut rest) {
            Some(log) if rest.is_empty() => {
                self.check(index, log);
                then(log);
            }
            _ => self.push_unusual(index, value, &mut then),
        }
    }

    /// An entry that doesn't have the very bytes that raft-boltdb writes.
    #[cold]
    fn push_unusual<'a>(&mut self, index: Index, value: &'a [u8], then: &mut dyn FnMut(&Log<'a>)) {
        let form = match &decode_log(value) {
            Ok(log) => {
                self.check(index, log);
                let message = "the entry's encoding differs from raft-boltdb's, but Raft 1.6 and later can read it";
                self.add(index, FindingId::EntryNotCanonical, Severity::Note, message);
                then(log);
                EntryForm::of_unusual(value)
            }
            Err(error) => {
                self.add(
                    index,
                    FindingId::EntryUndecodable,
                    Severity::Error,
                    format!("{error}. Raft panics on this entry at startup"),
                );
                self.count(
                    index,
                    self.summary.last.map(|last| last.1).unwrap_or_default(),
                );
                EntryForm::of_undecodable(index, value)
            }
        };
        *self.summary.forms.entry(form).or_default() += 1;
    }

    #[inline(always)]
    fn check(&mut self, index: Index, log: &Log<'_>) {
        self.check_position(index, log.index, log.term);
        match log.kind {
            LogType::Command => self.commands += 1,
            kind => self.check_other(
                index,
                log.term,
                kind,
                log.data.as_deref().unwrap_or_default(),
            ),
        }
        self.count(index, log.term);
        if !log.appended_at.is_zero() {
            self.summary.dated += 1;
            if let Some(time) = log.appended_at.timestamp() {
                let (first, last) = self.summary.times.unwrap_or((time, time));
                self.summary.times = Some((first.min(time), last.max(time)));
            }
        }
    }

    /// Summary of the log, and the findings about it.
    pub fn finish(mut self) -> (LogSummary, Vec<Finding>) {
        self.summary
            .by_type
            .extend((self.commands > 0).then_some((LogType::Command.to_byte(), self.commands)));
        let usual = self.summary.count - self.summary.forms.values().sum::<u64>();
        self.summary
            .forms
            .extend((usual > 0).then_some((EntryForm::Usual, usual)));
        (self.summary, self.findings.finish())
    }

    #[cold]
    fn add(&mut self, index: Index, id: FindingId, severity: Severity, message: impl Into<String>) {
        self.findings
            .add(Finding::with_severity(id, severity, message).at_index(index.0));
    }

    #[inline(always)]
    fn check_position(&mut self, index: Index, said: Index, term: Term) {
        if said != index {
            let message = format!(
                "the entry contains index {said}, which differs from its key, so Raft will look for entries that do \
                 not exist"
            );
            self.add(
                index,
                FindingId::EntryIndexMismatch,
                Severity::Error,
                message,
            );
        }
        if index == Index(0) {
            let message = "the log has an entry at index 0, so Raft treats the log as empty";
            self.add(index, FindingId::EntryAtIndexZero, Severity::Error, message);
        }
        if index.0 > LAST_NUMBER || term.0 > LAST_NUMBER {
            let message = format!(
                "index {index} or term {term} is close to 2^64, so it will overflow and wrap around to 0"
            );
            self.add(
                index,
                FindingId::CounterNearOverflow,
                Severity::Error,
                message,
            );
        }
        let Some((last, before)) = self.summary.last else {
            return;
        };
        if last.0.checked_add(1) != Some(index.0) {
            let message = format!(
                "the log has a gap after index {last}, so Raft panics with \"log not found\""
            );
            self.add(index, FindingId::LogGap, Severity::Error, message);
        }
        if term < before {
            let message = format!(
                "the term decreases from {before} to {term}, which is impossible in a valid Raft log"
            );
            self.add(index, FindingId::TermDecreases, Severity::Error, message);
        }
    }

    /// An entry that is no command.
    #[cold]
    fn check_other(&mut self, index: Index, term: Term, kind: LogType, data: &[u8]) {
        *self.summary.by_type.entry(kind.to_byte()).or_default() += 1;
        match kind {
            LogType::Unknown(byte) => {
                let message = format!(
                    "the entry has the unknown type {byte}, so Raft panics when it applies the entry"
                );
                self.add(index, FindingId::EntryTypeUnknown, Severity::Error, message);
            }
            LogType::Configuration => match decode_configuration(data) {
                Ok(configuration) => self.add_configuration(index, term, configuration),
                Err(error) => {
                    self.add(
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
                        self.add(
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

    fn add_configuration(&mut self, index: Index, term: Term, configuration: Configuration) {
        if let Err(error) = configuration.check() {
            self.add(
                index,
                FindingId::ConfigurationInvalid,
                Severity::Error,
                format!("the cluster configuration is invalid: {error}"),
            );
        }
        let taken = ConfigurationAt {
            index,
            term,
            configuration: Arc::new(configuration),
        };
        self.summary
            .first_configuration
            .get_or_insert_with(|| taken.clone());
        self.summary.latest_configuration = Some(taken);
    }

    #[inline]
    fn count(&mut self, index: Index, term: Term) {
        self.summary.first.get_or_insert((index, term));
        self.summary.last = Some((index, term));
        self.summary.count += 1;
    }
}

/// The members that a list of peers stands for: voters whose ids are their addresses.
/// (hashicorp/raft configuration.go decodePeers)
fn legacy_configuration(peers: Vec<String>) -> Configuration {
    let server = |address: String| Server {
        suffrage: Suffrage::Voter,
        id: address.clone(),
        address,
    };
    peers.into_iter().map(server).collect()
}

/// A configuration and the entry that it comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigurationAt {
    /// Index of the entry.
    pub index: Index,
    /// Term of the entry; 0 in files of versions that didn't store it.
    #[serde(default)]
    pub term: Term,
    /// The members; servers that have the same hold them together.
    #[serde(flatten)]
    pub configuration: Arc<Configuration>,
}

/// Stands for its members where only they matter.
impl Deref for ConfigurationAt {
    type Target = Configuration;

    fn deref(&self) -> &Configuration {
        &self.configuration
    }
}

/// A log in a few numbers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogSummary {
    /// Index and term of the first entry.
    pub first: Option<(Index, Term)>,
    /// Index and term of the last entry.
    pub last: Option<(Index, Term)>,
    /// Number of entries.
    pub count: u64,
    /// Bytes of all values.
    pub value_bytes: u64,
    /// Number of entries of each type, by [`LogType::to_byte`](super::LogType::to_byte).
    pub by_type: BTreeMap<u8, u64>,
    /// Entries that a leader appended: their time is not zero.
    pub dated: u64,
    /// First and last time of those.
    pub times: Option<(Timestamp, Timestamp)>,
    /// Number of entries in each encoding.
    pub forms: BTreeMap<EntryForm, u64>,
    /// The first configuration.
    pub first_configuration: Option<ConfigurationAt>,
    /// The last, which raft acts by.
    pub latest_configuration: Option<ConfigurationAt>,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::codec::{encode_configuration, encode_log};
    use super::*;
    use crate::report::explain::documented;

    fn entry(index: u64, term: u64, kind: LogType, data: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let log = Log::new(Index(index), Term(term), kind, Some(data.into()));
        encode_log(&log, &mut bytes);
        bytes
    }

    fn configuration(ids: &[&str]) -> Vec<u8> {
        let server = |id: &&str| Server {
            suffrage: Suffrage::Voter,
            id: (*id).to_owned(),
            address: format!("{id}:1"),
        };
        let mut bytes = Vec::new();
        encode_configuration(
            &Configuration::from_iter(ids.iter().map(server)),
            &mut bytes,
        );
        bytes
    }

    /// The ids of what is found when these are pushed under keys 1, 2, ...
    fn found(values: &[Vec<u8>]) -> Vec<&'static str> {
        let mut checker = LogChecker::default();
        for (key, value) in (1_u64..).zip(values) {
            checker.push(&key.to_be_bytes(), value);
        }
        documented(&checker.finish().1)
    }

    #[test]
    fn numbers_without_room_for_the_next_are_errors() {
        for (index, term, expected) in [
            (LAST_NUMBER, LAST_NUMBER, false),
            (LAST_NUMBER + 1, LAST_NUMBER, true),
            (LAST_NUMBER, LAST_NUMBER + 1, true),
        ] {
            let mut checker = LogChecker::default();
            checker.push(
                &index.to_be_bytes(),
                &entry(index, term, LogType::Noop, b""),
            );
            let found = checker
                .finish()
                .1
                .iter()
                .any(|finding| finding.id == "RAFT-018");
            assert_eq!(found, expected, "{term}/{index}");
        }
    }

    /// Configurations that are like the one before are not checked whole.
    #[test]
    fn a_rule_that_only_a_later_configuration_breaks_is_found() {
        let [sound, one_name, one_more] = [&["a", "b"][..], &["x", "x"], &["a", "b", "b"]]
            .map(|ids| entry(0, 1, LogType::Configuration, &configuration(ids)));
        for later in [one_name, one_more] {
            assert!(found(&[sound.clone(), later]).contains(&"RAFT-009"));
        }
    }

    #[test]
    fn entries_of_each_form_are_counted() {
        let mut checker = LogChecker::default();
        let values = [
            entry(1, 1, LogType::Noop, b""),
            b"x".to_vec(),
            entry(3, 1, LogType::Noop, b""),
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
    fn a_sound_log_has_no_finding_and_its_numbers() {
        let mut checker = LogChecker::default();
        let values = [
            entry(1, 1, LogType::Configuration, &configuration(&["a", "b"])),
            entry(2, 1, LogType::Command, b"payload"),
            entry(3, 4, LogType::Configuration, &configuration(&["a"])),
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
    fn a_legacy_list_of_peers_is_a_configuration() {
        let mut checker = LogChecker::default();
        let peers = b"\x92\xa3x:1\xa3y:1";
        checker.push(
            &1_u64.to_be_bytes(),
            &entry(1, 1, LogType::Configuration, &configuration(&["a"])),
        );
        checker.push(
            &2_u64.to_be_bytes(),
            &entry(2, 1, LogType::RemovePeerDeprecated, peers),
        );
        let (summary, findings) = checker.finish();
        assert_eq!(findings, []);
        let latest = summary.latest_configuration.unwrap();
        let members: Vec<_> = latest
            .configuration
            .voters()
            .map(|it| (&*it.id, &*it.address))
            .collect();
        assert_eq!(
            (latest.index, members),
            (Index(2), vec![("x:1", "x:1"), ("y:1", "y:1")])
        );
    }

    #[test]
    fn each_way_to_break_a_log_has_its_finding() {
        let noop = |index, term| entry(index, term, LogType::Noop, b"");
        assert_eq!(found(&[b"junk".to_vec()]), ["RAFT-002"]);
        assert_eq!(found(&[noop(7, 1)]), ["RAFT-003"]);
        assert_eq!(found(&[noop(1, 2), noop(2, 1)]), ["RAFT-006"]);
        assert_eq!(
            found(&[entry(1, 1, LogType::Unknown(9), b"")]),
            ["RAFT-007"]
        );
        assert_eq!(
            found(&[entry(1, 1, LogType::Configuration, b"junk")]),
            ["RAFT-008"]
        );
        assert_eq!(
            found(&[entry(1, 1, LogType::AddPeerDeprecated, b"junk")]),
            ["RAFT-008"]
        );
        assert_eq!(
            found(&[entry(
                1,
                1,
                LogType::Configuration,
                &configuration(&["a", "a"])
            )]),
            ["RAFT-009"]
        );
        assert_eq!(found(&[[noop(1, 1), vec![0]].concat()]), ["RAFT-010"]);
        let ids = |key: &[u8], value: &[u8]| {
            let mut checker = LogChecker::default();
            checker.push(&1_u64.to_be_bytes(), &noop(1, 1));
            checker.push(key, value);
            documented(&checker.finish().1)
        };
        assert_eq!(ids(b"short", &noop(2, 1)), ["RAFT-001"]);
        assert_eq!(ids(&3_u64.to_be_bytes(), &noop(3, 1)), ["RAFT-005"]);
        let mut zero = LogChecker::default();
        zero.push(&0_u64.to_be_bytes(), &noop(0, 1));
        assert_eq!(documented(&zero.finish().1)[0], "RAFT-004");
    }
}
