//! Labels of a service that configure HTTP routing.

mod conflict;
mod invalid_value;
mod labels;
mod maintenance;
mod options;
mod page;
pub mod path;
mod probes;
mod responses;
mod users;

use std::collections::BTreeMap;
use std::time::Duration;

pub use conflict::{Conflict, Site};
pub use labels::{
    KEYS, PREFIX, is_of_host_name, keep_secrets, label, names_secret, rules, secrets, split_label,
};
pub use maintenance::{InvalidPage, Maintenance, has_maintenance_page, with_maintenance};
pub use options::{ForwardAuth, RateLimit, RouteOptions};
pub use page::{Page, PageBody, Shortfall, is_installer_word};
pub use probes::{PageProbes, UsualPage};
pub use responses::ResponseCounts;
pub use users::{UsersError, users};

use invalid_value::InvalidValue;

use crate::site::{Authority, is_private_name};

/// The port that never has TLS. A site with TLS redirects from it, and answers ACME challenges
/// there.
pub const PLAIN_PORT: u16 = 80;
/// The default port of HTTPS.
pub const TLS_PORT: u16 = 443;

/// Labels that are not valid HTTP rules.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RulesError {
    /// An unknown label, and the known ones.
    #[error("unknown label {0}: use one of {1}")]
    Unknown(String, String),
    /// A label, and what is wrong with it.
    #[error("label {0}: {1}")]
    Invalid(String, String),
    /// The label of the certificate or of the key is empty.
    #[error("labels {PREFIX}tls.certificate and {PREFIX}tls.key must each name a secret")]
    EmptySecret,
    /// Only one of certificate and key is given.
    #[error("labels {PREFIX}tls.certificate and {PREFIX}tls.key must be used together")]
    OneSecret,
}

/// A host name or a path that requests can't be routed by.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RouteError {
    /// An invalid host name, and advice.
    #[error("{0:?} is not a valid host name: {1}")]
    Host(String, &'static str),
    /// The path is relative.
    #[error("{0:?} does not begin with /")]
    RelativePath(String),
    /// The path has a character that is not allowed.
    #[error(
        "{0:?} is not a valid path: use a prefix without .., ?, # and *, and encode other characters with %"
    )]
    Path(String),
}

/// The HTTP routing rules of one site of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRules {
    /// `mini.http.host`: names in lower case, where `*` stands for one label; none for every
    /// name.
    pub hosts: Vec<String>,
    /// `mini.http.path`: the prefix of the paths that the site serves.
    pub path_prefix: String,
    /// `mini.http.port`: the port of the tasks, in place of the targets of the published ports.
    pub port: Option<u16>,
    /// `mini.http.tls.certificate` and `mini.http.tls.key`: the secrets for TLS.
    pub tls: Option<TlsSecrets>,
    /// `mini.http.retries`: how often a request may be retried.
    pub retries: u32,
    /// `mini.http.timeout`: the timeout for the head of a response, in milliseconds.
    pub timeout_ms: u64,
    /// `mini.http.protocol`: the protocol that the tasks speak.
    pub protocol: HttpProtocol,
    /// `mini.http.tls`: who issues a certificate for each name.
    pub automatic: BTreeMap<String, Authority>,
    /// `mini.http.basic-auth`: the secret with the [`users()`].
    pub basic_auth: Option<String>,
    /// `mini.http.error-margin`: by how many percentage points an update may raise the error rate.
    pub error_margin: u32,
    /// `mini.http.keep-old`: how long one old task stays in reserve after an update.
    pub keep_old: Option<Duration>,
    /// The options that the site's other labels set.
    pub options: RouteOptions,
}

/// What a task is spoken to in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HttpProtocol {
    /// HTTP/1.1.
    #[default]
    Http1,
    /// HTTP/2 without TLS.
    H2c,
    /// HTTP/1.1 over TLS.
    Https,
    /// HTTP/2 over TLS.
    H2,
}

/// Names of the secrets that hold a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSecrets {
    /// The certificate chain, in PEM.
    pub certificate: String,
    /// The private key, in PEM.
    pub key: String,
}

/// Nodes get the certificates of a service again whenever one of its tasks changes.
const MAX_AUTOMATIC_NAMES: usize = 100;
/// A request may be the reason why its task has died, and then each retry takes down another one.
const DEFAULT_RETRIES: u32 = 1;
const MAX_RETRIES: u32 = 10;
const DEFAULT_TIMEOUT_MS: u64 = 60_000;
const MAX_TIMEOUT_MS: u64 = 24 * 60 * 60 * 1000;

