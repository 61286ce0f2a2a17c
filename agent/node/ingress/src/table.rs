//! Which route a request takes: the most specific name first, then the longest path.

use std::borrow::Cow;
use std::collections::HashMap;

use model::http::path;

/// The path of HTTP-01 challenges (RFC 8555, section 8.3).
pub(crate) const CHALLENGES: &str = "/.well-known/acme-challenge";

/// The routes of a port.
#[derive(Debug)]
pub(crate) struct Table<T> {
    exact: HashMap<String, Paths<T>>,
    /// Keyed by the suffix after `*.`.
    below: HashMap<String, Paths<T>>,
    any: Paths<T>,
}

/// Prefixes, the longest first.
type Paths<T> = Vec<(String, T)>;

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self {
            exact: HashMap::new(),
            below: HashMap::new(),
            any: Vec::new(),
        }
    }
}

impl<T: Clone> Table<T> {
    /// Adds a route under each of its names. Skips and returns the names that already have a route
    /// for this path.
    pub(crate) fn add(&mut self, hosts: &[String], path_prefix: &str, target: &T) -> Vec<String> {
        if hosts.is_empty() {
            let added = insert(&mut self.any, path_prefix, target);
            return if added {
                Vec::new()
            } else {
                vec!["every host".to_owned()]
            };
        }

        let mut taken = Vec::new();
        for host in hosts {
            let paths = match host.strip_prefix("*.") {
                Some(suffix) => self.below.entry(suffix.to_owned()).or_default(),
                None => self.exact.entry(host.clone()).or_default(),
            };
            if !insert(paths, path_prefix, target) {
                taken.push(host.clone());
            }
        }
        taken
    }

    /// The route of a request. The host is in lower case and without port, and the path is
    /// [decoded](path::decode).
    pub(crate) fn find(&self, host: &str, path: &str) -> Option<&T> {
        if !self.exact.is_empty()
            && let Some(target) = self.exact.get(host).and_then(|paths| longest(paths, path))
        {
            return Some(target);
        }
        if !self.below.is_empty()
            && let Some((_, parent)) = host.split_once('.')
            && let Some(target) = self
                .below
                .get(parent)
                .and_then(|paths| longest(paths, path))
        {
            return Some(target);
        }
        longest(&self.any, path)
    }

    /// Returns whether `test` holds for any route.
    pub(crate) fn any(&self, test: impl Fn(&T) -> bool) -> bool {
        let named = self.exact.values().chain(self.below.values());
        named
            .flatten()
            .chain(&self.any)
            .any(|(_, target)| test(target))
    }

    /// Returns whether `test` holds for a route that some path of a host leads to.
    pub(crate) fn any_of_host(&self, host: &str, test: impl Fn(&T) -> bool) -> bool {
        let parent = host.split_once('.').map(|(_, parent)| parent);
        let by_wildcard = parent.and_then(|parent| self.below.get(parent));
        let lists = [self.exact.get(host), by_wildcard, Some(&self.any)];
        for (prefix, target) in lists.into_iter().flatten().flatten() {
            if test(target) {
                return true;
            }
            // This route takes all paths that are left.
            if prefix.is_empty() {
                break;
            }
        }
        false
    }
}

fn insert<T: Clone>(paths: &mut Paths<T>, prefix: &str, target: &T) -> bool {
    let prefix = path::key(prefix);
    if paths.iter().any(|(other, _)| *other == prefix) {
        return false;
    }
    let at = paths.partition_point(|(other, _)| other.len() >= prefix.len());
    paths.insert(at, (prefix, target.clone()));
    true
}

fn longest<'a, T>(paths: &'a Paths<T>, path: &str) -> Option<&'a T> {
    paths
        .iter()
        .find(|(prefix, _)| path::is_below(path, prefix))
        .map(|(_, target)| target)
}

