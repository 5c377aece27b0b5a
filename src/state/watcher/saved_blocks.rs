//! The directory in which `replay --watch` keeps copies of the latest blocks of a Raft log.
//!
//! Each block is a file that holds the data of its log entry. A file gets its name only after it is
//! durable, so a power failure leaves no partial block.
//!
//! Each time the watcher saves blocks, it starts 128 blocks below the client's head. It frees space
//! only by removing blocks that are at least 128 below that head.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use crate::durable::{IoError, open_file, parent};
use crate::payload::Head;

/// The most that one copy of a log takes. The directory holds twice as much, so that a copy fits
/// even while no execution client can say which of the earlier blocks are still needed.
pub(crate) const COPY_LIMIT: Amount = Amount {
    block_count: 1024,
    len: 256 << 20,
};
/// The number of its latest blocks that an execution client may have only in memory, with a margin.
/// op-reth keeps up to 50 there.
pub(crate) const UNFLUSHED_BLOCKS: u64 = 128;
const EXTENSION: &str = "ssz";
/// The prefix of a file that is being written.
const PARTIAL_PREFIX: &str = ".partial-";
/// More than the fixed part of any payload envelope.
const PEEK_LEN: u64 = 1024;

/// A number of blocks, and their length in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Amount {
    pub block_count: u64,
    pub len: u64,
}

impl Amount {
    pub(crate) const UNLIMITED: Amount = Amount {
        block_count: u64::MAX,
        len: u64::MAX,
    };

    /// Returns the amount with one more block of `len` bytes.
    pub(crate) fn plus(self, len: u64) -> Amount {
        Amount {
            block_count: self.block_count.saturating_add(1),
            len: self.len.saturating_add(len),
        }
    }

    pub(crate) fn exceeds(self, limit: Amount) -> bool {
        self.block_count > limit.block_count || self.len > limit.len
    }
}

/// A file that holds one payload envelope.
#[derive(Debug, Clone)]
pub(crate) struct BlockFile {
    pub head: Head,
    pub path: PathBuf,
    pub len: u64,
}

impl BlockFile {
    /// Reads the identity of the block in `path`. Returns `None` if the file is gone or holds no
    /// block.
    pub(crate) fn read(path: PathBuf) -> Result<Option<BlockFile>, IoError> {
        let peek = || -> io::Result<(u64, Vec<u8>)> {
            let file = open_file(&path)?;
            let len = file.metadata()?.len();
            let mut bytes = Vec::new();
            file.take(PEEK_LEN).read_to_end(&mut bytes)?;
            Ok((len, bytes))
        };
        match peek() {
            Ok((len, bytes)) => {
                Ok(Head::peek(&bytes)
                    .ok()
                    .map(|head| BlockFile { head, path, len }))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(IoError::context("reading", &path)(error)),
        }
    }
}

/// The content of a directory of saved blocks.
#[derive(Debug)]
pub(crate) struct SavedBlocks {
    dir: PathBuf,
    /// The blocks, from the oldest to the newest.
    pub(crate) files: Vec<BlockFile>,
    /// The files that an interrupted write has left behind.
    partial_files: Vec<PathBuf>,
    /// The error of a file that could not be read. It does not keep other blocks from being saved.
    pub(crate) unreadable: Option<IoError>,
    capacity: Amount,
}

/// The effect of [`SavedBlocks::add`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Addition {
    Written,
    AlreadySaved,
    NoRoom,
}

impl SavedBlocks {
    /// Returns `<storage dir>-replay/<server id>` for the directory `<storage dir>/<server id>`.
    pub(crate) fn default_dir(server_dir: &Path) -> Option<PathBuf> {
        let server_dir = std::path::absolute(server_dir).ok()?;
        let storage_dir = server_dir.parent()?;
        let mut name = storage_dir.file_name()?.to_owned();
        name.push("-replay");
        Some(
            storage_dir
                .with_file_name(name)
                .join(server_dir.file_name()?),
        )
    }

