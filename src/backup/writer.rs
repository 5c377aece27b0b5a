//! Making a backup: each server's files are copied, hashed and recorded, byte for byte when its
//! node is stopped.
//!
//! A node that runs is copied without its lock: the log first, then the stable store, then the
//! snapshots. raft raises its term before it appends an entry of that term, so the copied term is
//! never older than the copied log; and a snapshot that is newer than the log is seen, because its
//! index is after the log's end. A copy that doesn't fit together is made again.

use std::collections::HashSet;
use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use super::error::{Error, Movement};
use super::leave_out_the_latest;
use super::manifest::{DirectoryEntry, FileEntry, Manifest, NodeEntry, NodeInfo};
use crate::bolt::{self, Attempts, BulkWriter, Limits, MARGIN, SyncAhead};
use crate::durable::{IoError, Publication, Sha256, open_file, open_file_itself, share_blocks};
use crate::raft::{CONF_BUCKET, Index, LOGS_BUCKET, META_FILE, STATE_FILE};
use crate::report::Progress;
use crate::state::copy::{CopiedAs, each_part};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::entries::{self, Entries};
use crate::state::snapshots::list;
use crate::state::{Depth, SALVAGE_FILE, StateDir, Store, Validity, lock_shared, read_committed};
use crate::verify::{Report, verify_to};

/// Name of a backup while it is made.
pub(super) const MADE: &str = "backup";
/// Attempts to copy running nodes whose copies don't fit together.
const TRIES: u32 = 5;
/// Attempts to copy one that changes too much during the copy.
const ATTEMPTS: u32 = 10;
/// The pause before that, which doubles each time, and its end.
const PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// Bytes that are read, hashed and written at a time: few enough to stay in a core's cache.
const CHUNK_LEN: usize = 256 << 10;
/// Bytes of a file that is worth sharing: the system first writes what it still has to write of
/// that.
const LONG: u64 = 1 << 20;

/// A backup that is being made.
pub(super) struct Making<'a> {
    pub(super) new: Publication,
    pub(super) manifest: Manifest,
    pub(super) progress: &'a dyn Progress,
}

