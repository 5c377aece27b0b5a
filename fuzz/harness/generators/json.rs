//! Mutates the values of a valid JSON document.

use serde_json::{Map, Value};

use crate::harness::recipe::Recipe;

/// Strings that are significant as an id, address, path, suffrage, number or time.
const INTERESTING_STRINGS: [&str; 24] = [
    "",
    "a",
    "b",
    "x:1",
    "y:2",
    "x",
    "x:0",
    "x:65536",
    "[::1]:1",
    "[::1%e]:2",
    "::1:1",
    "https://x:1",
    "..",
    ".",
    "/",
    "a/b",
    "a/../b",
    "a\0",
    "é \n",
    "voter",
    "nonvoter",
    "-1",
    "0x",
    "1970-01-01T00:00:00Z",
];

/// Encodes `document` after mutating up to four of its values. Sometimes the encoded text is
/// mutated too.
pub(crate) fn mutated_json(document: &Value, recipe: &mut Recipe<'_>) -> Vec<u8> {
    let mut document = document.clone();
    for _ in 0..recipe.below(5) {
        mutate_descendant(&mut document, recipe);
    }

    let mut text = if recipe.one_in(2) {
        serde_json::to_vec(&document).unwrap()
    } else {
        serde_json::to_vec_pretty(&document).unwrap()
    };
    if recipe.one_in(4) {
        recipe.mutate_bytes(&mut text);
    }
    text
}

/// Descends into `value` along a chosen path, and mutates the value at which the path ends.
fn mutate_descendant(value: &mut Value, recipe: &mut Recipe<'_>) {
    let stops_here = recipe.one_in(8);
    if !stops_here && let Some(child) = choose_child(value, recipe) {
        mutate_descendant(child, recipe);
    } else {
        mutate_value(value, recipe);
    }
}

/// Chooses an element of an array or a value of an object. Returns `None` if there is none.
fn choose_child<'v>(value: &'v mut Value, recipe: &mut Recipe<'_>) -> Option<&'v mut Value> {
    match value {
        Value::Array(elements) if !elements.is_empty() => {
            let position = recipe.below(elements.len());
            elements.get_mut(position)
        }
        Value::Object(object) if !object.is_empty() => {
            let position = recipe.below(object.len());
            object.values_mut().nth(position)
        }
        _ => None,
    }
}

/// Edits `value` in a way that suits its type, or replaces it with a value of any type.
fn mutate_value(value: &mut Value, recipe: &mut Recipe<'_>) {
    match (recipe.below(8), &mut *value) {
        (0..3, Value::Number(number)) => {
            let original = number.as_u64().unwrap_or_default();
            *value = recipe.mutate_number(original).into();
        }
        (0, Value::String(text)) => text.push_str(recipe.one_of(&INTERESTING_STRINGS)),
        (1, Value::String(text)) => {
            text.pop();
        }
        (2, Value::String(text)) => text.insert_str(0, recipe.one_of(&INTERESTING_STRINGS)),
        (0 | 1, Value::Array(elements)) if !elements.is_empty() => {
            let duplicate = elements[recipe.below(elements.len())].clone();
            elements.insert(recipe.below(elements.len() + 1), duplicate);
        }
        (2, Value::Array(elements)) => {
            elements.pop();
        }
        (0 | 1, Value::Object(object)) if !object.is_empty() => {
            remove_or_rename_key(object, recipe);
        }
        _ => *value = generate_value(recipe),
    }
}

/// Removes a key from a non-empty object, and sometimes inserts its value under another key.
fn remove_or_rename_key(object: &mut Map<String, Value>, recipe: &mut Recipe<'_>) {
    let key = object
        .keys()
        .nth(recipe.below(object.len()))
        .unwrap()
        .clone();
    let value = object.remove(&key).unwrap();
    if recipe.one_in(2) {
        object.insert(recipe.one_of(&INTERESTING_STRINGS).to_owned(), value);
    }
}

/// Generates a small value of any JSON type.
fn generate_value(recipe: &mut Recipe<'_>) -> Value {
    match recipe.below(10) {
        0..=2 => recipe.one_of(&INTERESTING_STRINGS).into(),
        3 | 4 => recipe.number().into(),
        5 => (-recipe.number().cast_signed().saturating_abs()).into(),
        6 => Value::Null,
        7 => recipe.one_in(2).into(),
        8 => Value::Array(vec![recipe.one_of(&INTERESTING_STRINGS).into()]),
        _ => Value::Object(Map::new()),
    }
}