    /// Lists the blocks in `dir`, which need not exist.
    pub(crate) fn read(dir: &Path) -> Result<SavedBlocks, IoError> {
        let mut saved = SavedBlocks {
            dir: dir.to_owned(),
            files: Vec::new(),
            partial_files: Vec::new(),
            unreadable: None,
            capacity: Amount {
                block_count: 2 * COPY_LIMIT.block_count,
                len: 2 * COPY_LIMIT.len,
            },
        };
        let entries = match fs::read_dir(dir) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(saved),
            Err(error) => return Err(IoError::context("listing", dir)(error)),
        };
        for entry in entries {
            let path = entry.map_err(IoError::context("listing", dir))?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with(PARTIAL_PREFIX) {
                saved.partial_files.push(path);
            } else if path.extension() == Some(OsStr::new(EXTENSION)) {
                match BlockFile::read(path) {
                    // A file that a user has put here under another name is never removed.
                    Ok(file) => saved
                        .files
                        .extend(file.filter(|file| file.path.ends_with(file_name(&file.head)))),
                    Err(error) => saved.unreadable = Some(error),
                }
            }
        }
        saved
            .files
            .sort_by_key(|file| (file.head.timestamp, file.head.number));
        Ok(saved)
    }

    /// Saves the encoded block `bytes`, whose identity is `head`. No other block is displaced.
    pub(crate) fn add(&mut self, head: Head, bytes: &[u8]) -> Result<Addition, IoError> {
        let len = bytes.len() as u64;
        // A file that has been cut short is written again.
        self.files
            .retain(|file| file.head != head || file.len == len);
        if self.files.iter().any(|file| file.head == head) {
            return Ok(Addition::AlreadySaved);
        }
        if !self.has_room_for(len) {
            return Ok(Addition::NoRoom);
        }
        let path = self.dir.join(file_name(&head));
        write_durably(&path, bytes)?;
        self.files.push(BlockFile { head, path, len });
        Ok(Addition::Written)
    }

    /// Returns whether another block of `len` bytes is within the capacity of the directory.
    pub(crate) fn has_room_for(&self, len: u64) -> bool {
        !self.amount().plus(len).exceeds(self.capacity)
    }

    /// Makes room for another copy. Only blocks that an execution client no longer needs are
    /// removed, given the number and the time of its latest block.
    pub(crate) fn trim(&mut self, client_number: u64, client_time: u64) -> Result<(), IoError> {
        let limit = Amount {
            block_count: self.capacity.block_count / 2,
            len: self.capacity.len / 2,
        };
        let mut unneeded = std::mem::take(&mut self.partial_files);
        let mut amount = self.amount();
        self.files.retain(|file| {
            let is_needed = match client_number.checked_sub(file.head.number) {
                Some(depth) => depth < UNFLUSHED_BLOCKS,
                // A higher block with an earlier time belongs to a chain that has been reset.
                None => file.head.timestamp >= client_time,
            };
            if is_needed || !amount.exceeds(limit) {
                return true;
            }
            amount.block_count -= 1;
            amount.len = amount.len.saturating_sub(file.len);
            unneeded.push(file.path.clone());
            false
        });
        for path in unneeded {
            fs::remove_file(&path).map_err(IoError::context("removing", &path))?;
        }
        Ok(())
    }

    fn amount(&self) -> Amount {
        self.files
            .iter()
            .fold(Amount::default(), |amount, file| amount.plus(file.len))
    }
}

fn file_name(head: &Head) -> String {
    format!("{}-{}.{EXTENSION}", head.number, head.hash)
}

/// Creates or replaces a file in a directory of saved blocks, atomically and durably.
pub(crate) fn write_durably(path: &Path, bytes: &[u8]) -> Result<(), IoError> {
    let dir = parent(path);
    let write = || -> io::Result<()> {
        fs::create_dir_all(dir)?;
        let mut file = tempfile::Builder::new()
            .prefix(PARTIAL_PREFIX)
            .tempfile_in(dir)?;
        file.write_all(bytes)?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        File::open(dir)?.sync_all()
    };
    write().map_err(IoError::context("writing", path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::raft_chain::tests::{block, encode};

    /// Returns the blocks in `dir`, which has room for four.
    fn open(dir: &Path) -> SavedBlocks {
        let mut saved = SavedBlocks::read(dir).unwrap();
        saved.capacity.block_count = 4;
        saved
    }

    fn add(saved: &mut SavedBlocks, number: u64) -> Addition {
        saved.add(block(number), &encode(&block(number))).unwrap()
    }

    fn numbers(dir: &Path) -> Vec<u64> {
        Vec::from_iter(open(dir).files.iter().map(|file| file.head.number))
    }

    #[test]
    fn blocks_that_the_client_lacks_or_can_lose_are_never_displaced() {
        let dir = tempfile::tempdir().unwrap();
        let mut saved = open(dir.path());
        for number in 5..=8 {
            assert_eq!(add(&mut saved, number), Addition::Written);
        }
        assert_eq!(add(&mut saved, 8), Addition::AlreadySaved);

        for (client, expected) in [
            (4, &[5, 6, 7, 8][..]),
            (4 + UNFLUSHED_BLOCKS, &[5, 6, 7, 8]),
            (5 + UNFLUSHED_BLOCKS, &[6, 7, 8]),
            (9 + UNFLUSHED_BLOCKS, &[7, 8]),
        ] {
            saved.trim(client, block(client).timestamp).unwrap();
            assert_eq!(numbers(dir.path()), expected);
            if expected.len() == 4 {
                assert_eq!(add(&mut saved, 9), Addition::NoRoom);
            }
        }
    }

    #[test]
    fn damaged_files_do_not_prevent_saving() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("x.ssz")).unwrap();
        let longer = [encode(&block(5)), vec![0; 8]].concat();
        add(&mut open(dir.path()), 5);

        let mut saved = open(dir.path());
        assert!(saved.unreadable.is_some());
        assert_eq!(saved.add(block(5), &longer).unwrap(), Addition::Written);
        assert_eq!(fs::read(&saved.files[0].path).unwrap(), longer);
    }

    #[test]
    fn trimming_removes_an_older_chain_and_partial_files_but_no_foreign_file() {
        let dir = tempfile::tempdir().unwrap();
        for number in 5..=8 {
            add(&mut open(dir.path()), number);
        }
        fs::write(dir.path().join(".partial-x"), "").unwrap();
        fs::write(dir.path().join("head.ssz"), encode(&block(1))).unwrap();

        open(dir.path()).trim(1, block(99).timestamp).unwrap();
        assert_eq!(numbers(dir.path()), [7, 8]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3);
    }

    #[test]
    fn default_directory_is_beside_the_storage_directory() {
        assert_eq!(
            SavedBlocks::default_dir("/var/lib/op-conductor/a/".as_ref()),
            Some("/var/lib/op-conductor-replay/a".into())
        );
        assert_eq!(SavedBlocks::default_dir("/a".as_ref()), None);
    }
}
