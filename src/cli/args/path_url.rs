//! Handles URLs that are given where a path is expected.
//!
//! To the operating system, `s3://bucket` is the relative path `./s3:/bucket`. A command that wrote
//! there would report success, and the files would not be where the operator expects them.

use std::path::Path;

use crate::text::percent_decode;

/// Returns the local path that a `file:` URL names, or `None` if `text` is not a URL.
///
/// # Errors
/// Fails for every other URL. The message does not repeat it, because it may contain a password.
pub(super) fn url_to_local_path(text: &str) -> Result<Option<String>, String> {
    let Some((scheme, rest)) = text.split_once(':').filter(|(scheme, _)| is_scheme(scheme)) else {
        return Ok(None);
    };
    // An existing file may have a colon in its name.
    if !rest.starts_with("//") && Path::new(text).symlink_metadata().is_ok() {
        return Ok(None);
    }
    if scheme.eq_ignore_ascii_case("file") {
        return decode_file_url(rest).map(Some);
    }
    if rest.starts_with('/') {
        return Err(
            "expected a local path, found a URL. If you mean a local file with this name, prefix \
             it with ./"
                .to_owned(),
        );
    }
    Ok(None)
}

/// Returns whether `text` can be the scheme of a URL (RFC 3986, section 3.1). A single character is
/// a Windows drive.
fn is_scheme(text: &str) -> bool {
    let has_valid_characters = text
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
    text.len() > 1
        && text.starts_with(|first: char| first.is_ascii_alphabetic())
        && has_valid_characters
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
    if Path::new(path).symlink_metadata().is_ok() {
        return Ok(path.to_owned());
    }
    String::from_utf8(percent_decode(path))
        .map_err(|_| "the file: URL is not valid UTF-8".to_owned())
}
