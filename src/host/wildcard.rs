//! Expands the wildcards in a path, as systemd does with glob(3).

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::Chars;
use std::time::Duration;

use super::file_probe::{FileError, list_directory_with_timeout};

/// Returns the paths that match the absolute path `pattern`, in the order of their bytes. A path
/// without wildcards is returned whether or not it exists. `timeout` applies to each directory.
///
/// Unlike glob(3), this function fails on a directory that it may not list, because systemd runs as
/// root and may find files there.
pub(super) fn expand_wildcards(
    pattern: &str,
    timeout: Duration,
) -> Result<Vec<PathBuf>, FileError> {
    if !has_wildcard(pattern) {
        return Ok(vec![PathBuf::from(pattern)]);
    }
    let mut paths = vec![PathBuf::from("/")];
    // Everything up to the first wildcard need not be listed, and may not be listable.
    let mut is_literal_prefix = true;
    for component in pattern.split('/').filter(|component| !component.is_empty()) {
        is_literal_prefix &= !has_wildcard(component);
        if is_literal_prefix {
            paths[0].push(component);
            continue;
        }
        let name_pattern = NamePattern::parse(component).ok_or(FileError::Other)?;
        let mut matches = Vec::new();
        for directory in paths {
            let names = match list_directory_with_timeout(&directory, timeout) {
                Err(FileError::NotFound) => continue,
                result => result?,
            };
            for name in names {
                if name_pattern.matches(&name) {
                    matches.push(directory.join(name));
                }
            }
        }
        paths = matches;
    }
    paths.sort_by(|left, right| left.as_os_str().cmp(right.as_os_str()));
    Ok(paths)
}

fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?', '[', '\\'])
}

/// One component of a path, in the syntax of glob(7).
struct NamePattern(Vec<Token>);

#[derive(PartialEq)]
enum Token {
    Literal(char),
    /// `?`
    AnyCharacter,
    /// `*`
    AnyText,
    /// A bracket expression, such as `[!a-z]`.
    Class {
        is_negated: bool,
        ranges: Vec<RangeInclusive<char>>,
    },
}

impl NamePattern {
    /// Returns `None` if `component` is incomplete, or has a backslash or a named class such as
    /// `[:digit:]` within brackets.
    fn parse(component: &str) -> Option<Self> {
        let mut tokens = Vec::new();
        let mut characters = component.chars();
        while let Some(character) = characters.next() {
            tokens.push(match character {
                '?' => Token::AnyCharacter,
                '*' => Token::AnyText,
                '[' => parse_class(&mut characters)?,
                '\\' => Token::Literal(characters.next()?),
                _ => Token::Literal(character),
            });
        }
        Some(Self(tokens))
    }

    fn matches(&self, name: &str) -> bool {
        // No wildcard matches the dot of a hidden file.
        if name.starts_with('.') && self.0.first() != Some(&Token::Literal('.')) {
            return false;
        }
        let name: Vec<char> = name.chars().collect();
        // The lengths of all prefixes of the name that the tokens so far match, in ascending order.
        let mut prefix_lens = vec![0];
        for token in &self.0 {
            let Some(&shortest) = prefix_lens.first() else {
                return false;
            };
            prefix_lens = if *token == Token::AnyText {
                (shortest..=name.len()).collect()
            } else {
                prefix_lens
                    .into_iter()
                    .filter(|&len| name.get(len).is_some_and(|next| token.accepts(*next)))
                    .map(|len| len + 1)
                    .collect()
            };
        }
        prefix_lens.last() == Some(&name.len())
    }
}

impl Token {
    fn accepts(&self, character: char) -> bool {
        match self {
            Token::Literal(literal) => character == *literal,
            Token::AnyCharacter | Token::AnyText => true,
            Token::Class { is_negated, ranges } => {
                ranges.iter().any(|range| range.contains(&character)) != *is_negated
            }
        }
    }
}

/// Parses the rest of a bracket expression, after its `[`.
fn parse_class(characters: &mut Chars<'_>) -> Option<Token> {
    let is_negated = characters.as_str().starts_with(['!', '^']);
    if is_negated {
        characters.next();
    }
    let mut ranges = Vec::new();
    loop {
        let first = characters.next()?;
        let rest = characters.as_str();
        // A `]` in the first position, and a `-` in the last one, are ordinary characters.
        if first == ']' && !ranges.is_empty() {
            return Some(Token::Class { is_negated, ranges });
        }
        if first == '\\' || (first == '[' && rest.starts_with([':', '.', '='])) {
            return None;
        }
        let last = if rest.starts_with('-') && !rest.starts_with("-]") {
            characters.nth(1)?
        } else {
            first
        };
        ranges.push(first..=last);
    }
}
