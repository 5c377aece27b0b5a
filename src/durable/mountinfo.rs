//! A parser for Linux's `/proc/self/mountinfo`. (Linux Documentation/filesystems/proc.rst)

use std::path::{Path, PathBuf};

/// One line of `mountinfo`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Mount<'a> {
    mount_point: PathBuf,
    /// The type of the file system, such as `ext4`.
    pub(super) file_system: &'a str,
    /// The major and minor device numbers, such as `254:0`.
    pub(super) device: &'a str,
    /// Whether an error has made the file system read-only. ext4 then keeps the flag `rw`, so
    /// statvfs(3) does not show it. (Linux fs/ext4/super.c _ext4_show_options)
    pub(super) is_read_only_after_error: bool,
}

/// Returns the mount that contains the canonical `path`. That is the one with the deepest mount
/// point, and the last one if several are stacked there.
pub(super) fn find_mount<'a>(mountinfo: &'a str, path: &Path) -> Option<Mount<'a>> {
    mountinfo
        .lines()
        .filter_map(parse_line)
        .filter(|mount| path.starts_with(&mount.mount_point))
        .max_by_key(|mount| mount.mount_point.components().count())
}

/// Parses a line of the form `ID PARENT DEVICE ROOT MOUNT_POINT ... - TYPE SOURCE OPTIONS`.
fn parse_line(line: &str) -> Option<Mount<'_>> {
    let (mount_fields, file_system_fields) = line.split_once(" - ")?;
    let mount_fields: Vec<&str> = mount_fields.split(' ').collect();
    let [_id, _parent, device, _root, mount_point, ..] = mount_fields[..] else {
        return None;
    };
    let file_system = file_system_fields.split(' ').next()?;
    let options = file_system_fields.rsplit(' ').next()?;
    Some(Mount {
        mount_point: PathBuf::from(unescape(mount_point)),
        file_system,
        device,
        is_read_only_after_error: options.split(',').any(|option| option == "emergency_ro"),
    })
}

/// Decodes the octal escapes that the kernel writes for spaces, tabs, newlines and backslashes.
fn unescape(field: &str) -> String {
    field
        .replace("\\040", " ")
        .replace("\\011", "\t")
        .replace("\\012", "\n")
        .replace("\\134", "\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTINFO: &str = "\
22 28 0:21 / /proc rw,relatime - proc proc rw
28 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw,discard
40 28 0:40 / /data rw,relatime - nfs4 server:/raft rw
41 40 0:41 / /data/my\\040disk rw - fuse.sshfs host:/ rw
42 28 254:16 / /data rw,relatime - xfs /dev/vdb rw
43 28 7:0 / /failed rw,relatime - ext4 /dev/loop0 rw,errors=remount-ro,emergency_ro
44 28 7:1 / /emergency_ro rw,relatime - ext4 /dev/emergency_ro rw,errors=remount-ro
";

    #[test]
    fn deepest_and_latest_mount_contains_the_path() {
        for (path, file_system, device) in [
            ("/var/lib", "ext4", "254:0"),
            ("/data/n1", "xfs", "254:16"),
            ("/data/my disk/n1", "fuse.sshfs", "0:41"),
            ("/database", "ext4", "254:0"),
        ] {
            let mount = find_mount(MOUNTINFO, Path::new(path)).unwrap();
            assert_eq!(mount.file_system, file_system, "{path}");
            assert_eq!(mount.device, device, "{path}");
        }
        assert_eq!(find_mount("", Path::new("/")), None);
    }

    #[test]
    fn only_the_option_marks_a_volume_as_read_only_after_an_error() {
        for (path, expected) in [("/failed/n1", true), ("/emergency_ro", false), ("/", false)] {
            let mount = find_mount(MOUNTINFO, Path::new(path)).unwrap();
            assert_eq!(mount.is_read_only_after_error, expected, "{path}");
        }
    }

    #[test]
    fn octal_escapes_are_decoded() {
        assert_eq!(unescape(r"a\040b\011c\012d\134"), "a b\tc\nd\\");
    }
}
