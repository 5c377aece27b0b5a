//! The `backup` operation: checks the arguments, copies the servers, and publishes the result.

use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::activity::{StateActivity, head_timestamps};
use super::archive::{self, EXTENSION};
use super::destination::{BackupDestination, BackupOptions};
use super::error::Error;
use super::manifest::{Layout, MANIFEST_FILE, Manifest, SUMS_FILE};
use super::names::{backup_name, candidate_names, holds_live_state};
use super::open::{Backup, BackupFormat};
use super::reserve::Reserve;
use super::state_in_use::check_state_is_in_use;
use super::writer::{BackupWriter, STAGED_DIR, estimate_backup_len};
use super::{BACKUP_DIR_MODE, METADATA_FILE_MODE};
use crate::durable::{self, AtomicCreate, Directory, Flock, IoError, Presence, presence, sha256};
use crate::host::Processes;
use crate::report::{Finding, FindingId, Progress, Severity};
use crate::state::origin::real_locations;
use crate::state::{CLUSTER_FILE, PathKind, ServerDirs, StateDir, Validity, dir};
use crate::verify::check_unmounted_volumes;

/// The name of the archive in the stage.
const STAGED_ARCHIVE: &str = "archive";

/// A backup that was just created.
#[derive(Debug)]
pub struct NewBackup {
    /// The path of the directory or archive.
    pub path: PathBuf,
    /// The description of the backup's content.
    pub manifest: Manifest,
    /// The findings that did not prevent the backup. If one is an error, the backup is invalid, or is
    /// not of the state that op-conductor uses.
    pub findings: Vec<Finding>,
    /// The files that were not copied, because they are not part of Raft's state.
    pub left_out: Vec<PathBuf>,
    /// Whether the servers were receiving blocks.
    pub(crate) activity: StateActivity,
    /// The file systems of the servers.
    pub(crate) reserve: Reserve,
}

impl NewBackup {
    /// Returns whether the backup passes verification, whether or not its state is the one in use.
    pub(crate) fn is_valid(&self) -> bool {
        let mut findings = self.findings.clone();
        findings.retain(|finding| !finding.is(FindingId::BackupOfAbandonedState));
        Validity::new(&findings).passes()
    }
}

