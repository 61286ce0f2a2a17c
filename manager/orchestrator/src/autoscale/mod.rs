//! How many replicas a service should have, from what its tasks use.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model::{Autoscale, Autoscaled, Replicated, Resources, Service, ServiceMode, Task, TaskState};
use spec::Timestamp;
use store::{Change, View};

use crate::data;
use crate::service::slots::{SlotTasks, Slots, serves};

#[cfg(test)]
mod tests;

/// The default pause between two changes.
const COOLDOWN: Duration = Duration::from_mins(1);
/// How long the usage is watched before it counts, unless the cooldown is shorter.
const WINDOW: Duration = Duration::from_secs(30);
/// How long scaling waits for an update or a gate. These may wait for a person themselves.
const MAX_PAUSE: Duration = Duration::from_mins(5);
/// Nothing changes while the usage is this close to its target.
const TOLERANCE: f64 = 0.1;
/// The rounding error of a quotient.
const ROUNDING: f64 = 1e-9;

/// What one task uses.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Usage {
    /// The number of processors in use.
    pub cpus: f64,
    /// Memory, in bytes.
    pub memory_bytes: u64,
    /// Requests that it answers in a second.
    pub requests_per_second: f64,
}

/// Scales one service. A new leader begins with a new one, and so only waits for one window.
#[derive(Debug, Default)]
pub struct Autoscaler {
    /// The oldest first.
    samples: VecDeque<Sample>,
    paused_since: Option<Timestamp>,
}

/// The load of a service at one time.
#[derive(Debug)]
struct Sample {
    at: Timestamp,
    /// The number of tasks that would carry it at their target.
    demand: f64,
    reason: String,
}

impl Autoscaler {
    /// Notes the `usage` of the service's tasks, which is by task ID. Returns the number of
    /// replicas that it should have from now on, and why; `None` if it should stay as it is.
    pub fn decide(
        &mut self,
        view: &View,
        service: &Service,
        usage: &BTreeMap<String, Usage>,
        now: Timestamp,
    ) -> Option<Autoscaled> {
        let scale = service.spec.autoscale.as_ref()?;
        let Some(ServiceMode::Replicated(mode)) = &service.spec.mode else {
            return None;
        };
        if service.suspension.is_some() {
            self.samples.clear();
            return None;
        }

        let from = mode.replicas;
        let cooldown = match scale.cooldown_ms {
            0 => COOLDOWN,
            requested => Duration::from_millis(requested),
        };
        let replicas = Replicas::of(view, service);
        let sample = measure(service, scale, &replicas.serving, usage, now);
        let has_window = self.add(sample, WINDOW.min(cooldown));

        let since = self.paused_since.unwrap_or(now).min(now);
        self.paused_since = is_changing(view, service, from).then_some(since);
        if service.removing
            || self
                .paused_since
                .is_some_and(|since| now - since < MAX_PAUSE)
        {
            return None;
        }

        // The last change lies in the future if the clock was set back.
        let is_recent = |last: &Autoscaled| now.max(last.at) - now.min(last.at) < cooldown;
        let limits = Limits::of(scale);
        let (to, reason) = match limits.outside(from) {
            Some(decided) => decided,
            None if !has_window || service.autoscaled.as_ref().is_some_and(is_recent) => {
                return None;
            }
            None => self.by_use(&replicas, from)?,
        };
        let to = to.clamp(limits.min, limits.max);
        (to != from).then(|| Autoscaled {
            at: now,
            from,
            to,
            reason: format!("{reason}: {from} -> {to}"),
        })
    }

    /// Adds a sample, if there is one. Returns whether it completes a window.
    fn add(&mut self, sample: Option<Sample>, window: Duration) -> bool {
        let Some(sample) = sample else {
            return false;
        };
        let now = sample.at;
        self.samples
            .retain(|old| old.at < now && now - old.at <= WINDOW * 2);
        self.samples.push_back(sample);
        while self
            .samples
            .get(1)
            .is_some_and(|next| now - next.at >= window)
        {
            self.samples.pop_front();
        }
        now - self.samples[0].at >= window
    }

    /// Grows if the tasks that serve were too few for most of the window, and shrinks if they were
    /// enough for all of it.
    fn by_use(&self, replicas: &Replicas<'_>, from: u64) -> Option<(u64, String)> {
        let mut sorted: Vec<&Sample> = self.samples.iter().collect();
        sorted.sort_by(|one, other| one.demand.total_cmp(&other.demand));
        let peak = sorted.last()?;
        let median = sorted[(sorted.len() - 1) / 2];

        let serving = replicas.serving.len() as u64;
        let needed = |sample: &Sample| {
            if (sample.demand / serving as f64 - 1.0).abs() <= TOLERANCE + ROUNDING {
                serving
            } else {
                (sample.demand - ROUNDING).ceil().max(0.0) as u64
            }
        };
        if needed(median) > serving {
            let to = needed(median).saturating_add(replicas.failing);
            return Some((to.max(from), median.reason.clone()));
        }
        if needed(peak) > serving {
            return None;
        }
        let to = needed(peak).max(serving.div_ceil(2)) + replicas.kept_for_data;
        Some((to.min(from), peak.reason.clone()))
    }
}

/// Counts the replicas that have found no node, and that would go first if the service shrank.
pub(crate) fn without_room(view: &View, service: &Service) -> u64 {
    let replicas = Replicas::of(view, service);
    replicas.unplaced.saturating_sub(replicas.kept_for_data)
}

/// What has become of the replicas of a service.
#[derive(Default)]
struct Replicas<'a> {
    serving: Vec<&'a Task>,
    /// Those that are being restarted. Others must carry their load.
    failing: u64,
    unplaced: u64,
    /// Those that don't serve, but outlast one that does: slots with data go by their numbers.
    kept_for_data: u64,
}

