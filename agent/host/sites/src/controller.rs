//! Keeps the ingress in line with the containers and the certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use diagnosis::maintenance::{self, Origin};
use diagnosis::{Kind, Problem};
use engine::docker::REPLACES_LABEL;
use engine::{Container, Engine, Event, EventKind, HttpSite, Status, site_subject};
use ingress::{Client, Config, Service, Source};
use model::site::{Issuer, SiteKeys};
use model::{Maintenance, SiteCertificate, http};
use sys::lock::Lock;
use sys::{background, files};
use tokio::io::AsyncReadExt;
use tokio::net::UnixListener;
use tokio::net::unix::pipe;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::call::Call;
use crate::error::Error;
use crate::requests::SiteRequests;
use crate::services;
use crate::store::Certificates;
use crate::trial;

/// How often the proxy and the certificates are looked at.
const INTERVAL: Duration = Duration::from_millis(500);
/// How often the containers are read without an event. A command that is killed just after it has
/// started one reports nothing.
const RESYNC_INTERVAL: Duration = Duration::from_secs(10);
/// The ports are released when all containers have been stopped for so long.
const IDLE: Duration = Duration::from_secs(60);

/// Runs the controller [in the background](sys::background), unless another one runs.
///
/// # Errors
/// Its socket or the events of the host can't be used.
pub fn serve(engine: &Engine) -> Result<(), Error> {
    let socket = engine.sites().socket();
    engine::private_directory(&socket.with_file_name(""))?;
    let Some(lock) = Lock::attempt(sys::lock::open(&socket.with_extension("lock"))?)? else {
        return Ok(background::ready(background::nowhere()?)?);
    };
    // A host with sites has a history even if no `minid` runs.
    recorder::start(engine.config().clone())?;
    let shared = Shared {
        engine,
        containers: watch::Sender::default(),
        applied: watch::Sender::default(),
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let result = runtime.block_on(async {
        files::remove(&socket)?;
        let listener = UnixListener::bind(&socket)?;
        let controller = Controller {
            shared: &shared,
            served: None,
            certificates: acme::State::default(),
            leaving: BTreeSet::new(),
            is_stale: true,
            last_read: Instant::now(),
            last_active: None,
            was_started_after_shutdown: engine.containers().is_shutting_down(),
            requests: SiteRequests::new(),
        };
        tokio::select! {
            result = controller.run(listener) => result,
            () = acme::maintain(&shared) => Ok(None),
        }
    });
    // A name may still be being looked up.
    runtime.shutdown_background();
    drop(lock);
    engine.sites().end(result?);
    Ok(())
}

struct Shared<'a> {
    engine: &'a Engine,
    containers: watch::Sender<Vec<Container>>,
    /// Changes after each look at the proxy.
    applied: watch::Sender<()>,
}

impl acme::Store for Shared<'_> {
    fn state(&self) -> io::Result<acme::State> {
        Certificates(self.engine).state(&self.containers.borrow())
    }

    async fn edit_issuer(&self, edit: impl Fn(&mut Issuer) + Send + Sync) -> io::Result<()> {
        Certificates(self.engine).edit(|stored| edit(&mut stored.issuer))
    }

    async fn edit(
        &self,
        name: &str,
        edit: impl Fn(&mut SiteCertificate) + Send + Sync,
    ) -> io::Result<()> {
        Certificates(self.engine)
            .edit(|stored| edit(stored.certificates.entry(name.to_owned()).or_default()))
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        Certificates(self.engine).edit(|stored| drop(stored.certificates.remove(name)))
    }

    async fn published(&self) {
        // The first look may have begun before this call.
        for _ in 0..2 {
            let _ = self.applied.subscribe().changed().await;
        }
    }
}

struct Controller<'a> {
    shared: &'a Shared<'a>,
    /// The proxy, and the configuration that it has.
    served: Option<(Client, Config)>,
    /// The IDs of the containers that are about to stop, and get no new requests.
    leaving: BTreeSet<String>,
    /// The certificates as they were last read. Routes must follow the containers even if their
    /// file is damaged.
    certificates: acme::State,
    /// Whether the containers have to be read again.
    is_stale: bool,
    /// When they were last read.
    last_read: Instant,
    /// When a container was last seen running.
    last_active: Option<Instant>,
    /// Whether a person has started a site since `system stop-containers`, without a reboot.
    was_started_after_shutdown: bool,
    requests: SiteRequests,
}

