//! The call that makes a stage, and whether it may still be at work.
//!
//! A flock on a directory says it only to whom it reaches. One on NFS or FUSE is known to one mount
//! of one machine, and a server that exports a directory doesn't see those of its clients. (Linux
//! fs/nfs/dir.c nfs_dir_operations and fs/fuse/dir.c fuse_dir_operations have no flock) So a stage
//! says in its name who makes it, from the moment it exists:
//!
//! ```text
//! .op-conductor-init~new-3fg0q1vk2m7d.seq-1.4242.7f3a9c0e.fe01.disk
//!                        random       host  process  boot device kind of file system
//! ```
//!
//! Nobody removes or settles the stage of a call that a lock doesn't reach, unless nothing has
//! changed in it for a long time.

use std::ffi::OsStr;
use std::time::Duration;
use std::{fmt, io};

use rustix::system::uname;

use super::directory::Directory;
use super::utc_now;
use super::volume::is_disk;

/// Time without a change in a stage after which its call counts as ended, for one that may still be
/// copying: shorter than a day, so that a daily backup removes what the last one left.
pub(super) const COPYING: Duration = Duration::from_secs(12 * 60 * 60);
/// The same after the commit point, when only renames are left.
pub(super) const SWAPPING: Duration = Duration::from_secs(10 * 60);

/// Letters of a host's name that a stage has in its own.
const HOST_LEN: usize = 64;
/// Digits of the id of a boot that tell one from another.
const BOOT_LEN: usize = 8;
/// Directories within directories that are looked at.
const MOST_DEPTH: u32 = 8;

/// The call that makes a stage, as the stage's name has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Maker {
    /// Name of its machine or container.
    pub(super) host: String,
    /// Number of its process there.
    pub(super) process: u32,
    /// The boot of its kernel; none where that has no id.
    boot: Option<String>,
    /// The mounted file system by which it reaches the stage.
    device: u64,
    /// Whether that is on a disk or in memory, which one kernel has for itself.
    is_disk: bool,
}

impl Maker {
    /// This process, at work in `directory`.
    pub(super) fn here(directory: &Directory) -> io::Result<Maker> {
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok();
        let letter = |letter: char| {
            if letter.is_ascii_alphanumeric() {
                letter
            } else {
                '-'
            }
        };
        Ok(Maker {
            host: uname()
                .nodename()
                .to_string_lossy()
                .chars()
                .take(HOST_LEN)
                .map(letter)
                .collect(),
            process: std::process::id(),
            boot: boot.and_then(|id| Some(id.get(..BOOT_LEN)?.to_owned())),
            device: directory.id()?.0,
            is_disk: is_disk(directory)?,
        })
    }

    /// The one in the name of a stage; none for a stage that 0.2.0 or an older release made.
    pub(super) fn in_name(name: &OsStr) -> Option<Maker> {
        let mut parts = name.to_str()?.split('.').rev();
        let is_disk = match parts.next()? {
            "disk" => true,
            "shared" => false,
            _ => return None,
        };
        let device = u64::from_str_radix(parts.next()?, 16).ok()?;
        let boot = Some(parts.next()?)
            .filter(|boot| !boot.is_empty())
            .map(str::to_owned);
        Some(Maker {
            process: parts.next()?.parse().ok()?,
            host: parts.next()?.to_owned(),
            boot,
            device,
            is_disk,
        })
    }

    /// Whether a lock of this call is known to `other`: both reach the directory by the same
    /// mounted file system.
    fn shares_locks_with(&self, other: &Maker) -> bool {
        let is_same_kernel =
            self.boot == other.boot && (self.boot.is_some() || (self.is_disk && other.is_disk));
        is_same_kernel && self.device == other.device
    }

    /// Whether this call's kernel has ended: `now` has the same disk, and one kernel has it at a
    /// time.
    fn is_before(&self, now: &Maker) -> bool {
        self.is_disk && now.is_disk && self.boot != now.boot
    }
}

impl fmt::Display for Maker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Maker {
            host,
            process,
            boot,
            device,
            is_disk,
        } = self;
        let kind = if *is_disk { "disk" } else { "shared" };
        write!(
            f,
            "{host}.{process}.{}.{device:x}.{kind}",
            boot.as_deref().unwrap_or_default()
        )
    }
}

