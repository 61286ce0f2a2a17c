//! The pace of a rollout, and what happens when tasks fail.
//!
//! At most `parallelism` slots are updated at once. A slot is done when its new task has been
//! running for `delay`. As in Docker, a new task that fails before it has run for `monitor` counts
//! as a failure of the rollout. If a task never starts, the rollout waits and says why. The rollout
//! is complete when all slots are done and their tasks have been monitored.
//!
//! After the first batch, the rollout waits until one of its tasks has run for `monitor`, and
//! has passed its [`trial`]. So a revision that fails at startup costs only one batch.
//!
//! A slot is not done before its old task has been told to stop. While nodes need long to program
//! the change, no other slot is updated. Canaries are the first slots. The others wait until the
//! canaries have run for the requested time, or until a person approves them.

pub mod errors;
#[cfg(test)]
mod tests;
pub mod trial;

use std::time::Duration;

use model::rollout::RolloutWait;
use model::{Canary, FailureAction, Rollout, RolloutState, UpdateConfig};
use spec::Timestamp;

use crate::drain::SLOW_ACK;
use crate::gate::clock;

/// The default time for which a new task is monitored.
pub const DEFAULT_MONITOR: Duration = Duration::from_secs(5);
/// A new task that needs longer than this to start is named in the status.
pub const SLOW_AFTER: Duration = Duration::from_mins(1);

/// What a rollout looks at.
#[derive(Clone, Debug)]
pub struct RolloutContext<'a> {
    /// The stored state. `failed` has every failure so far.
    pub rollout: &'a Rollout,
    /// The update config.
    pub config: UpdateConfig,
    /// Whether tasks of the new revision may start.
    pub gate: Gate<'a>,
    /// Its canaries, while the others wait for them.
    pub canary: Option<Canary>,
    /// Whether a task of the new revision is [proven](crate::stability).
    pub proven: bool,
    /// Every slot of the service.
    pub slots: &'a [SlotProgress],
    /// The current time.
    pub now: Timestamp,
}

/// Whether tasks of the new revision may start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate<'a> {
    /// The tasks may start.
    Open,
    /// The tasks start in a later phase of their release, which needs no explanation.
    Held,
    /// The tasks may not start yet. The text says what they wait for.
    Closed(&'a str),
    /// It didn't open in time; what it waited for.
    Expired(&'a str),
}

/// How far a slot has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotProgress {
    /// The stage that the slot has reached.
    pub stage: Stage,
    /// The slot and what it waits for: `slot 3 is preparing`. Only needed if the slot is slow.
    pub note: String,
}

/// How far a slot has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Its task is of another revision.
    Old {
        /// Whether that task is running. Other slots are updated first.
        live: bool,
        /// Whether the task is of neither the old nor the new revision. Such slots are updated
        /// before others that are running.
        tried: bool,
    },
    /// Its new task is not running yet, since this time.
    Begun(Timestamp),
    /// Nodes have to program a change before its old task stops, since this time.
    Leaving(Timestamp),
    /// Its new task is running, since this time.
    Running(Timestamp),
    /// Nothing is left to do: its task was already of this revision, or its failure has been
    /// counted.
    Settled,
}

/// What a rollout does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutStep {
    /// Update these slots, given as indexes into [`RolloutContext::slots`].
    Start(Vec<usize>),
    /// Do nothing yet.
    Wait {
        /// What it waits for.
        kind: RolloutWait,
        /// What the rollout waits for, as text for people.
        reason: String,
        /// When to check again even if nothing has changed.
        until: Option<Timestamp>,
    },
    /// Pause, for this reason, until a person acts.
    Pause(String),
    /// Roll back, for this reason.
    RollBack(String),
    /// The canaries have run long enough, so update the other slots.
    Approve,
    /// Everything is of the new revision.
    Done,
}

