//! The options of a route, prepared for its requests. They are kept from one configuration to the
//! next, so that a new task resets no rate limit.

mod passwords;
mod patterns;
mod rate;

use std::net::IpAddr;

use http::header::STRICT_TRANSPORT_SECURITY;
use http::{HeaderMap, HeaderName, HeaderValue};
use model::http::{RouteOptions, path};

use crate::config::Route;
use passwords::Passwords;
pub(crate) use passwords::Refusal;
use patterns::Patterns;
use rate::RateLimiter;

#[derive(Debug)]
pub(crate) struct Site {
    pub(crate) options: RouteOptions,
    /// The [`path::key`] of its prefix.
    pub(crate) prefix: String,
    pub(crate) hosts: Vec<String>,
    pub(crate) passwords: Passwords,
    pub(crate) limiter: Option<RateLimiter>,
    pub(crate) patterns: Patterns,
    /// The name of its sticky cookie.
    pub(crate) cookie: String,
    hsts: Option<HeaderValue>,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl Site {
    pub(crate) fn new(route: &Route) -> Site {
        let options = &route.options;
        let header = |(name, value): (&String, &String)| name.parse().ok().zip(value.parse().ok());
        Site {
            options: options.clone(),
            prefix: path::key(&route.path_prefix),
            hosts: route.hosts.clone(),
            passwords: Passwords::new(route.users.clone()),
            limiter: options.rate_limit.map(RateLimiter::new),
            patterns: Patterns::default(),
            cookie: format!("mini_{:.8}", pseudonym(&route.service)),
            hsts: options
                .hsts
                .and_then(|seconds| format!("max-age={seconds}").parse().ok()),
            headers: options.headers.iter().filter_map(header).collect(),
        }
    }

    pub(crate) fn is_same(&self, other: &Site) -> bool {
        (
            &self.options,
            &self.prefix,
            &self.hosts,
            &self.passwords.users,
        ) == (
            &other.options,
            &other.prefix,
            &other.hosts,
            &other.passwords.users,
        )
    }

    /// Whether both let the same requests in, and give them to their tasks in the same form.
    pub(crate) fn admits_alike(&self, other: &Site) -> bool {
        let key = |site: &Site| RouteOptions {
            redirect_from: Vec::new(),
            hsts: None,
            headers: Default::default(),
            compress: false,
            rate_limit: None,
            max_body: None,
            sticky: false,
            wait: None,
            ..site.options.clone()
        };
        (key(self), &self.prefix, &self.passwords.users)
            == (key(other), &other.prefix, &other.passwords.users)
    }

    pub(crate) fn trusts(&self, proxy: IpAddr) -> bool {
        self.options
            .trusted_proxies
            .iter()
            .any(|network| network.contains(&proxy))
    }

    pub(crate) fn allows(&self, client: IpAddr) -> bool {
        self.options.allow.is_empty()
            || self
                .options
                .allow
                .iter()
                .any(|network| network.contains(&client))
    }

    /// Returns whether the path decides if a request is for this site, or needs credentials.
    pub(crate) fn has_path_rules(&self) -> bool {
        !self.prefix.is_empty() || !self.options.protect.is_empty()
    }

    /// Whether `allow` and authentication apply to a decoded path.
    pub(crate) fn protects(&self, path: &str) -> bool {
        self.options.protect.is_empty()
            || self
                .options
                .protect
                .iter()
                .any(|prefix| path::is_below(path, prefix))
    }

    /// Sets its headers on a response.
    pub(crate) fn decorate(&self, headers: &mut HeaderMap, is_secure: bool) {
        if let Some(hsts) = self.hsts.as_ref().filter(|_| is_secure) {
            headers.insert(STRICT_TRANSPORT_SECURITY, hsts.clone());
        }
        for (name, value) in &self.headers {
            if value.is_empty() {
                headers.remove(name);
            } else {
                headers.insert(name, value.clone());
            }
        }
    }
}

/// Stands for a name in a cookie. It is the same on every node.
pub(crate) fn pseudonym(name: &str) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    digest.as_ref()[..8]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
