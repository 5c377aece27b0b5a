//! Corrupts bolt databases in ways that target their structure. src/bolt/FORMAT.md describes the
//! layout.

use std::ops::Range;

use super::database::Database;
use crate::harness::recipe::Recipe;

pub(super) const PAGE_HEADER_LEN: usize = 16;
pub(super) const ELEMENT_LEN: usize = 16;

/// The position of a little-endian integer in a page or an element.
#[derive(Clone, Copy)]
pub(super) struct Field {
    offset: usize,
    len: usize,
}

impl Field {
    const fn new(offset: usize, len: usize) -> Field {
        Field { offset, len }
    }

    /// Returns the same field in a structure that starts at `start`.
    fn at(self, start: usize) -> Field {
        Field::new(start.saturating_add(self.offset), self.len)
    }

    pub(super) fn range(self) -> Range<usize> {
        self.offset..self.offset.saturating_add(self.len)
    }
}

/// The element count, flags, overflow count and id of a page.
const PAGE_HEADER_FIELDS: [Field; 4] = [
    Field::new(10, 2),
    Field::new(8, 2),
    Field::new(12, 4),
    Field::new(0, 8),
];
/// The 32-bit fields of an element, and the 64-bit page ids of a branch element or the freelist.
const ELEMENT_FIELDS: [Field; 6] = [
    Field::new(0, 4),
    Field::new(4, 4),
    Field::new(8, 4),
    Field::new(12, 4),
    Field::new(8, 8),
    Field::new(0, 8),
];
/// The distance from a leaf element to its key.
const LEAF_KEY_DISTANCE: Field = Field::new(4, 4);

pub(super) const META_ROOT_PAGE: Field = Field::new(32, 8);
pub(super) const META_HIGH_WATER: Field = Field::new(56, 8);
const META_FREELIST_PAGE: Field = Field::new(48, 8);
const META_CHECKSUM: Field = Field::new(72, 8);
/// All fields of a meta page except its checksum.
const META_FIELDS: [Field; 9] = [
    META_ROOT_PAGE,
    META_FREELIST_PAGE,
    META_HIGH_WATER,
    Field::new(64, 8), // transaction id
    Field::new(24, 4), // page size
    Field::new(40, 8), // root bucket's sequence
    Field::new(16, 4), // magic number
    Field::new(20, 4), // format version
    Field::new(28, 4), // flags
];

/// Returns `file` with the corruption that `choices` select.
pub fn corrupt_file(file: Vec<u8>, page_size: usize, choices: &[u8]) -> Vec<u8> {
    let mut database = Database::from_file(file, page_size);
    database.corrupt(&mut Recipe::new(choices));
    database.file
}

/// Recomputes the checksums of both meta pages. Otherwise a reader would reject every change to
/// them at once.
pub fn repair_meta_checksums(file: &mut [u8], page_size: usize) {
    for page in file.chunks_mut(page_size).take(2) {
        if page.len() >= META_CHECKSUM.range().end {
            let checksum = fnv1a(&page[PAGE_HEADER_LEN..META_CHECKSUM.offset]);
            page[META_CHECKSUM.range()].copy_from_slice(&checksum.to_le_bytes());
        }
    }
}

/// Computes the 64-bit FNV-1a hash, which bbolt uses for its meta pages.
fn fnv1a(bytes: &[u8]) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(PRIME)
    })
}

impl Database {
    /// Applies up to five corruptions.
    pub(crate) fn corrupt(&mut self, recipe: &mut Recipe<'_>) {
        for _ in 0..recipe.below(6) {
            self.corrupt_once(recipe);
        }
    }

    /// Chooses a page and a kind of corruption, and applies it.
    fn corrupt_once(&mut self, recipe: &mut Recipe<'_>) {
        let page_id = recipe.below(self.page_count());
        let page_start = page_id * self.page_size;
        match recipe.below(16) {
            0..=2 => {
                let field = recipe.one_of(&PAGE_HEADER_FIELDS);
                self.mutate_fields(&[field.at(page_start)], recipe);
            }
            3..=5 => {
                let element_start = choose_element(page_start, recipe);
                let field = recipe.one_of(&ELEMENT_FIELDS);
                self.mutate_fields(&[field.at(element_start)], recipe);
            }
            6 | 7 => self.corrupt_element_data(page_start, recipe),
            8 | 9 => self.corrupt_meta_field(recipe),
            10 => match recipe.below(3) {
                2 => self.drop_freelist(),
                meta_id => {
                    self.mutate_fields(&[META_CHECKSUM.at(meta_id * self.page_size)], recipe);
                }
            },
            11 => self.copy_page_elsewhere(page_start, recipe),
            12 => self.revert_pages(page_id, 1 + recipe.below(3)),
            13 => self
                .file
                .truncate(page_start + recipe.one_of(&[0, 1, 16, 512, 1023])),
            14 => {
                let garbage = recipe.bytes();
                self.overwrite_clipped(page_start + recipe.below(self.page_size), garbage);
            }
            _ => self.overwrite_clipped(page_start, &vec![0; self.page_size]),
        }
    }

