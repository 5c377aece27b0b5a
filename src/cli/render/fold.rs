//! Folds long shell commands into continuation lines, without changing their meaning.

use crate::cli::render::text::MAX_COLUMNS;

/// A line is not broken at a space within this many bytes after its indentation, because that would
/// hardly shorten it.
const MIN_SEGMENT_LEN: usize = 6;

/// Indents a command, and folds each line that is longer than [`MAX_COLUMNS`]. A line is broken
/// before a flag if possible, or else between two other arguments. An argument is never broken,
/// so that the reader can recognize and copy a path or a host name.
pub(crate) fn fold_command(command: &str, indent: usize) -> String {
    let mut text = String::new();
    for line in command.lines() {
        // Such a line is JSON inside single quotes that an earlier line has opened.
        let is_quoted_json = line.trim_start().starts_with('"');
        let mut rest = format!("{:indent$}{line}", "");
        while !is_quoted_json && let Some(offset) = find_break_point(&rest, indent) {
            let (head, tail) = rest.split_at(offset);
            text += &format!("{head} \\\n");
            rest = format!("{:indent$} {tail}", "");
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

/// Returns the byte offset of the best space at which to break a line, or `None` if the line fits or
/// cannot be broken.
fn find_break_point(line: &str, indent: usize) -> Option<usize> {
    // The scan below does not understand the escapes inside `$'...'`.
    if line.chars().count() <= MAX_COLUMNS || line.contains("$'") {
        return None;
    }
    // A break before the line's own continuation mark would only add an empty line.
    let line = line.strip_suffix(" \\").unwrap_or(line);

    let mut before_flag = None;
    let mut at_space = None;
    let mut is_quoted = false;
    for (column, (offset, character)) in line.char_indices().enumerate() {
        // If the first argument is too long for a line, the break follows that argument.
        if column >= MAX_COLUMNS - 1 && at_space.is_some() {
            break;
        }
        let is_escaped = !is_quoted && line[..offset].ends_with('\\');
        if is_escaped {
            continue;
        }
        if character == '\'' {
            is_quoted = !is_quoted;
        } else if character == ' ' && !is_quoted && offset > indent + MIN_SEGMENT_LEN {
            at_space = Some(offset);
            if line[offset..].starts_with(" --") {
                before_flag = at_space;
            }
        }
    }
    before_flag.or(at_space)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn argument_that_is_too_long_for_a_line_stays_whole() {
        for argument in ["x".repeat(100), format!("'{}'", "x ".repeat(50))] {
            assert_eq!(
                fold_command(&format!("tool plan {argument} --flag x"), 0),
                format!("tool plan \\\n  {argument} \\\n  --flag x\n")
            );
        }
    }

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
