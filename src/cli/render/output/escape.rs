//! Escapes text that a terminal or GitHub Actions would interpret as a command.
//!
//! The GitHub runner scans every line that a job prints. It accepts `::command` after leading white
//! space, and the legacy form `##[command]` anywhere (actions/runner, ActionCommand.cs).

use crate::text::escape_except_newlines;

/// Escapes control characters except newlines, and both forms of workflow commands.
pub(super) fn escape_text(text: &str) -> String {
    let text = escape_legacy_commands(text);
    if !text.contains("::") {
        return text;
    }
    text.split_inclusive('\n')
        .map(escape_command_line)
        .collect()
}

/// Escapes control characters except newlines, and only the legacy form of workflow commands.
pub(crate) fn escape_legacy_commands(text: &str) -> String {
    escape_except_newlines(text).replace("##[", "#\\u{23}[")
}

/// Escapes the first colon of a line that starts with `::`.
fn escape_command_line(line: &str) -> String {
    if line.trim_start().starts_with("::") {
        line.replacen("::", "\\u{3a}:", 1)
    } else {
        line.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workflow_commands_are_escaped() {
        assert_eq!(
            escape_text("  ::error::x  1\na::b"),
            "  \\u{3a}:error::x  1\na::b"
        );
        assert_eq!(escape_text("of ##[error]x"), "of #\\u{23}[error]x");
    }
}