    /// Returns the number of complete pages, but at least 1.
    fn page_count(&self) -> usize {
        (self.file.len() / self.page_size).max(1)
    }

    /// Mutates a number near the start of a leaf element's data, where a bucket has its header and
    /// inline page.
    fn corrupt_element_data(&mut self, page_start: usize, recipe: &mut Recipe<'_>) {
        let element_start = choose_element(page_start, recipe);
        let key_distance = self
            .read_field(LEAF_KEY_DISTANCE.at(element_start))
            .unwrap_or(0);
        let data_start = element_start.saturating_add(usize::try_from(key_distance).unwrap());

        let field = Field::new(recipe.below(80), recipe.one_of(&[1, 2, 4, 8]));
        self.mutate_fields(&[field.at(data_start)], recipe);
    }

    /// Mutates a field in one or both meta pages, and keeps their checksums valid.
    fn corrupt_meta_field(&mut self, recipe: &mut Recipe<'_>) {
        let field = recipe.one_of(&META_FIELDS);
        let meta_ids = recipe.one_of(&[&[0, 1][..], &[0], &[1]]);
        let fields: Vec<Field> = meta_ids
            .iter()
            .map(|id| field.at(id * self.page_size))
            .collect();
        self.mutate_fields(&fields, recipe);
        repair_meta_checksums(&mut self.file, self.page_size);
    }

    /// Marks the freelist as not stored, as bbolt's option `NoFreelistSync` does.
    fn drop_freelist(&mut self) {
        for meta_id in 0..2 {
            self.overwrite(
                META_FREELIST_PAGE.at(meta_id * self.page_size).offset,
                &[0xff; 8],
            );
        }
        repair_meta_checksums(&mut self.file, self.page_size);
    }

    /// Copies a page over another one. The copy keeps its old id, or gets the id of its new
    /// position.
    fn copy_page_elsewhere(&mut self, page_start: usize, recipe: &mut Recipe<'_>) {
        let target_id = recipe.below(self.page_count());
        let Some(page) = self.file.get(page_start..page_start + self.page_size) else {
            return;
        };
        let mut copy = page.to_vec();
        if recipe.one_in(2) {
            copy[..8].copy_from_slice(&(target_id as u64).to_le_bytes());
        }
        self.overwrite(target_id * self.page_size, &copy);
    }

    /// Restores `count` pages to their content before the last transaction, as if the disk had lost
    /// those writes.
    fn revert_pages(&mut self, first_id: usize, count: usize) {
        for id in first_id..first_id + count {
            let range = id * self.page_size..(id + 1) * self.page_size;
            if let Some(old_page) = self.previous_file.get(range.clone())
                && let Some(page) = self.file.get_mut(range)
            {
                page.copy_from_slice(old_page);
            }
        }
    }

    /// Mutates the value of the first field, and writes the result to all `fields`.
    fn mutate_fields(&mut self, fields: &[Field], recipe: &mut Recipe<'_>) {
        let Some(original) = self.read_field(fields[0]) else {
            return;
        };
        let mutated = recipe.mutate_number(original).to_le_bytes();
        for field in fields {
            self.overwrite(field.offset, &mutated[..field.len]);
        }
    }

    /// Returns `None` if the field lies beyond the end of the file.
    fn read_field(&self, field: Field) -> Option<u64> {
        let mut bytes = [0; 8];
        bytes[..field.len].copy_from_slice(self.file.get(field.range())?);
        Some(u64::from_le_bytes(bytes))
    }

    /// Writes `bytes` at `offset`, unless they would extend beyond the end of the file.
    fn overwrite(&mut self, offset: usize, bytes: &[u8]) {
        if let Some(target) = self
            .file
            .get_mut(offset..offset.saturating_add(bytes.len()))
        {
            target.copy_from_slice(bytes);
        }
    }

    /// Writes as much of `bytes` at `offset` as fits in the file.
    fn overwrite_clipped(&mut self, offset: usize, bytes: &[u8]) {
        let len = bytes.len().min(self.file.len().saturating_sub(offset));
        self.overwrite(offset, &bytes[..len]);
    }
}

/// Returns the offset of one of the first 64 elements of a page.
fn choose_element(page_start: usize, recipe: &mut Recipe<'_>) -> usize {
    page_start + PAGE_HEADER_LEN + ELEMENT_LEN * recipe.below(64)
}
