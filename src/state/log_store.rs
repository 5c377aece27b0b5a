//! Reads a server's log store completely, and summarizes and checks its entries.

use std::cmp::Reverse;
use std::path::Path;

use super::Error;
use super::entries::{self, Entries};
use super::log_segments::LogSegments;
use super::store::{CheckLevel, CheckedStore, ReadEvent, Store, read_store};
use crate::bolt::Reader;
use crate::durable::{IoError, open_file};
use crate::payload::{PayloadChecker, StoredHead, Version};
use crate::raft::{Index, LOGS_BUCKET, Log, LogChecker, LogSummary, LogType};
use crate::report::{Finding, FindingId};

/// Maximum number of attempts to read a log in chunks. An attempt fails if a new leader replaces
/// entries that were already read.
const MAX_CHUNKED_ATTEMPTS: u32 = 3;

/// The result of reading a log store.
#[derive(Debug, Default)]
pub(super) struct LogStoreReport {
    pub(super) store: Store,
    pub(super) summary: LogSummary,
    segments: LogSegments,
    /// The highest block of each segment.
    segment_heads: Vec<StoredHead>,
    pub(super) payload_versions: Vec<Version>,
    pub(super) findings: Vec<Finding>,
}

impl LogStoreReport {
    /// Forgets the blocks that the snapshot at `snapshot_index` has superseded, and the findings
    /// about their order. Their corruption still counts, because a leader may read them.
    pub(super) fn discard_superseded_blocks(&mut self, snapshot_index: Index) {
        let Index(start) = self.segments.current_start(snapshot_index);
        self.segment_heads.retain(|stored| stored.index >= start);
        self.findings.retain(|finding| {
            let is_about_order = finding.is_any(&[
                FindingId::BlockNumberDecreases,
                FindingId::DuplicateBlockNumber,
                FindingId::ParentHashMismatch,
            ]);
            !is_about_order || finding.place.last_index.is_none_or(|last| last >= start)
        });
    }

    /// Returns the first block that has the highest number.
    pub(super) fn head(&self) -> Option<StoredHead> {
        let heads = self.segment_heads.iter().copied();
        heads.min_by_key(|stored| Reverse(stored.head.number))
    }
}

