//! Findings, what they mean, and the progress of a long job.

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

pub use encoding::TextError;
#[doc(hidden)]
pub use encoding::decode_text;
pub(crate) use encoding::utf8_of;
pub(crate) use escape::{is_invisible, name, one_line, printable, remember, shortened};
pub use finding::{Finding, Findings, Place, Severity};
pub(crate) use finding::{judge, worst_first};
pub(crate) use finding_id::{Category, FindingId};
pub use format_version::Newer;
pub(crate) use format_version::check_version;
pub(crate) use json_keys::{Json, Keys};
pub use progress::Progress;
pub(crate) use redact::{REDACTED, describe_toml_error, redact_url, redact_urls};
pub(crate) use user_input::{flag_with_value, items, look_alike, percent_decode, plain, unfilled};

/// Serializes a path as people see it: what isn't UTF-8 is shown as U+FFFD, and is no error.
pub(crate) fn lossy_path<S: serde::Serializer>(
    path: &std::path::Path,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&path.display())
}

/// An error with all that led to it, in one line; what an error says of its cause itself is not
/// said again.
#[doc(hidden)]
pub fn with_sources(error: &dyn std::error::Error) -> String {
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
