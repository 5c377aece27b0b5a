//! Deprecated names that keep programs compiling which were written for earlier releases.
//!
//! Enums are re-exported rather than aliased, so that programs can still import their variants.

#![allow(deprecated)]

use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use super::entries::{Bounds, Entries, Filter, Indexes, WantedBlock};
use super::{
    Candidacy, CheckLevel, Destination, Error, ForeignStore, Node, PathKind, Scratch, ServerDirs,
    StateDir, StateLock, TransferError, dir,
};
use crate::bolt;
use crate::durable::Moved;
use crate::payload::Head;
use crate::raft::{Index, Log, StableState, Term};
use crate::report::Finding;

/// The former path of [`crate::state::entries`].
#[deprecated(since = "0.2.0", note = "use state::entries")]
pub mod entries {
    pub use crate::state::entries::{
        Bounds, Entries, Error, Filter, Indexes, Span, WantedBlock as Block,
    };
}

/// The former module for reading one server's state.
#[deprecated(since = "0.2.0", note = "use state")]
pub mod inspect {
    use std::path::{Path, PathBuf};

    pub use crate::state::{
        Candidacy as Campaign, Depth, Error, Node, Store, heads_of_snapshots, read_committed,
        stable_state,
    };

    /// The source from which a database is read.
    pub type Source = crate::bolt::LiveSource<std::fs::File>;

    /// Returns `path` if it is a server directory, and otherwise the server directories in it.
    pub fn state_folders(path: &Path) -> Result<Vec<PathBuf>, Error> {
        Ok(crate::state::ServerDirs::find(path)?
            .dirs()
            .iter()
            .map(|dir| dir.path().to_owned())
            .collect())
    }
}

/// The former path of [`crate::state::snapshots`].
#[deprecated(since = "0.2.0", note = "use state::snapshots")]
pub mod snapshot_store {
    pub use crate::raft::{META_FILE, STATE_FILE, SnapshotMeta, encode_meta};
    pub use crate::state::snapshots::{Snapshots, StateFile, check, list};
}

/// The former module for server directories and the directory that contains them.
#[deprecated(since = "0.2.0", note = "use state::dir and durable::Root")]
pub mod state_dir {
    use std::path::Path;
    use std::time::Duration;

    use crate::durable::{Owner, Recovery, Root};
    pub use crate::state::dir::{
        DIR_MODE, Error, FILE_MODE, LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE, StateDir,
    };
    pub use crate::state::{StateLock, lock, lock_shared};

    /// Opens an output directory, and completes or rolls back all interrupted replacements in it.
    /// Returns the outcome of the last one.
    pub fn open_root(
        path: &Path,
        owner: Option<Owner>,
        lock_timeout: Duration,
    ) -> Result<(Root, Option<Recovery>), Error> {
        let mut root = Root::open(path, owner, lock_timeout)?;
        let mut recovery_lock = lock(&[], lock_timeout)?;
        let recovered = root.settle(&mut |moved| recovery_lock.lock_before_move(&[], moved))?;
        Ok((root, recovered.into_iter().next_back()))
    }
}

/// The former name of [`CompactedState`](super::compact::CompactedState).
#[deprecated(since = "0.5.0", note = "renamed to `CompactedState`")]
pub type Outcome = super::CompactedState;

/// The former name of [`Destination`].
#[deprecated(since = "0.2.0", note = "use Destination")]
pub type Target<'a> = Destination<'a>;

impl<'a> Destination<'a> {
    /// The former name of [`Destination::Directory`].
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use Destination::Directory")]
    #[expect(non_snake_case, reason = "this function replaces an enum variant")]
    pub const fn Folder(path: &'a Path) -> Destination<'a> {
        Destination::Directory(path)
    }
}

/// The former name of `create_payload_directory`.
#[deprecated(since = "0.5.0", note = "renamed to `create_payload_directory`")]
pub fn payload_folder(path: &Path) -> io::Result<PathBuf> {
    super::create_payload_directory(path)
}

impl Node {
    /// The former name of [`Node::candidacy`].
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use candidacy")]
    pub fn campaign(&self) -> Candidacy {
        self.candidacy()
    }

    /// The former name of [`Node::load`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `load`")]
    pub fn look(dir: &StateDir, level: CheckLevel) -> Result<Node, Error> {
        Node::load(dir, level)
    }

    /// The former name of [`Node::read_failure`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `read_failure`")]
    pub fn unreadable(&self, file: &str) -> Option<&Finding> {
        self.read_failure(file)
    }

    /// The former name of [`Node::is_freshly_generated`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `is_freshly_generated`")]
    pub fn is_untouched(&self) -> bool {
        self.is_freshly_generated()
    }

