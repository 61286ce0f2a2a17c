//! One node without containers.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use api::v1::assignment::Object;
use api::v1::assignment_key::Kind;
use api::v1::authority_client::AuthorityClient;
use api::v1::dispatcher_client::DispatcherClient;
use api::v1::{
    AssignmentsMessage, AssignmentsRequest, HeartbeatRequest, IssueRequest, SessionRequest,
    TaskUpdate, UpdateTasksRequest,
};
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use identity::{Credential, NodeKey, TrustBundle, client_config, server_name};
use model::{NodeDescription, Platform, Resources, Task, TaskState, TaskStatus};
use tokio::net::TcpSocket;
use tokio::sync::OwnedSemaphorePermit;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::fleet::{Plan, Tally};

/// The first pause before a manager is asked again, which is doubled up to the longest. This and
/// the following times are those of a daemon.
const FIRST_PAUSE: Duration = Duration::from_millis(400);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
const CONNECT: Duration = Duration::from_secs(3);
const HANDSHAKE: Duration = Duration::from_secs(10);
const BEGIN: Duration = Duration::from_secs(10);
const TELL: Duration = Duration::from_secs(10);

/// A node, what it runs, and what all of its fleet have seen.
pub(super) struct Agent {
    number: usize,
    managers: Vec<String>,
    tally: Arc<Tally>,
    /// Whether the managers know that a task runs, by task ID.
    runs: Mutex<BTreeMap<String, bool>>,
    dice: AtomicU64,
}

impl Agent {
    pub(super) fn new(number: usize, plan: &Plan, tally: &Arc<Tally>) -> Self {
        Agent {
            number,
            managers: plan.managers.clone(),
            tally: tally.clone(),
            runs: Mutex::default(),
            dice: AtomicU64::new(number as u64 + 1),
        }
    }

    /// The tasks that it runs.
    pub(super) fn tasks(&self) -> Vec<String> {
        self.runs().keys().cloned().collect()
    }

    /// Becomes a node; returns what it shows from now on.
    pub(super) async fn join(
        &self,
        mut authority: AuthorityClient<Channel>,
        token: &str,
    ) -> Arc<ClientConfig> {
        let key = NodeKey::generate().expect("a key");
        let asked = IssueRequest {
            request_pem: key.request_pem().expect("a request"),
            token: token.to_owned(),
            description: Some(self.description()),
            ..IssueRequest::default()
        };
        let mut pause = FIRST_PAUSE;
        let reply = loop {
            match authority.issue(asked.clone()).await {
                Ok(reply) => break reply.into_inner(),
                Err(_) => self.rest(&mut pause).await,
            }
        };
        let credential = Credential {
            key_pem: key.pem(),
            chain_pem: reply.chain_pem,
            bundle: TrustBundle::from_pem(&reply.roots_pem).expect("roots"),
        };
        client_config(&credential).expect("a client")
    }

    /// Keeps a session with one manager or another. The permit is given back when the first has
    /// begun.
    pub(super) async fn live(&self, config: Arc<ClientConfig>, permit: OwnedSemaphorePermit) {
        let mut permit = Some(permit);
        let mut pause = FIRST_PAUSE;
        let mut turn = self.number;
        loop {
            let address = &self.managers[turn % self.managers.len()];
            turn += 1;
            let channel = self.channel(address, config.clone());
            // One that still answers is asked again: that costs no handshake.
            loop {
                let mut begun = false;
                let status = self.session(&channel, &mut begun, &mut permit).await;
                if begun {
                    pause = FIRST_PAUSE;
                }
                self.rest(&mut pause).await;
                if !(begun && is_answer(&status)) {
                    break;
                }
            }
        }
    }

    async fn rest(&self, pause: &mut Duration) {
        tokio::time::sleep(pause.mul_f64(0.5 + self.draw() / 2.0)).await;
        *pause = (*pause * 2).min(LONGEST_PAUSE);
    }

    /// Returns a random number from 0 to 1 (xorshift).
    fn draw(&self) -> f64 {
        let mut dice = self
            .dice
            .load(Ordering::Relaxed)
            .wrapping_mul(0x9E37_79B9_7F4A_7C15);
        dice ^= dice << 13;
        dice ^= dice >> 7;
        dice ^= dice << 17;
        self.dice.store(dice | 1, Ordering::Relaxed);
        f64::from(u32::try_from(dice >> 32).unwrap_or(0)) / f64::from(u32::MAX)
    }

