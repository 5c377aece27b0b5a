//! Reads a server's log store completely, and summarizes and checks its entries.

use std::cmp::Reverse;
use std::path::Path;

use super::running_log::{LogSink, read_log};
use super::store::{CheckLevel, CheckedStore, Store};
use crate::payload::{PayloadChecker, StoredHead, UndecodableTail, Version, unknown_head_warning};
use crate::raft::{Index, Log, LogChecker, LogSummary, LogType, Term};
use crate::report::{Finding, FindingId};
use crate::state::Error;
use crate::state::entries::log_segments::LogSegments;

/// The result of reading a log store.
#[derive(Debug, Default)]
pub(crate) struct LogStoreReport {
    pub(crate) store: Store,
    pub(crate) summary: LogSummary,
    segments: LogSegments,
    /// The highest block of each segment.
    segment_heads: Vec<StoredHead>,
    pub(crate) payload_versions: Vec<Version>,
    undecodable_tail: UndecodableTail,
    pub(crate) findings: Vec<Finding>,
}

impl LogStoreReport {
    /// Forgets the blocks that the snapshot at `snapshot_index` has superseded, and the findings
    /// about their order. Their corruption still counts, because a leader may read them.
    pub(crate) fn discard_superseded_blocks(&mut self, snapshot_index: Index) {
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

    /// Returns a warning if the log ends in entries that make the unsafe head unknown, and removes
    /// the warnings about each of those entries. `snapshot_head` is the newest snapshot's block.
    pub(crate) fn take_unknown_head_warning(
        &mut self,
        snapshot_head: Option<StoredHead>,
    ) -> Option<Finding> {
        let snapshot_index = snapshot_head.map(|stored| stored.index);
        let entries = self.undecodable_tail.entries_hiding_head(snapshot_index)?;
        self.findings.retain(|finding| {
            !finding.is(FindingId::CommandNotAPayload)
                || finding.place.first_index < Some(*entries.start())
        });
        Some(unknown_head_warning(&entries))
    }

    /// Returns the first block that has the highest number.
    pub(crate) fn head(&self) -> Option<StoredHead> {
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
    /// decoded. Returns the term of such an entry.
    #[inline(always)]
    fn push(&mut self, key: &[u8], value: &[u8], visit: LogVisitor<'_>) -> Option<Term> {
        let mut term = None;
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
                term = Some(log.term);
            },
        );
        term
    }

    /// Returns the report, in which the findings about entries and payloads follow `page_findings`.
    fn finish(mut self, store: Store, page_findings: Vec<Finding>) -> LogStoreReport {
        let (summary, entry_findings) = self.entries.finish();
        let undecodable_tail = self.payloads.undecodable_tail().clone();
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
            undecodable_tail,
            findings,
        }
    }
}

/// Passes the entries of a log to an analyzer and to a callback.
struct AnalyzerSink<'a> {
    analyzer: LogAnalyzer,
    level: CheckLevel,
    visit: LogVisitor<'a>,
}

impl LogSink for AnalyzerSink<'_> {
    #[inline(always)]
    fn push(&mut self, key: &[u8], value: &[u8]) -> Option<Term> {
        self.analyzer.push(key, value, self.visit)
    }

    fn restart(&mut self) {
        self.analyzer = LogAnalyzer::new(self.level);
        (self.visit)(None);
    }
}

/// Reads the log store at `path`, and calls `visit` for every entry that can be decoded.
pub(crate) fn read_log_store(
    path: &Path,
    level: CheckLevel,
    visit: LogVisitor<'_>,
) -> Result<LogStoreReport, Error> {
    let mut sink = AnalyzerSink {
        analyzer: LogAnalyzer::new(level),
        level,
        visit,
    };
    let CheckedStore { store, findings } = read_log(path, level, &mut sink)?;
    Ok(sink.analyzer.finish(store, findings))
}
