//! Modules of earlier releases whose names are in [`crate::state`] now: programs written for them
//! still compile. Types that only have another name now are beside it, as in `pub use NewBackup as
//! Outcome`.

/// Entries of a log.
#[deprecated(since = "0.2.0", note = "use state::entries")]
pub mod entries {
    pub use crate::state::entries::{
        Bounds, Entries, Error, Filter, Indexes, Span, WantedBlock as Block,
    };
}

/// One server's state.
#[deprecated(since = "0.2.0", note = "use state")]
pub mod inspect {
    use std::path::{Path, PathBuf};

    pub use crate::state::{
        Candidacy as Campaign, Depth, Error, Node, Store, heads_of_snapshots, read_committed,
        stable_state,
    };

    /// Where a database is read from.
    pub type Source = crate::bolt::LiveSource<std::fs::File>;

    /// The directory `path`, if it is one server's, or the servers' directories in it.
    pub fn state_folders(path: &Path) -> Result<Vec<PathBuf>, Error> {
        Ok(crate::state::Servers::find(path)?
            .dirs()
            .iter()
            .map(|dir| dir.path().to_owned())
            .collect())
    }
}

/// Snapshots of a server.
#[deprecated(since = "0.2.0", note = "use state::snapshots")]
pub mod snapshot_store {
    pub use crate::raft::{META_FILE, STATE_FILE, SnapshotMeta, encode_meta};
    pub use crate::state::snapshots::{Snapshots, StateFile, check, list};
}

/// One server's directory, and the directory that holds them.
#[deprecated(since = "0.2.0", note = "use state::dir and durable::Root")]
pub mod state_dir {
    use std::path::Path;
    use std::time::Duration;

    use crate::durable::{Owner, Recovery, Root};
    pub use crate::state::dir::{
        DIR_MODE, Error, FILE_MODE, LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE, StateDir,
    };
    pub use crate::state::{StateLock, lock, lock_shared};

    /// Opens an output directory, in which what was interrupted is settled first; returns what
    /// became of the last of it.
    pub fn open_root(
        path: &Path,
        owner: Option<Owner>,
        lock_timeout: Duration,
    ) -> Result<(Root, Option<Recovery>), Error> {
        let mut root = Root::open(path, owner, lock_timeout)?;
        let mut locked_until_settled = lock(&[], lock_timeout)?;
        let recovered = root.settle(&mut |moved| locked_until_settled.hold(&[], moved))?;
        Ok((root, recovered.into_iter().next_back()))
    }
}
