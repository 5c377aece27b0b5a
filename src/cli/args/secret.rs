//! Values that may be secret: given as they are, or as `@FILE`, so that they are in no list of processes and in no environment.

use std::any::TypeId;
use std::borrow::Cow;
use std::fmt;
use std::path::Path;

use anyhow::anyhow;

use crate::cli::args::members_file as members;
use crate::cli::failure::Failure;
use crate::report::plain;

/// Bytes of the longest file: of a few URLs or headers.
const MAX_LEN: u64 = 64 << 10;

/// The value of a flag that may contain a password or a key: a URL or a header. No message shows it.
#[derive(Clone)]
pub(crate) struct Secret(String);

impl Secret {
    /// Returns the value, which the caller must not print.
    pub(crate) fn expose(&self) -> &str {
        &self.0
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

/// Returns whether the values of a flag are of the type [`Secret`].
pub(crate) fn is_secret(arg: &clap::Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<Secret>()
}

/// The lines of `@FILE` that have something, without quotes around them; any other value is its own only line. `flag` is for messages.
pub(crate) fn lines<'a>(flag: &str, value: &'a str) -> Result<Vec<Cow<'a, str>>, Failure> {
    let Some(path) = value.trim().strip_prefix('@') else {
        return Ok(vec![Cow::Borrowed(value)]);
    };
    let text = members::read_text(flag, Path::new(path), MAX_LEN)?;
    let lines: Vec<_> = text
        .lines()
        .map(plain)
        .filter(|it| !it.is_empty())
        .map(|it| it.to_owned().into())
        .collect();
    if lines.is_empty() {
        Err(Failure::unable(anyhow!("{flag}: {path} is empty")))
    } else {
        Ok(lines)
    }
}

/// As [`lines`], of a value that has one.
pub(crate) fn line<'a>(flag: &str, value: &'a str) -> Result<Cow<'a, str>, Failure> {
    let mut lines = lines(flag, value)?;
    match lines.len() {
        1 => Ok(lines.remove(0)),
        count => Err(Failure::unable(anyhow!(
            "{flag}: {}: expected one line, found {count}",
            value.trim()
        ))),
    }
}
