//! JSON by recipe: a sound text whose values are changed.

use serde_json::{Map, Value};

use super::recipe::Recipe;

/// Texts that mean something to somebody.
const TEXTS: [&str; 24] = [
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

/// Changes some of the values in `value`, and then perhaps the text itself.
pub(crate) fn bent(value: &Value, recipe: &mut Recipe<'_>) -> Vec<u8> {
    let mut value = value.clone();
    for _ in 0..recipe.below(5) {
        bend(&mut value, recipe);
    }
    let mut text = if recipe.one_in(2) {
        serde_json::to_vec(&value)
    } else {
        serde_json::to_vec_pretty(&value)
    }
    .unwrap();
    if recipe.one_in(4) {
        super::entries::bend(&mut text, recipe);
    }
    text
}

/// Changes a value somewhere in this one.
pub(crate) fn bend(value: &mut Value, recipe: &mut Recipe<'_>) {
    // Stays here in one of eight cases, and else goes into one of the values inside.
    let inside = if recipe.one_in(8) {
        None
    } else {
        inner(value, recipe)
    };
    match inside {
        Some(inside) => bend(inside, recipe),
        None => change(value, recipe),
    }
}

fn inner<'v>(value: &'v mut Value, recipe: &mut Recipe<'_>) -> Option<&'v mut Value> {
    match value {
        Value::Array(list) if !list.is_empty() => {
            let at = recipe.below(list.len());
            list.get_mut(at)
        }
        Value::Object(map) if !map.is_empty() => {
            let at = recipe.below(map.len());
            map.values_mut().nth(at)
        }
        _ => None,
    }
}

fn change(value: &mut Value, recipe: &mut Recipe<'_>) {
    match (recipe.below(8), &mut *value) {
        (0..3, Value::Number(number)) => {
            let old = number.as_u64().unwrap_or_default();
            *value = recipe.instead_of(old).into();
        }
        (0, Value::String(text)) => text.push_str(recipe.one_of(&TEXTS)),
        (1, Value::String(text)) => drop(text.pop()),
        (2, Value::String(text)) => text.insert_str(0, recipe.one_of(&TEXTS)),
        (0 | 1, Value::Array(list)) if !list.is_empty() => {
            let (from, to) = (recipe.below(list.len()), recipe.below(list.len() + 1));
            list.insert(to, list[from].clone());
        }
        (2, Value::Array(list)) => drop(list.pop()),
        (0 | 1, Value::Object(map)) if !map.is_empty() => {
            let name = map.keys().nth(recipe.below(map.len())).unwrap().clone();
            let removed = map.remove(&name);
            if recipe.one_in(2) {
                map.insert(
                    recipe.one_of(&TEXTS).to_owned(),
                    removed.unwrap_or_default(),
                );
            }
        }
        _ => *value = other(recipe),
    }
}

fn other(recipe: &mut Recipe<'_>) -> Value {
    match recipe.below(10) {
        0..=2 => recipe.one_of(&TEXTS).into(),
        3 | 4 => recipe.number().into(),
        5 => (-recipe.number().cast_signed().saturating_abs()).into(),
        6 => Value::Null,
        7 => recipe.one_in(2).into(),
        8 => Value::Array(vec![recipe.one_of(&TEXTS).into()]),
        _ => Value::Object(Map::new()),
    }
}
