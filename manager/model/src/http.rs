//! Labels of a service that configure HTTP routing.

use std::collections::BTreeMap;

/// Labels that are not valid HTTP rules.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RulesError {
    /// An unknown label, and the known ones.
    #[error("unknown label {0}: use one of {1}")]
    Unknown(String, String),
    /// A host name is invalid.
    #[error("label {HOST}: {0}")]
    Host(RouteError),
    /// The path is invalid.
    #[error("label {PATH}: {0}")]
    Path(RouteError),
    /// The number of retries is invalid.
    #[error("label {RETRIES}: {0:?} is not a number from 0 to {MAX_RETRIES}")]
    Retries(String),
    /// The timeout is invalid.
    #[error("label {TIMEOUT}: {0:?} is not a valid duration up to 24h: use 500ms, 30s or 5m")]
    Timeout(String),
    /// The protocol is unknown.
    #[error("label {PROTOCOL}: {0:?} is not http1 or h2c")]
    Protocol(String),
    /// The label of the certificate or of the key is empty.
    #[error("labels {CERTIFICATE} and {KEY} must each name a secret")]
    EmptySecret,
    /// Only one of certificate and key is given.
    #[error("labels {CERTIFICATE} and {KEY} must be used together")]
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
        "{0:?} is not a valid path: use a prefix without ?, # and *, and encode other characters with %"
    )]
    Path(String),
}

/// The HTTP routing rules of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRules {
    /// `mini.http.host`: names in lower case, `*.` in front for every name below; none for every
    /// name.
    pub hosts: Vec<String>,
    /// `mini.http.path`.
    pub path_prefix: String,
    /// `mini.http.tls.certificate` and `mini.http.tls.key`.
    pub tls: Option<TlsSecrets>,
    /// `mini.http.retries`.
    pub retries: u32,
    /// `mini.http.timeout`, in milliseconds.
    pub timeout_ms: u64,
    /// `mini.http.protocol`.
    pub protocol: HttpProtocol,
}

/// What a task is spoken to in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HttpProtocol {
    /// HTTP/1.1.
    #[default]
    Http1,
    /// HTTP/2 without TLS.
    H2c,
}

/// Names of the secrets that hold a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSecrets {
    /// The certificate chain, in PEM.
    pub certificate: String,
    /// The private key, in PEM.
    pub key: String,
}

/// What every label of ours begins with.
pub const PREFIX: &str = "mini.http.";

const HOST: &str = "mini.http.host";
const PATH: &str = "mini.http.path";
const CERTIFICATE: &str = "mini.http.tls.certificate";
const KEY: &str = "mini.http.tls.key";

/// Gives the labels that a rollback restores the certificate of the `current` ones, if both have
/// one for the same hosts: the old one has usually expired. Returns whether that changed them.
pub fn keep_certificate(
    current: &BTreeMap<String, String>,
    restored: &mut BTreeMap<String, String>,
) -> bool {
    let (Ok(now), Ok(then)) = (rules(current), rules(restored)) else {
        return false;
    };
    let is_renewed = now.hosts == then.hosts && then.tls.is_some() && now.tls != then.tls;
    let Some(tls) = now.tls.filter(|_| is_renewed) else {
        return false;
    };
    restored.insert(CERTIFICATE.to_owned(), tls.certificate);
    restored.insert(KEY.to_owned(), tls.key);
    true
}
const RETRIES: &str = "mini.http.retries";
const TIMEOUT: &str = "mini.http.timeout";
const PROTOCOL: &str = "mini.http.protocol";
/// The labels whose values are names of secrets.
pub const SECRETS: [&str; 2] = [CERTIFICATE, KEY];
const KNOWN: [&str; 7] = [HOST, PATH, CERTIFICATE, KEY, RETRIES, TIMEOUT, PROTOCOL];

const DEFAULT_RETRIES: u32 = 3;
const MAX_RETRIES: u32 = 10;
const DEFAULT_TIMEOUT_MS: u64 = 60_000;
const MAX_TIMEOUT_MS: u64 = 24 * 60 * 60 * 1000;

impl Default for HttpRules {
    fn default() -> Self {
        Self {
            hosts: Vec::new(),
            path_prefix: "/".to_owned(),
            tls: None,
            retries: DEFAULT_RETRIES,
            timeout_ms: DEFAULT_TIMEOUT_MS,
            protocol: HttpProtocol::Http1,
        }
    }
}

/// Parses the labels of a service. Unknown labels that begin with `mini.http.` are refused, because
/// a typo would otherwise go unnoticed. The error says what to write.
pub fn rules(labels: &BTreeMap<String, String>) -> Result<HttpRules, RulesError> {
    let mut rules = HttpRules::default();
    if let Some(unknown) = labels
        .keys()
        .find(|name| name.starts_with(PREFIX) && !KNOWN.contains(&name.as_str()))
    {
        return Err(RulesError::Unknown(unknown.clone(), KNOWN.join(", ")));
    }
    let of = |name: &str| labels.get(name).map(|value| value.trim());
    if let Some(value) = of(HOST) {
        rules.hosts = hosts(value).map_err(RulesError::Host)?;
    }
    if let Some(value) = of(PATH) {
        rules.path_prefix = path(value).map_err(RulesError::Path)?;
    }
    if let Some(value) = of(RETRIES) {
        rules.retries = value
            .parse()
            .ok()
            .filter(|retries| *retries <= MAX_RETRIES)
            .ok_or_else(|| RulesError::Retries(value.to_owned()))?;
    }
    if let Some(value) = of(TIMEOUT) {
        rules.timeout_ms = milliseconds(value)
            .filter(|timeout| (1..=MAX_TIMEOUT_MS).contains(timeout))
            .ok_or_else(|| RulesError::Timeout(value.to_owned()))?;
    }
    if let Some(value) = of(PROTOCOL) {
        rules.protocol = match value {
            "http1" => HttpProtocol::Http1,
            "h2c" => HttpProtocol::H2c,
            other => {
                return Err(RulesError::Protocol(other.to_owned()));
            }
        };
    }
    rules.tls = match (of(CERTIFICATE), of(KEY)) {
        (None, None) => None,
        (Some(certificate), Some(key)) if !certificate.is_empty() && !key.is_empty() => {
            Some(TlsSecrets {
                certificate: certificate.to_owned(),
                key: key.to_owned(),
            })
        }
        (Some(_), Some(_)) => {
            return Err(RulesError::EmptySecret);
        }
        _ => {
            return Err(RulesError::OneSecret);
        }
    };
    Ok(rules)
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
            "* can only stand for the first parts of a name, as in *.example.org"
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
    if path.bytes().all(fine) {
        return Ok(());
    }
    Err(RouteError::Path(path.to_owned()))
}

/// `500ms`, `30s`, `5m`, `1h`.
fn milliseconds(value: &str) -> Option<u64> {
    let digits = value.find(|letter: char| !letter.is_ascii_digit())?;
    let (number, unit) = value.split_at(digits);
    let unit: u64 = match unit {
        "ms" => 1,
        "s" => 1000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn labels_are_read() {
        fn check(pairs: &[(&str, &str)], expected: HttpRules) {
            assert_eq!(rules(&labels(pairs)), Ok(expected), "{pairs:?}");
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
            "* can only stand for the first parts of a name",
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
        check(&[(PROTOCOL, "h3")], "is not http1 or h2c");
        check(&[(CERTIFICATE, "a")], "must be used together");
        check(&[(CERTIFICATE, "a"), (KEY, "")], "must each name a secret");
    }
}
