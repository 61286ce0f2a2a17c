//! Adding and removing elements of the lists of a spec. A new element replaces the one with the
//! same key.

use std::collections::BTreeMap;
use std::str::FromStr;

use model::MountSpec;
use spec::fields::pair;
use spec::network::ExtraHost;
use spec::{ParseError, environment};

use crate::failure::Failure;

/// Puts an item where one of the same key is, else at the end.
pub(super) fn put<T, K: PartialEq>(list: &mut Vec<T>, item: T, key: impl Fn(&T) -> K) {
    let new_key = key(&item);
    match list.iter_mut().find(|known| key(known) == new_key) {
        Some(known) => *known = item,
        None => list.push(item),
    }
}

/// Takes out what fits; refused where nothing does.
pub(super) fn take<T>(
    list: &mut Vec<T>,
    what: &str,
    name: &str,
    fits: impl Fn(&T) -> bool,
) -> Result<(), Failure> {
    let before = list.len();
    list.retain(|item| !fits(item));
    if list.len() == before {
        return Err(Failure::new(format!("the service has no {what} {name}")));
    }
    Ok(())
}

/// Puts `KEY=VALUE` texts into a map.
pub(super) fn put_pairs(
    map: &mut BTreeMap<String, String>,
    texts: &[String],
) -> Result<(), Failure> {
    for text in texts {
        let (key, value) = pair(text)?;
        map.insert(key, value);
    }
    Ok(())
}

pub(super) fn take_keys(
    map: &mut BTreeMap<String, String>,
    what: &str,
    keys: &[String],
) -> Result<(), Failure> {
    for key in keys {
        if map.remove(key).is_none() {
            return Err(Failure::new(format!("the service has no {what} {key}")));
        }
    }
    Ok(())
}

/// The name of `NAME=VALUE`.
pub(super) fn name_of(entry: &str) -> &str {
    entry.split('=').next().unwrap_or_default()
}

/// Puts `NAME=VALUE`, or `NAME` with the value that `ours` has, into the environment; a name that
/// is set nowhere is left out.
pub(super) fn put_environment(
    variables: &mut Vec<String>,
    texts: &[String],
    ours: &dyn Fn(&str) -> Option<String>,
) -> Result<(), Failure> {
    for entry in environment::resolve(texts, ours)? {
        environment::set(variables, entry);
    }
    Ok(())
}

/// A text as it was typed, once it is sure that nodes can read it.
pub(super) fn checked<T: FromStr<Err = ParseError>>(text: &str) -> Result<String, ParseError> {
    text.parse::<T>().map(|_| text.to_owned())
}

/// `NAME:ADDRESS` or `NAME=ADDRESS`, as a line of /etc/hosts.
pub(super) fn host(text: &str) -> Result<String, ParseError> {
    let host: ExtraHost = text.parse()?;
    Ok(host.to_string())
}

/// `--mount`.
pub(super) fn mount(text: &str) -> Result<MountSpec, ParseError> {
    let mount = spec::mount::MountSpec::parse_mount(text, None)?;
    if mount.subpath.is_some() && mount.image().is_none() {
        let why = "a service can only mount a whole volume";
        return Err(ParseError::new(
            "mount",
            text,
            why,
            "source=data,target=/data",
        ));
    }
    Ok(mount.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_replace_those_of_the_same_name() {
        fn check(texts: &[&str], expected: Option<&[&str]>) {
            let mut environment = vec!["A=1".to_owned(), "B=2".to_owned()];
            let texts: Vec<String> = texts.iter().map(|text| (*text).to_owned()).collect();
            let ours = |name: &str| (name == "HOME").then(|| "/root".to_owned());
            let put = put_environment(&mut environment, &texts, &ours);
            let read = put.is_ok().then_some(environment);
            let expected: Option<Vec<String>> =
                expected.map(|texts| texts.iter().map(|text| (*text).to_owned()).collect());
            assert_eq!(read, expected, "{texts:?}");
        }
        check(&["A=3", "C=4"], Some(&["A=3", "B=2", "C=4"]));
        check(&["HOME", "NOWHERE"], Some(&["A=1", "B=2", "HOME=/root"]));
        check(&["=x"], None);
        check(&["a b=x"], None);
    }

    #[test]
    fn hosts_are_read() {
        assert_eq!(host("db:10.0.0.7").as_deref(), Ok("db:10.0.0.7"));
        assert_eq!(host("db=[::1]").as_deref(), Ok("db:::1"));
        assert!(host("db").is_err());
        assert!(host("db:there").is_err());
    }
}
