//! Creates backups with the program, and gives them the date of a simulated clock.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use jiff::Timestamp;
use ring::digest::{SHA256, digest};

use super::disk::{Disk, LOG_FILE, STABLE_FILE};
use super::host::text;
use super::world::World;

pub(super) const ARCHIVE_EXTENSION: &str = ".tar.zst";

impl World {
    /// Backs up intact state, and returns the path of the backup.
    pub(super) fn back_up(&mut self, disks: &[Disk]) -> Option<String> {
        let dir = self.write_disks(disks);
        let backup = self.try_back_up(&dir, disks);
        if disks.iter().all(|disk| disk.members().is_some()) {
            self.check("backup: intact state can be backed up", backup.is_some());
        }
        backup
    }

    /// Backs up the storage directory `dir`, whose true state is `disks`.
    pub(super) fn try_back_up(&mut self, dir: &str, disks: &[Disk]) -> Option<String> {
        let is_archive = self.inject("backup as an archive", 5);
        let to = self.host.new_name("backups");
        let outcome = self.run(&format!("backup {dir} {to} --archive={is_archive}"));
        if !outcome.has_stored_backup() {
            return None;
        }
        let backup = text(&outcome.json["backup"]).to_owned();
        let mut content = backup.clone();
        if let Some(stem) = backup.strip_suffix(ARCHIVE_EXTENSION) {
            content = format!("unpacked-{stem}");
            open_archive(&self.host.path(&backup))
                .unpack(self.host.path(&content).parent().unwrap())
                .unwrap();
        }
        let is_complete = self.holds(&content, disks);
        self.check("backup: a stored backup is complete", is_complete);
        Some(backup)
    }

    /// Writes a backup as the Go version of the tool did, which copied only the databases.
    pub(super) fn write_go_backup(&mut self, disks: &[Disk], path: &str, date: Timestamp) {
        let state = self.write_disks(disks);
        let path = self.host.path(path);
        for disk in disks {
            fs::create_dir_all(path.join(&disk.id)).unwrap();
            for file in [LOG_FILE, STABLE_FILE] {
                let file = Path::new(&disk.id).join(file);
                fs::rename(self.host.path(&state).join(&file), path.join(file)).unwrap();
            }
        }
        let metadata = path.join("backup-metadata.txt");
        fs::write(&metadata, "Source directory: /data/raft\n").unwrap();
        let metadata = File::open(metadata).unwrap();
        metadata.set_modified(date.try_into().unwrap()).unwrap();
    }
}

/// Moves a backup to `to`, and makes it what a host whose clock showed `date` would have written.
pub(super) fn move_and_redate(from: &Path, to: &Path, date: Timestamp) {
    let name = to.file_name().unwrap().to_str().unwrap();
    let Some(stem) = name.strip_suffix(ARCHIVE_EXTENSION) else {
        fs::rename(from, to).unwrap();
        let mut manifest = fs::read(to.join("manifest.json")).unwrap();
        let mut sums = fs::read(to.join("SHA256SUMS")).unwrap();
        redate_manifest(&mut manifest, &mut sums, date);
        fs::write(to.join("manifest.json"), manifest).unwrap();
        fs::write(to.join("SHA256SUMS"), sums).unwrap();
        return;
    };

    let mut entries = Vec::new();
    let mut contents = Vec::new();
    for entry in open_archive(from).entries().unwrap() {
        let mut entry = entry.unwrap();
        let mut path = Path::new(stem).to_owned();
        path.extend(entry.path().unwrap().iter().skip(1));
        entries.push((entry.header().clone(), path));
        let mut content = Vec::new();
        entry.read_to_end(&mut content).unwrap();
        contents.push(content);
    }
    let [_directory, manifest, sums, ..] = &mut contents[..] else {
        panic!("an archive starts with its directory, its manifest and its checksums");
    };
    redate_manifest(manifest, sums, date);

    let encoder = zstd::Encoder::new(File::create(to).unwrap(), 1).unwrap();
    let mut archive = tar::Builder::new(encoder.auto_finish());
    for ((mut header, path), content) in entries.into_iter().zip(contents) {
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, path, &*content).unwrap();
    }
    archive.finish().unwrap();
}

fn redate_manifest(manifest: &mut Vec<u8>, sums: &mut Vec<u8>, date: Timestamp) {
    let old_hash = const_hex::encode(digest(&SHA256, manifest));
    let json: serde_json::Value = serde_json::from_slice(manifest).unwrap();
    replace(manifest, text(&json["created"]), &date.to_string());
    let new_hash = const_hex::encode(digest(&SHA256, manifest));
    replace(sums, &old_hash, &new_hash);
}

fn replace(bytes: &mut Vec<u8>, old: &str, new: &str) {
    *bytes = str::from_utf8(bytes).unwrap().replace(old, new).into();
}

pub(super) fn open_archive(path: &Path) -> tar::Archive<impl Read> {
    tar::Archive::new(zstd::Decoder::new(File::open(path).unwrap()).unwrap())
}
