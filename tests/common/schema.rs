//! Validates JSON output against the published schemas, and against those of the previous release.

use std::collections::HashMap;
use std::fs;
use std::io::ErrorKind;
use std::sync::{Arc, LazyLock, Mutex};

use jsonschema::Validator;
use serde_json::Value;

const CURRENT_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/schema");
/// `just release-fixture` copies the schemas of a release to this directory.
const RELEASED_DIR: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/vectors/released-schemas"
);

/// The words with which a schema declares that a list of values is open.
const OPEN_LIST: &str = "Later releases may add values";

/// Asserts that [`schema_errors`] finds nothing.
pub(crate) fn assert_matches_schema(name: &str, output: &Value) {
    assert_eq!(schema_errors(name, output), [""; 0], "{name}: {output:#}");
}

/// Returns the ways in which `output` violates the schema docs/schema/`name`.json, or the schema of
/// that name in the previous release.
///
/// The current schema must describe every key. The released one need not, because releases may add
/// keys.
pub(crate) fn schema_errors(name: &str, output: &Value) -> Vec<String> {
    let validators = Validators::get(name);
    let mut errors = Vec::new();
    for error in validators.current.iter_errors(output) {
        errors.push(format!("{}: {error}", error.instance_path()));
    }
    if let Some(released) = &validators.released {
        for error in released.iter_errors(output) {
            let path = error.instance_path();
            errors.push(format!(
                "{path}: {error} (in the previous release's schema)"
            ));
        }
    }
    errors
}

struct Validators {
    current: Validator,
    /// `None` if the schema is new since the previous release.
    released: Option<Validator>,
}

impl Validators {
    /// Returns the validators for a schema, which are compiled only once.
    fn get(name: &str) -> Arc<Validators> {
        static COMPILED: LazyLock<Mutex<HashMap<String, Arc<Validators>>>> =
            LazyLock::new(Mutex::default);

        if let Some(validators) = COMPILED.lock().unwrap().get(name) {
            return Arc::clone(validators);
        }
        let mut current = read_schema(CURRENT_DIR, name).unwrap();
        visit_objects(&mut current, forbid_additional_properties);
        let validators = Arc::new(Validators {
            current: jsonschema::validator_for(&current).unwrap(),
            released: read_schema(RELEASED_DIR, name).map(released_validator),
        });
        let mut compiled = COMPILED.lock().unwrap();
        Arc::clone(compiled.entry(name.to_owned()).or_insert(validators))
    }
}

/// Compiles a released schema, so that it accepts the values that later releases may add.
pub(crate) fn released_validator(mut schema: Value) -> Validator {
    visit_objects(&mut schema, allow_added_values);
    jsonschema::validator_for(&schema).unwrap()
}

fn read_schema(directory: &str, name: &str) -> Option<Value> {
    match fs::read(format!("{directory}/{name}.json")) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        content => Some(serde_json::from_slice(&content.unwrap()).unwrap()),
    }
}

type Keywords = serde_json::Map<String, Value>;

/// Calls `visit` on every object in `schema`, at any depth.
fn visit_objects(schema: &mut Value, visit: fn(&mut Keywords)) {
    match schema {
        Value::Object(keywords) => {
            visit(keywords);
            for value in keywords.values_mut() {
                visit_objects(value, visit);
            }
        }
        Value::Array(items) => {
            for item in items {
                visit_objects(item, visit);
            }
        }
        _ => {}
    }
}

/// Sets `additionalProperties` to false in an object schema that does not specify it.
fn forbid_additional_properties(keywords: &mut Keywords) {
    if keywords.get("properties").is_some_and(Value::is_object) {
        keywords
            .entry("additionalProperties")
            .or_insert(false.into());
    }
}

/// Replaces the values of an open list with any string.
fn allow_added_values(keywords: &mut Keywords) {
    let description = keywords.get("description").and_then(Value::as_str);
    if description.is_some_and(|text| text.contains(OPEN_LIST))
        && keywords.remove("oneOf").is_some()
    {
        keywords.insert("type".to_owned(), "string".into());
    }
}
