//! The user that a container runs as, and the lookup of its name in the image's `/etc/passwd`.

use crate::gate::docker::archive::FileOwner;

/// A user and an optional group in Docker's notation, `USER[:GROUP]`. Each is a name or a number.
/// An empty user is root.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(in crate::gate) struct User(pub String);

impl User {
    /// Returns the user's name or number, without the group.
    pub(in crate::gate) fn name(&self) -> &str {
        self.0.split(':').next().unwrap_or_default()
    }

    /// Returns the owner of this user's files, or `None` if `passwd` does not list the user's name.
    ///
    /// A group's name is not looked up, because the user owns the files in any case.
    /// (runc libcontainer/user/user.go GetExecUser)
    pub(in crate::gate) fn file_owner(&self, passwd: &str) -> Option<FileOwner> {
        let mut owner = if self.name().is_empty() {
            FileOwner::ROOT
        } else if let Ok(uid) = self.name().parse() {
            FileOwner { uid, gid: 0 }
        } else {
            passwd.lines().find_map(|line| self.parse_own_entry(line))?
        };
        if let Some((_, group)) = self.0.split_once(':')
            && let Ok(gid) = group.parse()
        {
            owner.gid = gid;
        }
        Some(owner)
    }

    /// Parses a line of `/etc/passwd`, if it describes this user.
    fn parse_own_entry(&self, line: &str) -> Option<FileOwner> {
        let fields: Vec<&str> = line.trim().split(':').collect();
        match fields[..] {
            [name, _password, uid, gid, ..] if name == self.name() => Some(FileOwner {
                uid: uid.parse().ok()?,
                gid: gid.parse().ok()?,
            }),
            _ => None,
        }
    }

    /// Describes the user, whose id is `uid`, as in `root`, `1000:1000` or `nonroot (uid 65532)`.
    pub(in crate::gate) fn describe(&self, uid: u64) -> String {
        if self.0.is_empty() {
            "root".to_owned()
        } else if self.name() == uid.to_string() {
            self.0.clone()
        } else {
            format!("{} (uid {uid})", self.0)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(user: &str) -> Option<(u64, u64)> {
        let passwd = "root:x:0:0::/:/bin/sh\nbroken\nnonroot:x:65532:65533::/:/sbin/nologin\n";
        let owner = User(user.to_owned()).file_owner(passwd)?;
        Some((owner.uid, owner.gid))
    }

    #[test]
    fn files_belong_to_the_numeric_or_named_user() {
        assert_eq!(ids(""), Some((0, 0)));
        assert_eq!(ids("1000"), Some((1000, 0)));
        assert_eq!(ids("1000:100"), Some((1000, 100)));
        assert_eq!(ids("nonroot"), Some((65532, 65533)));
        assert_eq!(ids("nonroot:7"), Some((65532, 7)));
        assert_eq!(ids("nonroot:staff"), Some((65532, 65533)));
    }

    #[test]
    fn unknown_name_is_not_replaced_by_root() {
        assert_eq!(ids("non"), None);
        assert_eq!(ids("broken"), None);
    }
}
