//! Copies the files of each server into a new backup, and records them in the manifest.
//!
//! A stopped server is locked and copied byte for byte. The `running` module copies the others.
//! If a running server changes a database during the copy, the database is read again, or `rewrite`
//! copies it entry by entry. If an election or a restart makes an earlier copy look rolled back,
//! that server is copied again (`recopy`), up to five times in all. An error that remains is
//! reported.

mod recopy;
mod rewrite;
mod running;
mod size;

use std::fs::{File, Metadata};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

pub(super) use size::estimate_backup_len;

use super::copy::{FileDigest, copy_and_hash, hash_content};
use super::error::{ConcurrentChange, Error};
use super::manifest::{DirectoryEntry, FileEntry, Manifest, NodeEntry, NodeInfo, permission_bits};
use super::verification::ignore_log_ends_of_running_servers;
use crate::bolt;
use crate::durable::{
    AtomicCreate, IoError, Presence, open_file, open_file_no_follow, presence, try_reflink,
};
use crate::report::{Finding, Progress};
use crate::state::copy::{CopiedAs, visit_state_files};
use crate::state::{self, StateDir, Store, Validity, lock_shared};
use crate::verify::{Report, verify_copies};

/// The name of the backup's directory in the stage.
pub(super) const STAGED_DIR: &str = "backup";

/// The maximum number of rounds in which servers are copied until their copies verify.
const MAX_ROUNDS: u32 = 5;
/// The delay after the first such round. It grows linearly.
const ROUND_DELAY: Duration = Duration::from_millis(100);

/// The maximum number of attempts to copy one server that changes during the copy.
const MAX_ATTEMPTS: u32 = 10;
/// The delay after the first such attempt. It doubles up to [`MAX_RETRY_DELAY`].
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(20);
const MAX_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The minimum size of a file that is cloned instead of copied. Cloning first flushes the file's
/// dirty pages, which is not worth it for a small file.
const MIN_REFLINK_LEN: u64 = 1 << 20;

/// A backup under construction.
///
/// In its methods, `source` is the path of an original, and `path` is the path of the copy,
/// relative to the backup.
pub(super) struct BackupWriter<'a> {
    output: AtomicCreate,
    manifest: Manifest,
    /// The findings that apply to the original of a server, but not to its copy.
    source_findings: Vec<Finding>,
    progress: &'a dyn Progress,
}

