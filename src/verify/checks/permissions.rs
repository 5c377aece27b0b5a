//! Checks that op-conductor can open a server's files, by their modes and owners. Access control
//! lists are not read.
//!
//! A missing permission is an error for the user of `--user`. Without that flag, the directory's
//! owner is checked, and the finding is a warning. If op-conductor runs in a container, the parent
//! directories are checked inside the container.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::raft::{META_FILE, STATE_FILE};
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::verify::node_queries::newest_snapshot;

const READ: u32 = 0o4;
const WRITE: u32 = 0o2;
/// The permission to enter a directory.
const SEARCH: u32 = 0o1;

/// The positions of the owner's and the group's permission bits in a file mode.
const OWNER_SHIFT: u32 = 6;
const GROUP_SHIFT: u32 = 3;

/// The bits of a file mode that hold the permissions of the owner, the group and all others.
const PERMISSION_BITS: u32 = 0o777;

const ROOT_UID: u32 = 0;

/// The parent of the state directories of units with `DynamicUser=`. systemd mounts each one for its
/// service, and refuses to start the unit unless this parent is closed to all users but root.
/// (systemd.exec(5) StateDirectory=)
const DYNAMIC_USER_STATE_DIR: &str = "/var/lib/private";

/// The user and the groups that op-conductor runs as.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// The numeric user id.
    pub uid: u32,
    /// The numeric ids of all groups. The first is the primary group, which owns new files.
    pub gids: Vec<u32>,
}

impl User {
    /// Returns the owner of a file or directory.
    fn from_metadata(metadata: &Metadata) -> User {
        User {
            uid: metadata.uid(),
            gids: vec![metadata.gid()],
        }
    }

    /// Returns whether the file's mode grants this user all of the `required` permission bits.
    fn has_access(&self, required: u32, metadata: &Metadata) -> bool {
        let mode = metadata.mode();
        let granted = if self.uid == metadata.uid() {
            mode >> OWNER_SHIFT
        } else if self.gids.contains(&metadata.gid()) {
            mode >> GROUP_SHIFT
        } else {
            mode
        };
        self.uid == ROOT_UID || (granted & required) == required
    }

    /// Returns `uid:gid`, as `chown` accepts it.
    pub(crate) fn uid_and_gid(&self) -> String {
        format!("{}:{}", self.uid, self.gids.first().unwrap_or(&0))
    }
}

/// Returns the owner of a server's directory, which is the best guess for op-conductor's user.
/// Returns `None` for root, because root often creates directories for other users.
pub(crate) fn owner_of(node: &Node) -> Option<User> {
    let owner = User::from_metadata(&node.path.metadata().ok()?);
    (owner.uid != ROOT_UID).then_some(owner)
}

/// Warns about files that op-conductor cannot open if it runs as the owner of the server's
/// directory.
pub(crate) fn check_as_directory_owner(node: &Node) -> Vec<Finding> {
    let Ok(directory) = node.path.metadata() else {
        return Vec::new();
    };
    let owner = User::from_metadata(&directory);
    let process = format!(
        "op-conductor running as the directory's owner ({})",
        owner.uid_and_gid()
    );
    check_required_access(&owner, node, Severity::Warning, &process)
}

/// Reports files that `user` cannot open, and a parent directory that `user` cannot enter.
/// `conductor_path` is the path by which op-conductor reaches the server's directory.
pub(crate) fn check_as_user(user: &User, node: &Node, conductor_path: &Path) -> Vec<Finding> {
    let process = format!("op-conductor running as {}", user.uid_and_gid());
    let mut findings = check_required_access(user, node, Severity::Error, &process);

    let blocking = conductor_path.ancestors().skip(1).find(|ancestor| {
        *ancestor != Path::new(DYNAMIC_USER_STATE_DIR)
            && ancestor
                .metadata()
                .is_ok_and(|metadata| !user.has_access(SEARCH, &metadata))
    });
    if let Some(ancestor) = blocking {
        let message = format!(
            "{process} cannot open the state because it cannot enter {}. This does not apply if a \
             container mounts the state directly",
            ancestor.display()
        );
        let hint = "unless op-conductor runs in a container, make its user the owner of that \
                    directory, or run `chmod o+x` on the directory";
        findings.push(
            Finding::warning(FindingId::FilesNotAccessible, message)
                .in_node(&node.id)
                .hint(hint),
        );
    }
    findings
}

/// Warns about a database that the owner of the storage directory cannot open, as after a restore
/// by root. A storage directory that belongs to root says nothing about op-conductor's user.
pub(crate) fn check_as_parent_owner(node: &Node) -> Option<Finding> {
    let user = User::from_metadata(&node.path.join("..").metadata().ok()?);
    if user.uid == ROOT_UID {
        return None;
    }
    let (name, metadata) = [LOG_FILE, STABLE_FILE]
        .into_iter()
        .filter_map(|name| Some((name, node.path.join(name).metadata().ok()?)))
        .find(|(_, metadata)| {
            metadata.uid() != user.uid && !user.has_access(READ | WRITE, metadata)
        })?;
    let message = format!(
        "the file has owner {} and mode {:04o}, so op-conductor cannot open it if it runs as {}, \
         the owner of the storage directory",
        User::from_metadata(&metadata).uid_and_gid(),
        metadata.mode() & PERMISSION_BITS,
        user.uid_and_gid()
    );
    let hint = format!(
        "pass op-conductor's user with --user, or run `chown -R {}` on the server's directory",
        user.uid_and_gid()
    );
    Some(
        Finding::warning(FindingId::FilesNotAccessible, message)
            .in_node(&node.id)
            .in_file(name)
            .hint(hint),
    )
}

