//! Read access to the last committed version of a file and to its buckets.
//!
//! The reader does not memory-map, lock or trust the file. Another process may write to the file at
//! the same time. bolt is copy-on-write, so if the meta pages are unchanged after a read
//! ([`Reader::is_current`]), the read saw a single committed version.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use super::element::{BucketHeader, split_bucket};
use super::error::Error;
use super::freelist::FreelistPage;
use super::geometry::Geometry;
use super::meta::{Meta, Metas};
use super::page::PageId;
use super::page_reader::{Page, PageReader};
use super::storage::ReadAt;
use super::walk::CursorPath;

/// How often the meta pages are read while waiting for a commit that does not come.
const COMMIT_POLL_COUNT: u32 = 500;

/// A reader for one committed version of a bolt file.
#[derive(Debug)]
pub struct Reader<R> {
    pub(super) pages: PageReader<R>,
    metas: Metas,
}

impl<R: ReadAt> Reader<R> {
    /// Opens the last committed version. Only the meta pages are read, and other pages are
    /// validated when they are used.
    ///
    /// # Errors
    /// Fails with [`Error::Empty`] or [`Error::NoMeta`] if `source` is not a bolt file.
    pub fn open(source: R) -> Result<Reader<R>, Error> {
        let metas = Metas::read(&source)?;
        Reader::from_metas(source, metas)
    }

    /// Opens the version that meta page `slot` points to, which may be the older one. Returns
    /// `None` if that meta page is invalid.
    ///
    /// # Errors
    /// Fails in the same cases as [`Reader::open`].
    pub fn open_at(source: R, slot: usize) -> Result<Option<Reader<R>>, Error> {
        let metas = Metas::read(&source)?;
        if !matches!(metas.slots.get(slot), Some(Ok(_))) {
            return Ok(None);
        }
        Reader::from_metas(
            source,
            Metas {
                live: slot,
                ..metas
            },
        )
        .map(Some)
    }

    fn from_metas(source: R, metas: Metas) -> Result<Reader<R>, Error> {
        let file_len = source
            .byte_len()
            .map_err(Error::io("cannot read the size of the file"))?;
        let geometry = Geometry {
            page_size: metas.page_size,
            high_water: metas.live().high_water,
            file_len,
        };
        Ok(Reader {
            pages: PageReader::new(source, geometry),
            metas,
        })
    }

    /// Returns a reader of the same version that reads the same file through `source`.
    pub(crate) fn with_source<S: ReadAt>(&self, source: S) -> Reader<S> {
        Reader {
            pages: PageReader::new(source, *self.geometry()),
            metas: self.metas,
        }
    }

    /// Returns both meta pages.
    pub fn metas(&self) -> &Metas {
        &self.metas
    }

    /// Returns the meta of the version that this reader reads.
    pub fn meta(&self) -> Meta {
        self.metas.live()
    }

    /// Returns the length in bytes that the file had when it was opened.
    pub fn file_len(&self) -> u64 {
        self.pages.geometry.file_len
    }

    /// Fills `buf` from the start of the file without validation, and returns the number of bytes
    /// read.
    pub(crate) fn read_raw(&self, buf: &mut [u8]) -> Result<usize, Error> {
        self.source()
            .read_full_at(buf, 0)
            .map_err(Error::io("cannot copy the file"))
    }

    /// Returns whether no transaction has been committed since this reader was opened. If so,
    /// everything that it has read is consistent.
    ///
    /// # Errors
    /// Fails only if the file cannot be read.
    pub fn is_current(&self) -> Result<bool, Error> {
        match Metas::read(self.source()) {
            Ok(metas) => Ok(metas == self.metas),
            Err(Error::Empty | Error::NoMeta { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Waits until a transaction is committed or `timeout` expires. A read of a busy file is most
    /// likely to succeed directly after a commit.
    pub(crate) fn wait_for_commit(&self, timeout: Duration) -> Result<(), Error> {
        let deadline = Instant::now() + timeout;
        while self.is_current()? && Instant::now() < deadline {
            std::thread::sleep(timeout / COMMIT_POLL_COUNT);
        }
        Ok(())
    }

    /// Returns the number of free pages according to the freelist's header, or `None` if the
    /// freelist is not stored or cannot be read.
    pub(crate) fn free_page_count(&self) -> Option<u64> {
        let freelist = FreelistPage::open(self.source(), self.geometry(), self.meta().freelist?);
        freelist.ok().map(|freelist| freelist.id_count())
    }

    /// Returns the root bucket, which contains the top-level buckets.
    pub fn root(&self) -> Bucket<'_, R> {
        Bucket::new(self, self.meta().root, None)
    }

    /// Returns the top-level bucket `name`, or `None` if it does not exist.
    ///
    /// # Errors
    /// Fails with [`Error::Incompatible`] if the key is not a bucket, or if a page cannot be read.
    pub fn bucket(&self, name: &[u8]) -> Result<Option<Bucket<'_, R>>, Error> {
        self.root().bucket(name)
    }

    /// Returns the top-level bucket `name`, or fails with [`Error::NoBucket`] if it does not exist.
    pub(crate) fn require_bucket(&self, name: &[u8]) -> Result<Bucket<'_, R>, Error> {
        self.bucket(name)?.ok_or_else(|| Error::NoBucket {
            name: name.to_vec(),
        })
    }

    pub(crate) fn geometry(&self) -> &Geometry {
        &self.pages.geometry
    }

    pub(crate) fn source(&self) -> &R {
        self.pages.source.inner()
    }
}

/// A sorted map from keys to values or nested buckets.
#[derive(Debug)]
pub struct Bucket<'r, R> {
    pub(super) reader: &'r Reader<R>,
    pub(super) header: BucketHeader,
    /// The page of an inline bucket.
    pub(super) inline: Option<Page>,
    /// The path to the most recently looked-up key, which the next lookup reuses.
    pub(super) last_path: RefCell<CursorPath>,
}

impl<'r, R: ReadAt> Bucket<'r, R> {
    fn new(reader: &'r Reader<R>, header: BucketHeader, inline: Option<Page>) -> Bucket<'r, R> {
        Bucket {
            reader,
            header,
            inline,
            last_path: RefCell::default(),
        }
    }

    /// Returns the bucket's root page and sequence number.
    pub fn header(&self) -> BucketHeader {
        self.header
    }

    /// Returns whether the bucket is stored inside its parent's page.
    pub fn is_inline(&self) -> bool {
        self.inline.is_some()
    }

    /// Returns the nested bucket `name`, or `None` if it does not exist.
    ///
    /// # Errors
    /// Fails with [`Error::Incompatible`] if the key is not a bucket, or if a page cannot be read.
    pub fn bucket(&self, name: &[u8]) -> Result<Option<Bucket<'r, R>>, Error> {
        let mut cursor = self.cursor();
        let Some(element) = cursor.seek(name)?.filter(|element| element.key == name) else {
            return Ok(None);
        };
        if !element.is_bucket() {
            return Err(Error::Incompatible {
                key: name.to_vec(),
                is_bucket: false,
            });
        }

        let geometry = self.reader.geometry();
        let (header, inline) =
            split_bucket(element.value).map_err(|error| geometry.error(self.header.root, error))?;
        let inline = inline
            .map(Page::inline)
            .transpose()
            .map_err(|error| geometry.error(PageId(0), error))?;
        Ok(Some(Bucket::new(self.reader, header, inline)))
    }
}