impl<'a> BackupWriter<'a> {
    /// Returns a writer that fills the existing directory [`STAGED_DIR`] of `output`.
    pub(super) fn new(
        output: AtomicCreate,
        manifest: Manifest,
        progress: &'a dyn Progress,
    ) -> BackupWriter<'a> {
        BackupWriter {
            output,
            manifest,
            source_findings: Vec::new(),
            progress,
        }
    }

    /// Returns the unpublished backup and the manifest that describes it.
    pub(super) fn finish(self) -> (AtomicCreate, Manifest) {
        (self.output, self.manifest)
    }

    /// Copies all servers, verifies the copies, and returns the report. Servers whose copies
    /// fail verification or do not fit together are copied again.
    ///
    /// # Errors
    /// Fails with [`Error::NotSound`] if Raft could not start from the final copies.
    pub(super) fn add_servers(&mut self, dirs: &[StateDir]) -> Result<Report, Error> {
        // An id contains this character if the name of its directory is not valid UTF-8.
        if let Some(dir) = dirs
            .iter()
            .find(|dir| dir.id().contains(char::REPLACEMENT_CHARACTER))
        {
            return Err(Error::Name {
                path: dir.path().to_owned(),
            });
        }

        let mut dirs_to_copy: Vec<&StateDir> = dirs.iter().collect();
        let mut previous_findings = Vec::new();
        let mut round = 1;
        loop {
            for dir in &dirs_to_copy {
                self.add_server(dir)?;
            }
            let report = verify_copies(
                &self.output.path().join(STAGED_DIR),
                None,
                None,
                self.progress,
            )?;

            dirs_to_copy = recopy::servers_to_copy_again(
                dirs,
                &self.manifest.nodes,
                &report,
                &previous_findings,
            );
            if dirs_to_copy.is_empty() || round == MAX_ROUNDS {
                return self.complete_manifest(report);
            }
            for dir in &dirs_to_copy {
                self.remove_server(dir.id())?;
            }
            previous_findings = report.findings;
            sleep(ROUND_DELAY * round);
            round += 1;
        }
    }

    /// Records the state of each server from `report`, and sorts the manifest. Fails if Raft could
    /// not start from the copies.
    fn complete_manifest(&mut self, mut report: Report) -> Result<Report, Error> {
        report.findings.append(&mut self.source_findings);
        if !Validity::new(&report.findings).is_usable() {
            return Err(Error::NotSound {
                findings: report.findings,
            });
        }

        let manifest = &mut self.manifest;
        for entry in &mut manifest.nodes {
            let node = report.nodes.iter().find(|node| node.id == entry.id);
            // Verification does not see a server whose copy has no state at all.
            let Some(node) = node else {
                return Err(state::Error::NoState {
                    path: PathBuf::from(&entry.id),
                }
                .into());
            };
            entry.info = NodeInfo::from(node);
            if node.has_unknown_head() {
                manifest.unknown_heads.insert(node.id.clone());
            }
        }
        ignore_log_ends_of_running_servers(&manifest.nodes, &mut report);

        manifest.nodes.sort_by(|left, right| left.id.cmp(&right.id));
        manifest
            .directories
            .sort_by(|left, right| left.path.cmp(&right.path));
        manifest
            .files
            .sort_by(|left, right| left.path.cmp(&right.path));
        Ok(report)
    }

    /// Copies one server, and adds it to the manifest.
    fn add_server(&mut self, dir: &StateDir) -> Result<(), Error> {
        // The lock is available only if the server is stopped. It is held until the copy is done.
        let lock = lock_shared(dir)?;
        let is_running = lock.is_none();

        let rewritten = if is_running {
            self.retry_while_changing(dir, Self::copy_running_server)?
        } else {
            self.retry_while_changing(dir, Self::copy_stopped_server)?;
            Vec::new()
        };
        self.manifest.nodes.push(NodeEntry {
            running: is_running,
            rewritten,
            ..NodeEntry::new(dir.id())
        });
        Ok(())
    }

    /// Calls `copy`. If the server changes during the call, discards the partial copy and retries
    /// with backoff.
    fn retry_while_changing<T>(
        &mut self,
        dir: &StateDir,
        copy: fn(&mut Self, &StateDir) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut attempts = 1;
        let mut delay = INITIAL_RETRY_DELAY;
        loop {
            self.progress.begin_phase("copying");
            self.progress.expect(estimate_backup_len(dir));
            let last = match copy(self, dir) {
                Err(Error::Moving { last, .. }) => last,
                result => return result,
            };
            if attempts == MAX_ATTEMPTS {
                return Err(Error::Moving {
                    path: dir.path().to_owned(),
                    attempts,
                    last,
                });
            }

            self.remove_server(dir.id())?;
            sleep(delay);
            attempts += 1;
            delay = (2 * delay).min(MAX_RETRY_DELAY);
        }
    }

    /// Discards the complete or partial copy of the server `id`.
    fn remove_server(&mut self, id: &str) -> Result<(), Error> {
        self.manifest.remove_server(id);
        self.source_findings
            .retain(|finding| finding.place.node.as_deref() != Some(id));
        if presence(&self.staged_path(id))? != Presence::Absent {
            self.output.remove(Path::new(STAGED_DIR).join(id))?;
        }
        Ok(())
    }

    /// Copies the Raft state of a server that is locked, and so cannot change.
    fn copy_stopped_server(&mut self, dir: &StateDir) -> Result<(), Error> {
        visit_state_files(dir, &mut |kind, source, relative_path| {
            let path = match relative_path.to_str() {
                Some("") => dir.id().to_owned(),
                Some(relative_path) => format!("{}/{relative_path}", dir.id()),
                None => {
                    return Err(Error::Name {
                        path: source.to_owned(),
                    });
                }
            };
            match kind {
                CopiedAs::Directory => self.add_directory(source, &path),
                CopiedAs::Database => self.add_database(source, &path),
                CopiedAs::File => self.add_file(source, &path),
                CopiedAs::Other => Err(Error::Unusual {
                    path: source.to_owned(),
                }),
            }
        })
    }

    /// Creates the copy of a directory, without its content.
    fn add_directory(&mut self, source: &Path, path: &str) -> Result<(), Error> {
        let metadata = source
            .metadata()
            .map_err(IoError::context("inspecting", source))?;
        let entry = DirectoryEntry::new(path, &metadata);
        // The user who creates a backup must be able to remove it.
        self.output
            .create_dir(Path::new(STAGED_DIR).join(path), entry.mode | 0o700)?;
        self.manifest.directories.push(entry);
        Ok(())
    }

    /// Copies the used part of a stopped server's database, if it exists. A symbolic link is
    /// followed, because the database may be on another disk.
    fn add_database(&mut self, source: &Path, path: &str) -> Result<(), Error> {
        if presence(source)? == Presence::Absent {
            return Ok(());
        }
        // An unreadable database is copied in full, so that verification can report the problem.
        let max_len = Store::read(source).map_or(u64::MAX, |store| store.copied_len());
        let file = open_file(source).map_err(IoError::context("reading", source))?;
        self.add_open_file(file, max_len, source, path)
    }

    /// Copies an entire file, without following a symbolic link.
    pub(super) fn add_file(&mut self, source: &Path, path: &str) -> Result<(), Error> {
        let file = open_file_no_follow(source).map_err(IoError::context("reading", source))?;
        self.add_open_file(file, u64::MAX, source, path)
    }

    /// Copies at most `max_len` bytes of `file`, which must not be modified concurrently.
    fn add_open_file(
        &mut self,
        file: File,
        max_len: u64,
        source: &Path,
        path: &str,
    ) -> Result<(), Error> {
        let metadata = file
            .metadata()
            .map_err(IoError::context("reading", source))?;
        let mut target = self.create_file(path, &metadata)?;
        let target_path = self.staged_path(path);

        // A clone always covers the entire file.
        let should_clone = (MIN_REFLINK_LEN..=max_len).contains(&metadata.len());
        let digest = if should_clone && try_reflink(&file, &target) {
            // Hashing the clone instead of the original caches it for the verification that
            // follows.
            hash_content(&mut target, &target_path, self.progress)?
        } else {
            copy_and_hash(
                &mut file.take(max_len),
                source,
                Some(&target),
                &target_path,
                self.progress,
            )?
        };
        self.record_file(path, &metadata, digest);
        Ok(())
    }

    /// Creates an empty file that has the mode of the original and is readable by its owner.
    fn create_file(&mut self, path: &str, original: &Metadata) -> Result<File, Error> {
        let mode = permission_bits(original) | 0o400;
        Ok(self
            .output
            .create_file(Path::new(STAGED_DIR).join(path), mode)?)
    }

    /// Adds a copied file to the manifest.
    fn record_file(&mut self, path: &str, original: &Metadata, digest: FileDigest) {
        self.manifest
            .files
            .push(FileEntry::new(path, original, digest.len, digest.sha256));
    }

    /// Returns the current location of `path`, which is in the stage.
    fn staged_path(&self, path: &str) -> PathBuf {
        self.output.path().join(STAGED_DIR).join(path)
    }
}

/// Returns a function for `map_err` that adds the database's path to a bolt error.
fn bolt_error(path: &Path) -> impl Fn(bolt::Error) -> Error {
    move |source| Error::Bolt {
        path: path.to_owned(),
        source,
    }
}

/// Returns the error that makes `retry_while_changing` retry. That method fills in the path and the
/// number of attempts when it gives up.
fn changed_during_copy(change: ConcurrentChange) -> Error {
    Error::Moving {
        path: PathBuf::new(),
        attempts: 1,
        last: change,
    }
}
