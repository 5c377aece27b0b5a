//! Loads the published JSON schemas in a stricter form.

use std::path::Path;

use serde_json::Value;

/// Returns the schema docs/schema/`name`.json, changed to reject keys that it does not describe.
///
/// The published schemas allow such keys, so that a new key does not break their users.
pub(crate) fn strict_schema(name: &str) -> Value {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("docs/schema/{name}.json"));
    let mut schema = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    forbid_additional_properties(&mut schema);
    schema
}

/// Sets `additionalProperties` to false in every nested object schema that does not specify it.
fn forbid_additional_properties(schema: &mut Value) {
    match schema {
        Value::Object(keywords) => {
            if keywords.get("properties").is_some_and(Value::is_object) {
                keywords
                    .entry("additionalProperties")
                    .or_insert(false.into());
            }
            for value in keywords.values_mut() {
                forbid_additional_properties(value);
            }
        }
        Value::Array(items) => {
            for item in items {
                forbid_additional_properties(item);
            }
        }
        _ => {}
    }
}
