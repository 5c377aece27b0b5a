//! Ends a read as soon as another process commits.
//!
//! [`Reader::is_current`] tells only afterwards whether a read was consistent, so one commit voids
//! all of a long read. Behind a [`CommitGuard`], every byte that was returned is valid.

use std::io;

use super::meta::Metas;
use super::reader::Reader;
use super::storage::ReadAt;

/// A source whose reads fail once the database has a newer version than `metas` describe.
#[derive(Debug)]
pub(crate) struct CommitGuard<'s, R> {
    source: &'s R,
    metas: Metas,
}

impl<R: ReadAt> Reader<R> {
    /// Returns a reader of the same version, which fails with an I/O error after the next commit.
    /// [`Reader::is_current`] of `self` distinguishes that error from a real one.
    pub(crate) fn until_commit(&self) -> Reader<CommitGuard<'_, R>> {
        self.with_source(CommitGuard {
            source: self.source(),
            metas: *self.metas(),
        })
    }
}

impl<R: ReadAt> ReadAt for CommitGuard<'_, R> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let len = self.source.read_at(buf, offset)?;
        // A writer reuses the pages of a version only after it has committed the next one, so the
        // check must follow the read. (bbolt db.go beginRWTx)
        if self.metas.is_superseded(self.source)? {
            return Err(io::Error::other("the database changed during the read"));
        }
        Ok(len)
    }

    fn byte_len(&self) -> io::Result<u64> {
        self.source.byte_len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::{Db, Error};

    #[test]
    fn read_fails_after_any_number_of_commits() {
        let file = tempfile::tempfile().unwrap();
        let mut db = Db::create(file.try_clone().unwrap(), 4096).unwrap();
        for commit_count in [1, 1, 2, 3, 2] {
            let reader = Reader::open(&file).unwrap();
            assert!(reader.until_commit().bucket(b"logs").is_ok());

            for _ in 0..commit_count {
                db.begin().unwrap().commit().unwrap();
            }
            let guarded = reader.until_commit();
            assert!(matches!(guarded.bucket(b"logs"), Err(Error::Io { .. })));
        }
    }
}
