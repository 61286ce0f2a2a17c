//! The running configuration, and how a new one is applied.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use model::http::{check_host, check_path};

use super::listener::{OpenPort, bind};
use super::port::{PortContext, Ports};
use super::worker::Workers;
use crate::backend::{Backend, Target};
use crate::clock;
use crate::config::{Certificate, Config, Listener, Problem, Protocol, Route};
use crate::log;
use crate::protocol::Applied;
use crate::proxy::upstream;
use crate::site::Site;
use crate::stats::{Counters, Stats};
use crate::table::{CHALLENGES, Table};
use crate::tls;

/// Identifies a backend by service, task, address and protocol.
type Key = (String, String, SocketAddr, bool);

/// The running configuration.
pub(crate) struct State {
    workers: Arc<Workers>,
    config: Config,
    ports: BTreeMap<u16, Port>,
    contexts: Ports,
    backends: HashMap<Key, Arc<Backend>>,
    counters: BTreeMap<String, Arc<Counters>>,
    /// By service.
    sites: BTreeMap<String, Arc<Site>>,
    /// Sockets inherited from the previous process.
    inherited: BTreeMap<u16, TcpListener>,
    /// Errors in the configuration itself.
    mistakes: Vec<Problem>,
}

struct Port {
    context: Arc<PortContext>,
    /// The open port, or why opening failed.
    open: Result<OpenPort, Problem>,
    /// The configured certificates, and their problems.
    certificates: Vec<Certificate>,
    problems: Vec<Problem>,
}

impl State {
    pub(crate) fn new(workers: Arc<Workers>) -> Self {
        Self {
            workers,
            config: Config::default(),
            ports: BTreeMap::new(),
            contexts: Ports::default(),
            backends: HashMap::new(),
            counters: BTreeMap::new(),
            sites: BTreeMap::new(),
            inherited: BTreeMap::new(),
            mistakes: Vec::new(),
        }
    }

