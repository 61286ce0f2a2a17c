//! Keeps the board current, from the leader or from this host's containers, for as long as there
//! are viewers.

use std::ffi::OsString;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use api::overview::Subject;
use api::v1::host_client::HostClient;
use api::v1::host_reply::State as HostState;
use api::v1::{Details, GetHostRequest, HistoryQuery, Overview, SubjectRef, WatchOverviewRequest};
use diagnosis::Problem;
use engine::Engine;
use model::{DeployKey, NodeRole};
use spec::Timestamp;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

use crate::board::Board;
use crate::error::{Error, Result};
use crate::headline::Headline;
use crate::host::Host;
use crate::now;
use crate::projects::{ShownProjects, projects_on};

/// A leader that sends nothing for this long is taken for lost. It sends something every two
/// seconds.
const SILENCE: Duration = Duration::from_secs(8);
/// The leader waits for the nodes for up to nine seconds.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How often a host checks whether it has become a manager.
const ROLE_INTERVAL: Duration = Duration::from_secs(3);
/// How often this host is checked for the problems that no event announces.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long the board is kept current after its last viewer has left.
const LINGER: Duration = Duration::from_secs(600);

/// Where a dashboard gets its data, and how it acts.
#[derive(Debug)]
pub struct Setup {
    /// The connection to a `minid`. If that is a manager, the dashboard shows its cluster.
    pub daemon: Channel,
    /// The containers to show otherwise. The problems of this host are shown in either case.
    pub engine: Option<Engine>,
    /// The path of `minictl`, and the options that make it use the same daemon and the same
    /// containers.
    pub minictl: Vec<OsString>,
    /// The deploy key with which `daemon` is reached, if it is.
    pub key: Option<KeyHolder>,
}

/// A viewer who has a deploy key.
pub struct KeyHolder {
    /// The managers' record of the key.
    pub record: DeployKey,
    /// The key itself, for `minictl`; `None` if that finds it in the environment.
    pub text: Option<String>,
}

impl std::fmt::Debug for KeyHolder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "KeyHolder({})", self.record.name)
    }
}

/// The live model; clones share it.
#[derive(Clone, Debug)]
pub struct Dashboard(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    daemon: Channel,
    host: Option<Host>,
    minictl: Vec<OsString>,
    key: Option<KeyHolder>,
    state: watch::Sender<State>,
    viewers: watch::Sender<usize>,
    listing: tokio::sync::Mutex<()>,
}

/// The state that all viewers share.
#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) board: Board,
    /// The last list that an overview had.
    pub(crate) problems: Vec<Problem>,
    /// On a manager, the problems of its own host.
    pub(crate) host_problems: Vec<Problem>,
    /// `None` before the first overview.
    pub(crate) headline: Option<Headline>,
    /// Why the board is out of date; empty while it is live.
    pub(crate) stale: String,
    /// How far the clock of the overview's sender is ahead of ours.
    pub(crate) clock_offset_ms: i64,
}

/// Keeps the board current until it is dropped.
#[derive(Debug)]
pub(crate) struct Viewer(Dashboard);

impl Drop for Viewer {
    fn drop(&mut self) {
        self.0.0.viewers.send_modify(|count| *count -= 1);
    }
}

impl Dashboard {
    /// Starts a task that does nothing until there is a viewer. Must be called within a tokio
    /// runtime.
    pub fn start(setup: Setup) -> Dashboard {
        let dashboard = Dashboard::new(setup);
        tokio::spawn(dashboard.clone().follow_while_viewed());
        dashboard
    }

    /// Creates a dashboard that shows nothing until its owner [follows](Self::follow) the cluster.
    pub(crate) fn new(setup: Setup) -> Dashboard {
        Dashboard(Arc::new(Inner {
            key: setup.key,
            daemon: setup.daemon,
            host: setup.engine.map(Host::new),
            minictl: setup.minictl,
            state: watch::Sender::default(),
            viewers: watch::Sender::default(),
            listing: tokio::sync::Mutex::default(),
        }))
    }

    /// The record of the deploy key whose rights it has, if it has those of one.
    pub(crate) fn key(&self) -> Option<&DeployKey> {
        self.0.key.as_ref().map(|key| &key.record)
    }

