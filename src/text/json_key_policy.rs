//! Parses any JSON value with a custom policy for object keys.
//!
//! `serde_json` silently keeps the last of two equal keys. Callers use this module to refuse
//! duplicates, or to match keys as Go does.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// Decides how each key is inserted into the object that is being parsed.
pub(crate) trait KeyPolicy {
    /// Inserts a key and its value into `object`, or fails if the policy refuses the key.
    fn add<E: Error>(object: &mut Map<String, Value>, key: String, value: Value) -> Result<(), E>;
}

/// A JSON value whose objects, at every depth, were built with the policy `K`.
pub(crate) struct ValueWithKeyPolicy<K>(pub(crate) Value, PhantomData<K>);

impl<'de, K: KeyPolicy> Deserialize<'de> for ValueWithKeyPolicy<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = deserializer.deserialize_any(ValueVisitor(PhantomData::<K>))?;
        Ok(ValueWithKeyPolicy(value, PhantomData))
    }
}

/// Builds a [`Value`], and passes each object key to the policy `K`.
struct ValueVisitor<K>(PhantomData<K>);

impl<'de, K: KeyPolicy> Visitor<'de> for ValueVisitor<K> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(ValueWithKeyPolicy(item, _)) =
            items.next_element::<ValueWithKeyPolicy<K>>()?
        {
            list.push(item);
        }
        Ok(Value::Array(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some((key, ValueWithKeyPolicy(value, _))) =
            entries.next_entry::<String, ValueWithKeyPolicy<K>>()?
        {
            K::add(&mut object, key, value)?;
        }
        Ok(Value::Object(object))
    }
}
