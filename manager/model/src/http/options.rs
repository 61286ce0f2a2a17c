//! What the ingress does with the requests of a route, besides forwarding them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use super::invalid_value::InvalidValue;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use spec::duration;
use spec::size::ByteSize;
use url::{Position, Url};

use super::{check_host, check_path, hosts, path, time_limit};

const DEFAULT_WAIT_MS: u64 = 30_000;
const DEFAULT_PROBE_INTERVAL_MS: u64 = 60_000;

/// The options of a route. Each field is the label with the same name. All are off by default,
/// except `wait` and `probe_interval`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteOptions {
    /// Names that are redirected to the first host.
    pub redirect_from: Vec<String>,
    /// The `max-age` of `Strict-Transport-Security` (RFC 6797), in seconds.
    pub hsts: Option<u64>,
    /// Response headers, in lower case. An empty value removes the header.
    pub headers: BTreeMap<String, String>,
    /// Whether text is compressed with gzip.
    pub compress: bool,
    /// The URL that is asked to authenticate each request.
    pub forward_auth: Option<ForwardAuth>,
    /// The headers of its approval that tasks get, in lower case.
    pub forward_auth_headers: Vec<String>,
    /// The only clients that are served; empty for all.
    pub allow: Vec<IpNet>,
    /// The [path keys](super::path::key) to which `allow` and authentication apply; empty for all.
    pub protect: Vec<String>,
    /// The limit of requests for each client, on each node.
    pub rate_limit: Option<RateLimit>,
    /// The largest request body, in bytes.
    pub max_body: Option<u64>,
    /// Whether tasks get the path without the route's prefix.
    pub strip_prefix: bool,
    /// Whether a cookie keeps a client with its task.
    pub sticky: bool,
    /// A page that answers all requests with status 503; empty for none.
    pub maintenance: String,
    /// Proxies whose statements about the client are believed.
    pub trusted_proxies: Vec<IpNet>,
    /// Whether these name the client with the PROXY protocol.
    pub proxy_protocol: bool,
    /// See [`RouteOptions::wait_ms`].
    pub wait: Option<u64>,
    /// `http2: false`: clients with TLS are offered only HTTP/1.1.
    pub only_http1: bool,
    /// `log-addresses: false`: the addresses of clients are left out of the access log.
    pub hides_addresses: bool,
    /// `log-paths: false`: the paths of requests are left out of the access log.
    pub hides_paths: bool,
    /// A path that routine probes ask for, besides the front page.
    pub probe_path: Option<String>,
    /// In milliseconds; see [`RouteOptions::probe_interval`].
    pub probe_interval: Option<u64>,
}

/// A URL that the same ingress serves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardAuth {
    /// The host name of the URL, in lower case.
    pub host: String,
    /// The published port.
    pub port: u16,
    /// The path of the URL, with the query.
    pub path: String,
}

/// A limit on the number of requests at once, and on average in each period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimit {
    /// The number of requests, at least 1.
    pub requests: u32,
    /// The length of the period, in milliseconds.
    pub period_ms: u64,
}

impl RouteOptions {
    /// How long a request waits while no task can take it, in milliseconds.
    pub fn wait_ms(&self) -> u64 {
        self.wait.unwrap_or(DEFAULT_WAIT_MS)
    }

    /// Returns the time between two routine probes; `None` if there are none. The application may
    /// be out of order while its visitors get the maintenance page.
    pub fn probe_interval(&self) -> Option<Duration> {
        let ms = self.probe_interval.unwrap_or(DEFAULT_PROBE_INTERVAL_MS);
        (ms > 0 && self.maintenance.is_empty()).then(|| Duration::from_millis(ms))
    }