impl Making<'_> {
    /// The present path of a file of the backup.
    pub(super) fn made(&self, path: &str) -> PathBuf {
        self.new.path().join(MADE).join(path)
    }

    /// Copies all servers until the copies fit together; returns the report on them.
    pub(super) fn add_servers(&mut self, dirs: &[StateDir]) -> Result<Report, Error> {
        if let Some(dir) = dirs
            .iter()
            .find(|dir| dir.id().contains(char::REPLACEMENT_CHARACTER))
        {
            return Err(Error::Name {
                path: dir.path().to_owned(),
            });
        }
        let (mut todo, mut attempt) = (dirs.to_vec(), 1);
        loop {
            todo.iter().try_for_each(|dir| self.add_server(dir))?;
            let report = verify_to(&self.new.path().join(MADE), Depth::Structure, None, &())?;
            let bad = Validity::new(&report.findings).unusable_servers();
            // Another leader may have been elected between two copies: the earlier one must not
            // look as if it had been rolled back.
            let bad: HashSet<&str> = bad.chain(report.set_back()).collect();
            let running = self
                .manifest
                .nodes
                .iter()
                .filter(|node| node.running)
                .map(|node| node.id.as_str());
            let again: HashSet<&str> = running.filter(|id| bad.contains(id)).collect();
            todo = dirs
                .iter()
                .filter(|dir| again.contains(dir.id()))
                .cloned()
                .collect();
            if todo.is_empty() || attempt == TRIES {
                return self.judge(report);
            }
            todo.iter()
                .try_for_each(|dir| self.remove_server(dir.id()))?;
            sleep(Duration::from_millis(100) * attempt);
            attempt += 1;
        }
    }

    /// Refuses what raft could not start from, and notes what each node has.
    fn judge(&mut self, mut report: Report) -> Result<Report, Error> {
        if !Validity::new(&report.findings).is_usable() {
            return Err(Error::NotSound {
                findings: report.findings,
            });
        }
        let Manifest {
            nodes,
            directories,
            files,
            ..
        } = &mut self.manifest;
        for entry in nodes.iter_mut() {
            let info = report
                .nodes
                .iter()
                .find(|node| node.id == entry.id)
                .map(NodeInfo::from);
            entry.info = info.unwrap_or_default();
        }
        leave_out_the_latest(nodes, &mut report);
        nodes.sort_by(|a, b| a.id.cmp(&b.id));
        directories.sort_by(|a, b| a.path.cmp(&b.path));
        files.sort_by(|a, b| a.path.cmp(&b.path));
        Ok(report)
    }

    fn add_server(&mut self, dir: &StateDir) -> Result<(), Error> {
        // Held until all of it is copied.
        let stopped = lock_shared(dir)?;
        let (mut attempts, mut pause) = (1, PAUSE);
        let rewritten = loop {
            let copied = if stopped.is_some() {
                self.copy_stopped(dir)
            } else {
                self.copy_running(dir)
            };
            match copied {
                Err(Error::Moving { last, .. }) if attempts == ATTEMPTS => {
                    return Err(Error::Moving {
                        path: dir.path().to_owned(),
                        attempts,
                        last,
                    });
                }
                Err(Error::Moving { .. }) => {}
                copied => break copied?,
            }
            self.remove_server(dir.id())?;
            sleep(pause);
            (attempts, pause) = (attempts + 1, (2 * pause).min(LONGEST_PAUSE));
        };
        let (id, info) = (dir.id().to_owned(), NodeInfo::default());
        self.manifest.nodes.push(NodeEntry {
            id,
            running: stopped.is_none(),
            rewritten,
            info,
        });
        Ok(())
    }

    fn remove_server(&mut self, id: &str) -> Result<(), Error> {
        let is_others = |path: &str| path.split('/').next() != Some(id);
        self.manifest.nodes.retain(|it| it.id != id);
        self.manifest.directories.retain(|it| is_others(&it.path));
        self.manifest.files.retain(|it| is_others(&it.path));
        if self.made(id).exists() {
            Ok(self.new.remove(Path::new(MADE).join(id))?)
        } else {
            Ok(())
        }
    }

    fn copy_stopped(&mut self, dir: &StateDir) -> Result<Vec<String>, Error> {
        each_part(dir, &mut |part, from, path| {
            let path = path.to_str().ok_or_else(|| Error::Name {
                path: from.to_owned(),
            })?;
            let path = if path.is_empty() {
                dir.id().to_owned()
            } else {
                format!("{}/{path}", dir.id())
            };
            match part {
                CopiedAs::Directory => self.add_directory(from, &path),
                // It may be a symbolic link to another disk.
                CopiedAs::Database => match open_file(from) {
                    Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                    // Of a database that can't be read all is copied: verification reports it.
                    file => self.add(
                        file,
                        Store::read(from).map_or(u64::MAX, |it| it.copied_len()),
                        from,
                        &path,
                    ),
                },
                CopiedAs::File => self.add_file(from, &path),
                CopiedAs::Other => Err(Error::Unusual {
                    path: from.to_owned(),
                }),
            }
        })?;
        Ok(Vec::new())
    }

    /// Returns the names of the databases whose copies have the same entries in other bytes.
    fn copy_running(&mut self, dir: &StateDir) -> Result<Vec<String>, Error> {
        let inside = |name: &str| format!("{}/{name}", dir.id());
        self.add_directory(dir.path(), dir.id())?;
        let mark = dir.path().join(SALVAGE_FILE);
        if mark.is_file() {
            self.add_file(&mark, &inside(SALVAGE_FILE))?;
        }
        let mut rewritten = Vec::new();
        match self.copy_pages(&dir.log_path(), &inside(LOG_FILE), Limits::COPY) {
            Err(Error::Moving {
                last: Movement::Committed { .. },
                ..
            }) => {
                self.copy_entries(&dir.log_path(), &inside(LOG_FILE))?;
                rewritten.push(LOG_FILE.to_owned());
            }
            copied => copied?,
        }
        self.copy_pages(
            &dir.stable_path(),
            &inside(STABLE_FILE),
            Limits::COPY_OF_SHORT,
        )?;
        let newest = self.copy_snapshots(dir, &inside(SNAPSHOTS_DIR))?;
        let log = self.made(&inside(LOG_FILE));
        let bounds = if log.exists() {
            Entries::open_file(&log, Index(0))?.bounds()?
        } else {
            None
        };
        match newest.filter(|newest| bounds.is_none_or(|(_, last)| *newest > last)) {
            Some(index) => Err(moved(Movement::Snapshot { index })),
            None => Ok(rewritten),
        }
    }

    /// Copies a database with all its pages, if it exists.
    fn copy_pages(&mut self, from: &Path, path: &str, limits: Limits) -> Result<(), Error> {
        let fail = |source| Error::Bolt {
            path: from.to_owned(),
            source,
        };
        let mut attempts = Attempts::new(limits);
        loop {
            let mut opened = None;
            let open = || {
                let file = open_file(from)?;
                opened = Some(file.try_clone()?);
                Ok(file)
            };
            let reader = match attempts.next(open) {
                Ok(reader) => reader,
                Err(bolt::Error::Open(error)) if error.kind() == ErrorKind::NotFound => {
                    return Ok(());
                }
                Err(bolt::Error::Open(error)) => {
                    return Err(IoError::when("reading", from)(error).into());
                }
                // It is being made.
                Err(error @ (bolt::Error::Empty | bolt::Error::NoMeta { .. })) => {
                    return Err(moved(Movement::Unfinished(error)));
                }
                Err(bolt::Error::Moving { attempts }) => {
                    return Err(moved(Movement::Committed { attempts }));
                }
                Err(error) => return Err(fail(error)),
            };
            let Some(file) = opened else { continue };
            let like = file.metadata().map_err(IoError::when("reading", from))?;
            let to = self.create(path, &like)?;
            // A node that appends faster than we copy would be followed forever.
            let mut source = file.take(Store::of(&reader).copied_len());
            let copied = copy(
                &mut source,
                from,
                Some(&to),
                &self.made(path),
                self.progress,
            )?;
            if reader.is_current().map_err(fail)? {
                self.manifest
                    .files
                    .push(FileEntry::like(path, &like, copied));
                return Ok(());
            }
            self.new.remove_file(Path::new(MADE).join(path))?;
        }
    }

    /// Writes the entries of a log to a new database, chunk by chunk: each is read within one
    /// committed state.
    fn copy_entries(&mut self, from: &Path, path: &str) -> Result<(), Error> {
        let fail = |source| Error::Bolt {
            path: from.to_owned(),
            source,
        };
        let like = from.metadata().map_err(IoError::when("reading", from))?;
        let (page_size, sequence, other) = read_committed(from, |reader| {
            let sequence = reader
                .bucket(LOGS_BUCKET)?
                .map_or(0, |bucket| bucket.header().sequence);
            // A log store has this bucket too, and keeps it empty. (raft-boltdb v2/bolt_store.go
            // initialize)
            let Some(bucket) = reader.bucket(CONF_BUCKET)? else {
                return Ok((reader.metas().page_size, sequence, None));
            };
            let (mut cursor, mut pairs) = (bucket.cursor(), Vec::new());
            while let Some(pair) = cursor.next()? {
                pairs.push((pair.key.to_vec(), pair.value.to_vec()));
            }
            Ok((
                reader.metas().page_size,
                sequence,
                Some((bucket.header().sequence, pairs)),
            ))
        })?;
        let mut writer = BulkWriter::new(self.create(path, &like)?, page_size).map_err(fail)?;
        let mut logs = writer.bucket(LOGS_BUCKET, sequence).map_err(fail)?;
        let (mut entries, mut last) = (Entries::open_file(from, Index(0))?, None::<Index>);
        loop {
            let (index, bytes) = match entries.next_bytes() {
                Ok(Some(entry)) => entry,
                Ok(None) => break,
                Err(error @ (entries::Error::Replaced { .. } | entries::Error::Moving { .. })) => {
                    return Err(moved(Movement::Entries(error)));
                }
                Err(error) => return Err(error.into()),
            };
            // After a snapshot the node cut its log up to an entry that was not read yet. A log
            // with a gap of its own still has the entry before that: its node was sent
            // a snapshot.
            if let Some(last) = last.filter(|last| last.0.checked_add(1) != Some(index.0))
                && Entries::open_file(from, last)?
                    .few()
                    .next_bytes()?
                    .is_none_or(|(found, _)| found != last)
            {
                return Err(moved(Movement::Cut { index }));
            }
            logs.push(&index.to_key(), bytes).map_err(fail)?;
            last = Some(index);
        }
        logs.finish().map_err(fail)?;
        if let Some((sequence, pairs)) = other {
            let mut bucket = writer.bucket(CONF_BUCKET, sequence).map_err(fail)?;
            pairs
                .iter()
                .try_for_each(|(key, value)| bucket.push(key, value))
                .map_err(fail)?;
            bucket.finish().map_err(fail)?;
        }
        let (mut file, made) = (writer.finish().map_err(fail)?, self.made(path));
        file.rewind().map_err(IoError::when("reading", &made))?;
        let copied = copy(&mut file, &made, None, &made, &())?;
        self.manifest
            .files
            .push(FileEntry::like(path, &like, copied));
        Ok(())
    }

    /// Copies the finished snapshots; returns the last index that one covers.
    fn copy_snapshots(&mut self, dir: &StateDir, to: &str) -> Result<Option<Index>, Error> {
        let store = dir.snapshots_path();
        if !store.is_dir() {
            return Ok(None);
        }
        self.add_directory(&store, to)?;
        let listed = list(&store)?.listed;
        // A listing takes its time: one of two names was not there yet, the other no longer.
        if listed.is_empty() && !list(&store)?.listed.is_empty() {
            return Err(moved(Movement::Replaced));
        }
        for name in listed.iter().map(|meta| &meta.directory) {
            let (from, to) = (store.join(name), format!("{to}/{name}"));
            let copied = self.add_directory(&from, &to).and_then(|()| {
                let mut files = [META_FILE, STATE_FILE].into_iter();
                files.try_for_each(|file| self.add_file(&from.join(file), &format!("{to}/{file}")))
            });
            match copied {
                // raft keeps one and removes the one before. (op-conductor consensus/raft.go
                // NewFileSnapshotStore)
                Err(Error::Io(error)) if error.is_not_found() => {
                    return Err(moved(Movement::Removed { name: name.clone() }));
                }
                copied => copied?,
            }
        }
        Ok(listed.iter().map(|meta| meta.index).max())
    }

    fn add_directory(&mut self, from: &Path, path: &str) -> Result<(), Error> {
        let entry = DirectoryEntry::like(
            path,
            &from.metadata().map_err(IoError::when("inspecting", from))?,
        );
        // Who makes a backup must be able to remove it.
        self.new
            .create_dir(Path::new(MADE).join(path), entry.mode | 0o700)?;
        self.manifest.directories.push(entry);
        Ok(())
    }

    /// Copies a file as it is, and not through a symbolic link.
    pub(super) fn add_file(&mut self, from: &Path, path: &str) -> Result<(), Error> {
        self.add(open_file_itself(from), u64::MAX, from, path)
    }

    /// Copies at most `len` bytes of a file that nobody writes to.
    fn add(
        &mut self,
        file: io::Result<File>,
        len: u64,
        from: &Path,
        path: &str,
    ) -> Result<(), Error> {
        let source = file.map_err(IoError::when("reading", from))?;
        let like = source.metadata().map_err(IoError::when("reading", from))?;
        let (mut to, made) = (self.create(path, &like)?, self.made(path));
        let copied = match len >= like.len() && like.len() >= LONG && share_blocks(&source, &to) {
            // Of the copy, which is verified next: then it is in memory.
            true => copy(&mut to, &made, None, &made, self.progress)?,
            false => copy(&mut source.take(len), from, Some(&to), &made, self.progress)?,
        };
        self.manifest
            .files
            .push(FileEntry::like(path, &like, copied));
        Ok(())
    }

    fn create(&mut self, path: &str, like: &Metadata) -> Result<File, Error> {
        Ok(self.new.create_file(
            Path::new(MADE).join(path),
            DirectoryEntry::like(path, like).mode | 0o400,
        )?)
    }
}

