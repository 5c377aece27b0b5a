//! Determines which parts of a server's state could be read, and whether Raft can start with it.
//!
//! A value that could not be read is unknown. It must not be treated as zero or empty.

use std::fs::File;
use std::io::Read;

use super::Node;
use crate::bolt::is_archive;
use crate::raft::{Index, LogSummary, StableState, Term};
use crate::report::{Finding, FindingId, Severity};
use crate::state::Validity;
use crate::state::dir::{LOG_FILE, STABLE_FILE};

/// The length of a tar header, which also covers the magic numbers of compressed files.
const ARCHIVE_HEADER_LEN: u64 = 512;

impl Node {
    /// Returns the finding that explains why the database `file` could not be read completely.
    pub fn read_failure(&self, file: &str) -> Option<&Finding> {
        self.findings_in(file)
            .find(|finding| finding.is_error_that(FindingId::hides_content))
    }

    /// Returns the log summary, unless the log store is missing or unreadable.
    pub fn known_log(&self) -> Option<&LogSummary> {
        let is_known = self.log_store.file_len.is_some() && self.read_failure(LOG_FILE).is_none();
        is_known.then_some(&self.log)
    }

    /// Returns the term and vote, unless the stable store is missing or unreadable.
    pub fn known_stable(&self) -> Option<&StableState> {
        let is_known =
            self.stable_store.file_len.is_some() && self.read_failure(STABLE_FILE).is_none();
        is_known.then_some(&self.stable)
    }

    /// Returns whether both databases exist and were read to their end. Otherwise a value that is
    /// missing is unknown: a term of 0 may be any term.
    pub(crate) fn is_readable(&self) -> bool {
        let were_opened = self.log_store.page_size != 0 && self.stable_store.page_size != 0;
        were_opened && Validity::new(&self.findings).is_fully_read()
    }

    /// Returns whether the state was read completely, and has no error.
    pub(crate) fn is_intact(&self) -> bool {
        let mut findings = self.findings.iter();
        self.is_readable() && findings.all(|finding| finding.severity < Severity::Error)
    }

    /// Returns [`Node::last`], unless the log store is missing or unreadable.
    pub fn known_last(&self) -> Option<(Index, Term)> {
        self.known_log()?;
        Some(self.last())
    }

    /// Returns the first finding that makes op-conductor exit at startup.
    pub(crate) fn start_failure(&self) -> Option<&Finding> {
        // At startup, Raft reads only the entries after its snapshot.
        let snapshot_index = self.newest_snapshot().map_or(0, |meta| meta.index.0);
        self.findings.iter().find(|finding| {
            let is_read_at_startup = finding
                .place
                .last_index
                .is_none_or(|index| index > snapshot_index);
            finding.is_error_that(FindingId::prevents_start) && is_read_at_startup
        })
    }

    /// Returns whether one of the databases is really a compressed file or an archive.
    pub(crate) fn is_compressed(&self) -> bool {
        self.is_file_compressed(LOG_FILE) || self.is_file_compressed(STABLE_FILE)
    }

    /// Returns whether the database `file` has no valid meta page and starts like an archive.
    fn is_file_compressed(&self, file: &str) -> bool {
        if !self
            .findings_in(file)
            .any(|finding| finding.is(FindingId::NoValidMeta))
        {
            return false;
        }
        let mut prefix = Vec::new();
        let read = File::open(self.path.join(file))
            .and_then(|file| file.take(ARCHIVE_HEADER_LEN).read_to_end(&mut prefix));
        read.is_ok() && is_archive(&prefix)
    }

    /// Returns the findings about `file`.
    pub(super) fn findings_in(&self, file: &str) -> impl Iterator<Item = &Finding> {
        self.findings
            .iter()
            .filter(move |finding| finding.place.file.as_deref() == Some(file))
    }
}
