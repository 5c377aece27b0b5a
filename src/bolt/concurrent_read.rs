//! Consistent reads of a database that another process is writing.
//!
//! bolt is copy-on-write, so if the meta pages are the same before and after a read, the read saw a
//! single committed version. Otherwise the read is retried directly after the next commit. For a
//! retry, a small file is first copied into memory, because copying is much faster than parsing
//! pages and fits between two commits.

use std::io;
use std::time::Duration;

use super::error::Error;
use super::reader::Reader;
use super::storage::ReadAt;
use super::zero_fill::resize_with_zeros;

/// How often, and with which delays, a read is retried if the database changes during it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetryPolicy {
    /// The maximum number of attempts for a file of up to `long_len` bytes.
    pub attempts: u32,
    /// The maximum number of attempts for a larger file, for which a retry is unlikely to succeed.
    pub attempts_of_long: u32,
    /// The file size in bytes above which `attempts_of_long` applies.
    pub long_len: u64,
    /// The size in bytes up to which a file is copied into memory for a retry. A larger file is
    /// read in place.
    pub copied_len: u64,
    /// The delay before the first retry. The second retry waits twice as long, the third three
    /// times as long, and so on.
    pub pause: Duration,
    /// How long each retry waits for the next commit. A busy writer commits well within this time.
    pub next_commit: Duration,
}

impl RetryPolicy {
    /// The policy for a read that normally fits between two commits.
    pub(crate) const READ: RetryPolicy = RetryPolicy {
        attempts: 20,
        attempts_of_long: 20,
        long_len: MAX_IN_MEMORY_LEN,
        copied_len: MAX_IN_MEMORY_LEN,
        pause: Duration::from_millis(5),
        next_commit: COMMIT_TIMEOUT,
    };
    /// The policy for a caller that reads a smaller chunk at each retry.
    pub(crate) const SHRINKING_CHUNK: RetryPolicy = RetryPolicy {
        attempts: 12,
        attempts_of_long: 12,
        long_len: u64::MAX,
        ..RetryPolicy::COPY
    };
    /// The policy for copying a database to another file.
    pub const COPY: RetryPolicy = RetryPolicy {
        attempts: 3,
        attempts_of_long: 1,
        long_len: 64 << 20,
        copied_len: 0,
        pause: Duration::ZERO,
        next_commit: COMMIT_TIMEOUT,
    };
    /// The policy for copying a database that has only a few pages.
    pub(crate) const COPY_SMALL_FILE: RetryPolicy = RetryPolicy {
        attempts: 50,
        ..RetryPolicy::COPY
    };
}

/// The largest file that is copied into memory. Several files of this size fit into memory at once.
const MAX_IN_MEMORY_LEN: u64 = 32 << 20;
/// How long to wait for a commit. This is longer than the interval between the commits of a busy
/// writer.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(50);
/// How often copying is tried without a pause. raft-boltdb commits twice in a row when it appends
/// entries and then deletes the oldest ones.
const MAX_COPY_ATTEMPTS: u32 = 4;

/// The bytes of a database that may be in use: either the file or an in-memory copy.
#[derive(Debug)]
pub enum LiveSource<S> {
    /// The database file itself.
    Itself(S),
    /// A copy of one committed version. Its free pages may hold data of the writer's next
    /// transaction.
    Copy(Vec<u8>),
}

/// The state of a retry loop that reads a single committed version of a database.
///
/// ```text
/// loop {
///     let reader = retry.next(open)?;   // fails with Error::Moving after the last attempt
///     let result = ...;                 // may be garbage if the database changed
///     if reader.is_current()? { break result }
/// }
/// ```
#[derive(Debug)]
pub(crate) struct Retry {
    policy: RetryPolicy,
    /// The number of attempts that have been started.
    attempt_count: u32,
    /// The attempt limit for the most recently seen file size.
    max_attempts: u32,
}

impl Retry {
    /// Creates the state for a loop that has made no attempt yet.
    pub(crate) fn new(policy: RetryPolicy) -> Retry {
        Retry {
            policy,
            attempt_count: 0,
            max_attempts: policy.attempts,
        }
    }

