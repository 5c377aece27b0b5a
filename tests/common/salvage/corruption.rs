//! What happens to files: each kind of damage that salvage is for.

use op_conductor_init::bolt::{PageUse, Reader};

use super::super::SplitMix;

/// Kinds of damage, by name.
pub(crate) const KINDS: [&str; 14] = [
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

/// Does `kind` to the file that was `images[0]` before its last transaction and is `images[1]`;
/// `other` is another file's.
pub(crate) fn damage(
    kind: &str,
    images: &[Vec<u8>; 2],
    other: &[u8],
    page_size: usize,
    random: &mut SplitMix,
) -> Vec<u8> {
    let [before, after] = images;
    let mut bytes = after.clone();
    let metas = Reader::open(&after[..]).unwrap().metas().live;
    let pages = bytes.len() / page_size;
    let at = |page: usize| page * page_size..(page + 1) * page_size;
    match kind {
        "newer meta" => bytes[at(metas)].fill(0),
        "older meta" => bytes[at(1 - metas)][random.index(80)] ^= 0x10,
        "both metas" => {
            bytes[at(0)].fill(0);
            let noise = random.bytes(page_size);
            bytes[at(1)].copy_from_slice(&noise);
        }
        "torn meta" => {
            let cut = metas * page_size + 16 + 8 * (1 + random.index(7));
            bytes[cut..at(metas).end].copy_from_slice(&before[cut..at(metas).end]);
        }
        "freelist" => {
            let page = Reader::open(&after[..]).unwrap().meta().freelist.unwrap().0;
            let noise = random.bytes(page_size);
            bytes[at(usize::try_from(page).unwrap())].copy_from_slice(&noise);
        }
        "free pages" => {
            let survey = Reader::open(&after[..]).unwrap().survey().unwrap();
            for (page_use, first, count) in survey.runs().filter(|run| run.0 == PageUse::Free) {
                assert_eq!(page_use, PageUse::Free);
                let first = usize::try_from(first.0).unwrap();
                for page in first..first + usize::try_from(count).unwrap() {
                    if random.below(2) == 0 {
                        bytes[at(page)].fill(0xa5);
                    }
                }
            }
        }
        "pages of zeros" => each_page(random, pages, |page, _| bytes[at(page)].fill(0)),
        "pages of noise" => {
            each_page(random, pages, |page, random| {
                bytes[at(page)].copy_from_slice(&random.bytes(page_size))
            });
        }
        "pages of others" => each_page(random, pages, |page, random| {
            let from = at(2 + random.index(pages - 2));
            bytes.copy_within(from, page * page_size);
        }),
        "truncated" => bytes.truncate(2 * page_size + random.index(bytes.len() - 2 * page_size)),
        "last writes lost" | "last writes torn" => {
            // Blocks of the disk that the last transaction changed, of which it kept some.
            let block = if kind == "last writes torn" {
                512
            } else {
                page_size
            };
            let both = before.len().min(after.len());
            for start in (0..both).step_by(block) {
                let range = start..(start + block).min(both);
                if before[range.clone()] != after[range.clone()] && random.below(2) == 0 {
                    bytes[range.clone()].copy_from_slice(&before[range]);
                }
            }
        }
        "two generations" => {
            for page in 2..pages.min(other.len() / page_size) {
                if random.below(4) == 0 {
                    bytes[at(page)].copy_from_slice(&other[at(page)]);
                }
            }
        }
        "bits" => {
            for _ in 0..1 + random.below(4) {
                let at = random.index(bytes.len());
                bytes[at] ^= 1 << random.below(8);
            }
        }
        _ => panic!("{kind}"),
    }
    bytes
}

fn each_page(random: &mut SplitMix, pages: usize, mut change: impl FnMut(usize, &mut SplitMix)) {
    for _ in 0..1 + random.below(3) {
        let page = 2 + random.index(pages - 2);
        change(page, random);
    }
}
