//! An executor without containers: it remembers what it was asked for, and does what a test says.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use api::v1::{ExecInput, ExecOutput, ExecSpec};
use model::{Health, TaskAddress};
use tokio::sync::{mpsc, oneshot, watch};

use crate::assigned_task::AssignedTask;
use crate::distribution::Distribution;
use crate::executor::{
    Container, Executor, GraceExtension, LogLine, LogOptions, Logs, NetworkReport, Reading,
};
use crate::fabric::DesiredNetworkState;
use crate::failure::Failure;
use crate::step::Observed;

/// An executor whose containers exist only in memory.
#[derive(Debug, Default)]
pub struct FakeExecutor {
    distribution: Option<Arc<Distribution>>,
    /// How long it takes to find the containers.
    find_time: Duration,
    state: Mutex<State>,
    changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The containers, by task.
    containers: BTreeMap<String, Observed>,
    done: Vec<String>,
    refused: BTreeMap<String, String>,
    health: Health,
    programmed: Option<Arc<DesiredNetworkState>>,
    withdrawn: BTreeSet<String>,
    flows: usize,
    unprogrammable: Option<String>,
    written: Vec<String>,
}

pub(crate) fn ended(exit_code: i32) -> Observed {
    Observed::Exited {
        exit_code,
        out_of_memory: None,
        error: String::new(),
    }
}

fn id(task: &str) -> String {
    format!("c-{task}")
}

impl FakeExecutor {
    /// Returns the executor of the host's next daemon. It has a copy of the containers, takes
    /// `find_time` to find them, and exchanges the images of a real engine with other nodes.
    pub fn successor(&self, engine: Arc<engine::Engine>, find_time: Duration) -> Self {
        let state = State {
            containers: self.state().containers.clone(),
            ..State::default()
        };
        FakeExecutor {
            distribution: Some(Arc::new(Distribution::new(engine))),
            find_time,
            state: Mutex::new(state),
            ..FakeExecutor::default()
        }
    }

    /// Returns the IDs of the tasks whose containers run.
    pub fn running(&self) -> BTreeSet<String> {
        let state = self.state();
        let live = state
            .containers
            .iter()
            .filter(|(_, observed)| observed.is_live());
        live.map(|(task, _)| task.clone()).collect()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Sets the state of a task's container.
    pub fn set(&self, task: &str, observed: Observed) {
        self.state().containers.insert(task.to_owned(), observed);
        self.changed.send_replace(());
    }

    /// Sets the health that containers start with.
    pub fn set_health(&self, health: Health) {
        self.state().health = health;
    }

    /// Makes every container write to a volume.
    pub fn mount(&self, volume: &str) {
        self.state().written.push(volume.to_owned());
    }

    /// The task cannot be prepared.
    pub fn refuse(&self, task: &str, why: &str) {
        self.state().refused.insert(task.to_owned(), why.to_owned());
    }

    /// Sets each task's number of open connections.
    pub fn set_flows(&self, flows: usize) {
        self.state().flows = flows;
    }

    /// Makes programming fail with this reason; `None` resets it.
    pub fn spoil(&self, why: Option<&str>) {
        self.state().unprogrammable = why.map(str::to_owned);
    }

    /// What was programmed last.
    pub fn programmed(&self) -> Option<Arc<DesiredNetworkState>> {
        self.state().programmed.clone()
    }

    /// The tasks that were withdrawn.
    pub fn withdrawn(&self) -> Vec<String> {
        self.state().withdrawn.iter().cloned().collect()
    }

    /// What was done with containers so far.
    pub fn done(&self) -> Vec<String> {
        let of_network = |done: &String| {
            ["program ", "unprogram ", "withdraw ", "resync "]
                .iter()
                .any(|word| done.starts_with(word))
        };
        let mut done = self.everything();
        done.retain(|done| !of_network(done));
        done
    }

    /// Returns all that was done so far.
    pub fn everything(&self) -> Vec<String> {
        self.state().done.clone()
    }

    /// Returns the state of a task's container, if it has one.
    pub fn observed(&self, task: &str) -> Option<Observed> {
        self.state().containers.get(task).cloned()
    }

    fn note(&self, what: &str, task: &str) {
        self.state().done.push(format!("{what} {task}"));
    }

    fn container(&self, container: &str) -> Container {
        let task = container.trim_start_matches("c-");
        let observed = self.observed(task).unwrap_or(Observed::Missing);
        let address = TaskAddress {
            network: "front".to_owned(),
            address: "10.0.0.2".to_owned(),
        };
        Container {
            written: self.state().written.clone(),
            addresses: if observed.is_live() {
                vec![address]
            } else {
                Vec::new()
            },
            observed,
            ..Container::missing(container)
        }
    }
}

#[tonic::async_trait]
impl Executor for FakeExecutor {
    fn distribution(&self) -> Option<Arc<Distribution>> {
        self.distribution.clone()
    }

    async fn find(&self) -> Result<BTreeMap<String, Container>, Failure> {
        tokio::time::sleep(self.find_time).await;
        let tasks: Vec<String> = self.state().containers.keys().cloned().collect();
        Ok(tasks
            .into_iter()
            .map(|task| (task.clone(), self.container(&id(&task))))
            .collect())
    }

