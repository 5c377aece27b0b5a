//! Recognition of common file types, to explain why a file is not a bolt database.

/// The signature of a file type: its offset, its magic bytes and a description.
type Signature = (usize, &'static [u8], &'static str);

/// The signatures of archives and compressed files.
const ARCHIVE_SIGNATURES: &[Signature] = &[
    (0, &[0x1f, 0x8b], "a gzip header"),
    (0, &[0x28, 0xb5, 0x2f, 0xfd], "a zstd header"),
    (0, b"PK\x03\x04", "a zip header"),
    (257, b"ustar", "a tar header"),
];

/// The signatures of the remaining file types.
const OTHER_SIGNATURES: &[Signature] = &[
    (0, b"SQLite format 3\0", "an SQLite header"),
    (0, b"\x7fELF", "an ELF header"),
    (16, &[0xef, 0xcd, 0xab, 0x00], "an LMDB or jammdb header"),
    (32, &[0xef, 0xcd, 0xab, 0x00], "a jammdb header"),
    (0, b"{", "an opening brace, like JSON"),
];

/// Returns whether `prefix` is the start of an archive or a compressed file. The first 262 bytes
/// are sufficient.
pub(crate) fn is_archive(prefix: &[u8]) -> bool {
    find_signature(prefix, ARCHIVE_SIGNATURES).is_some()
}

/// Describes what a file starts with, given its `prefix`. The first 262 bytes are sufficient.
///
/// The description says nothing about the rest of the file, which may still hold all entries.
pub(super) fn guess_file_type(prefix: &[u8]) -> Option<&'static str> {
    if !prefix.is_empty() && prefix.iter().all(|byte| *byte == 0) {
        return Some("zeros");
    }
    find_signature(prefix, ARCHIVE_SIGNATURES).or_else(|| find_signature(prefix, OTHER_SIGNATURES))
}

/// Returns the description of the first signature that `prefix` matches.
fn find_signature(prefix: &[u8], signatures: &[Signature]) -> Option<&'static str> {
    for &(offset, magic, description) in signatures {
        if prefix
            .get(offset..)
            .is_some_and(|rest| rest.starts_with(magic))
        {
            return Some(description);
        }
    }
    None
}
