//! Resizing of byte buffers.

/// Truncates `bytes` to `len`, or extends it with zeros.
///
/// Without optimization, `Vec::resize` writes one byte at a time, which dominates the time of the
/// tests that write or read many databases.
pub(super) fn resize_with_zeros(bytes: &mut Vec<u8>, len: usize) {
    const ZEROS: &[u8] = &[0; 4096];

    bytes.truncate(len);
    bytes.reserve(len - bytes.len());
    while bytes.len() < len {
        let chunk_len = ZEROS.len().min(len - bytes.len());
        bytes.extend_from_slice(&ZEROS[..chunk_len]);
    }
}
