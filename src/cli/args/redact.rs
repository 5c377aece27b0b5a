//! Keeps secrets and line breaks in arguments out of the error messages that quote them.
//!
//! The value of a flag that takes a secret is never repeated. But a URL or a header that is given
//! in the wrong place is an ordinary argument, and errors about ordinary arguments quote them.

use std::cmp::Reverse;

use anyhow::anyhow;
use clap::builder::StyledStr;

use super::argv::Argv;
use crate::cli::failure::Failure;
use crate::text::{REDACTED, one_line, redact_url, redact_urls};

const HEADER_FLAG: &str = "--rpc-header";

/// Returns an error message without the secrets that the arguments may contain.
pub(crate) fn redact_arguments(message: &str, argv: &Argv<'_>) -> String {
    let takes_headers = argv.flag(HEADER_FLAG).is_some();
    let mut message = message.to_owned();
    let mut follows_header = false;
    for token in &argv.tokens {
        let value = token.text.as_deref().unwrap_or_default().to_string_lossy();
        if follows_header && token.is_positional && token.arg.is_none() {
            // This is probably the rest of an unquoted header. clap puts it in single quotes.
            message = message.replace(&format!("'{value}'"), &format!("'{REDACTED}'"));
        }
        if takes_headers && let Some(name) = header_name(&value) {
            message = message.replace(&*value, &format!("{name}: {REDACTED}"));
        } else if value.contains('@') {
            // A password may contain white space, at which a search in the message would stop.
            message = message.replace(&*value, &redact_url(&value));
        }
        follows_header = token.is_flag(HEADER_FLAG) || (follows_header && token.is_positional);
    }
    redact_urls(&message)
}

/// Escapes the line breaks of the arguments that a clap error quotes, so that an argument cannot
/// start a line of its own. clap lays out its errors itself, so they cannot be escaped as a whole.
pub(crate) fn escape_arguments(message: &str, argv: &Argv<'_>) -> String {
    let mut multiline_values: Vec<String> = argv
        .tokens
        .iter()
        .filter_map(|token| token.text.as_ref()?.to_str())
        // A message may also quote a single component of a path, or a single item of a list.
        .flat_map(|value| value.split(['/', ',']).chain([value]))
        // clap removes terminal escape sequences from the text.
        .map(|value| StyledStr::from(value.to_owned()).to_string())
        .filter(|value| value.contains('\n'))
        .collect();
    // One value may contain another, so the longest is replaced first.
    multiline_values.sort_by_key(|value| Reverse(value.len()));

    let mut message = message.to_owned();
    for value in multiline_values {
        message = message.replace(&value, &one_line(&value));
    }
    message
}

/// Refuses a header that was split into several arguments, as in `--rpc-header X-Key: SECRET`.
/// Otherwise the secret could be taken for a directory, and appear in the error about it.
pub(crate) fn refuse_unquoted_header(argv: &Argv<'_>) -> Result<(), Failure> {
    for (token, next) in argv.tokens.iter().zip(argv.tokens.iter().skip(1)) {
        let ends_after_name = token
            .text
            .as_ref()
            .is_some_and(|text| text.as_encoded_bytes().ends_with(b":"));
        if token.is_flag(HEADER_FLAG) && ends_after_name && next.is_positional {
            let error =
                anyhow!("--rpc-header: the name and the value of a header must be one argument");
            return Err(Failure::new(error).hint("quote the header: --rpc-header 'Name: value'"));
        }
    }
    Ok(())
}

/// Returns the name of the header if `text` has the form `Name: value`.
fn header_name(text: &str) -> Option<&str> {
    let (name, value) = text.split_once(':')?;
    let is_valid_name = !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    let is_url = value.starts_with("//");
    (is_valid_name && value.contains(' ') && !is_url).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_breaks_are_escaped_only_inside_arguments() {
        let command = crate::cli::command();
        let argv = Argv::from_strs(&command, ["info", "data/a\nOK: b"]);
        assert_eq!(
            escape_arguments("error: a\nOK: b is empty\nhint: check data/a\nOK: b", &argv),
            "error: a\\nOK: b is empty\nhint: check data/a\\nOK: b"
        );
    }
}
