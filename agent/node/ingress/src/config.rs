//! The configuration of an ingress.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;

use model::http::{HttpProtocol, Page, RouteOptions};
use model::{EndpointRole, HttpRules};
use serde::{Deserialize, Serialize};

/// All that an ingress is to serve. It replaces the previous configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// Comes back in [`Applied`](crate::Applied) and in [`Stats`](crate::Stats): the version that
    /// is served.
    pub version: u64,
    /// The listeners, one per port. A second listener on a port is a [`Problem`].
    pub listeners: Vec<Listener>,
}

/// A port that is listened on, on every address of the host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    /// The port.
    pub port: u16,
    /// The routes, which say which request goes to which service.
    pub routes: Vec<Route>,
    /// The certificates of the port. If there are any, it accepts only TLS.
    #[serde(default)]
    pub certificates: Vec<Certificate>,
    /// Whether it accepts only TLS even while it has no certificate.
    #[serde(default)]
    pub tls: bool,
}

impl Listener {
    /// Takes over the certificates of an `earlier` configuration for the names that it still serves
    /// and has none for. So a site stays up while the order for its next certificate fails.
    pub(crate) fn keep_certificates(&mut self, earlier: &Listener) {
        if !self.tls {
            return;
        }
        let routes = self.routes.iter();
        let mut lacking: BTreeSet<&String> = routes
            .flat_map(|route| route.hosts.iter().chain(&route.options.redirect_from))
            .collect();
        for name in self.certificates.iter().flat_map(|known| &known.hosts) {
            lacking.remove(name);
        }
        for old in &earlier.certificates {
            let mut hosts = old.hosts.clone();
            hosts.retain(|name| lacking.remove(name));
            if !hosts.is_empty() {
                self.certificates.push(Certificate {
                    hosts,
                    only_by_name: true,
                    ..old.clone()
                });
            }
        }
    }
}

/// The requests of a port that go to one site of a service; see [`Route::of`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// Lower-case host names; `*` matches one label. If empty, matches all names that no other
    /// route has.
    pub hosts: Vec<String>,
    /// The path, and all below it. Begins with `/`.
    pub path_prefix: String,
    /// The name of the service.
    pub service: String,
    /// The [name](model::http::Site::name) under which its requests are counted and logged.
    #[serde(default)]
    pub site: String,
    /// The tasks that serve it.
    pub backends: Vec<Backend>,
    /// How often a request is tried again after the first time.
    pub retries: u32,
    /// The timeout for the response head, in milliseconds.
    pub timeout_ms: u64,
    /// The protocol of its tasks.
    #[serde(default)]
    pub protocol: Protocol,
    /// Further handling of its requests.
    #[serde(default)]
    pub options: RouteOptions,
    /// The bcrypt hash of each user; empty without basic authentication.
    #[serde(default)]
    pub users: BTreeMap<String, String>,
    /// The port to which plain requests are redirected.
    #[serde(default)]
    pub tls_port: Option<u16>,
    /// The thumbprint of the ACME account whose HTTP-01 challenges it answers; empty for none.
    #[serde(default)]
    pub thumbprint: String,
    /// Whether the ingress may send requests of its own to the tasks.
    #[serde(default)]
    pub is_probed: bool,
    /// Whether it gets no visitors, because it belongs to the side of a release that is not
    /// current. It still answers ACME challenges.
    #[serde(default)]
    pub is_only_probed: bool,
    /// Whether the versions of its service are compared by its front page.
    #[serde(default)]
    pub is_compared: bool,
    /// The front page that new tasks have to match.
    #[serde(default)]
    pub expected_page: Option<Page>,
    /// The IDs of the tasks of this node, which get routine probes.
    #[serde(default)]
    pub local_tasks: BTreeSet<String>,
}

impl Route {
    /// The route of a service with these rules. Its site is named after the service.
    pub fn of(rules: &HttpRules, service: &str, backends: Vec<Backend>) -> Self {
        Route {
            hosts: rules.hosts.clone(),
            path_prefix: rules.path_prefix.clone(),
            service: service.to_owned(),
            site: service.to_owned(),
            backends,
            retries: rules.retries,
            timeout_ms: rules.timeout_ms,
            options: rules.options.clone(),
            users: BTreeMap::new(),
            tls_port: None,
            thumbprint: String::new(),
            is_probed: false,
            is_only_probed: false,
            is_compared: false,
            expected_page: None,
            local_tasks: BTreeSet::new(),
            protocol: match rules.protocol {
                HttpProtocol::Http1 => Protocol::Http1,
                HttpProtocol::H2c => Protocol::H2c,
                HttpProtocol::Https => Protocol::Https,
                HttpProtocol::H2 => Protocol::H2,
            },
        }
    }
}

/// A backend task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backend {
    /// The task's id.
    pub id: String,
    /// Where it is reached.
    pub address: SocketAddr,
    /// Whether it gets new requests. If not, it is used only when no other task is reachable.
    pub ready: bool,
    /// Whether it is withdrawn. Then it is not even used as a last resort.
    #[serde(default)]
    pub role: EndpointRole,
    /// Tasks of a higher tier get requests only when those of lower tiers are not ready, or fail.
    #[serde(default)]
    pub tier: u8,
    /// The names for the access log.
    #[serde(default)]
    pub names: TaskNames,
}

/// Describes a task to the readers of the access log, who may come when it is long gone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskNames {
    /// The name of the task or the container.
    pub name: Option<String>,
    /// The version that it runs, such as `deployment 12`. A file that one version lacks is asked of
    /// the others.
    pub version: Option<String>,
}

/// The protocol of a backend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// HTTP/1.1.
    #[default]
    Http1,
    /// HTTP/2 without TLS, as gRPC servers speak it.
    H2c,
    /// HTTP/1.1 over TLS.
    Https,
    /// HTTP/2 over TLS.
    H2,
}

impl Protocol {
    pub(crate) fn is_http2(self) -> bool {
        matches!(self, Protocol::H2c | Protocol::H2)
    }

    pub(crate) fn has_tls(self) -> bool {
        matches!(self, Protocol::Https | Protocol::H2)
    }
}

/// A part of a configuration that can't be served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]

pub struct Problem {
    /// The affected port; `None` for all ports.
    pub port: Option<u16>,
    /// The affected service; `None` for all services of the port.
    pub service: Option<String>,
    /// The message for users.
    pub text: String,
}

impl Problem {
    /// A problem that affects all ports.
    pub fn general(text: String) -> Self {
        Problem {
            port: None,
            service: None,
            text,
        }
    }

    pub(crate) fn of_port(port: u16, text: String) -> Self {
        Problem {
            port: Some(port),
            ..Problem::general(text)
        }
    }

    pub(crate) fn of_route(port: u16, route: &Route, reason: &str) -> Self {
        let service = &route.service;
        Problem {
            service: Some(service.clone()),
            ..Problem::of_port(port, format!("port {port}: {service}: {reason}"))
        }
    }
}

/// A certificate and the host names that it is used for.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The host names, written as in [`Route::hosts`].
    pub hosts: Vec<String>,
    /// The certificate chain, leaf first.
    pub certificate_pem: String,
    /// The private key of the certificate.
    pub key_pem: String,
    /// Whether the certificate is only for clients that ask for one of its names. If no name
    /// matches, clients get the first certificate for which this is false.
    #[serde(default)]
    pub only_by_name: bool,
}

impl fmt::Debug for Certificate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Certificate")
            .field("hosts", &self.hosts)
            .finish_non_exhaustive()
    }
}
