//! Known facts of a server's directory, and whether raft can start on it. What can't be read is
//! unknown, not zero.

use std::fs::File;
use std::io::Read;

use super::Node;
use crate::bolt::is_packed;
use crate::raft::{Index, LogSummary, StableState, Term};
use crate::report::{Finding, FindingId};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::validity::Validity;

impl Node {
    /// The finding by which the content of `file`, one of the two databases, is not known, or not
    /// to its end.
    pub fn unreadable(&self, file: &str) -> Option<&Finding> {
        self.findings.iter().find(|finding| {
            finding.place.file.as_deref() == Some(file)
                && finding.is_error_that(FindingId::hides_content)
        })
    }

    /// The log, unless its database is missing or could not be read.
    pub fn known_log(&self) -> Option<&LogSummary> {
        (self.log_store.file_len.is_some() && self.unreadable(LOG_FILE).is_none())
            .then_some(&self.log)
    }

    /// Term and vote, unless their database is missing or could not be read.
    pub fn known_stable(&self) -> Option<&StableState> {
        (self.stable_store.file_len.is_some() && self.unreadable(STABLE_FILE).is_none())
            .then_some(&self.stable)
    }

    /// Returns whether both databases exist and were read to their end. Otherwise a value that is
    /// missing is unknown: a term of 0 may be any term.
    pub(crate) fn is_readable(&self) -> bool {
        let were_opened = self.log_store.page_size != 0 && self.stable_store.page_size != 0;
        were_opened && Validity::new(&self.findings).is_fully_read()
    }

    /// Index and term of the last entry, when the log is known.
    pub fn known_last(&self) -> Option<(Index, Term)> {
        self.known_log().map(|_| self.last())
    }

    /// The finding by which op-conductor ends at its start.
    pub(crate) fn start_failure(&self) -> Option<&Finding> {
        // raft reads the entries after its snapshot when it starts.
        let snapshot = self.snapshots.listed.first().map_or(0, |meta| meta.index.0);
        let ends = |finding: &&Finding| {
            let is_read = finding
                .place
                .last_index
                .is_none_or(|index| index > snapshot);
            finding.is_error_that(FindingId::prevents_start) && is_read
        };
        self.findings.iter().find(ends)
    }

    /// Whether one of its databases has the form of an archive.
    pub(crate) fn is_compressed(&self) -> bool {
        [LOG_FILE, STABLE_FILE].into_iter().any(|name| {
            let is_none = |it: &Finding| {
                it.is(FindingId::NoValidMeta) && it.place.file.as_deref() == Some(name)
            };
            let mut head = Vec::new();
            let mut read = || {
                File::open(self.path.join(name))
                    .and_then(|file| file.take(512).read_to_end(&mut head))
            };
            self.findings.iter().any(is_none) && read().is_ok() && is_packed(&head)
        })
    }
}
