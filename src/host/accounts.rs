//! Looks up the users and groups of this host.
//!
//! On Linux, the C library's lookup functions are never called, because a statically linked glibc
//! loads the host's NSS modules and can crash in them (systemd issue 29337). The files in /etc are
//! read directly, and `getent` supplies the accounts of other sources, such as LDAP.

use std::ffi::OsStr;
use std::fs;
use std::time::Duration;

use super::subprocess::{SubprocessError, run_with_timeout};

/// Timeout for `getent`, which may query a directory server.
const GETENT_TIMEOUT: Duration = Duration::from_secs(5);

/// A lookup timed out, so the account may or may not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot look up the user or group, because getent timed out. Pass a numeric UID:GID instead"
)]
pub(crate) struct AccountLookupTimedOut;

/// An entry of the user database.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct UserAccount {
    name: String,
    pub uid: u32,
    primary_gid: u32,
}

impl UserAccount {
    /// Looks up a user by name, or by id if `key` is a number.
    pub(crate) fn find(key: &str) -> Result<Option<UserAccount>, AccountLookupTimedOut> {
        let passwd = read_database("passwd");
        let uid = key.parse::<u32>().ok();
        let local = passwd
            .lines()
            .filter_map(UserAccount::parse)
            .find(|user| match uid {
                Some(uid) => user.uid == uid,
                None => user.name == key,
            });
        if local.is_some() {
            return Ok(local);
        }
        Ok(UserAccount::parse(&query_other_sources("passwd", key)?))
    }

    /// Returns the primary group of the user, followed by the supplementary groups.
    pub(crate) fn group_ids(&self) -> Result<Vec<u32>, AccountLookupTimedOut> {
        let initgroups = query_other_sources("initgroups", &self.name)?;
        Ok(self.merge_group_ids(&read_database("group"), &initgroups))
    }

    /// Parses a line of the form `NAME:PASSWORD:UID:GID:...`. (passwd(5))
    fn parse(line: &str) -> Option<UserAccount> {
        let [name, _, uid, gid, ..] = line.split(':').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(UserAccount {
            name: name.to_owned(),
            uid: uid.parse().ok()?,
            primary_gid: gid.parse().ok()?,
        })
    }

    /// Combines the primary group, the groups in `group_file` that list the user, and the output of
    /// `getent initgroups`, which is the user's name followed by group ids.
    fn merge_group_ids(&self, group_file: &str, initgroups: &str) -> Vec<u32> {
        let from_file = group_file
            .lines()
            .filter_map(GroupEntry::parse)
            .filter(|group| group.members.split(',').any(|member| member == self.name))
            .map(|group| group.gid);
        let listed = initgroups.strip_prefix(&self.name).unwrap_or_default();
        let from_getent = listed.split_whitespace().filter_map(|gid| gid.parse().ok());

        let mut gids = vec![self.primary_gid];
        for gid in from_file.chain(from_getent) {
            if !gids.contains(&gid) {
                gids.push(gid);
            }
        }
        gids
    }
}

/// Returns the id of the group with this name.
pub(crate) fn find_group_id(name: &str) -> Result<Option<u32>, AccountLookupTimedOut> {
    let group_file = read_database("group");
    if let Some(group) = group_file
        .lines()
        .filter_map(GroupEntry::parse)
        .find(|group| group.name == name)
    {
        return Ok(Some(group.gid));
    }
    Ok(GroupEntry::parse(&query_other_sources("group", name)?).map(|group| group.gid))
}

/// An entry of the group database.
struct GroupEntry<'a> {
    name: &'a str,
    gid: u32,
    /// The names of the members, separated by commas.
    members: &'a str,
}

impl GroupEntry<'_> {
    /// Parses a line of the form `NAME:PASSWORD:GID:MEMBERS`. (group(5))
    fn parse(line: &str) -> Option<GroupEntry<'_>> {
        let mut fields = line.trim_end().split(':');
        Some(GroupEntry {
            name: fields.next()?,
            gid: fields.nth(1)?.parse().ok()?,
            members: fields.next().unwrap_or_default(),
        })
    }
}

/// Returns the content of a database in /etc without its comments. A minimal image has no such
/// file.
fn read_database(name: &str) -> String {
    let bytes = fs::read(format!("/etc/{name}")).unwrap_or_default();
    let content = String::from_utf8_lossy(&bytes);
    content
        .split_inclusive('\n')
        .filter(|line| !line.starts_with('#'))
        .collect()
}

/// Returns what `getent DATABASE KEY` prints, which is empty if the key or `getent` does not exist.
fn query_other_sources(database: &str, key: &str) -> Result<String, AccountLookupTimedOut> {
    // getent would treat such a key as an option.
    if key.starts_with('-') {
        return Ok(String::new());
    }
    if cfg!(target_os = "macos") {
        return Ok(query_c_library(database, key).unwrap_or_default());
    }
    match run_with_timeout("getent", &[database, key].map(OsStr::new), GETENT_TIMEOUT) {
        Ok(output) => Ok(output),
        Err(SubprocessError::Failed) => Ok(String::new()),
        Err(SubprocessError::TimedOut) => Err(AccountLookupTimedOut),
    }
}

/// Returns an entry in the format of `getent`. macOS has no `getent`, keeps most accounts outside
/// of /etc, and always links its C library dynamically.
fn query_c_library(database: &str, key: &str) -> Option<String> {
    use nix::unistd::{Group, Uid, User};

    match database {
        "passwd" => {
            let lookup = match key.parse() {
                Ok(uid) => User::from_uid(Uid::from_raw(uid)),
                Err(_) => User::from_name(key),
            };
            let user = lookup.ok()??;
            Some(format!("{}:x:{}:{}", user.name, user.uid, user.gid))
        }
        "group" => Some(format!("{key}:x:{}", Group::from_name(key).ok()??.gid)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_is_found_by_name_and_by_id() {
        for key in ["root", "0"] {
            let root = UserAccount::find(key).unwrap().unwrap();
            assert_eq!((root.name.as_str(), root.uid), ("root", 0));
        }
    }

    #[test]
    fn malformed_lines_are_not_accounts() {
        for line in ["", "op", "op:x:1", "op:x:one:1::/:", "+::::::"] {
            assert_eq!(UserAccount::parse(line), None, "{line}");
        }
    }

    #[test]
    fn groups_come_from_the_file_and_from_getent() {
        let user = UserAccount::parse("op:x:5:6::/:/bin/sh").unwrap();
        let group_file = "own:x:6:op\ndisk:x:7:root,op\nother:x:8:operator\ninvalid\n";
        assert_eq!(user.merge_group_ids(group_file, ""), [6, 7]);
        assert_eq!(
            user.merge_group_ids(group_file, "op    7 9000\n"),
            [6, 7, 9000]
        );
    }
}