/// Whether the call that made `stage` may still be at work. `here` holds the lock that it would
/// have, if that reaches so far.
pub(super) fn may_be_at_work(
    stage: &Directory,
    here: &Maker,
    patience: Duration,
) -> io::Result<bool> {
    let is_known = match Maker::in_name(stage.name()) {
        Some(maker) => maker.shares_locks_with(here) || maker.is_before(here),
        None => here.is_disk,
    };
    Ok(!is_known && !is_quiet(stage, patience)?)
}

/// Whether nothing has changed in a stage for so long, by its file system's clock and by this
/// machine's.
fn is_quiet(stage: &Directory, patience: Duration) -> io::Result<bool> {
    let changed = newest_change(stage, MOST_DEPTH)?;
    let seconds = i64::try_from(patience.as_secs()).unwrap_or(i64::MAX);
    Ok(utc_now().as_second().saturating_sub(changed) > seconds)
}

/// In seconds since 1970.
#[allow(clippy::unnecessary_cast, reason = "its type differs between systems")]
fn newest_change(directory: &Directory, depth: u32) -> io::Result<i64> {
    let mut newest = directory.metadata()?.st_mtime as i64;
    for (name, _) in directory.entries()? {
        let Some(stat) = directory.look_at(&name)? else {
            continue;
        };
        newest = newest.max(stat.st_mtime as i64);
        if let Some(inner) = depth
            .checked_sub(1)
            .and_then(|_| directory.child(&name).ok())
        {
            newest = newest.max(newest_change(&inner, depth - 1)?);
        }
    }
    Ok(newest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn maker(boot: &str, device: u64, is_disk: bool) -> Maker {
        let boot = Some(boot.to_owned()).filter(|boot| !boot.is_empty());
        Maker {
            host: "seq-1".to_owned(),
            process: 42,
            boot,
            device,
            is_disk,
        }
    }

    #[test]
    fn a_stage_has_its_maker_in_its_name() {
        for made in [maker("7f3a9c0e", 0xfe01, true), maker("", 0, false)] {
            let name = format!(".op-conductor-init-x7rq2w.{made}");
            assert_eq!(Maker::in_name(name.as_ref()), Some(made));
        }
        for released in [
            ".op-conductor-init-x7Rq2w",
            ".op-conductor-init~new-raft-backup-20260131-235959.tar.zst",
        ] {
            assert_eq!(Maker::in_name(released.as_ref()), None);
        }
    }

    #[test]
    fn a_call_has_ended_only_where_its_lock_or_its_disk_says_so() {
        let here = maker("a", 1, true);
        let (mount, other_mount) = (maker("a", 2, false), maker("a", 3, false));
        for (made, seen_by, is_known) in [
            (maker("a", 1, true), &here, true),
            (maker("b", 7, true), &here, true), // before a reboot
            (maker("b", 7, false), &here, false), // a client of this machine's NFS
            (maker("b", 7, true), &mount, false), // the machine that exports the directory
            (maker("a", 2, false), &mount, true),
            (maker("a", 3, false), &mount, false),
            (maker("a", 2, false), &other_mount, false),
            (maker("b", 2, false), &mount, false),
            (maker("", 2, false), &maker("", 2, false), false), // kernels that can't be told apart
        ] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::create_dir(dir.path().join(format!("x.{made}"))).unwrap();
            let stage = Directory::open(&dir.path().join(format!("x.{made}"))).unwrap();
            assert_eq!(
                may_be_at_work(&stage, seen_by, COPYING).unwrap(),
                !is_known,
                "{made} seen by {seen_by}"
            );
        }
    }

    #[test]
    fn a_stage_of_another_machine_is_left_over_when_nothing_in_it_is_new() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(format!("x.{}", maker("b", 7, false)));
        std::fs::create_dir_all(path.join("new")).unwrap();
        std::fs::write(path.join("new/db"), "").unwrap();
        let stage = Directory::open(&path).unwrap();
        let set_age = |path: &std::path::Path, age: Duration| {
            let file = std::fs::File::open(path).unwrap();
            file.set_modified(std::time::SystemTime::now() - age)
                .unwrap();
        };
        let may_be_at_work = || may_be_at_work(&stage, &maker("a", 1, true), COPYING).unwrap();
        set_age(&path, COPYING * 2);
        set_age(&path.join("new"), COPYING * 2);
        assert!(may_be_at_work(), "a file in it is new");
        set_age(&path.join("new/db"), COPYING * 2);
        assert!(!may_be_at_work());
    }
}