/// Decides what a rollout that moves does next.
pub fn advance(context: &RolloutContext<'_>) -> RolloutStep {
    let regression = &context.rollout.regression;
    // A pause would leave these tasks serving, unlike tasks that fail to start.
    if !regression.is_empty()
        && context.rollout.state() == RolloutState::Updating
        && context.config.failure_action() != FailureAction::Continue
    {
        return RolloutStep::RollBack(regression.clone());
    }

    if let Some(reason) = failure(context) {
        match context.config.failure_action() {
            FailureAction::Continue => {}
            FailureAction::Rollback if context.rollout.state() == RolloutState::Updating => {
                return RolloutStep::RollBack(reason);
            }
            FailureAction::Auto | FailureAction::Pause | FailureAction::Rollback => {
                return RolloutStep::Pause(reason);
            }
        }
    }

    let tally = Tally::of(context);
    if tally.old.is_empty() && tally.under_way == 0 && tally.watched_until.is_none() {
        return RolloutStep::Done;
    }

    let wait = |reason: String| RolloutStep::Wait {
        kind: RolloutWait::Other,
        reason,
        until: tally.until,
    };
    if let Some(late) = tally.late {
        return wait(format!("{}; {late}", progress(context)));
    }
    if let Some(canary) = context.canary.filter(|_| !tally.old.is_empty()) {
        return try_canaries(context, &tally, canary);
    }
    if let Some(slow) = tally.slow {
        return match tally.free(context) {
            0 => wait(slow.to_owned()),
            free => start(context, &tally, free).unwrap_or_else(|| wait(slow.to_owned())),
        };
    }

    start(context, &tally, tally.free(context)).unwrap_or_else(|| match context.gate {
        Gate::Closed(what) | Gate::Expired(what) if !tally.old.is_empty() => {
            wait(format!("{}; waits for {what}", progress(context)))
        }
        _ => RolloutStep::Wait {
            kind: RolloutWait::Tasks,
            reason: progress(context),
            until: tally.until,
        },
    })
}

/// Begins the canaries, and watches them.
fn try_canaries(context: &RolloutContext<'_>, tally: &Tally<'_>, canary: Canary) -> RolloutStep {
    let started = context.slots.len() - tally.old.len();
    let most = usize::try_from(canary.replicas).unwrap_or(usize::MAX);
    let free = tally.free(context).min(most.saturating_sub(started));
    if let Some(step) = start(context, tally, free) {
        return step;
    }

    let mut kind = RolloutWait::Other;
    let mut until = tally.until;
    let is_watched = started >= most && tally.unready == 0;
    let reason = match (context.gate, tally.slow) {
        (Gate::Closed(what) | Gate::Expired(what), _) if started < most => {
            format!("{}; waits for {what}", progress(context))
        }
        (_, Some(slow)) => slow.to_owned(),
        _ if !is_watched => format!("{}, which are canaries", progress(context)),
        _ if canary.for_ms == 0 => {
            kind = RolloutWait::Approval;
            format!(
                "{}, which are canaries: it waits to be approved or cancelled",
                progress(context)
            )
        }
        _ => {
            let trial = Duration::from_millis(canary.for_ms);
            let last_batch_at = context.rollout.last_batch_at.unwrap_or_default();
            let due_at = tally.running_since.max(last_batch_at) + trial;
            if due_at <= context.now {
                return RolloutStep::Approve;
            }
            until = Some(until.map_or(due_at, |known| known.min(due_at)));
            format!(
                "{}, which are canaries: they are watched for {}",
                progress(context),
                clock(trial)
            )
        }
    };

    RolloutStep::Wait {
        kind,
        reason,
        until,
    }
}

/// The progress of a rollout, for people: `2 of 5 tasks are of revision 3`.
pub fn progress(context: &RolloutContext<'_>) -> String {
    let is_old = |slot: &&SlotProgress| matches!(slot.stage, Stage::Old { .. });
    let old = context.slots.iter().filter(is_old).count();
    progress_message(
        context.slots.len() - old,
        context.slots.len(),
        context.rollout.to,
    )
}

/// Describes the progress of a rollout, given the numbers of tasks and the revision.
pub fn progress_message(done: usize, all: usize, revision: u64) -> String {
    format!("{done} of {all} tasks are of revision {revision}")
}

/// The time for which a new task is monitored.
pub fn monitor_period(config: &UpdateConfig) -> Duration {
    match config.monitor_ms {
        0 => DEFAULT_MONITOR,
        own => Duration::from_millis(own),
    }
}

