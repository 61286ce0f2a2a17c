//! The parameters after `?`. Pure.

use std::collections::BTreeMap;
use std::str::FromStr;

use jiff::Timestamp;
use serde::Deserialize;
use spec::filter::Filter;

use crate::error::{ApiError, Result};

/// The parameters of a request.
#[derive(Debug, Clone, Default)]
pub(crate) struct Query(Vec<(String, String)>);

/// The values of one filter. The docker command sends an object, docker-py a list.
#[derive(Deserialize)]
#[serde(untagged)]
enum FilterValues {
    List(Vec<String>),
    Object(BTreeMap<String, bool>),
}

impl Query {
    pub(crate) fn parse(text: &str) -> Query {
        let pairs = form_urlencoded::parse(text.as_bytes());
        Query(pairs.into_owned().collect())
    }

    /// Keeps only the parameters with these names.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.0.retain(|(name, _)| is_kept(name));
    }

    /// Returns all values of a parameter, including empty ones.
    pub(crate) fn all<'a>(&'a self, name: &str) -> Vec<&'a str> {
        let pairs = self.0.iter().filter(|(key, _)| key == name);
        pairs.map(|(_, value)| value.as_str()).collect()
    }

    /// The first value of a parameter, unless it is empty.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        let first = self.all(name).into_iter().next();
        first.filter(|value| !value.is_empty())
    }

    /// A boolean that is false by default.
    pub(crate) fn flag(&self, name: &str) -> bool {
        self.flag_or(name, false)
    }

    /// A boolean. As in Docker, everything is true except the empty text, `0`, `no`, `false` and
    /// `none`, in any case.
    pub(crate) fn flag_or(&self, name: &str, default: bool) -> bool {
        self.all(name).first().map_or(default, |value| {
            let value = value.trim().to_ascii_lowercase();
            !matches!(value.as_str(), "" | "0" | "no" | "false" | "none")
        })
    }

    /// A whole number.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let parse = |text: &str| text.parse().map_err(|_| invalid(name, text, "number"));
        self.text(name).map(parse).transpose()
    }

    /// A time: seconds since 1970, with an optional fraction, or RFC 3339. Zero means none.
    pub(crate) fn time(&self, name: &str) -> Result<Option<Timestamp>> {
        let parse = |text| parse_time(text).ok_or_else(|| invalid(name, text, "Unix time"));
        let time = self.text(name).map(parse).transpose()?;
        Ok(time.filter(|time| *time > Timestamp::UNIX_EPOCH))
    }

    /// The parameters `h` and `w`: rows and columns.
    pub(crate) fn terminal_size(&self) -> Result<(u16, u16)> {
        let size = self.number("h")?.zip(self.number("w")?);
        size.ok_or_else(|| ApiError::invalid("the parameters h and w are both needed"))
    }

    /// The parameter `filters`, for [`spec::filter::passes`]. Fails for a key that is not `known`.
    pub(crate) fn filters(&self, known: &[&str]) -> Result<Vec<Filter>> {
        let text = self.text("filters").unwrap_or("null");
        let keys: Option<BTreeMap<String, Option<FilterValues>>> = serde_json::from_str(text)
            .map_err(|_| invalid("filters", text, "JSON object with lists of strings"))?;
        let mut filters = Vec::new();
        for (key, values) in keys.unwrap_or_default() {
            // An unknown key is refused even if it has no values.
            Filter::new(&key, "", known).map_err(ApiError::invalid)?;
            let values = match values {
                Some(FilterValues::List(values)) => values,
                Some(FilterValues::Object(values)) => values.into_keys().collect(),
                None => Vec::new(),
            };
            for value in values {
                filters.push(Filter {
                    key: key.clone(),
                    value,
                });
            }
        }
        Ok(filters)
    }
}

fn invalid(name: &str, value: &str, expected: &str) -> ApiError {
    ApiError::invalid(format!(
        "invalid parameter {name}: {value:?} is not a valid {expected}"
    ))
}

/// Reads seconds since 1970, with an optional fraction, or RFC 3339.
fn parse_time(text: &str) -> Option<Timestamp> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    match seconds.parse() {
        Ok(seconds) => Timestamp::new(seconds, format!("{fraction:0<9.9}").parse().ok()?).ok(),
        Err(_) => text.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn booleans_have_many_spellings() {
        let query = Query::parse("a=1&b=True&c=yes&d=0&e=False&f=none&g=&h=no");
        let flags = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|name| query.flag_or(name, true));
        assert_eq!(flags, [true, true, true, false, false, false, false, false]);
        assert!(query.flag_or("absent", true) && !query.flag("absent"));
    }

    #[test]
    fn filters_are_lists_or_objects() {
        let read = |json: &str| Query::parse(&format!("filters={json}")).filters(&["label"]);
        let expected = Ok(vec![Filter::new("label", "a=b", &["label"]).unwrap()]);
        assert_eq!(read(r#"{"label":["a=b"]}"#), expected);
        assert_eq!(read(r#"{"label":{"a=b":true}}"#), expected);
        assert_eq!(read(""), Ok(Vec::new()));
        assert!(read(r#"{"size":["1"]}"#).is_err_and(|error| error.message.contains("size")));
        assert!(read("label").is_err_and(|error| error.status == 400));
    }

    #[test]
    fn times_and_numbers_name_their_parameter() {
        let query = Query::parse("a=100.5&b=0&c=1970-01-01T00:01:40.5Z&d=soon");
        let expected = Ok(Timestamp::new(100, 500_000_000).ok());
        assert_eq!(query.time("a"), expected);
        assert_eq!(query.time("b"), Ok(None));
        assert_eq!(query.time("c"), expected);
        assert!(query.time("d").unwrap_err().message.contains(" d:"));
        assert!(query.number::<u8>("d").unwrap_err().message.contains(" d:"));
    }
}
