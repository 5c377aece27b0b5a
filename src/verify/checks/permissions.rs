//! Whether a node could open its files: modes and owners. Access lists are not read.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::raft::{META_FILE, STATE_FILE};
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};

/// Reading and writing a file; a directory must be entered too.
const FILE: u32 = 0o6;
const DIRECTORY: u32 = 0o7;
const READ: u32 = 0o4;
/// Entering a directory on the way.
const WAY: u32 = 0o1;

/// The user and the groups that op-conductor runs as.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// Number of the user.
    pub uid: u32,
    /// Numbers of all groups; the first one owns new files.
    pub gids: Vec<u32>,
}

impl User {
    /// Whether the system lets this user do `needed`, in octal, with what has this metadata.
    fn may(&self, needed: u32, metadata: &Metadata) -> bool {
        let mode = metadata.mode();
        let granted = if self.uid == metadata.uid() {
            mode >> 6
        } else if self.gids.contains(&metadata.gid()) {
            mode >> 3
        } else {
            mode
        };
        // root may do all.
        self.uid == 0 || granted & needed == needed
    }

    /// The owner of a file or a directory.
    fn owning(metadata: &Metadata) -> User {
        User {
            uid: metadata.uid(),
            gids: vec![metadata.gid()],
        }
    }

    /// As `chown` takes it.
    pub(crate) fn owner(&self) -> String {
        format!("{}:{}", self.uid, self.gids.first().unwrap_or(&0))
    }
}

/// Checks modes and owners in a server's directory, on the assumption that op-conductor runs as its
/// owner.
pub(in crate::verify) fn check(node: &Node) -> Vec<Finding> {
    let Ok(directory) = node.path.metadata() else {
        return Vec::new();
    };
    let owner = User::owning(&directory);
    let who = format!(
        "op-conductor running as the directory's owner ({})",
        owner.owner()
    );
    closed_to(&owner, node, Severity::Warning, &who)
}

/// The owner of a server's directory, as whom op-conductor runs if nothing else is known. Root's
/// own directories say nothing about that.
pub(crate) fn owner_of(node: &Node) -> Option<User> {
    let directory = node
        .path
        .metadata()
        .ok()
        .filter(|directory| directory.uid() != 0)?;
    Some(User::owning(&directory))
}

/// Checks them for the user that op-conductor will run as.
pub(in crate::verify) fn check_for(user: &User, node: &Node) -> Vec<Finding> {
    let who = format!("op-conductor running as {}", user.owner());
    let mut found = closed_to(user, node, Severity::Error, &who);
    let real = node.path.canonicalize().unwrap_or_default();
    let closed = |above: &&Path| {
        above
            .metadata()
            .is_ok_and(|metadata| !user.may(WAY, &metadata))
    };
    if let Some(above) = real.ancestors().skip(1).find(closed) {
        let message = format!(
            "{who} cannot open the state because it cannot enter {}. This does not apply if a container mounts the \
             state directly",
            above.display()
        );
        let hint = "unless op-conductor runs in a container, make its user the owner of that directory, or run `chmod o+x` \
             on the directory";
        found.push(
            Finding::warning(FindingId::FilesNotAccessible, message)
                .in_node(&node.id)
                .hint(hint),
        );
    }
    found
}

/// Compares the owner of the server's files with that of the directory around it: who restores as
/// root may leave files that op-conductor can't open. Root's own directories say nothing about who
/// it runs as.
pub(in crate::verify) fn against_parent(node: &Node) -> Option<Finding> {
    let above = node
        .path
        .join("..")
        .metadata()
        .ok()
        .filter(|above| above.uid() != 0)?;
    let user = User::owning(&above);
    let name = [LOG_FILE, STABLE_FILE].into_iter().find(|name| {
        let metadata = node.path.join(name).metadata();
        metadata.is_ok_and(|metadata| metadata.uid() != user.uid && !user.may(FILE, &metadata))
    })?;
    let metadata = node.path.join(name).metadata().ok()?;
    let message = format!(
        "the file has owner {} and mode {:04o}, so op-conductor cannot open it if it runs as {}, the owner of the \
         storage directory",
        User::owning(&metadata).owner(),
        metadata.mode() & 0o777,
        user.owner()
    );
    let hint = format!(
        "pass op-conductor's user with --user, or run `chown -R {}` on the server's directory",
        user.owner()
    );
    Some(
        Finding::warning(FindingId::FilesNotAccessible, message)
            .in_node(&node.id)
            .in_file(name)
            .hint(hint),
    )
}

