//! Copying and hashing a stream in one pass, with progress reports.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;

use super::error::Error;
use crate::bolt::{AlignedBuffer, SyncAhead};
use crate::durable::{IoError, Sha256};
use crate::report::Progress;

/// The number of bytes that are processed at a time. It is small enough to stay in a core's cache.
const CHUNK_LEN: usize = 256 << 10;

/// The length and the checksum of the bytes that were read.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FileDigest {
    pub(super) len: u64,
    /// The SHA-256 digest in hexadecimal.
    pub(super) sha256: String,
}

/// An I/O error, and the side of the copy on which it occurred.
#[derive(Debug)]
pub(super) enum CopyError {
    Read(IoError),
    Write(IoError),
}

impl From<CopyError> for Error {
    fn from(error: CopyError) -> Error {
        match error {
            CopyError::Read(error) | CopyError::Write(error) => Error::Io(error),
        }
    }
}

/// Reads `source` to its end and returns its digest. `path` is used in errors.
pub(super) fn hash_content(
    source: &mut dyn Read,
    path: &Path,
    progress: &dyn Progress,
) -> Result<FileDigest, CopyError> {
    copy_and_hash(source, path, None, path, progress)
}

/// Reads `source` to its end, writes it to `target` if there is one, and returns its digest. The
/// paths are used in errors.
pub(super) fn copy_and_hash(
    source: &mut dyn Read,
    source_path: &Path,
    target: Option<&File>,
    target_path: &Path,
    progress: &dyn Progress,
) -> Result<FileDigest, CopyError> {
    let mut buffer = AlignedBuffer::zeroed(CHUNK_LEN)
        .map_err(|error| CopyError::Read(IoError::new("reading", source_path, error)))?;
    let mut hasher = Sha256::default();
    let mut target = target.map(SyncingWriter::new);
    let mut total_len = 0;
    loop {
        let chunk = match source.read(&mut buffer) {
            Ok(0) => break,
            Ok(len) => &buffer[..len],
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(CopyError::Read(IoError::new("reading", source_path, error))),
        };
        hasher.update(chunk);
        total_len += chunk.len() as u64;
        if let Some(target) = &mut target {
            target
                .write_all(chunk)
                .map_err(|error| write_error(target_path, error))?;
        }
        progress.advance(chunk.len() as u64);
    }
    if let Some(target) = target {
        target
            .finish()
            .map_err(|error| write_error(target_path, error))?;
    }
    Ok(FileDigest {
        len: total_len,
        sha256: hasher.finish(),
    })
}

fn write_error(path: &Path, source: io::Error) -> CopyError {
    CopyError::Write(IoError::new("writing", path, source))
}

/// A writer that syncs its file as it grows, if the file system is local. A single sync of a large file
/// would stall the commits of an op-conductor on the same disk.
pub(super) struct SyncingWriter<'a> {
    file: &'a File,
    written_len: u64,
    sync_ahead: SyncAhead,
}

impl<'a> SyncingWriter<'a> {
    pub(super) fn new(file: &'a File) -> SyncingWriter<'a> {
        SyncingWriter {
            file,
            written_len: 0,
            sync_ahead: SyncAhead::default(),
        }
    }

    /// Waits for the running sync. The caller must still sync the end of the file.
    pub(super) fn finish(mut self) -> io::Result<()> {
        self.sync_ahead.finish()
    }
}

impl Write for SyncingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let len = self.file.write(bytes)?;
        self.written_len += len as u64;
        self.sync_ahead
            .record_written(self.file, self.written_len)?;
        Ok(len)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// A reader that reports the number of bytes read.
pub(super) struct ProgressReader<'a, R> {
    pub(super) inner: R,
    pub(super) progress: &'a dyn Progress,
}