impl<'a> Replicas<'a> {
    fn of(view: &'a View, service: &'a Service) -> Self {
        let has_data = data::has_own_data(view, service);
        let mut replicas = Replicas::default();
        let mut missing = 0;
        for slot in Slots::of(view, &service.id).iter() {
            let Some(newest) = SlotTasks::of(slot).newest else {
                continue;
            };
            if let Some(task) = slot.iter().copied().find(|task| serves(view, task)) {
                replicas.serving.push(task);
                replicas.kept_for_data = if has_data { missing } else { 0 };
                continue;
            }
            missing += 1;
            if newest.status.state() == TaskState::Pending {
                replicas.unplaced += 1;
            } else if newest.is_restart || newest.status.state().is_final() {
                replicas.failing += 1;
            }
        }
        replicas
    }
}

/// Whether an update or a gate is under way, or a deployment that has given up the replicas
/// [without room](without_room). It would fail if they came back.
fn is_changing(view: &View, service: &Service, replicas: u64) -> bool {
    let was_reduced = service
        .autoscaled
        .as_ref()
        .is_some_and(|last| replicas < last.to);
    service.waiting.is_some()
        || service
            .rollout
            .as_ref()
            .is_some_and(|rollout| rollout.state().moves())
        || (was_reduced && crate::sides::release_of(view, &service.stack_id).is_some())
}

/// The change that sets the new number of replicas. The configuration for rollbacks stays as it is.
pub fn apply(service: &Service, decided: Autoscaled) -> Change {
    let mut scaled = service.clone();
    scaled.spec.mode = Some(ServiceMode::Replicated(Replicated {
        replicas: decided.to,
    }));
    scaled.autoscaled = Some(decided);
    Change::update(scaled)
}

#[derive(Clone, Copy)]
struct Limits {
    min: u64,
    max: u64,
}

impl Limits {
    /// Returns the limits of a scaling setting. At least one replica is kept, because usage can't
    /// be measured without tasks.
    fn of(scale: &Autoscale) -> Limits {
        let min = scale.min.max(1);
        let max = if scale.max == 0 { u64::MAX } else { scale.max };
        Limits {
            min,
            max: max.max(min),
        }
    }

    fn outside(self, replicas: u64) -> Option<(u64, String)> {
        if replicas < self.min {
            Some((self.min, format!("at least {}", self.min)))
        } else if replicas > self.max {
            Some((self.max, format!("at most {}", self.max)))
        } else {
            None
        }
    }
}

/// Returns `None` if no task that serves has reported its usage.
fn measure(
    service: &Service,
    scale: &Autoscale,
    serving: &[&Task],
    usage: &BTreeMap<String, Usage>,
    now: Timestamp,
) -> Option<Sample> {
    let reports: Vec<&Usage> = serving
        .iter()
        .filter_map(|task| usage.get(&task.id))
        .collect();
    if reports.is_empty() {
        return None;
    }
    let mean = |of: fn(&Usage) -> f64| {
        reports.iter().map(|usage| of(usage)).sum::<f64>() / reports.len() as f64
    };
    let (ratio, reason) = measures(
        scale,
        &service.spec.task.resources,
        mean(|usage| usage.cpus),
        mean(|usage| usage.memory_bytes as f64),
        mean(|usage| usage.requests_per_second),
    )
    .into_iter()
    .max_by(|one, other| one.0.total_cmp(&other.0))?;
    Some(Sample {
        at: now,
        demand: ratio * serving.len() as f64,
        reason,
    })
}

/// Returns for each target the ratio of mean usage to target, and a description.
fn measures(
    scale: &Autoscale,
    resources: &model::ResourceSpec,
    cpus: f64,
    memory: f64,
    requests: f64,
) -> Vec<(f64, String)> {
    let mut found = Vec::new();
    let whole =
        |of: fn(&Resources) -> i64| match (of(&resources.reservations), of(&resources.limits)) {
            (reserved, _) if reserved > 0 => Some(reserved as f64),
            (_, limit) if limit > 0 => Some(limit as f64),
            _ => None,
        };
    if scale.cpu > 0.0 {
        let of = whole(|resources| resources.nano_cpus).map_or(1.0, |nano| nano / 1e9);
        found.push(share("cpu", cpus / of, scale.cpu, &processors(of)));
    }
    if scale.memory > 0.0
        && let Some(of) = whole(|resources| resources.memory_bytes)
    {
        found.push(share("memory", memory / of, scale.memory, &mebibytes(of)));
    }
    if scale.requests_per_second > 0.0 {
        let target = scale.requests_per_second;
        found.push((
            requests / target,
            format!(
                "{}/s requests a task, target {}/s",
                rounded(requests),
                rounded(target)
            ),
        ));
    }
    found.retain(|(ratio, _)| ratio.is_finite());
    found
}

fn share(what: &str, used: f64, target: f64, of: &str) -> (f64, String) {
    let percent = |part: f64| (part * 100.0).round();
    (
        used / target,
        format!(
            "{what} {}% of {of}, target {}%",
            percent(used),
            percent(target)
        ),
    )
}

fn processors(of: f64) -> String {
    let unit = if of == 1.0 { "cpu" } else { "cpus" };
    format!("{} {unit}", (of * 100.0).round() / 100.0)
}

fn mebibytes(of: f64) -> String {
    format!("{} MiB", rounded(of / 1_048_576.0))
}

/// Rounds to one decimal if the number is small.
fn rounded(number: f64) -> f64 {
    if number < 10.0 {
        (number * 10.0).round() / 10.0
    } else {
        number.round()
    }
}
