//! The bytes of a damaged database: a file, with holes or without, or a block device. What a disk
//! can't read is zeros.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, FileTypeExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use crate::bolt::ReadAt;

/// Bytes of a page where nothing says how many there were.
pub(super) const PAGE_SIZE: usize = 4096;
/// Bytes that are given up at once where a disk fails.
const SECTOR: u64 = 4096;

/// A database that is read as far as possible.
#[derive(Debug, Clone)]
pub(super) struct Input {
    file: Arc<File>,
    len: u64,
    unreadable: Arc<AtomicU64>,
}

impl Input {
    /// Opens a regular file or a block device for reading, without waiting.
    pub(super) fn open(path: &Path) -> io::Result<Input> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
        let mut file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
        let kind = file.metadata()?.file_type();
        if !kind.is_file() && !kind.is_block_device() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "expected a regular file or a block device",
            ));
        }
        // A device has no length in its metadata.
        let len = file.seek(SeekFrom::End(0))?;
        Ok(Input {
            file: Arc::new(file),
            len,
            unreadable: Arc::default(),
        })
    }

    /// Its length in bytes.
    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Bytes that the disk could not read.
    pub(super) fn unreadable(&self) -> u64 {
        self.unreadable.load(Ordering::Relaxed)
    }

    /// Offset of the first byte from `offset` on that isn't in a hole; the end if there is none.
    pub(super) fn next_data(&self, offset: u64) -> u64 {
        match rustix::fs::seek(&*self.file, rustix::fs::SeekFrom::Data(offset)) {
            Ok(data) => data,
            Err(Errno::NXIO) => self.len,
            // It can't tell.
            Err(_) => offset,
        }
    }
}

impl ReadAt for Input {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        match FileExt::read_at(&*self.file, buf, offset) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => {}
            read => return read,
        }
        let end = (offset + 1)
            .next_multiple_of(SECTOR)
            .min(self.len)
            .saturating_sub(offset);
        let len = buf.len().min(usize::try_from(end).unwrap_or(usize::MAX));
        match FileExt::read_at(&*self.file, &mut buf[..len], offset) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => {
                buf[..len].fill(0);
                self.unreadable.fetch_add(len as u64, Ordering::Relaxed);
                Ok(len)
            }
            read => read,
        }
    }

    fn byte_len(&self) -> io::Result<u64> {
        Ok(self.len)
    }
}
