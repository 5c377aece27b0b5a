//! Looks up keys in a hand-edited JSON object, ignoring case and separators.

use serde_json::{Map, Value};

/// The Jaro-Winkler similarity above which a key counts as a misspelling. `hosting` and `routing`
/// stay below it when compared with `voting`.
const MIN_MISSPELLING_SIMILARITY: f64 = 0.87;

/// A JSON object in which `non_voter`, `NonVoter` and `non-voter` are the same key.
#[derive(Clone, Copy)]
pub(super) struct LenientObject<'a>(&'a Map<String, Value>);

impl<'a> LenientObject<'a> {
    pub(super) fn new(object: &'a Map<String, Value>) -> Self {
        LenientObject(object)
    }

    /// Returns `None` if `value` is not an object.
    pub(super) fn from_value(value: &'a Value) -> Option<Self> {
        value.as_object().map(LenientObject)
    }

    /// Returns the key, as the file spells it, and the value of the first of `names` that is
    /// present. An exact match wins.
    pub(super) fn entry(self, names: &[&str]) -> Option<(&'a str, &'a Value)> {
        let exact_match = names.iter().find_map(|name| self.0.get_key_value(*name));
        let (key, value) = exact_match.or_else(|| {
            names
                .iter()
                .find_map(|name| self.0.iter().find(|(key, _)| is_same_key(key, name)))
        })?;
        Some((key, value))
    }

    /// Returns the key and the value of `name`, unless it is missing or null.
    pub(super) fn non_null_entry(self, name: &str) -> Option<(&'a str, &'a Value)> {
        self.entry(&[name]).filter(|(_, value)| !value.is_null())
    }

    /// Returns the value of `name`, unless it is missing or null.
    pub(super) fn get(self, name: &str) -> Option<&'a Value> {
        self.non_null_entry(name).map(|(_, value)| value)
    }

    pub(super) fn keys(self) -> impl Iterator<Item = &'a str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns the keys that match none of `known_names`. Keys that start with a symbol, such as
    /// `$schema`, count as comments and are skipped.
    pub(super) fn unknown_keys(self, known_names: &[&str]) -> Vec<&'a str> {
        self.keys()
            .filter(|key| key.starts_with(char::is_alphanumeric))
            .filter(|key| !known_names.iter().any(|name| is_same_key(key, name)))
            .collect()
    }

    /// Describes which keys the object has, for an error message.
    pub(super) fn describe_keys(self) -> String {
        let keys: Vec<&str> = self.keys().collect();
        if keys.is_empty() {
            "an empty object".to_owned()
        } else {
            format!("only {}", keys.join(", "))
        }
    }
}

/// Describes an unexpected value for an error message. Text is not quoted, because it may be a secret.
pub(super) fn describe_value(value: &Value) -> String {
    match value {
        Value::String(_) => "a string".to_owned(),
        Value::Array(_) => "a list".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

/// Returns whether two keys differ only in case and separators.
fn is_same_key(a: &str, b: &str) -> bool {
    a == b || normalized_chars(a).eq(normalized_chars(b))
}

/// Returns whether `key` may be a misspelled, shortened or extended form of `name`.
pub(super) fn resembles(key: &str, name: &str) -> bool {
    let key: String = normalized_chars(key).collect();
    let name: String = normalized_chars(name).collect();

    let is_extended = key.contains(&name);
    let is_shortened = key.len() > 3 && name.contains(&key);
    is_extended || is_shortened || strsim::jaro_winkler(&key, &name) > MIN_MISSPELLING_SIMILARITY
}

/// Returns the letters and digits of `key`, in lower case.
fn normalized_chars(key: &str) -> impl Iterator<Item = char> {
    key.chars()
        .filter(|c| c.is_alphanumeric())
        .flat_map(char::to_lowercase)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_match_regardless_of_case_and_separators() {
        let value = json!({"Non-Voter": 1, "addr": null, "zone": 2, "$schema": 3});
        let object = LenientObject::from_value(&value).unwrap();

        assert_eq!(object.entry(&["non_voter"]), Some(("Non-Voter", &json!(1))));
        assert!(object.entry(&["addr"]).is_some());
        assert_eq!(object.non_null_entry("addr"), None);
        assert_eq!(object.unknown_keys(&["nonvoter", "addr"]), ["zone"]);
    }
}
