//! Compares servers inside a backup with its manifest, and records each mismatch as corruption of
//! that server.

use std::collections::hash_map::{Entry, HashMap};
use std::path::{Path, PathBuf};

use super::facts::{Corruption, ServerFacts};
use super::input::Input;
use crate::backup::{self, Backup, BackupContent, MANIFEST_FILE};
use crate::durable::{Presence, parent, presence};
use crate::recover::error::Error;
use crate::report::{Finding, FindingId, Severity};
use crate::state::origin::real_locations;
use crate::state::{PathKind, ServerDirs, StateDir};

/// Results of comparing backups with their manifests, so that each backup is hashed only once.
#[derive(Debug, Default)]
pub(super) struct BackupChecksums {
    findings_by_backup: HashMap<PathBuf, Vec<Finding>>,
}

impl BackupChecksums {
    /// Reads server directories. Those that are part of a backup are also checked against its
    /// manifest.
    pub(super) fn read_servers(&mut self, servers: &ServerDirs) -> Result<Vec<Input>, Error> {
        let mut inputs = Input::read_all(servers)?;
        for input in inputs.iter_mut().filter(|input| input.is_copy()) {
            for location in real_locations(&StateDir::new(&input.path)) {
                let id = location.file_name().unwrap_or_default().to_string_lossy();
                let findings = self.cached_findings(parent(&location))?;
                add_checksum_mismatches(&mut input.facts, findings, &id);
            }
        }
        Ok(inputs)
    }

    /// Returns the checksum findings of the backup in `root`, which are computed on first use.
    fn cached_findings(&mut self, root: &Path) -> Result<&[Finding], Error> {
        match self.findings_by_backup.entry(root.to_owned()) {
            Entry::Occupied(cached) => Ok(cached.into_mut()),
            Entry::Vacant(slot) => Ok(slot.insert(verify_checksums(root)?)),
        }
    }
}

/// Compares the backup in `root` with its manifest. Without a valid manifest, there are no
/// findings.
fn verify_checksums(root: &Path) -> Result<Vec<Finding>, Error> {
    match Backup::open(root) {
        Ok(backup) if !backup.by_go_tool() => {
            Ok(BackupContent::read(&backup, "recover", &())?.findings)
        }
        // The checksums exist but are unreadable, so the servers must not pass as unchanged.
        Err(error @ backup::Error::Io(_))
            if presence(&root.join(MANIFEST_FILE))? != Presence::Absent =>
        {
            Err(error.into())
        }
        _ => Ok(Vec::new()),
    }
}

/// Records those of a backup's `findings` that concern its server `id` as corruption in `facts`.
///
/// They are inserted at the front, because a plan reports only the first corruption of an input.
pub(super) fn add_checksum_mismatches(facts: &mut ServerFacts, findings: &[Finding], id: &str) {
    let mismatches = findings
        .iter()
        .filter(|finding| affects_server(finding, id))
        .map(|finding| Corruption {
            id: finding.id.to_owned(),
            message: format!("{}: {}", finding.place, finding.message),
        });
    facts.corruption.splice(0..0, mismatches);
}

/// Returns whether a finding about a backup affects this server: one of its files is changed or
/// missing, Raft would read a snapshot file that the manifest does not list, or the manifest is
/// changed. Other unlisted files, such as the `.DS_Store` of macOS, affect no server.
fn affects_server(finding: &Finding, id: &str) -> bool {
    let file = finding.place.file.as_deref().unwrap_or_default();
    match file
        .strip_prefix(id)
        .and_then(|rest| rest.strip_prefix('/'))
    {
        Some(relative_path) => {
            finding.severity == Severity::Error
                || PathKind::from_path(relative_path) == PathKind::SnapshotFile
        }
        None => finding.is(FindingId::BackupSumsMismatch) && finding.severity == Severity::Error,
    }
}