    fn channel(&self, address: &str, config: Arc<ClientConfig>) -> Channel {
        let manager: SocketAddr = address.parse().expect("a manager's address");
        let tally = self.tally.clone();
        // Each node has an address of its own.
        let [.., high, low] = (self.number as u32).to_be_bytes();
        let own = SocketAddr::from((Ipv4Addr::new(127, 1, high, low), 0));
        api::connect::through(move || {
            let config = config.clone();
            let tally = tally.clone();
            async move {
                let late = |_| io::Error::new(io::ErrorKind::TimedOut, "no answer");
                let socket = TcpSocket::new_v4()?;
                socket.bind(own)?;
                let connecting = tokio::time::timeout(CONNECT, socket.connect(manager));
                let stream = connecting.await.map_err(late)??;
                stream.set_nodelay(true)?;
                let connector = TlsConnector::from(config);
                let shaking = connector.connect(server_name(), stream);
                let stream = tokio::time::timeout(HANDSHAKE, shaking)
                    .await
                    .map_err(late)??;
                tally.connections.fetch_add(1, Ordering::SeqCst);
                Ok(stream)
            }
        })
    }

    /// Runs one session, and returns why it ended.
    async fn session(
        &self,
        channel: &Channel,
        begun: &mut bool,
        permit: &mut Option<OwnedSemaphorePermit>,
    ) -> Status {
        let mut dispatcher = DispatcherClient::new(channel.clone());
        let asked = SessionRequest {
            description: Some(self.description()),
            ..SessionRequest::default()
        };
        let late = |_| Status::deadline_exceeded("no answer");
        let opened = tokio::time::timeout(BEGIN, dispatcher.session(asked)).await;
        let mut messages = match opened.map_err(late).flatten() {
            Ok(messages) => messages.into_inner(),
            Err(status) => return status,
        };
        let first = match messages.message().await {
            Ok(Some(first)) => first,
            Ok(None) => return Status::unavailable("the session ended"),
            Err(status) => return status,
        };
        *begun = true;
        *permit = None;
        let _here = Here::new(&self.tally.here);
        self.tally.sessions.fetch_add(1, Ordering::SeqCst);
        let asked = AssignmentsRequest {
            session_id: first.session_id.clone(),
        };
        let mut assignments = match dispatcher.assignments(asked).await {
            Ok(assignments) => assignments.into_inner(),
            Err(status) => return status,
        };
        let period = Duration::from_millis(u64::from(first.heartbeat_ms));
        let speak = tokio::time::sleep(period.mul_f64(self.draw()));
        tokio::pin!(speak);
        let mut calls = FuturesUnordered::<BoxFuture<'_, Result<Done, Status>>>::new();
        let mut news = BTreeMap::new();
        let mut telling = false;
        let mut speaking = false;
        let mut programmed = 0;
        let mut acknowledged = 0;
        loop {
            let over = tokio::select! {
                message = messages.message() => match message {
                    Ok(Some(_)) => None,
                    Ok(None) => Some(Status::unavailable("the session ended")),
                    Err(status) => Some(status),
                },
                message = assignments.message() => match message {
                    Ok(Some(message)) => {
                        programmed = programmed.max(message.version);
                        self.obey(message, &mut news);
                        None
                    }
                    Ok(None) => Some(Status::unavailable("the assignments ended")),
                    Err(status) => Some(status),
                },
                () = &mut speak, if !speaking => {
                    speaking = true;
                    let asked = HeartbeatRequest {
                        session_id: first.session_id.clone(),
                        ..HeartbeatRequest::default()
                    };
                    let mut dispatcher = dispatcher.clone();
                    calls.push(Box::pin(async move {
                        let heard = tokio::time::timeout(period, dispatcher.heartbeat(asked)).await;
                        let reply = heard.map_err(late).flatten()?.into_inner();
                        Ok(Done::Heard(Duration::from_millis(u64::from(reply.next_ms))))
                    }));
                    None
                }
                Some(done) = calls.next() => match done {
                    Ok(Done::Heard(next)) => {
                        speaking = false;
                        speak.as_mut().reset(tokio::time::Instant::now() + next);
                        None
                    }
                    Ok(Done::Told(running)) => {
                        telling = false;
                        for id in &running { self.known_to_run(id); }
                        None
                    }
                    Err(status) => Some(status),
                },
            };
            if let Some(status) = over {
                return status;
            }
            if !telling && (!news.is_empty() || programmed > acknowledged) {
                telling = true;
                acknowledged = programmed;
                let news = std::mem::take(&mut news);
                calls.push(Box::pin(tell(
                    dispatcher.clone(),
                    first.session_id.clone(),
                    news,
                    programmed,
                )));
            }
        }
    }

