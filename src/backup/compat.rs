//! Names that earlier releases exported.
//!
//! Enums are re-exported rather than aliased, so that programs can still import their variants.

// These are the names of release 0.1.0.
/// The former name of `BackupFormat`.
#[deprecated(since = "0.5.0", note = "renamed to `BackupFormat`")]
pub use super::BackupFormat as Form;
pub use super::create::NewBackup as Outcome;
pub use super::manifest::DirectoryEntry as FolderEntry;
pub use super::names::GO_TOOL_FILE as ANCESTORS_FILE;
use super::{Backup, BackupFormat, BackupInfo, PruneReport};

/// The former name of [`BackupInfo`].
#[deprecated(since = "0.5.0", note = "renamed to `BackupInfo`")]
pub type Listed = BackupInfo;

/// The former name of `ConcurrentChange`.
#[deprecated(since = "0.5.0", note = "renamed to `ConcurrentChange`")]
pub use super::ConcurrentChange as Movement;

/// The former name of [`PruneReport`].
#[deprecated(since = "0.5.0", note = "renamed to `PruneReport`")]
pub type Pruned = PruneReport;

impl BackupFormat {
    /// The former name of [`BackupFormat::Directory`].
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use BackupFormat::Directory")]
    #[expect(non_upper_case_globals, reason = "this constant replaces a variant")]
    pub const Folder: BackupFormat = BackupFormat::Directory;
}

impl Backup {
    /// The former name of [`Backup::format`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `format`")]
    pub fn form(&self) -> BackupFormat {
        self.format()
    }

    /// The former name of [`Backup::by_go_tool`].
    #[doc(hidden)]
    pub fn by_ancestor(&self) -> bool {
        self.by_go_tool()
    }
}
