//! Files on their way into and out of containers: a tar archive, spooled to a nameless temporary file, so that memory
//! doesn't grow with the state.

use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::{Component, Path, PathBuf};

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt, stream};
use tar::EntryType;

use super::Error;
use crate::durable::IoError;
use crate::state::dir::{DIR_MODE, FILE_MODE};

const CHUNK: u64 = 1 << 16;

/// Paths in an archive, and the bytes of these files.
pub(super) type Files<'a> = &'a [(&'a str, &'a [u8])];

/// An archive, as the body of a request: a directory with its regular files and directories, then files that all may read and run.
/// All belong to `owner`, the numbers of a user and a group.
pub(super) fn pack(
    owner: (u64, u64),
    directory: Option<(&str, &Path)>,
    files: Files<'_>,
) -> Result<impl Stream<Item = io::Result<Bytes>> + use<>, Error> {
    let mut packer = Packer {
        tar: tar::Builder::new(tempfile::tempfile().map_err(spool)?),
        owner,
    };
    directory.map_or(Ok(()), |(path, from)| packer.add_directory(path, from))?;
    for (path, bytes) in files {
        packer.add(
            path,
            (EntryType::Regular, 0o755),
            bytes.len() as u64,
            *bytes,
        )?;
    }
    let mut file = packer.tar.into_inner().map_err(spool)?;
    file.rewind().map_err(spool)?;
    Ok(stream::iter(std::iter::from_fn(move || {
        let mut chunk = Vec::new();
        (&file)
            .take(CHUNK)
            .read_to_end(&mut chunk)
            .map(|len| (len > 0).then(|| chunk.into()))
            .transpose()
    })))
}

struct Packer {
    tar: tar::Builder<File>,
    owner: (u64, u64),
}

impl Packer {
    fn add(
        &mut self,
        path: &str,
        (kind, mode): (EntryType, u32),
        len: u64,
        data: impl Read,
    ) -> Result<(), Error> {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(self.owner.0);
        header.set_gid(self.owner.1);
        header.set_size(len);
        self.tar
            .append_data(&mut header, path, data.take(len))
            .map_err(spool)
    }

    fn add_directory(&mut self, path: &str, from: &Path) -> Result<(), Error> {
        self.add(
            &format!("{path}/"),
            (EntryType::Directory, DIR_MODE),
            0,
            io::empty(),
        )?;
        let fail = IoError::when("reading", from);
        for entry in std::fs::read_dir(from).map_err(&fail)? {
            let entry = entry.map_err(&fail)?;
            let name = format!("{path}/{}", entry.file_name().to_string_lossy());
            let metadata = entry.metadata().map_err(&fail)?;
            if metadata.is_dir() {
                self.add_directory(&name, &entry.path())?;
            } else if metadata.is_file() {
                let file =
                    File::open(entry.path()).map_err(IoError::when("reading", &entry.path()))?;
                self.add(&name, (EntryType::Regular, FILE_MODE), metadata.len(), file)?;
            }
        }
        Ok(())
    }
}

/// Unpacks an archive that a daemon sends into `to`, without its outermost directory.
pub(super) async fn unpack(
    chunks: impl Stream<Item = Result<Bytes, Error>>,
    to: &Path,
) -> Result<(), Error> {
    let mut file = tempfile::tempfile().map_err(spool)?;
    let mut chunks = std::pin::pin!(chunks);
    while let Some(chunk) = chunks.try_next().await? {
        file.write_all(&chunk).map_err(spool)?;
    }
    file.rewind().map_err(spool)?;
    for entry in tar::Archive::new(file).entries().map_err(spool)? {
        let mut entry = entry.map_err(spool)?;
        let inner: PathBuf = entry.path().map_err(spool)?.components().skip(1).collect();
        let written = match entry.header().entry_type() {
            _ if !inner
                .components()
                .all(|part| matches!(part, Component::Normal(_))) =>
            {
                continue;
            }
            EntryType::Directory => std::fs::create_dir_all(to.join(inner)),
            EntryType::Regular => File::create(to.join(inner))
                .and_then(|mut to| io::copy(&mut entry, &mut to).map(drop)),
            _ => continue,
        };
        written.map_err(IoError::when("unpacking to", to))?;
    }
    Ok(())
}

/// The spool is in the temporary directory.
fn spool(source: io::Error) -> Error {
    IoError::when("writing a file in", &std::env::temp_dir())(source).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_directory_comes_back_as_it_went() {
        let from = tempfile::tempdir().unwrap();
        let snapshot = from.path().join("snapshots/2-5-1");
        std::fs::create_dir_all(&snapshot).unwrap();
        std::fs::write(from.path().join("raft-log.db"), vec![7; 200_000]).unwrap();
        std::fs::write(snapshot.join("state.bin"), "state").unwrap();
        let long = "s".repeat(200);
        let chunks = pack((1, 2), Some((&long, from.path())), &[])
            .unwrap()
            .map_err(spool);
        let to = tempfile::tempdir().unwrap();
        unpack(chunks, to.path()).await.unwrap();
        assert_eq!(
            std::fs::read(to.path().join("raft-log.db")).unwrap(),
            vec![7; 200_000]
        );
        assert_eq!(
            std::fs::read(to.path().join("snapshots/2-5-1/state.bin")).unwrap(),
            b"state"
        );
    }
}
