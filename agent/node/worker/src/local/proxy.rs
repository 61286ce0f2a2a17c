//! The HTTP proxy of this node: a process of its own, started when there is something to serve and
//! stopped when no service needs it. One that dies is started again.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::v1::Problem;
use ingress::{Client, Config, Error, Listener, Stats};
use sys::process::pidfd;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::sleep;

use super::reservations;
use super::watch::Process;
use crate::failure::Failure;

/// The delay before restarting a dead proxy; doubled after each failure.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(15);

/// The proxy, whether it runs or not; clones share its state.
#[derive(Clone, Debug)]
pub(super) struct Proxy(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    program: PathBuf,
    /// A command prefix.
    launcher: Vec<OsString>,
    socket: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    client: Option<Client>,
    /// The desired configuration; `None` before the first one.
    wanted: Option<Config>,
    /// Whether it is served.
    served: bool,
    version: u64,
    /// Ended tasks that are still in the configuration.
    withdrawn: BTreeSet<String>,
}

impl Proxy {
    /// Creates the handle without starting the proxy. One from an earlier daemon may still be
    /// running.
    pub(super) fn new(launcher: Vec<OsString>, program: PathBuf, socket: PathBuf) -> Self {
        Proxy(Arc::new(Inner {
            program,
            launcher,
            socket,
            state: Mutex::default(),
        }))
    }

    /// Applies a configuration and returns its problems. A proxy that can't start is a problem too,
    /// not an error, because it misroutes nothing.
    pub(super) async fn serve(&self, config: &Config) -> Result<Vec<ingress::Problem>, Failure> {
        let mut state = self.0.state.lock().await;
        if state.wanted.as_ref() != Some(config) {
            state.wanted = Some(config.clone());
            state.served = false;
        }
        self.apply(&mut state).await
    }

    /// Fetches the current problems.
    pub(super) async fn resync(&self) -> Result<Vec<ingress::Problem>, Failure> {
        let mut state = self.0.state.lock().await;
        if state.served
            && let Some(client) = &mut state.client
        {
            match client.stats().await {
                Ok(stats) => return Ok(stats.problems),
                Err(error) => tracing::warn!(%error, "the proxy is configured again"),
            }
            state.served = false;
        }
        self.apply(&mut state).await
    }

    /// The ports that it is to answer on, each with the services that it leads to.
    pub(super) async fn ports(&self) -> BTreeMap<u16, Vec<String>> {
        let state = self.0.state.lock().await;
        let listeners = state.wanted.iter().flat_map(|config| &config.listeners);
        let services = |listener: &Listener| {
            let names = listener.routes.iter().map(|route| route.service.clone());
            names.collect::<BTreeSet<_>>().into_iter().collect()
        };
        let ports = listeners.map(|listener| (listener.port, services(listener)));
        ports.collect()
    }

    /// Returns the proxy's statistics; `None` if it serves nothing or doesn't reply.
    pub(super) async fn stats(&self) -> Option<Stats> {
        let mut state = self.0.state.lock().await;
        if !state.served {
            return None;
        }
        // One that doesn't answer is configured again before long.
        state.client.as_mut()?.stats().await.ok()
    }

    /// Has the proxy probe some services. One that can't counts no probes, which the leader sees.
    pub(super) async fn probe(&self, services: Vec<String>) {
        let probed = async {
            let mut client = Client::connect(&self.0.socket).await?;
            client.probe(services).await
        };
        if let Err(error) = probed.await {
            tracing::debug!(%error, "the proxy can't probe sites");
        }
    }

    /// Gives requests to a withdrawn task again.
    pub(super) async fn reinstate(&self, task: &str) -> Result<(), Failure> {
        let mut state = self.0.state.lock().await;
        if state.withdrawn.remove(task) {
            state.served = false;
            self.apply(&mut state).await?;
        }
        Ok(())
    }

    /// No request is given to a task any more.
    pub(super) async fn withdraw(&self, task: &str) -> Result<(), Failure> {
        let mut state = self.0.state.lock().await;
        let wanted = state.wanted.iter();
        let mut routes = wanted
            .flat_map(|config| &config.listeners)
            .flat_map(|l| &l.routes);
        if routes.any(|route| route.backends.iter().any(|backend| backend.id == task))
            && state.withdrawn.insert(task.to_owned())
        {
            state.served = false;
            self.apply(&mut state).await?;
        }
        Ok(())
    }

