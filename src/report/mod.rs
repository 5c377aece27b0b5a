//! Findings and the error catalog, and the text utilities that all other modules share.
//!
//! A check reports each problem as a [`Finding`] with a stable id, and [`explain`] describes every
//! id. The utilities decode and clean up text that users provide, and escape and redact text before
//! it is printed.

mod collector;
mod compat;
mod encoding;
mod escape;
pub mod explain;
mod finding;
mod finding_id;
mod format_version;
mod json_keys;
pub(crate) mod junit;
#[doc(hidden)]
pub mod progress;
mod redact;
#[doc(hidden)]
pub mod symptoms;
mod user_input;
mod utf16_reader;

use std::error::Error;
use std::path::Path;

pub use collector::Findings;
#[allow(deprecated)]
pub use compat::{Newer, Place};
pub use encoding::TextError;
#[doc(hidden)]
pub use encoding::decode_text;
pub(crate) use escape::{
    escape_except_newlines, indented_lines, is_invisible, one_line, truncate_with_ellipsis,
};
pub use finding::{Finding, Location, Severity};
pub(crate) use finding::{apply_allow_list, sort_by_severity};
pub(crate) use finding_id::{Category, FindingId};
pub use format_version::UnsupportedVersion;
pub(crate) use format_version::check_version;
pub(crate) use json_keys::{KeyPolicy, ValueWithKeyPolicy};
pub use progress::Progress;
pub(crate) use redact::{REDACTED, describe_toml_error, redact_url, redact_urls};
pub(crate) use user_input::{
    ascii_look_alike, find_placeholder, flag_with_value, percent_decode, split_list, trim_pasted,
};
pub(crate) use utf16_reader::utf8_reader;

/// Serializes a path as a string, in which bytes that are not UTF-8 become U+FFFD.
pub(crate) fn lossy_path<S: serde::Serializer>(
    path: &Path,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&path.display())
}

/// Formats an error and its chain of sources on one line.
///
/// A source is skipped if an earlier message already includes its text.
#[doc(hidden)]
pub fn with_sources(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text += &format!(": {cause_text}");
        }
        source = cause.source();
    }
    text
}
