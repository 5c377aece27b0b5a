//! Verification of a backup: its files against the manifest, and then the Raft state in them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use super::NO_PROGRESS;
use super::copy::{CopyError, copy_and_hash};
use super::error::Error;
use super::manifest::{FileEntry, MANIFEST_FILE, Manifest, NodeEntry, NodeInfo, SUMS_FILE};
use super::open::{Backup, BackupFormat};
use crate::durable::{IoError, TempDir, ensure_free_space, sha256, temp_dir};
use crate::payload::Release;
use crate::report::{Finding, FindingId, Progress};
use crate::verify::{Report, verify_copies};

/// The result of verifying a backup.
#[derive(Debug)]
pub struct Verified {
    /// The backup that was verified.
    pub backup: Backup,
    /// All findings, about both the files and the Raft state.
    pub report: Report,
}

/// Verifies every byte of a backup against its manifest, and then verifies the Raft state in it.
/// An archive is unpacked to the system's temporary directory for that.
pub fn verify(
    path: &Path,
    release: Option<Release>,
    progress: &dyn Progress,
) -> Result<Verified, Error> {
    let backup = Backup::open(path)?;
    let temp_dir_label = "verify";
    let content = BackupContent::read(&backup, temp_dir_label, progress)?;
    let report = content.verify(&backup, release, progress)?;
    Ok(Verified { backup, report })
}

/// The files of a backup in a readable directory, and their differences from the manifest.
pub(crate) struct BackupContent {
    /// The directory that contains the servers' directories: the backup itself, or `unpacked`.
    pub(crate) root: PathBuf,
    pub(crate) findings: Vec<Finding>,
    /// The temporary copy, if one was needed. It is removed on drop.
    pub(crate) unpacked: Option<TempDir>,
}

impl BackupContent {
    /// Checks every file against the manifest. An archive, or a backup of the Go tool, is unpacked
    /// in the same pass, to a temporary directory that has `temp_dir_label` in its name.
    pub(crate) fn read(
        backup: &Backup,
        temp_dir_label: &str,
        progress: &dyn Progress,
    ) -> Result<BackupContent, Error> {
        if backup.format() == BackupFormat::Directory && backup.has_checksums() {
            let findings = backup.check_files_in_place(progress)?;
            return Ok(BackupContent {
                root: backup.path().to_owned(),
                findings,
                unpacked: None,
            });
        }
        BackupContent::unpack(backup, temp_dir_label, progress)
    }

    /// Verifies the Raft state of `backup`. The report includes the findings about its files.
    pub(crate) fn verify(
        &self,
        backup: &Backup,
        release: Option<Release>,
        progress: &dyn Progress,
    ) -> Result<Report, Error> {
        let mut report = match verify_copies(&self.root, None, release, progress) {
            Ok(report) => report,
            // The corrupt files explain the failure, and they are reported below.
            Err(_) if has_corrupt_files(&self.findings) => Report::from_findings(Vec::new()),
            Err(error) => return Err(error.into()),
        };
        backup.complete_report(&mut report, &self.findings);
        Ok(report)
    }

    /// Unpacks an archive to a temporary directory that is the same backup, with its manifest.
    pub(crate) fn unpack_as_backup(
        backup: &Backup,
        progress: &dyn Progress,
    ) -> Result<BackupContent, Error> {
        let content = BackupContent::unpack(backup, "backup", progress)?;
        let manifest = backup.manifest().encode();
        let sums = backup.manifest().format_checksums(&sha256(&manifest));
        for (name, bytes) in [(MANIFEST_FILE, &*manifest), (SUMS_FILE, sums.as_bytes())] {
            let path = content.root.join(name);
            fs::write(&path, bytes).map_err(IoError::context("writing", &path))?;
        }
        Ok(content)
    }

