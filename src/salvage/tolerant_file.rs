//! Reads a file or a block device from a failing disk, and substitutes zeros for unreadable
//! sectors.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, FileTypeExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use crate::bolt::ReadAt;

/// The page size that is assumed if a file does not reveal its own.
pub(super) const DEFAULT_PAGE_SIZE: usize = 4096;
/// The number of bytes that are skipped after an I/O error.
const SECTOR_LEN: u64 = 4096;

/// A database file whose unreadable sectors read as zeros. Clones share the count of unreadable
/// bytes.
#[derive(Debug, Clone)]
pub(super) struct TolerantFile {
    file: Arc<File>,
    len: u64,
    unreadable_len: Arc<AtomicU64>,
}

impl TolerantFile {
    /// Opens a regular file or a block device for reading, without blocking.
    pub(super) fn open(path: &Path) -> io::Result<TolerantFile> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
        let mut file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        let file_type = file.metadata()?.file_type();
        if !file_type.is_file() && !file_type.is_block_device() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "expected a regular file or a block device",
            ));
        }
        // A device has no length in its metadata.
        let len = file.seek(SeekFrom::End(0))?;
        Ok(TolerantFile {
            file: Arc::new(file),
            len,
            unreadable_len: Arc::default(),
        })
    }

    /// Returns the length in bytes.
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Returns the number of bytes for which reads have failed so far.
    pub(super) fn unreadable_len(&self) -> u64 {
        self.unreadable_len.load(Ordering::Relaxed)
    }

    /// Returns the first offset at or after `offset` that is not in a hole, or the file length if
    /// there is none.
    pub(super) fn next_data(&self, offset: u64) -> u64 {
        match rustix::fs::seek(&*self.file, rustix::fs::SeekFrom::Data(offset)) {
            Ok(data) => data,
            Err(Errno::NXIO) => self.len,
            // The file system does not report holes.
            Err(_) => offset,
        }
    }

    /// Reads from `offset` to the end of its sector. If the disk fails, returns zeros instead.
    fn read_sector_or_zeros(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let sector_end = (offset + 1).next_multiple_of(SECTOR_LEN).min(self.len);
        let remaining = usize::try_from(sector_end.saturating_sub(offset)).unwrap_or(usize::MAX);
        let len = buf.len().min(remaining);
        match FileExt::read_at(&*self.file, &mut buf[..len], offset) {
            Err(error) if is_disk_error(&error) => {
                buf[..len].fill(0);
                self.unreadable_len.fetch_add(len as u64, Ordering::Relaxed);
                Ok(len)
            }
            result => result,
        }
    }
}

impl ReadAt for TolerantFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        match FileExt::read_at(&*self.file, buf, offset) {
            Err(error) if is_disk_error(&error) => self.read_sector_or_zeros(buf, offset),
            result => result,
        }
    }

    fn byte_len(&self) -> io::Result<u64> {
        Ok(self.len)
    }
}

fn is_disk_error(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO)
}
