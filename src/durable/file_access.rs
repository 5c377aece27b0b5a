//! The owner, the mode and the access control lists (ACLs) of a file or directory.
//!
//! If a file has an ACL, the group bits of its mode are a mask that limits the ACL's entries, and
//! are not the permissions of its group (acl(5)). [`FileAccess`] holds the effective permissions.
//!
//! Linux stores an ACL in an extended attribute. After a version, each entry has a tag, the
//! permissions and an id, all little-endian (linux/posix_acl_xattr.h). The ACLs of NFSv4 and macOS
//! are not read.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::disk::Owner;
use super::error::IoError;

const ACCESS_ACL: &str = "system.posix_acl_access";
const DEFAULT_ACL: &str = "system.posix_acl_default";
const HEADER: [u8; 4] = 2_u32.to_le_bytes();
const ENTRY_LEN: usize = 8;
const NO_ID: u32 = u32::MAX;

const OWNER_TAG: u8 = 0x01;
const NAMED_USER_TAG: u8 = 0x02;
const GROUP_TAG: u8 = 0x04;
const NAMED_GROUP_TAG: u8 = 0x08;
const MASK_TAG: u8 = 0x10;
const OTHERS_TAG: u8 = 0x20;

/// The access that a file or directory gives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FileAccess {
    pub(crate) owner: Owner,
    pub(crate) is_dir: bool,
    /// The mode without the file type. Its group bits are the permissions of the file's group.
    pub(crate) mode: u32,
    /// The three permission bits of each user that the ACL names, by id.
    pub(crate) users: BTreeMap<u32, u32>,
    /// The three permission bits of each group that the ACL names, by id.
    pub(crate) groups: BTreeMap<u32, u32>,
    /// The encoded ACL that new entries of a directory inherit, or nothing.
    default_acl: Vec<u8>,
}

impl FileAccess {
    /// Reads the ACLs of `path`, which has this `metadata`.
    pub(crate) fn read(path: &Path, metadata: &Metadata) -> Result<FileAccess, IoError> {
        let mut access = FileAccess::from_mode(metadata);
        if access.is_dir {
            access.default_acl = read_attribute(path, DEFAULT_ACL)?;
        }
        let acl = read_attribute(path, ACCESS_ACL)?;
        let (entries, _) = acl
            .strip_prefix(&HEADER)
            .unwrap_or_default()
            .as_chunks::<ENTRY_LEN>();
        let mask = (access.mode >> 3) & 0o7;
        for &[tag, _, permissions, _, id @ ..] in entries {
            let effective = u32::from(permissions) & mask;
            match tag {
                NAMED_USER_TAG => _ = access.users.insert(u32::from_le_bytes(id), effective),
                NAMED_GROUP_TAG => _ = access.groups.insert(u32::from_le_bytes(id), effective),
                GROUP_TAG => access.mode = (access.mode & !0o070) | (effective << 3),
                _ => {}
            }
        }
        Ok(access)
    }

    /// Returns the access that `metadata` gives if the file has no ACL.
    pub(crate) fn from_mode(metadata: &Metadata) -> FileAccess {
        FileAccess {
            owner: Owner::from_metadata(metadata),
            is_dir: metadata.is_dir(),
            mode: metadata.mode() & 0o7777,
            users: BTreeMap::new(),
            groups: BTreeMap::new(),
            default_acl: Vec::new(),
        }
    }

    /// Returns whether the mode alone does not describe this access.
    pub(crate) fn has_acl(&self) -> bool {
        self.has_named_entries() || !self.default_acl.is_empty()
    }

    fn has_named_entries(&self) -> bool {
        !self.users.is_empty() || !self.groups.is_empty()
    }

    /// Returns the three bits of the narrowest mask that limits neither the group nor a named entry.
    pub(crate) fn mask(&self) -> u32 {
        let named = self.users.values().chain(self.groups.values());
        named.fold((self.mode >> 3) & 0o7, |mask, bits| mask | bits)
    }

