//! Finding ids as a type, and the properties that decisions are based on.
//!
//! Each id is classified once, in [`table`]. Every property is an exhaustive match on that
//! classification, so a new finding or category cannot be missed.

mod table;

pub(crate) use table::FindingId;

/// The subject of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Category {
    /// A file of a backup is missing or has changed.
    BackupContent,
    /// The manifest, the checksum list or the origin of a backup.
    BackupMetadata,
    /// Corruption of a bolt file that puts its keys and values in doubt.
    BoltContent,
    /// Corruption of a bolt file's bookkeeping: its length, freelist, older meta page or meta
    /// headers. Keys and values that can still be reached are unaffected.
    BoltAllocation,
    /// The log entries, term and vote of one server.
    RaftStore,
    /// The snapshots of one server.
    Snapshot,
    /// A stored block does not match its own hash.
    BlockHash,
    /// The sequence of stored blocks, or how it relates to a release or an execution client.
    Chain,
    /// The files and layout of one server's directory.
    ServerDirectory,
    /// The host: permissions, free space, file system or kernel.
    Host,
    /// A comparison with what the operator passed to `--expect`.
    Expectation,
    /// Consistency between the servers of a cluster.
    Cluster,
    /// Members are absent or unreachable. No server's files are at fault.
    Availability,
    /// A safety check of `restore`, which `--allow` can override.
    RestoreCheck,
    /// A safety check of `recover plan`, which `--allow` can override.
    RecoveryCheck,
    /// How a server's state relates to a recovery plan.
    RecoveryPlan,
    /// Data that `salvage` could not save, or could not prove to be complete.
    Salvage,
    /// A safety check of `log cut`, which `--allow` can override.
    CutCheck,
    /// Stands in for findings that were left out of a report.
    Summary,
}

/// How a finding affects the server that has it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Impact {
    /// As an error, it means that a database could not be read to its end.
    Unreadable,
    /// As an error, it means that op-conductor exits at startup, or starts without its log.
    StartFails,
    /// Both [`Impact::Unreadable`] and [`Impact::StartFails`].
    UnreadableAndStartFails,
    /// The server starts, but cannot store the entries that a leader sends.
    AppendFails,
    /// Even as a warning, it causes trouble at the next start or soon after.
    Imminent,
    /// The finding has none of these effects.
    Other,
}

impl FindingId {
    /// Returns whether an error with this id means that a database could not be read to its end.
    pub(crate) const fn hides_content(self) -> bool {
        match self.impact() {
            Impact::Unreadable | Impact::UnreadableAndStartFails => true,
            Impact::StartFails | Impact::Imminent | Impact::AppendFails | Impact::Other => false,
        }
    }

    /// Returns whether an error with this id makes op-conductor exit at startup, or start without
    /// its log.
    pub(crate) const fn prevents_start(self) -> bool {
        match self.impact() {
            Impact::StartFails | Impact::UnreadableAndStartFails => true,
            Impact::Unreadable | Impact::Imminent | Impact::AppendFails | Impact::Other => false,
        }
    }

    /// Returns whether a server with this finding cannot store the entries that a leader sends.
    pub(crate) const fn prevents_append(self) -> bool {
        match self.impact() {
            Impact::AppendFails => true,
            Impact::Unreadable
            | Impact::StartFails
            | Impact::UnreadableAndStartFails
            | Impact::Imminent
            | Impact::Other => false,
        }
    }

    /// Returns whether a warning with this id needs attention soon.
    pub(crate) const fn is_urgent(self) -> bool {
        match self.impact() {
            Impact::Imminent => true,
            Impact::Unreadable
            | Impact::StartFails
            | Impact::UnreadableAndStartFails
            | Impact::AppendFails
            | Impact::Other => false,
        }
    }

    /// Returns whether the finding is about the pages of a bolt file.
    pub(crate) const fn is_about_pages(self) -> bool {
        matches!(
            self.category(),
            Category::BoltContent | Category::BoltAllocation
        )
    }