    /// Acts like a worker without containers, and queues its reports.
    fn obey(&self, message: AssignmentsMessage, news: &mut BTreeMap<String, TaskStatus>) {
        let tasks = message.put.into_iter().filter_map(|put| match put.object {
            Some(Object::Task(task)) => Some(task),
            _ => None,
        });
        let mut named = Vec::new();
        for task in tasks {
            if let Some(status) = self.take_on(&task) {
                news.insert(task.id.clone(), status);
            }
            named.push(task.id);
        }
        if message.complete {
            let mut gone = self.tasks();
            gone.retain(|id| !named.contains(id));
            for id in &gone {
                self.drop_task(id);
            }
        }
        for key in &message.remove {
            if key.kind() == Kind::Task {
                self.drop_task(&key.id);
                news.remove(&key.id);
            }
        }
    }

    /// The status to report after a task was assigned or told to stop.
    fn take_on(&self, task: &Task) -> Option<TaskStatus> {
        if task.status.state().is_final() {
            self.drop_task(&task.id);
            return None;
        }
        let state = match task.desired_state() {
            TaskState::Ready => TaskState::Ready,
            TaskState::Running => TaskState::Running,
            _ => TaskState::Shutdown,
        };
        if state == TaskState::Running {
            let new = !self.runs().contains_key(&task.id);
            if new {
                self.runs().insert(task.id.clone(), false);
                self.tally.starts.fetch_add(1, Ordering::SeqCst);
            }
            if task.status.state() == TaskState::Running {
                self.known_to_run(&task.id);
                return None;
            }
        } else if state == TaskState::Shutdown {
            self.drop_task(&task.id);
        }

        Some(TaskStatus {
            state: state.into(),
            at: SystemTime::now().into(),
            // As long as a real one.
            container_id: format!("{:0<64}", task.id),
            routable: state == TaskState::Running,
            ..TaskStatus::default()
        })
    }

    fn known_to_run(&self, id: &str) {
        if let Some(known) = self.runs().get_mut(id)
            && !std::mem::replace(known, true)
        {
            self.tally.runs.fetch_add(1, Ordering::SeqCst);
        }
    }

    fn drop_task(&self, id: &str) {
        if self.runs().remove(id) == Some(true) {
            self.tally.runs.fetch_sub(1, Ordering::SeqCst);
        }
    }

    fn runs(&self) -> MutexGuard<'_, BTreeMap<String, bool>> {
        self.runs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn description(&self) -> NodeDescription {
        NodeDescription {
            hostname: format!("hollow{}", self.number),
            platform: Platform {
                os: "linux".to_owned(),
                architecture: "amd64".to_owned(),
            },
            resources: Resources {
                nano_cpus: 64_000_000_000,
                memory_bytes: 64 << 30,
            },
            version: "1".to_owned(),
            feature_level: model::FEATURE_LEVEL,
            ..NodeDescription::default()
        }
    }
}

/// Whether a manager said so, and not what became of the connection to it, or of waiting for it.
fn is_answer(status: &Status) -> bool {
    let of_connection = std::error::Error::source(status).is_some();
    !of_connection && status.code() != Code::DeadlineExceeded
}

/// What an agent has been answered.
enum Done {
    /// It is to speak again after so long.
    Heard(Duration),
    /// The managers know that these run.
    Told(Vec<String>),
}

/// Tells what has become of tasks, as a worker does.
async fn tell(
    mut dispatcher: DispatcherClient<Channel>,
    session_id: String,
    news: BTreeMap<String, TaskStatus>,
    programmed: u64,
) -> Result<Done, Status> {
    let runs = |(id, status): (&String, &TaskStatus)| {
        (status.state() == TaskState::Running).then(|| id.clone())
    };
    let running = news.iter().filter_map(runs).collect();
    let updates = news.into_iter().map(|(task_id, status)| TaskUpdate {
        task_id,
        status: Some(status),
    });
    let asked = UpdateTasksRequest {
        session_id,
        updates: updates.collect(),
        programmed,
        problems: None,
    };
    let told = tokio::time::timeout(TELL, dispatcher.update_tasks(asked)).await;
    told.map_err(|_| Status::deadline_exceeded("no answer"))
        .flatten()?;
    Ok(Done::Told(running))
}

/// An agent that has a session, until it is dropped.
struct Here<'a>(&'a AtomicUsize);

impl<'a> Here<'a> {
    fn new(here: &'a AtomicUsize) -> Self {
        here.fetch_add(1, Ordering::SeqCst);
        Here(here)
    }
}

impl Drop for Here<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}
