//! Escapes untrusted text, such as server ids, addresses and paths, for display.
//!
//! Such text must not start an output line of its own, move the cursor, or change the direction of
//! writing. Values are stored as they are, and escaped when they are rendered. Escaping is
//! idempotent, so text may pass through several renderers.

use std::fmt::Display;

/// Returns whether a character is invisible or changes the direction of writing. Such characters
/// are often pasted from web pages unnoticed.
pub(crate) fn is_invisible(character: char) -> bool {
    matches!(character,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{200b}'..='\u{200f}'
        | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}'
        | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// Escapes newlines, other control characters and invisible characters, so that `text` is displayed
/// as a single line.
pub(crate) fn one_line(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        push_escaped(&mut escaped, character);
    }
    escaped
}

/// Escapes the same characters as [`one_line`], except newlines.
///
/// This is for rendered text, whose untrusted parts have already passed through [`one_line`].
pub(crate) fn escape_except_newlines(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character == '\n' {
            escaped.push(character);
        } else {
            push_escaped(&mut escaped, character);
        }
    }
    escaped
}

/// Formats each item as an indented, escaped line, to be appended to an error message.
pub(crate) fn indented_lines(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut text = String::new();
    for item in items {
        text += "\n  ";
        text += &one_line(&item.to_string());
    }
    text
}

/// Appends a character, or its escape sequence if it is a control character, is invisible, or is
/// forbidden in XML.
fn push_escaped(text: &mut String, character: char) {
    let is_forbidden = matches!(character, '\u{fffe}' | '\u{ffff}');
    if character.is_control() || is_invisible(character) || is_forbidden {
        text.extend(character.escape_default());
    } else {
        text.push(character);
    }
}

/// Returns the first `max_chars` characters of `text`, followed by `...` if any were cut off.
pub(crate) fn truncate_with_ellipsis(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_and_invisible_characters_are_escaped() {
        assert_eq!(
            escape_except_newlines("a\x1b[2Jb\r\nc\u{9b}ü"),
            "a\\u{1b}[2Jb\\r\nc\\u{9b}ü"
        );
        assert_eq!(
            escape_except_newlines("n1\u{202e}2\u{200b}"),
            "n1\\u{202e}2\\u{200b}"
        );
    }

    #[test]
    fn one_line_escapes_newlines_once() {
        assert_eq!(one_line("a\nb"), "a\\nb");
        assert_eq!(one_line(&one_line("a\nb")), "a\\nb");
    }

    #[test]
    fn truncation_counts_characters() {
        assert_eq!(truncate_with_ellipsis("üüü", 3), "üüü");
        assert_eq!(truncate_with_ellipsis("üüü", 2), "üü...");
    }
}
