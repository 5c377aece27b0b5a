//! Conditions of a start besides the state: the user that op-conductor runs as, the volume, and the
//! kernel.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::Report;
use super::access::{self, User};
use super::outlook::VolumeFault;
use crate::durable::{IoError, Volume, free_files, linux_version};
use crate::report::{Finding, FindingId, Severity};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::{Growth, Node};

/// bbolt makes a file longer by so many bytes at a time. (bbolt db.go DefaultAllocSize)
const STEP: u64 = 16 << 20;
/// A start writes a term, a vote and an entry, and the first block is an entry, too.
const NEXT_WRITES: u64 = 1 << 20;
/// A snapshot is a directory with two files.
const FILES_OF_SNAPSHOT: u64 = 3;

/// Something on the host that speaks against starting some servers.
pub(crate) struct Objection {
    /// Ids of the servers that it concerns.
    servers: Vec<String>,
    finding: Finding,
    /// Set if the finding is about a volume that cannot be written to, or soon will be.
    volume_fault: Option<VolumeFault>,
}

impl Objection {
    /// Returns an objection that concerns `servers`. If that is one server, the finding names it.
    fn new(servers: &[String], finding: Finding, volume_fault: Option<VolumeFault>) -> Objection {
        let finding = if let [only] = servers {
            finding.in_node(only)
        } else {
            finding
        };
        Objection {
            servers: servers.to_vec(),
            finding,
            volume_fault,
        }
    }

    /// Returns whether the objection is a volume that is mounted read-only.
    pub(crate) fn is_read_only(&self) -> bool {
        self.volume_fault == Some(VolumeFault::ReadOnly)
    }
}

/// Returns what is wrong with a volume that lacks writable space.
fn volume_fault(volume: &Volume) -> VolumeFault {
    if volume.is_read_only {
        VolumeFault::ReadOnly
    } else {
        VolumeFault::Full
    }
}

/// The machine on which servers will start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Site {
    /// The kernel's release, as `uname -r` prints it.
    pub kernel: String,
    /// The user that op-conductor will run as; when it isn't known, the owner of each directory.
    pub user: Option<User>,
    /// The volume of each server's directory, by the server's id.
    pub volumes: BTreeMap<String, Volume>,
}

/// Forecast for one volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeForecast {
    /// The volume.
    pub volume: Volume,
    /// Ids of the servers that write to it.
    pub nodes: Vec<String>,
    /// Growth of their logs together; none when it can't be determined.
    pub growth: Option<Growth>,
}

impl Site {
    /// This machine, for servers whose directories are here.
    ///
    /// # Errors
    /// Fails if a directory can't be looked at.
    pub fn here(nodes: &[Node], user: Option<User>) -> Result<Site, IoError> {
        let volume = |node: &Node| Ok((node.id.clone(), Volume::of(&node.path)?));
        let kernel = rustix::system::uname()
            .release()
            .to_string_lossy()
            .into_owned();
        Ok(Site {
            kernel,
            user,
            volumes: nodes.iter().map(volume).collect::<Result<_, _>>()?,
        })
    }

    /// The volumes, each with the servers of `nodes` that are on it.
    pub fn forecast(&self, nodes: &[Node]) -> Vec<VolumeForecast> {
        let mut found: Vec<VolumeForecast> = Vec::new();
        for node in nodes {
            let Some(volume) = self.volumes.get(&node.id) else {
                continue;
            };
            let growth = node.growth();
            match found
                .iter_mut()
                .find(|known| known.volume.device == volume.device)
            {
                Some(known) => {
                    known.nodes.push(node.id.clone());
                    known.growth = [known.growth, growth]
                        .into_iter()
                        .flatten()
                        .reduce(Growth::plus);
                }
                None => found.push(VolumeForecast {
                    volume: volume.clone(),
                    nodes: vec![node.id.clone()],
                    growth,
                }),
            }
        }
        found
    }

