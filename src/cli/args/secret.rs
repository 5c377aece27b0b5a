//! Flag values that may be secret.
//!
//! Such a value can be given as `@FILE`, which keeps it out of the process list and the
//! environment.

use std::any::TypeId;
use std::borrow::Cow;
use std::fmt;
use std::path::Path;

use anyhow::anyhow;

use super::input_file::read_text;
use crate::cli::failure::Failure;
use crate::text::trim_pasted;

/// The maximum size of an `@FILE`, which holds only a few URLs or headers.
const MAX_FILE_LEN: u64 = 64 << 10;

/// A URL or a header that may contain a password or a key. No message shows it.
#[derive(Clone)]
pub(crate) struct Secret(String);

impl Secret {
    /// Returns the value, which the caller must not print.
    pub(crate) fn expose(&self) -> &str {
        &self.0
    }

    /// Returns the path of a value that is given as `@FILE`.
    pub(crate) fn file(&self) -> Option<&Path> {
        self.0.trim().strip_prefix('@').map(Path::new)
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Secret {
        Secret(text)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("...")
    }
}

/// Returns whether clap parses the values of `arg` as a [`Secret`].
pub(super) fn takes_secret(arg: &clap::Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<Secret>()
}

/// Resolves `@FILE` to the non-empty lines of that file, without surrounding quotes. Any other
/// value is returned as the only element. Errors start with the name of `flag`.
pub(crate) fn resolve_all<'a>(flag: &str, value: &'a str) -> Result<Vec<Cow<'a, str>>, Failure> {
    let Some(path) = value.trim().strip_prefix('@') else {
        return Ok(vec![Cow::Borrowed(value)]);
    };
    let text = read_text(flag, Path::new(path), MAX_FILE_LEN)?;
    let lines: Vec<_> = text
        .lines()
        .map(trim_pasted)
        .filter(|line| !line.is_empty())
        .map(|line| Cow::Owned(line.to_owned()))
        .collect();
    if lines.is_empty() {
        return Err(Failure::new(anyhow!("{flag}: {path} is empty")));
    }
    Ok(lines)
}

/// Resolves a value like [`resolve_all`], but fails if the file has more than one line.
pub(super) fn resolve_one<'a>(flag: &str, value: &'a str) -> Result<Cow<'a, str>, Failure> {
    let mut lines = resolve_all(flag, value)?;
    if lines.len() != 1 {
        return Err(Failure::new(anyhow!(
            "{flag}: {}: expected one line, found {}",
            value.trim(),
            lines.len()
        )));
    }
    Ok(lines.remove(0))
}
