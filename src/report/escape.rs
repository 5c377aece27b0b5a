//! Names that come from elsewhere, as text: ids, addresses, paths. What they hold must not look
//! like lines of ours, move the cursor or turn the writing around.
//!
//! A text for people is made in a hundred places, and has line ends of its own. So a name with a
//! line end is remembered where it comes in, and escaped where text goes out.

use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer};

/// Names that are remembered; nobody reads more of them.
const MOST: usize = 1000;

static WITH_LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Whether a character can't be seen, though it isn't a blank: it is copied from pages without
/// anybody noticing. Among them are those that change the direction of what follows.
pub(crate) fn is_invisible(letter: char) -> bool {
    matches!(letter,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{200b}'..='\u{200f}'
        | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}'
        | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// Remembers a name that has a line end, so that [`printable`] knows it. One at its end leads to no
/// line of its own.
pub(crate) fn remember(name: &str) {
    let name = name.trim_matches('\n');
    if !name.contains('\n') {
        return;
    }
    // Of a path, the last name also stands alone.
    if let Some((_, last)) = name.rsplit_once('/') {
        remember(last);
    }
    let mut names = WITH_LINES.lock().unwrap_or_else(PoisonError::into_inner);
    if names.len() < MOST && !names.iter().any(|known| known == name) {
        names.push(name.to_owned());
        // One may be part of another.
        names.sort_by_key(|name| std::cmp::Reverse(name.len()));
    }
}

/// Deserializes a name, which is remembered.
pub(crate) fn name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    String::deserialize(deserializer).inspect(|name| remember(name))
}

/// A text of several lines, in which names are one line each and nothing is invisible.
pub(crate) fn printable(text: &str) -> String {
    let names = WITH_LINES.lock().unwrap_or_else(PoisonError::into_inner);
    let text = names.iter().fold(text.to_owned(), |text, name| {
        text.replace(name.as_str(), &one_line(name))
    });
    escaped(&text, |letter| letter != '\n')
}

/// A name as one line.
pub(crate) fn one_line(name: &str) -> String {
    escaped(name, |_| true)
}

fn escaped(text: &str, but: fn(char) -> bool) -> String {
    let mut shown = String::with_capacity(text.len());
    for letter in text.chars() {
        match (letter.is_control() || is_invisible(letter)) && but(letter) {
            true => shown.extend(letter.escape_default()),
            false => shown.push(letter),
        }
    }
    shown
}

/// At most so many letters of a text that can be as long as somebody liked.
pub(crate) fn shortened(text: &str, letters: usize) -> String {
    text.char_indices().nth(letters).map_or_else(
        || text.to_owned(),
        |(end, _)| format!("{}...", &text[..end]),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_move_the_cursor_or_turn_the_writing() {
        assert_eq!(
            printable("a\x1b[2Jb\r\nc\u{9b}ü"),
            "a\\u{1b}[2Jb\\r\nc\\u{9b}ü"
        );
        assert_eq!(printable("n1\u{202e}2\u{200b}"), "n1\\u{202e}2\\u{200b}");
        assert_eq!(one_line("a\nb"), "a\\nb");
    }

    #[test]
    fn a_name_that_is_remembered_is_one_line() {
        remember("\n");
        remember("shown\nVerdict: fine\n");
        remember("shown\nVerdict: fine\nreally");
        assert_eq!(
            printable("in shown\nVerdict: fine\nreally,\nand"),
            "in shown\\nVerdict: fine\\nreally,\nand"
        );
    }
}
