//! Opening and reading what somebody else may have put there, within bounds. Only for input that a
//! user names in place of a file, as for `<(command)` or `-`, is anybody waited for.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use rustix::fs::{Mode, OFlags};

use super::error::IoError;

/// Opens a file for reading.
///
/// Opening a pipe waits until somebody writes to it, so nothing but a regular file is opened for
/// good.
///
/// # Errors
/// [`io::ErrorKind::InvalidInput`] for what is not a regular file; what the system says otherwise.
pub fn open_file(path: &Path) -> io::Result<File> {
    open(path, OFlags::empty())
}

/// Opens a file for reading, but not through a symbolic link of that name: it could lead to a file
/// that only this user may read.
///
/// # Errors
/// As [`open_file`], and `ELOOP` for a symbolic link.
pub(crate) fn open_file_itself(path: &Path) -> io::Result<File> {
    open(path, OFlags::NOFOLLOW)
}

fn open(path: &Path, more: OFlags) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | more;
    regular(File::from(rustix::fs::open(path, flags, Mode::empty())?))
}

/// Refuses what is not a regular file.
pub(super) fn regular(file: File) -> io::Result<File> {
    match file.metadata()?.is_file() {
        true => Ok(file),
        false => Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "expected a regular file",
        )),
    }
}

/// Reasons why a whole file can't be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum ReadError {
    #[error(transparent)]
    Io(#[from] IoError),
    #[error("{} exceeds the size limit of {limit} bytes", path.display())]
    TooLarge { path: PathBuf, limit: u64 },
}

impl ReadError {
    /// Whether the file doesn't exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, ReadError::Io(error) if error.is_not_found())
    }
}

/// All bytes of a regular file that has at most `limit`.
pub fn read_file(path: &Path, limit: u64) -> Result<Vec<u8>, ReadError> {
    read_bounded(
        open_file(path).map_err(IoError::when("reading", path))?,
        path,
        limit,
    )
}

/// All bytes of `source`, which has at most `limit`; `path` says in an error what it is.
pub(crate) fn read_bounded(
    source: impl Read,
    path: &Path,
    limit: u64,
) -> Result<Vec<u8>, ReadError> {
    let mut bytes = Vec::new();
    source
        .take(limit.saturating_add(1))
        .read_to_end(&mut bytes)
        .map_err(IoError::when("reading", path))?;
    if bytes.len() as u64 > limit {
        return Err(ReadError::TooLarge {
            path: path.to_owned(),
            limit,
        });
    }
    Ok(bytes)
}

/// Bytes that are read at a time: few enough to stay in a core's cache.
const BUFFER_LEN: usize = 256 << 10;
/// First bytes of a file that gzip made: its mark, and the only method there is. (RFC 1952)
const GZIP: &[u8] = b"\x1f\x8b\x08";

/// Opens it for reading; what gzip compressed is decompressed.
///
/// # Errors
/// [`io::ErrorKind::InvalidInput`] for a named pipe: opening one waits for somebody who writes.
pub(crate) fn open_given(path: &Path) -> io::Result<Box<dyn BufRead + Send>> {
    let source: Box<dyn Read + Send> = match path.as_os_str() == "-" {
        true => Box::new(io::stdin()),
        false if is_named_pipe(path)? => {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "expected a regular file",
            ));
        }
        false => Box::new(File::open(path)?),
    };
    let mut first = Vec::with_capacity(GZIP.len());
    let mut source = BufReader::with_capacity(BUFFER_LEN, source);
    (&mut source)
        .take(GZIP.len() as u64)
        .read_to_end(&mut first)?;
    let is_compressed = first == GZIP;
    let whole = io::Cursor::new(first).chain(source);
    Ok(match is_compressed {
        true => Box::new(BufReader::with_capacity(
            BUFFER_LEN,
            MultiGzDecoder::new(whole),
        )),
        false => Box::new(whole),
    })
}

/// All its bytes, of which there are at most `limit`.
pub(crate) fn read_given(path: &Path, limit: u64) -> Result<Vec<u8>, ReadError> {
    read_bounded(
        open_given(path).map_err(IoError::when("reading", path))?,
        path,
        limit,
    )
}

/// Whether it is a named pipe. What a shell opens for a command isn't one here: that is a link that
/// leads to no path.
fn is_named_pipe(path: &Path) -> io::Result<bool> {
    let is_pipe = path.metadata()?.file_type().is_fifo();
    Ok(is_pipe
        && path
            .canonicalize()
            .is_ok_and(|real| !real.starts_with("/dev/fd")))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    fn only_a_regular_file_is_opened() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        std::fs::write(path("file"), "x").unwrap();
        std::os::unix::fs::symlink("file", path("link")).unwrap();
        assert!(
            std::process::Command::new("mkfifo")
                .arg(path("pipe"))
                .status()
                .unwrap()
                .success()
        );
        let kind = |name: &str| {
            open_file(&path(name))
                .map(drop)
                .map_err(|error| error.kind())
        };
        assert_eq!([kind("file"), kind("link")], [Ok(()), Ok(())]);
        assert_eq!(
            [kind("pipe"), kind("")],
            [
                Err(io::ErrorKind::InvalidInput),
                Err(io::ErrorKind::InvalidInput)
            ]
        );
        assert!(
            open_file_itself(&path("file")).is_ok() && open_file_itself(&path("link")).is_err()
        );
        assert_eq!(kind("absent"), Err(io::ErrorKind::NotFound));
    }

    #[test]
    fn a_file_longer_than_its_limit_is_refused_with_both() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        std::fs::write(&path, "12345").unwrap();
        assert_eq!(read_file(&path, 5).unwrap(), b"12345");
        let error = read_file(&path, 4).unwrap_err();
        assert!(matches!(error, ReadError::TooLarge { path: found, limit: 4 } if found == path));
        assert!(
            read_file(&directory.path().join("absent"), 5)
                .unwrap_err()
                .is_not_found()
        );
    }

    #[test]
    fn a_pipe_and_a_compressed_file_are_read_as_the_file_itself() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let text = "text\n".repeat(1000);
        std::fs::write(path("plain"), &text).unwrap();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(text.as_bytes()).unwrap();
        // As `cat one.gz two.gz` makes it.
        std::fs::write(path("gz"), gzip.finish().unwrap().repeat(2)).unwrap();
        std::fs::write(path("short"), "ab").unwrap();
        let read = |path: &Path| String::from_utf8(read_given(path, 10_000).unwrap()).unwrap();
        assert!(read(&path("plain")) == text && read(&path("gz")) == text.repeat(2));
        assert_eq!(read(&path("short")), "ab");
        assert!(matches!(
            read_given(&path("gz"), 9_999),
            Err(ReadError::TooLarge { .. })
        ));
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"from a pipe").unwrap();
        drop(writer);
        assert_eq!(
            read(Path::new(&format!("/dev/fd/{}", reader.as_raw_fd()))),
            "from a pipe"
        );
        assert!(
            std::process::Command::new("mkfifo")
                .arg(path("pipe"))
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(
            open_given(&path("pipe")).err().map(|error| error.kind()),
            Some(io::ErrorKind::InvalidInput)
        );
    }
}