/// Reports each path to which `user` lacks the access that Raft needs. `process` is the subject of
/// the messages.
fn check_required_access(
    user: &User,
    node: &Node,
    severity: Severity,
    process: &str,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, required) in required_access(node) {
        // Missing files are reported elsewhere.
        let Ok(metadata) = node.path.join(&name).metadata() else {
            continue;
        };
        if user.has_access(required, &metadata) {
            continue;
        }
        let owner = User::from_metadata(&metadata).uid_and_gid();
        let kind = if metadata.is_dir() {
            "directory"
        } else {
            "file"
        };
        let purpose = if required & WRITE == 0 {
            ""
        } else {
            " for writing"
        };
        let message = format!(
            "{process} cannot open this {kind}{purpose}, because it has mode {:04o} and owner \
             {owner}",
            metadata.mode() & PERMISSION_BITS
        );
        let hint = format!(
            "run `chown -R {}` and `chmod -R u+rwX` on the server's directory. If op-conductor \
             runs as another user, pass that user to chown",
            user.uid_and_gid()
        );
        let finding = Finding::with_severity(FindingId::FilesNotAccessible, severity, message)
            .in_node(&node.id)
            .hint(hint);
        findings.push(if name.is_empty() {
            finding
        } else {
            finding.in_file(&name)
        });
    }
    findings
}

/// Returns the paths that Raft opens, relative to the server's directory, each with the permission
/// bits that it needs. The empty path is the directory itself.
fn required_access(node: &Node) -> Vec<(String, u32)> {
    let mut required = vec![
        (String::new(), READ | WRITE | SEARCH),
        (LOG_FILE.to_owned(), READ | WRITE),
        (STABLE_FILE.to_owned(), READ | WRITE),
        (SNAPSHOTS_DIR.to_owned(), READ | WRITE | SEARCH),
    ];
    // Raft skips a snapshot that it cannot read, and then lacks the entries before its log.
    if let Some(snapshot) = newest_snapshot(node) {
        let directory = format!("{SNAPSHOTS_DIR}/{}", snapshot.directory);
        required.push((directory.clone(), READ | SEARCH));
        required.push((format!("{directory}/{META_FILE}"), READ));
        required.push((format!("{directory}/{STATE_FILE}"), READ));
    }
    required
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File, Permissions};
    use std::os::unix::fs::{PermissionsExt, chown};

    use super::*;
    use crate::state::{CheckLevel, StateDir};

    fn read_node(dir: &Path) -> Node {
        Node::load(&StateDir::new(dir), CheckLevel::Content).unwrap()
    }

    fn set_mode(path: &Path, mode: u32) {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    fn severities_for_user(node: &Node, uid: u32, gids: &[u32]) -> Vec<Severity> {
        let user = User {
            uid,
            gids: gids.to_vec(),
        };
        check_as_user(&user, node, &node.path)
            .into_iter()
            .map(|finding| finding.severity)
            .collect()
    }

    #[test]
    fn paths_that_the_directory_owner_cannot_write_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join(LOG_FILE);
        File::create(&log).unwrap();
        let node = read_node(dir.path());
        // Root can write to any file, so the directory must belong to another user.
        if fs::metadata(&log).unwrap().uid() == ROOT_UID {
            chown(dir.path(), Some(1000), Some(1000)).unwrap();
            chown(&log, Some(1000), Some(1000)).unwrap();
        }
        assert_eq!(check_as_directory_owner(&node), []);

        set_mode(&log, 0o400);
        let findings = check_as_directory_owner(&node);
        assert_eq!(findings.len(), 1);
        assert!(findings[0].message.contains("0400"), "{findings:?}");
        assert_eq!(findings[0].place.file.as_deref(), Some(LOG_FILE));

        set_mode(dir.path(), 0o500);
        assert_eq!(
            check_as_directory_owner(&node)[0].place.file,
            None,
            "the directory itself is reported"
        );

        // The temporary directory can be removed only if it is writable.
        set_mode(dir.path(), 0o700);
    }

    #[test]
    #[ignore = "extended: needs root"]
    fn file_of_root_is_reported_only_in_directory_of_another_user() {
        let dir = tempfile::tempdir().unwrap();
        File::create(dir.path().join(LOG_FILE)).unwrap();
        let node = read_node(dir.path());
        assert!(
            check_as_directory_owner(&node).is_empty(),
            "root can write to any file"
        );

        chown(dir.path(), Some(1000), Some(1000)).unwrap();
        let [finding] = &check_as_directory_owner(&node)[..] else {
            panic!("expected one finding")
        };
        assert_eq!(
            (finding.id, finding.place.file.as_deref()),
            ("NODE-007", Some(LOG_FILE))
        );
        for fact in ["0644", " 0:0", "1000:1000"] {
            assert!(finding.message.contains(fact), "{}", finding.message);
        }
    }

    #[test]
    fn group_bits_apply_to_group_members_but_not_to_the_owner() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join(LOG_FILE);
        File::create(&log).unwrap();
        set_mode(dir.path(), 0o777);
        set_mode(&log, 0o460);
        let uid = fs::metadata(&log).unwrap().uid();
        let gid = fs::metadata(&log).unwrap().gid();
        let node = read_node(dir.path());

        assert_eq!(
            severities_for_user(&node, uid + 1, &[gid + 1]),
            [Severity::Error]
        );
        assert_eq!(severities_for_user(&node, uid + 1, &[gid + 1, gid]), []);
        let expected_for_owner = if uid == ROOT_UID {
            vec![]
        } else {
            vec![Severity::Error]
        };
        assert_eq!(severities_for_user(&node, uid, &[gid]), expected_for_owner);
    }
}
