//! Reads flags from arguments as op-conductor does. (Go flag.go parseOne)
//!
//! The release is not known yet. A flag that upstream does not have is therefore taken for a switch
//! if another flag or nothing follows it, and otherwise the next argument is its value.

use super::error::FileError;
use super::{Omission, OmissionKind, Setting, Value, Word, placeholder};
use crate::gate::settings::names::{is_in_known_group, is_switch, takes_value};

/// Returns the flags in `arguments`. Each argument that the file does not contain is added to
/// `omissions`.
pub(super) fn read_flags(
    arguments: &[Word],
    omissions: &mut Vec<Omission>,
) -> Result<Vec<Setting>, FileError> {
    let mut flags = Vec::new();
    let mut rest = arguments.iter().peekable();
    while let Some(Word { text, line }) = rest.next() {
        let line = *line;
        let (flag, attached_value) = match text.split_once('=') {
            Some((flag, value)) => (flag, Some(value)),
            None => (text.as_str(), None),
        };
        if placeholder::is_in(flag) {
            let variable = placeholder::first_variable(flag).map(str::to_owned);
            let kind = OmissionKind::Arguments(variable);
            omissions.push(Omission { kind, line });
            continue;
        }
        let name = parse_flag(flag).ok_or(FileError::PositionalArgument { line })?;

        let value = if let Some(value) = attached_value {
            value
        } else if is_switch(&name) {
            // op-conductor stops at the word after a switch, which is harmless only in this case.
            if let Some(word) = rest.next_if(|next| ["true", "false"].contains(&next.text.as_str()))
                && (word.text == "false" || rest.peek().is_some())
            {
                return Err(FileError::SeparateSwitchValue { line, name });
            }
            "true"
        } else if let Some(next) = rest.next_if(|next| !starts_like_flag(&next.text)) {
            &next.text
        } else if takes_value(&name) {
            return Err(FileError::MissingValue { line, name });
        } else {
            "true"
        };
        let value = Value::from_text(value);
        flags.push(Setting { name, value, line });
    }
    Ok(flags)
}

/// Returns whether `argument` begins with one or two dashes and a letter.
pub(super) fn starts_like_flag(argument: &str) -> bool {
    strip_dashes(argument).is_some_and(|name| name.starts_with(|c: char| c.is_ascii_alphabetic()))
}

/// Returns whether `argument` begins like one of op-conductor's flags, which others may have too.
pub(super) fn starts_like_conductor_flag(argument: &str) -> bool {
    let flag = argument.split('=').next().unwrap_or(argument);
    starts_like_flag(flag) && is_in_known_group(flag)
}

/// Returns the name of a flag with two dashes, or `None` if `flag` is not just the name of one.
fn parse_flag(flag: &str) -> Option<String> {
    let name = strip_dashes(flag)?;
    let is_name = name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    (is_name && starts_like_flag(flag)).then(|| format!("--{name}"))
}

fn strip_dashes(argument: &str) -> Option<&str> {
    argument.strip_prefix("--").or(argument.strip_prefix('-'))
}
