//! Compares the batched tries with a direct implementation of the Ethereum yellow paper, appendix
//! D.

use super::*;
use crate::payload::rlp::encode_list;

/// A key as a sequence of nibbles, and its value.
type Entry<'a> = (Vec<u8>, &'a [u8]);

/// Computes the root of the trie of a list in the straightforward, recursive way.
fn reference_root(items: &[&[u8]]) -> [u8; 32] {
    if items.is_empty() {
        return keccak256(&[STRING_PREFIX]);
    }
    let mut entries: Vec<Entry<'_>> = (0..).map(key_nibbles).zip(items.iter().copied()).collect();
    entries.sort();
    keccak256(&encode_node(&entries, 0))
}

/// Returns the nibbles of the RLP encoding of `index`.
fn key_nibbles(index: u64) -> Vec<u8> {
    let mut key = Vec::new();
    index.encode(&mut key);
    key.into_iter()
        .flat_map(|byte| [byte >> 4, byte & 0x0f])
        .collect()
}

/// Encodes the node for sorted `entries`, whose keys are equal in their first `depth` nibbles.
fn encode_node(entries: &[Entry<'_>], depth: usize) -> Vec<u8> {
    let first_key = &entries[0].0[depth..];
    let last_key = &entries[entries.len() - 1].0[depth..];
    let mut node = Vec::new();
    if let [(_, value)] = entries {
        encode_list(&[&hex_prefix(first_key, LEAF).as_slice(), value], &mut node);
        return node;
    }

    let shared_count = first_key
        .iter()
        .zip(last_key)
        .take_while(|(a, b)| a == b)
        .count();
    let mut fields = Vec::new();
    if shared_count > 0 {
        hex_prefix(&first_key[..shared_count], EXTENSION)
            .as_slice()
            .encode(&mut fields);
        append_child(entries, depth + shared_count, &mut fields);
    } else {
        for nibble in 0..16 {
            let group: Vec<Entry<'_>> = entries
                .iter()
                .filter(|(key, _)| key[depth] == nibble)
                .cloned()
                .collect();
            append_child(&group, depth + 1, &mut fields);
        }
        // The value of the branch is empty.
        fields.push(STRING_PREFIX);
    }
    encode_list_header(fields.len(), &mut node);
    node.extend(fields);
    node
}

/// Appends the reference to the node for `entries`: an empty string, the node itself, or its hash.
fn append_child(entries: &[Entry<'_>], depth: usize, out: &mut Vec<u8>) {
    if entries.is_empty() {
        out.push(STRING_PREFIX);
        return;
    }
    let node = encode_node(entries, depth);
    if node.len() < 32 {
        out.extend(node);
    } else {
        keccak256(&node).encode(out);
    }
}

// The flag nibbles of the hex-prefix encoding.
const EXTENSION: u8 = 0;
const LEAF: u8 = 2;

/// Packs `nibbles` into bytes, after a flag nibble that also records whether their number is odd.
fn hex_prefix(nibbles: &[u8], flag: u8) -> Vec<u8> {
    let mut padded = if nibbles.len() % 2 == 1 {
        vec![flag + 1]
    } else {
        vec![flag, 0]
    };
    padded.extend(nibbles);
    padded
        .chunks(2)
        .map(|pair| pair[0] << 4 | pair[1])
        .collect()
}

/// Returns `count` items whose lengths vary between 0 and `max_len`. `variant` changes their
/// content.
fn sample_items(count: usize, max_len: usize, variant: usize) -> Vec<Vec<u8>> {
    (0..count)
        .map(|index| vec![index.to_le_bytes()[variant % 2]; index * 7919 % (max_len + 1)])
        .collect()
}

/// Asserts that lists of these lengths, whose items have at most `max_item_len` bytes, have the roots
/// of the reference implementation.
fn assert_batched_roots(counts: &[usize], max_item_len: usize, variant: usize) {
    let mut batch = TrieBatch::default();
    for counts_in_batch in counts.chunks(7) {
        let mut expectations = Vec::new();
        for &count in counts_in_batch {
            let items = sample_items(count, max_item_len, variant);
            let items: Vec<&[u8]> = items.iter().map(Vec::as_slice).collect();
            expectations.push((count, batch.add(&items), reference_root(&items)));
        }
        batch.hash_all();
        for (count, trie, expected) in expectations {
            assert_eq!(
                batch.root(trie),
                expected,
                "{count} items of at most {max_item_len} bytes"
            );
        }
        batch.clear();
    }
}

const MAX_ITEM_LENS: [usize; 4] = [0, 1, 40, 300];

#[test]
fn batched_roots_match_the_reference_implementation() {
    // These counts surround the points at which keys get longer or the trie gets deeper.
    let counts: Vec<usize> = (0..=20).chain(127..=130).chain(255..=258).collect();
    for (variant, max_item_len) in MAX_ITEM_LENS.into_iter().enumerate() {
        assert_batched_roots(&counts, max_item_len, variant);
    }
}

#[test]
#[ignore = "extended: hashes long lists without optimization"]
fn batched_roots_of_long_lists_match_the_reference_implementation() {
    let all_counts: Vec<usize> = (120..=140)
        .chain(250..=275)
        .chain([600, 4_095, 4_096, 4_097, 4_113, 65_554])
        .collect();
    for (variant, max_item_len) in MAX_ITEM_LENS.into_iter().enumerate() {
        // The longest list is slow, so test it with one item length only.
        let mut counts = all_counts.clone();
        counts.retain(|count| max_item_len == 1 || *count < 5_000);
        assert_batched_roots(&counts, max_item_len, variant);
    }
}
