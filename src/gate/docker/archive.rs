//! Tar archives that carry files into and out of containers.
//!
//! Each archive is spooled to an anonymous temporary file, so that memory use does not grow with
//! the size of the state.

use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::path::{Component, Path, PathBuf};

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt, stream};
use tar::EntryType;

use crate::durable::IoError;
use crate::gate::Error;
use crate::state::dir::{DIR_MODE, FILE_MODE};

/// The maximum length of one chunk of an upload.
const CHUNK_LEN: u64 = 1 << 16;
/// The mode of in-memory files, which every user may read and execute.
const EXECUTABLE_MODE: u32 = 0o755;

/// In-memory files, each as its path in the archive and its content.
pub(crate) type InMemoryFiles<'a> = &'a [(&'a str, &'a [u8])];

/// The numeric user and group that own the entries of an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FileOwner {
    pub uid: u64,
    pub gid: u64,
}

impl FileOwner {
    pub(crate) const ROOT: FileOwner = FileOwner { uid: 0, gid: 0 };
}

/// Writes a tar archive whose entries all have the same owner.
pub(crate) struct ArchiveBuilder {
    tar: tar::Builder<File>,
    owner: FileOwner,
}

impl ArchiveBuilder {
    /// Creates an empty archive.
    pub(crate) fn new(owner: FileOwner) -> Result<ArchiveBuilder, Error> {
        let spool = tempfile::tempfile().map_err(spool_error)?;
        Ok(ArchiveBuilder {
            tar: tar::Builder::new(spool),
            owner,
        })
    }

    /// Adds a directory without content.
    pub(crate) fn add_empty_directory(&mut self, archive_path: &str) -> Result<(), Error> {
        self.add_entry(
            &format!("{archive_path}/"),
            EntryType::Directory,
            DIR_MODE,
            0,
            io::empty(),
        )
    }

    /// Adds the directory `source` recursively as `archive_path`. Only regular files and
    /// directories are included.
    pub(crate) fn add_directory(&mut self, archive_path: &str, source: &Path) -> Result<(), Error> {
        self.add_empty_directory(archive_path)?;

        let read_error = IoError::context("reading", source);
        for entry in fs::read_dir(source).map_err(&read_error)? {
            let entry = entry.map_err(&read_error)?;
            let entry_path = format!("{archive_path}/{}", entry.file_name().to_string_lossy());
            let metadata = entry.metadata().map_err(&read_error)?;
            if metadata.is_dir() {
                self.add_directory(&entry_path, &entry.path())?;
            } else if metadata.is_file() {
                let file =
                    File::open(entry.path()).map_err(IoError::context("reading", &entry.path()))?;
                self.add_entry(
                    &entry_path,
                    EntryType::Regular,
                    FILE_MODE,
                    metadata.len(),
                    file,
                )?;
            }
        }
        Ok(())
    }

    /// Adds files that every user may read and execute.
    pub(crate) fn add_files(&mut self, files: InMemoryFiles<'_>) -> Result<(), Error> {
        for &(path, content) in files {
            self.add_entry(
                path,
                EntryType::Regular,
                EXECUTABLE_MODE,
                content.len() as u64,
                content,
            )?;
        }
        Ok(())
    }

    /// Adds one entry with the first `len` bytes of `content`.
    fn add_entry(
        &mut self,
        path: &str,
        entry_type: EntryType,
        mode: u32,
        len: u64,
        content: impl Read,
    ) -> Result<(), Error> {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(entry_type);
        header.set_mode(mode);
        header.set_uid(self.owner.uid);
        header.set_gid(self.owner.gid);
        header.set_size(len);
        self.tar
            .append_data(&mut header, path, content.take(len))
            .map_err(spool_error)
    }

    /// Finishes the archive, and returns it as a stream of chunks for the body of a request.
    pub(crate) fn into_stream(
        self,
    ) -> Result<impl Stream<Item = io::Result<Bytes>> + use<>, Error> {
        let mut spool = self.tar.into_inner().map_err(spool_error)?;
        spool.rewind().map_err(spool_error)?;
        Ok(stream::iter(std::iter::from_fn(move || {
            read_chunk(&spool).transpose()
        })))
    }
}

/// Reads the next chunk of a file. Returns `None` at the end of the file.
fn read_chunk(file: &File) -> io::Result<Option<Bytes>> {
    let mut chunk = Vec::new();
    if file.take(CHUNK_LEN).read_to_end(&mut chunk)? == 0 {
        return Ok(None);
    }
    Ok(Some(chunk.into()))
}

/// Unpacks an archive from the daemon into `destination`, without the archive's top-level
/// directory.
///
/// Only regular files and directories are unpacked. An entry whose path could lead outside of
/// `destination` is skipped.
pub(crate) async fn unpack(
    chunks: impl Stream<Item = Result<Bytes, Error>>,
    destination: &Path,
) -> Result<(), Error> {
    let mut spool = tempfile::tempfile().map_err(spool_error)?;
    let mut chunks = std::pin::pin!(chunks);
    while let Some(chunk) = chunks.try_next().await? {
        spool.write_all(&chunk).map_err(spool_error)?;
    }
    spool.rewind().map_err(spool_error)?;

    for entry in tar::Archive::new(spool).entries().map_err(spool_error)? {
        let mut entry = entry.map_err(spool_error)?;
        let relative_path: PathBuf = entry
            .path()
            .map_err(spool_error)?
            .components()
            .skip(1)
            .collect();
        let stays_inside = relative_path
            .components()
            .all(|component| matches!(component, Component::Normal(_)));
        if stays_inside {
            unpack_entry(&mut entry, &destination.join(relative_path))
                .map_err(IoError::context("unpacking to", destination))?;
        }
    }
    Ok(())
}

/// Creates the directory or regular file that `entry` describes at `path`. Other entry types are
/// ignored.
fn unpack_entry(entry: &mut tar::Entry<'_, File>, path: &Path) -> io::Result<()> {
    match entry.header().entry_type() {
        EntryType::Directory => fs::create_dir_all(path),
        EntryType::Regular => io::copy(entry, &mut File::create(path)?).map(drop),
        _ => Ok(()),
    }
}

/// Wraps an error of the spool file. The file has no name, so the error names the temporary
/// directory.
fn spool_error(source: io::Error) -> Error {
    IoError::context("writing a file in", &std::env::temp_dir())(source).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn directory_survives_packing_and_unpacking() {
        let source = tempfile::tempdir().unwrap();
        let snapshot = source.path().join("snapshots/2-5-1");
        fs::create_dir_all(&snapshot).unwrap();
        fs::write(source.path().join("raft-log.db"), vec![7; 200_000]).unwrap();
        fs::write(snapshot.join("state.bin"), "state").unwrap();

        let long_name = "s".repeat(200);
        let mut archive = ArchiveBuilder::new(FileOwner { uid: 1, gid: 2 }).unwrap();
        archive.add_directory(&long_name, source.path()).unwrap();
        let chunks = archive.into_stream().unwrap().map_err(spool_error);
        let destination = tempfile::tempdir().unwrap();
        unpack(chunks, destination.path()).await.unwrap();

        assert_eq!(
            fs::read(destination.path().join("raft-log.db")).unwrap(),
            vec![7; 200_000]
        );
        assert_eq!(
            fs::read(destination.path().join("snapshots/2-5-1/state.bin")).unwrap(),
            b"state"
        );
    }
}
