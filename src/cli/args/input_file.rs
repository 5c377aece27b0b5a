//! Reads the text files that flags name.
//!
//! A file may be compressed with gzip or encoded as UTF-16, and may be the unedited output of
//! `curl -i` or `kubectl`.

use std::path::Path;

use anyhow::Context;

use crate::cli::failure::Failure;
use crate::durable::read_input;
use crate::text::decode_text;

/// Reads and decodes a text file of at most `max_len` bytes. Errors start with the name of `flag`.
pub(super) fn read_text(flag: &str, path: &Path, max_len: u64) -> Result<String, Failure> {
    let bytes = read_input(path, max_len)
        .with_context(|| flag.to_owned())
        .map_err(Failure::new)?;
    let text = decode_text(&bytes)
        .with_context(|| error_context(flag, path))
        .map_err(Failure::new)?;
    Ok(text.into_owned())
}

/// Returns the prefix for errors about the content of a file, such as `--members: members.json`.
pub(super) fn error_context(flag: &str, path: &Path) -> String {
    format!("{flag}: {}", path.display())
}
