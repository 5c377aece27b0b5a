//! Splits the lines of a settings file into words, and recognizes op-conductor's variables.

/// Prefix of op-conductor's environment variables.
pub(super) const VARIABLE_PREFIX: &str = "OP_CONDUCTOR_";
/// The programs whose names start with `op-conductor-`. Their variables start like op-conductor's.
pub(super) const RELATED_PROGRAMS: [&str; 3] = ["init", "mon", "ops"];

/// Returns whether `word` starts with the name of an environment variable of op-conductor.
pub(super) fn is_variable(word: &str) -> bool {
    word.strip_prefix(VARIABLE_PREFIX).is_some_and(|rest| {
        let first_part = rest.split('_').next().unwrap_or(rest);
        !RELATED_PROGRAMS.contains(&first_part.to_lowercase().as_str())
    })
}

/// Splits a line into words, without quotes, brackets, commas and YAML anchors. A template becomes
/// `$`.
pub(super) fn split_words(line: &str) -> Vec<String> {
    let line = line
        .replace("${", "$")
        .replace("{{", "$")
        .replace("\":", "\": ")
        .replace('{', " - ");
    let characters: Vec<char> = line.chars().filter(|c| !matches!(c, '"' | '\'')).collect();
    let mut spaced = String::new();
    for (index, &character) in characters.iter().enumerate() {
        // `10,240` is one invalid number, not the number 10.
        let is_between_digits = spaced.ends_with(|c: char| c.is_ascii_digit())
            && characters.get(index + 1).is_some_and(char::is_ascii_digit);
        let is_separator =
            matches!(character, '[' | ']' | '}' | '\\') || (character == ',' && !is_between_digits);
        spaced.push(if is_separator { ' ' } else { character });
    }
    spaced
        .split_whitespace()
        .filter(|word| !is_anchor(word))
        .map(str::to_owned)
        .collect()
}

/// Returns whether `word` is a YAML anchor, such as `&timeout`.
fn is_anchor(word: &str) -> bool {
    word.strip_prefix('&')
        .is_some_and(|name| name.starts_with(char::is_alphanumeric))
}
