//! The final check of a settings file, which knows nothing about its format. It finds the settings
//! that the text names, but that no reader has returned.

use std::collections::BTreeSet;

use super::words::{is_own_flag, is_variable};
use super::{ParsedFile, is_blank_or_comment};
use crate::gate::settings::canonical_name;

/// Returns the number of the first line that names an option which is certainly op-conductor's, and which
/// `file` sets neither for op-conductor nor for another program.
pub(super) fn find_unread_line(text: &str, file: &ParsedFile) -> Option<usize> {
    let read_names: BTreeSet<String> = file
        .settings
        .iter()
        .chain(&file.other_settings)
        .map(|setting| canonical_name(&setting.name))
        .collect();
    for (number, line) in (1..).zip(text.lines()) {
        let skipped = file.skipped_lines.range(..=number).next_back();
        if is_blank_or_comment(line) || skipped.is_some_and(|(_, &last)| number <= last) {
            continue;
        }
        // A reference such as `${NAME}` sets nothing, so its dollar sign stays attached to the name.
        let content = line.split_once(" #").map_or(line, |(content, _)| content);
        let content = content.replace("${", "$").replace("$(", "$");
        let has_unread_name = content
            .split(|c: char| !c.is_ascii_alphanumeric() && !"-_.$".contains(c))
            .map(|word| word.trim_end_matches('.'))
            .filter(|word| is_variable(word) || is_own_flag(word))
            .any(|name| !read_names.contains(&canonical_name(name)));
        if has_unread_name {
            return Some(number);
        }
    }
    None
}