impl Default for HttpRules {
    fn default() -> Self {
        Self {
            hosts: Vec::new(),
            path_prefix: "/".to_owned(),
            port: None,
            tls: None,
            retries: DEFAULT_RETRIES,
            timeout_ms: DEFAULT_TIMEOUT_MS,
            protocol: HttpProtocol::Http1,
            automatic: BTreeMap::new(),
            basic_auth: None,
            error_margin: 1,
            keep_old: None,
            options: RouteOptions::default(),
        }
    }
}

impl HttpRules {
    /// Whether its ports have TLS, except [`PLAIN_PORT`].
    pub fn has_tls(&self) -> bool {
        self.tls.is_some() || !self.automatic.is_empty()
    }

    /// Returns the site's host names, and those that redirect to it.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.hosts.iter().chain(&self.options.redirect_from)
    }

    /// The names of the secrets that the ingress needs.
    pub fn secrets(&self) -> impl Iterator<Item = &String> {
        self.tls
            .iter()
            .flat_map(|tls| [&tls.certificate, &tls.key])
            .chain(&self.basic_auth)
    }

    /// Returns whether the key is known. Keys come in alphabetical order, so `tls` follows the
    /// names.
    fn set(&mut self, key: &str, value: &str) -> Result<bool, InvalidValue> {
        match (key, value) {
            ("host", _) => self.hosts = hosts(value)?,
            ("path", _) => self.path_prefix = path(value)?,
            ("retries", _) => self.retries = up_to(MAX_RETRIES, value)?,
            ("timeout", _) => self.timeout_ms = time_limit(1, value)?,
            ("protocol", "http1") => self.protocol = HttpProtocol::Http1,
            ("protocol", "h2c") => self.protocol = HttpProtocol::H2c,
            ("protocol", "https") => self.protocol = HttpProtocol::Https,
            ("protocol", "h2") => self.protocol = HttpProtocol::H2,
            ("protocol", _) => {
                return Err(InvalidValue::Protocol {
                    value: value.to_owned(),
                });
            }
            ("port", _) => match value.parse() {
                Ok(port @ 1..) => self.port = Some(port),
                _ => {
                    return Err(InvalidValue::Port {
                        value: value.to_owned(),
                    });
                }
            },
            ("tls", _) => self.automatic = self.authorities(value)?,
            ("tls.certificate" | "tls.key", _) => {}
            ("basic-auth", _) if value.is_empty() || value.contains(':') => {
                return Err(InvalidValue::BasicAuth);
            }
            ("basic-auth", _) => self.basic_auth = Some(value.to_owned()),
            ("error-margin", _) => self.error_margin = up_to(100, value.trim_end_matches('%'))?,
            ("keep-old", _) => {
                let time = Duration::from_millis(time_limit(0, value)?);
                self.keep_old = (!time.is_zero()).then_some(time);
            }
            _ => return self.options.set(key, value),
        }
        Ok(true)
    }

    fn authorities(&self, choice: &str) -> Result<BTreeMap<String, Authority>, InvalidValue> {
        if self.hosts.is_empty() || self.names().count() > MAX_AUTOMATIC_NAMES {
            return Err(InvalidValue::NumberOfNames {
                most: MAX_AUTOMATIC_NAMES,
            });
        }
        let of = |name: &String| match (choice, is_private_name(name)) {
            ("internal", _) | ("auto", true) => Ok((name.clone(), Authority::Internal)),
            ("acme" | "auto", _) => Ok((name.clone(), Authority::Acme)),
            _ => Err(InvalidValue::Authority {
                choice: choice.to_owned(),
            }),
        };
        self.names().map(of).collect()
    }

    /// A label that can't have an effect together with the others, and why.
    fn contradiction(&self) -> Option<(&'static str, &'static str)> {
        let options = &self.options;
        let is_guarded = self.basic_auth.is_some()
            || options.forward_auth.is_some()
            || !options.allow.is_empty();
        let is_outside = |prefix: &String| !path::is_below(prefix, &path::key(&self.path_prefix));

        Some(if self.tls.is_some() && !self.automatic.is_empty() {
            ("tls", "can't be combined with a certificate from secrets")
        } else if !options.redirect_from.is_empty()
            && self.hosts.first().is_none_or(|host| host.starts_with('*'))
        {
            ("redirect-from", "needs a first `host` without * to lead to")
        } else if options
            .redirect_from
            .iter()
            .any(|host| self.hosts.contains(host))
        {
            ("redirect-from", "has a name that is in `host` too")
        } else if !options.protect.is_empty() && !is_guarded {
            ("protect", "needs `allow`, `basic-auth` or `forward-auth`")
        } else if options.protect.iter().any(is_outside) {
            ("protect", "its paths must begin with `path`")
        } else if !options.forward_auth_headers.is_empty() && options.forward_auth.is_none() {
            ("forward-auth-headers", "needs `forward-auth`")
        } else if options.proxy_protocol && options.trusted_proxies.is_empty() {
            ("proxy-protocol", "needs `trusted-proxies`")
        } else if options.strip_prefix && self.path_prefix == "/" {
            ("strip-prefix", "needs a `path` to strip")
        } else {
            return None;
        })
    }
}