impl Controller<'_> {
    /// Follows the containers until none needs the ingress. Returns a pidfd of the proxy, if that
    /// is finishing its requests.
    async fn run(mut self, listener: UnixListener) -> Result<Option<OwnedFd>, Error> {
        let engine = self.shared.engine;
        let mut events = engine.events(false)?;
        let mut notifications = [0; 4096];
        let mut news =
            pipe::Receiver::from_owned_fd_unchecked(events.as_fd().try_clone_to_owned()?)?;
        background::ready(background::nowhere()?)?;
        loop {
            let caller = tokio::select! {
                accepted = listener.accept() => Some(accepted?.0),
                read = news.read(&mut notifications) => read.map(|_| None)?,
                () = sleep(INTERVAL) => None,
            };
            let call = match caller {
                Some(stream) => Some(Call::read(stream).await),
                None => None,
            };
            if call.is_some() || events.read::<Event>()?.iter().any(affects_sites) {
                self.is_stale = true;
            }
            let outcome = match self.read_containers() {
                Ok(()) if self.is_idle() => return self.finish(call).await,
                Ok(()) => self.reconcile().await,
                Err(error) => Err(error),
            };
            let problems = outcome.unwrap_or_else(|error| self.of_all(&sys::error::chain(&error)));
            self.shared.applied.send_replace(());
            if let Some(call) = call {
                tokio::spawn(call.wait_and_reply(engine.sites().ingress_socket(), problems));
            }
        }
    }

    /// Whether no container has needed the ingress for [`IDLE`], or none is left.
    fn is_idle(&self) -> bool {
        self.last_active.is_none_or(|at| at.elapsed() > IDLE)
    }

    /// Reads the containers again if they may have changed.
    fn read_containers(&mut self) -> Result<(), Error> {
        let mut has_trial = false;
        if self.is_stale || self.last_read.elapsed() >= RESYNC_INTERVAL {
            let mut containers = services::containers(self.shared.engine)?;
            self.leaving.clear();
            for container in &mut containers {
                if self
                    .shared
                    .engine
                    .containers()
                    .is_stopping(container.id())?
                {
                    self.leaving.insert(container.id().to_owned());
                }
                if trial::is_on_trial(self.shared.engine, container)? {
                    // For the ingress, it is one more replica.
                    container.record.name = container.final_name().to_owned();
                    container.record.spec.replaces = None;
                    container
                        .record
                        .spec
                        .container
                        .labels
                        .remove(REPLACES_LABEL);
                    has_trial = true;
                }
            }
            self.shared.containers.send_replace(containers);
            self.last_read = Instant::now();
        }
        let containers = self.shared.containers.borrow();
        // A trial, an interrupted stop and the pause for a snapshot end without an event.
        let is_paused = |container: &Container| container.state.status == Status::Paused;
        self.is_stale = has_trial || !self.leaving.is_empty() || containers.iter().any(is_paused);
        if containers.is_empty() {
            self.last_active = None;
        } else if containers.iter().any(Container::is_active) {
            self.last_active = Some(Instant::now());
        } else if self.shared.engine.containers().is_shutting_down()
            && !self.was_started_after_shutdown
        {
            self.last_active = None;
        }
        Ok(())
    }

    /// Returns the same problem for every site.
    fn of_all(&self, text: &str) -> Vec<Problem> {
        services::sites(&self.shared.containers.borrow())
            .map(|site| problem(&site.service, text))
            .collect()
    }

    /// Returns the configuration that the proxy should have, and its problems.
    fn plan(&mut self) -> (Config, Vec<Problem>) {
        let containers = self.shared.containers.borrow();
        let mut config = Config::default();
        let mut problems = Vec::new();
        let store = Certificates(self.shared.engine);
        match store.state(&containers) {
            Ok(state) => self.certificates = state,
            Err(error) => problems = self.of_all(&sys::error::chain(&error)),
        }
        let state = &self.certificates;
        for site in services::sites(&containers) {
            let labels = self.served_labels(site, &mut problems);
            let reason = match http::rules(&labels) {
                Ok(sites) => {
                    let keys = SiteKeys::of(&sites, &state.issuer, |name| {
                        state.certificates.get(name)?.pair.clone()
                    });
                    let service = Service {
                        name: &site.service,
                        sites,
                        keys,
                        ports: site.ports.iter().copied().collect(),
                        tasks: services::tasks(&containers, site, &self.leaving),
                        expected_page: None,
                        is_only_probed: false,
                    };
                    config.add(service, |name| site.secrets.get(name).map(std::fs::read))
                }
                Err(error) => Some(error.to_string()),
            };
            problems.extend(reason.map(|reason| problem(&site.service, &reason)));
        }
        for certificate in store
            .summaries(state, &containers)
            .iter()
            .filter(|summary| !summary.problem.is_empty())
        {
            let problem = |name: &String| {
                Problem::new(site_subject(name), Kind::Certificate, &certificate.problem)
            };
            problems.extend(certificate.services.iter().map(problem));
        }
        (config, problems)
    }

    /// Returns the labels of a site with its maintenance page, and adds the notice about that.
    fn served_labels(
        &self,
        site: &HttpSite,
        problems: &mut Vec<Problem>,
    ) -> BTreeMap<String, String> {
        let page = self.shared.engine.sites().maintenance_page(&site.service);
        // A page that can't be read must not open the site.
        let page = page.unwrap_or_else(|error| {
            problems.push(problem(&site.service, &sys::error::chain(&error)));
            Some(Maintenance::DEFAULT_PAGE.to_owned())
        });

        let origin = match site.service.split_once('/') {
            Some((project, _)) if page.is_some() => Some(Origin::Command(project)),
            _ => http::has_maintenance_page(&site.labels).then_some(Origin::Option),
        };
        let subject = site_subject(&site.service);
        problems.extend(origin.map(|origin| maintenance::notice(subject, origin)));

        let maintenance = page.map(|page| Maintenance { page });
        http::with_maintenance(&site.labels, maintenance.as_ref())
    }

    async fn reconcile(&mut self) -> Result<Vec<Problem>, Error> {
        let (config, mut problems) = self.plan();
        let unserved = self.apply(&config).await?;
        problems.extend(problems_of_routes(&config, &unserved));
        let open = ports_to_open(&config, &unserved);
        self.shared.engine.sites().open_ports(&open)?;
        let mut seen = BTreeSet::new();
        problems.retain(|problem| seen.insert((problem.subject.clone(), problem.cause.clone())));
        problems.extend(self.requests.problems(&self.shared.containers.borrow()));
        Ok(problems)
    }

    /// Applies a configuration to the proxy, and returns its problems. With each change, a proxy
    /// that was upgraded is replaced.
    async fn apply(&mut self, config: &Config) -> Result<Vec<ingress::Problem>, Error> {
        if let Some((client, known)) = &mut self.served
            && known == config
            && let Ok(stats) = client.stats().await
        {
            self.requests.record(&stats);
            return Ok(stats.problems);
        }
        self.served = None;
        let program = sys::program::find("mini-ingress").unwrap_or_else(|| "mini-ingress".into());
        let launcher = self.shared.engine.launcher();
        let socket = self.shared.engine.sites().ingress_socket();
        engine::private_directory(&socket.with_file_name(""))?;
        let mut client = Client::ensure(&launcher, &program, &socket, Source::Projects).await?;
        let problems = client.apply(config).await?.problems;
        self.requests.record(&client.stats().await?);
        self.served = Some((client, config.clone()));
        Ok(problems)
    }

    /// Takes the sites out of the proxy, closes their ports, and answers the last call.
    async fn finish(&self, call: Option<Call>) -> Result<Option<OwnedFd>, Error> {
        let mut proxy = None;
        let socket = self.shared.engine.sites().ingress_socket();
        if let Ok(mut client) = Client::connect(&socket, Source::Projects).await {
            client.apply(&Config::default()).await?;
            let process = sys::process::pidfd(client.pid().await?.cast_signed());
            if client.withdraw().await? {
                proxy = process.ok();
            }
        }
        self.shared.engine.sites().open_ports(&BTreeSet::new())?;
        files::remove(&self.shared.engine.sites().socket())?;
        if let Some(call) = call {
            call.reply(&[]).await;
        }
        Ok(proxy)
    }
}