    /// Returns what speaks against starting `nodes` on this host.
    fn objections(&self, nodes: &[Node]) -> Vec<Objection> {
        let mut objections = Vec::new();
        for forecast in self.forecast(nodes) {
            let VolumeForecast {
                volume,
                nodes: servers,
                ..
            } = &forecast;
            if let Some(finding) = room(&forecast) {
                objections.push(Objection::new(servers, finding, Some(volume_fault(volume))));
            }
            for finding in [file_system(volume), fast_commits(volume, &self.kernel)]
                .into_iter()
                .flatten()
            {
                objections.push(Objection::new(servers, finding, None));
            }
        }
        for node in nodes {
            let servers = std::slice::from_ref(&node.id);
            for (finding, fault) in check_parts(node) {
                objections.push(Objection::new(servers, finding, Some(fault)));
            }
            let inaccessible = match self.user.clone().or_else(|| access::owner_of(node)) {
                Some(user) => access::check_for(&user, node),
                None => access::against_parent(node).into_iter().collect(),
            };
            objections.extend(
                inaccessible
                    .into_iter()
                    .map(|finding| Objection::new(servers, finding, None)),
            );
        }
        objections
    }
}

impl Report {
    /// Adds what speaks against a start of these servers on `site`.
    pub fn preflight(&mut self, site: &Site) {
        // The owners of the directories are judged again, as those who start it.
        self.findings
            .retain(|finding| !finding.is(FindingId::FilesNotAccessible));
        self.add_objections(site.objections(&self.nodes));
    }

    /// Adds the errors that keep op-conductor from starting on this host.
    ///
    /// An objection for which `applies` is false, as for a copy, becomes a note if it is about a
    /// volume, and is dropped otherwise.
    pub(crate) fn check_start(&mut self, user: Option<User>, applies: impl Fn(&Objection) -> bool) {
        let Ok(site) = Site::here(&self.nodes, user) else {
            return;
        };
        let mut kept = Vec::new();
        for mut objection in site.objections(&self.nodes) {
            if objection.finding.severity != Severity::Error {
                continue;
            }
            if applies(&objection) {
                let place = &objection.finding.place;
                self.findings.retain(|known| {
                    !(known.is(FindingId::FilesNotAccessible) && known.place == *place)
                });
                kept.push(objection);
            } else if objection.volume_fault.is_some() {
                objection.finding.id = FindingId::CopyNotWritable.code();
                objection.finding.severity = Severity::Note;
                kept.push(objection);
            }
        }
        self.add_objections(kept);
    }

    /// Adds the findings, and updates the forecast for the servers that an error keeps from
    /// starting.
    fn add_objections(&mut self, objections: Vec<Objection>) {
        for Objection {
            servers,
            finding,
            volume_fault,
        } in &objections
        {
            if finding.severity == Severity::Error {
                self.outlook.block_start(servers, finding);
            }
            self.outlook
                .volume_faults
                .extend(finding.kind().zip(*volume_fault));
        }
        self.update_election();
        self.add(objections.into_iter().map(|objection| objection.finding));
    }
}

/// Whether the volume takes what the logs need until snapshots cut off as much as is added.
fn room(forecast: &VolumeForecast) -> Option<Finding> {
    let VolumeForecast { volume, growth, .. } = forecast;
    let finding = |severity, message: String| {
        let hint = "enlarge the volume, or delete unrelated files from it. To shrink a database that has free pages, run \
             `compact` with --output-dir on another disk";
        Some(Finding::with_severity(FindingId::VolumeFullOrReadOnly, severity, message).hint(hint))
    };
    if volume.is_read_only {
        let message = "the volume is mounted read-only, so op-conductor cannot start on it";
        return Some(Finding::error(FindingId::VolumeFullOrReadOnly, message));
    }
    if volume.free < STEP {
        let message = format!(
            "the volume has only {} bytes free, but bbolt grows a file by up to {STEP} bytes at a time. Raft panics \
             if the disk is full",
            volume.free
        );
        // bbolt takes the free pages of a file first.
        let free = volume
            .free
            .saturating_add(growth.map_or(0, |growth| growth.free_bytes));
        return finding(
            if free < NEXT_WRITES {
                Severity::Error
            } else {
                Severity::Warning
            },
            message,
        );
    }
    let growth = growth
        .filter(|growth| growth.bytes_to_come > volume.free.saturating_add(growth.free_bytes))?;
    let hours = growth.hours_to_fill(volume.free)?;
    let message = format!(
        "the volume will be full in {hours} hours. It has {} bytes free, and the Raft logs grow by {} bytes per hour \
         and need {} more bytes before compaction limits their size",
        volume.free, growth.bytes_per_hour, growth.bytes_to_come
    );
    finding(Severity::Warning, message)
}