/// A callback that receives each entry. `None` means that reading restarts from the first entry.
pub(super) type LogVisitor<'a> = &'a mut dyn FnMut(Option<&Log<'_>>);

/// Checks the entries of a log and their payloads, in log order.
struct LogAnalyzer {
    entries: LogChecker,
    payloads: PayloadChecker,
    segments: LogSegments,
    /// The highest block of each finished segment.
    segment_heads: Vec<StoredHead>,
}

impl LogAnalyzer {
    fn new(level: CheckLevel) -> LogAnalyzer {
        let check_hashes = level == CheckLevel::Structure;
        LogAnalyzer {
            entries: LogChecker::default(),
            payloads: PayloadChecker::new(check_hashes),
            segments: LogSegments::default(),
            segment_heads: Vec::new(),
        }
    }

    /// Checks the next key and value of the log, and passes the entry to `visit` if it can be
    /// decoded.
    #[inline(always)]
    fn push(&mut self, key: &[u8], value: &[u8], visit: LogVisitor<'_>) {
        self.entries.push_with(
            key,
            value,
            #[inline(always)]
            |log| {
                if self.segments.has_gap_before(log.index) {
                    self.segment_heads.extend(self.payloads.end_segment());
                }
                self.segments.add(log.index);
                if log.kind == LogType::Command {
                    let data = log.data.as_deref().unwrap_or_default();
                    self.payloads.push(log.index.0, log.term.0, data);
                }
                visit(Some(log));
            },
        );
    }

    /// Returns the report, in which the findings about entries and payloads follow `page_findings`.
    fn finish(mut self, store: Store, page_findings: Vec<Finding>) -> LogStoreReport {
        let (summary, entry_findings) = self.entries.finish();
        let (head, payload_versions, payload_findings) = self.payloads.finish();
        self.segment_heads.extend(head);
        let mut findings = page_findings;
        findings.extend(entry_findings);
        findings.extend(payload_findings);
        LogStoreReport {
            store,
            summary,
            segments: self.segments,
            segment_heads: self.segment_heads,
            payload_versions,
            findings,
        }
    }
}

/// Reads the log store at `path`, and calls `visit` for every entry that can be decoded.
pub(super) fn read_log_store(
    path: &Path,
    level: CheckLevel,
    visit: LogVisitor<'_>,
) -> Result<LogStoreReport, Error> {
    let mut analyzer = LogAnalyzer::new(level);
    let result = read_store(path, level, LOGS_BUCKET, |event| match event {
        ReadEvent::Pair { key, value } => analyzer.push(key, value, visit),
        ReadEvent::Restart => {
            analyzer = LogAnalyzer::new(level);
            visit(None);
        }
    });
    match result {
        Ok(CheckedStore { store, findings }) => Ok(analyzer.finish(store, findings)),
        Err(Error::Moving { .. }) => read_in_chunks(path, level, visit),
        Err(error) => Err(error),
    }
}

/// Reads the log of a server that commits faster than the complete file can be read.
///
/// Pages are not checked, because that requires reading all of them within one transaction.
fn read_in_chunks(
    path: &Path,
    level: CheckLevel,
    visit: LogVisitor<'_>,
) -> Result<LogStoreReport, Error> {
    let file = open_file(path).map_err(IoError::context("opening", path))?;
    let reader = Reader::open(file).map_err(Error::bolt(path))?;
    let store = Store::from_reader(&reader);

    for _ in 0..MAX_CHUNKED_ATTEMPTS {
        visit(None);
        let analyzer = match analyze_chunks(path, level, visit) {
            Ok(analyzer) => analyzer,
            // A new leader has replaced entries, so those that were read no longer form one log.
            Err(entries::Error::Replaced { .. }) => continue,
            Err(error) => return Err(error.into()),
        };
        let mut report = analyzer.finish(store, Vec::new());
        if level != CheckLevel::Content {
            report.findings.push(pages_not_checked());
        }
        return Ok(report);
    }
    Err(Error::Moving {
        path: path.to_owned(),
        attempts: MAX_CHUNKED_ATTEMPTS,
    })
}

/// Makes one attempt to read and check all entries chunk by chunk.
fn analyze_chunks(
    path: &Path,
    level: CheckLevel,
    visit: LogVisitor<'_>,
) -> Result<LogAnalyzer, entries::Error> {
    let mut analyzer = LogAnalyzer::new(level);
    let mut entries = Entries::open_file(path, Index(0))?;
    while let Some((index, value)) = entries.next_bytes()? {
        analyzer.push(&index.to_key(), value, visit);
    }
    Ok(analyzer)
}

fn pages_not_checked() -> Finding {
    let message = "the entries were checked but the pages were not, because the running server \
                   changes the file faster than it can be read";
    let hint = "to check the pages, run `verify` again when the server is less busy or stopped";
    Finding::note(FindingId::BusyLogNotChecked, message).hint(hint)
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;
    use crate::bolt::Db;
    use crate::raft::codec::encode_log;
    use crate::raft::{AppendedAt, Term};

    type ReadFunction = fn(&Path, CheckLevel, LogVisitor<'_>) -> Result<LogStoreReport, Error>;

    /// The results on which both ways of reading a log must agree.
    #[derive(Debug, PartialEq)]
    struct ReadOutcome {
        page_count: u64,
        summary: LogSummary,
        /// The id and the last index of each finding.
        findings: Vec<(&'static str, Option<u64>)>,
        visited: Vec<Index>,
    }

    /// Writes the entries 3 to 39, which are large enough to fill several chunks.
    fn write_large_log(path: &Path) {
        let mut db = Db::create(File::create_new(path).unwrap(), 4096).unwrap();
        let mut tx = db.begin().unwrap();
        tx.create_bucket_if_not_exists(LOGS_BUCKET).unwrap();
        for index in 3..40 {
            let data = Some(vec![7; 1 << 18].into());
            let mut log = Log::new(Index(index), Term(index / 9), LogType::Command, data);
            log.appended_at = AppendedAt::from_unix(1, 0);
            let mut value = Vec::new();
            encode_log(&log, &mut value);
            tx.put(LOGS_BUCKET, &log.index.to_key(), &value).unwrap();
        }
        tx.commit().unwrap();
    }

    fn read_with(read: ReadFunction, path: &Path) -> ReadOutcome {
        let mut visited = Vec::new();
        let report = read(path, CheckLevel::Structure, &mut |log| match log {
            Some(log) => visited.push(log.index),
            None => visited.clear(),
        })
        .unwrap();
        let findings = report
            .findings
            .iter()
            .map(|finding| (finding.id, finding.place.last_index))
            .collect();
        ReadOutcome {
            page_count: report.store.page_count,
            summary: report.summary,
            findings,
            visited,
        }
    }

    #[test]
    fn chunked_read_matches_full_read_and_notes_unchecked_pages() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft-log.db");
        write_large_log(&path);

        let full = read_with(read_log_store, &path);
        let mut chunked = read_with(read_in_chunks, &path);
        assert_eq!(full.visited, (3..40).map(Index).collect::<Vec<_>>());
        assert_eq!(chunked.findings.pop(), Some(("NODE-006", None)));
        assert_eq!(full, chunked);
    }
}
