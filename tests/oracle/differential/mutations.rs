//! The random mutations that the differential test applies to a server directory.

use op_conductor_init::bolt::{PageHeader, PageKind};
use op_conductor_init::raft::codec::{decode_log, encode_log};
use op_conductor_init::raft::{CURRENT_TERM, Index, LAST_VOTE_CAND, LAST_VOTE_TERM, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use super::directory::{PAGE_HEADER_LEN, SNAPSHOT_META_FILE, SNAPSHOT_STATE_FILE, ServerDirectory};
use super::fixtures::{encode_entry, encode_members};
use crate::common::SplitMix;

const PAGE_ID_LEN: usize = 8;
/// The length of a leaf or branch element.
const ELEMENT_LEN: usize = 16;
/// The offsets in a meta of the page size, flags, root page, sequence, freelist page, high-water
/// mark and transaction id.
const META_FIELD_OFFSETS: [usize; 7] = [8, 12, 16, 24, 32, 40, 48];

/// A mutation's name in the table that a run prints, and the function that applies it.
pub(super) type Mutation = (&'static str, fn(&mut ServerDirectory, &mut SplitMix));

/// All mutations. A case number selects one by its position, so the order matters.
pub(super) const MUTATIONS: &[Mutation] = &[
    ("a bit, anywhere", flip_bit),
    ("a bit, in a page's head", flip_bit_near_page_start),
    ("a meta's field", change_meta_field),
    ("a meta over the other", duplicate_meta_page),
    ("two pages swapped", swap_pages),
    ("two pages swapped, ids mended", swap_page_contents),
    ("a page of zeros", zero_page),
    ("cut at a page", truncate_at_page),
    ("cut anywhere", truncate_file),
    ("longer", append_garbage),
    ("a stale page", revert_page),
    ("stale but for the metas", revert_data_pages),
    ("an element", change_leaf_element),
    ("a branch's element", change_branch_key),
    ("a branch's child", redirect_branch_child),
    ("a page's header", change_page_header),
    ("the freelist", change_freelist),
    ("bytes of leaves", overwrite_leaf_bytes),
    ("bytes of an entry", overwrite_entry_byte),
    ("an entry, cut", truncate_entry),
    ("an entry's fields", change_entry_field),
    ("a configuration's bytes", corrupt_configuration),
    ("another key in the log", insert_log_key),
    ("a stable key", change_stable_value),
    ("a file lost", delete_file),
    ("an empty file", empty_file),
    ("another file's bytes", replace_file_with_stable_store),
    ("a snapshot's meta.json", change_snapshot_meta),
    ("a snapshot's state.bin", change_snapshot_state),
];

/// Flips one bit in any file.
fn flip_bit(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let bytes = dir.random_file(random);
    let offset = random.index(bytes.len());
    bytes[offset] ^= 1 << random.below(8);
}

/// Flips one bit in the header or the first elements of a page.
fn flip_bit_near_page_start(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset(random);
    let max_distance = ELEMENT_LEN * (1 + random.index(12));
    let bytes = dir.log_mut();
    let offset = (page + random.index(max_distance)).min(bytes.len() - 1);
    bytes[offset] ^= 1 << random.below(8);
    dir.repair_meta_checksums();
}

/// Changes one field of a meta page, and keeps the checksum valid.
fn change_meta_field(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let meta = random.index(2) * dir.page_size + PAGE_HEADER_LEN;
    let offset = meta + META_FIELD_OFFSETS[random.index(META_FIELD_OFFSETS.len())];
    let bytes = dir.random_store(random);
    let old = u64::from_le_bytes(bytes[offset..offset + 8].try_into().unwrap());
    write_u64(bytes, offset, perturb(old, random));
    dir.repair_meta_checksums();
}

/// Copies one meta page over the other.
fn duplicate_meta_page(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page_size = dir.page_size;
    let source = random.index(2);
    let bytes = dir.random_store(random);
    bytes.copy_within(
        source * page_size..(source + 1) * page_size,
        (1 - source) * page_size,
    );
}

/// Swaps two pages, including their ids.
fn swap_pages(dir: &mut ServerDirectory, random: &mut SplitMix) {
    swap_pages_after(0, dir, random);
}

/// Swaps two pages, but leaves their ids in place.
fn swap_page_contents(dir: &mut ServerDirectory, random: &mut SplitMix) {
    swap_pages_after(PAGE_ID_LEN, dir, random);
}

fn zero_page(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset(random);
    let page_end = page + dir.page_size;
    dir.log_mut()[page..page_end].fill(0);
}

fn truncate_at_page(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset(random);
    dir.log_mut().truncate(page);
}

fn truncate_file(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let bytes = dir.random_file(random);
    bytes.truncate(random.index(bytes.len()));
}

/// Appends two pages and one byte of random data to a store.
fn append_garbage(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let garbage = random.bytes(1 + dir.page_size * 2);
    dir.random_store(random).extend(garbage);
}

/// Replaces one page with its older version, as a lost write would.
fn revert_page(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset(random);
    let page_end = page + dir.page_size;
    if let Some(old) = dir.older_log.get(page..page_end).map(<[u8]>::to_vec) {
        dir.log_mut()[page..page_end].copy_from_slice(&old);
    }
}

/// Replaces all pages except the meta pages with their older versions.
fn revert_data_pages(dir: &mut ServerDirectory, _random: &mut SplitMix) {
    let start = 2 * dir.page_size;
    let older = dir.older_log.clone();
    let bytes = dir.log_mut();
    let end = older.len().min(bytes.len());
    bytes[start..end].copy_from_slice(&older[start..end]);
}

/// Changes the flags, position, key size or value size of a leaf element.
fn change_leaf_element(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset_of_kind(PageKind::Leaf, random);
    let bytes = dir.log_mut();
    let field = random_element_offset(bytes, page, random) + 4 * random.index(4);
    perturb_u32(bytes, field, random);
}

/// Changes the position or size of a key in a branch page.
fn change_branch_key(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset_of_kind(PageKind::Branch, random);
    let bytes = dir.log_mut();
    let field = random_element_offset(bytes, page, random) + 4 * random.index(2);
    perturb_u32(bytes, field, random);
}

/// Points a branch element to a random page.
fn redirect_branch_child(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset_of_kind(PageKind::Branch, random);
    let child_id = dir.random_page_offset(random) / dir.page_size;
    let bytes = dir.log_mut();
    let field = random_element_offset(bytes, page, random) + 8;
    write_u64(bytes, field, child_id as u64);
}

/// Changes the id, flags, element count or overflow count of a page.
fn change_page_header(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset(random);
    let bytes = dir.log_mut();
    let mut header = PageHeader::decode(&bytes[page..]).unwrap();
    match random.below(4) {
        0 => header.id.0 = perturb(header.id.0, random),
        1 => header.flags = [1, 2, 4, 16, 0, 3][random.index(6)],
        2 => header.count = u16::try_from(perturb(header.count.into(), random) & 0xFFFF).unwrap(),
        _ => {
            let overflow = perturb(header.overflow.into(), random);
            header.overflow = u32::try_from(overflow & 0xFFFF_FFFF).unwrap();
        }
    }
    header.encode(&mut bytes[page..]);
}

/// Changes the length of the freelist, or replaces one of its page ids with a duplicate or an
/// arbitrary id.
fn change_freelist(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset_of_kind(PageKind::Freelist, random);
    let other_id = (dir.random_page_offset(random) / dir.page_size) as u64;
    let bytes = dir.log_mut();
    let mut header = PageHeader::decode(&bytes[page..]).unwrap();
    let first_slot = page + PAGE_HEADER_LEN;
    let slot = first_slot + PAGE_ID_LEN * random.index(usize::from(header.count).clamp(1, 100));
    match random.below(5) {
        0 => header.count = header.count.saturating_sub(1),
        1 => header.count += 1,
        2 => bytes.copy_within(first_slot..first_slot + PAGE_ID_LEN, slot),
        3 => write_u64(bytes, slot, other_id),
        _ => write_u64(bytes, slot, perturb(other_id, random)),
    }
    header.encode(&mut bytes[page..]);
}

/// Overwrites up to four bytes of a leaf page.
fn overwrite_leaf_bytes(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let page = dir.random_page_offset_of_kind(PageKind::Leaf, random);
    let page_size = dir.page_size;
    let bytes = dir.log_mut();
    for _ in 0..=random.below(4) {
        let offset = (page + random.index(page_size)).min(bytes.len() - 1);
        bytes[offset] = random.bytes(1)[0];
    }
}

fn overwrite_entry_byte(dir: &mut ServerDirectory, random: &mut SplitMix) {
    dir.edit_random_entry(random, |value, random| overwrite_random_byte(value, random));
}

fn truncate_entry(dir: &mut ServerDirectory, random: &mut SplitMix) {
    dir.edit_random_entry(random, |value, random| {
        value.truncate(random.index(value.len()));
    });
}

/// Changes the index, term, type or data of an entry, and keeps its encoding valid.
fn change_entry_field(dir: &mut ServerDirectory, random: &mut SplitMix) {
    dir.edit_random_entry(random, |value, random| {
        let mut log = decode_log(value).unwrap();
        match random.below(4) {
            0 => log.index.0 = perturb(log.index.0, random),
            1 => log.term.0 = perturb(log.term.0, random),
            2 => log.kind = LogType::from_byte(u8::try_from(random.below(9)).unwrap()),
            _ => log.data = None,
        }
        let mut encoded = Vec::new();
        encode_log(&log, &mut encoded);
        *value = encoded;
    });
}

/// Replaces an entry with a configuration in which one byte is overwritten.
fn corrupt_configuration(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let mut data = encode_members();
    overwrite_random_byte(&mut data, random);
    let index = dir.random_log_index(random);
    let entry = encode_entry(index, 9, LogType::Configuration, &data);
    dir.put(LOG_FILE, &Index(index).to_key(), &entry);
}

/// Stores a valid entry under an arbitrary key.
fn insert_log_key(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let key = match random.below(3) {
        0 => random.bytes(8),
        1 => Index(perturb(100, random)).to_key().to_vec(),
        _ => {
            let len = 1 + random.index(12);
            random.bytes(len)
        }
    };
    dir.put(LOG_FILE, &key, &encode_entry(7, 1, LogType::Noop, b""));
}

/// Sets a known or unknown key of the stable store to an arbitrary value.
fn change_stable_value(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let key = [CURRENT_TERM, LAST_VOTE_TERM, LAST_VOTE_CAND, "Other"][random.index(4)];
    let value = match random.below(3) {
        0 => {
            let len = random.index(12);
            random.bytes(len)
        }
        1 => Vec::new(),
        _ => perturb(9, random).to_be_bytes().to_vec(),
    };
    dir.put(STABLE_FILE, key.as_bytes(), &value);
}

fn delete_file(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let name = *dir.files.keys().nth(random.index(dir.files.len())).unwrap();
    dir.files.remove(name);
}

fn empty_file(dir: &mut ServerDirectory, random: &mut SplitMix) {
    dir.random_file(random).clear();
}

fn replace_file_with_stable_store(dir: &mut ServerDirectory, random: &mut SplitMix) {
    let stable_store = dir.files[STABLE_FILE].clone();
    *dir.random_file(random) = stable_store;
}

/// Overwrites one character of the snapshot's JSON metadata, if there is a snapshot.
fn change_snapshot_meta(dir: &mut ServerDirectory, random: &mut SplitMix) {
    if let Some(meta) = dir.files.get_mut(SNAPSHOT_META_FILE) {
        let offset = random.index(meta.len());
        meta[offset] = b"0123456789\"{}[],:ax "[random.index(20)];
    }
}

/// Truncates, extends or changes the snapshot's payload, if there is a snapshot.
fn change_snapshot_state(dir: &mut ServerDirectory, random: &mut SplitMix) {
    if let Some(state) = dir.files.get_mut(SNAPSHOT_STATE_FILE) {
        match random.below(3) {
            0 => state.truncate(random.index(state.len())),
            1 => state.extend(random.bytes(5)),
            _ => state[usize::try_from(random.below(400)).unwrap()] ^= 1,
        }
    }
}

/// Swaps two random pages of the log store, except for their first `kept_len` bytes.
fn swap_pages_after(kept_len: usize, dir: &mut ServerDirectory, random: &mut SplitMix) {
    let first = dir.random_page_offset(random) + kept_len;
    let second = dir.random_page_offset(random) + kept_len;
    let len = dir.page_size - kept_len;
    let bytes = dir.log_mut();
    let first_bytes = bytes[first..first + len].to_vec();
    bytes.copy_within(second..second + len, first);
    bytes[second..second + len].copy_from_slice(&first_bytes);
}

/// Returns a plausible wrong value for `number`: a neighbour, an extreme, a bit flip, a small
/// number or its double.
fn perturb(number: u64, random: &mut SplitMix) -> u64 {
    match random.below(7) {
        0 => number.wrapping_add(1),
        1 => number.wrapping_sub(1),
        2 => 0,
        3 => u64::MAX,
        4 => number ^ (1 << random.below(64)),
        5 => random.below(100),
        _ => number.wrapping_mul(2),
    }
}

/// Applies [`perturb`] to the little-endian `u32` at `offset`, if that is within `bytes`.
fn perturb_u32(bytes: &mut [u8], offset: usize, random: &mut SplitMix) {
    if let Some(field) = bytes.get_mut(offset..offset + 4) {
        let old = u32::from_le_bytes((&*field).try_into().unwrap());
        let new = u32::try_from(perturb(old.into(), random) & 0xFFFF_FFFF).unwrap();
        field.copy_from_slice(&new.to_le_bytes());
    }
}

/// Returns the offset of a random element of the page at offset `page`. The element count is
/// clamped, because the page may be neither a leaf nor a branch.
fn random_element_offset(bytes: &[u8], page: usize, random: &mut SplitMix) -> usize {
    let header = PageHeader::decode(&bytes[page..]).unwrap();
    let element_count = usize::from(header.count).clamp(1, 60);
    page + PAGE_HEADER_LEN + ELEMENT_LEN * random.index(element_count)
}

fn overwrite_random_byte(bytes: &mut [u8], random: &mut SplitMix) {
    let offset = random.index(bytes.len());
    bytes[offset] = random.bytes(1)[0];
}

fn write_u64(bytes: &mut [u8], offset: usize, value: u64) {
    bytes[offset..offset + 8].copy_from_slice(&value.to_le_bytes());
}
