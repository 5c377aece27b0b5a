//! Values of flags that clap doesn't know.

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use clap::builder::{PathBufValueParser, TypedValueParser};
use jiff::SignedDuration;
use nix::unistd::{Group, Uid};

use crate::bolt::{MAX_PAGE_SIZE, MIN_PAGE_SIZE, is_page_size};
use crate::durable::{Owner, parent};
use crate::report::plain;
use crate::verify::User;

/// How the answer is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text
    Text,
    /// JSON, for scripts
    Json,
}

/// `left=right`, both not empty and free of what is around them by accident; `expected` is their form.
pub(crate) fn pair(text: &str, expected: &str) -> Result<(String, String), String> {
    let parts = text
        .split_once('=')
        .map(|(left, right)| (plain(left), plain(right)));
    let parts = parts.filter(|(left, right)| !left.is_empty() && !right.is_empty());
    parts
        .map(|(left, right)| (left.to_owned(), right.to_owned()))
        .ok_or_else(|| format!("expected {expected}"))
}

/// `uid:gid`, both numbers: the names of this machine mean nothing inside a container.
pub(crate) fn owner(text: &str) -> Result<Owner, String> {
    let parsed = text
        .split_once(':')
        .and_then(|(uid, gid)| Some((uid.parse().ok()?, gid.parse().ok()?)));
    let (uid, gid) = parsed.ok_or("expected a numeric UID:GID, such as 1000:1000")?;
    // chown(2): this number leaves the owner as it is.
    if [uid, gid].contains(&u32::MAX) {
        return Err(format!(
            "the UID and the GID must be less than {}",
            u32::MAX
        ));
    }
    Ok(Owner { uid, gid })
}

/// Who op-conductor runs as: a name or a number, and a group after a colon. As in a container, a number that the system
/// doesn't know has the group 0.
pub(crate) fn user(text: &str) -> Result<User, String> {
    let (user, group) = text
        .split_once(':')
        .map_or((text, None), |(user, group)| (user, Some(group)));
    let number = user.parse().ok();
    let known = match number {
        Some(uid) => nix::unistd::User::from_uid(Uid::from_raw(uid)),
        None => nix::unistd::User::from_name(user),
    };
    let known = known.map_err(|error| error.to_string())?;
    let Some(uid) = number.or(known.as_ref().map(|known| known.uid.as_raw())) else {
        return Err(format!(
            "the user {user:?} does not exist on this host. Pass the numeric user id instead"
        ));
    };
    let gids = match group {
        Some(group) => vec![gid(group)?],
        None => known.as_ref().map_or(vec![0], gids),
    };
    Ok(User { uid, gids })
}

fn gid(text: &str) -> Result<u32, String> {
    if let Ok(gid) = text.parse() {
        return Ok(gid);
    }
    let known = Group::from_name(text).map_err(|error| error.to_string())?;
    known.map(|group| group.gid.as_raw()).ok_or_else(|| {
        format!("the group {text:?} does not exist on this host. Pass the numeric group id instead")
    })
}

/// The user's own group, then all others that it is in.
fn gids(user: &nix::unistd::User) -> Vec<u32> {
    #[cfg(target_os = "linux")]
    if let Ok(name) = std::ffi::CString::new(user.name.as_str())
        && let Ok(groups) = nix::unistd::getgrouplist(&name, user.gid)
    {
        return groups.into_iter().map(nix::unistd::Gid::as_raw).collect();
    }
    vec![user.gid.as_raw()]
}

pub(crate) fn page_size(text: &str) -> Result<usize, String> {
    let size = text.parse().ok().filter(|size| is_page_size(*size));
    size.ok_or_else(|| format!("expected a power of two from {MIN_PAGE_SIZE} to {MAX_PAGE_SIZE}"))
}

/// A file that is written besides the answer.
pub(crate) fn other_file() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| match path.as_os_str() == "-" {
        true => {
            Err("expected a file path, because standard output is used for the command's result")
        }
        false => Ok(path),
    })
}

/// The same for a verb that fails when it can't write the file: of a missing directory that is said before the work begins.
pub(crate) fn needed_file() -> impl TypedValueParser<Value = PathBuf> {
    other_file().try_map(|path| match parent(&path).is_dir() {
        true => Ok(path),
        false => Err("the parent directory of this file does not exist"),
    })
}

/// Such as `1s`, `500ms`, `1m 30s`.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let parsed = text
        .parse::<SignedDuration>()
        .ok()
        .and_then(|duration| Duration::try_from(duration).ok());
    // A deadline further away than a day is a typing error, and too far for the clock in the end.
    let parsed = parsed.filter(|duration| *duration <= Duration::from_hours(24));
    parsed.ok_or_else(|| {
        "expected a duration with a unit, such as 1s or 500ms, of at most 24h".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_is_two_numbers() {
        assert_eq!(
            owner("1000:2000"),
            Ok(Owner {
                uid: 1000,
                gid: 2000
            })
        );
        for bad in [
            "",
            "1000",
            "1000:",
            ":1",
            "root:root",
            "-1:0",
            "1:2:3",
            "4294967296:0",
        ] {
            assert!(owner(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_user_is_a_name_or_a_number() {
        assert_eq!(
            user("1234567:89"),
            Ok(User {
                uid: 1_234_567,
                gids: vec![89]
            })
        );
        assert_eq!(
            user("1234567"),
            Ok(User {
                uid: 1_234_567,
                gids: vec![0]
            })
        );
        let root = user("root").unwrap();
        assert_eq!((root.uid, root.gids.first()), (0, Some(&0)));
        assert_eq!(
            user("0:root"),
            Ok(User {
                uid: 0,
                gids: vec![0]
            })
        );
        for bad in ["", "nobody-like-this", "0:no-such-group", "1:2:3", "-1"] {
            assert!(user(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_page_size_is_one_of_seven() {
        assert_eq!(page_size("1024"), Ok(1024));
        assert_eq!(page_size("65536"), Ok(65536));
        for bad in ["", "0", "512", "4095", "131072", "4k"] {
            assert!(page_size(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_duration_has_a_unit() {
        assert_eq!(duration("1s"), Ok(Duration::from_secs(1)));
        assert_eq!(duration("0s"), Ok(Duration::ZERO));
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        for bad in ["", "1", "-1s", "25h", "s"] {
            assert!(duration(bad).is_err(), "{bad:?}");
        }
    }
}
