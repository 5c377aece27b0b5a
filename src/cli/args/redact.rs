//! Keeps secrets on the command line out of error messages.
//!
//! The value of a flag that takes a secret is never repeated. But a URL or a header that is given in the wrong place is an
//! ordinary argument, and errors about ordinary arguments quote them.

use anyhow::anyhow;

use crate::cli::args::argv::{Line, Part};
use crate::cli::failure::Failure;
use crate::report::{REDACTED, redact_url, redact_urls};

/// Returns an error message without the secrets that the arguments of `line` may contain.
pub(crate) fn redact_arguments(message: &str, line: &Line<'_>) -> String {
    let takes_headers = line.flag("--rpc-header").is_some();
    let mut message = message.to_owned();
    let mut follows_header = false;
    for part in &line.parts {
        let value = part.text.as_deref().unwrap_or_default().to_string_lossy();
        if follows_header && part.is_argument && part.arg.is_none() {
            // This is probably the rest of a header that was not quoted. clap puts it in single quotes.
            message = message.replace(&format!("'{value}'"), &format!("'{REDACTED}'"));
        }
        if takes_headers && let Some(name) = header_name(&value) {
            message = message.replace(&*value, &format!("{name}: {REDACTED}"));
        } else if value.contains('@') {
            // A password may contain white space, at which a search in the message would stop.
            message = message.replace(&*value, &redact_url(&value));
        }
        follows_header = is_header_flag(part) || (follows_header && part.is_argument);
    }
    redact_urls(&message)
}

/// Refuses a header that was split into several arguments, as in `--rpc-header X-Key: SECRET`. Otherwise the secret could be
/// taken for a directory, and appear in the error about that directory.
pub(crate) fn refuse_unquoted_header(line: &Line<'_>) -> Result<(), Failure> {
    for pair in line.parts.windows(2) {
        let lacks_value = pair[0]
            .text
            .as_ref()
            .is_some_and(|text| text.as_encoded_bytes().ends_with(b":"));
        if is_header_flag(&pair[0]) && lacks_value && pair[1].is_argument {
            let error =
                anyhow!("--rpc-header: the name and the value of a header must be one argument");
            return Err(Failure::unable(error).hint("quote the header: --rpc-header 'Name: value'"));
        }
    }
    Ok(())
}

fn is_header_flag(part: &Part<'_>) -> bool {
    part.arg
        .is_some_and(|arg| arg.get_long() == Some("rpc-header"))
}

/// Returns the name of the header if `text` has the form `Name: value`.
fn header_name(text: &str) -> Option<&str> {
    let (name, value) = text.split_once(':')?;
    let is_name = !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    (is_name && value.contains(' ') && !value.starts_with("//")).then_some(name)
}
