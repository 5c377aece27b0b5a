//! Byte-level access to the pages of the sample store, without any validation of the changes.

use op_conductor_init::bolt::{Meta, PageHeader, PageId, Reader};

use super::{LONG_VALUE_LEN, SAMPLE_PAGE_SIZE};

const PAGE_HEADER_LEN: usize = 16;
const BUCKET_HEADER_LEN: usize = 16;
/// The length of a leaf element, and also of a branch element.
pub(super) const ELEMENT_LEN: usize = 16;
/// The length of a meta page's header and meta together.
pub(super) const META_LEN: usize = 80;

// The flags in a page header.
pub(super) const BRANCH_PAGE: u16 = 0x01;
pub(super) const LEAF_PAGE: u16 = 0x02;
pub(super) const FREELIST_PAGE: u16 = 0x10;

// The offsets of the fields in a branch element.
const BRANCH_KEY_OFFSET: usize = 0;
const BRANCH_KEY_LEN: usize = 4;
const BRANCH_CHILD: usize = 8;

/// A `u32` field of a leaf element. The discriminant is the offset of the field in the element.
#[derive(Clone, Copy)]
pub(super) enum LeafField {
    Flags = 0,
    /// The distance from the start of the element to its key. The value follows the key.
    KeyOffset = 4,
    KeyLen = 8,
    ValueLen = 12,
}

impl LeafField {
    /// Returns the offset in a page of this field of element `index`.
    pub(super) fn offset(self, index: usize) -> usize {
        element_offset(index) + self as usize
    }
}

/// Returns the offset of element `index` in a leaf or branch page.
pub(super) fn element_offset(index: usize) -> usize {
    PAGE_HEADER_LEN + ELEMENT_LEN * index
}

/// Returns the offset of a page in the file.
pub(super) fn page_offset(page: PageId) -> usize {
    usize::try_from(page.0).unwrap() * SAMPLE_PAGE_SIZE
}

/// The bytes of a bolt file that is being corrupted.
///
/// The methods that locate pages assume the structure of [`sample_store`](super::sample_store).
/// Offsets are relative to the start of a page.
pub(crate) struct BoltFile(pub(crate) Vec<u8>);

impl BoltFile {
    /// Returns the bytes from the start of `page` to the end of the file.
    fn page_bytes(&self, page: PageId) -> &[u8] {
        &self.0[page_offset(page)..]
    }

    /// Returns the bytes from the start of `page` to the end of the file, for writing.
    pub(crate) fn page_mut(&mut self, page: PageId) -> &mut [u8] {
        &mut self.0[page_offset(page)..]
    }

    pub(crate) fn zero_page(&mut self, page: PageId) {
        self.page_mut(page)[..SAMPLE_PAGE_SIZE].fill(0);
    }

    fn read_u32(&self, page: PageId, offset: usize) -> u32 {
        u32::from_le_bytes(
            self.page_bytes(page)[offset..offset + 4]
                .try_into()
                .unwrap(),
        )
    }

    fn read_u64(&self, page: PageId, offset: usize) -> u64 {
        u64::from_le_bytes(
            self.page_bytes(page)[offset..offset + 8]
                .try_into()
                .unwrap(),
        )
    }

    pub(super) fn write_u32(&mut self, page: PageId, offset: usize, value: u32) {
        self.page_mut(page)[offset..offset + 4].copy_from_slice(&value.to_le_bytes());
    }

    pub(super) fn write_u64(&mut self, page: PageId, offset: usize, value: u64) {
        self.page_mut(page)[offset..offset + 8].copy_from_slice(&value.to_le_bytes());
    }

    fn header(&self, page: PageId) -> PageHeader {
        PageHeader::decode(self.page_bytes(page)).unwrap()
    }

    /// Applies `change` to the header of `page`.
    pub(crate) fn set_header(&mut self, page: PageId, change: impl FnOnce(&mut PageHeader)) {
        let mut header = self.header(page);
        change(&mut header);
        header.encode(self.page_mut(page));
    }

    /// Returns the index of the last element of a page, or of the last id in a freelist page.
    pub(super) fn last_element(&self, page: PageId) -> usize {
        usize::from(self.header(page).count) - 1
    }

    /// Returns the meta that a reader uses.
    pub(crate) fn meta(&self) -> Meta {
        Reader::open(self.0.as_slice()).unwrap().meta()
    }

    /// Applies `change` to the newer meta, and writes the result with a valid checksum.
    pub(crate) fn set_meta(&mut self, change: impl FnOnce(&mut Meta)) {
        let mut meta = self.meta();
        change(&mut meta);
        self.write_meta(self.newer_meta_page(), meta);
    }

    /// Writes `meta` to a meta page, with a valid checksum.
    pub(super) fn write_meta(&mut self, page: PageId, meta: Meta) {
        self.page_mut(page)[..META_LEN].copy_from_slice(&meta.encode(page)[..META_LEN]);
    }

    pub(super) fn newer_meta_page(&self) -> PageId {
        PageId(self.meta().txid.0 % 2)
    }

    pub(super) fn older_meta_page(&self) -> PageId {
        PageId(1 - self.newer_meta_page().0)
    }

    pub(crate) fn freelist_page(&self) -> PageId {
        self.meta().freelist.unwrap()
    }

    /// Returns the page id at position `index` in the freelist.
    pub(super) fn free_page(&self, index: usize) -> PageId {
        PageId(self.read_u64(self.freelist_page(), PAGE_HEADER_LEN + 8 * index))
    }

    /// Overwrites the page id at position `index` in the freelist.
    pub(super) fn set_free_page(&mut self, index: usize, page: PageId) {
        self.write_u64(self.freelist_page(), PAGE_HEADER_LEN + 8 * index, page.0);
    }