/// Checks that files can be created in a server's directory, and that each part of it that is on
/// another volume, by a mount or a symbolic link, can be written to.
fn check_parts(node: &Node) -> Vec<(Finding, VolumeFault)> {
    let mut faults = Vec::new();
    let snapshot_len = node
        .snapshots
        .listed
        .first()
        .map_or(0, |newest| newest.size)
        .max(NEXT_WRITES);
    for (name, needed) in [
        (LOG_FILE, STEP),
        (STABLE_FILE, NEXT_WRITES),
        (SNAPSHOTS_DIR, snapshot_len),
    ] {
        let path = node.path.join(name);
        if device_of(&path) != device_of(&node.path)
            && let Ok(volume) = Volume::of(&path)
            && let Some(finding) = room_of_part(name, &volume, needed)
        {
            faults.push((finding, volume_fault(&volume)));
        }
    }
    // raft tries its rights in snapshots/ with a new file. (hashicorp/raft file_snapshot.go
    // testPermissions)
    let snapshots = node.path.join(SNAPSHOTS_DIR);
    let directory = if snapshots.is_dir() {
        &snapshots
    } else {
        &node.path
    };
    if let Some(finding) = free_files(directory).and_then(room_for_files) {
        faults.push((finding, VolumeFault::Full));
    }
    faults
}

fn device_of(path: &Path) -> Option<u64> {
    path.metadata().ok().map(|metadata| metadata.dev())
}

/// Whether this many new files are enough.
fn room_for_files(count: u64) -> Option<Finding> {
    let (severity, what) = match count {
        0 => (
            Severity::Error,
            "Raft cannot create files and does not start (\"permissions test failed\")",
        ),
        1..FILES_OF_SNAPSHOT => (Severity::Warning, "Raft cannot write its next snapshot"),
        _ => return None,
    };
    let message = format!("the volume is running out of inodes ({count} free), so {what}");
    Some(
        Finding::with_severity(FindingId::VolumeFullOrReadOnly, severity, message)
            .in_file(SNAPSHOTS_DIR)
            .hint("delete unneeded files from the volume"),
    )
}

/// Whether a part of a server's directory with a volume of its own can be written to.
fn room_of_part(name: &str, volume: &Volume, needed: u64) -> Option<Finding> {
    if volume.is_read_only {
        let message = "this path is on a separate volume that is mounted read-only, so op-conductor cannot start";
        return Some(Finding::error(FindingId::VolumeFullOrReadOnly, message).in_file(name));
    }
    if volume.free >= needed {
        return None;
    }
    let (severity, what) = match name {
        SNAPSHOTS_DIR => (
            Severity::Warning,
            "The next snapshot will not fit, and without snapshots the log keeps growing",
        ),
        _ if volume.free < NEXT_WRITES => (Severity::Error, "Raft panics if the disk is full"),
        _ => (
            Severity::Warning,
            "bbolt grows a file by up to 16 MiB at a time, and Raft panics if the disk is full",
        ),
    };
    let message = format!(
        "this path is on a separate volume that has only {} bytes free. {what}",
        volume.free
    );
    let hint = "enlarge the volume, or delete unrelated files from it";
    Some(
        Finding::with_severity(FindingId::VolumeFullOrReadOnly, severity, message)
            .in_file(name)
            .hint(hint),
    )
}