impl<R: Read> Read for ProgressReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.inner.read(buffer)?;
        self.progress.advance(len as u64);
        Ok(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::sha256;

    fn digest_of(bytes: &[u8]) -> FileDigest {
        FileDigest {
            len: bytes.len() as u64,
            sha256: sha256(bytes),
        }
    }

    /// Copies `bytes` to `target`, asserts that writing fails, and returns the error.
    fn expect_write_error(mut bytes: &[u8], target: &File) -> IoError {
        let result = copy_and_hash(
            &mut bytes,
            Path::new("source"),
            Some(target),
            Path::new("target"),
            &(),
        );
        let Err(CopyError::Write(error)) = result else {
            panic!("{result:?}")
        };
        assert_eq!(error.doing, "writing");
        assert_eq!(error.path, Path::new("target"));
        error
    }

    #[test]
    fn copy_and_digest_match_source_around_chunk_boundaries() {
        for len in [
            0,
            1,
            CHUNK_LEN - 1,
            CHUNK_LEN,
            CHUNK_LEN + 1,
            9 * CHUNK_LEN,
            9 * CHUNK_LEN + 5,
            70 * CHUNK_LEN + 5,
        ] {
            let bytes: Vec<u8> = (0..=250).cycle().take(len).collect();
            let target = tempfile::NamedTempFile::new().unwrap();
            let digest = copy_and_hash(
                &mut bytes.as_slice(),
                Path::new("source"),
                Some(target.as_file()),
                target.path(),
                &(),
            )
            .unwrap();
            assert!(std::fs::read(target).unwrap() == bytes, "{len}");
            assert_eq!(digest, digest_of(&bytes), "{len}");
        }
        // The test vector is from FIPS 180-2.
        assert_eq!(
            sha256(b"abc"),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
    }

    #[test]
    fn interrupted_read_is_retried() {
        /// A reader on which every other call is interrupted by a signal.
        struct FlakyReader<'a> {
            bytes: &'a [u8],
            is_interrupted: bool,
        }

        impl Read for FlakyReader<'_> {
            fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
                self.is_interrupted = !self.is_interrupted;
                if self.is_interrupted {
                    return Err(ErrorKind::Interrupted.into());
                }
                self.bytes.read(buffer)
            }
        }

        let mut source = FlakyReader {
            bytes: b"abc",
            is_interrupted: false,
        };
        assert_eq!(
            hash_content(&mut source, Path::new("source"), &()).unwrap(),
            digest_of(b"abc")
        );
    }

    #[test]
    fn read_only_target_is_a_write_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        expect_write_error(b"abc", &File::open(&file).unwrap());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn full_disk_is_a_write_error() {
        let full = File::options().write(true).open("/dev/full").unwrap();
        assert_eq!(
            expect_write_error(b"abc", &full).kind(),
            ErrorKind::StorageFull
        );
    }

    #[test]
    fn write_error_in_the_middle_ends_the_copy() {
        let bytes = vec![7; 8 * CHUNK_LEN];
        for accepted_len in [CHUNK_LEN, 3 * CHUNK_LEN] {
            let (mut reader, writer) = io::pipe().unwrap();
            let consumer =
                std::thread::spawn(move || reader.read_exact(&mut vec![0; accepted_len]));
            let target = File::from(std::os::fd::OwnedFd::from(writer));

            let error = expect_write_error(&bytes, &target);
            assert_eq!(error.kind(), ErrorKind::BrokenPipe, "{accepted_len}");
            consumer.join().unwrap().unwrap();
        }
    }

    #[test]
    #[cfg_attr(
        not(target_os = "linux"),
        ignore = "needs a /dev/null that cannot be synced"
    )]
    fn growing_file_is_synced_and_reports_the_error() {
        let file = File::options().write(true).open("/dev/null").unwrap();
        let write = |len| {
            let mut writer = SyncingWriter::new(&file);
            writer.write_all(&vec![0; len]).unwrap();
            writer.finish().map_err(|error| error.kind())
        };
        assert_eq!(write(1 << 10), Ok(()));
        assert_eq!(write(32 << 20), Err(io::ErrorKind::InvalidInput));
    }

    /// A pipe is on no local file system, and every sync of it fails.
    #[test]
    #[cfg(target_os = "linux")]
    fn file_that_is_not_local_is_not_synced_while_it_grows() {
        let (mut reader, writer) = io::pipe().unwrap();
        let consumer = std::thread::spawn(move || io::copy(&mut reader, &mut io::sink()));
        let target = File::from(std::os::fd::OwnedFd::from(writer));

        let mut writer = SyncingWriter::new(&target);
        writer.write_all(&vec![0; 4 << 20]).unwrap();
        writer.finish().unwrap();

        drop(target);
        assert_eq!(consumer.join().unwrap().unwrap(), 4 << 20);
    }
}