    /// The path of `minictl`.
    pub(crate) fn program(&self) -> &std::ffi::OsStr {
        self.0
            .minictl
            .first()
            .map_or("minictl".as_ref(), OsString::as_os_str)
    }

    /// The command that runs `minictl` with these arguments.
    pub fn minictl(&self, arguments: &[String]) -> Command {
        let key = self.0.key.as_ref().and_then(|key| key.text.as_ref());
        let mut command = Command::new(self.program());
        command
            .args(self.0.minictl.iter().skip(1))
            .args(arguments)
            .envs(key.map(|text| ("MINI_KEY", text)))
            .envs(
                self.0
                    .host
                    .as_ref()
                    .map(|host| ("MINI_MINIRUN", host.runtime())),
            )
            .env_remove("MINI_DEBUG")
            .env_remove("NOTIFY_SOCKET");
        command
    }

    /// Waits until no other table is being made, so that viewers can't start many processes.
    pub(crate) async fn lock_listing(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.0.listing.lock().await
    }

    pub(crate) fn add_viewer(&self) -> Viewer {
        self.0.viewers.send_modify(|count| *count += 1);
        Viewer(self.clone())
    }

    pub(crate) fn state(&self) -> watch::Receiver<State> {
        self.0.state.subscribe()
    }

    /// Waits for the first overview. Before that, it is not known whether this is a host or a
    /// cluster.
    pub(crate) async fn loaded(&self) {
        drop(
            self.state()
                .wait_for(|state| state.headline.is_some())
                .await,
        );
    }

    pub(crate) fn daemon(&self) -> Channel {
        self.0.daemon.clone()
    }

    /// This host, if a subject belongs to it and not to its cluster.
    pub(crate) fn host_of(&self, subject: &Subject) -> Option<&Host> {
        let is_local = self.0.state.borrow().board.objects.is_local(subject);
        self.0.host.as_ref().filter(|_| is_local)
    }

    /// This host, if the board shows no cluster.
    fn shown_host(&self) -> Option<&Host> {
        self.0
            .host
            .as_ref()
            .filter(|_| self.0.state.borrow().board.objects.is_host())
    }

    /// The details of a subject, or why there are none.
    pub(crate) async fn details(&self, subject: &Subject) -> Result<Details> {
        if let Subject::Volume(id) = subject {
            let volumes = &self.0.state.borrow().board.objects.volumes;
            return volumes
                .get(id)
                .map(crate::details::of_volume)
                .ok_or(Error::Gone);
        }
        if let Some(host) = self.host_of(subject) {
            return host.details(subject);
        }
        let mut control = api::control(self.daemon());
        let reply = answer(control.get_details(SubjectRef::from(subject.clone()))).await;
        reply.map(tonic::Response::into_inner)
    }

    /// Asks this host or all nodes for their history.
    pub(crate) async fn history(&self, query: telemetry::Query) -> Result<telemetry::Reply> {
        if let Some(host) = self.shown_host() {
            return host.history(query).await;
        }
        let encoded = telemetry::encode(&query).into();
        let mut control = api::control(self.daemon());
        let reply = timeout(
            HISTORY_TIMEOUT,
            control.query_history(HistoryQuery { encoded }),
        )
        .await??;
        Ok(telemetry::decode(&reply.get_ref().encoded)?)
    }

    async fn follow_while_viewed(self) {
        let mut viewers = self.0.viewers.subscribe();
        while viewers.wait_for(|count| *count > 0).await.is_ok() {
            let unviewed = async {
                while viewers.wait_for(|count| *count == 0).await.is_ok()
                    && timeout(LINGER, viewers.changed()).await.is_ok()
                {}
            };
            tokio::select! {
                () = self.follow() => {}
                () = unviewed => {}
            }
            self.0.state.send_replace(State::default());
        }
    }