fn closed_to(user: &User, node: &Node, severity: Severity, who: &str) -> Vec<Finding> {
    let mut found = Vec::new();
    let needed = [
        ("", DIRECTORY),
        (LOG_FILE, FILE),
        (STABLE_FILE, FILE),
        (SNAPSHOTS_DIR, DIRECTORY),
    ];
    let needed = needed
        .map(|(name, needed)| (name.to_owned(), needed))
        .into_iter()
        .chain(of_snapshot(node));
    for (name, needed) in needed {
        // Missing files are reported elsewhere.
        let Ok(metadata) = node.path.join(&name).metadata() else {
            continue;
        };
        if user.may(needed, &metadata) {
            continue;
        }
        let owner = User::owning(&metadata).owner();
        let subject = if metadata.is_dir() {
            "directory"
        } else {
            "file"
        };
        let purpose = if needed & 0o2 == 0 {
            ""
        } else {
            " for writing"
        };
        let message = format!(
            "{who} cannot open this {subject}{purpose}, because it has mode {:04o} and owner {owner}",
            metadata.mode() & 0o777
        );
        let hint = format!(
            "run `chown -R {}` and `chmod -R u+rwX` on the server's directory. If op-conductor runs as another user, \
             pass that user to chown",
            user.owner()
        );
        let finding = Finding::with_severity(FindingId::FilesNotAccessible, severity, message)
            .in_node(&node.id)
            .hint(hint);
        found.push(if name.is_empty() {
            finding
        } else {
            finding.in_file(&name)
        });
    }
    found
}

/// The newest snapshot and its files. raft passes over one that it can't read, and then lacks the
/// entries before its log.
fn of_snapshot(node: &Node) -> Vec<(String, u32)> {
    let Some(newest) = node.snapshots.listed.first() else {
        return Vec::new();
    };
    let place = format!("{SNAPSHOTS_DIR}/{}", newest.directory);
    [("", READ | WAY), (META_FILE, READ), (STATE_FILE, READ)]
        .map(|(name, needed)| {
            (
                format!("{place}/{name}").trim_end_matches('/').to_owned(),
                needed,
            )
        })
        .into()
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File, Permissions};
    use std::os::unix::fs::{PermissionsExt, chown};

    use super::*;
    use crate::state::{Depth, StateDir};

    fn look(dir: &Path) -> Node {
        Node::look(&StateDir::new(dir), Depth::Content).unwrap()
    }

    #[test]
    fn a_file_that_the_directories_owner_cannot_write_is_told() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join(LOG_FILE);
        File::create(&log).unwrap();
        let node = look(dir.path());
        let messages = || {
            check(&node)
                .into_iter()
                .map(|found| found.message)
                .collect::<Vec<_>>()
        };
        // Root can write to any file, so the directory must belong to another user.
        if fs::metadata(&log).unwrap().uid() == 0 {
            chown(dir.path(), Some(1000), Some(1000)).unwrap();
            chown(&log, Some(1000), Some(1000)).unwrap();
        }
        assert_eq!(messages(), [""; 0]);
        fs::set_permissions(&log, Permissions::from_mode(0o400)).unwrap();
        assert_eq!(messages().len(), 1);
        assert!(messages()[0].contains("0400"), "{:?}", messages());
        let place = || check(&node)[0].place.file.clone();
        assert_eq!(place().as_deref(), Some(LOG_FILE));
        fs::set_permissions(dir.path(), Permissions::from_mode(0o500)).unwrap();
        assert_eq!(place(), None, "the directory itself");
        // It is removed in the end.
        fs::set_permissions(dir.path(), Permissions::from_mode(0o700)).unwrap();
    }

    #[test]
    #[ignore = "extended: needs root"]
    fn a_file_of_root_is_reported_only_in_the_directory_of_another_user() {
        let dir = tempfile::tempdir().unwrap();
        File::create(dir.path().join(LOG_FILE)).unwrap();
        let node = look(dir.path());
        assert!(check(&node).is_empty(), "root can write to any file");

        chown(dir.path(), Some(1000), Some(1000)).unwrap();
        let [finding] = &check(&node)[..] else {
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
    fn a_user_needs_the_owners_bits_or_those_of_a_group() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join(LOG_FILE);
        File::create(&log).unwrap();
        fs::set_permissions(dir.path(), Permissions::from_mode(0o777)).unwrap();
        fs::set_permissions(&log, Permissions::from_mode(0o460)).unwrap();
        let (uid, gid) = (
            fs::metadata(&log).unwrap().uid(),
            fs::metadata(&log).unwrap().gid(),
        );
        let node = look(dir.path());
        let severities = |uid, gids: &[u32]| {
            let found = check_for(
                &User {
                    uid,
                    gids: gids.to_vec(),
                },
                &node,
            );
            found
                .into_iter()
                .map(|finding| finding.severity)
                .collect::<Vec<_>>()
        };
        assert_eq!(severities(uid + 1, &[gid + 1]), [Severity::Error]);
        assert_eq!(severities(uid + 1, &[gid + 1, gid]), []);
        // The owner's own bits count for the owner, not those of the group.
        assert_eq!(
            severities(uid, &[gid]),
            if uid == 0 {
                vec![]
            } else {
                vec![Severity::Error]
            }
        );
    }
}
