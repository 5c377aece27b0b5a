//! Reads the state that a restore would replace, and the state of the servers' peers.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::Error;
use super::destination::Destinations;
use crate::durable::{self, IoError, Root};
use crate::report::with_sources;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::{
    CheckLevel, Node, ReplacementTargets, RootKind, ServerDirs, StateDir, has_state,
};

/// The state that a server has before the restore.
pub(super) enum CurrentState {
    Missing,
    Readable(Node),
    Unreadable {
        /// The part of the state that can be read, if any.
        partial: Option<Node>,
        reason: String,
    },
}

impl CurrentState {
    /// Reads the state of the server `name`, as it will be once any interrupted replacement in
    /// `root` is resolved.
    pub(super) fn read(
        root: &Root,
        targets: &ReplacementTargets,
        name: &str,
    ) -> Result<CurrentState, Error> {
        let mut current = if targets.root_kind == RootKind::Server && root.is_interrupted() {
            CurrentState::read_half_replaced(root)?
        } else {
            CurrentState::read_directory(targets.dir_after_recovery(root, name).path())?
        };
        // The directory that was read may have another name than the server.
        if let CurrentState::Readable(node)
        | CurrentState::Unreadable {
            partial: Some(node),
            ..
        } = &mut current
        {
            name.clone_into(&mut node.id);
        }
        Ok(current)
    }

    /// Returns the state as far as it can be read.
    pub(super) fn node(&self) -> Option<&Node> {
        match self {
            CurrentState::Missing => None,
            CurrentState::Readable(node) => Some(node),
            CurrentState::Unreadable { partial, .. } => partial.as_ref(),
        }
    }

    pub(super) fn unreadable_reason(&self) -> Option<&str> {
        match self {
            CurrentState::Missing | CurrentState::Readable(_) => None,
            CurrentState::Unreadable { reason, .. } => Some(reason),
        }
    }

    /// Reads a server of which some files are still in the stage of an interrupted replacement. A
    /// temporary directory of symbolic links brings them together.
    fn read_half_replaced(root: &Root) -> Result<CurrentState, Error> {
        let links = durable::temp_dir("restore")?;
        let link_error = IoError::context("creating a directory in", links.path());
        for name in [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR] {
            let target =
                std::path::absolute(root.locate_after_recovery(name)).map_err(&link_error)?;
            symlink(target, links.path().join(name)).map_err(&link_error)?;
        }
        CurrentState::read_directory(links.path())
    }

    fn read_directory(directory: &Path) -> Result<CurrentState, Error> {
        if !has_state(directory)? {
            return Ok(CurrentState::Missing);
        }
        Ok(
            match Node::load(&StateDir::new(directory), CheckLevel::Content) {
                Ok(node) if node.is_readable() => CurrentState::Readable(node),
                Ok(node) => CurrentState::Unreadable {
                    reason: describe_unreadable(&node).to_owned(),
                    partial: Some(node),
                },
                Err(error) => CurrentState::Unreadable {
                    partial: None,
                    reason: with_sources(&error),
                },
            },
        )
    }
}

/// Returns why the state of `node` was read only in part.
fn describe_unreadable(node: &Node) -> &'static str {
    if node.log_store.file_len.is_none() || node.stable_store.file_len.is_none() {
        "a database is missing"
    } else {
        "a database cannot be read completely"
    }
}

/// Reads the other servers of the cluster: those in `peer_states`, and those in the state directory
/// that are not restored.
pub(super) fn read_peers(
    peer_states: &[PathBuf],
    destinations: &Destinations,
) -> Result<Vec<Node>, Error> {
    let mut dirs = Vec::new();
    for directory in peer_states {
        dirs.extend_from_slice(ServerDirs::find(directory)?.dirs());
    }
    if destinations.is_cluster_root
        && let Ok(siblings) = ServerDirs::find(&destinations.targets.root)
    {
        for dir in siblings.dirs() {
            let is_restored = destinations
                .servers
                .iter()
                .any(|server| server.directory_name == dir.id());
            if !is_restored {
                dirs.push(dir.clone());
            }
        }
    }
    dirs.iter()
        .map(|dir| Ok(Node::load(dir, CheckLevel::Content)?))
        .collect()
}
