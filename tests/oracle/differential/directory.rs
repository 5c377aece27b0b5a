//! An in-memory server directory, with methods that pick random parts of it to mutate.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use op_conductor_init::bolt::{Db, PageHeader, PageKind, Reader};
use op_conductor_init::raft::{CONF_BUCKET, Index, LOGS_BUCKET};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use crate::common::{SplitMix, repair_meta_checksum};

pub(super) const SNAPSHOT_META_FILE: &str = "snapshots/2-80-1700000000000/meta.json";
pub(super) const SNAPSHOT_STATE_FILE: &str = "snapshots/2-80-1700000000000/state.bin";

/// The length of a bolt page header. The page's elements follow it.
pub(super) const PAGE_HEADER_LEN: usize = 16;

/// The files of one server, in memory.
#[derive(Clone)]
pub(super) struct ServerDirectory {
    /// The name of the fixture.
    pub(super) name: &'static str,
    pub(super) page_size: usize,
    /// The content of each file, by relative path.
    pub(super) files: BTreeMap<&'static str, Vec<u8>>,
    /// The log store as it was a few commits earlier.
    pub(super) older_log: Vec<u8>,
}

impl ServerDirectory {
    /// Writes the files below `destination`.
    pub(super) fn write(&self, destination: &Path) {
        fs::create_dir_all(destination).unwrap();
        for (name, bytes) in &self.files {
            let path = destination.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
    }

    pub(super) fn log_mut(&mut self) -> &mut Vec<u8> {
        self.files.get_mut(LOG_FILE).unwrap()
    }

    /// Returns the stable store one time in three, and otherwise the log store.
    pub(super) fn random_store(&mut self, random: &mut SplitMix) -> &mut Vec<u8> {
        let name = if random.below(3) == 0 {
            STABLE_FILE
        } else {
            LOG_FILE
        };
        self.files.get_mut(name).unwrap()
    }

    pub(super) fn random_file(&mut self, random: &mut SplitMix) -> &mut Vec<u8> {
        let position = random.index(self.files.len());
        self.files.values_mut().nth(position).unwrap()
    }

    /// Returns the byte offset of a random page of the log store, other than the two meta pages.
    pub(super) fn random_page_offset(&self, random: &mut SplitMix) -> usize {
        let page_count = self.files[LOG_FILE].len() / self.page_size;
        (2 + random.index(page_count - 2)) * self.page_size
    }

    /// Returns the byte offset of a random page of this kind in the log store, or of any page if
    /// the store has none of this kind.
    pub(super) fn random_page_offset_of_kind(
        &self,
        kind: PageKind,
        random: &mut SplitMix,
    ) -> usize {
        let bytes = &self.files[LOG_FILE];
        let mut offsets = Vec::new();
        for page_id in 2..bytes.len() / self.page_size {
            let offset = page_id * self.page_size;
            let header = PageHeader::decode(&bytes[offset..]).unwrap();
            if header.kind() == Some(kind) && header.id.0 == page_id as u64 {
                offsets.push(offset);
            }
        }

        if offsets.is_empty() {
            return self.random_page_offset(random);
        }
        offsets[random.index(offsets.len())]
    }

    /// Returns the index of a random entry in the log.
    pub(super) fn random_log_index(&self, random: &mut SplitMix) -> u64 {
        let first = if self.files.contains_key(SNAPSHOT_META_FILE) {
            60
        } else {
            1
        };
        let last = match self.name {
            "new" => 3,
            "with overflow" => 40,
            "packed" => 60,
            _ => 120,
        };
        first + random.below(last - first + 1)
    }

    /// Commits one key and value to the bucket that Raft uses in the store `file`.
    pub(super) fn put(&mut self, file: &str, key: &[u8], value: &[u8]) {
        let bucket = if file == LOG_FILE {
            LOGS_BUCKET
        } else {
            CONF_BUCKET
        };
        let bytes = self.files.get_mut(file).unwrap();
        let mut db = Db::open(std::mem::take(bytes)).unwrap();
        let mut tx = db.begin().unwrap();
        tx.put(bucket, key, value).unwrap();
        tx.commit().unwrap();
        *bytes = db.into_storage();
    }

    /// Applies `edit` to the encoded bytes of a random log entry, and commits the result.
    pub(super) fn edit_random_entry(
        &mut self,
        random: &mut SplitMix,
        edit: impl FnOnce(&mut Vec<u8>, &mut SplitMix),
    ) {
        let key = Index(self.random_log_index(random)).to_key();
        let reader = Reader::open(self.files[LOG_FILE].as_slice()).unwrap();
        let logs = reader.bucket(LOGS_BUCKET).unwrap().unwrap();
        let mut value = logs.get(&key).unwrap().unwrap();
        edit(&mut value, random);
        self.put(LOG_FILE, &key, &value);
    }

    /// Recomputes the checksums of both meta pages in both stores.
    pub(super) fn repair_meta_checksums(&mut self) {
        for name in [LOG_FILE, STABLE_FILE] {
            let bytes = self.files.get_mut(name).unwrap();
            for page_id in 0..2 {
                repair_meta_checksum(&mut bytes[page_id * self.page_size + PAGE_HEADER_LEN..]);
            }
        }
    }
}
