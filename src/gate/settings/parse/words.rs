//! Splits text into words as a shell does, and recognizes the words that are settings.
//!
//! Here-documents and `$(...)` are not understood, so the quotes in them must be balanced.

use shlex::Shlex;

use super::program::{CONDUCTOR, RELATED_PROGRAMS};
use super::{SettingsError, is_blank_or_comment};
use crate::gate::settings::{OWN_FLAG_PREFIXES, VARIABLE_PREFIX};

/// The maximum number of words in a script or a command. The end of a line counts as a word.
pub(super) const MAX_WORD_COUNT: usize = 20_000;
/// The flags of op-conductor whose names contain no dot. (op-conductor/flags/flags.go)
const UNDOTTED_FLAGS: [&str; 2] = ["paused", "network"];
/// The replacement for a line break that ends a command. `shlex` treats a line break as a space,
/// so the word `;` marks it. That word follows the break, because a comment would hide it.
const COMMAND_END: &str = " \n; ";

/// A word without its quotes.
#[derive(Debug)]
pub(super) struct Word {
    pub text: String,
    pub line: usize,
}

/// Splits `text`, which starts in line `first_line`, into words. The word `;` ends each line that
/// a backslash does not continue.
pub(super) fn split_words(text: &str, first_line: usize) -> Result<Vec<Word>, SettingsError> {
    let mut marked = String::new();
    for line in text.lines() {
        if line.starts_with(';') || is_unrelated_assignment(line) {
            marked.push_str(COMMAND_END);
        } else if let Some(start) = line.strip_suffix(" \\") {
            marked.extend([start, " \n"]);
        } else if line.ends_with('\\') {
            marked.extend([line, "\n"]);
        } else {
            marked.extend([line, COMMAND_END]);
        }
    }

    let mut lexer = Shlex::new(&marked);
    let mut words: Vec<Word> = Vec::new();
    while let Some(text) = lexer.next() {
        let line = first_line + lexer.line_no - 1 - text.matches('\n').count();
        if words.len() == MAX_WORD_COUNT {
            return Err(SettingsError::TooLong { line });
        }
        if !text.is_empty() {
            let text = text.replace(COMMAND_END, "\n");
            words.push(Word { text, line });
        }
    }
    if lexer.had_error {
        return Err(locate_unclosed_quote(text, first_line));
    }
    words.pop_if(|word| word.text == ";");
    Ok(words)
}

/// Splits a value that is itself a command. All words get the value's `line`, because quoting and
/// folding have changed its line breaks.
pub(super) fn split_value(text: &str, line: usize) -> Result<Vec<Word>, SettingsError> {
    let mut words = split_words(text, line).map_err(|error| match error {
        SettingsError::UnclosedQuote { .. } => SettingsError::UnclosedInnerQuote { line },
        other => other,
    })?;
    for word in &mut words {
        word.line = line;
    }
    Ok(words)
}

/// Returns an error with the position of the last quote in the first line that leaves one open.
fn locate_unclosed_quote(text: &str, first_line: usize) -> SettingsError {
    let (line, content) = (first_line..)
        .zip(text.lines())
        .filter(|(_, line)| !is_blank_or_comment(line) && !is_unrelated_assignment(line))
        .find(|(_, line)| has_open_quote(line))
        .unwrap_or((first_line, ""));
    let before_quote = ['"', '\'']
        .into_iter()
        .filter_map(|quote| Some(content.rsplit_once(quote)?.0))
        .find(|before| !has_open_quote(before));
    let column = before_quote.unwrap_or_default().chars().count() + 1;
    SettingsError::UnclosedQuote { line, column }
}

fn has_open_quote(line: &str) -> bool {
    let mut lexer = Shlex::new(line.trim_end_matches('\\'));
    lexer.by_ref().count();
    lexer.had_error
}

/// Returns whether `line` gives an unquoted value to a variable of another program. In an
/// environment file, such a value may contain any character, as in `PASSWORD=it's`.
fn is_unrelated_assignment(line: &str) -> bool {
    split_assignment(line).is_some_and(|(_, value)| {
        !value.starts_with(['"', '\'', '$', '(', '=', '-'])
            && !value.ends_with('\\')
            && !line.split_whitespace().any(is_setting)
    })
}

/// Returns the name and the value of `NAME=value`.
pub(super) fn split_assignment(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| is_identifier(name))
}

pub(super) fn is_identifier(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Returns whether a line of `text` begins with a setting, or with op-conductor and a flag.
pub(super) fn has_setting_line(text: &str) -> bool {
    text.lines().any(|line| {
        let mut words = line
            .split_whitespace()
            .skip_while(|word| ["export", "exec", "-", "name:"].contains(word));
        let first = words.next().unwrap_or_default();
        let value = split_assignment(first).map_or("", |(_, value)| value);
        is_setting(first)
            || is_flag(value.trim_start_matches(['"', '\'']))
            || (first.ends_with(CONDUCTOR) && words.next().is_some_and(is_flag))
    })
}

pub(super) fn is_setting(word: &str) -> bool {
    is_variable(word) || is_flag(word)
}

/// Returns whether `word` starts with the name of an environment variable of op-conductor.
pub(super) fn is_variable(word: &str) -> bool {
    word.strip_prefix(VARIABLE_PREFIX).is_some_and(|rest| {
        let first_part = rest.split('_').next().unwrap_or(rest);
        !RELATED_PROGRAMS.contains(&first_part.to_lowercase().as_str())
    })
}

/// Returns whether `word` can be a flag of op-conductor. The options of programs such as `docker`,
/// `curl` and `test` have no dot in their names.
pub(super) fn is_flag(word: &str) -> bool {
    let flag = word.trim_start_matches('-');
    let name = flag.split('=').next().unwrap_or(flag);
    flag != word
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && !name.contains(|c: char| c.is_whitespace() || c == '/')
        && (name.trim_end_matches('.').contains('.') || UNDOTTED_FLAGS.contains(&name))
}

/// Returns whether `word` is a flag that no other program of a sequencer has.
pub(super) fn is_own_flag(word: &str) -> bool {
    // Go accepts a flag with one dash too.
    let flag = format!("--{}", word.trim_start_matches('-'));
    is_flag(word) && OWN_FLAG_PREFIXES.iter().any(|own| flag.starts_with(own))
}

/// Returns whether `word`, which has not been read as a setting, contains the name of one. A
/// sentence and a reference such as `$NAME` may do so.
pub(super) fn is_malformed_setting(word: &str) -> bool {
    let contains_variable = word
        .find(VARIABLE_PREFIX)
        .is_some_and(|start| is_variable(&word[start..]));
    let contains_flag = OWN_FLAG_PREFIXES.iter().any(|own| word.contains(own));
    let lacks_dashes = word.starts_with("raft.") && word.contains('=');
    (contains_variable || contains_flag || lacks_dashes) && !word.contains([' ', '$'])
}
