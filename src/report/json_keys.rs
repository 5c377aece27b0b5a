//! Values of JSON, with a rule for the keys of their objects.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// A rule for the keys of objects.
pub(crate) trait Keys {
    /// Adds a value to an object.
    fn add<E: Error>(object: &mut Map<String, Value>, key: String, value: Value) -> Result<(), E>;
}

/// A value whose objects were made by the rule `K`.
pub(crate) struct Json<K>(pub(crate) Value, PhantomData<K>);

impl<'de, K: Keys> Deserialize<'de> for Json<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Json<K>, D::Error> {
        deserializer
            .deserialize_any(AnyValue(PhantomData::<K>))
            .map(|value| Json(value, PhantomData))
    }
}

struct AnyValue<K>(PhantomData<K>);

impl<'de, K: Keys> Visitor<'de> for AnyValue<K> {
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
        while let Some(Json(item, _)) = items.next_element::<Json<K>>()? {
            list.push(item);
        }
        Ok(Value::Array(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some((key, Json(value, _))) = entries.next_entry::<String, Json<K>>()? {
            K::add(&mut object, key, value)?;
        }
        Ok(Value::Object(object))
    }
}
