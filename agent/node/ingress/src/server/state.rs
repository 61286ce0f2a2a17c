//! The running configuration, and how a new one is applied.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use diagnosis::hints::Hints;
use model::http::{check_host, check_path};

use super::connection::FINISH;
use super::listener::OpenPort;
use super::port::{PortContext, Ports};
use super::worker::Workers;
use crate::backend::{Backend, Target};
use crate::clock;
use crate::config::{Certificate, Config, Listener, Problem, Protocol, Route};
use crate::evidence::probe::FrontPage;
use crate::evidence::routine::Routines;
use crate::log::{self, FixedFields};
use crate::proxy::{files, upstream};
use crate::site::Site;
use crate::stats::{BackendStats, Counters, ServiceStats, SiteCounters, SiteTraffic, Stats};
use crate::table::{CHALLENGES, Table};
use crate::tls;

/// Identifies a backend by service, task, address and protocol.
type Key = (String, String, SocketAddr, Protocol);

/// Identifies a site by service, host names and path.
type SiteKey = (String, Vec<String>, String);

/// The running configuration.
pub(crate) struct State {
    workers: Arc<Workers>,
    config: Config,
    ports: BTreeMap<u16, Port>,
    contexts: Ports,
    backends: HashMap<Key, Arc<Backend>>,
    counters: BTreeMap<String, Arc<Counters>>,
    traffic: BTreeMap<telemetry::SiteKey, Arc<SiteCounters>>,
    sites: BTreeMap<SiteKey, Arc<Site>>,
    front_pages: Vec<Arc<FrontPage>>,
    routines: Routines,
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
            traffic: BTreeMap::new(),
            sites: BTreeMap::new(),
            front_pages: Vec::new(),
            routines: Routines::default(),
            mistakes: Vec::new(),
        }
    }

    /// Accepts the connections of a port on this socket, unless it has one or is not configured.
    pub(crate) fn listen(&mut self, number: u16, socket: TcpListener) {
        if let Some(port) = self.ports.get_mut(&number)
            && port.open.is_err()
        {
            port.open = OpenPort::new(socket, port.context.clone(), self.workers.clone()).map_err(
                |error| Problem::of_port(number, format!("listen on port {number}: {error}")),
            );
        }
    }

    /// Notes why a port has no socket.
    pub(crate) fn cannot_listen(&mut self, number: u16, reason: String) {
        if let Some(Err(problem)) = self.ports.get_mut(&number).map(|port| &mut port.open) {
            problem.text = reason;
        }
    }

    fn unbound(&self) -> Vec<u16> {
        let closed = self.ports.iter().filter(|(_, port)| port.open.is_err());
        closed.map(|(number, _)| *number).collect()
    }

    /// Returns the longest time that a site lets a request wait.
    pub(crate) fn longest_timeout(&self) -> Duration {
        let routes = self
            .config
            .listeners
            .iter()
            .flat_map(|listener| &listener.routes);
        Duration::from_millis(routes.map(|route| route.timeout_ms).max().unwrap_or(0))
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

    /// Applies a configuration as far as possible. The [statistics](Self::stats) have the
    /// problems.
    pub(crate) fn apply(&mut self, mut config: Config) {
        self.mistakes.clear();
        self.front_pages.clear();
        self.routines.begin_change();
        for listener in &mut config.listeners {
            let mut earlier = self.config.listeners.iter();
            if let Some(earlier) = earlier.find(|earlier| earlier.port == listener.port) {
                listener.keep_certificates(earlier);
            }
        }
        // Update tasks first, so that no table sees stale state.
        let mut backends = HashMap::new();
        for route in config
            .listeners
            .iter()
            .flat_map(|listener| &listener.routes)
        {
            let has_ready = route.backends.iter().any(|backend| backend.ready);
            for wanted in &route.backends {
                let key = key(route, wanted);
                let known = self.backends.get(&key).cloned();
                let backend =
                    known.unwrap_or_else(|| Arc::new(Backend::new(wanted, self.workers.count())));
                if wanted.ready {
                    let counters = self.counters.entry(route.service.clone()).or_default();
                    let has_baseline = route.expected_page.is_some();
                    backend.evidence.admit(&counters.evidence, has_baseline);
                }
                backend.set_ready(wanted.ready);
                backend.set_tier(wanted.tier);
                backend.departure.set(wanted.role, has_ready);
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
                state.context.close(FINISH);
            }
        }
        for (port, listener) in wanted {
            self.set(port, listener);
        }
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
        let routes = || {
            config
                .listeners
                .iter()
                .flat_map(|listener| &listener.routes)
        };
        let services: HashSet<&String> = routes().map(|route| &route.service).collect();
        self.counters.retain(|name, _| services.contains(&name));
        let sites: HashSet<SiteKey> = routes().map(site_key).collect();
        self.sites.retain(|key, _| sites.contains(key));
        let counted: BTreeSet<_> = routes().map(traffic_key).collect();
        self.traffic.retain(|key, _| counted.contains(key));
        self.config = config;
        self.routines.end_change();
        // Sites that lead to the same port of a task share one prober, which the first one gets.
        self.front_pages.sort_by_key(|page| !page.is_compared);
        self.start_probes();
    }

    /// Probes the tasks of these services for the next few seconds.
    pub(crate) fn probe(&self, services: &[String]) {
        for counters in services.iter().filter_map(|name| self.counters.get(name)) {
            counters.evidence.watch();
        }
        self.start_probes();
    }

    fn start_probes(&self) {
        for page in &self.front_pages {
            page.start_probes();
        }
    }

    fn set(&mut self, port: u16, listener: &Listener) {
        let table = Arc::new(self.table(listener));
        let has_proxies = listener
            .routes
            .iter()
            .any(|route| route.options.proxy_protocol);
        match self.ports.get_mut(&port) {
            Some(known) => {
                // Don't reload unchanged certificates, so that clients can resume TLS sessions.
                if known.certificates != listener.certificates || listener.certificates.is_empty() {
                    known.problems = show(&known.context, listener);
                    known.certificates.clone_from(&listener.certificates);
                }
                known.context.proxy_protocol.store(has_proxies, Relaxed);
                known.context.table.store(table);
            }
            None => {
                let context = Arc::new(PortContext::new(self.contexts.clone()));
                let problems = show(&context, listener);
                context.table.store(table);
                context.proxy_protocol.store(has_proxies, Relaxed);
                let state = Port {
                    context,
                    open: Err(Problem::of_port(
                        port,
                        format!("port {port} is not bound yet"),
                    )),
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
            let site = if route.is_only_probed {
                Arc::new(Site::new(route))
            } else {
                self.site(route)
            };
            let counters = self.counters.entry(route.service.clone()).or_default();
            let backends: Vec<_> = route
                .backends
                .iter()
                .filter_map(|wanted| self.backends.get(&key(route, wanted)).cloned())
                .collect();
            let traffic = self
                .traffic
                .entry(traffic_key(route))
                .or_insert_with(|| Arc::new(SiteCounters::new()));
            if !route.is_only_probed {
                traffic.set_maintenance(!route.options.maintenance.is_empty());
            }
            let target = Arc::new(Target {
                service: route.service.clone(),
                is_changing: files::is_changing(&backends),
                backends,
                retries: route.retries,
                timeout: Duration::from_millis(route.timeout_ms.max(1)),
                protocol: route.protocol,
                counters: counters.clone(),
                traffic: traffic.clone(),
                log_fields: FixedFields::of([
                    ("site", Some(&route.site)),
                    ("service", Some(&route.service)),
                ]),
                site,
                tls_port: route.tls_port,
                thumbprint: route.thumbprint.clone(),
            });
            if route.is_probed {
                let page = FrontPage::new(route, target.clone(), listener.tls);
                self.front_pages.push(Arc::new(page));
            }
            if route.is_probed && !route.is_only_probed {
                self.routines.add(route, &target, listener.tls);
            }
            let names = [&route.hosts[..], &route.options.redirect_from].concat();
            if !route.thumbprint.is_empty() {
                // Any of the services that share a name can answer.
                table.add(&names, CHALLENGES, &target);
            }
            if route.is_only_probed {
                continue;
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
            .entry(site_key(route))
            .or_insert_with(|| new.clone());
        if !known.is_same(&new) {
            *known = new;
        }
        known.clone()
    }

    fn problems(&self) -> Vec<Problem> {
        let of_ports = self
            .ports
            .values()
            .flat_map(|port| port.problems.iter().chain(port.open.as_ref().err()));
        let lasting = self.mistakes.iter().chain(of_ports).cloned();
        lasting.chain(self.refusing()).collect()
    }

    /// Returns one problem for each service and port on which a task doesn't listen.
    fn refusing(&self) -> impl Iterator<Item = Problem> {
        let mut ports = BTreeSet::new();
        let listeners = self.config.listeners.iter();
        for route in listeners.flat_map(|listener| &listener.routes) {
            let refusing = route
                .backends
                .iter()
                .filter_map(|backend| self.backends.get(&key(route, backend)))
                .filter(|backend| backend.keeps_refusing(route.options.wait_ms()));
            ports.extend(refusing.map(|backend| (&route.service, backend.address.port())));
        }
        ports.into_iter().map(|(service, port)| Problem {
            port: None,
            service: Some(service.clone()),
            text: format!("{service} refuses connections to its port {port}: check that it listens on that port, and not only on localhost"),
        })
    }

    /// Does the periodic work of the backends and sites. It must be called every second.
    pub(crate) fn tick(&mut self) {
        self.backends.values().for_each(|backend| backend.tick());
        self.start_probes();
        self.routines.send_due();
        // Their problem must end when they listen, even if no request comes.
        for backend in self
            .backends
            .values()
            .filter(|backend| backend.is_refusing())
        {
            let backend = backend.clone();
            tokio::spawn(async move { upstream::connect(&backend).await });
        }
        for site in self.sites.values() {
            site.passwords.tick();
            if let Some(limiter) = &site.limiter {
                limiter.forget_rested(clock::now());
            }
        }
    }

    pub(crate) fn traffic(&self) -> Vec<(telemetry::SiteKey, SiteTraffic)> {
        let sites = self.traffic.iter();
        sites
            .map(|(key, counters)| (key.clone(), counters.read()))
            .collect()
    }

    pub(crate) fn stats(&self) -> Stats {
        let services = self.counters.iter().map(|(service, counters)| {
            // A task has a backend for each of its ports.
            let mut tasks: BTreeMap<&String, BackendStats> = BTreeMap::new();
            for ((_, id, ..), backend) in self.backends.iter().filter(|(key, _)| key.0 == *service)
            {
                tasks.entry(id).or_default().add(backend.stats());
            }
            ServiceStats {
                hints: self.hints(service),
                probes: self.routines.of_service(service),
                ..counters.stats(service, tasks.into_values().collect())
            }
        });
        Stats {
            version: self.config.version,
            connections: self.workers.connections() as u64,
            problems: self.problems(),
            unbound: self.unbound(),
            lost_log_lines: log::lost(),
            services: services.collect(),
        }
    }

    fn hints(&self, service: &str) -> Hints {
        let sites = self
            .sites
            .iter()
            .filter(|((owner, ..), _)| owner == service);
        sites
            .map(|(_, site)| site.patterns.hints(clock::now()))
            .fold(Hints::default(), Hints::or)
    }

    /// Stops accepting connections, and gives the open ones the time `finish`.
    pub(crate) fn close(&mut self, finish: Duration) {
        for (_, port) in std::mem::take(&mut self.ports) {
            port.context.close(finish);
        }
    }
}

/// Sets a port's certificates and returns their problems. If none is valid, the port keeps its old
/// ones.
fn show(context: &PortContext, listener: &Listener) -> Vec<Problem> {
    let port = listener.port;
    let certificates = &listener.certificates;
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
        route.protocol,
    )
}

fn traffic_key(route: &Route) -> telemetry::SiteKey {
    telemetry::SiteKey {
        site: route.site.clone(),
        service: route.service.clone(),
    }
}

fn site_key(route: &Route) -> SiteKey {
    let path = route.path_prefix.clone();
    (route.service.clone(), route.hosts.clone(), path)
}