/// The known objection to a database on a kind of file system.
fn objection(kind: &str) -> Option<(Severity, &'static str)> {
    let network = "where locking and fsync depend on the file server and the mount options. Two servers could open the same \
         database, and committed entries could be lost";
    Some(match kind {
        // bbolt #102, boltdb #459, #592
        "9p" | "vboxsf" | "prl_fs" | "fuse.vmhgfs-fuse" | "jffs2" => (
            Severity::Warning,
            "where bbolt's memory mapping fails with \"invalid argument\" or returns stale data",
        ),
        // docker/for-mac #6690, #7494
        "virtiofs" | "fakeowner" | "fuse.grpcfuse" | "fuse.osxfs" | "osxfs" => (
            Severity::Warning,
            "which shares files between a virtual machine and its host, and is known to return stale data",
        ),
        // bbolt #257, boltdb #690
        "nfs" | "nfs4" | "cifs" | "smb3" | "smbfs" | "afs" | "ncpfs" => {
            (Severity::Warning, network)
        }
        "tmpfs" | "ramfs" => (
            Severity::Warning,
            "which is held in memory, so the server loses its votes and entries when the host restarts",
        ),
        "overlay" | "aufs" => (
            Severity::Warning,
            "which is a container's writable layer, so the server loses its votes and entries when the container is \
             removed",
        ),
        kind if kind.starts_with("fuse.") => (Severity::Note, network),
        _ => return None,
    })
}

fn file_system(volume: &Volume) -> Option<Finding> {
    let kind = volume.file_system.as_deref()?;
    let (severity, why) = objection(kind)?;
    let hint = "store the state on a dedicated ext4 or XFS volume on a local disk or block device";
    Some(
        Finding::with_severity(
            FindingId::UnsuitableFileSystem,
            severity,
            format!("the file system is {kind}, {why}"),
        )
        .hint(hint),
    )
}

/// Linux 5.10 brought fast commits to ext4, and they lost what was flushed until 5.10.94, 5.15.27
/// and 5.17. (bbolt README, Known Issues; bbolt #562)
fn fast_commits(volume: &Volume, kernel: &str) -> Option<Finding> {
    let is_ext4 = volume.file_system.as_deref() == Some("ext4");
    if !is_ext4 || volume.has_fast_commits == Some(false) || !loses_fast_commits(kernel) {
        return None;
    }
    let (severity, whether) = match volume.has_fast_commits {
        Some(_) => (Severity::Warning, "This volume has fast_commit enabled"),
        None => (
            Severity::Note,
            "Run `tune2fs -l` to see whether this volume has fast_commit enabled",
        ),
    };
    let message = format!(
        "Linux {kernel} can lose flushed data in a power failure if ext4 uses fast_commit, unless your distribution \
         has backported the fix. {whether}"
    );
    let hint =
        "update the kernel to 5.10.94, 5.15.27, 5.17 or later, or disable fast_commit with tune2fs";
    Some(Finding::with_severity(FindingId::UnsafeKernel, severity, message).hint(hint))
}

fn loses_fast_commits(kernel: &str) -> bool {
    match linux_version(kernel) {
        Some((5, 10, patch)) => patch < 94,
        Some((5, 15, patch)) => patch < 27,
        Some((5, 11..=14 | 16, _)) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_without_inodes_lets_raft_not_start() {
        let severities =
            [0, 2, 3].map(|count| room_for_files(count).map(|finding| finding.severity));
        assert_eq!(
            severities,
            [Some(Severity::Error), Some(Severity::Warning), None]
        );
    }

    #[test]
    fn a_part_with_a_volume_of_its_own_is_judged_by_that() {
        let volume = |free, is_read_only| Volume {
            device: 1,
            file_system: None,
            free,
            is_read_only,
            has_fast_commits: None,
        };
        let severity = |name, volume: &Volume| {
            room_of_part(name, volume, STEP).map(|finding| finding.severity)
        };
        assert_eq!(
            severity(SNAPSHOTS_DIR, &volume(1 << 40, true)),
            Some(Severity::Error)
        );
        assert_eq!(
            severity(SNAPSHOTS_DIR, &volume(0, false)),
            Some(Severity::Warning)
        );
        assert_eq!(severity(LOG_FILE, &volume(0, false)), Some(Severity::Error));
        assert_eq!(
            severity(LOG_FILE, &volume(STEP - 1, false)),
            Some(Severity::Warning)
        );
        assert_eq!(severity(LOG_FILE, &volume(STEP, false)), None);
    }
}
