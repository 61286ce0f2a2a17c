//! Carries out [`safeguards::stop`] for a task: waits for its connections, and says when it is
//! killed.

use std::net::IpAddr;
use std::time::Duration;

use model::{Hook, StopPolicy};
use safeguards::stop::{Drain, DrainStep, Loss, MAX_EXTENSION, Program, Traffic, page_time};
use spec::Timestamp;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::actions::persist;
use crate::event::Event;
use crate::executor::{Container, Executor};
use crate::failure::Failure;
use crate::hooks;
use crate::state::WorkerState;

/// How long others may take to learn that a task is not routable, before it is told to end.
const DEROUTE: Duration = Duration::from_millis(500);
/// The minimum interval between connection counts. It grows if counting is slow.
const LOOK: Duration = Duration::from_millis(200);
const PART: u32 = 10;
/// How often the number of connections is reported, at most: the managers keep each report on their
/// disks.
const REPORT: Duration = Duration::from_secs(2);

/// The status message of a draining task with `flows` open connections.
pub(crate) fn message(flows: usize) -> String {
    match flows {
        0 => "shutting down".to_owned(),
        1 => "draining: 1 connection".to_owned(),
        flows => format!("draining: {flows} connections"),
    }
}

/// How a task is to stop. It may change while the task does.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StopPlan {
    /// Whether its connections are waited for.
    pub(crate) drains: bool,
    pub(crate) drain_timeout: Option<Duration>,
    pub(crate) successor_serves: bool,
    /// Whether the HTTP ingress serves it.
    pub(crate) is_site: bool,
    pub(crate) terms: StopPolicy,
}

/// What happens while a task stops.
#[derive(Debug)]
pub(crate) enum StopProgress {
    /// It has this number of open connections.
    Draining(usize),
    /// It gets more than the usual time.
    Extension,
    /// Its work is cut short.
    Lost(Loss),
    /// A `pre_stop` hook has failed.
    HookFailed(Failure),
}

/// The stop of one task.
pub(crate) struct Stop {
    pub(crate) task: String,
    pub(crate) container: String,
    pub(crate) addresses: Vec<IpAddr>,
    /// The stop grace period; `None` uses the container's.
    pub(crate) grace: Option<Duration>,
    /// Its `pre_stop` hooks.
    pub(crate) hooks: Vec<Hook>,
    pub(crate) plan: watch::Receiver<StopPlan>,
    /// The worker, which reports the progress; not kept alive by this.
    pub(crate) events: mpsc::WeakUnboundedSender<Event>,
}

impl Stop {
    /// Stops the container, and returns when it has exited.
    pub(crate) async fn run(&self, executor: &dyn Executor, state: &WorkerState) -> Container {
        let in_good_order = async {
            state.wait_acknowledged(&self.task, DEROUTE).await;
            self.drain(executor).await;
            self.run_hooks(executor).await;
            let may_go_on = |waited, program| self.may_go_on(waited, program);
            let stop = || executor.stop(&self.container, self.grace, &may_go_on);
            persist("stop a container", stop).await
        };

        // The operator may kill a task that takes too long to stop.
        let mut plan = self.plan.clone();
        let is_killed = async { plan.wait_for(|plan| plan.terms.kills).await.is_ok() };
        tokio::select! {
            biased;
            true = is_killed => {}
            stopped = in_good_order => return stopped,
        }
        persist("kill a container", || executor.kill(&self.container)).await
    }