fn affects_sites(event: &Event) -> bool {
    matches!(event.kind, EventKind::Container | EventKind::Network)
}

/// Returns the ports on which the proxy listens. The firewall must not be opened for another
/// program that has one of them.
fn ports_to_open(config: &Config, unserved: &[ingress::Problem]) -> BTreeSet<u16> {
    let is_unbound = |port: u16| {
        let mut failures = unserved.iter();
        failures.any(|failure| failure.port == Some(port) && failure.service.is_none())
    };
    let ports = config.listeners.iter().map(|listener| listener.port);
    ports.filter(|port| !is_unbound(*port)).collect()
}

/// Returns each failure of the proxy as a problem of the sites that it concerns. A failure that
/// names no port or no service concerns all of them.
fn problems_of_routes(config: &Config, unserved: &[ingress::Problem]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for listener in &config.listeners {
        for failure in unserved {
            if failure.port.is_some_and(|port| port != listener.port) {
                continue;
            }
            let services = listener.routes.iter().map(|route| &route.service);
            let concerned =
                services.filter(|name| failure.service.as_ref().is_none_or(|only| only == *name));
            problems.extend(concerned.map(|name| problem(name, &failure.text)));
        }
    }
    problems
}

fn problem(service: &str, cause: &str) -> Problem {
    Problem::new(site_subject(service), Kind::Site, cause)
}
