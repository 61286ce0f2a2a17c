//! Filters of lists: `-f KEY=VALUE` on the command line, `filters` in the Docker Engine API.

/// A filter that can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    /// A text without `=`, and a known key.
    #[error("invalid filter {0:?}: use KEY=VALUE, such as {1}=...")]
    NoValue(String, String),
    /// The key, and the known ones.
    #[error("unknown filter {0:?}: use one of {1}")]
    UnknownKey(String, String),
    /// This key was given with different values.
    #[error("invalid filter {0}: give it only one value")]
    SeveralValues(String),
    /// The key of a switch, and its value.
    #[error("invalid filter {0}={1}: use true or false")]
    NotBoolean(String, String),
    /// The key, its value, and the known values.
    #[error("invalid filter {0}={1}: use one of {2}")]
    UnknownValue(String, String, String),
}

/// One filter as typed.
#[derive(Debug, Clone, PartialEq)]
pub struct Filter {
    /// The property that is compared, such as `name`.
    pub key: String,
    /// The value that it must have.
    pub value: String,
}

impl Filter {
    /// Reads `KEY=VALUE` where the key is one of `known`.
    pub fn parse(text: &str, known: &[&str]) -> Result<Self, FilterError> {
        let (key, value) = text
            .split_once('=')
            .ok_or_else(|| FilterError::NoValue(text.to_owned(), known[0].to_owned()))?;
        Filter::new(key, value, known)
    }

    /// Creates a filter. Fails if `key` is not one of `known`.
    pub fn new(key: &str, value: &str, known: &[&str]) -> Result<Self, FilterError> {
        if !known.contains(&key) {
            return Err(FilterError::UnknownKey(key.to_owned(), known.join(", ")));
        }
        Ok(Filter {
            key: key.to_owned(),
            value: value.to_owned(),
        })
    }
}

/// Reads all filters of a command line.
pub fn parse_all(texts: &[String], known: &[&str]) -> Result<Vec<Filter>, FilterError> {
    texts
        .iter()
        .map(|text| Filter::parse(text, known))
        .collect()
}

/// The value of a filter that can have only one. `keys` are its names.
pub fn only<'a>(filters: &'a [Filter], keys: &[&str]) -> Result<Option<&'a str>, FilterError> {
    let mut found = filters
        .iter()
        .filter(|filter| keys.contains(&filter.key.as_str()));
    let first = found.next().map(|filter| filter.value.as_str());
    match found.find(|other| Some(other.value.as_str()) != first) {
        Some(Filter { key, .. }) => Err(FilterError::SeveralValues(key.clone())),
        None => Ok(first),
    }
}

/// The value of a filter that is true or false, if it is given.
pub fn switch(filters: &[Filter], key: &str) -> Result<Option<bool>, FilterError> {
    let parse = |value: &str| match value.to_ascii_lowercase().as_str() {
        "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        other => Err(FilterError::NotBoolean(key.to_owned(), other.to_owned())),
    };
    only(filters, &[key])?.map(parse).transpose()
}

/// Fails if a filter with this key has a value that is not `known`.
pub fn check_values(filters: &[Filter], key: &str, known: &[&str]) -> Result<(), FilterError> {
    let is_unknown =
        |filter: &&Filter| filter.key == key && !known.contains(&filter.value.as_str());
    match filters.iter().find(is_unknown).cloned() {
        Some(Filter { key, value }) => Err(FilterError::UnknownValue(key, value, known.join(", "))),
        None => Ok(()),
    }
}

/// Whether an object matches. One filter of each key must match, but all filters for labels.
pub fn passes(filters: &[Filter], holds: impl Fn(&str, &str) -> bool) -> bool {
    filters.iter().all(|filter| match filter.key.as_str() {
        "label" => holds("label", &filter.value),
        key => filters
            .iter()
            .any(|other| other.key == key && holds(key, &other.value)),
    })
}

/// Whether `labels` have `KEY` or `KEY=VALUE`.
pub fn has_label<'a>(
    labels: impl IntoIterator<Item = (&'a String, &'a String)>,
    filter: &str,
) -> bool {
    let (key, value) = match filter.split_once('=') {
        Some((key, value)) => (key, Some(value)),
        None => (filter, None),
    };
    labels
        .into_iter()
        .any(|(name, text)| name == key && value.is_none_or(|value| value == text))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn filters_are_read() {
        fn check(text: &str, expected: Option<(&str, &str)>) {
            let read = Filter::parse(text, &["name", "label"]).ok();
            let read = read
                .as_ref()
                .map(|filter| (filter.key.as_str(), filter.value.as_str()));
            assert_eq!(read, expected, "{text}");
        }
        check("name=web", Some(("name", "web")));
        check("label=a=b", Some(("label", "a=b")));
        check("name=", Some(("name", "")));
        check("name", None);
        check("color=red", None);
    }

    #[test]
    fn alternatives_and_conditions() {
        fn check(texts: &[&str], expected: bool) {
            let labels: BTreeMap<String, String> = [("a".to_owned(), "1".to_owned())].into();
            let filters: Vec<Filter> = texts
                .iter()
                .map(|text| Filter::parse(text, &["name", "label", "status"]).unwrap())
                .collect();
            let passed = passes(&filters, |key, value| match key {
                "name" => value == "web",
                "status" => value == "running",
                _ => has_label(&labels, value),
            });
            assert_eq!(passed, expected, "{texts:?}");
        }
        check(&[], true);
        check(&["name=web"], true);
        check(&["name=db"], false);
        check(&["name=db", "name=web"], true);
        check(&["name=web", "status=exited"], false);
        check(&["label=a"], true);
        check(&["label=a=1"], true);
        check(&["label=a=2"], false);
        check(&["label=a", "label=b"], false);
    }
}