fn up_to(most: u32, value: &str) -> Result<u32, InvalidValue> {
    value
        .parse()
        .ok()
        .filter(|number| *number <= most)
        .ok_or_else(|| InvalidValue::Number {
            value: value.to_owned(),
            most,
        })
}

fn time_limit(least_ms: u64, value: &str) -> Result<u64, InvalidValue> {
    spec::duration::milliseconds(value)
        .ok()
        .filter(|ms| (least_ms..=MAX_TIMEOUT_MS).contains(ms))
        .ok_or_else(|| InvalidValue::TimeLimit {
            value: value.to_owned(),
        })
}

fn hosts(list: &str) -> Result<Vec<String>, RouteError> {
    let mut hosts: Vec<String> = Vec::new();
    for host in list.split(',') {
        let host = host.trim().to_ascii_lowercase();
        check_host(&host)?;
        if !hosts.contains(&host) {
            hosts.push(host);
        }
    }
    Ok(hosts)
}

/// Accepts names and addresses that clients can request, such as `example.org`, `*.example.org` or
/// `10.0.0.1`.
pub fn check_host(host: &str) -> Result<(), RouteError> {
    let name = host.strip_prefix("*.").unwrap_or(host);
    let part_is_fine = |part: &str| {
        (1..=63).contains(&part.len())
            && part
                .bytes()
                .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'))
    };
    if name.len() <= 253 && name.split('.').all(part_is_fine) {
        return Ok(());
    }

    let hint = match host {
        "*" => "remove it to match every name",
        _ if host.contains(':') => "remove the scheme and port",
        _ if host.contains('*') => {
            "* can only stand for the first part of a name, as in *.example.org"
        }
        _ if !host.is_ascii() => "use its xn-- form",
        _ => "use names such as example.org,*.example.org",
    };
    Err(RouteError::Host(host.to_owned(), hint))
}

fn path(value: &str) -> Result<String, RouteError> {
    check_path(value)?;
    let shortened = value.trim_end_matches('/');
    Ok(if shortened.is_empty() { "/" } else { shortened }.to_owned())
}

