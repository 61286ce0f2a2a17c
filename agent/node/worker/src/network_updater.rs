//! Programs this node's kernel, resolver and proxy, one change at a time. If several are waiting,
//! only the newest is applied.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::v1::Problem;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::executor::{Executor, NetworkReport};
use crate::fabric::{AssignedState, DesiredNetworkState, NodeHints};
use crate::failure::Failure;
use crate::state::WorkerState;

/// The pause before something that failed is tried again: doubled each time.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(15);
/// A failure is reported once the backoff reaches this, because a new node briefly has no number.
const REPORT_AFTER: Duration = Duration::from_secs(1);
/// The longest and shortest interval between resyncs, and the delay after an external change.
const RESYNC: Duration = Duration::from_secs(30);
const MIN_RESYNC: Duration = Duration::from_secs(1);
const RESYNC_DELAY: Duration = Duration::from_millis(50);
/// How long after a change, and how often, the flows of removed backends are cleaned up.
const CLEANUP_PERIOD: Duration = Duration::from_secs(6);
const CLEANUP_INTERVAL: Duration = Duration::from_millis(2100);

/// What the managers have assigned last, and the version of the cluster's state that it follows.
#[derive(Clone, Debug, Default)]
struct AssignedVersion {
    version: u64,
    assigned_state: Arc<AssignedState>,
}

/// The task that programs the network of a node. It ends when this is dropped; what was programmed
/// stays.
pub(crate) struct NetworkUpdater {
    assigned: watch::Sender<AssignedVersion>,
    running: JoinHandle<()>,
}

impl NetworkUpdater {
    /// Starts the task. The previous state stays until assignments arrive.
    pub(crate) fn begin(
        executor: Arc<dyn Executor>,
        state: Arc<WorkerState>,
        node_id: String,
    ) -> Self {
        let (assigned, changes) = watch::channel(AssignedVersion::default());
        let updater = Updater {
            executor,
            state,
            node_id,
            done: None,
            logged: BTreeSet::new(),
            pause: FIRST_PAUSE,
        };
        NetworkUpdater {
            assigned,
            running: tokio::spawn(updater.run(changes)),
        }
    }

    /// The managers have sent assignments: `assigned_state` is none where nothing has changed for
    /// the network. Version 0 leaves the version as it is.
    pub(crate) fn update(&self, version: u64, assigned_state: Option<AssignedState>) {
        self.assigned.send_modify(|assigned| {
            if let Some(assigned_state) = assigned_state {
                let hints = assigned.assigned_state.hints.clone();
                assigned.assigned_state = Arc::new(AssignedState {
                    hints,
                    ..assigned_state
                });
            }
            if version > 0 {
                assigned.version = version;
            }
        });
    }

    /// Replaces what gossip knows about the other nodes. Changes nothing before the managers have
    /// sent assignments.
    pub(crate) fn set_hints(&self, hints: NodeHints) {
        self.assigned.send_if_modified(|assigned| {
            let has_changed = assigned.assigned_state.hints != hints;
            if has_changed {
                Arc::make_mut(&mut assigned.assigned_state).hints = hints;
            }
            has_changed && !assigned.assigned_state.peers.is_empty()
        });
    }

    /// Waits until programming has stopped.
    pub(crate) async fn end(self) {
        drop(self.assigned);
        if let Err(error) = self.running.await {
            tracing::warn!(%error, "programming the network failed unexpectedly");
        }
    }
}

struct Updater {
    executor: Arc<dyn Executor>,
    state: Arc<WorkerState>,
    node_id: String,
    /// The last programmed state, with its assignments.
    done: Option<(Arc<AssignedState>, Arc<DesiredNetworkState>)>,
    /// Warnings that were logged and still hold.
    logged: BTreeSet<String>,
    pause: Duration,
}

