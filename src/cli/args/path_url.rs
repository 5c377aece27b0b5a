//! Handles URLs, and the remote paths of scp and rclone, that are given where a path is expected.
//!
//! To the operating system, `s3://bucket` and `host:/backups` are relative paths. A command that
//! wrote there would report success, and the files would not be where the operator expects them.
//!
//! A local `file:` URL is accepted as a path. Any other URL is refused, except for the URLs of
//! op-conductors, which `verify` takes instead of directories. A path with a colon before its first
//! slash is taken for a remote path.

use std::net::Ipv4Addr;
use std::path::Path;

use jiff::civil::Date;

use crate::text::percent_decode;

/// Returns the local path that a `file:` URL names, or `None` if `text` is no such URL.
pub(super) fn file_url_to_path(text: &str) -> Result<Option<String>, String> {
    match text.split_once(':') {
        Some((scheme, rest)) if is_file_scheme(scheme) && !matches_local_file(text) => {
            decode_file_url(rest).map(Some)
        }
        _ => Ok(None),
    }
}

/// Returns whether `text` [looks remote](looks_remote), and nothing on this host has that name.
pub(super) fn is_remote(text: &str) -> bool {
    looks_remote(text) && !matches_local_file(text)
}

/// Returns whether `text` has a colon before its first slash, which is how scp and rclone recognize
/// a remote path. A `file:` URL and a name with a time of day do not count.
pub(crate) fn looks_remote(text: &str) -> bool {
    text.split_once(':').is_some_and(|(prefix, rest)| {
        !prefix.contains('/') && !is_file_scheme(prefix) && !is_in_timestamp(prefix, rest)
    })
}

fn is_file_scheme(text: &str) -> bool {
    text.eq_ignore_ascii_case("file")
}

/// Returns whether the colon between `before` and `after` is part of a time, as in `03:00` or
/// `2026-12-29:0300`. A remote path such as `nas01:30/raft` cannot be told apart from such a name.
fn is_in_timestamp(before: &str, after: &str) -> bool {
    let host = before.rsplit('@').next().unwrap_or(before);
    if host.starts_with('[') || host.parse::<Ipv4Addr>().is_ok() {
        return false;
    }
    let digit_count = after.bytes().take_while(u8::is_ascii_digit).count();
    let starts_with_minute = digit_count == 2 && after < "60";
    (ends_with_hour(before) && starts_with_minute) || (ends_with_date(before) && digit_count > 0)
}

/// Returns whether `text` ends in an hour. A digit that follows a letter is none, as in `s3`.
fn ends_with_hour(text: &str) -> bool {
    match text.as_bytes() {
        [.., b'0' | b'1', b'0'..=b'9'] | [.., b'2', b'0'..=b'3'] | [b'0'..=b'9'] => true,
        [.., previous, b'0'..=b'9'] => !previous.is_ascii_alphanumeric(),
        _ => false,
    }
}

fn ends_with_date(text: &str) -> bool {
    ["YYYY-MM-DD", "YYYYMMDD"].iter().any(|form| {
        text.get(text.len().saturating_sub(form.len())..)
            .is_some_and(|end| end.parse::<Date>().is_ok())
    })
}

/// Returns whether a file with a colon in its name explains `text`: `a:b` for `a:b/c`, or the whole
/// path for `a:/b`. No file explains `a://b`.
fn matches_local_file(text: &str) -> bool {
    let Some((name, rest)) = text.split_once('/') else {
        return path_exists(text);
    };
    if name.ends_with(':') {
        !rest.starts_with('/') && path_exists(text)
    } else {
        path_exists(name)
    }
}

/// Returns whether anything exists at `path`, including a broken symbolic link.
pub(super) fn path_exists(path: &str) -> bool {
    Path::new(path).symlink_metadata().is_ok()
}

/// Decodes what follows `file:`, which is `/path`, `///path` or `//localhost/path` (RFC 8089).
fn decode_file_url(rest: &str) -> Result<String, String> {
    let path = rest
        .strip_prefix("//localhost")
        .or_else(|| rest.strip_prefix("//"))
        .unwrap_or(rest);
    if !path.starts_with('/') {
        return Err(
            "a file: URL must name an absolute path on this host, as in file:///data/raft"
                .to_owned(),
        );
    }
    if path_exists(path) {
        return Ok(path.to_owned());
    }
    String::from_utf8(percent_decode(path))
        .map_err(|_| "the file: URL is not valid UTF-8".to_owned())
}
