//! Text utilities that all other modules share.
//!
//! They decode and clean up the text that users provide, and escape, quote and redact text before
//! it is printed.

mod command_output;
mod decoding;
mod escape;
mod format_version;
mod json_key_policy;
mod limits;
mod redact;
mod shell_quoting;
mod user_input;

pub use decoding::TextError;
pub(crate) use decoding::{decode_stream, decode_text};
pub(crate) use escape::{
    escape_except_newlines, indented_lines, is_invisible, one_line, truncate_with_ellipsis,
};
pub use format_version::UnsupportedVersion;
pub(crate) use format_version::check_version;
pub(crate) use json_key_policy::{KeyPolicy, ValueWithKeyPolicy};
pub(crate) use limits::{
    check_json_size, check_list_size, check_stored_json_size, check_toml_size, format_limit,
};
pub(crate) use redact::{REDACTED, describe_toml_error, redact_url, redact_urls};
pub(crate) use shell_quoting::{shell_quote, shell_quote_path};
pub(crate) use user_input::{
    ascii_look_alike, find_placeholder, flag_with_value, percent_decode, split_list, trim_pasted,
};