    /// Copies the files of `backup` to a new temporary directory, and checks them in the same pass.
    fn unpack(
        backup: &Backup,
        temp_dir_label: &str,
        progress: &dyn Progress,
    ) -> Result<BackupContent, Error> {
        let unpacked = temp_dir(temp_dir_label)?;
        let root = unpacked.path().to_owned();
        let needed = backup.manifest().total_size();
        ensure_free_space(&root, needed, |free| Error::NoTempSpace {
            path: std::env::temp_dir(),
            needed,
            free,
        })?;

        for directory in &backup.manifest().directories {
            let path = root.join(&directory.path);
            fs::create_dir(&path).map_err(IoError::context("creating", &path))?;
        }
        progress.begin_phase("unpacking");
        let findings = backup.check_files(
            &mut |entry| {
                let path = root.join(&entry.path);
                let file = File::create_new(&path).map_err(IoError::context("creating", &path))?;
                Ok(Some(file))
            },
            progress,
        )?;
        Ok(BackupContent {
            root,
            findings,
            unpacked: Some(unpacked),
        })
    }
}

/// A callback that creates the file to which a file of the backup is copied. It returns `None` if
/// the file is only to be checked.
pub(crate) type CreateTarget<'a> = &'a mut dyn FnMut(&FileEntry) -> Result<Option<File>, Error>;

impl Backup {
    /// Completes a `report` on the servers of this backup with what the manifest shows.
    /// `file_findings` are the result of [`Backup::check_files`].
    pub(crate) fn complete_report(&self, report: &mut Report, file_findings: &[Finding]) {
        if !has_corrupt_files(file_findings) && self.has_checksums() {
            report.add(compare_nodes(self.manifest(), report));
        }
        report.add(file_findings.iter().cloned());
        // Servers that were copied while running are expected to differ in their last entries.
        ignore_log_ends_of_running_servers(&self.manifest().nodes, report);
    }

    /// Checks every file against the manifest, without copying it.
    pub(super) fn check_files_in_place(
        &self,
        progress: &dyn Progress,
    ) -> Result<Vec<Finding>, Error> {
        progress.begin_phase("checking checksums");
        self.check_files(&mut |_| Ok(None), progress)
    }

    /// Checks every file against the manifest, and copies it in the same pass to the file that
    /// `create_target` returns. The findings include those about the manifest itself.
    ///
    /// A changed or missing file is an error. A file that the manifest does not list is a warning.
    pub(crate) fn check_files(
        &self,
        create_target: CreateTarget<'_>,
        progress: &dyn Progress,
    ) -> Result<Vec<Finding>, Error> {
        progress.expect(self.manifest().total_size());
        let mut findings = self.findings().to_vec();
        let mut unvisited: BTreeMap<&str, &FileEntry> = self
            .manifest()
            .files
            .iter()
            .map(|entry| (entry.path.as_str(), entry))
            .collect();

        self.each_file(
            &mut |path, content| {
                if let Some(entry) = unvisited.remove(path) {
                    let target = create_target(entry)?;
                    findings.extend(self.check_file(entry, content, target.as_ref())?);
                } else {
                    let message =
                        "the file is not listed in the backup's manifest, so `restore` ignores it";
                    findings.push(
                        Finding::warning(FindingId::BackupFileUnlisted, message).in_file(path),
                    );
                }
                Ok(())
            },
            progress,
        )?;

        for path in unvisited.into_keys() {
            let message =
                "the file is listed in the manifest but missing from the backup".to_owned();
            findings.push(corrupt_file_finding(
                FindingId::BackupFileMissing,
                path,
                message,
            ));
        }
        Ok(findings)
    }

    /// Copies `content` to `target`, and returns a finding if its size or checksum differs from
    /// `entry`.
    fn check_file(
        &self,
        entry: &FileEntry,
        content: &mut dyn Read,
        target: Option<&File>,
    ) -> Result<Option<Finding>, Error> {
        // One extra byte proves that the file is too long. Copying the rest could fill the disk.
        let mut content = content.take(entry.size.saturating_add(1));
        let source_path = self.path().join(&entry.path);
        let digest = match copy_and_hash(
            &mut content,
            &source_path,
            target,
            Path::new(&entry.path),
            NO_PROGRESS,
        ) {
            Ok(digest) => digest,
            Err(CopyError::Read(error)) if self.format() == BackupFormat::Archive => {
                return Err(Error::corrupt_archive(self.path(), error.source));
            }
            Err(error) => return Err(error.into()),
        };

        let message = if digest.len != entry.size {
            format!(
                "the file has {} bytes, but the manifest records {} bytes",
                describe_len(digest.len, entry.size),
                entry.size
            )
        } else if self.has_checksums() && digest.sha256 != entry.sha256 {
            format!(
                "checksum mismatch (the file's SHA-256 is {}, but the manifest records {})",
                digest.sha256, entry.sha256
            )
        } else {
            return Ok(None);
        };
        Ok(Some(corrupt_file_finding(
            FindingId::BackupFileChanged,
            &entry.path,
            message,
        )))
    }
}

