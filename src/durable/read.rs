//! Opening and reading untrusted files, with size limits.
//!
//! Only [`open_input`] and [`read_input`] can block on another process, and only if the user asks
//! for that with `-` or `<(command)`.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use rustix::fs::{Mode, OFlags};

use super::error::IoError;
use crate::text::format_limit;

/// The size of the read buffer. It is small enough to stay in a core's cache.
const BUFFER_LEN: usize = 256 << 10;
/// The first bytes of a gzip file: the magic number and the only compression method. (RFC 1952)
const GZIP_MAGIC: &[u8] = b"\x1f\x8b\x08";

/// The reason why a file cannot be read into memory.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the error messages describe the variants")]
pub enum ReadError {
    #[error(transparent)]
    Io(#[from] IoError),
    #[error("{} exceeds the size limit of {}", path.display(), format_limit(*limit))]
    TooLarge { path: PathBuf, limit: u64 },
}

impl ReadError {
    /// Returns whether the file does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, ReadError::Io(error) if error.is_not_found())
    }
}

/// Opens a regular file for reading. Unlike [`File::open`], this does not block on a named pipe.
///
/// # Errors
/// Fails with [`io::ErrorKind::InvalidInput`] if `path` is not a regular file.
pub(crate) fn open_file(path: &Path) -> io::Result<File> {
    open_regular_file(path, OFlags::empty())
}

/// Opens a file like [`open_file`], but fails with `ELOOP` if `path` is a symbolic link. A link
/// could expose a file that only the current user is allowed to read.
pub(crate) fn open_file_no_follow(path: &Path) -> io::Result<File> {
    open_regular_file(path, OFlags::NOFOLLOW)
}

fn open_regular_file(path: &Path, extra_flags: OFlags) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | extra_flags;
    let fd = rustix::fs::open(path, flags, Mode::empty())?;
    require_regular_file(File::from(fd))
}

/// Returns `file` if it is a regular file, and an error otherwise.
pub(super) fn require_regular_file(file: File) -> io::Result<File> {
    if !file.metadata()?.is_file() {
        return Err(not_a_regular_file());
    }
    Ok(file)
}

fn not_a_regular_file() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, "expected a regular file")
}

/// Reads a regular file into memory. Fails if it is longer than `limit` bytes.
pub(crate) fn read_file(path: &Path, limit: u64) -> Result<Vec<u8>, ReadError> {
    let file = open_file(path).map_err(IoError::context("reading", path))?;
    read_bounded(file, path, limit)
}

/// Reads `source` to its end. Fails if it is longer than `limit` bytes. `path` is used in errors.
pub(crate) fn read_bounded(
    source: impl Read,
    path: &Path,
    limit: u64,
) -> Result<Vec<u8>, ReadError> {
    let mut bytes = Vec::new();
    source
        .take(limit.saturating_add(1))
        .read_to_end(&mut bytes)
        .map_err(IoError::context("reading", path))?;
    if bytes.len() as u64 > limit {
        return Err(ReadError::TooLarge {
            path: path.to_owned(),
            limit,
        });
    }
    Ok(bytes)
}

/// Opens an input that the user named: a file, `<(command)`, or `-` for stdin. Gzip data is
/// decompressed transparently.
///
/// # Errors
/// Fails with [`io::ErrorKind::InvalidInput`] for a named pipe, because opening one blocks until
/// it has a writer.
pub(crate) fn open_input(path: &Path) -> io::Result<Box<dyn BufRead + Send>> {
    let source: Box<dyn Read + Send> = if path.as_os_str() == "-" {
        Box::new(io::stdin())
    } else if is_named_pipe(path)? {
        return Err(not_a_regular_file());
    } else {
        Box::new(File::open(path)?)
    };
    let mut source = BufReader::with_capacity(BUFFER_LEN, source);

    let mut magic = Vec::with_capacity(GZIP_MAGIC.len());
    source
        .by_ref()
        .take(GZIP_MAGIC.len() as u64)
        .read_to_end(&mut magic)?;
    let is_gzip = magic == GZIP_MAGIC;

    // A pipe cannot be rewound, so the consumed bytes are put back in front of the stream.
    let input = io::Cursor::new(magic).chain(source);
    if is_gzip {
        Ok(Box::new(BufReader::with_capacity(
            BUFFER_LEN,
            MultiGzDecoder::new(input),
        )))
    } else {
        Ok(Box::new(input))
    }
}

