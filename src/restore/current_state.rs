//! Reads the state that a restore would replace, and the state of the servers' peers.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::destination::Destinations;
use super::stage::StagedState;
use super::{Error, NodeChange};
use crate::backup::NodeInfo;
use crate::durable::{self, IoError, Presence, Root, TempDir, is_entry_name, presence};
use crate::lost_blocks::CurrentServer;
use crate::payload::Ancestry;
use crate::report::{Finding, FindingId, with_sources};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE, parent_and_name};
use crate::state::{Node, PathKind, ReplacementTargets, RootKind, ServerDirs, StateDir, has_state};

/// The state of a cluster before the restore, as far as it is visible from the destination.
#[derive(Default)]
pub(super) struct CurrentCluster {
    /// The servers that are restored, in the order of [`Destinations::servers`].
    pub(super) servers: Vec<CurrentServer>,
    /// The servers that keep their state.
    pub(super) peers: Vec<CurrentServer>,
    /// The links between the blocks of all these servers.
    pub(super) ancestry: Ancestry,
}

impl CurrentCluster {
    /// Reads the restored servers, the servers beside them and those in `peer_states`. An
    /// interrupted replacement in the destination is read as if it had been resolved.
    pub(super) fn read(
        targets: &ReplacementTargets,
        staged: &StagedState,
        peer_states: &[PathBuf],
    ) -> Result<CurrentCluster, Error> {
        let root = staged.stage.files.root();
        let mut cluster = CurrentCluster::default();
        for name in &targets.names {
            let server = if targets.root_kind == RootKind::Server && root.is_interrupted() {
                let links = link_half_replaced(root)?;
                CurrentServer::read(links.path(), name, &mut cluster.ancestry)?
            } else {
                let dir = targets.dir_after_recovery(root, name);
                CurrentServer::read(dir.path(), name, &mut cluster.ancestry)?
            };
            cluster.servers.push(server);
        }
        for directory in peer_states {
            for dir in ServerDirs::find(directory)?.dirs() {
                cluster.add_peer(dir.path(), dir.id());
            }
        }
        let named_count = cluster.peers.len();
        cluster.add_siblings(targets, staged)?;
        for peer in &mut cluster.peers[named_count..] {
            peer.is_sibling = true;
        }
        Ok(cluster)
    }

    /// Adds the servers beside the restored ones, whether the user named a server's directory or
    /// its parent.
    fn add_siblings(
        &mut self,
        targets: &ReplacementTargets,
        staged: &StagedState,
    ) -> Result<(), Error> {
        let root = staged.stage.files.root();
        let resolve_error = IoError::context("resolving", &targets.root);
        let real_root = targets.root.canonicalize().map_err(&resolve_error)?;
        let mut visited: BTreeSet<String> = targets.names.iter().cloned().collect();

        match targets.root_kind {
            RootKind::Cluster => {
                self.add_listed_servers(&targets.root, &real_root, &mut visited, |name| {
                    root.locate_after_recovery(name)
                });
                for id in self.member_ids(staged).difference(&visited) {
                    self.add_peer(&root.locate_after_recovery(id), id);
                }
            }
            RootKind::Server => {
                let (parent, _) = parent_and_name(&targets.root).map_err(&resolve_error)?;
                self.add_listed_servers(&parent, &real_root, &mut visited, |name| {
                    parent.join(name)
                });
                for id in self.member_ids(staged).difference(&visited) {
                    let mut path = parent.join(id);
                    // If the destination is a link, the members may be beside its target.
                    if matches!(presence(&path), Ok(Presence::Absent)) {
                        path = real_root.with_file_name(id);
                    }
                    self.add_peer(&path, id);
                }
            }
        }
        Ok(())
    }

