//! The ways to corrupt the sample store, and the findings that each must cause.

use op_conductor_init::bolt::{PageId, Reader, TxId};

use super::editor::{
    BRANCH_PAGE, BoltFile, ELEMENT_LEN, FREELIST_PAGE, LEAF_PAGE, LeafField, META_LEN,
    element_offset, page_offset,
};

const META_PAGES: [PageId; 2] = [PageId(0), PageId(1)];
/// The flag of a leaf element whose value is a bucket.
const BUCKET_ELEMENT: u8 = 1;

// The offsets of fields in a page header.
const HEADER_FLAGS: usize = 8;
const HEADER_COUNT: usize = 10;

// The offsets of fields in a meta page.
const META_MAGIC: usize = 16;
const META_VERSION: usize = 20;
const META_ROOT_SEQUENCE: usize = 40;
const META_HIGH_WATER: usize = 56;
const META_TXID: usize = 64;
const META_CHECKSUM: usize = 72;

/// The name of a corruption, the ids of the findings that it must cause, and the function that
/// applies it.
pub(crate) type CorruptionCase = (&'static str, &'static [&'static str], fn(&mut BoltFile));

/// All corruption cases. Each applies to a new [`sample_store`](super::sample_store).
pub(crate) const CORRUPTION_CASES: &[CorruptionCase] = &[
    // The meta pages and the length of the file.
    ("no byte is left", &["BOLT-001"], |file| {
        file.0.clear();
    }),
    ("all is zero", &["BOLT-002"], |file| {
        file.0.fill(0);
    }),
    ("another program's file", &["BOLT-002"], |file| {
        file.0.fill(b'x');
        file.0[..16].copy_from_slice(b"SQLite format 3\0");
    }),
    ("79 bytes are left", &["BOLT-002"], |file| {
        file.0.truncate(META_LEN - 1);
    }),
    ("both metas changed", &["BOLT-002"], |file| {
        for page in META_PAGES {
            file.page_mut(page)[META_HIGH_WATER + 4] ^= 1;
        }
    }),
    ("written on a big-endian machine", &["BOLT-002"], |file| {
        for page in META_PAGES {
            file.page_mut(page)[META_MAGIC..META_MAGIC + 4].reverse();
        }
    }),
    ("a version that never was", &["BOLT-002"], |file| {
        for page in META_PAGES {
            file.write_u32(page, META_VERSION, 3);
        }
    }),
    ("the newer meta changed", &["BOLT-003"], |file| {
        file.page_mut(file.newer_meta_page())[META_TXID + 6] ^= 1;
    }),
    ("the newer meta with checksum 0", &["BOLT-003"], |file| {
        file.write_u64(file.newer_meta_page(), META_CHECKSUM, 0);
    }),
    (
        "the newer meta's page zeroed",
        &["BOLT-003", "BOLT-005"],
        |file| {
            file.zero_page(file.newer_meta_page());
        },
    ),
    ("the older meta changed", &["BOLT-004"], |file| {
        file.page_mut(file.older_meta_page())[META_ROOT_SEQUENCE] ^= 1;
    }),
    ("pages of 4097 bytes, by meta 0", &["BOLT-026"], |file| {
        let mut meta = Reader::open(file.0.as_slice()).unwrap().metas().slots[0].unwrap();
        meta.page_size = 4097;
        file.write_meta(PageId(0), meta);
    }),
    (
        "the last transaction that there can be",
        &["BOLT-027"],
        |file| {
            file.set_meta(|meta| meta.txid = TxId(u64::MAX));
        },
    ),
    (
        "a meta says that it is another page",
        &["BOLT-005"],
        |file| {
            file.set_header(PageId(0), |header| header.id = PageId(1));
        },
    ),
    ("a meta says that it is a leaf", &["BOLT-005"], |file| {
        file.set_header(PageId(1), |header| header.flags = LEAF_PAGE);
    }),
    ("the last used byte cut off", &["BOLT-006"], |file| {
        let used_len = page_offset(file.meta().high_water);
        file.0.truncate(used_len - 1);
    }),
    // The freelist.
    ("the freelist is a leaf", &["BOLT-007"], |file| {
        file.set_header(file.freelist_page(), |header| header.flags = LEAF_PAGE);
    }),
    (
        "the freelist says that it is another page",
        &["BOLT-007"],
        |file| {
            file.set_header(file.freelist_page(), |header| header.id = PageId(77));
        },
    ),
    (
        "the freelist has more ids than bytes",
        &["BOLT-007"],
        |file| {
            file.set_header(file.freelist_page(), |header| header.count = 0xFFFE);
        },
    ),
    ("the freelist has 2^64-1 ids", &["BOLT-007"], |file| {
        // With this count, the first slot holds the real number of ids.
        file.set_header(file.freelist_page(), |header| header.count = 0xFFFF);
        file.set_free_page(0, PageId(u64::MAX));
    }),
    ("the freelist is behind all pages", &["BOLT-007"], |file| {
        file.set_meta(|meta| meta.freelist = Some(meta.high_water));
    }),
    ("the freelist is meta 1", &["BOLT-007"], |file| {
        file.set_meta(|meta| meta.freelist = Some(PageId(1)));
    }),
    (
        "the freelist reaches over all pages",
        &["BOLT-007"],
        |file| {
            file.set_header(file.freelist_page(), |header| header.overflow = 1000);
        },
    ),
    ("a meta is free", &["BOLT-008", "BOLT-012"], |file| {
        file.set_free_page(0, PageId(1));
    }),
    (
        "a page that never was is free",
        &["BOLT-008", "BOLT-012"],
        |file| {
            let last = file.last_element(file.freelist_page());
            file.set_free_page(last, file.meta().high_water);
        },
    ),
    ("a page is free twice", &["BOLT-009", "BOLT-012"], |file| {
        file.set_free_page(1, file.free_page(0));
    }),
    ("the freelist isn't in order", &["BOLT-010"], |file| {
        let first = file.free_page(0);
        let second = file.free_page(1);
        file.set_free_page(0, second);
        file.set_free_page(1, first);
    }),
    ("a leaf in use is free", &["BOLT-011", "BOLT-012"], |file| {
        file.set_free_page(0, file.child(0));
    }),
    (
        "the freelist holds itself",
        &["BOLT-011", "BOLT-012"],
        |file| {
            file.set_free_page(0, file.freelist_page());
        },
    ),
    (
        "the freelist holds itself out of order",
        &["BOLT-011"],
        |file| {
            let freelist = file.freelist_page();
            let last = file.last_element(freelist);
            let highest = file.meta().high_water;
            file.append_pages(1);
            file.set_header(freelist, |header| header.count += 2);
            file.set_free_page(last + 1, highest);
            file.set_free_page(last + 2, freelist);
        },
    ),
    ("a free page is forgotten", &["BOLT-012"], |file| {
        file.set_header(file.freelist_page(), |header| header.count -= 1);
    }),
    ("three pages are nobody's", &["BOLT-012"], |file| {
        file.append_pages(3);
    }),
    // The shape of the tree.
    (
        "two pointers to one leaf",
        &["BOLT-012", "BOLT-013", "BOLT-018", "BOLT-019"],
        |file| {
            file.set_child(0, file.child(1));
        },
    ),
    (
        "a pointer to the freelist",
        &["BOLT-012", "BOLT-013"],
        |file| {
            file.set_child(1, file.freelist_page());
        },
    ),
    (
        "a pointer into an overflow",
        &["BOLT-012", "BOLT-013"],
        |file| {
            let overflow_page = PageId(file.overflow_leaf().0 + 1);
            let last = file.last_element(file.logs_branch());
            file.set_child(last, overflow_page);
        },
    ),
    (
        "half of the file cut off",
        &["BOLT-006", "BOLT-007", "BOLT-016"],
        |file| {
            let middle_page = PageId(file.meta().high_water.0 / 2);
            file.0.truncate(page_offset(middle_page));
        },
    ),
    (
        "a leaf that lies over the next page",
        &["BOLT-013"],
        |file| {
            file.set_header(file.child(0), |header| header.overflow = 1);
        },
    ),
    ("a pointer back up", &["BOLT-014"], |file| {
        file.set_child(0, file.logs_branch());
    }),
    ("a bucket that is its own parent", &["BOLT-014"], |file| {
        let root_leaf = file.root_leaf();
        let logs_root_offset = file.leaf_key_offset(root_leaf, 1) + "logs".len();
        file.write_u64(root_leaf, logs_root_offset, root_leaf.0);
    }),
    ("a tree of 70 levels", &["BOLT-015", "BOLT-018"], |file| {
        file.insert_branch_chain(70, 1);
    }),
    (
        "200^40 ways to one leaf",
        &["BOLT-013", "BOLT-018", "BOLT-019"],
        |file| {
            file.insert_branch_chain(40, 200);
        },
    ),
    // Pages that cannot be read.
    (
        "a leaf says that it is another page",
        &["BOLT-016"],
        |file| {
            file.set_header(file.child(0), |header| header.id = PageId(77));
        },
    ),
    ("a leaf that is a freelist", &["BOLT-016"], |file| {
        file.set_header(file.child(0), |header| header.flags = FREELIST_PAGE);
    }),
    ("a leaf that is a branch too", &["BOLT-016"], |file| {
        file.set_header(file.child(0), |header| {
            header.flags = LEAF_PAGE | BRANCH_PAGE;
        });
    }),
    ("a leaf that is nothing", &["BOLT-016"], |file| {
        file.set_header(file.child(0), |header| header.flags = 0);
    }),
    ("a leaf of zeros", &["BOLT-016"], |file| {
        file.zero_page(file.child(0));
    }),
    (
        "a leaf that reaches over all pages",
        &["BOLT-016"],
        |file| {
            file.set_header(file.child(0), |header| header.overflow = u32::MAX);
        },
    ),
    ("more elements than bytes", &["BOLT-016"], |file| {
        file.set_header(file.child(0), |header| header.count = 400);
    }),
    ("65535 elements", &["BOLT-016"], |file| {
        file.set_header(file.child(0), |header| header.count = 0xFFFF);
    }),
    ("a pointer to nowhere", &["BOLT-016"], |file| {
        file.set_child(0, PageId(1 << 40));
    }),
    ("a pointer to 2^64-1", &["BOLT-016"], |file| {
        file.set_child(0, PageId(u64::MAX));
    }),
    ("a pointer to a meta", &["BOLT-016"], |file| {
        file.set_child(0, PageId(1));
    }),
    ("the root is page 0", &["BOLT-016"], |file| {
        file.set_meta(|meta| meta.root.root = PageId(0));
    }),
    ("the root is behind all pages", &["BOLT-016"], |file| {
        file.set_meta(|meta| meta.root.root = meta.high_water);
    }),
    ("a branch without children", &["BOLT-016"], |file| {
        file.set_header(file.logs_branch(), |header| header.count = 0);
    }),
    ("a value that ends behind its page", &["BOLT-016"], |file| {
        file.set_leaf_field(file.child(0), 0, LeafField::ValueLen, 1 << 20);
    }),
    ("a value of 4 GiB", &["BOLT-016"], |file| {
        file.set_leaf_field(file.child(0), 0, LeafField::ValueLen, u32::MAX);
    }),
    ("a key that starts 4 GiB on", &["BOLT-016"], |file| {
        file.set_leaf_field(file.child(0), 0, LeafField::KeyOffset, u32::MAX);
    }),
    ("an element over its own table", &["BOLT-016"], |file| {
        file.set_leaf_field(file.child(0), 1, LeafField::KeyOffset, 16);
    }),
    ("two elements with the same bytes", &["BOLT-016"], |file| {
        let leaf = file.child(0);
        let first_offset = file.leaf_field(leaf, 0, LeafField::KeyOffset);
        let second_offset = first_offset - u32::try_from(ELEMENT_LEN).unwrap();
        file.set_leaf_field(leaf, 1, LeafField::KeyOffset, second_offset);
    }),
    // The keys and elements of a page.
    ("a key below the one before", &["BOLT-017"], |file| {
        file.set_log_key(file.child(1), 1, 0);
    }),
    ("a key twice", &["BOLT-017"], |file| {
        let leaf = file.child(1);
        file.set_log_key(leaf, 1, file.log_key(leaf, 0));
    }),
    (
        "a branch's keys out of order",
        &["BOLT-017", "BOLT-018"],
        |file| {
            let branch = file.logs_branch();
            let key_offset = file.branch_key_offset(branch, 1);
            file.page_mut(branch)[key_offset] = 1;
        },
    ),
    ("a first key below the parent's", &["BOLT-018"], |file| {
        file.set_log_key(file.child(1), 0, 0);
    }),
    (
        "a last key that belongs to the next leaf",
        &["BOLT-019"],
        |file| {
            let leaf = file.child(1);
            file.set_log_key(leaf, file.last_element(leaf), 1 << 60);
        },
    ),
    (
        "a leaf that says that it has nothing",
        &["BOLT-028"],
        |file| {
            file.set_header(file.child(1), |header| header.count = 0);
        },
    ),
    (
        "a last leaf that counts one element too few",
        &["BOLT-029"],
        |file| {
            let last_leaf = file.child(file.last_element(file.logs_branch()));
            file.set_header(last_leaf, |header| header.count -= 1);
        },
    ),
    ("an empty key", &["BOLT-020"], |file| {
        file.set_leaf_field(file.child(0), 0, LeafField::KeyLen, 0);
    }),
    ("a key of 33,000 bytes", &["BOLT-021"], |file| {
        let leaf = file.overflow_leaf();
        let element = file.long_value_element();
        file.set_leaf_field(leaf, element, LeafField::KeyLen, 33_000);
        file.set_leaf_field(leaf, element, LeafField::ValueLen, 7_000);
    }),
    ("flags that bolt doesn't have", &["BOLT-022"], |file| {
        file.set_leaf_field(file.child(0), 0, LeafField::Flags, 8);
    }),
    // Buckets.
    ("a value that is called a bucket", &["BOLT-016"], |file| {
        let leaf = file.child(0);
        file.set_leaf_field(leaf, 0, LeafField::Flags, BUCKET_ELEMENT.into());
        file.set_leaf_field(leaf, 0, LeafField::ValueLen, 16);
    }),
    (
        "a long value that is called a bucket",
        &["BOLT-023"],
        |file| {
            let leaf = file.overflow_leaf();
            let element = file.long_value_element();
            file.set_leaf_field(leaf, element, LeafField::Flags, BUCKET_ELEMENT.into());
        },
    ),
    ("a bucket of 8 bytes", &["BOLT-023"], |file| {
        file.set_leaf_field(file.root_leaf(), 1, LeafField::ValueLen, 8);
    }),
    ("an inline bucket without its page", &["BOLT-023"], |file| {
        file.set_leaf_field(file.root_leaf(), 0, LeafField::ValueLen, 20);
    }),
    ("an inline bucket that is a branch", &["BOLT-023"], |file| {
        file.set_inline_byte(HEADER_FLAGS, u8::try_from(BRANCH_PAGE).unwrap());
    }),
    (
        "an inline bucket with more elements than bytes",
        &["BOLT-023"],
        |file| {
            file.set_inline_byte(HEADER_COUNT, 200);
        },
    ),
    (
        "a value that ends behind its inline bucket",
        &["BOLT-023"],
        |file| {
            file.set_inline_byte(LeafField::ValueLen.offset(0) + 1, 1);
        },
    ),
    ("a bucket in an inline bucket", &["BOLT-024"], |file| {
        file.set_inline_byte(LeafField::Flags.offset(0), BUCKET_ELEMENT);
    }),
    (
        "an inline bucket with keys out of order",
        &["BOLT-017"],
        |file| {
            // The first key starts after the two elements.
            file.set_inline_byte(element_offset(2), b'Z');
        },
    ),
    (
        "an inline bucket with an empty key",
        &["BOLT-020"],
        |file| {
            file.set_inline_byte(LeafField::KeyLen.offset(0), 0);
        },
    ),
    (
        "an inline bucket with unknown flags",
        &["BOLT-022"],
        |file| {
            file.set_inline_byte(LeafField::Flags.offset(0), 4);
        },
    ),
];