    /// Waits until it is time for the stop signal.
    async fn drain(&self, executor: &dyn Executor) {
        let mut at_least = self.time_for_pages();
        while self.is_reserve() {
            at_least = Duration::ZERO;
            sleep(LOOK).await;
        }

        let begun = Instant::now();
        let mut reported: Option<(usize, Instant)> = None;
        while self.plan().drains {
            let waited = begun.elapsed();
            let traffic = match self.traffic(executor, waited).await {
                Ok(traffic) => traffic,
                Err(failure) => {
                    let task = &self.task;
                    tracing::warn!(task, %failure, "open connections of a task can't be counted: it ends now");
                    break;
                }
            };

            let plan = self.plan();
            let drain = Drain {
                timeout: plan.drain_timeout,
                at_least,
                successor_serves: plan.successor_serves,
            };
            match drain.next(waited, traffic) {
                DrainStep::Wait => {}
                DrainStep::Extension if plan.terms.allows_extension => {
                    self.report(StopProgress::Extension)
                }
                DrainStep::Extension | DrainStep::Signal => {
                    if let Some(loss) = Loss::of_drain(&drain, waited, traffic) {
                        self.report(StopProgress::Lost(loss));
                    }
                    break;
                }
            }

            if reported.is_none_or(|(last, at)| last != traffic.open && at.elapsed() >= REPORT) {
                reported = Some((traffic.open, Instant::now()));
                self.report(StopProgress::Draining(traffic.open));
            }

            let counting = begun.elapsed() - waited;
            sleep((counting * PART).clamp(LOOK, REPORT)).await;
        }

        if reported.is_some() {
            self.report(StopProgress::Draining(0));
        }
    }

    /// Runs its `pre_stop` hooks. A failure is only reported, or nothing could stop the task.
    async fn run_hooks(&self, executor: &dyn Executor) {
        let limit = Hook::PRE_STOP_TIMEOUT.max(self.grace.unwrap_or_default());
        let running = hooks::run(executor, &self.container, "pre_stop", &self.hooks);

        let failure = match timeout(limit, running).await {
            Ok(Ok(())) => return,
            Ok(Err(failure)) => failure,
            Err(_) => Failure::Invalid(format!(
                "its pre_stop hook took more than {} s",
                limit.as_secs()
            )),
        };
        self.report(StopProgress::HookFailed(failure));
    }

    /// Decides whether the task may still run the time `waited` after its signal, although its
    /// grace period is over, and reports that.
    fn may_go_on(&self, waited: Duration, program: Program) -> bool {
        let may_go_on = self.plan().terms.allows_extension
            && !self.plan().is_site
            && program.gets_extension(self.grace.is_some())
            && waited < MAX_EXTENSION;
        if may_go_on {
            self.report(StopProgress::Extension);
        } else if let Some(loss) = Loss::of_kill(waited, program) {
            self.report(StopProgress::Lost(loss));
        }
        may_go_on
    }

    /// Any node's ingress may just have passed on a page of the task, and this node can't tell.
    fn time_for_pages(&self) -> Duration {
        let plan = self.plan();
        if plan.is_site && plan.terms.is_outdated {
            page_time(plan.successor_serves)
        } else {
            Duration::ZERO
        }
    }

    /// The managers end a reserve, but it must also end without them.
    fn is_reserve(&self) -> bool {
        let plan = self.plan();
        let now = Timestamp::from(jiff::Timestamp::now());
        plan.drains && plan.terms.reserved_until.is_some_and(|until| now < until)
    }

    /// The node's flows include UDP. Only the task's sockets show what a connection is doing.
    async fn traffic(&self, executor: &dyn Executor, waited: Duration) -> Result<Traffic, Failure> {
        let open = executor.open_flows(&self.addresses).await?;
        let sockets = executor
            .traffic(&self.container, waited, self.plan().is_site)
            .await?;
        Ok(sockets.map_or(Traffic::opaque(open), |sockets| Traffic {
            open: open.max(sockets.busy),
            ..sockets
        }))
    }

    fn plan(&self) -> StopPlan {
        *self.plan.borrow()
    }

    fn report(&self, progress: StopProgress) {
        if let Some(events) = self.events.upgrade() {
            // The worker may be ending.
            let _ = events.send(Event::Stopping(self.task.clone(), progress));
        }
    }
}