/// Why the rollout has failed, if it has.
fn failure(context: &RolloutContext<'_>) -> Option<String> {
    let failed = context.rollout.failed.len();
    let (all, what) = match context.canary {
        Some(canary) => (canary.replicas.min(context.slots.len() as u64), "canaries"),
        None => (context.slots.len() as u64, "tasks"),
    };
    if failed > 0 && failed as f64 > context.config.max_failure_ratio * all as f64 {
        return Some(format!("{failed} of {all} {what} failed"));
    }
    match context.gate {
        Gate::Expired(what) if context.rollout.state() == RolloutState::Updating => {
            Some(format!("gave up waiting for {what}"))
        }
        _ => None,
    }
}

/// What the slots come to.
#[derive(Default)]
struct Tally<'a> {
    /// Slots to update, in order.
    old: Vec<usize>,
    under_way: usize,
    /// How many of these have no new task that is ready.
    unready: usize,
    /// Whether the rollout waits until the first new task is proven.
    is_first_watched: bool,
    /// Since when all new tasks that run do.
    running_since: Timestamp,
    watched_until: Option<Timestamp>,
    until: Option<Timestamp>,
    slow: Option<&'a str>,
    /// What nodes have not programmed for long.
    late: Option<&'a str>,
}

impl<'a> Tally<'a> {
    fn of(context: &RolloutContext<'a>) -> Self {
        let delay = Duration::from_millis(context.config.delay_ms);
        let monitor = monitor_period(&context.config);
        let mut tally = Tally::default();

        for (place, slot) in context.slots.iter().enumerate() {
            match slot.stage {
                Stage::Settled => {}
                Stage::Old { .. } => tally.old.push(place),
                Stage::Leaving(since) => {
                    tally.under_way += 1;
                    tally.unready += 1;
                    match since + SLOW_ACK {
                        due_at if due_at > context.now => tally.recheck_at(due_at),
                        _ => tally.late = tally.late.or(Some(&slot.note)),
                    }
                }
                Stage::Begun(since) => {
                    tally.under_way += 1;
                    tally.unready += 1;
                    match since + SLOW_AFTER {
                        due_at if due_at > context.now => tally.recheck_at(due_at),
                        _ => tally.slow = tally.slow.or(Some(&slot.note)),
                    }
                }
                Stage::Running(since) => {
                    tally.running_since = tally.running_since.max(since);
                    let rested_at = since + delay;
                    let watched_until = since + monitor;

                    if rested_at > context.now {
                        tally.under_way += 1;
                        tally.recheck_at(rested_at);
                    }
                    if watched_until > context.now {
                        tally.watched_until = tally.watched_until.max(Some(watched_until));
                        if !context.proven {
                            tally.is_first_watched = true;
                            tally.recheck_at(watched_until);
                        }
                    }
                }
            }
        }

        let rank = |place: &usize| match context.slots[*place].stage {
            Stage::Old { live, tried } => (live, !tried),
            _ => (true, true),
        };
        tally.old.sort_by_key(rank);

        if tally.old.is_empty() {
            // There is no delay after the last slot.
            tally.under_way = tally.unready;
        }
        if let Some(watched_until) = tally.watched_until {
            tally.recheck_at(watched_until);
        }
        tally
    }

    fn recheck_at(&mut self, at: Timestamp) {
        self.until = Some(self.until.map_or(at, |known| known.min(at)));
    }

    /// How many slots may be begun.
    fn free(&self, context: &RolloutContext<'_>) -> usize {
        match context.config.parallelism {
            _ if self.is_first_watched => 0,
            0 => self.old.len(),
            most => usize::try_from(most)
                .unwrap_or(usize::MAX)
                .saturating_sub(self.under_way),
        }
    }
}

fn start(context: &RolloutContext<'_>, tally: &Tally<'_>, free: usize) -> Option<RolloutStep> {
    let batch: Vec<usize> = tally.old.iter().copied().take(free).collect();
    (context.gate == Gate::Open && !batch.is_empty()).then_some(RolloutStep::Start(batch))
}