    /// Takes the sites of the cluster out of the proxy.
    pub(super) async fn stop(&self) -> Result<(), Failure> {
        self.serve(&Config::default()).await.map(drop)
    }

    /// Applies the desired configuration if needed.
    async fn apply(
        &self,
        state: &mut MutexGuard<'_, State>,
    ) -> Result<Vec<ingress::Problem>, Failure> {
        let Some(wanted) = &state.wanted else {
            return Ok(Vec::new());
        };
        if state.served {
            return Ok(Vec::new());
        }
        // The access log records clients' requests, and outlives the proxy.
        let place = self.0.socket.parent().unwrap_or(&self.0.socket);
        engine::private_directory(place).map_err(|source| Error::Talk {
            socket: self.0.socket.clone(),
            source,
        })?;
        let mut config = wanted.clone();
        let named = without(&mut config, &state.withdrawn);
        state.withdrawn = named;
        if config.listeners.is_empty() {
            state.client = None;
            // Only a running proxy needs stopping.
            if let Ok(client) = Client::connect(&self.0.socket).await {
                client.stop().await?;
            }
            state.served = true;
            return Ok(Vec::new());
        }
        state.version += 1;
        config.version = state.version;
        let problems = match self.send(state, &config).await {
            Ok(problems) => problems,
            Err(error @ Error::Start { .. }) => {
                let failure = Failure::from(error);
                let text = format!("nothing is served over HTTP on this node: {failure}");
                return Ok(vec![ingress::Problem::general(text)]);
            }
            Err(error) => return Err(error.into()),
        };
        state.served = true;
        Ok(problems)
    }

    /// Sends a configuration to the proxy, which is started if need be.
    async fn send(
        &self,
        state: &mut MutexGuard<'_, State>,
        config: &Config,
    ) -> Result<Vec<ingress::Problem>, Error> {
        if let Some(mut client) = state.client.take()
            && let Ok(applied) = client.apply(config).await
        {
            state.client = Some(client);
            return Ok(applied.problems);
        }
        let Inner {
            launcher,
            program,
            socket,
            ..
        } = &*self.0;
        let mut client = Client::ensure(launcher, program, socket).await?;
        let applied = client.apply(config).await?;
        let pid = client.pid().await?;
        state.client = Some(client);
        tokio::spawn(watch_process(Arc::downgrade(&self.0), pid));
        Ok(applied.problems)
    }
}

/// Converts the proxy's problems for the managers: `services` are those of each port, and `holders`
/// has the ports that other processes have.
pub(super) fn problems(
    unserved: Vec<ingress::Problem>,
    services: &BTreeMap<u16, Vec<String>>,
    holders: &BTreeMap<u16, String>,
) -> Vec<Problem> {
    let of_port = |port: u16| services.get(&port).cloned().unwrap_or_default();
    let taken = holders.iter().map(|(port, holder)| Problem {
        of_ingress: true,
        ..reservations::problem((network::Protocol::Tcp, *port), holder, of_port(*port))
    });
    let others = unserved.into_iter().filter_map(|problem| {
        if problem.port.is_some_and(|port| holders.contains_key(&port)) {
            return None;
        }
        let about = match (problem.service, problem.port) {
            (Some(service), _) => vec![service],
            (None, Some(port)) => of_port(port),
            (None, None) => services.values().flatten().cloned().collect(),
        };
        Some(Problem {
            about,
            text: problem.text,
            of_ingress: true,
            ..Problem::default()
        })
    });
    taken.chain(others).collect()
}

/// Removes withdrawn tasks from a configuration, and returns those it contained.
fn without(config: &mut Config, withdrawn: &BTreeSet<String>) -> BTreeSet<String> {
    let mut named = BTreeSet::new();
    let listeners = config.listeners.iter_mut();
    for route in listeners.flat_map(|listener| &mut listener.routes) {
        route.backends.retain(|backend| {
            let is_out = withdrawn.contains(&backend.id);
            if is_out {
                named.insert(backend.id.clone());
            }
            !is_out
        });
    }
    named
}

/// Starts the proxy again when its process has ended, if there is something to serve; the new
/// process is watched in the same way.
fn watch_process(proxy: Weak<Inner>, pid: u32) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(restart(proxy, pid))
}