impl Updater {
    async fn run(mut self, mut changes: watch::Receiver<AssignedVersion>) {
        let mut again: Option<Instant> = None;
        let mut resync = Instant::now() + RESYNC;
        let mut earliest_resync = Instant::now();
        let mut cleanup_until = earliest_resync;
        let executor = self.executor.clone();
        // Maintain an earlier daemon's state until assignments arrive.
        self.resync().await;
        loop {
            let at = again.unwrap_or(resync).min(resync);
            let is_resync = tokio::select! {
                changed = changes.changed() => match changed {
                    Ok(()) => false,
                    // The worker has left.
                    Err(_) => return,
                },
                () = executor.network_changed(), if self.shares() => {
                    resync = resync.min(earliest_resync.max(Instant::now() + RESYNC_DELAY));
                    continue;
                }
                () = sleep_until(at) => again.is_none_or(|again| again > resync),
            };
            if is_resync {
                self.resync().await;
                let now = Instant::now();
                resync = now
                    + if now < cleanup_until {
                        CLEANUP_INTERVAL
                    } else {
                        RESYNC
                    };
                earliest_resync = now + MIN_RESYNC;
                continue;
            }
            let assigned = changes.borrow_and_update().clone();
            again = match self.program(&assigned).await {
                Ok(()) => {
                    self.pause = FIRST_PAUSE;
                    self.state.set_programmed(assigned.version);
                    let now = Instant::now();
                    resync = resync.min(now + CLEANUP_INTERVAL);
                    cleanup_until = now + CLEANUP_PERIOD;
                    None
                }
                Err(reason) => {
                    self.state.programming_failed();
                    let text = format!("this node can't program what the managers want: {reason}");
                    if self.pause >= REPORT_AFTER {
                        self.state.set_problems(vec![Problem {
                            text: text.clone(),
                            ..Problem::default()
                        }]);
                    }
                    self.say(text);
                    let pause = self.pause;
                    self.pause = (pause * 2).min(LONGEST_PAUSE);
                    Some(Instant::now() + pause)
                }
            };
        }
    }

    /// Returns when kernel, resolver and proxy are programmed.
    async fn program(&mut self, assigned: &AssignedVersion) -> Result<(), String> {
        let known = self.done.as_ref();
        if known.is_some_and(|(assigned_state, _)| {
            Arc::ptr_eq(assigned_state, &assigned.assigned_state)
        }) {
            return Ok(());
        }
        let network_state = assigned.assigned_state.network_state(&self.node_id);
        let network_state = Arc::new(network_state.map_err(|missing| missing.to_string())?);
        if !known.is_some_and(|(_, known)| *known == network_state) {
            let programmed = self.executor.program(network_state.clone()).await;
            let mut programmed = programmed.map_err(|failure| {
                // It may be half applied, so redo everything.
                self.done = None;
                failure.to_string()
            })?;
            programmed
                .problems
                .extend(network_state.problems.iter().cloned());
            self.note(programmed);
        }
        self.state.set_overlay_paths(&network_state.paths);
        self.done = Some((assigned.assigned_state.clone(), network_state));
        Ok(())
    }

    /// Whether there is something that others could disturb.
    fn shares(&self) -> bool {
        let done = self.done.as_ref();
        done.is_some_and(|(_, network_state)| network_state.fabric.is_some())
    }

    async fn resync(&mut self) {
        let done = self.done.as_ref();
        let problems = done.map(|(_, network_state)| network_state.problems.clone());
        match self.executor.resync().await {
            Ok(mut programmed) => {
                programmed.problems.extend(problems.unwrap_or_default());
                self.note(programmed);
            }
            Err(failure) => self.fail(&failure),
        }
    }

    fn fail(&mut self, failure: &Failure) {
        self.state.programming_failed();
        let text = format!("what was programmed can't be mended: {failure}");
        // Report a repeated failure to the managers.
        if self.logged.contains(&text) {
            let known = self.done.iter();
            let known = known.flat_map(|(_, network_state)| network_state.problems.iter().cloned());
            let problem = Problem {
                text: text.clone(),
                ..Problem::default()
            };
            self.state.set_problems(known.chain([problem]).collect());
        }
        self.say(text);
    }

    /// Reports problems to the managers, logs new ones, and forgets resolved ones.
    fn note(&mut self, programmed: NetworkReport) {
        self.state.set_ports_taken(programmed.ports_taken);
        let texts = programmed
            .problems
            .iter()
            .map(|problem| problem.text.clone());
        let warnings: BTreeSet<String> = texts.chain(programmed.warnings).collect();
        self.state.set_problems(programmed.problems);
        for warning in warnings.difference(&self.logged) {
            tracing::warn!("{warning}");
        }
        self.logged = warnings;
    }

    fn say(&mut self, warning: String) {
        if !self.logged.contains(&warning) {
            tracing::warn!("{warning}");
            self.logged.insert(warning);
        }
    }
}
