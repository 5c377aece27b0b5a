//! clap value parsers for owners, users, page sizes, durations and report paths.

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use clap::builder::{PathBufValueParser, TypedValueParser};
use jiff::SignedDuration;

use crate::bolt::{MAX_PAGE_SIZE, MIN_PAGE_SIZE, is_page_size};
use crate::durable::{Owner, parent};
use crate::host::{UserAccount, find_group_id};
use crate::text::trim_pasted;
use crate::verify::User;

/// The value of `--fail-on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum FailOn {
    /// Fail only on errors
    Error,
    /// Fail on errors and warnings
    Warning,
}

/// A longer duration is a typing error, and could overflow the clock when a deadline is computed.
const MAX_DURATION: Duration = Duration::from_hours(24);

/// The output format of a subcommand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text
    Text,
    /// JSON, for scripts
    Json,
}

/// Parses `left=right` into two trimmed, non-empty strings. `syntax` describes the expected form in
/// the error message.
pub(crate) fn parse_pair(text: &str, syntax: &str) -> Result<(String, String), String> {
    if let Some((left, right)) = text.split_once('=') {
        let left = trim_pasted(left);
        let right = trim_pasted(right);
        if !left.is_empty() && !right.is_empty() {
            return Ok((left.to_owned(), right.to_owned()));
        }
    }
    Err(format!("expected {syntax}"))
}

/// Parses `UID:GID`. Names are not accepted, because those of this host have no meaning inside a
/// container.
pub(crate) fn parse_owner(text: &str) -> Result<Owner, String> {
    let ids = text
        .split_once(':')
        .and_then(|(uid, gid)| Some((uid.parse().ok()?, gid.parse().ok()?)));
    let (uid, gid) = ids.ok_or("expected a numeric UID:GID, such as 1000:1000")?;
    // For chown(2), this value means that the id is left unchanged.
    if uid == u32::MAX || gid == u32::MAX {
        return Err(format!(
            "the UID and the GID must be less than {}",
            u32::MAX
        ));
    }
    Ok(Owner { uid, gid })
}

/// Parses `USER[:GROUP]`, the user that op-conductor runs as. Each part is a name or a number. As
/// in a container, a numeric user that the host does not know belongs to group 0.
pub(crate) fn parse_user(text: &str) -> Result<User, String> {
    let (user, group) = match text.split_once(':') {
        Some((user, group)) => (user, Some(group)),
        None => (text, None),
    };

    let numeric_uid = user.parse().ok();
    if let (Some(uid), Some(group)) = (numeric_uid, group) {
        return Ok(User {
            uid,
            gids: vec![parse_group(group)?],
        });
    }
    let account = UserAccount::find(user).map_err(|error| error.to_string())?;
    let Some(uid) = numeric_uid.or(account.as_ref().map(|account| account.uid)) else {
        return Err(format!(
            "the user {user:?} does not exist on this host. Pass the numeric user id instead"
        ));
    };

    let gids = match (group, account) {
        (Some(group), _) => vec![parse_group(group)?],
        (None, Some(account)) => account.group_ids().map_err(|error| error.to_string())?,
        (None, None) => vec![0],
    };
    Ok(User { uid, gids })
}

/// Parses a numeric group id, or looks up the id of a group name.
fn parse_group(text: &str) -> Result<u32, String> {
    if let Ok(gid) = text.parse() {
        return Ok(gid);
    }
    match find_group_id(text).map_err(|error| error.to_string())? {
        Some(gid) => Ok(gid),
        None => Err(format!(
            "the group {text:?} does not exist on this host. Pass the numeric group id instead"
        )),
    }
}

/// Parses a bolt page size in bytes.
pub(crate) fn parse_page_size(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(size) if is_page_size(size) => Ok(size),
        _ => Err(format!(
            "expected a power of two from {MIN_PAGE_SIZE} to {MAX_PAGE_SIZE}"
        )),
    }
}

/// Parses a duration such as `1s`, `500ms` or `1m 30s`.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    if let Ok(signed) = text.parse::<SignedDuration>()
        && let Ok(duration) = Duration::try_from(signed)
        && duration <= MAX_DURATION
    {
        return Ok(duration);
    }
    Err("expected a duration with a unit, such as 1s or 500ms, of at most 24h".to_owned())
}

/// Parses a duration that must not be zero.
pub(crate) fn parse_timeout(text: &str) -> Result<Duration, String> {
    let timeout = parse_duration(text)?;
    if timeout.is_zero() {
        return Err("expected a duration of more than zero".to_owned());
    }
    Ok(timeout)
}

/// Returns a parser for the path of a report. It requires the parent directory to exist, so that
/// the subcommand fails before its work and not after it.
pub(crate) fn report_path_in_existing_dir() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| {
        if !parent(&path).is_dir() {
            return Err("the parent directory of this file does not exist");
        }
        Ok(path)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_is_two_numbers() {
        assert_eq!(
            parse_owner("1000:2000"),
            Ok(Owner {
                uid: 1000,
                gid: 2000
            })
        );
        for invalid in [
            "",
            "1000",
            "1000:",
            ":1",
            "root:root",
            "-1:0",
            "1:2:3",
            "4294967296:0",
        ] {
            assert!(parse_owner(invalid).is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn user_is_a_name_or_a_number() {
        for (text, uid, gid) in [
            ("1234567:89", 1_234_567, 89),
            ("1234567", 1_234_567, 0),
            ("0:root", 0, 0),
        ] {
            assert_eq!(
                parse_user(text),
                Ok(User {
                    uid,
                    gids: vec![gid]
                })
            );
        }
        let root = parse_user("root").unwrap();
        assert_eq!(root.uid, 0);
        assert_eq!(root.gids.first(), Some(&0));

        for invalid in ["", "no-such-user", "0:no-such-group", "1:2:3", "-1"] {
            assert!(parse_user(invalid).is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn page_size_is_a_power_of_two_within_limits() {
        assert_eq!(parse_page_size("1024"), Ok(1024));
        assert_eq!(parse_page_size("65536"), Ok(65536));
        for invalid in ["", "0", "512", "4095", "131072", "4k"] {
            assert!(parse_page_size(invalid).is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn duration_requires_a_unit() {
        assert_eq!(parse_duration("1s"), Ok(Duration::from_secs(1)));
        assert_eq!(parse_duration("0s"), Ok(Duration::ZERO));
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        for invalid in ["", "1", "-1s", "25h", "s"] {
            assert!(parse_duration(invalid).is_err(), "{invalid:?}");
        }
    }
}