/// The name in a `Host` header or an authority: without port and last dot, in lower case. `None` if
/// it is invalid.
pub(crate) fn host_name(authority: &str) -> Option<Cow<'_, str>> {
    let (name, port) = match authority.strip_prefix('[') {
        Some(rest) => {
            let (inside, after) = rest.split_once(']')?;
            let v6 = inside
                .bytes()
                .all(|byte| byte.is_ascii_hexdigit() || matches!(byte, b':' | b'.'));
            if !v6 {
                return None;
            }
            (
                &authority[..inside.len() + 2],
                if after.is_empty() {
                    None
                } else {
                    Some(after.strip_prefix(':')?)
                },
            )
        }
        None => match authority.split_once(':') {
            Some((name, port)) => (name, Some(port)),
            None => (authority, None),
        },
    };

    if port.is_some_and(|port| port.len() > 5 || !port.bytes().all(|byte| byte.is_ascii_digit())) {
        return None;
    }

    let name = name.strip_suffix('.').unwrap_or(name);
    let fine = |byte: u8| {
        byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'[' | b']' | b':')
    };
    if name.is_empty() || !name.bytes().all(fine) {
        return None;
    }

    Some(if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        Cow::Owned(name.to_ascii_lowercase())
    } else {
        Cow::Borrowed(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(routes: &[(&[&str], &str, &'static str)]) -> Table<&'static str> {
        let mut table = Table::default();
        for (hosts, path, target) in routes {
            let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
            assert!(table.add(&hosts, path, target).is_empty());
        }
        table
    }

    #[test]
    fn name_first_then_the_longest_path() {
        let table = table(&[
            (&[], "/", "any"),
            (&[], "/shared", "any shared"),
            (&["a.org"], "/", "a"),
            (&["a.org"], "/api", "a api"),
            (&["a.org"], "/api/v2", "a api v2"),
            (&["*.b.org"], "/", "below b"),
            (&["*.c.b.org"], "/", "below c"),
            (&["x.b.org"], "/only", "x only"),
        ]);
        let check = |host: &str, path: &str, expected: &str| {
            assert_eq!(table.find(host, path), Some(&expected), "{host}{path}");
        };
        check("a.org", "/", "a");
        check("a.org", "/apix", "a");
        check("a.org", "/api", "a api");
        check("a.org", "/api/", "a api");
        check("a.org", "/api/v1", "a api");
        check("a.org", "/api/v2/x", "a api v2");
        check("a.org", "/shared", "a");
        check("x.b.org", "/only/this", "x only");
        check("x.b.org", "/", "below b");
        check("y.x.b.org", "/", "any");
        check("y.c.b.org", "/", "below c");
        check("b.org", "/", "any");
        check("10.0.0.1", "/shared/x", "any shared");
        check("10.0.0.1", "*", "any");
    }

    #[test]
    fn a_duplicate_route_is_reported() {
        let mut table = Table::default();
        let hosts = ["a.org".to_owned(), "*.b.org".to_owned()];
        assert!(table.add(&hosts[..1], "/x", &1).is_empty());
        assert_eq!(table.add(&hosts, "/x/", &2), ["a.org"]);
        assert!(table.add(&[], "/x", &3).is_empty());
        assert_eq!(table.add(&[], "/x", &4), ["every host"]);
        assert_eq!(table.find("a.org", "/x"), Some(&1));
        assert_eq!(table.find("z.b.org", "/x"), Some(&2));
        assert_eq!(table.find("a.org", "/y"), None);
    }

    #[test]
    fn names_of_hosts() {
        fn check(authority: &str, expected: Option<&str>) {
            assert_eq!(host_name(authority).as_deref(), expected, "{authority}");
        }
        check("example.org", Some("example.org"));
        check("Example.ORG:8080", Some("example.org"));
        check("example.org.", Some("example.org"));
        check("10.0.0.1:80", Some("10.0.0.1"));
        check("[::1]:80", Some("[::1]"));
        check("[::1]", Some("[::1]"));
        check("", None);
        check(":80", None);
        check("a b", None);
        check("a/b", None);
        check("user@a", None);
        check("a:b", None);
        check("a:123456", None);
        check("[::1", None);
        check("[x]", None);
        check("[::1]x", None);
    }
}
