//! Fields and notations that all objects of the cluster share. Pure.

use std::collections::{BTreeMap, HashMap};

use model::Meta;
use serde_json::{Value, json};
use spec::Timestamp;

use crate::error::{Invalid, Result};

/// An object with its ID, version and times, and with those of `fields` that are not null.
pub fn object(id: &str, meta: &Meta, fields: Value) -> Value {
    let mut object = without_nulls(fields);
    object["ID"] = json!(id);
    object["Version"] = json!({ "Index": meta.version });
    object["CreatedAt"] = json!(time(meta.created_at));
    object["UpdatedAt"] = json!(time(meta.updated_at));
    object
}

/// Adds what only `extra` has, at any depth, and never changes a value of Docker's. Items of lists
/// correspond by their position.
pub fn extended(mut docker: Value, extra: Value) -> Value {
    match (&mut docker, extra) {
        (Value::Null, extra) => return extra,
        (Value::Object(fields), Value::Object(extra)) => {
            for (name, extra) in extra {
                let field = fields.entry(name).or_insert(Value::Null);
                *field = extended(field.take(), extra);
            }
        }
        (Value::Array(items), Value::Array(extra)) => {
            for (item, extra) in items.iter_mut().zip(extra) {
                *item = extended(item.take(), extra);
            }
        }
        _ => {}
    }
    docker
}

/// Removes the fields of an object that are null. Docker leaves them out.
pub(crate) fn without_nulls(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    object
}

/// A time in RFC 3339; `None` for one that was never set.
pub(crate) fn time(time: Timestamp) -> Option<String> {
    (time != Timestamp::EPOCH).then(|| time.to_string())
}

/// `None` for an empty or zero value.
pub fn some<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

/// Refuses the first field that is set. Each has its name, and whether it is set.
pub fn refuse(fields: &[(&str, bool)]) -> Result<()> {
    match fields.iter().find(|(_, is_set)| *is_set) {
        Some((name, _)) => Err(Invalid::new(format!("{name} is not supported"))),
        None => Ok(()),
    }
}

/// A number that must fit into `T`; 0 if it is missing.
pub fn number<T: TryFrom<i64>>(field: &str, value: Option<i64>) -> Result<T> {
    let value = value.unwrap_or(0);
    T::try_from(value).map_err(|_| Invalid::new(format!("{field}: {value} is out of range")))
}

/// Docker's nanoseconds as milliseconds, rounded up.
pub fn read_ms(field: &str, ns: Option<i64>) -> Result<u64> {
    Ok(number::<u64>(field, ns)?.div_ceil(1_000_000))
}

/// Milliseconds as Docker's nanoseconds.
pub fn show_ns(ms: u64) -> i64 {
    signed(ms.saturating_mul(1_000_000))
}

pub(crate) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// A map that is empty if it is missing.
pub fn read_map(map: Option<HashMap<String, String>>) -> BTreeMap<String, String> {
    map.into_iter().flatten().collect()
}

pub(crate) fn show_map(map: &BTreeMap<String, String>) -> Option<HashMap<String, String>> {
    some(map.clone().into_iter().collect())
}
