//! The keys in the results of `conductor_*` methods, and their changes between two releases.

use std::collections::BTreeMap;

use serde_json::Value;

use super::change::Change;
use super::name::ChangeKind;

/// The JSON type at each path of one result. The result itself has the method as its path.
type Shape = BTreeMap<String, &'static str>;

/// The shapes of the results that the servers of one release have returned.
#[derive(Debug, Default)]
pub(in crate::gate) struct ResultShapes {
    by_method: BTreeMap<&'static str, Shape>,
}

impl ResultShapes {
    /// Adds the keys in a result of `method`.
    pub(in crate::gate) fn add(&mut self, method: &'static str, result: &Value) {
        add_paths(self.by_method.entry(method).or_default(), method, result);
    }

    /// Returns the differences from the `old` release, in the methods that both have answered.
    pub(super) fn changes_since(&self, old: &ResultShapes) -> Vec<Change> {
        let mut changes = Vec::new();
        for (method, shape) in &self.by_method {
            let Some(old_shape) = old.by_method.get(method) else {
                continue;
            };
            for (path, old_type) in old_shape {
                let description = match shape.get(path) {
                    Some(new_type) if new_type == old_type => continue,
                    Some(new_type) => format!("{path} is now {new_type} instead of {old_type}"),
                    None => format!("the new release does not return the key {path}"),
                };
                changes.push(Change::new(ChangeKind::Key, path, description));
            }
            for path in shape.keys().filter(|path| !old_shape.contains_key(*path)) {
                changes.push(Change::added(ChangeKind::Key, path));
            }
        }
        changes
    }
}

/// Records the type of `value` and of everything in it. The items of a list share the list's path.
fn add_paths(shape: &mut Shape, path: &str, value: &Value) {
    let type_name = match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    };
    shape.insert(path.to_owned(), type_name);
    let items = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    for (key, child) in items.iter().filter_map(Value::as_object).flatten() {
        add_paths(shape, &format!("{path}.{key}"), child);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::gate::interface::change::summarize;

    #[test]
    fn removed_key_and_changed_type_are_breaking() {
        let mut old = ResultShapes::default();
        old.add(
            "members",
            &json!({"servers": [{"id": "a", "addr": "a:1"}], "version": 1}),
        );
        old.add("leader", &json!({"id": "a"}));
        let mut new = ResultShapes::default();
        new.add(
            "members",
            &json!({"servers": [{"id": "b", "address": "b:1"}], "version": "0x1"}),
        );
        insta::assert_snapshot!(summarize(&new.changes_since(&old)), @r"
        key:members.servers.addr Breaking
        key:members.version Breaking
        key:members.servers.address Added
        ");
    }
}
