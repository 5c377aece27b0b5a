//! The library behind the fuzz targets: their harness, and a custom mutator for databases.

mod harness;

use std::ops::{Range, RangeInclusive};

pub use harness::*;

/// The position of the page size in the first meta page.
const PAGE_SIZE_FIELD: Range<usize> = 24..28;
const PLAUSIBLE_PAGE_SIZES: RangeInclusive<usize> = 1024..=65536;

/// Mutates a database with libFuzzer's own mutator, and returns its new size.
///
/// In three of four cases the meta checksums are then repaired, because a reader rejects most other
/// mutations at once.
pub fn mutate_database(data: &mut [u8], size: usize, max_size: usize, seed: u32) -> usize {
    let new_size = libfuzzer_sys::fuzzer_mutate(data, size, max_size);
    let file = &mut data[..new_size];
    let Some(field) = file.get(PAGE_SIZE_FIELD) else {
        return new_size;
    };
    let page_size = u32::from_le_bytes(field.try_into().unwrap()) as usize;

    let is_recipe = file[0] == 0xff;
    if !is_recipe && !seed.is_multiple_of(4) && PLAUSIBLE_PAGE_SIZES.contains(&page_size) {
        repair_meta_checksums(file, page_size);
    }
    new_size
}
