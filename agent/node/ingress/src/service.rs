//! From a service to its routes and certificates. Pure.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};

use model::http::{PLAIN_PORT, Page, Site, users};
use model::site::SiteKeys;
use model::{EndpointRole, HttpRules};

use crate::config::{Backend, Certificate, Config, Listener, Route, TaskNames};

/// A service with ports of mode `http`.
#[derive(Debug)]
pub struct Service<'a> {
    /// The name of the service.
    pub name: &'a str,
    /// Its labels, for each of its sites.
    pub sites: Vec<HttpRules>,
    /// The port of the tasks for each published port.
    pub ports: BTreeMap<u16, u16>,
    /// The tasks of the service.
    pub tasks: Vec<Task>,
    /// The automatic certificates of the service.
    pub keys: SiteKeys,
    /// The front page that new tasks have to match on its first site.
    pub expected_page: Option<Page>,
    /// See [`Route::is_only_probed`]. Add such a service after all others.
    pub is_only_probed: bool,
}

/// A task of the service.
#[derive(Debug)]
pub struct Task {
    /// The ID of the task or container.
    pub id: String,
    /// Where it is reached.
    pub address: IpAddr,
    /// See [`Backend::ready`].
    pub ready: bool,
    /// Whether it runs on the node of this ingress.
    pub is_local: bool,
    /// See [`Backend::role`].
    pub role: EndpointRole,
    /// See [`Backend::tier`].
    pub tier: u8,
    /// See [`Backend::names`].
    pub names: TaskNames,
}

impl Config {
    /// Adds a service, whose secrets `read` returns by name. Returns the reason if a site can't be
    /// served. That then keeps its routes and answers 503, so that no less protected service gets
    /// its requests.
    pub fn add(
        &mut self,
        service: Service<'_>,
        read: impl Fn(&str) -> Option<io::Result<Vec<u8>>>,
    ) -> Option<String> {
        let ports = service.ports.keys().copied().collect();
        let sites = Site::on_ports(service.sites.clone(), &ports);
        let obstacle = Site::obstacle(&sites);
        let mut first_problem = None;
        for (index, site) in sites.iter().enumerate() {
            let problem = self.add_site(&service, site, index == 0, obstacle.as_ref(), &read);
            first_problem = first_problem.or(problem);
        }
        first_problem
    }

    fn add_site(
        &mut self,
        service: &Service<'_>,
        site: &Site,
        is_first: bool,
        obstacle: Option<&String>,
        read: impl Fn(&str) -> Option<io::Result<Vec<u8>>>,
    ) -> Option<String> {
        let mut route = Route::of(&site.rules, service.name, Vec::new());
        route.site = site.name();
        route.is_probed = true;
        route.is_only_probed = service.is_only_probed;
        route.is_compared = is_first;
        route.expected_page = service.expected_page.filter(|_| is_first);
        let local_tasks = service.tasks.iter().filter(|task| task.is_local);
        route.local_tasks = local_tasks.map(|task| task.id.clone()).collect();

        let pairs = service.keys.pairs.iter();
        let mut certificates: Vec<Certificate> = pairs
            .filter(|(name, _)| site.rules.automatic.contains_key(*name))
            .map(|(name, pair)| Certificate {
                // Clients don't name an address in their handshake.
                only_by_name: name.parse::<IpAddr>().is_err(),
                hosts: vec![name.clone()],
                certificate_pem: pair.certificate_pem.clone(),
                key_pem: pair.key_pem.clone(),
            })
            .collect();
        let read = |name: &str| {
            let bytes = read(name)
                .ok_or_else(|| format!("its secret {name} has not arrived on this node"))?
                .map_err(|error| format!("its secret {name} can't be read: {error}"))?;
            String::from_utf8(bytes).map_err(|_| format!("its secret {name} is not text"))
        };
        let mut complete = || {
            if let Some(tls) = &site.rules.tls {
                certificates.push(Certificate {
                    hosts: site.rules.names().cloned().collect(),
                    certificate_pem: read(&tls.certificate)?,
                    key_pem: read(&tls.key)?,
                    only_by_name: false,
                });
            }
            if let Some(name) = &site.rules.basic_auth {
                route.users =
                    users(&read(name)?).map_err(|error| format!("secret {name}: {error}"))?;
            }
            obstacle.cloned().map_or(Ok(()), Err)
        };
        let problem = complete().err();
        let tasks = if problem.is_none() {
            &service.tasks[..]
        } else {
            route.options.wait = Some(0);
            &[]
        };
        for (&port, &target) in &service.ports {
            let backend = |task: &Task| Backend {
                id: task.id.clone(),
                address: SocketAddr::new(task.address, site.rules.port.unwrap_or(target)),
                ready: task.ready,
                role: task.role,
                tier: task.tier,
                names: task.names.clone(),
            };
            let mut route = Route {
                backends: tasks.iter().map(backend).collect(),
                ..route.clone()
            };
            let listener = self.listener(port);
            if port == PLAIN_PORT {
                (route.tls_port, route.thumbprint) =
                    (site.tls_port(), service.keys.thumbprint.clone());
            } else if service.is_only_probed {
                // A port that serves visitors stays as it is until the switch.
                listener.tls |= site.rules.has_tls() && listener.routes.is_empty();
            } else {
                listener.tls |= site.rules.has_tls();
                listener.certificates.extend_from_slice(&certificates);
            }
            listener.routes.push(route);
        }
        problem
    }

    fn listener(&mut self, port: u16) -> &mut Listener {
        let at = self
            .listeners
            .partition_point(|listener| listener.port < port);
        if self
            .listeners
            .get(at)
            .is_none_or(|listener| listener.port != port)
        {
            self.listeners.insert(
                at,
                Listener {
                    port,
                    ..Listener::default()
                },
            );
        }
        &mut self.listeners[at]
    }
}