    /// Returns whether the key is known.
    pub(super) fn set(&mut self, key: &str, value: &str) -> Result<bool, InvalidValue> {
        let flag = || {
            value.parse().map_err(|_| InvalidValue::Flag {
                value: value.to_owned(),
            })
        };
        match key {
            "redirect-from" => self.redirect_from = hosts(value)?,
            "hsts" => {
                self.hsts = Some(
                    duration::parse(value)
                        .map_err(|_| InvalidValue::Hsts)?
                        .as_secs(),
                )
            }
            "compress" => self.compress = flag()?,
            "forward-auth" => {
                self.forward_auth = Some(url(value).ok_or_else(|| InvalidValue::Url {
                    value: value.to_owned(),
                })?)
            }
            "forward-auth-headers" => self.forward_auth_headers = list(value, header_name)?,
            "allow" => self.allow = list(value, range)?,
            "protect" => self.protect = list(value, |text| Ok(path::key(&path(text)?)))?,
            "rate-limit" => {
                self.rate_limit = Some(rate(value).ok_or_else(|| InvalidValue::Rate {
                    value: value.to_owned(),
                })?)
            }
            "max-body" => match value.parse()? {
                ByteSize(0) => return Err(InvalidValue::EmptyBody),
                ByteSize(bytes) => self.max_body = Some(bytes),
            },
            "strip-prefix" => self.strip_prefix = flag()?,
            "http2" => self.only_http1 = !flag()?,
            "log-addresses" => self.hides_addresses = !flag()?,
            "log-paths" => self.hides_paths = !flag()?,
            "probe-path" => {
                // The items of a list arrive with commas between them.
                if value.contains(",/") {
                    return Err(InvalidValue::SeveralPaths);
                }
                check_path(value)?;
                self.probe_path = Some(value.to_owned());
            }
            "probe-interval" => self.probe_interval = Some(time_limit(0, value)?),
            "sticky" => self.sticky = flag()?,
            "maintenance" => {
                self.maintenance = match value {
                    "false" => "",
                    "true" => super::Maintenance::DEFAULT_PAGE,
                    page => page,
                }
                .to_owned()
            }
            "trusted-proxies" => self.trusted_proxies = list(value, range)?,
            "proxy-protocol" => self.proxy_protocol = flag()?,
            "wait" => self.wait = Some(time_limit(0, value)?),
            _ => {
                let Some(name) = key.strip_prefix("headers.") else {
                    return Ok(false);
                };
                if value.contains(char::is_control) {
                    return Err(InvalidValue::HeaderValue);
                }
                self.headers.insert(header_name(name)?, value.to_owned());
            }
        }
        Ok(true)
    }
}

fn list<T>(value: &str, item: fn(&str) -> Result<T, InvalidValue>) -> Result<Vec<T>, InvalidValue> {
    value.split(',').map(str::trim).map(item).collect()
}

fn range(text: &str) -> Result<IpNet, InvalidValue> {
    text.parse()
        .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
        .map_err(|_| InvalidValue::Range {
            text: text.to_owned(),
        })
}

fn header_name(text: &str) -> Result<String, InvalidValue> {
    let name = text.to_ascii_lowercase();
    let is_token = name
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    match &*name {
        "connection" | "content-length" | "host" | "keep-alive" | "te" | "transfer-encoding"
        | "upgrade" => Err(InvalidValue::HeaderOfProxy {
            text: text.to_owned(),
        }),
        _ if is_token && (1..256).contains(&name.len()) => Ok(name),
        _ => Err(InvalidValue::HeaderName {
            text: text.to_owned(),
        }),
    }
}

fn rate(text: &str) -> Option<RateLimit> {
    let (count, period) = text.split_once('/')?;
    let one = if period.starts_with(char::is_alphabetic) {
        "1"
    } else {
        ""
    };
    Some(RateLimit {
        requests: count.parse().ok().filter(|count| *count > 0)?,
        period_ms: time_limit(1, &format!("{one}{period}")).ok()?,
    })
}

fn url(text: &str) -> Option<ForwardAuth> {
    let url = Url::parse(text).ok()?;
    let host = url.host_str()?.to_owned();
    let port = url.port_or_known_default()?;
    let path = url[Position::BeforePath..].to_owned();

    let is_valid = matches!(url.scheme(), "http" | "https")
        && !url.authority().contains('@')
        && check_host(&host).is_ok()
        && text.bytes().all(|byte| byte.is_ascii_graphic());
    is_valid.then_some(ForwardAuth { host, port, path })
}
