//! Tells local file systems from those that a network or a FUSE program provides.

use std::io;
use std::os::fd::AsFd;

/// Returns whether `file` is on a local disk or in memory, where only one kernel accesses it.
/// FUSE does not count as local, because it may be backed by a network.
#[cfg(target_os = "linux")]
pub(crate) fn is_local_file_system(file: impl AsFd) -> io::Result<bool> {
    /// The magic numbers of local file systems. (Linux include/uapi/linux/magic.h)
    const LOCAL_FILE_SYSTEMS: [i64; 10] = [
        0xEF53,      // ext4
        0x5846_5342, // XFS
        0x9123_683E, // btrfs
        0xCA45_1A4E, // bcachefs
        0x2011_BAB0, // exFAT
        0xF2F5_2010, // f2fs
        0x4D44,      // FAT
        0x794C_7630, // overlayfs
        0x0102_1994, // tmpfs
        0x2FC1_2FC1, // ZFS
    ];
    #[allow(
        clippy::useless_conversion,
        reason = "the field type differs between architectures"
    )]
    let magic = i64::from(rustix::fs::fstatfs(file)?.f_type);
    Ok(LOCAL_FILE_SYSTEMS.contains(&magic))
}

/// Returns whether the kernel marks the file system of `file` as local.
/// (XNU bsd/sys/mount.h MNT_LOCAL)
#[cfg(target_vendor = "apple")]
pub(crate) fn is_local_file_system(file: impl AsFd) -> io::Result<bool> {
    const MNT_LOCAL: u32 = 0x1000;
    Ok(rustix::fs::fstatfs(file)?.f_flags & MNT_LOCAL != 0)
}

#[cfg(not(any(target_os = "linux", target_vendor = "apple")))]
pub(crate) fn is_local_file_system(_file: impl AsFd) -> io::Result<bool> {
    Ok(false)
}