    /// Returns whether an error with this id is a fault of the stored state, as opposed to the
    /// host, the operator's expectations or the chain.
    pub(crate) const fn is_fault_of_state(self) -> bool {
        match self.category() {
            Category::Host | Category::Expectation | Category::Chain => false,
            Category::BackupContent
            | Category::BackupMetadata
            | Category::BoltContent
            | Category::BoltAllocation
            | Category::RaftStore
            | Category::Snapshot
            | Category::BlockHash
            | Category::ServerDirectory
            | Category::Cluster
            | Category::Availability
            | Category::RestoreCheck
            | Category::RecoveryCheck
            | Category::RecoveryPlan
            | Category::Salvage
            | Category::CutCheck
            | Category::Summary => true,
        }
    }

    /// Returns whether an error with this id means that a server cannot be started from its
    /// directory.
    ///
    /// An error about the cluster or about a block does not: the directory is still a faithful
    /// record of the server, and worth backing up.
    pub(crate) const fn makes_directory_unusable(self) -> bool {
        match self.category() {
            // A summary adds nothing, because every kind of error that it counts is also listed.
            Category::Cluster
            | Category::Availability
            | Category::BlockHash
            | Category::Chain
            | Category::Summary => false,
            Category::BackupContent
            | Category::BackupMetadata
            | Category::BoltContent
            | Category::BoltAllocation
            | Category::RaftStore
            | Category::Snapshot
            | Category::ServerDirectory
            | Category::Host
            | Category::Expectation
            | Category::RestoreCheck
            | Category::RecoveryCheck
            | Category::RecoveryPlan
            | Category::Salvage
            | Category::CutCheck => true,
        }
    }

    /// Returns whether an error with this id means that stored bytes are wrong, so that an older
    /// backup of the same cluster may be better.
    pub(crate) const fn means_corruption(self) -> bool {
        self.makes_directory_unusable() || matches!(self.category(), Category::BlockHash)
    }

    /// Returns whether an error with this id makes `restore` refuse a backup with GUARD-007.
    pub(crate) const fn blocks_restore(self) -> bool {
        match self.category() {
            // State that was generated with `--no-hash-check` must remain restorable.
            Category::BlockHash | Category::Summary => false,
            // A log without its beginning has a safety check of its own, GUARD-008.
            Category::RaftStore => !matches!(self, FindingId::LogStartUncovered),
            Category::BackupContent
            | Category::BackupMetadata
            | Category::BoltContent
            | Category::BoltAllocation
            | Category::Snapshot
            | Category::Chain
            | Category::ServerDirectory
            | Category::Host
            | Category::Expectation
            | Category::Cluster
            | Category::Availability
            | Category::RestoreCheck
            | Category::RecoveryCheck
            | Category::RecoveryPlan
            | Category::Salvage
            | Category::CutCheck => true,
        }
    }

    /// Returns whether a database with this error may hold entries that a reader does not find.
    ///
    /// Leaked pages count, because they may be a part of the tree that has been cut off.
    pub(crate) const fn may_hide_entries(self) -> bool {
        self.hides_content()
            || matches!(self.category(), Category::BoltContent)
            || matches!(self, FindingId::PagesLeaked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::explain;

    fn codes_of(category: Category) -> Vec<&'static str> {
        FindingId::ALL
            .iter()
            .filter(|id| id.category() == category)
            .map(|id| id.code())
            .collect()
    }

    #[test]
    fn ids_and_error_catalog_list_the_same_codes() {
        let codes: Vec<_> = FindingId::ALL.iter().map(|id| id.code()).collect();
        let documented: Vec<_> = explain::all().iter().map(|entry| entry.id).collect();
        assert_eq!(codes, documented);
    }

    #[test]
    fn every_code_parses_back_to_its_id() {
        for &id in FindingId::ALL {
            assert_eq!(FindingId::from_code(id.code()), Some(id));
        }
        assert_eq!(FindingId::from_code("BOLT-999"), None);
    }

    #[test]
    fn public_lists_of_safety_checks_are_complete() {
        assert_eq!(
            codes_of(Category::RestoreCheck),
            crate::restore::SAFETY_CHECKS
        );
        assert_eq!(
            codes_of(Category::RecoveryCheck),
            crate::recover::SAFETY_CHECKS
        );
        assert_eq!(
            codes_of(Category::CutCheck),
            crate::salvage::CUT_SAFETY_CHECKS
        );
    }
}
