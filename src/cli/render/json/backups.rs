//! The JSON output of `backups list`, `backups verify` and `backups prune`.

use std::path::Path;
use std::sync::Arc;

use serde::Serialize;

use super::backup::ManifestJson;
use super::path_string;
use crate::backup::{
    AuditedBackup, BackupInfo, Catalog, Cluster, OverdueBackup, PruneReport, Verified,
};
use crate::cli::failure::{ErrorJson, Verdict};
use crate::raft::Server;
use crate::report::Finding;
use crate::verify::Counts;

/// The output of `backups list`.
#[derive(Serialize)]
pub(crate) struct BackupListOutput<'a> {
    backup_dir: String,
    backups: Vec<&'a BackupInfo>,
    /// The name of the latest backup that is neither empty nor retired, if the cluster is certain.
    pub(crate) latest: Option<&'a str>,
    clusters: Vec<ClusterJson<'a>>,
    /// The servers that fail `--max-age`.
    overdue: &'a [OverdueBackup],
}

impl<'a> BackupListOutput<'a> {
    pub(crate) fn new(catalog: &'a Catalog, overdue: &'a [OverdueBackup]) -> Self {
        let latest = catalog.latest().unwrap_or_default();
        BackupListOutput {
            backup_dir: path_string(&catalog.directory),
            backups: catalog.entries.iter().map(|entry| &entry.info).collect(),
            latest: latest.map(|entry| entry.info.name.as_str()),
            clusters: catalog.clusters().iter().map(ClusterJson::new).collect(),
            overdue,
        }
    }
}

/// A cluster that has backups in a directory. Backups are given by their names.
#[derive(Serialize)]
struct ClusterJson<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    network: Option<&'a str>,
    members: &'a [Arc<Server>],
    latest: &'a str,
    most_advanced: &'a str,
}

impl<'a> ClusterJson<'a> {
    fn new(cluster: &Cluster<'a>) -> Self {
        ClusterJson {
            network: cluster.network,
            members: cluster.members,
            latest: &cluster.latest().info.name,
            most_advanced: &cluster.most_advanced.info.name,
        }
    }
}

/// The output of `backups verify` for a directory of backups or several arguments.
#[derive(Serialize)]
pub(crate) struct AuditOutput<'a> {
    pub(crate) verdict: Verdict,
    pub(crate) backups: &'a [AuditedBackup],
    /// The servers that fail `--max-age`.
    pub(crate) overdue: &'a [OverdueBackup],
}

/// The output of `backups verify` for one backup.
#[derive(Serialize)]
pub(crate) struct BackupVerifyOutput<'a> {
    /// The path of the backup.
    backup: String,
    verdict: Verdict,
    counts: Counts,
    /// Whether the backup was created by the Go tool that preceded this one.
    by_ancestor: bool,
    manifest: ManifestJson<'a>,
    findings: &'a [Finding],
}

impl<'a> BackupVerifyOutput<'a> {
    pub(crate) fn new(backup: &Path, verified: &'a Verified, verdict: Verdict) -> Self {
        BackupVerifyOutput {
            backup: path_string(backup),
            verdict,
            counts: verified.report.counts(),
            by_ancestor: verified.backup.by_go_tool(),
            manifest: ManifestJson::new(verified.backup.manifest()),
            findings: &verified.report.findings,
        }
    }
}

/// The output of `backups prune`.
#[derive(Serialize)]
pub(crate) struct PruneOutput<'a> {
    pub(crate) dry_run: bool,
    pub(crate) pruned: &'a PruneReport,
}

/// The output of `backups list` or `backups prune` for several directories.
#[derive(Serialize)]
pub(crate) struct DirectoriesOutput<T> {
    pub(crate) verdict: Verdict,
    pub(crate) directories: Vec<DirectoryJson<T>>,
}

/// The output for one of several directories, or the error that prevented it.
#[derive(Serialize)]
pub(crate) struct DirectoryJson<T> {
    pub(crate) directory: String,
    pub(crate) verdict: Verdict,
    pub(crate) result: Option<T>,
    pub(crate) error: Option<ErrorJson>,
}