/// The node changed its state: copy again. Who gives up says of which server.
fn moved(last: Movement) -> Error {
    Error::Moving {
        path: PathBuf::new(),
        attempts: 1,
        last,
    }
}

/// The side on which a copy failed.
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

/// Reads `source` to its end, and writes it to `target` if there is one. Returns the number of
/// bytes and their SHA-256. The paths are for error messages.
pub(super) fn copy(
    source: &mut dyn Read,
    source_path: &Path,
    target: Option<&File>,
    target_path: &Path,
    progress: &dyn Progress,
) -> Result<(u64, String), CopyError> {
    let mut buffer = vec![0; MARGIN + CHUNK_LEN];
    let chunk = &mut buffer[MARGIN..];
    let mut hasher = Sha256::default();
    let mut sync_ahead = SyncAhead::default();
    let mut total_len = 0;
    let write_error = IoError::when("writing", target_path);
    loop {
        let len = match source.read(chunk) {
            Ok(0) => break,
            Ok(len) => len,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => {
                return Err(CopyError::Read(IoError::when("reading", source_path)(
                    error,
                )));
            }
        };
        hasher.update(&chunk[..len]);
        total_len += len as u64;
        if let Some(mut target) = target {
            let written = target
                .write_all(&chunk[..len])
                .and_then(|()| sync_ahead.written(target, total_len));
            written.map_err(|error| CopyError::Write(write_error(error)))?;
        }
        progress.advance(len as u64);
    }
    sync_ahead
        .finish()
        .map_err(|error| CopyError::Write(write_error(error)))?;
    Ok((total_len, hasher.finish()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::sha256;

    #[test]
    fn a_copy_has_the_bytes_and_the_hash_of_its_source_in_every_length() {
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
            let to = tempfile::NamedTempFile::new().unwrap();
            let copied = copy(
                &mut bytes.as_slice(),
                Path::new("a"),
                Some(to.as_file()),
                to.path(),
                &(),
            )
            .unwrap();
            assert!(std::fs::read(to).unwrap() == bytes, "{len}");
            assert_eq!(copied, (len as u64, sha256(&bytes)), "{len}");
        }
        // sha256sum of "abc", FIPS 180-2.
        assert_eq!(
            sha256(b"abc"),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
    }

    #[test]
    fn a_read_that_a_signal_interrupts_is_made_again() {
        struct Interrupted<'a>(&'a [u8], bool);
        impl Read for Interrupted<'_> {
            fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
                self.1 = !self.1;
                if self.1 {
                    Err(io::ErrorKind::Interrupted.into())
                } else {
                    self.0.read(bytes)
                }
            }
        }
        let copied = copy(
            &mut Interrupted(b"abc", false),
            Path::new("a"),
            None,
            Path::new("b"),
            &(),
        )
        .unwrap();
        assert_eq!(copied, (3, sha256(b"abc")));
    }

    #[test]
    fn a_write_that_fails_is_told_as_one() {
        let to = tempfile::NamedTempFile::new().unwrap();
        let read_only = File::open(&to).unwrap();
        let error = copy(
            &mut &b"abc"[..],
            Path::new("a"),
            Some(&read_only),
            to.path(),
            &(),
        )
        .unwrap_err();
        let CopyError::Write(error) = error else {
            panic!("{error:?}")
        };
        assert_eq!((error.doing, error.path.as_path()), ("writing", to.path()));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_full_disk_is_told_as_one() {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let error = copy(
            &mut &b"abc"[..],
            Path::new("a"),
            Some(&full),
            Path::new("b"),
            &(),
        )
        .unwrap_err();
        let CopyError::Write(error) = error else {
            panic!("{error:?}")
        };
        assert_eq!(
            (error.doing, error.source.kind()),
            ("writing", ErrorKind::StorageFull)
        );
    }

    #[test]
    fn a_write_that_fails_in_the_middle_is_told_and_nothing_hangs() {
        let bytes = vec![7; 8 * CHUNK_LEN];
        for room in [CHUNK_LEN, 3 * CHUNK_LEN] {
            let (from, to) = io::pipe().unwrap();
            let reader = std::thread::spawn(move || (&from).read_exact(&mut vec![0; room]));
            let to = File::from(std::os::fd::OwnedFd::from(to));
            let error = copy(
                &mut bytes.as_slice(),
                Path::new("a"),
                Some(&to),
                Path::new("b"),
                &(),
            )
            .unwrap_err();
            let CopyError::Write(error) = error else {
                panic!("{error:?}")
            };
            assert_eq!(
                (error.doing, error.source.kind()),
                ("writing", ErrorKind::BrokenPipe),
                "{room}"
            );
            reader.join().unwrap().unwrap();
        }
    }
}