fn has_corrupt_files(findings: &[Finding]) -> bool {
    let ids = [FindingId::BackupFileMissing, FindingId::BackupFileChanged];
    findings.iter().any(|finding| finding.is_any(&ids))
}

/// Formats the length of a file. If the file is longer than expected, it was not read to its end,
/// so `read_len` is only a lower bound.
fn describe_len(read_len: u64, expected_len: u64) -> String {
    if read_len > expected_len {
        format!("at least {read_len}")
    } else {
        read_len.to_string()
    }
}

pub(super) fn corrupt_file_finding(id: FindingId, path: &str, message: String) -> Finding {
    Finding::error(id, message).in_file(path).hint(
        "use a different backup or create a new one, and check the disk that holds this backup",
    )
}

/// Reports each server whose state in `report` differs from its description in the manifest. The
/// result is meaningful only if the files match their checksums.
pub(crate) fn compare_nodes(manifest: &Manifest, report: &Report) -> Vec<Finding> {
    let mut findings = Vec::new();
    for entry in &manifest.nodes {
        let node = report.nodes.iter().find(|node| node.id == entry.id);
        if node.is_some_and(|node| is_described_by(NodeInfo::from(node), entry, manifest)) {
            continue;
        }
        let message =
            "the server's state in the backup does not match its description in the manifest";
        let hint = "check whether the manifest was edited, or verify the backup with the version \
                    of op-conductor-init that created it";
        findings.push(
            Finding::error(FindingId::BackupServerMismatch, message)
                .in_node(&entry.id)
                .hint(hint),
        );
    }
    findings
}

/// Returns whether `entry` of `manifest` describes a server whose files have the summary `found`.
fn is_described_by(mut found: NodeInfo, entry: &NodeEntry, manifest: &Manifest) -> bool {
    // The head that a release finds depends on the formats that it knows.
    if manifest.tool_version != env!("CARGO_PKG_VERSION") {
        found.unsafe_head.clone_from(&entry.info.unsafe_head);
    }
    found == entry.info
}

/// Removes the finding that the last log entries are on one server only, if that server was running
/// during the backup. It appended those entries after the other servers had been copied.
pub(super) fn ignore_log_ends_of_running_servers(nodes: &[NodeEntry], report: &mut Report) {
    report.findings.retain(|finding| {
        let server_id = finding.place.node.as_ref();
        let was_running = nodes
            .iter()
            .any(|node| node.running && server_id == Some(&node.id));
        !(was_running && finding.is(FindingId::LogEndUnderReplicated))
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Severity;

    fn warning(id: &'static str, server_id: &str) -> Finding {
        Finding::new(id, Severity::Warning, "").in_node(server_id)
    }

    #[test]
    fn length_of_oversized_file_is_a_lower_bound() {
        assert_eq!(describe_len(9, 10), "9");
        assert_eq!(describe_len(11, 10), "at least 11");
    }

    #[test]
    fn only_log_end_finding_of_running_server_is_suppressed() {
        let nodes = [
            NodeEntry {
                running: true,
                ..NodeEntry::new("running")
            },
            NodeEntry::new("stopped"),
        ];
        let mut report = Report::from_findings(vec![
            warning("CLUSTER-015", "running"),
            warning("CLUSTER-015", "stopped"),
            warning("NODE-001", "running"),
        ]);

        ignore_log_ends_of_running_servers(&nodes, &mut report);

        let remaining: Vec<_> = report
            .findings
            .iter()
            .map(|finding| (finding.id, finding.place.node.as_deref()))
            .collect();
        assert_eq!(
            remaining,
            [
                ("CLUSTER-015", Some("stopped")),
                ("NODE-001", Some("running"))
            ]
        );
    }
}
