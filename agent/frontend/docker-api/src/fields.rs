//! Reads a JSON object field by field, so that what is left over can be reported. Pure.
//!
//! It follows Go, for which Docker's clients are written: names match in any case, and null is the
//! same as a missing field. Most clients send all fields that they know, so a zero value, such as
//! `""`, `0` or `[]`, means that an option is not set.

use std::fmt::Display;
use std::str::FromStr;

use docker_objects::any_case;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::error::{ApiError, Result};

/// The fields of an object that have not been read yet.
#[derive(Debug)]
pub(crate) struct Fields {
    /// Such as `HostConfig.`, for messages.
    prefix: String,
    unread: Map<String, Value>,
}

impl Fields {
    pub(crate) fn new(body: Map<String, Value>) -> Fields {
        Fields {
            prefix: String::new(),
            unread: body,
        }
    }

    /// An error about a field.
    pub(crate) fn invalid(&self, name: &str, why: impl Display) -> ApiError {
        ApiError::invalid(format!("{}{name}: {why}", self.prefix))
    }

    /// Looks at a field without reading it.
    pub(crate) fn peek(&self, name: &str) -> Option<&Value> {
        let mut fields = self.unread.iter();
        let found = fields.find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value)
    }

    /// A field of any type; its default if it is missing.
    pub(crate) fn get<T: DeserializeOwned + Default>(&mut self, name: &str) -> Result<T> {
        match self.take(name) {
            Value::Null => Ok(T::default()),
            value => any_case::from_value(value).map_err(|error| self.invalid(name, error)),
        }
    }

    /// A field, unless it has the zero value of its type.
    pub(crate) fn nonzero<T>(&mut self, name: &str) -> Result<Option<T>>
    where
        T: DeserializeOwned + Default + PartialEq,
    {
        Ok(Some(self.get(name)?).filter(|value| *value != T::default()))
    }

    /// A text in one of the notations of `spec`, unless it is empty.
    pub(crate) fn parsed<T: FromStr<Err: Display>>(&mut self, name: &str) -> Result<Option<T>> {
        let text: Option<String> = self.nonzero(name)?;
        text.map(|text| self.parse(name, &text)).transpose()
    }

    /// A list of such texts.
    pub(crate) fn parsed_list<T: FromStr<Err: Display>>(&mut self, name: &str) -> Result<Vec<T>> {
        let texts: Vec<String> = self.get(name)?;
        texts.iter().map(|text| self.parse(name, text)).collect()
    }

    /// Parses a text that was made from the field `name`.
    pub(crate) fn parse<T: FromStr<Err: Display>>(&self, name: &str, text: &str) -> Result<T> {
        text.parse().map_err(|error| self.invalid(name, error))
    }

    /// A command line: a list of words, or a single word.
    pub(crate) fn words(&mut self, name: &str) -> Result<Option<Vec<String>>> {
        match self.peek(name) {
            Some(Value::String(_)) => Ok(Some(vec![self.get(name)?])),
            _ => self.get(name),
        }
    }

    /// The keys of an object that stands for a set.
    pub(crate) fn keys(&mut self, name: &str) -> Result<Vec<String>> {
        Ok(self.object(name)?.names())
    }

    /// The names of the unread fields.
    pub(crate) fn names(&self) -> Vec<String> {
        self.unread.keys().cloned().collect()
    }

    /// An object, which is empty if it is missing.
    pub(crate) fn object(&mut self, name: &str) -> Result<Fields> {
        Ok(Fields {
            unread: self.get(name)?,
            prefix: format!("{}{name}.", self.prefix),
        })
    }

    /// A list of objects.
    pub(crate) fn objects(&mut self, name: &str) -> Result<Vec<Fields>> {
        let objects: Vec<Map<String, Value>> = self.get(name)?;
        let objects = objects
            .into_iter()
            .enumerate()
            .map(|(index, unread)| Fields {
                prefix: format!("{}{name}[{index}].", self.prefix),
                unread,
            });
        Ok(objects.collect())
    }

    /// Fails if one of these options is set.
    pub(crate) fn refuse(&mut self, names: &[&str], why: &str) -> Result<()> {
        match names.iter().find(|name| !is_zero(&self.take(name))) {
            Some(name) => Err(ApiError::invalid(format!(
                "{}{name} is not supported: {why}",
                self.prefix
            ))),
            None => Ok(()),
        }
    }

    /// Fails unless a text is empty or one of `supported`.
    pub(crate) fn only(&mut self, name: &str, supported: &[&str], why: &str) -> Result<()> {
        match self.nonzero::<String>(name)? {
            Some(value) if !supported.contains(&value.as_str()) => {
                Err(self.invalid(name, format!("{value:?} is not supported: {why}")))
            }
            _ => Ok(()),
        }
    }

    /// Skips fields that mean nothing to an engine.
    pub(crate) fn skip(&mut self, names: &[&str]) {
        for name in names {
            self.take(name);
        }
    }

    /// Adds a warning for each option that is set and was not read.
    pub(crate) fn finish(self, warnings: &mut Vec<String>) {
        let set = self.unread.iter().filter(|(_, value)| !is_zero(value));
        warnings.extend(set.map(|(name, _)| format!("{}{name} has no effect here", self.prefix)));
    }

    fn take(&mut self, name: &str) -> Value {
        let key = if self.unread.contains_key(name) {
            Some(name.to_owned())
        } else {
            self.unread
                .keys()
                .find(|key| key.eq_ignore_ascii_case(name))
                .cloned()
        };
        let value = key.and_then(|key| self.unread.remove(&key));
        value.unwrap_or_default()
    }
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(set) => !set,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}