    pub(crate) fn inherit(&mut self, sockets: BTreeMap<u16, TcpListener>) {
        self.inherited = sockets;
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// The ports that are listened on, and their sockets.
    pub(crate) fn sockets(&self) -> Vec<(u16, &TcpListener)> {
        self.ports
            .iter()
            .filter_map(|(port, state)| Some((*port, state.open.as_ref().ok()?.socket())))
            .collect()
    }

    /// Applies a configuration as far as possible, and returns the problems.
    pub(crate) fn apply(&mut self, config: Config) -> Applied {
        self.mistakes.clear();
        // Update tasks first, so that no table sees stale state.
        let mut backends = HashMap::new();
        for route in config
            .listeners
            .iter()
            .flat_map(|listener| &listener.routes)
        {
            for wanted in &route.backends {
                let key = key(route, wanted);
                let known = self.backends.get(&key).cloned();
                let backend =
                    known.unwrap_or_else(|| Arc::new(Backend::new(wanted, self.workers.count())));
                backend.set_ready(wanted.ready);
                backend.set_tier(wanted.tier);
                backends.insert(key, backend);
            }
        }
        let before = std::mem::replace(&mut self.backends, backends);

        let mut wanted: BTreeMap<u16, &Listener> = BTreeMap::new();
        for listener in &config.listeners {
            if listener.port == 0 {
                let text = "port 0 is not valid".to_owned();
                self.mistakes.push(Problem::of_port(0, text));
                continue;
            }
            match wanted.entry(listener.port) {
                Entry::Vacant(free) => {
                    free.insert(listener);
                }
                Entry::Occupied(_) => {
                    let text = format!("port {} is listed twice", listener.port);
                    self.mistakes.push(Problem::of_port(listener.port, text));
                }
            }
        }
        // Close removed ports before opening new ones.
        let lost: Vec<u16> = self
            .ports
            .keys()
            .filter(|port| !wanted.contains_key(port))
            .copied()
            .collect();
        for port in lost {
            if let Some(state) = self.ports.remove(&port) {
                state.context.close();
            }
        }
        for (port, listener) in wanted {
            self.set(port, listener);
        }
        self.inherited.clear();
        let contexts = self
            .ports
            .iter()
            .map(|(number, port)| (*number, Arc::downgrade(&port.context)));
        self.contexts.store(Arc::new(contexts.collect()));

        // Remove unused tasks; requests that wait for them go elsewhere.
        for (key, backend) in before {
            if !self.backends.contains_key(&key) {
                backend.remove();
            }
        }
        let services: HashSet<&String> = config
            .listeners
            .iter()
            .flat_map(|listener| &listener.routes)
            .map(|route| &route.service)
            .collect();
        self.counters.retain(|name, _| services.contains(&name));
        self.sites.retain(|name, _| services.contains(&name));
        self.config = config;
        Applied {
            version: self.config.version,
            problems: self.problems(),
        }
    }

    fn set(&mut self, port: u16, listener: &Listener) {
        let table = Arc::new(self.table(listener));
        let has_proxies = listener.routes.iter().any(|it| it.options.proxy_protocol);
        match self.ports.get_mut(&port) {
            Some(known) => {
                // Don't reload unchanged certificates, so that clients can resume TLS sessions.
                if known.certificates != listener.certificates || listener.certificates.is_empty() {
                    known.problems = show(&known.context, listener);
                    known.certificates.clone_from(&listener.certificates);
                }
                known.context.proxy_protocol.store(has_proxies, Relaxed);
                known.context.table.store(table);
                if known.open.is_err() {
                    self.retry(port);
                }
            }
            None => {
                let context = Arc::new(PortContext::new(self.contexts.clone()));
                let problems = show(&context, listener);
                context.table.store(table);
                context.proxy_protocol.store(has_proxies, Relaxed);
                let open = self.open(port, &context);
                let state = Port {
                    context,
                    open,
                    certificates: listener.certificates.clone(),
                    problems,
                };
                self.ports.insert(port, state);
            }
        }
    }

    fn table(&mut self, listener: &Listener) -> Table<Arc<Target>> {
        let mut routes: Vec<&Route> = listener.routes.iter().collect();
        // If two routes conflict, the first by name wins on every node.
        routes.sort_by(|a, b| (&a.service, &a.path_prefix).cmp(&(&b.service, &b.path_prefix)));
        let mut table = Table::default();
        for route in routes {
            let checked = route
                .hosts
                .iter()
                .try_for_each(|host| check_host(host))
                .and_then(|()| check_path(&route.path_prefix));
            if let Err(reason) = checked {
                self.mistakes
                    .push(Problem::of_route(listener.port, route, &reason.to_string()));
                continue;
            }
            let site = self.site(route);
            let counters = self.counters.entry(route.service.clone()).or_default();
            let backends = route
                .backends
                .iter()
                .filter_map(|wanted| self.backends.get(&key(route, wanted)).cloned())
                .collect();
            let target = Arc::new(Target {
                service: route.service.clone(),
                backends,
                retries: route.retries,
                timeout: Duration::from_millis(route.timeout_ms.max(1)),
                protocol: route.protocol,
                counters: counters.clone(),
                site,
                tls_port: route.tls_port,
                thumbprint: route.thumbprint.clone(),
            });
            let names = [&route.hosts[..], &route.options.redirect_from].concat();
            if !route.thumbprint.is_empty() {
                // Any of the services that share a name can answer.
                table.add(&names, CHALLENGES, &target);
            }
            for host in table.add(&names, &route.path_prefix, &target) {
                let path = &route.path_prefix;
                let reason = format!("another service already has {host} and {path}");
                self.mistakes
                    .push(Problem::of_route(listener.port, route, &reason));
            }
        }
        table
    }

    fn site(&mut self, route: &Route) -> Arc<Site> {
        let new = Arc::new(Site::new(route));
        let known = self
            .sites
            .entry(route.service.clone())
            .or_insert_with(|| new.clone());
        if !known.is_same(&new) {
            *known = new;
        }
        known.clone()
    }

    fn open(&mut self, port: u16, context: &Arc<PortContext>) -> Result<OpenPort, Problem> {
        let socket = match self.inherited.remove(&port) {
            Some(socket) => Ok(socket),
            None => bind(port),
        };
        socket
            .and_then(|socket| OpenPort::new(socket, context.clone(), self.workers.clone()))
            .map_err(|error| {
                let text = match error.kind() {
                    std::io::ErrorKind::AddrInUse => format!(
                        "port {port} is already in use: stop the program that uses it, or publish another port"
                    ),
                    _ => format!("listen on port {port}: {error}"),
                };
                Problem::of_port(port, text)
            })
    }

    fn retry(&mut self, port: u16) {
        let Some(context) = self.ports.get(&port).map(|port| port.context.clone()) else {
            return;
        };
        let open = self.open(port, &context);
        if let Some(state) = self.ports.get_mut(&port) {
            state.open = open;
        }
    }

    fn problems(&self) -> Vec<Problem> {
        let of_ports = self
            .ports
            .values()
            .flat_map(|port| port.problems.iter().chain(port.open.as_ref().err()));
        let lasting = self.mistakes.iter().chain(of_ports).cloned();
        lasting.chain(self.refusing()).collect()
    }

    /// One problem for each service and port on which a task doesn't listen.
    fn refusing(&self) -> impl Iterator<Item = Problem> {
        let backends = self.backends.iter().filter(|(_, it)| it.keeps_refusing());
        let ports: BTreeSet<_> = backends
            .map(|((service, ..), it)| (service, it.address.port()))
            .collect();
        ports.into_iter().map(|(service, port)| Problem {
            port: None,
            service: Some(service.clone()),
            text: format!("{service} refuses connections to its port {port}: check that it listens on that port, and not only on localhost"),
        })
    }

    /// To be called every second.
    pub(crate) fn tick(&mut self) {
        self.backends.values().for_each(|backend| backend.tick());
        // Their problem must end when they listen, even if no request comes.
        for backend in self.backends.values().filter(|it| it.is_refusing()) {
            let backend = backend.clone();
            tokio::spawn(async move { upstream::connect(&backend).await });
        }
        for limiter in self.sites.values().flat_map(|site| &site.limiter) {
            limiter.forget_rested(clock::now());
        }
        let closed: Vec<u16> = self
            .ports
            .iter()
            .filter(|(_, state)| state.open.is_err())
            .map(|(port, _)| *port)
            .collect();
        closed.into_iter().for_each(|port| self.retry(port));
    }

    pub(crate) fn stats(&self) -> Stats {
        let services = self.counters.iter().map(|(service, counters)| {
            let mut backends: Vec<_> = self
                .backends
                .iter()
                .filter(|((of, ..), _)| of == service)
                .map(|(_, backend)| backend.stats())
                .collect();
            backends.sort_by(|a, b| a.id.cmp(&b.id));
            counters.stats(service, backends)
        });
        Stats {
            version: self.config.version,
            connections: self.workers.connections() as u64,
            problems: self.problems(),
            lost_log_lines: log::lost(),
            services: services.collect(),
        }
    }

    /// Stops accepting connections, and drains the open ones.
    pub(crate) fn close(&mut self) {
        for (_, port) in std::mem::take(&mut self.ports) {
            port.context.close();
        }
    }
}

/// Sets a port's certificates and returns their problems. If none is valid, the port keeps its old
/// ones.
fn show(context: &PortContext, listener: &Listener) -> Vec<Problem> {
    let (port, certificates) = (listener.port, &listener.certificates);
    let (tls, errors) = tls::server(certificates);
    let mut problems: Vec<Problem> = errors
        .into_iter()
        .map(|error| Problem::of_port(port, format!("port {port}: {error}")))
        .collect();
    let wanted = !certificates.is_empty();
    if wanted && tls.is_none() && context.tls.load().is_some() {
        let text = format!("port {port}: the old certificates stay in use");
        problems.push(Problem::of_port(port, text));
    } else {
        context.set_tls(wanted || listener.tls, tls);
    }
    problems
}

fn key(route: &Route, backend: &crate::config::Backend) -> Key {
    (
        route.service.clone(),
        backend.id.clone(),
        backend.address,
        route.protocol == Protocol::H2c,
    )
}