/// Reads an input (see [`open_input`]) into memory. `limit` applies after decompression.
pub(crate) fn read_input(path: &Path, limit: u64) -> Result<Vec<u8>, ReadError> {
    let input = open_input(path).map_err(IoError::context("reading", path))?;
    read_bounded(input, path, limit)
}

/// Returns whether `path` is a named pipe. The pipe that a shell creates for `<(command)` does not
/// count, because it has no path outside `/dev/fd`.
fn is_named_pipe(path: &Path) -> io::Result<bool> {
    let is_pipe = path.metadata()?.file_type().is_fifo();
    Ok(is_pipe
        && path
            .canonicalize()
            .is_ok_and(|resolved| !resolved.starts_with("/dev/fd")))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;
    use std::os::fd::AsRawFd;
    use std::process::Command;

    use super::*;

    fn create_named_pipe(path: &Path) {
        assert!(Command::new("mkfifo").arg(path).status().unwrap().success());
    }

    fn read_text(path: &Path) -> String {
        String::from_utf8(read_input(path, 10_000).unwrap()).unwrap()
    }

    #[test]
    fn open_file_accepts_only_regular_files() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        let link = dir.path().join("link");
        fs::write(&file, "x").unwrap();
        std::os::unix::fs::symlink("file", &link).unwrap();
        create_named_pipe(&dir.path().join("pipe"));

        assert!(open_file(&file).is_ok());
        assert!(open_file(&link).is_ok());
        assert!(open_file_no_follow(&file).is_ok());
        assert!(open_file_no_follow(&link).is_err());
        for (name, expected) in [
            ("pipe", io::ErrorKind::InvalidInput),
            ("", io::ErrorKind::InvalidInput),
            ("absent", io::ErrorKind::NotFound),
        ] {
            let error = open_file(&dir.path().join(name)).unwrap_err();
            assert_eq!(error.kind(), expected, "{name:?}");
        }
    }

    #[test]
    fn oversized_file_is_rejected_with_path_and_limit() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        fs::write(&file, "12345").unwrap();

        assert_eq!(read_file(&file, 5).unwrap(), b"12345");
        let error = read_file(&file, 4).unwrap_err();
        assert!(matches!(error, ReadError::TooLarge { path, limit: 4 } if path == file));
        assert!(
            read_file(&dir.path().join("absent"), 5)
                .unwrap_err()
                .is_not_found()
        );
    }

    #[test]
    fn read_input_reads_plain_and_gzip_files() {
        let dir = tempfile::tempdir().unwrap();
        let text = "text\n".repeat(1000);
        for content in [text.as_str(), "ab"] {
            let plain = dir.path().join("plain");
            fs::write(&plain, content).unwrap();
            assert_eq!(read_text(&plain), content);
        }

        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text.as_bytes()).unwrap();
        let compressed = dir.path().join("gz");
        // The file has two gzip members, like the output of `cat one.gz two.gz`.
        fs::write(&compressed, encoder.finish().unwrap().repeat(2)).unwrap();
        assert_eq!(read_text(&compressed), text.repeat(2));
        assert!(matches!(
            read_input(&compressed, 9_999),
            Err(ReadError::TooLarge { .. })
        ));
    }

    #[test]
    fn input_may_be_an_anonymous_pipe_but_not_a_named_pipe() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"from a pipe").unwrap();
        drop(writer);
        let anonymous = format!("/dev/fd/{}", reader.as_raw_fd());
        assert_eq!(read_text(Path::new(&anonymous)), "from a pipe");

        let dir = tempfile::tempdir().unwrap();
        let named = dir.path().join("pipe");
        create_named_pipe(&named);
        assert_eq!(
            open_input(&named).err().unwrap().kind(),
            io::ErrorKind::InvalidInput
        );
    }
}