    /// Returns the number of attempts before the current one.
    pub(crate) fn retry_count(&self) -> u32 {
        self.attempt_count.saturating_sub(1)
    }

    /// Opens the database for the next attempt.
    ///
    /// # Errors
    /// Fails with [`Error::Moving`] if no attempts are left, with [`Error::Open`] if `open` fails,
    /// and with any error of [`Reader::open`].
    pub(crate) fn next<S: ReadAt>(
        &mut self,
        mut open: impl FnMut() -> io::Result<S>,
    ) -> Result<Reader<LiveSource<S>>, Error> {
        loop {
            if self.attempt_count >= self.max_attempts {
                return Err(Error::Moving {
                    attempts: self.attempt_count,
                });
            }
            std::thread::sleep(self.policy.pause * self.attempt_count);
            let source = open().map_err(Error::Open)?;
            let len = source.byte_len().map_err(Error::Open)?;
            self.max_attempts = if len > self.policy.long_len {
                self.policy.attempts_of_long
            } else {
                self.policy.attempts
            };
            self.attempt_count += 1;
            if self.attempt_count == 1 {
                return Reader::open(LiveSource::Itself(source));
            }
            if let Some(reader) = open_after_commit(source, len, &self.policy)? {
                return Ok(reader);
            }
        }
    }
}

/// Waits for the next commit, then opens `source` or, if it is small enough, a copy of it.
///
/// Returns `None` if no consistent version could be opened, so that another attempt is needed.
fn open_after_commit<S: ReadAt>(
    source: S,
    file_len: u64,
    policy: &RetryPolicy,
) -> Result<Option<Reader<LiveSource<S>>>, Error> {
    let Some(before_commit) = open_if_initialized(&source)? else {
        return Ok(None);
    };
    if file_len > policy.copied_len {
        before_commit.wait_for_commit(policy.next_commit)?;
        drop(before_commit);
        return open_if_initialized(LiveSource::Itself(source));
    }

    // A non-zero fill makes the system map the memory now, instead of during the short time between
    // two commits.
    let mut bytes = vec![1; usize::try_from(before_commit.file_len()).unwrap_or_default()];
    before_commit.wait_for_commit(policy.next_commit)?;

    for _ in 0..MAX_COPY_ATTEMPTS {
        let Some(reader) = open_if_initialized(&source)? else {
            continue;
        };
        let copy_len = reader.file_len().min(MAX_IN_MEMORY_LEN);
        resize_with_zeros(&mut bytes, usize::try_from(copy_len).unwrap_or_default());
        let read_len = reader.read_raw(&mut bytes)?;
        if reader.is_current()? {
            bytes.truncate(read_len);
            return Ok(Some(Reader::open(LiveSource::Copy(bytes))?));
        }
    }
    Ok(None)
}

/// Opens `source`, or returns `None` if it has no valid meta page, as happens while a database is
/// being created.
fn open_if_initialized<S: ReadAt>(source: S) -> Result<Option<Reader<S>>, Error> {
    match Reader::open(source) {
        Err(Error::Empty | Error::NoMeta { .. }) => Ok(None),
        reader => reader.map(Some),
    }
}

/// Calls `read` until it has seen a single committed version, and returns its result. The second
/// argument of `read` is the number of previous attempts.
///
/// # Errors
/// Fails with any error of `Retry::next`, and with the error of `read` if the database did not
/// change during that call.
pub fn read_committed<S: ReadAt, T>(
    policy: RetryPolicy,
    mut open: impl FnMut() -> io::Result<S>,
    mut read: impl FnMut(&Reader<LiveSource<S>>, u32) -> Result<T, Error>,
) -> Result<T, Error> {
    let mut retry = Retry::new(policy);
    loop {
        let reader = retry.next(&mut open)?;
        let result = read(&reader, retry.retry_count());
        // If the database changed, the result is meaningless, even if it is an error.
        if reader.is_current()? {
            return result;
        }
    }
}

