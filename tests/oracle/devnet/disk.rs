//! File systems that lose their page cache in a power cut.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{major, minor, stat};

use super::{Devnet, SERVERS, genesis_hash, wait_until};
use crate::common::output::Capture;

const IMAGE_LEN: u64 = 2 << 30;

/// The directories in which all servers keep their Raft state and their saved blocks.
const SHARED_DIRS: [&str; 2] = ["raft-state", "raft-state-replay"];

impl Devnet {
    /// Mounts a disk for each execution client, one for Raft and one for the watchers.
    pub(super) fn mount_disks(&mut self) {
        let client_dirs = SERVERS.map(|server| self.host(server));
        for name in client_dirs.iter().map(String::as_str).chain(SHARED_DIRS) {
            let disk = Disk::create(&self.path().join(name));
            self.disks.insert(name.to_owned(), disk);
        }
    }

    /// Waits until the client on `host` has created its database, and syncs its disk, if it has one.
    ///
    /// op-reth never syncs the file with the version of its database, and cannot start without it.
    /// In production, the kernel has written that file long before the first power cut.
    pub(crate) fn sync_new_database(&self, host: &str) {
        if let Some(disk) = self.disks.get(host) {
            genesis_hash(host);
            run(Command::new("sync").arg("-f").arg(&disk.mount_point));
        }
    }

    /// Discards what the killed programs on `hosts` have not synced, if the profile has disks.
    /// The shared disks lose power only together with all servers.
    pub(crate) fn discard_unsynced_writes(&self, hosts: &[String]) {
        for (name, disk) in &self.disks {
            if hosts.contains(name) || hosts.len() == SERVERS.len() {
                disk.cut_power();
            }
        }
    }
}

/// An ext4 image on a loop device. The image has only the writes that have left the page cache.
pub(super) struct Disk {
    image: PathBuf,
    mount_point: PathBuf,
}

impl Disk {
    fn create(mount_point: &Path) -> Disk {
        let disk = Disk {
            image: mount_point.with_added_extension("img"),
            mount_point: mount_point.to_owned(),
        };
        File::create(&disk.image)
            .unwrap()
            .set_len(IMAGE_LEN)
            .unwrap();
        // With lazy initialization, the kernel would keep writing to an idle disk.
        run(Command::new("mkfs.ext4")
            .args(["-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"])
            .arg(&disk.image));
        fs::create_dir(mount_point).unwrap();
        disk.mount();
        disk
    }

    fn mount(&self) {
        run(Command::new("mount")
            .args(["-o", "loop"])
            .args([&self.image, &self.mount_point]));
    }

    /// Replaces the image with a copy from before the unmount, which flushes the page cache.
    fn cut_power(&self) {
        let copy = self.image.with_added_extension("copy");
        let unsynced_file = self.mount_point.join("unsynced");
        // A copy shows one instant only if the kernel wrote nothing in the meantime.
        wait_until("a quiet disk", || {
            let _ = fs::remove_file(&unsynced_file);
            let write_count = self.write_count_if_idle();
            fs::write(&unsynced_file, "lost").unwrap();
            run(Command::new("cp")
                .args(["--sparse=always", "--remove-destination"])
                .args([&self.image, &copy]));
            write_count.is_some() && write_count == self.write_count_if_idle()
        });

        run(Command::new("umount").arg(&self.mount_point));
        fs::rename(copy, &self.image).unwrap();
        self.mount();
        let kept = fs::read(&unsynced_file).unwrap_or_default();
        assert!(kept.is_empty(), "the cut has kept an unsynced write");
    }

    /// Returns the number of completed writes, or `None` if a request is in progress.
    fn write_count_if_idle(&self) -> Option<u64> {
        // The positions of the fields. (Linux Documentation/block/stat.rst)
        const WRITE_COUNT: usize = 4;
        const IN_FLIGHT_COUNT: usize = 8;

        let device = stat(&self.mount_point).unwrap().st_dev;
        let path = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
        let statistics = fs::read_to_string(path).unwrap();
        let fields: Vec<&str> = statistics.split_whitespace().collect();
        (fields[IN_FLIGHT_COUNT] == "0").then(|| fields[WRITE_COUNT].parse().unwrap())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // If this fails, the mount ends with the namespace of the test.
        let _ = Command::new("umount").arg(&self.mount_point).status();
    }
}

fn run(command: &mut Command) {
    command.capture().expect_exit(0);
}
