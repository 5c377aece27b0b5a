//! Reading: a file at its last committed state, and the buckets in it.
//!
//! Nothing is mapped into memory, nothing is locked, nothing is trusted. A file can be read while
//! another process writes to it: bolt is copy-on-write, so if the metas are the same before and
//! after ([`Reader::is_current`]), everything read in between is one committed state.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use super::element::{BucketHeader, split_bucket};
use super::error::Error;
use super::freelist::FreelistPage;
use super::geometry::Geometry;
use super::meta::{Meta, Metas};
use super::page::PageId;
use super::page_reader::{Page, Pages};
use super::storage::ReadAt;
use super::walk::Path;

/// A bolt file at its last committed state.
#[derive(Debug)]
pub struct Reader<R> {
    pub(super) pages: Pages<R>,
    metas: Metas,
}

impl<R: ReadAt> Reader<R> {
    /// Reads the metas of `source`.
    ///
    /// # Errors
    /// [`Error::Empty`] and [`Error::NoMeta`] if it is not a bolt file; pages are checked only when
    /// they are read.
    pub fn open(source: R) -> Result<Reader<R>, Error> {
        let metas = Metas::read(&source)?;
        Reader::with(source, metas)
    }

    /// Reads the state that the meta in `slot` leads to, though it may not be the last one; `None`
    /// if that meta is not valid.
    ///
    /// # Errors
    /// As [`Reader::open`].
    pub fn open_at(source: R, slot: usize) -> Result<Option<Reader<R>>, Error> {
        let metas = Metas::read(&source)?;
        match metas.slots.get(slot) {
            Some(Ok(_)) => Reader::with(
                source,
                Metas {
                    live: slot,
                    ..metas
                },
            )
            .map(Some),
            _ => Ok(None),
        }
    }

    fn with(source: R, metas: Metas) -> Result<Reader<R>, Error> {
        let file_len = source
            .byte_len()
            .map_err(Error::io("cannot read the size of the file"))?;
        let geometry = Geometry {
            page_size: metas.page_size,
            high_water: metas.live().high_water,
            file_len,
        };
        Ok(Reader {
            pages: Pages::new(source, geometry),
            metas,
        })
    }

    /// Both metas.
    pub fn metas(&self) -> &Metas {
        &self.metas
    }

    /// The meta that counts.
    pub fn meta(&self) -> Meta {
        self.metas.live()
    }

    /// Length of the file in bytes when it was opened.
    pub fn file_len(&self) -> u64 {
        self.pages.geometry.file_len
    }

    /// Reads the file's first bytes, unchecked; returns how many there were.
    pub(crate) fn read_raw(&self, buf: &mut [u8]) -> Result<usize, Error> {
        self.source()
            .read_full_at(buf, 0)
            .map_err(Error::io("cannot copy the file"))
    }

    /// Whether no transaction was committed since this reader was opened: then everything read is
    /// one state.
    ///
    /// # Errors
    /// Only if the file can't be read.
    pub fn is_current(&self) -> Result<bool, Error> {
        match Metas::read(self.source()) {
            Ok(metas) => Ok(metas == self.metas),
            Err(Error::Empty | Error::NoMeta { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Waits until a transaction is committed, for at most `at_most`. Right after a commit is the
    /// best time to read something within one committed state of a busy file.
    pub(crate) fn wait_for_commit(&self, at_most: Duration) -> Result<(), Error> {
        let end = Instant::now() + at_most;
        while self.is_current()? && Instant::now() < end {
            std::thread::sleep(Duration::from_micros(100));
        }
        Ok(())
    }

    /// Number of free pages, by the header of the freelist; `None` if it is not on disk or can't be
    /// read.
    pub(crate) fn free_page_count(&self) -> Option<u64> {
        let freelist = FreelistPage::open(self.source(), self.geometry(), self.meta().freelist?);
        freelist.ok().map(|freelist| freelist.id_count())
    }

    /// The top-level bucket, which holds the others.
    pub fn root(&self) -> Bucket<'_, R> {
        Bucket::new(self, self.meta().root, None)
    }

    /// The bucket `name` of the top level; `None` if the key does not exist.
    ///
    /// # Errors
    /// [`Error::Incompatible`] if the key is not a bucket, and all errors of reading.
    pub fn bucket(&self, name: &[u8]) -> Result<Option<Bucket<'_, R>>, Error> {
        self.root().bucket(name)
    }

    /// The same, of a bucket that must be there.
    pub(crate) fn needed(&self, name: &[u8]) -> Result<Bucket<'_, R>, Error> {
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

/// A bucket: keys in order, each with a value or another bucket.
#[derive(Debug)]
pub struct Bucket<'r, R> {
    pub(super) reader: &'r Reader<R>,
    pub(super) header: BucketHeader,
    /// The page of an inline bucket.
    pub(super) inline: Option<Page>,
    /// The way to the key that was looked up last.
    pub(super) last_path: RefCell<Path>,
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

    /// Root of its tree, and its sequence.
    pub fn header(&self) -> BucketHeader {
        self.header
    }

    /// Whether it is inside its parent's page.
    pub fn is_inline(&self) -> bool {
        self.inline.is_some()
    }

    /// The nested bucket `name`; `None` if the key does not exist.
    ///
    /// # Errors
    /// [`Error::Incompatible`] if the key is not a bucket, and all errors of reading.
    pub fn bucket(&self, name: &[u8]) -> Result<Option<Bucket<'r, R>>, Error> {
        let mut cursor = self.cursor();
        match cursor.seek(name)? {
            Some(entry) if entry.key == name => {
                if !entry.is_bucket() {
                    return Err(Error::Incompatible {
                        key: name.to_vec(),
                        is_bucket: false,
                    });
                }
                let fail = |page, error| self.reader.geometry().error(page, error);
                let (header, inline) =
                    split_bucket(entry.value).map_err(|error| fail(self.header.root, error))?;
                let inline = inline
                    .map(Page::inline)
                    .transpose()
                    .map_err(|error| fail(PageId(0), error))?;
                Ok(Some(Bucket::new(self.reader, header, inline)))
            }
            _ => Ok(None),
        }
    }
}