    /// Adds the servers in `parent`, except the `visited` ones and the destination at `real_root`.
    /// `locate` returns the path of an entry of `parent`.
    ///
    /// Errors are ignored, because a directory such as `certs` need not be readable. The caller
    /// reports them when it adds the remaining members.
    fn add_listed_servers(
        &mut self,
        parent: &Path,
        real_root: &Path,
        visited: &mut BTreeSet<String>,
        locate: impl Fn(&str) -> PathBuf,
    ) {
        let listing = StateDir::new(parent).contents().ok().flatten();
        for name in listing.unwrap_or_default() {
            let path = locate(&name);
            let is_link_target = path.canonicalize().is_ok_and(|real| real == real_root);
            if PathKind::from_path(&name) == PathKind::Foreign
                && !is_link_target
                && matches!(has_state(&path), Ok(true))
                && visited.insert(name.clone())
            {
                self.add_peer(&path, &name);
            }
        }
    }

    /// Returns the ids of the members that the current or the staged state lists, if they can name
    /// a directory.
    fn member_ids(&self, staged: &StagedState) -> BTreeSet<String> {
        let mut ids = BTreeSet::new();
        let nodes = self.nodes().chain(&staged.report.nodes);
        for members in nodes.filter_map(Node::members) {
            let servers = members.configuration.servers.iter();
            ids.extend(servers.map(|member| member.id.clone()));
        }
        // An id comes from a file, and must not lead out of the parent directory.
        ids.retain(|id| is_entry_name(id) && !id.contains('/'));
        ids
    }

    /// Adds the peer in `directory`, unless it certainly has no state.
    fn add_peer(&mut self, directory: &Path, name: &str) {
        match CurrentServer::read(directory, name, &mut self.ancestry) {
            Ok(peer) if peer.node.is_none() && peer.unreadable_reason.is_none() => {}
            Ok(peer) => self.peers.push(peer),
            Err(error) => self.peers.push(CurrentServer {
                name: name.to_owned(),
                unreadable_reason: Some(with_sources(&error)),
                ..CurrentServer::default()
            }),
        }
    }

    /// Returns the state of the peers and of the restored servers, as far as it can be read.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.peers
            .iter()
            .chain(&self.servers)
            .flat_map(|server| &server.node)
    }

    /// Returns a note for each restored server whose current unsafe head is unknown. The notes name
    /// the log file, which distinguishes them from the warnings about the restored state.
    pub(super) fn unknown_head_notes(&self) -> impl Iterator<Item = Finding> {
        let message = "the current state has blocks in an unknown format, so the unsafe head \
                       that the restore replaces is unknown";
        let servers = self
            .servers
            .iter()
            .filter(|server| server.has_unknown_head());
        servers.map(move |server| {
            Finding::note(FindingId::CommandNotAPayload, message)
                .in_node(&server.name)
                .in_file(LOG_FILE)
        })
    }

    /// Describes each restored server before and after the restore.
    pub(super) fn describe_changes(
        &self,
        destinations: &Destinations,
        staged: &StagedState,
    ) -> Vec<NodeChange> {
        let mut changes = Vec::new();
        for (server, destination) in self.servers.iter().zip(&destinations.servers) {
            debug_assert_eq!(server.name, destination.directory_name);
            let restored = staged.server(&server.name);
            let directory = destinations.targets.dir(&server.name).path().to_owned();
            changes.push(NodeChange {
                id: destination.backup_id.clone(),
                folder: directory.clone(),
                directory,
                // Partly readable state is not shown, because some of its numbers are defaults.
                now: server.readable().map(NodeInfo::from),
                now_unreadable: server.unreadable_reason.clone(),
                after: restored.map(NodeInfo::from),
                head: restored
                    .and_then(|node| node.head)
                    .map(|stored| stored.head),
            });
        }
        changes
    }
}

/// Returns a directory of symbolic links to the files of a server, of which some are still in the
/// stage of an interrupted replacement.
fn link_half_replaced(root: &Root) -> Result<TempDir, Error> {
    let links = durable::temp_dir("restore")?;
    for name in [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR] {
        std::path::absolute(root.locate_after_recovery(name))
            .and_then(|target| symlink(target, links.path().join(name)))
            .map_err(IoError::context("creating a link in", links.path()))?;
    }
    Ok(links)
}
