//! Handles URLs, and the remote paths of scp and rclone, that are given where a path is expected.
//!
//! To the operating system, `s3://bucket` and `host:/backups` are relative paths. A command that
//! wrote there would report success, and the files would not be where the operator expects them.

use std::net::Ipv4Addr;
use std::path::Path;

use crate::text::percent_decode;

/// Returns the local path that a `file:` URL names, or `None` if `text` is no such URL.
pub(super) fn file_url_to_path(text: &str) -> Result<Option<String>, String> {
    match text.split_once(':') {
        Some((scheme, rest)) if is_file_scheme(scheme) && !has_local_meaning(text) => {
            decode_file_url(rest).map(Some)
        }
        _ => Ok(None),
    }
}

/// Returns whether `text` [looks remote](looks_remote), and nothing on this host has that name.
pub(super) fn is_remote(text: &str) -> bool {
    looks_remote(text) && !has_local_meaning(text)
}

/// Returns whether `text` has a colon before its first slash, which is how scp and rclone recognize
/// a remote path. A `file:` URL and a name with a time of day do not count.
pub(crate) fn looks_remote(text: &str) -> bool {
    text.split_once(':').is_some_and(|(prefix, rest)| {
        !prefix.contains('/') && !is_file_scheme(prefix) && !is_time_of_day(prefix, rest)
    })
}

fn is_file_scheme(text: &str) -> bool {
    text.eq_ignore_ascii_case("file")
}

/// Returns whether the colon between `before` and `after` separates hours and minutes, as in the
/// output of `date`. A remote path such as `nas01:30/raft` cannot be told apart from such a name.
fn is_time_of_day(before: &str, after: &str) -> bool {
    let is_digit = char::is_ascii_digit;
    let ends_with_hour = before.chars().next_back().as_ref().is_some_and(is_digit);
    let minute_len = after.chars().take_while(is_digit).count();
    let host = before.rsplit('@').next().unwrap_or(before);
    ends_with_hour && minute_len == 2 && host.parse::<Ipv4Addr>().is_err()
}

/// Returns whether a file with a colon in its name explains `text`: `a:b` for `a:b/c`, or the whole
/// path for `a:/b`. No file explains `a://b`.
fn has_local_meaning(text: &str) -> bool {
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