    /// Returns the leaf of the root bucket. Its element 0 is `conf`, and its element 1 is `logs`.
    pub(crate) fn root_leaf(&self) -> PageId {
        self.meta().root.root
    }

    /// Returns the root of the `logs` bucket, which is a branch page.
    pub(crate) fn logs_branch(&self) -> PageId {
        let reader = Reader::open(self.0.as_slice()).unwrap();
        reader.bucket(b"logs").unwrap().unwrap().header().root
    }

    /// Returns the page that element `index` of the `logs` branch points to.
    pub(crate) fn child(&self, index: usize) -> PageId {
        PageId(self.read_u64(self.logs_branch(), element_offset(index) + BRANCH_CHILD))
    }

    /// Makes element `index` of the `logs` branch point to `child`.
    pub(crate) fn set_child(&mut self, index: usize, child: PageId) {
        self.write_u64(
            self.logs_branch(),
            element_offset(index) + BRANCH_CHILD,
            child.0,
        );
    }

    /// Returns the offset of the key of element `index` in a branch page.
    pub(super) fn branch_key_offset(&self, branch: PageId, index: usize) -> usize {
        let element = element_offset(index);
        element + self.read_u32(branch, element + BRANCH_KEY_OFFSET) as usize
    }

    /// Returns the leaf that contains the long value, and therefore has overflow pages.
    pub(super) fn overflow_leaf(&self) -> PageId {
        (0..=self.last_element(self.logs_branch()))
            .map(|index| self.child(index))
            .find(|leaf| self.header(*leaf).overflow > 0)
            .unwrap()
    }

    /// Returns the index of the element with the long value in the overflow leaf.
    pub(super) fn long_value_element(&self) -> usize {
        let leaf = self.overflow_leaf();
        (0..=self.last_element(leaf))
            .find(|index| {
                self.leaf_field(leaf, *index, LeafField::ValueLen) as usize == LONG_VALUE_LEN
            })
            .unwrap()
    }

    pub(super) fn leaf_field(&self, leaf: PageId, index: usize, field: LeafField) -> u32 {
        self.read_u32(leaf, field.offset(index))
    }

    pub(super) fn set_leaf_field(
        &mut self,
        leaf: PageId,
        index: usize,
        field: LeafField,
        value: u32,
    ) {
        self.write_u32(leaf, field.offset(index), value);
    }

    /// Returns the offset of the key of element `index` in a leaf.
    pub(super) fn leaf_key_offset(&self, leaf: PageId, index: usize) -> usize {
        element_offset(index) + self.leaf_field(leaf, index, LeafField::KeyOffset) as usize
    }

    /// Returns the key of element `index` in a leaf of `logs`.
    pub(super) fn log_key(&self, leaf: PageId, index: usize) -> u64 {
        let offset = self.leaf_key_offset(leaf, index);
        u64::from_be_bytes(
            self.page_bytes(leaf)[offset..offset + 8]
                .try_into()
                .unwrap(),
        )
    }

    /// Overwrites the key of element `index` in a leaf of `logs`.
    pub(super) fn set_log_key(&mut self, leaf: PageId, index: usize, key: u64) {
        let offset = self.leaf_key_offset(leaf, index);
        self.page_mut(leaf)[offset..offset + 8].copy_from_slice(&key.to_be_bytes());
    }

    /// Overwrites the byte at `offset` in the inline page of the `conf` bucket.
    pub(super) fn set_inline_byte(&mut self, offset: usize, byte: u8) {
        let root_leaf = self.root_leaf();
        let inline_page = self.leaf_key_offset(root_leaf, 0) + "conf".len() + BUCKET_HEADER_LEN;
        self.page_mut(root_leaf)[inline_page + offset] = byte;
    }

    /// Raises the high water mark by `count` pages, and returns the first of these pages.
    pub(crate) fn append_pages(&mut self, count: u64) -> PageId {
        let first = self.meta().high_water;
        let end = PageId(first.0 + count);
        self.0.resize(page_offset(end), 0);
        self.set_meta(|meta| meta.high_water = end);
        first
    }

    /// Writes a branch page with `count` one-byte keys that all point to `child`.
    pub(crate) fn write_branch(&mut self, page: PageId, count: u8, child: PageId) {
        let header = PageHeader {
            id: page,
            flags: BRANCH_PAGE,
            count: u16::from(count),
            overflow: 0,
        };
        header.encode(self.page_mut(page));

        let keys_start = element_offset(usize::from(count));
        for key in 0..count {
            let element = element_offset(usize::from(key));
            let key_offset = keys_start + usize::from(key);
            self.write_u32(
                page,
                element + BRANCH_KEY_OFFSET,
                u32::try_from(key_offset - element).unwrap(),
            );
            self.write_u32(page, element + BRANCH_KEY_LEN, 1);
            self.write_u64(page, element + BRANCH_CHILD, child.0);
            self.page_mut(page)[key_offset] = key;
        }
    }

    /// Inserts a chain of `depth` branch pages between the `logs` branch and its first leaf. Each
    /// page has `fan_out` pointers to the next one.
    pub(super) fn insert_branch_chain(&mut self, depth: u64, fan_out: u8) {
        let leaf = self.child(0);
        let first = self.append_pages(depth);
        for level in 0..depth {
            let page = PageId(first.0 + level);
            let child = if level + 1 == depth {
                leaf
            } else {
                PageId(page.0 + 1)
            };
            self.write_branch(page, fan_out, child);
        }
        self.set_child(0, first);
    }
}
