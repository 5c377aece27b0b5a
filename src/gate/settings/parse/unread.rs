//! The final check of a settings file, which knows nothing about its format. It finds the settings
//! that the text names, but that no reader has returned.

use std::collections::BTreeSet;

use super::words::{is_own_flag, is_variable};
use super::{ParsedFile, is_blank_or_comment};
use crate::gate::settings::{RESERVED_FLAGS, canonical_name};

/// Returns the number of the first line that sets an option which is certainly op-conductor's, and which
/// `file` has neither for op-conductor nor for another program. The options that `gate` sets itself do
/// not count, because their values are never tested.
pub(super) fn find_unread_line(text: &str, file: &ParsedFile) -> Option<usize> {
    let known_names: BTreeSet<String> = file
        .settings
        .iter()
        .chain(&file.other_settings)
        .map(|setting| setting.name.as_str())
        .chain(RESERVED_FLAGS)
        .map(canonical_name)
        .collect();
    for (number, line) in (1..).zip(text.lines()) {
        let skipped = file.skipped_lines.range(..=number).next_back();
        if is_blank_or_comment(line) || skipped.is_some_and(|(_, &last)| number <= last) {
            continue;
        }
        let content = normalize(line);
        if assigned_names(&content).any(|name| !known_names.contains(&canonical_name(name))) {
            return Some(number);
        }
    }
    None
}

/// Returns `line` without its comment and its quotes, and without spaces before an equals sign.
fn normalize(line: &str) -> String {
    let words = line.split_whitespace();
    let words: Vec<&str> = words.take_while(|word| !word.starts_with('#')).collect();
    words
        .join(" ")
        .replace(['"', '\'', '\\'], "")
        .replace(" =", "=")
        // A reference such as `${NAME:-1}` sets nothing, so its dollar sign stays attached to the name.
        .replace("${", "$")
}

/// Returns op-conductor's flags in `content`, and its variables in the forms `NAME=`, `NAME:` and
/// `name: NAME`. Any other mention of a variable, as in a message or the key of a secret, sets nothing.
fn assigned_names(content: &str) -> impl Iterator<Item = &str> {
    let mut previous = "";
    content
        .split_inclusive(is_delimiter)
        .filter(|piece| *piece != " ")
        .filter_map(move |piece| {
            let is_assigned = piece.ends_with(['=', ':']) || previous == "name:";
            previous = piece;
            let word = piece.trim_end_matches(is_delimiter).trim_end_matches('.');
            (is_own_flag(word) || (is_variable(word) && is_assigned)).then_some(word)
        })
}

fn is_delimiter(c: char) -> bool {
    !c.is_ascii_alphanumeric() && !"-_.$".contains(c)
}