    /// Returns the three permission bits of the user `uid`, apart from those of that user's groups.
    pub(crate) fn user_bits(&self, uid: u32) -> u32 {
        if uid == self.owner.uid {
            return (self.mode >> 6) & 0o7;
        }
        self.users.get(&uid).copied().unwrap_or(self.mode & 0o7)
    }

    /// Returns the three permission bits of a user whose only group is `gid`.
    pub(crate) fn group_bits(&self, gid: u32) -> u32 {
        let named = self.groups.get(&gid).copied();
        if gid == self.owner.gid {
            return ((self.mode >> 3) & 0o7) | named.unwrap_or(0);
        }
        named.unwrap_or(self.mode & 0o7)
    }

    /// Returns the same access for a directory, which everybody who may read it can also enter.
    pub(crate) fn for_directory(&self) -> FileAccess {
        let mut access = self.clone();
        access.is_dir = true;
        for bits in access
            .users
            .values_mut()
            .chain(access.groups.values_mut())
            .chain([&mut access.mode])
        {
            *bits |= (*bits & 0o444) >> 2;
        }
        access
    }

    /// Gives `file` these ACLs. Without named entries, an inherited ACL is removed.
    pub(super) fn write_acls(&self, file: &File) -> io::Result<()> {
        write_attribute(file, ACCESS_ACL, &self.encode_acl())?;
        if !self.default_acl.is_empty() {
            write_attribute(file, DEFAULT_ACL, &self.default_acl)?;
        }
        Ok(())
    }

    /// Encodes the entries in the order that the kernel requires.
    fn encode_acl(&self) -> Vec<u8> {
        let group_bits = self.mode >> 3;
        let mut entries = vec![(OWNER_TAG, self.mode >> 6, NO_ID)];
        entries.extend(
            self.users
                .iter()
                .map(|(&id, &bits)| (NAMED_USER_TAG, bits, id)),
        );
        entries.push((GROUP_TAG, group_bits, NO_ID));
        entries.extend(
            self.groups
                .iter()
                .map(|(&id, &bits)| (NAMED_GROUP_TAG, bits, id)),
        );
        if self.has_named_entries() {
            entries.push((MASK_TAG, self.mask(), NO_ID));
        }
        entries.push((OTHERS_TAG, self.mode, NO_ID));

        let mut bytes = HEADER.to_vec();
        for (tag, bits, id) in entries {
            bytes.extend([tag, 0, (bits & 0o7) as u8, 0]);
            bytes.extend(id.to_le_bytes());
        }
        bytes
    }
}

/// Returns the value of an extended attribute, which is empty if the file has none.
#[cfg(target_os = "linux")]
fn read_attribute(path: &Path, name: &str) -> Result<Vec<u8>, IoError> {
    /// The maximum length of a value. (linux/limits.h XATTR_SIZE_MAX)
    const MAX_LEN: usize = 1 << 16;

    let mut buffer = vec![0; MAX_LEN];
    match rustix::fs::getxattr(path, name, &mut buffer[..]) {
        Ok(len) => Ok(buffer[..len].to_vec()),
        Err(rustix::io::Errno::NODATA) => Ok(Vec::new()),
        Err(errno) if super::error::is_unsupported(errno) => Ok(Vec::new()),
        Err(errno) => Err(IoError::new(
            "reading the access control list of",
            path,
            errno.into(),
        )),
    }
}

#[cfg(not(target_os = "linux"))]
fn read_attribute(_path: &Path, _name: &str) -> Result<Vec<u8>, IoError> {
    Ok(Vec::new())
}

#[cfg(target_os = "linux")]
fn write_attribute(file: &File, name: &str, value: &[u8]) -> io::Result<()> {
    Ok(rustix::fs::fsetxattr(
        file,
        name,
        value,
        rustix::fs::XattrFlags::empty(),
    )?)
}

#[cfg(not(target_os = "linux"))]
fn write_attribute(_file: &File, _name: &str, _value: &[u8]) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
