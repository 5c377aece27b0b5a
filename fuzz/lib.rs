//! The fuzz targets, and how inputs are changed.

mod harness;

pub use harness::*;

/// Changes a database as libFuzzer does, and mends its checksums most of the time: few other
/// changes come further than there.
pub fn mutate_database(data: &mut [u8], size: usize, max_size: usize, seed: u32) -> usize {
    let size = libfuzzer_sys::fuzzer_mutate(data, size, max_size);
    let page_size = data[..size]
        .get(24..28)
        .map_or(0, |field| u32::from_le_bytes(field.try_into().unwrap()));
    if !seed.is_multiple_of(4) && data[0] != 0xff && (1024..=65536).contains(&page_size) {
        mend_metas(&mut data[..size], page_size as usize);
    }
    size
}