    /// The former name of [`Node::has_been_used`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `has_been_used`")]
    pub fn has_run(&self) -> bool {
        self.has_been_used()
    }
}

/// The former name of `CheckLevel`.
#[deprecated(since = "0.5.0", note = "renamed to `CheckLevel`")]
pub use super::CheckLevel as Depth;

/// The former name of [`ForeignStore`].
#[deprecated(since = "0.5.0", note = "renamed to `ForeignStore`")]
pub type OtherStore = ForeignStore;

/// The former name of `PathKind`.
#[deprecated(since = "0.5.0", note = "renamed to `PathKind`")]
pub use super::PathKind as Part;

/// The former name of [`ServerDirs`].
#[deprecated(since = "0.5.0", note = "renamed to `ServerDirs`")]
pub type Servers = ServerDirs;

/// The former name of [`describe_corruption`](super::describe_corruption).
#[deprecated(since = "0.5.0", note = "renamed to `describe_corruption`")]
pub fn describe_damage(problem: &bolt::Problem) -> String {
    super::describe_corruption(problem)
}

/// The former name of [`read_stable_state`](super::read_stable_state).
#[deprecated(since = "0.5.0", note = "renamed to `read_stable_state`")]
pub fn stable_state(directory: &Path) -> Result<StableState, Error> {
    super::read_stable_state(directory)
}

/// The former name of [`create_payload_directory`](super::create_payload_directory).
#[deprecated(since = "0.5.0", note = "renamed to `create_payload_directory`")]
pub fn payload_directory(path: &Path) -> io::Result<PathBuf> {
    super::create_payload_directory(path)
}

/// The former name of [`write_term_only_store`](super::write_term_only_store).
#[deprecated(since = "0.5.0", note = "renamed to `write_term_only_store`")]
pub fn stable(term: Term, file: File, page_size: usize) -> Result<(), bolt::Error> {
    super::write_term_only_store(term, file, page_size)
}

impl PathKind {
    /// The former name of [`PathKind::from_path`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `from_path`")]
    pub fn of(path: impl AsRef<Path>) -> PathKind {
        PathKind::from_path(path)
    }

    /// The former name of [`PathKind::is_state_file`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `is_state_file`")]
    pub fn is_file(self) -> bool {
        self.is_state_file()
    }

    /// The former name of [`PathKind::is_state_directory`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `is_state_directory`")]
    pub fn is_directory(self) -> bool {
        self.is_state_directory()
    }
}

impl ServerDirs {
    /// The former name of [`ServerDirs::is_single_server`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `is_single_server`")]
    pub fn is_one(&self) -> bool {
        self.is_single_server()
    }
}

impl StateDir {
    /// The former name of [`StateDir::foreign_store`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `foreign_store`")]
    pub fn other_store(&self) -> Option<ForeignStore> {
        self.foreign_store()
    }

    /// The former name of [`StateDir::real_path`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `real_path`")]
    pub fn real(&self) -> &Path {
        self.real_path()
    }
}

impl StateLock {
    /// The former name of [`StateLock::lock_before_move`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `lock_before_move`")]
    pub fn hold(&mut self, dirs: &[StateDir], moved: Moved<'_>) -> Result<(), dir::Error> {
        self.lock_before_move(dirs, moved)
    }
}

impl Entries {
    /// The former name of [`Entries::with_small_first_chunk`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `with_small_first_chunk`")]
    #[must_use]
    pub fn few(self) -> Entries {
        self.with_small_first_chunk()
    }

    /// The former name of [`Entries::with_single_entry_first_chunk`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `with_single_entry_first_chunk`")]
    #[must_use]
    pub fn one(self) -> Entries {
        self.with_single_entry_first_chunk()
    }
}

impl Indexes {
    /// The former name of [`Indexes::to_range`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `to_range`")]
    pub fn within(&self, bounds: Bounds) -> RangeInclusive<Index> {
        self.to_range(bounds)
    }
}

impl WantedBlock {
    /// The former name of [`WantedBlock::matches`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `matches`")]
    pub fn is(&self, head: &Head) -> bool {
        self.matches(head)
    }

    /// The former name of [`WantedBlock::disambiguate`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `disambiguate`")]
    #[must_use]
    pub fn decided(self, is_number: bool) -> WantedBlock {
        self.disambiguate(is_number)
    }
}

impl Filter {
    /// The former name of [`Filter::matches`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `matches`")]
    pub fn wants(&self, log: &Log<'_>) -> bool {
        self.matches(log)
    }
}

impl Scratch {
    /// The former name of [`Scratch::visit_sorted`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `visit_sorted`")]
    pub fn each<E: From<TransferError>>(
        self,
        visit: impl FnMut(u64, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        self.visit_sorted(visit)
    }
}