/// Accepts paths with which requests can begin.
pub fn check_path(path: &str) -> Result<(), RouteError> {
    if !path.starts_with('/') {
        return Err(RouteError::RelativePath(path.to_owned()));
    }
    let fine = |byte: u8| byte.is_ascii_graphic() && !matches!(byte, b'?' | b'#' | b'"' | b'*');
    if path.bytes().all(fine) && path::decode(path).is_some() {
        return Ok(());
    }
    Err(RouteError::Path(path.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str = "mini.http.host";
    const PATH: &str = "mini.http.path";
    const RETRIES: &str = "mini.http.retries";
    const TIMEOUT: &str = "mini.http.timeout";
    const PROTOCOL: &str = "mini.http.protocol";
    const CERTIFICATE: &str = "mini.http.tls.certificate";
    const KEY: &str = "mini.http.tls.key";

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn labels_are_read() {
        fn check(pairs: &[(&str, &str)], expected: HttpRules) {
            assert_eq!(rules(&labels(pairs)), Ok(vec![expected]), "{pairs:?}");
        }
        let usual = HttpRules::default;
        check(&[], usual());
        check(&[("com.example.http", "x"), ("mini.other", "y")], usual());
        check(
            &[(HOST, "Example.org, *.example.org,example.org")],
            HttpRules {
                hosts: vec!["example.org".to_owned(), "*.example.org".to_owned()],
                ..usual()
            },
        );
        for (given, expected) in [("/api/", "/api"), ("/", "/"), ("//", "/"), ("/a/b", "/a/b")] {
            check(
                &[(PATH, given)],
                HttpRules {
                    path_prefix: expected.to_owned(),
                    ..usual()
                },
            );
        }
        for (given, timeout_ms) in [
            ("1ms", 1),
            ("30s", 30_000),
            ("5m", 300_000),
            ("24h", 86_400_000),
        ] {
            check(
                &[(TIMEOUT, given)],
                HttpRules {
                    timeout_ms,
                    ..usual()
                },
            );
        }
        check(
            &[(RETRIES, "0"), (PROTOCOL, "h2c")],
            HttpRules {
                retries: 0,
                protocol: HttpProtocol::H2c,
                ..usual()
            },
        );
        check(
            &[(CERTIFICATE, "site.crt"), (KEY, "site.key")],
            HttpRules {
                tls: Some(TlsSecrets {
                    certificate: "site.crt".to_owned(),
                    key: "site.key".to_owned(),
                }),
                ..usual()
            },
        );
    }

    #[test]
    fn mistakes_are_named() {
        fn check(pairs: &[(&str, &str)], expected: &str) {
            let refused = rules(&labels(pairs)).expect_err(expected).to_string();
            assert!(refused.contains(expected), "{pairs:?}: {refused}");
        }
        check(&[("mini.http.hosts", "a")], "unknown label mini.http.hosts");
        check(&[(HOST, "")], "is not a valid host name");
        check(&[(HOST, "a..b")], "is not a valid host name");
        check(&[(HOST, "*")], "remove it to match every name");
        check(
            &[(HOST, "http://example.org")],
            "remove the scheme and port",
        );
        check(&[(HOST, "example.org:80")], "remove the scheme and port");
        check(
            &[(HOST, "a.*.org")],
            "* can only stand for the first part of a name",
        );
        check(&[(HOST, "bücher.example")], "xn--");
        check(&[(PATH, "api")], "does not begin with /");
        check(&[(PATH, "/a?b")], "is not a valid path");
        check(&[(PATH, "/a b")], "is not a valid path");
        check(&[(RETRIES, "11")], "is not a number from 0 to 10");
        check(&[(RETRIES, "-1")], "is not a number from 0 to 10");
        check(&[(TIMEOUT, "30")], "is not a valid duration");
        check(&[(TIMEOUT, "0s")], "is not a valid duration");
        check(&[(TIMEOUT, "25h")], "is not a valid duration");
        check(
            &[(TIMEOUT, "99999999999999999999h")],
            "is not a valid duration",
        );
        check(&[(PROTOCOL, "h3")], "is not http1, h2c, https or h2");
        check(&[(CERTIFICATE, "a")], "must be used together");
        check(&[(CERTIFICATE, "a"), (KEY, "")], "must each name a secret");
    }

    #[test]
    fn options_that_would_do_nothing_are_refused() {
        for (given, expected) in [
            ("tls=auto", "names in `host`"),
            ("host=a.org tls=on", "is not auto"),
            ("host=a tls=auto tls.key=k tls.certificate=c", "combined"),
            ("host=*.a redirect-from=b", "without *"),
            ("host=a redirect-from=a", "in `host` too"),
            ("protect=/a", "needs `allow`"),
            ("allow=::1 path=/b protect=/a", "must begin with"),
            ("allow=", "not an address"),
            ("proxy-protocol=true", "needs"),
            ("strip-prefix=true", "needs"),
            ("basic-auth=me:word", "must name a secret"),
            ("forward-auth=auth:9091", "not a URL"),
            ("forward-auth-headers=a", "needs"),
            ("rate-limit=0/s", "not a rate"),
            ("rate-limit=1/0s", "not a rate"),
            ("max-body=0", "above 0"),
            ("headers.Content-Length=1", "belongs to"),
            ("headers.a=b\nc", "one line"),
            ("hsts=yes", "365d"),
            ("path=/a/../b", "not a valid path"),
            ("port=0", "not a port"),
            ("host=a 3.host=b", "no site has the number 2"),
            ("host=a 2.host=a", "same host and path as site 1"),
            ("host=a 2.host=b 2.error-margin=3", "whole service"),
            ("host=a 2.host=b 2.retries=x", "mini.http.2.retries"),
            ("host=a 02.host=b", "unknown label"),
        ] {
            let pairs = given.split(' ').filter_map(|word| word.split_once('='));
            let labels = pairs.map(|(key, value)| (format!("{PREFIX}{key}"), value.to_owned()));
            let refused = rules(&labels.collect()).expect_err(given).to_string();
            assert!(refused.contains(expected), "{given}: {refused}");
        }
        for key in KEYS {
            assert_ne!(HttpRules::default().set(key, ""), Ok(false), "{key}");
        }
    }

    #[test]
    fn every_name_gets_the_authority_that_can_sign_it() {
        let given = [
            (HOST, "a.org,*.a.localhost,10.0.0.1,box"),
            ("mini.http.redirect-from", "www.a.org"),
            ("mini.http.tls", "auto"),
        ];
        let mut found = rules(&labels(&given)).unwrap().remove(0).automatic;
        assert_eq!(found.len(), 5);
        found.retain(|_, by| *by == Authority::Acme);
        assert_eq!(found.keys().collect::<Vec<_>>(), ["a.org", "www.a.org"]);
    }
}