async fn restart(proxy: Weak<Inner>, pid: u32) {
    let pid = i32::try_from(pid).ok();
    let opened = pid.and_then(|pid| pidfd(pid).ok());
    if let Some(Ok(process)) = opened.map(Process::of)
        && process.ended().await.is_err()
    {
        return;
    }
    let mut pause = FIRST_PAUSE;
    loop {
        let Some(proxy) = proxy.upgrade().map(Proxy) else {
            return;
        };
        let mut state = proxy.0.state.lock().await;
        let is_idle = state
            .wanted
            .as_ref()
            .is_none_or(|wanted| wanted.listeners.is_empty());
        if is_idle {
            return;
        }
        state.served = false;
        match proxy.apply(&mut state).await {
            Ok(_) if state.served => return,
            Ok(_) => {}
            Err(failure) => tracing::warn!(%failure, "the proxy can't be started again"),
        }
        drop(state);
        drop(proxy);
        sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use ingress::{Backend, Route};

    use super::*;

    fn config(tasks: &[&str]) -> Config {
        let backends = tasks.iter().map(|task| Backend {
            names: Default::default(),
            role: Default::default(),
            tier: 0,
            id: (*task).to_owned(),
            address: ([10, 9, 0, 2], 80).into(),
            ready: true,
        });
        let route = Route::of(&Default::default(), "web", backends.collect());
        Config {
            listeners: vec![Listener {
                port: 80,
                routes: vec![route],
                ..Listener::default()
            }],
            ..Config::default()
        }
    }

    #[test]
    fn an_ended_task_stays_withdrawn_while_it_is_still_listed() {
        fn check(named: &[&str], withdrawn: &[&str], served: &[&str], remembered: &[&str]) {
            let mut told = config(named);
            let withdrawn = withdrawn.iter().map(|task| (*task).to_owned()).collect();
            let left: Vec<String> = without(&mut told, &withdrawn).into_iter().collect();
            assert_eq!(told, config(served));
            assert_eq!(left, remembered);
        }
        check(&["a", "b"], &[], &["a", "b"], &[]);
        check(&["a", "b"], &["b", "c"], &["a"], &["b"]);
        check(&["a"], &["b"], &["a"], &[]);
    }

    #[test]
    fn a_problem_is_about_the_services_whose_port_it_is() {
        let name = |name: &&str| (*name).to_owned();
        let services = [(80, &["web", "shop"][..]), (443, &["safe"])];
        let services = services.map(|(port, names)| (port, names.iter().map(name).collect()));
        let services = BTreeMap::from(services);
        let check = |port: Option<u16>,
                     service: Option<&str>,
                     holders: &[u16],
                     about: &[&str],
                     words: &str| {
            let unserved = ingress::Problem {
                port,
                service: service.map(str::to_owned),
                text: "cannot be served".to_owned(),
            };
            let holders = holders
                .iter()
                .map(|port| (*port, "process 7 (nginx)".to_owned()));
            let told = problems(vec![unserved], &services, &holders.collect());
            assert_eq!(told.len(), 1, "{told:?}");
            assert_eq!(told[0].about, about, "{told:?}");
            assert!(told[0].text.contains(words), "{told:?}");
        };
        let taken = "80/tcp is taken by process 7 (nginx)";
        check(Some(80), None, &[80], &["web", "shop"], taken);
        check(Some(80), None, &[], &["web", "shop"], "cannot be served");
        check(Some(80), Some("shop"), &[], &["shop"], "cannot be served");
        check(Some(443), None, &[], &["safe"], "cannot be served");
        check(
            None,
            None,
            &[],
            &["web", "shop", "safe"],
            "cannot be served",
        );
    }

    #[tokio::test]
    async fn a_proxy_that_fails_to_start_is_reported_and_blocks_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let proxy = Proxy::new(
            Vec::new(),
            "/nonexistent/mini-ingress".into(),
            dir.path().join("run/s"),
        );
        assert!(proxy.serve(&Config::default()).await.unwrap().is_empty());
        let told = proxy.serve(&config(&["a"])).await.unwrap();
        assert!(
            told[0].text.contains("/nonexistent/mini-ingress"),
            "{told:?}"
        );
        let again = proxy.resync().await.unwrap();
        assert_eq!(again, told);
        proxy.withdraw("a").await.unwrap();
        proxy.stop().await.unwrap();
        assert!(proxy.resync().await.unwrap().is_empty());
    }
}
