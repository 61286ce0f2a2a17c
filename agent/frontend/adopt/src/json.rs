//! Reads the JSON of other programs into types, and keeps the original where it is needed again.

use std::ops::Deref;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, IntoDeserializer, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Result, Value};

/// Parses a text as JSON, and reads it as [`read`] does.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T> {
    read(&serde_json::from_str(text)?)
}

/// Reads JSON as Go writes it, where `null` means that a field or an item is absent. An error names
/// the field that can't be read.
pub(crate) fn read<T: DeserializeOwned>(json: &Value) -> Result<T> {
    serde_path_to_error::deserialize(WithoutNulls(json)).map_err(de::Error::custom)
}

/// Returns the value at a path such as `Mode/Replicated`, and creates it as `null` if it is absent.
pub(crate) fn entry<'a>(json: &'a mut Value, path: &str) -> &'a mut Value {
    path.split('/').fold(json, |parent, key| &mut parent[key])
}

/// Puts a text in quotes, with the escapes of JSON.
pub(crate) fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// Holds a typed view together with the JSON that it was read from.
///
/// A view only has the fields that this crate reads. So it is the JSON that is serialized and
/// compared, and whoever changes one of the two must also change the other.
#[derive(Clone, Default)]
pub(crate) struct WithJson<T> {
    pub(crate) view: T,
    pub(crate) json: Value,
}

impl<T> Deref for WithJson<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.view
    }
}

impl<T> PartialEq for WithJson<T> {
    fn eq(&self, other: &Self) -> bool {
        self.json == other.json
    }
}

impl<T> Serialize for WithJson<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for WithJson<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        let view = read(&json).map_err(de::Error::custom)?;
        Ok(WithJson { view, json })
    }
}

/// Hides each `null` from the structs, maps and lists that are read. A [`Value`] keeps its nulls.
struct WithoutNulls<'a>(&'a Value);

impl<'de> Deserializer<'de> for WithoutNulls<'de> {
    type Error = serde_json::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.0.deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let items = match self.0 {
            Value::Array(items) => items.as_slice(),
            Value::Null => &[],
            other => return other.deserialize_seq(visitor),
        };
        let present = items.iter().filter(|item| !item.is_null());
        SeqDeserializer::new(present.map(WithoutNulls)).deserialize_any(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let Value::Object(fields) = self.0 else {
            return self.0.deserialize_map(visitor);
        };
        let present = fields
            .iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key.as_str(), WithoutNulls(value)));
        MapDeserializer::new(present).deserialize_any(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_map(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        tuple tuple_struct identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de, serde_json::Error> for WithoutNulls<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
