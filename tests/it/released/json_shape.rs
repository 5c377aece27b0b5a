//! Compares the JSON output of the current program with the shape that an earlier release printed.

use std::mem;

use serde_json::{Deserializer, Value};
/// The keys whose string values are enumerations, which programs compare with constants.
const ENUM_KEYS: [&str; 9] = [
    "change", "election", "kind", "outcome", "role", "severity", "suffrage", "type", "verdict",
];

/// Returns an array of all JSON values in `text`. The array is empty if the text is not JSON.
pub(super) fn parse_json_values(text: &str) -> Value {
    let is_toml = text.starts_with("[networks.");
    if is_toml || !text.starts_with(['{', '[']) {
        return Value::Array(Vec::new());
    }
    Deserializer::from_str(text)
        .into_iter::<Value>()
        .map(Result::unwrap)
        .collect()
}

/// Returns what a program that was written for the shape `old` would miss in `new`. Each message
/// starts with the path of the value.
pub(super) fn find_incompatibilities(old: &Value, new: &Value) -> Vec<String> {
    let mut messages = Vec::new();
    match (old, new) {
        (Value::Object(old_fields), Value::Object(new_fields)) => {
            for (key, old_value) in old_fields {
                let new_field = new_fields
                    .iter()
                    .find(|(new_key, _)| is_same_key(key, new_key));
                let Some((_, new_value)) = new_field else {
                    messages.push(format!(".{key} is gone"));
                    continue;
                };
                if key == "severity" && is_reworded_severity(old_value, new_value) {
                    continue;
                }
                for message in find_incompatibilities(old_value, new_value) {
                    messages.push(format!(".{key}{message}"));
                }
            }
        }
        (Value::Array(old_elements), Value::Array(new_elements)) => {
            // Each old element needs only one compatible element, at any position.
            for old_element in old_elements {
                let best_match = new_elements
                    .iter()
                    .map(|new_element| find_incompatibilities(old_element, new_element))
                    .min_by_key(Vec::len)
                    .unwrap_or_else(|| vec![" is empty".to_owned()]);
                for message in best_match {
                    messages.push(format!("[]{message}"));
                }
            }
        }
        (Value::String(old), Value::String(new)) if !old.is_empty() && old != new => {
            messages.push(format!(" was {old}, is {new}"));
        }
        _ if old.is_null() || mem::discriminant(old) == mem::discriminant(new) => {}
        _ => messages.push(format!(
            " was {:.40}, is {:.40}",
            old.to_string(),
            shape(new).to_string()
        )),
    }
    messages
}

/// Returns whether both severities have a condition, and begin with the same word. `explain` prints
/// such a severity, as in "error, or warning if ...", and its condition is prose.
fn is_reworded_severity(old: &Value, new: &Value) -> bool {
    let old_word = word_before_condition(old);
    old_word.is_some() && old_word == word_before_condition(new)
}

/// Returns the first word of a severity, or `None` if no condition follows that word.
fn word_before_condition(severity: &Value) -> Option<&str> {
    let (word, _) = severity.as_str()?.split_once([',', ' '])?;
    Some(word)
}

/// Compares two keys. A plan lists its files by path, and the name of a snapshot's directory is
/// made of the planned term and index, which are values.
fn is_same_key(old: &str, new: &str) -> bool {
    if old.starts_with("snapshots/") && new.starts_with("snapshots/") {
        return old.rsplit('/').next() == new.rsplit('/').next();
    }
    old == new
}

/// Reduces a value to its keys and types. Only enumerations keep their values.
pub(super) fn shape(value: &Value) -> Value {
    match value {
        Value::Null => Value::Null,
        Value::Bool(_) => false.into(),
        Value::Number(_) => 0.into(),
        Value::String(_) => "".into(),
        Value::Object(fields) => {
            let mut shapes = serde_json::Map::new();
            for (key, field) in fields {
                // The result of a command is an enumeration, but that of a step is a message.
                let is_result = key == "result" && fields.contains_key("format_version");
                let is_enum = field.is_string() && (is_result || ENUM_KEYS.contains(&key.as_str()));
                let field_shape = if is_enum { field.clone() } else { shape(field) };
                shapes.insert(key.clone(), field_shape);
            }
            shapes.into()
        }
        Value::Array(values) => {
            let mut shapes: Vec<Value> = values.iter().map(shape).collect();
            shapes.sort_by_key(ToString::to_string);
            shapes.dedup();
            shapes.into()
        }
    }
}
