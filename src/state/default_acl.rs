//! Reads the default access control list of a directory, which new files inherit on Linux.
//!
//! The attribute has a header of four bytes. Each entry then has a tag, the permissions and an id,
//! all little-endian. (linux/posix_acl_xattr.h)

use std::path::Path;

const HEADER_LEN: usize = 4;
const ENTRY_LEN: usize = 8;
const NAMED_USER_TAG: u8 = 2;
const NAMED_GROUP_TAG: u8 = 8;
/// Read, write and search permission. New directories inherit the list too, and need all three.
const FULL_ACCESS: u8 = 0o7;

/// Returns whether the list of `directory` names the user `uid` or that user's group `gid`, with
/// full access.
pub(super) fn grants_access(directory: &Path, uid: u32, gid: Option<u32>) -> bool {
    let mut buffer = [0_u8; 4096];
    let len = read_attribute(directory, &mut buffer);
    let entries = buffer.get(HEADER_LEN..len).unwrap_or_default();
    // An entry for the user overrides one for the group.
    find_permissions(entries, NAMED_USER_TAG, uid)
        .or_else(|| find_permissions(entries, NAMED_GROUP_TAG, gid?))
        == Some(FULL_ACCESS)
}

fn find_permissions(entries: &[u8], tag: u8, id: u32) -> Option<u8> {
    entries
        .chunks_exact(ENTRY_LEN)
        .find_map(|entry| match entry {
            [entry_tag, 0, permissions, 0, entry_id @ ..] => {
                (*entry_tag == tag && entry_id == id.to_le_bytes()).then_some(*permissions)
            }
            _ => None,
        })
}

/// Reads the list into `buffer`, and returns its length, or 0 if it cannot be read.
#[cfg(target_os = "linux")]
fn read_attribute(directory: &Path, buffer: &mut [u8]) -> usize {
    rustix::fs::getxattr(directory, "system.posix_acl_default", buffer).unwrap_or(0)
}

#[cfg(not(target_os = "linux"))]
fn read_attribute(_directory: &Path, _buffer: &mut [u8]) -> usize {
    0
}