/// Creates a new backup in `backup_dir`. `state_dir` is a server's directory, or a directory that
/// contains those of several servers.
///
/// # Example
/// This backs up three servers to an archive, and restores them to a new directory.
///
/// ```
/// use std::time::Duration;
///
/// use op_conductor_init::backup::{self, BackupFormat};
/// use op_conductor_init::restore::{self, RestoreOptions};
/// # use op_conductor_init::cluster::{ClusterSpec, SpecText};
/// # use op_conductor_init::{durable::Root, generate, plan::Plan};
/// # let temp = tempfile::tempdir()?;
/// # let state_dir = temp.path().join("raft-state");
/// # let text = SpecText::new("n1:50050,n2:50050,n3:50050", "n1,n2,n3", "n1");
/// # let spec = ClusterSpec::parse(&text)?;
/// # let root = Root::open(&state_dir, None, Duration::ZERO)?;
/// # generate::write(&Plan::new(&spec), root, &Default::default())?;
/// # let backup_dir = temp.path().join("backups");
/// # let destination = temp.path().join("restored");
///
/// let format = BackupFormat::Archive;
/// let lock_timeout = Duration::from_secs(1);
/// let archive = backup::backup(&state_dir, &backup_dir, format, lock_timeout, &())?;
///
/// let options = RestoreOptions::new(&archive.path, &destination);
/// let restored = restore::prepare(&options, &())?.apply()?;
/// assert_eq!(restored.plan.nodes.len(), 3);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub fn backup<'a>(
    state_dir: &Path,
    backup_dir: &Path,
    options: impl Into<BackupOptions<'a>>,
    lock_timeout: Duration,
    progress: &dyn Progress,
) -> Result<NewBackup, Error> {
    let options = options.into();
    let destination = BackupDestination {
        directory: backup_dir,
        name: options.name,
        format: options.format,
    };
    let mut state_dirs = vec![state_dir];
    state_dirs.extend(options.other_state_dirs.iter().map(PathBuf::as_path));

    let _locks = lock_sources(&find_sources(&state_dirs)?, lock_timeout)?;
    // The command that held a lock may have added servers, so they are searched again.
    let sources = find_sources(&state_dirs)?;
    let server_dirs: Vec<StateDir> = sources.iter().flat_map(ServerDirs::dirs).cloned().collect();
    for servers in &sources {
        servers.refuse_uninspected_members(&[])?;
    }
    check_unique_ids(&server_dirs)?;
    check_outside_state(destination.directory, &state_dirs, &server_dirs)?;
    check_holds_no_state(destination.directory, &server_dirs)?;
    check_not_interrupted(&sources)?;
    check_databases_not_replaced(&server_dirs)?;

    let total_len = server_dirs.iter().map(estimate_backup_len).sum();
    let reserve = Reserve::new(&server_dirs);
    let output = begin_output(destination, total_len, &reserve)?;

    let mut writer = BackupWriter::new(output, empty_manifest(&state_dirs, &sources), progress);
    if let Some(cluster_file) = find_cluster_file(&sources)? {
        writer.add_file(&cluster_file, CLUSTER_FILE)?;
    }
    let mut report = writer.add_servers(&server_dirs)?;
    for servers in &sources {
        // The backup of the other servers is valid, but is not the complete one that was expected.
        let omitted = check_unmounted_volumes(servers, &report.nodes, &report.configuration());
        report.add(omitted.into_iter().map(|error| Finding {
            severity: Severity::Warning,
            ..error
        }));
    }
    // The locks do not cover every directory, so a replacement may have begun during the copy.
    check_not_interrupted(&sources)?;
    check_databases_not_replaced(&server_dirs)?;

    let (output, mut manifest) = writer.finish();
    manifest.head_timestamps = head_timestamps(&report.nodes);
    manifest.network.clone_from(&report.network);
    let path = publish(output, &manifest, destination, &reserve, progress)?;
    // This follows the publication, because it may wait for another volume or for a name server.
    report.add(check_state_is_in_use(&manifest, &server_dirs));
    let left_out = sources.iter().flat_map(find_excluded_files).collect();
    let activity = StateActivity::new(&report.nodes, manifest.created);
    Ok(NewBackup {
        path,
        manifest,
        findings: report.findings,
        left_out,
        activity,
        reserve,
    })
}

fn find_sources(state_dirs: &[&Path]) -> Result<Vec<ServerDirs>, Error> {
    state_dirs
        .iter()
        .map(|path| Ok(ServerDirs::find(path)?))
        .collect()
}

/// Fails if two of the directories belong to the same server id.
fn check_unique_ids(server_dirs: &[StateDir]) -> Result<(), Error> {
    let mut ids = HashSet::new();
    for dir in server_dirs {
        if !ids.insert(dir.id()) {
            return Err(Error::Twice {
                id: dir.id().to_owned(),
            });
        }
    }
    Ok(())
}

/// Fails if `backup_dir` is inside a directory that is backed up, even through a link or a mount.
fn check_outside_state(
    backup_dir: &Path,
    state_dirs: &[&Path],
    server_dirs: &[StateDir],
) -> Result<(), Error> {
    let copied_dirs: Vec<PathBuf> = server_dirs.iter().flat_map(StateDir::directories).collect();
    for state_dir in state_dirs
        .iter()
        .copied()
        .chain(copied_dirs.iter().map(PathBuf::as_path))
    {
        if durable::is_within(backup_dir, [state_dir])? {
            return Err(Error::Inside {
                backup_dir: backup_dir.to_owned(),
                state_dir: state_dir.to_owned(),
            });
        }
    }
    Ok(())
}

