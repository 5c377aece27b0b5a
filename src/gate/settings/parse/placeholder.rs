//! Marks the parts of a text that the settings file does not contain.
//!
//! A text can pass through several readers, such as Compose's interpolation, its splitting of
//! commands, and the syntax of `sh -c`. A placeholder is a variable's name between two NUL
//! characters. No argument or variable can contain NUL, and no reader gives it a meaning.

use super::is_identifier;

const DELIMITER: char = '\0';

/// Returns the placeholder for the value of `variable`, which may also be empty or an expression.
pub(super) fn new(variable: &str) -> String {
    let name = if is_identifier(variable) {
        variable
    } else {
        ""
    };
    format!("{DELIMITER}{name}{DELIMITER}")
}

/// Returns whether `text` contains a placeholder.
pub(super) fn is_in(text: &str) -> bool {
    text.contains(DELIMITER)
}

/// Returns the variable of the first placeholder in `text`, if that placeholder has one.
pub(super) fn first_variable(text: &str) -> Option<&str> {
    text.split(DELIMITER)
        .nth(1)
        .filter(|name| name.starts_with(char::is_alphabetic) && is_identifier(name))
}
