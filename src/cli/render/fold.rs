//! Folds long shell commands into continuation lines, without changing their meaning.

use crate::cli::render::text::MAX_COLUMNS;

/// A line is not broken at a space within this many bytes after its indentation, because that would
/// hardly shorten it.
const MIN_SEGMENT_LEN: usize = 6;

/// Indents a command, and folds each line that is longer than [`MAX_COLUMNS`]. A line is broken
/// before a flag if possible, or else at a space, or else within an argument.
pub(crate) fn fold_command(command: &str, indent: usize) -> String {
    let mut text = String::new();
    for line in command.lines() {
        // Such a line is JSON inside single quotes that an earlier line has opened.
        let is_quoted_json = line.trim_start().starts_with('"');
        let mut rest = format!("{:indent$}{line}", "");
        while !is_quoted_json && let Some(break_point) = find_break_point(&rest, indent) {
            let (head, tail) = break_point.split(&rest, indent);
            text += &format!("{head}\\\n");
            rest = tail;
        }
        text += &format!("{rest}\n");
    }
    text
}

/// Folds each indented line of `text` that is a command of this program, because a terminal would
/// break it within a word. A line with a comment or a continuation is left as it was written.
pub(crate) fn fold_own_commands(text: &str) -> String {
    let mut lines = Vec::new();
    for line in text.split('\n') {
        let command = line.trim_start_matches(' ');
        let indent = line.len() - command.len();
        let is_command = indent > 0 && command.starts_with("op-conductor-init ");
        if is_command && !command.contains(" #") && !command.ends_with('\\') {
            lines.push(fold_command(command, indent).trim_end().to_owned());
        } else {
            lines.push(line.to_owned());
        }
    }
    lines.join("\n")
}

/// A byte offset at which a line can be broken.
#[derive(Clone, Copy)]
enum BreakPoint {
    /// At a space between two arguments.
    Space(usize),
    /// Within an argument, outside quotes.
    Unquoted(usize),
    /// Within single quotes, which must be closed before the break and reopened after it.
    Quoted(usize),
}

impl BreakPoint {
    /// Returns the text before the backslash, and the continuation line. The continuation of an
    /// argument is not indented, because the spaces would split the argument.
    fn split(self, line: &str, indent: usize) -> (String, String) {
        match self {
            BreakPoint::Space(offset) => (
                format!("{} ", &line[..offset]),
                format!("{:indent$} {}", "", &line[offset..]),
            ),
            BreakPoint::Unquoted(offset) => (line[..offset].to_owned(), line[offset..].to_owned()),
            BreakPoint::Quoted(offset) => (
                format!("{}'", &line[..offset]),
                format!("'{}", &line[offset..]),
            ),
        }
    }
}

/// Returns the best place to break a line, or `None` if the line fits or cannot be broken.
fn find_break_point(line: &str, indent: usize) -> Option<BreakPoint> {
    // The scan below does not understand the escapes inside `$'...'`.
    if line.chars().count() <= MAX_COLUMNS || line.contains("$'") {
        return None;
    }

    let mut before_flag = None;
    let mut at_space = None;
    let mut within_argument = None;
    let mut is_quoted = false;
    for (offset, character) in line.char_indices().take(MAX_COLUMNS - 1) {
        let is_escaped = !is_quoted && line[..offset].ends_with('\\');
        if is_escaped {
            continue;
        }
        // A break any earlier would not shorten the line.
        if offset > 1 {
            within_argument = Some(if is_quoted {
                BreakPoint::Quoted(offset)
            } else {
                BreakPoint::Unquoted(offset)
            });
        }
        if character == '\'' {
            is_quoted = !is_quoted;
        } else if character == ' ' && !is_quoted && offset > indent + MIN_SEGMENT_LEN {
            at_space = Some(BreakPoint::Space(offset));
            if line[offset..].starts_with(" --") {
                before_flag = at_space;
            }
        }
    }
    before_flag.or(at_space).or(within_argument)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_command_is_broken_before_a_flag() {
        assert_eq!(
            fold_command("tool plan --flag x", 5),
            "     tool plan --flag x\n"
        );

        let first = "x".repeat(40);
        let second = "y".repeat(40);
        assert_eq!(
            fold_command(&format!("tool plan --a {first} --b {second}"), 5),
            format!("     tool plan --a {first} \\\n       --b {second}\n")
        );
    }
}