/// Fails if `backup_dir` contains Raft state, which suggests that the user swapped the arguments.
/// Once that state is lost, `verify` would also read the backup in its place.
fn check_holds_no_state(backup_dir: &Path, server_dirs: &[StateDir]) -> Result<(), Error> {
    let ids: Vec<&str> = server_dirs.iter().map(StateDir::id).collect();
    if holds_live_state(backup_dir, &ids)? {
        return Err(Error::HoldsState {
            path: backup_dir.to_owned(),
        });
    }
    Ok(())
}

/// Locks the state directories, so that no replacement begins during the backup. The parent of a
/// single server's directory is not locked if this user cannot read it. The locks of the databases
/// still keep the copy of that server consistent.
fn lock_sources(
    sources: &[ServerDirs],
    lock_timeout: Duration,
) -> Result<Vec<Flock<Directory>>, Error> {
    let mut locks = Vec::new();
    for servers in sources {
        match durable::lock_shared(servers.root(), lock_timeout) {
            Ok(lock) => locks.push(lock),
            Err(durable::Error::Io(error))
                if servers.is_single_server()
                    && error.kind() == io::ErrorKind::PermissionDenied => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(locks)
}

/// Fails if an interrupted replacement may have left the state partly old and partly new. Its stage
/// can be in a state directory or in a server's own directory.
fn check_not_interrupted(sources: &[ServerDirs]) -> Result<(), Error> {
    for servers in sources {
        let server_paths = servers.dirs().iter().map(StateDir::path);
        let directories = std::iter::once(servers.root()).chain(server_paths);
        if let Some(stage) = durable::find_interrupted_stage(directories)? {
            return Err(Error::Pending { stage });
        }
    }
    Ok(())
}

/// Fails if a server runs on databases that are no longer in its directory. The files that are there
/// instead are not locked, and would pass as the state of a stopped server.
fn check_databases_not_replaced(server_dirs: &[StateDir]) -> Result<(), Error> {
    let locations: Vec<PathBuf> = server_dirs.iter().flat_map(real_locations).collect();
    match Processes::local().find_writer_of_deleted(locations.iter().map(PathBuf::as_path)) {
        Some(writer) => Err(dir::Error::from_writer(writer).into()),
        None => Ok(()),
    }
}

/// Creates the stage for a backup of `total_len` bytes, and checks that there is space for it.
fn begin_output(
    destination: BackupDestination<'_>,
    total_len: u64,
    reserve: &Reserve,
) -> Result<AtomicCreate, Error> {
    let backup_dir = destination.directory;
    let mut output = AtomicCreate::begin(backup_dir)?;
    let needed = match destination.format {
        BackupFormat::Directory => total_len,
        // An archive is packed from the directory, so both exist at the same time.
        BackupFormat::Archive => total_len.saturating_mul(2),
    };
    durable::ensure_free_space(backup_dir, needed, |free| Error::NoSpace {
        path: backup_dir.to_owned(),
        needed,
        free,
    })?;
    reserve.check_directory(backup_dir, needed)?;
    output.create_dir(STAGED_DIR, BACKUP_DIR_MODE)?;
    Ok(output)
}

/// Returns a manifest that records the source and its layout, but no content yet.
fn empty_manifest(state_dirs: &[&Path], sources: &[ServerDirs]) -> Manifest {
    let layout = match sources {
        [only] if only.is_single_server() => Layout::Node,
        _ => Layout::Nodes,
    };
    let source = match state_dirs.first() {
        Some(path) => std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf()),
        None => PathBuf::new(),
    };
    Manifest::new(&source, layout)
}

/// Returns the first `cluster.json` that is a regular file. A symbolic link is ignored, because it
/// could expose a file that only the current user is allowed to read.
fn find_cluster_file(sources: &[ServerDirs]) -> Result<Option<PathBuf>, IoError> {
    for servers in sources {
        let path = servers.root().join(CLUSTER_FILE);
        if !path.is_symlink() && presence(&path)? == Presence::File {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Adds the manifest and the checksum file, reads the backup back, and gives it its final name.
fn publish(
    mut output: AtomicCreate,
    manifest: &Manifest,
    destination: BackupDestination<'_>,
    reserve: &Reserve,
    progress: &dyn Progress,
) -> Result<PathBuf, Error> {
    let manifest_bytes = manifest.encode();
    output.write_file(
        Path::new(STAGED_DIR).join(MANIFEST_FILE),
        &manifest_bytes,
        METADATA_FILE_MODE,
    )?;
    let checksums = manifest.format_checksums(&sha256(&manifest_bytes));
    output.write_file(
        Path::new(STAGED_DIR).join(SUMS_FILE),
        checksums.as_bytes(),
        METADATA_FILE_MODE,
    )?;

    let name = backup_name(manifest);
    let (staged_name, extension) = match destination.format {
        BackupFormat::Directory => (STAGED_DIR, ""),
        BackupFormat::Archive => {
            convert_to_archive(&mut output, manifest, &name, progress)?;
            (STAGED_ARCHIVE, EXTENSION)
        }
    };

    // The size was only estimated, and the servers may have written meanwhile.
    reserve.check_directory(destination.directory, 0)?;
    progress.begin_phase("syncing");
    if Backup::open(&output.path().join(staged_name))?.manifest() != manifest {
        return Err(Error::NotSound {
            findings: Vec::new(),
        });
    }
    // A cluster.json that everyone may read discloses nothing, whoever owns it.
    let private_files = manifest
        .files
        .iter()
        .filter(|file| file.path != CLUSTER_FILE || file.mode & 0o004 == 0);
    output.inherit_owner(private_files.map(|file| file.uid))?;
    Ok(match destination.name {
        Some(chosen) => output.publish(staged_name, [chosen.to_owned()])?,
        None => output.publish(staged_name, candidate_names(&name, extension))?,
    })
}

/// Packs the staged directory into an archive, removes the directory, and fails if the archive does
/// not match the manifest.
fn convert_to_archive(
    output: &mut AtomicCreate,
    manifest: &Manifest,
    name: &str,
    progress: &dyn Progress,
) -> Result<(), Error> {
    let directory = output.path().join(STAGED_DIR);
    let archive_path = output.path().join(STAGED_ARCHIVE);
    let file = output.create_file(STAGED_ARCHIVE, METADATA_FILE_MODE)?;
    archive::pack(&directory, name, manifest, &file, progress)
        .map_err(IoError::context("writing", &archive_path))?;

    let findings = Backup::open(&archive_path)?.check_files_in_place(progress)?;
    output.remove(STAGED_DIR)?;
    if !findings.is_empty() {
        return Err(Error::NotSound { findings });
    }
    Ok(())
}

/// Returns the paths that a backup omits: entries that do not belong to Raft, and a `cluster.json`
/// that is not a regular file.
fn find_excluded_files(servers: &ServerDirs) -> Vec<PathBuf> {
    let mut excluded: Vec<PathBuf> = servers
        .stray_files()
        .iter()
        .map(|name| servers.root().join(name))
        .collect();

    let cluster_file = servers.root().join(CLUSTER_FILE);
    if cluster_file
        .symlink_metadata()
        .is_ok_and(|metadata| !metadata.is_file())
    {
        excluded.push(cluster_file);
    }

    for dir in servers.dirs() {
        let Ok(Some(names)) = dir.contents() else {
            continue;
        };
        for name in names {
            if matches!(
                PathKind::from_path(&name),
                PathKind::Foreign | PathKind::OtherStore
            ) {
                excluded.push(dir.path().join(name));
            }
        }
    }
    excluded
}
