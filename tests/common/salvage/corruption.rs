//! The kinds of file corruption that `salvage` must handle, applied at random positions.

use std::ops::Range;

use op_conductor_init::bolt::{PageUse, Reader};

use super::super::SplitMix;

/// The names of the kinds of corruption that [`corrupt_file`] can apply.
pub(crate) const CORRUPTION_KINDS: [&str; 14] = [
    "newer meta",
    "older meta",
    "both metas",
    "torn meta",
    "freelist",
    "free pages",
    "pages of zeros",
    "pages of noise",
    "pages of others",
    "truncated",
    "last writes lost",
    "last writes torn",
    "two generations",
    "bits",
];

const META_PAGE_COUNT: usize = 2;
const PAGE_HEADER_LEN: usize = 16;
/// The length of a meta page's header and meta together.
const META_LEN: usize = 80;
const SECTOR_SIZE: usize = 512;

/// Returns a corrupt copy of a bolt file.
///
/// `images` holds the file before and after its last transaction. `other_file` is an unrelated bolt
/// file, whose pages the kind "two generations" mixes in.
pub(crate) fn corrupt_file(
    kind: &str,
    images: &[Vec<u8>; 2],
    other_file: &[u8],
    page_size: usize,
    random: &mut SplitMix,
) -> Vec<u8> {
    let [before, after] = images;
    let reader = Reader::open(&after[..]).unwrap();
    let newer_meta = reader.metas().live;
    let mut file = Corruptor {
        bytes: after.clone(),
        page_size,
        random,
    };

    match kind {
        "newer meta" => file.fill_page(newer_meta, 0),
        "older meta" => file.flip_meta_bit(1 - newer_meta),
        "both metas" => {
            file.fill_page(0, 0);
            file.randomize_page(1);
        }
        "torn meta" => file.tear_meta(newer_meta, before),
        "freelist" => {
            let freelist = reader.meta().freelist.unwrap();
            file.randomize_page(usize::try_from(freelist.0).unwrap());
        }
        "free pages" => file.overwrite_free_pages(after),
        "pages of zeros" => file.change_random_pages(|file, page| file.fill_page(page, 0)),
        "pages of noise" => file.change_random_pages(Corruptor::randomize_page),
        "pages of others" => file.change_random_pages(Corruptor::replace_with_random_page),
        "truncated" => file.truncate(),
        "last writes lost" => file.revert_changed_blocks(before, page_size),
        "last writes torn" => file.revert_changed_blocks(before, SECTOR_SIZE),
        "two generations" => file.mix_in_pages(other_file),
        "bits" => file.flip_bits(),
        _ => panic!("unknown kind of corruption: {kind}"),
    }
    file.bytes
}

/// A file that is being corrupted, and the generator that chooses the positions.
struct Corruptor<'a> {
    bytes: Vec<u8>,
    page_size: usize,
    random: &'a mut SplitMix,
}

impl Corruptor<'_> {
    fn page_count(&self) -> usize {
        self.bytes.len() / self.page_size
    }

    fn page_range(&self, page: usize) -> Range<usize> {
        page * self.page_size..(page + 1) * self.page_size
    }

    fn page_mut(&mut self, page: usize) -> &mut [u8] {
        let range = self.page_range(page);
        &mut self.bytes[range]
    }

    /// Returns a random page that is not a meta page.
    fn choose_data_page(&mut self) -> usize {
        let data_page_count = self.page_count() - META_PAGE_COUNT;
        META_PAGE_COUNT + self.random.index(data_page_count)
    }

    fn fill_page(&mut self, page: usize, byte: u8) {
        self.page_mut(page).fill(byte);
    }

    fn randomize_page(&mut self, page: usize) {
        let noise = self.random.bytes(self.page_size);
        self.page_mut(page).copy_from_slice(&noise);
    }

    /// Overwrites `page` with a copy of a random data page, like a misdirected write.
    fn replace_with_random_page(&mut self, page: usize) {
        let source_page = self.choose_data_page();
        let source = self.page_range(source_page);
        self.bytes.copy_within(source, page * self.page_size);
    }

    /// Applies `change` to between one and three random data pages.
    fn change_random_pages(&mut self, change: impl Fn(&mut Self, usize)) {
        for _ in 0..1 + self.random.below(3) {
            let page = self.choose_data_page();
            change(self, page);
        }
    }

    /// Flips one bit in the header or the meta of a meta page.
    fn flip_meta_bit(&mut self, page: usize) {
        let offset = self.random.index(META_LEN);
        self.page_mut(page)[offset] ^= 0x10;
    }

    /// Restores the end of a meta page from `before`, as if the write had stopped within the meta.
    fn tear_meta(&mut self, page: usize, before: &[u8]) {
        let range = self.page_range(page);
        let written_len = PAGE_HEADER_LEN + 8 * (1 + self.random.index(7));
        let unwritten = range.start + written_len..range.end;
        self.bytes[unwritten.clone()].copy_from_slice(&before[unwritten]);
    }

    /// Overwrites about half of the pages that are free in the `intact` file.
    fn overwrite_free_pages(&mut self, intact: &[u8]) {
        let survey = Reader::open(intact).unwrap().page_map().unwrap();
        for (page_use, first, count) in survey.runs() {
            if page_use != PageUse::Free {
                continue;
            }
            for page in first.0..first.0 + count {
                if self.random.one_in(2) {
                    self.fill_page(usize::try_from(page).unwrap(), 0xa5);
                }
            }
        }
    }

    /// Truncates the file at a random byte after the meta pages.
    fn truncate(&mut self) {
        let metas_len = META_PAGE_COUNT * self.page_size;
        let new_len = metas_len + self.random.index(self.bytes.len() - metas_len);
        self.bytes.truncate(new_len);
    }

    /// Restores about half of the blocks that the last transaction changed, as if the disk had lost
    /// these writes.
    fn revert_changed_blocks(&mut self, before: &[u8], block_size: usize) {
        let common_len = before.len().min(self.bytes.len());
        let old_blocks = before[..common_len].chunks(block_size);
        for (block, old_block) in self.bytes[..common_len]
            .chunks_mut(block_size)
            .zip(old_blocks)
        {
            if block != old_block && self.random.one_in(2) {
                block.copy_from_slice(old_block);
            }
        }
    }

    /// Replaces about a quarter of the data pages with the same pages of another file.
    fn mix_in_pages(&mut self, other_file: &[u8]) {
        let common_page_count = self.page_count().min(other_file.len() / self.page_size);
        for page in META_PAGE_COUNT..common_page_count {
            if self.random.one_in(4) {
                let other_page = &other_file[self.page_range(page)];
                self.page_mut(page).copy_from_slice(other_page);
            }
        }
    }

    /// Flips between one and four bits anywhere in the file.
    fn flip_bits(&mut self) {
        for _ in 0..1 + self.random.below(4) {
            let offset = self.random.index(self.bytes.len());
            self.bytes[offset] ^= 1 << self.random.below(8);
        }
    }
}