    async fn prepare(&self, assigned: &AssignedTask) -> Result<Container, Failure> {
        let task = &assigned.task.id;
        self.note("prepare", task);
        tokio::time::sleep(Duration::from_millis(1)).await;
        let refused = self.state().refused.get(task).cloned();
        if let Some(why) = refused {
            return Err(Failure::Invalid(why));
        }
        if self.observed(task).is_none() {
            self.set(task, Observed::Created);
        }
        Ok(self.container(&id(task)))
    }

    async fn start(&self, assigned: &AssignedTask, container: &str) -> Result<Container, Failure> {
        let task = &assigned.task.id;
        self.note("start", task);
        if self.observed(task) == Some(Observed::Created) {
            let health = self.state().health;
            let command = assigned.revision.task.container.command.as_ref();
            let script = command.and_then(|words| words.words.last());
            match script.and_then(|script| script.split("exit ").nth(1)) {
                Some(code) => self.set(task, ended(code.parse().unwrap())),
                None => self.set(task, Observed::Running(health)),
            }
        }
        Ok(self.container(container))
    }

    async fn next(&self, container: &str, before: &Observed) -> Result<Container, Failure> {
        let mut changed = self.changed.subscribe();
        loop {
            let now = self.container(container);
            if now.observed != *before {
                return Ok(now);
            }
            changed.changed().await.unwrap();
        }
    }

    async fn stop(
        &self,
        container: &str,
        _: Option<Duration>,
        _: GraceExtension<'_>,
    ) -> Result<Container, Failure> {
        let task = container.trim_start_matches("c-");
        self.note("stop", task);
        if self
            .observed(task)
            .is_some_and(|observed| observed.is_live())
        {
            self.set(task, ended(143));
        }
        Ok(self.container(container))
    }

    async fn set_paused(&self, container: &str, paused: bool) -> Result<(), Failure> {
        let verb = if paused { "pause" } else { "unpause" };
        self.note(verb, container.trim_start_matches("c-"));
        Ok(())
    }

    async fn remove(&self, task: &str, _: Option<&str>) -> Result<(), Failure> {
        self.note("remove", task);
        self.state().containers.remove(task);
        self.changed.send_replace(());
        Ok(())
    }

    async fn usage(&self, containers: Vec<String>) -> BTreeMap<String, Reading> {
        let living = containers
            .into_iter()
            .filter(|id| self.container(id).observed.is_live());
        living
            .map(|id| {
                let at_nanoseconds = jiff::Timestamp::now().as_nanosecond() as u64;
                let reading = Reading {
                    cpu_nanoseconds: at_nanoseconds / 2,
                    at_nanoseconds,
                    memory_bytes: 7,
                };
                (id, reading)
            })
            .collect()
    }

    async fn logs(&self, container: &str, options: LogOptions) -> Result<Logs, Failure> {
        let (lines, read) = mpsc::channel(4);
        let (end, ended) = oneshot::channel();
        let line = LogLine {
            task: String::new(),
            at_ns: 1,
            stderr: false,
            data: "hello\n".into(),
        };
        self.note("log", container);
        lines.send(Ok(line)).await.unwrap();
        if options.follow {
            tokio::spawn(async move {
                let _: Result<(), _> = ended.await;
                drop(lines);
            });
        }
        Ok(Logs {
            lines: read,
            _end: end,
        })
    }

    async fn exec(
        &self,
        _: &str,
        spec: &ExecSpec,
        mut input: mpsc::Receiver<ExecInput>,
        output: mpsc::Sender<ExecOutput>,
    ) -> Result<(), Failure> {
        let print = |data: Vec<u8>| ExecOutput {
            stdout: data.into(),
            ..ExecOutput::default()
        };
        match spec.command.first().map(String::as_str) {
            Some("echo") => {
                let line = spec.command[1..].join(" ") + "\n";
                output.send(print(line.into_bytes())).await.unwrap();
            }
            Some("cat") => {
                while let Some(typed) = input.recv().await {
                    if !typed.stdin.is_empty() {
                        output.send(print(typed.stdin.to_vec())).await.unwrap();
                    }
                    if typed.stdin_closed {
                        break;
                    }
                }
            }
            _ => return Err(Failure::Invalid("there is no such command".to_owned())),
        }
        let last = ExecOutput {
            exit_code: Some(0),
            ..ExecOutput::default()
        };
        output.send(last).await.unwrap();
        Ok(())
    }

    async fn program(
        &self,
        network_state: Arc<DesiredNetworkState>,
    ) -> Result<NetworkReport, Failure> {
        self.note("program", "");
        let mut state = self.state();
        if let Some(why) = &state.unprogrammable {
            return Err(Failure::Invalid(why.clone()));
        }
        let problems = network_state.problems.clone();
        state.programmed = Some(network_state);
        Ok(NetworkReport {
            problems,
            ..NetworkReport::default()
        })
    }

    async fn resync(&self) -> Result<NetworkReport, Failure> {
        self.note("resync", "");
        Ok(NetworkReport::default())
    }

    async fn reinstate(&self, task: &str) -> Result<(), Failure> {
        self.state().withdrawn.remove(task);
        Ok(())
    }

    async fn withdraw(&self, task: &str) -> Result<(), Failure> {
        self.note("withdraw", task);
        self.state().withdrawn.insert(task.to_owned());
        Ok(())
    }

    async fn open_flows(&self, addresses: &[IpAddr]) -> Result<usize, Failure> {
        let state = self.state();
        Ok(if addresses.is_empty() { 0 } else { state.flows })
    }

    async fn unprogram(&self) -> Result<(), Failure> {
        self.state().programmed = None;
        self.note("unprogram", "");
        Ok(())
    }
}
