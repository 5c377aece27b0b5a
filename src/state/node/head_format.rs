//! Combines the log and the snapshot of a server to determine the format of its unsafe head, and to
//! tell blocks in a newer format from corrupt ones.

use super::Node;
use crate::durable::read_file;
use crate::payload::{
    Block, Fault, Layout, POSSIBLE_HARD_FORK_HINT, Release, StoredHead, Version, detect_layout,
    newer_format_warning, reports_unknown_head,
};
use crate::raft::{Index, STATE_FILE};
use crate::report::{Finding, FindingId};
use crate::state::CheckLevel;
use crate::state::corruption::REJOIN_HINT;
use crate::state::database::log_store::read_log_store;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR};
use crate::state::entries::Entries;
use crate::state::snapshots::{BlockDefect, MAX_STATE_LEN, find_block_defect, has_unknown_format};

impl Node {
    /// Returns whether the newest snapshot or the last entries of the log have an unknown format, so
    /// that [`Node::head`] is only a lower bound.
    pub(crate) fn has_unknown_head(&self) -> bool {
        self.findings.iter().any(reports_unknown_head)
    }

    /// Returns [`Node::head`], unless it is only a lower bound.
    pub(crate) fn known_head(&self) -> Option<StoredHead> {
        if self.has_unknown_head() {
            return None;
        }
        self.head
    }

    /// Returns whether the server has an unsafe head, or entries that may hold one.
    pub(crate) fn may_have_head(&self) -> bool {
        self.head.is_some() || self.has_unknown_head()
    }

    /// Returns whether blocks in a newer format were found. That needs a read with
    /// [`CheckLevel::Structure`], or a call of [`Node::detect_newer_format`].
    pub(crate) fn has_newer_format(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| finding.is(FindingId::NewerPayloadFormat))
    }

    /// Returns whether the latest blocks have a format that neither this tool nor `release` knows.
    pub(crate) fn has_newer_format_than(&self, release: Release) -> bool {
        (self.has_newer_format() || self.has_unknown_head()) && !release.is_later_than_known()
    }

    /// Returns whether the newest snapshot was taken before the first block.
    pub(crate) fn has_empty_snapshot(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| finding.is(FindingId::EmptySnapshot))
    }

    /// Returns whether the newest snapshot is empty, and `release` is known not to start from it.
    pub(crate) fn has_empty_snapshot_for(&self, release: Release) -> bool {
        self.has_empty_snapshot() && release.is_known_to_have_fault(Fault::SnapshotNeedsBlock)
    }

    /// Reads the newest snapshot, and returns whether it has a newer layout or an unknown format.
    pub(crate) fn has_newer_snapshot(&self) -> bool {
        self.has_newer_snapshot_layout() || has_unknown_format(&self.path)
    }

    /// Reads the newest snapshot, and returns whether its block has a newer layout.
    fn has_newer_snapshot_layout(&self) -> bool {
        matches!(self.snapshot_block_defect(), Some(BlockDefect::NewerLayout))
    }

    /// Reads the newest snapshot, and reports a block that does not match its hash. The findings of
    /// the log and the snapshots must be present, because they may already explain that.
    pub(super) fn check_snapshot_hash(&self) -> Option<Finding> {
        const ID: FindingId = FindingId::BlockHashMismatch;
        if self
            .findings
            .iter()
            .any(|finding| finding.is_any(&[ID, FindingId::SnapshotChecksumMismatch]))
        {
            return None;
        }
        let finding = match self.snapshot_block_defect()? {
            BlockDefect::CorruptContent(error) => {
                Finding::error(ID, format!("{error}. The snapshot's block is corrupt"))
                    .hint(REJOIN_HINT)
            }
            BlockDefect::OtherHash(error) if !self.has_newer_format() => {
                let message =
                    format!("{error}. The snapshot's block is corrupt, or newer than this tool");
                Finding::warning(ID, message).hint(POSSIBLE_HARD_FORK_HINT)
            }
            _ => return None,
        };
        let name = &self.newest_snapshot()?.directory;
        Some(finding.in_file(&format!("{SNAPSHOTS_DIR}/{name}")))
    }

    /// Checks the block of the newest snapshot. An unreadable snapshot has a finding of its own.
    fn snapshot_block_defect(&self) -> Option<BlockDefect> {
        find_block_defect(&self.path.join(SNAPSHOTS_DIR), self.newest_snapshot()?).ok()?
    }

    /// Adds the warning about a newer format to a server that was read without checking its block
    /// hashes. The log is read again only if the unsafe head fails its check.
    pub(crate) fn detect_newer_format(&mut self) {
        let is_head_invalid = self
            .read_head_envelope()
            .is_some_and(|bytes| Block::decode(&bytes).and_then(Block::check_hash).is_err());
        if is_head_invalid && (self.has_newer_snapshot_layout() || self.has_newer_format_in_log()) {
            self.report_newer_format_once();
        }
    }

    /// Replaces the warnings about a newer format in single files with one about the server.
    pub(super) fn report_newer_format_once(&mut self) {
        self.findings
            .retain(|finding| !finding.is(FindingId::NewerPayloadFormat));
        self.findings.push(newer_format_warning().in_node(&self.id));
    }

    fn has_newer_format_in_log(&self) -> bool {
        let log = read_log_store(
            &self.path.join(LOG_FILE),
            CheckLevel::Structure,
            &mut |_| {},
        );
        log.is_ok_and(|log| {
            log.findings
                .iter()
                .any(|finding| finding.is(FindingId::NewerPayloadFormat))
        })
    }

    /// Reads the encoded envelope of the unsafe head from the newest snapshot or from the log.
    pub(crate) fn read_head_envelope(&self) -> Option<Vec<u8>> {
        let stored = self.head?;
        if stored.in_snapshot {
            return self.read_snapshot_envelope();
        }
        Entries::read_data(&self.path, Index(stored.index)).ok()?
    }

    fn read_snapshot_envelope(&self) -> Option<Vec<u8>> {
        let snapshot_dir = self
            .path
            .join(SNAPSHOTS_DIR)
            .join(&self.newest_snapshot()?.id);
        read_file(&snapshot_dir.join(STATE_FILE), MAX_STATE_LEN).ok()
    }

    /// Reads the layout of the unsafe head. If the block cannot be read again, this is the newest
    /// layout that it can have.
    pub(crate) fn head_layout(&self) -> Option<Layout> {
        let version = self.head?.head.version;
        Some(layout_or_newest(self.read_head_envelope(), version))
    }

    /// Reads the layout of the block in the newest snapshot, like [`Node::head_layout`].
    pub(crate) fn snapshot_layout(&self) -> Option<Layout> {
        let version = self.head_of_snapshot()?.head.version;
        Some(layout_or_newest(self.read_snapshot_envelope(), version))
    }

    /// Returns the newest layout of each payload version in the log. Hard forks only append fields,
    /// so no block has a newer layout than the highest one.
    pub(crate) fn log_layouts(&self) -> Vec<Layout> {
        let head_layout = self.head_layout();
        let versions = self.payload_versions.iter();
        versions
            .map(|&version| match head_layout {
                Some(layout) if layout.version() == version => layout,
                _ => Layout::newest_with_version(version),
            })
            .collect()
    }
}

/// Returns the layout of `envelope`, or else the newest one that has this `version`.
fn layout_or_newest(envelope: Option<Vec<u8>>, version: Version) -> Layout {
    envelope
        .and_then(|bytes| detect_layout(&bytes).ok())
        .unwrap_or(Layout::newest_with_version(version))
}
