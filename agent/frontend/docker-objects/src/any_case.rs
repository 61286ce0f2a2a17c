//! Reads JSON into typed requests as Go's `encoding/json` does: the name of a field matches in any
//! case, and null is the same as a missing field. The keys of maps, such as labels, stay as they
//! are. Pure.

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, IntoDeserializer, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Value};

/// Reads a `T`. The error has the path of the field.
pub fn from_value<T: DeserializeOwned>(
    value: Value,
) -> Result<T, serde_path_to_error::Error<Error>> {
    serde_path_to_error::deserialize(AnyCase(value))
}

struct AnyCase(Value);

impl IntoDeserializer<'_, Error> for AnyCase {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for AnyCase {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Array(list) => {
                SeqDeserializer::new(list.into_iter().map(AnyCase)).deserialize_any(visitor)
            }
            Value::Object(map) => {
                let entries = map.into_iter().map(|(key, value)| (key, AnyCase(value)));
                MapDeserializer::new(entries).deserialize_any(visitor)
            }
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let Value::Object(object) = self.0 else {
            return self.0.deserialize_struct(name, fields, visitor);
        };
        let set = object.into_iter().filter(|(_, value)| !value.is_null());
        let known = set.filter_map(|(key, value)| {
            let field = fields
                .iter()
                .find(|field| field.eq_ignore_ascii_case(&key))?;
            Some(((*field).to_owned(), value))
        });
        AnyCase(known.collect()).deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct newtype_struct seq tuple
        tuple_struct map identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use bollard_stubs::models::NetworkCreateRequest;
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_match_in_any_case_and_labels_keep_theirs() {
        let read = from_value::<NetworkCreateRequest>;
        let sloppy = json!({
            "name": "front", "LABELS": { "name": "a" }, "ipam": { "config": [{ "subnet": "10.1.0.0/24" }] }, "Driver": null, "Other": 1,
        });
        let exact = json!({
            "Name": "front", "Labels": { "name": "a" }, "IPAM": { "Config": [{ "Subnet": "10.1.0.0/24" }] },
        });
        assert_eq!(
            read(sloppy).unwrap(),
            serde_json::from_value(exact).unwrap()
        );
        let error = read(json!({ "name": "front", "ipam": { "config": [{ "subnet": 1 }] } }));
        assert_eq!(
            error.unwrap_err().path().to_string(),
            "IPAM.Config[0].Subnet"
        );
    }
}