impl<S: ReadAt> ReadAt for LiveSource<S> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        match self {
            LiveSource::Itself(source) => source.read_at(buf, offset),
            LiveSource::Copy(bytes) => bytes.read_at(buf, offset),
        }
    }

    fn byte_len(&self) -> io::Result<u64> {
        match self {
            LiveSource::Itself(source) => source.byte_len(),
            LiveSource::Copy(bytes) => bytes.byte_len(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::bolt::Db;

    const BUCKET: &[u8] = b"conf";

    /// A database whose writer commits during each read, until `remaining_commits` reaches zero.
    struct BusyDatabase {
        bytes: RefCell<Vec<u8>>,
        remaining_commits: RefCell<u64>,
    }

    impl BusyDatabase {
        fn new(remaining_commits: u64) -> BusyDatabase {
            let mut db = Db::create(Vec::new(), 4096).unwrap();
            let mut tx = db.begin().unwrap();
            tx.create_bucket_if_not_exists(BUCKET).unwrap();
            tx.put(BUCKET, b"left", &remaining_commits.to_be_bytes())
                .unwrap();
            tx.commit().unwrap();
            BusyDatabase {
                bytes: RefCell::new(db.into_storage()),
                remaining_commits: RefCell::new(remaining_commits),
            }
        }

        /// Commits the decremented counter, unless it is already zero.
        fn commit(&self) {
            let mut remaining = self.remaining_commits.borrow_mut();
            if *remaining > 0 {
                *remaining -= 1;
                let mut db = Db::open(self.bytes.take()).unwrap();
                let mut tx = db.begin().unwrap();
                tx.put(BUCKET, b"left", &remaining.to_be_bytes()).unwrap();
                tx.commit().unwrap();
                self.bytes.replace(db.into_storage());
            }
        }

        /// Returns the stored counter and the number of retries that reading it took.
        fn read_counter(&self, policy: RetryPolicy) -> Result<(u64, u32), Error> {
            let mut retries = 0;
            let found = read_committed(
                policy,
                || Ok(self),
                |reader, retry_count| {
                    retries = retry_count;
                    let value = reader.bucket(BUCKET)?.unwrap().get(b"left")?.unwrap();
                    self.commit();
                    Ok(u64::from_be_bytes(value.try_into().unwrap()))
                },
            );
            found.map(|value| (value, retries))
        }
    }

    impl ReadAt for &BusyDatabase {
        fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
            self.bytes.borrow().read_at(buf, offset)
        }

        fn byte_len(&self) -> io::Result<u64> {
            self.bytes.borrow().byte_len()
        }
    }

    const NO_PAUSE: RetryPolicy = RetryPolicy {
        pause: Duration::ZERO,
        ..RetryPolicy::COPY
    };

    #[test]
    fn read_is_retried_until_database_stops_changing() {
        assert_eq!(BusyDatabase::new(0).read_counter(NO_PAUSE).unwrap(), (0, 0));
        assert_eq!(BusyDatabase::new(2).read_counter(NO_PAUSE).unwrap(), (0, 2));
        let error = BusyDatabase::new(3).read_counter(NO_PAUSE).unwrap_err();
        assert!(matches!(error, Error::Moving { attempts: 3 }), "{error:?}");
    }

    #[test]
    fn in_memory_copy_is_unaffected_by_later_commits() {
        let copies = RetryPolicy {
            copied_len: MAX_IN_MEMORY_LEN,
            ..NO_PAUSE
        };
        // The second attempt reads a copy, which later commits do not change.
        assert_eq!(BusyDatabase::new(9).read_counter(copies).unwrap(), (8, 1));
    }

    #[test]
    fn large_database_has_its_own_attempt_limit() {
        let long = RetryPolicy {
            long_len: 0,
            attempts_of_long: 2,
            ..NO_PAUSE
        };
        assert!(matches!(
            BusyDatabase::new(9).read_counter(long),
            Err(Error::Moving { attempts: 2 })
        ));
    }

    #[test]
    fn invalid_or_missing_file_fails_without_retry() {
        let found = read_committed(RetryPolicy::READ, || Ok(vec![0; 10_000]), |_, _| Ok(()));
        assert!(matches!(found, Err(Error::NoMeta { .. })));
        let absent = read_committed(
            RetryPolicy::COPY,
            || Err::<Vec<u8>, _>(io::ErrorKind::NotFound.into()),
            |_, _| Ok(()),
        );
        assert!(matches!(absent, Err(Error::Open(_))));
    }
}
