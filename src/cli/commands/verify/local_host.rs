//! Checks the state files of all op-conductors of this host, one cluster at a time.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::slice;

use rustix::fs::{Mode, OFlags};

use super::options::CheckOptions;
use super::output::StateCheckOutcome;
use super::running_members::is_in;
use super::state_files::{LocalConductors, conclude_local};
use crate::cli::commands::running_cluster::worst_verdict;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::cluster_status::ClusterReport;
use crate::cli::render::progress::ProgressBar;
use crate::host::{ConductorProcess, Processes};
use crate::raft::{LOG_FILE, META_FILE, SNAPSHOTS_DIR, STABLE_FILE, STATE_FILE};
use crate::report::with_sources;
use crate::state::ServerDirs;
use crate::status::observation::StateCondition;
use crate::verify::verify_all;

/// The results for the op-conductors of this host.
pub(super) struct HostOutcome<'a> {
    /// The running clusters. The one in the worst state comes first.
    pub clusters: &'a [ClusterReport],
    /// The results for the files of each cluster. Those that have failed come first.
    pub checked: Vec<StateCheckOutcome<'a>>,
    pub unchecked: Vec<UncheckedFiles>,
}

/// The state files of a local op-conductor that were not checked.
pub(super) struct UncheckedFiles {
    pub dir: Option<PathBuf>,
    pub reason: NotRead,
}

/// The reason why state files were not read.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotRead {
    #[error("this user cannot see the directory")]
    UnknownDirectory,
    #[error("permission denied")]
    PermissionDenied,
    #[error("{0}")]
    Failed(String),
}

impl HostOutcome<'_> {
    /// Returns the worst verdict of the files and the clusters. Files that this user may not read
    /// do not count, so that an unprivileged health check can pass.
    pub(super) fn verdict(&self) -> Verdict {
        if self
            .checked
            .iter()
            .any(|files| files.verdict == Verdict::Failed)
        {
            return Verdict::Failed;
        }
        let has_read_error = self
            .unchecked
            .iter()
            .any(|files| matches!(files.reason, NotRead::Failed(_)));
        match worst_verdict(self.clusters) {
            Verdict::Passed if has_read_error => Verdict::Inconclusive,
            verdict => verdict,
        }
    }
}

/// The local op-conductors whose files are compared with each other.
struct Group<'a> {
    conductors: Vec<ConductorProcess>,
    /// Their cluster, unless it could not be queried.
    cluster: Option<&'a ClusterReport>,
}

/// Checks the files of the `conductors`, whose `clusters` have been queried.
pub(super) fn check<'a>(
    options: &CheckOptions,
    conductors: &[ConductorProcess],
    processes: &Processes,
    clusters: &'a [ClusterReport],
) -> Result<HostOutcome<'a>, Failure> {
    let mut readable = Vec::new();
    let mut unchecked = Vec::new();
    for conductor in conductors {
        match check_access(conductor, clusters) {
            Ok(()) => readable.push(conductor.clone()),
            Err(reason) => unchecked.push(UncheckedFiles {
                dir: conductor.dir.clone(),
                reason,
            }),
        }
    }

    let mut checked = Vec::new();
    for group in group_by_cluster(readable, clusters) {
        let mut dirs: Vec<&PathBuf> = group
            .conductors
            .iter()
            .flat_map(|conductor| &conductor.dir)
            .collect();
        // A second process may be waiting for the lock of the same directory.
        dirs.sort();
        dirs.dedup();
        let verified = verify_all(&dirs, None, &ProgressBar::bytes("verify"));
        match verified {
            Ok(files) => {
                let local = LocalConductors {
                    checked: &group.conductors,
                    all: conductors,
                    processes,
                };
                let clusters = group.cluster.map(slice::from_ref).unwrap_or_default();
                checked.push(conclude_local(options, files, local, clusters)?);
            }
            Err(error) => unchecked.extend(dirs.into_iter().map(|dir| UncheckedFiles {
                dir: Some(dir.clone()),
                reason: NotRead::Failed(with_sources(&error)),
            })),
        }
    }
    checked.sort_by_key(|files| files.verdict != Verdict::Failed);
    Ok(HostOutcome {
        clusters,
        checked,
        unchecked,
    })
}

/// Groups the `conductors` by cluster. One whose cluster is not known forms a group of its own.
fn group_by_cluster(
    mut conductors: Vec<ConductorProcess>,
    clusters: &[ClusterReport],
) -> Vec<Group<'_>> {
    let mut groups = Vec::new();
    for cluster in clusters {
        let members: Vec<_> = conductors
            .extract_if(.., |conductor| is_in(cluster, conductor))
            .collect();
        if !members.is_empty() {
            groups.push(Group {
                conductors: members,
                cluster: Some(cluster),
            });
        }
    }
    for conductor in conductors {
        groups.push(Group {
            conductors: vec![conductor],
            cluster: None,
        });
    }
    groups
}

/// Checks that `conductor` has state that this process can read.
fn check_access(conductor: &ConductorProcess, clusters: &[ClusterReport]) -> Result<(), NotRead> {
    let dir = conductor.dir.as_deref().ok_or(NotRead::UnknownDirectory)?;
    let observed = clusters
        .iter()
        .find_map(|cluster| cluster.local_server(dir));
    if observed.is_some_and(|server| server.state == StateCondition::Unresponsive) {
        return Err(NotRead::Failed(
            "the volume has failed or does not respond".to_owned(),
        ));
    }
    if state_paths(dir).iter().any(|path| is_forbidden(path)) {
        return Err(NotRead::PermissionDenied);
    }
    ServerDirs::find(dir).map_err(|error| NotRead::Failed(with_sources(&error)))?;
    Ok(())
}

/// Returns the paths that a check of the server in `dir` reads. They need not exist.
fn state_paths(dir: &Path) -> Vec<PathBuf> {
    let mut paths = vec![dir.to_owned()];
    paths.extend([LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR].map(|name| dir.join(name)));
    if let Ok(snapshots) = dir.join(SNAPSHOTS_DIR).read_dir() {
        for snapshot in snapshots.flatten() {
            paths.extend([META_FILE, STATE_FILE].map(|name| snapshot.path().join(name)));
        }
    }
    paths
}

/// Returns whether this user lacks the permission to read `path`.
fn is_forbidden(path: &Path) -> bool {
    // Opening a FIFO would otherwise block.
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    rustix::fs::open(path, flags, Mode::empty())
        .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}
