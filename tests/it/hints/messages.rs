//! Extracts the messages from Rust source text.

use std::str::Chars;

/// Returns the string literals of `source` that have several words. Comments, raw strings and tests
/// are left out.
pub(crate) fn messages_in(source: &str) -> Vec<String> {
    let mut messages = Vec::new();
    let production = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let mut chars = production.chars();
    loop {
        if let Some(rest) = skip_other_token(chars.as_str()) {
            chars = rest.chars();
            continue;
        }
        match chars.next() {
            Some('"') => messages.push(read_literal(&mut chars)),
            Some(_) => {}
            None => break,
        }
    }
    messages.retain(|message| message.contains(' '));
    messages
}

/// Returns the text after a leading token that may contain a quote, but is no message.
fn skip_other_token(source: &str) -> Option<&str> {
    if !source.starts_with(['/', 'r', '\'']) {
        return None;
    }
    let delimiters = [
        ("//", "\n"),
        ("r#\"", "\"#"),
        ("r\"", "\""),
        ("'\"", "'"),
        ("'\\\"", "'"),
    ];
    delimiters.into_iter().find_map(|(start, end)| {
        let (_, rest) = source.strip_prefix(start)?.split_once(end)?;
        Some(rest)
    })
}

/// Reads a string literal whose opening quote has been consumed.
fn read_literal(chars: &mut Chars<'_>) -> String {
    let mut text = String::new();
    loop {
        match chars.next().expect("the literal is terminated") {
            '"' => return text,
            '\\' => match chars.next().unwrap() {
                '\n' => *chars = chars.as_str().trim_start().chars(),
                'n' => text.push('\n'),
                escaped => text.push(escaped),
            },
            other => text.push(other),
        }
    }
}

#[test]
fn continued_lines_are_joined_and_other_quotes_are_skipped() {
    let source = "// \"a b\"\nf('\"', r#\"c \"d\"#, \"word\", \"add \\\n   --force \\\"x\\\"\")";
    assert_eq!(messages_in(source), ["add --force \"x\""]);
}