    /// Follows the cluster or the host, and starts again after each failure.
    pub(crate) async fn follow(&self) {
        let mut was_manager = false;
        loop {
            let started = Instant::now();
            // A manager whose daemon is restarting is still a manager.
            if self.0.host.is_some() {
                was_manager = self.is_manager().await.unwrap_or(was_manager);
            }
            let followed = match &self.0.host {
                Some(host) if !was_manager => self.follow_host(host).await,
                _ => self.follow_cluster().await,
            };
            if let Err(reason) = followed {
                self.0
                    .state
                    .send_modify(|state| state.stale = crate::printable(&reason.to_string()));
            }
            tokio::time::sleep_until(started + RETRY_PAUSE).await;
        }
    }

    /// `None` if the daemon doesn't answer.
    async fn is_manager(&self) -> Option<bool> {
        let mut client = HostClient::new(self.daemon());
        let host = answer(client.get_host(GetHostRequest {}))
            .await
            .ok()?
            .into_inner();
        Some(
            host.state() == HostState::Locked
                || (host.state() != HostState::Inactive && host.role() == NodeRole::Manager),
        )
    }

    /// Returns without an error when the host has become a manager.
    async fn follow_host(&self, host: &Host) -> Result<()> {
        let (others, receiver) = watch::channel(host.problems_without_events(self.daemon()).await);
        let check = async {
            loop {
                sleep(CHECK_INTERVAL).await;
                others.send_replace(host.problems_without_events(self.daemon()).await);
            }
        };
        let promoted = async {
            while self.is_manager().await != Some(true) {
                sleep(ROLE_INTERVAL).await;
            }
        };
        tokio::select! {
            followed = host.follow(receiver, |overview| self.publish(overview, &[])) => followed,
            () = check => Ok(()),
            () = promoted => Ok(()),
        }
    }

    async fn follow_cluster(&self) -> Result<()> {
        let mut control = api::control(self.daemon());
        let mut stream = answer(control.watch_overview(WatchOverviewRequest {}))
            .await?
            .into_inner();
        // The leader doesn't see the containers and the setup of this manager's host.
        let own = watch::Sender::new(self.host_problems().await);
        let check = async {
            loop {
                sleep(CHECK_INTERVAL).await;
                own.send_replace(self.host_problems().await);
            }
        };
        let (projects, mut first_projects) = watch::channel(Overview::default());
        let follow = async {
            // The first screen may be the only one, so it waits for the projects.
            let _ = first_projects.changed().await;

            let mut shown = ShownProjects::default();
            while let Some(mut overview) = answer(stream.message()).await? {
                shown.add_to(&mut overview, &projects.borrow());
                self.publish(overview, &own.borrow());
            }
            Err(Error::LeaderStopped)
        };
        tokio::select! {
            followed = follow => followed,
            followed = self.follow_projects(&projects) => followed,
            () = check => Ok(()),
        }
    }

    /// Keeps `projects` at the projects of this manager's host. Returns only with an error.
    async fn follow_projects(&self, projects: &watch::Sender<Overview>) -> Result<()> {
        let Some(host) = &self.0.host else {
            projects.send_replace(Overview::default());
            return std::future::pending().await;
        };

        let mut client = HostClient::new(self.daemon());
        let node = answer(client.get_host(GetHostRequest {}))
            .await?
            .into_inner();
        let (_no_problems, others) = watch::channel(Vec::new());
        host.follow(others, |overview| {
            projects.send_replace(projects_on(&node.node_id, overview));
        })
        .await
    }

    async fn host_problems(&self) -> Vec<Problem> {
        match &self.0.host {
            Some(host) => host.problems(self.daemon()).await,
            None => Vec::new(),
        }
    }

    /// `others` are problems to show beside those of the overview.
    fn publish(&self, mut overview: Overview, others: &[Problem]) {
        self.0.state.send_modify(|state| {
            if let Some(list) = overview.problems.take() {
                state.problems = list.into();
            }
            let sent_at = Timestamp::from_millis(overview.now_ms);
            state.clock_offset_ms = sent_at.as_millis() - now().as_millis();
            state.board.apply(overview);
            state.host_problems = others.to_vec();
            let problems = state.problems.iter().chain(others);
            state.headline = Some(Headline::of(&state.board.objects, problems, sent_at));
            state.stale.clear();
        });
    }
}

/// Waits for an answer of the daemon.
async fn answer<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T> {
    Ok(timeout(SILENCE, call).await??)
}
