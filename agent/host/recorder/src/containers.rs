//! Measures the containers of this host, and adds them up by service.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use engine::{
    COMPOSE_PROJECT_LABEL, COMPOSE_SERVICE_LABEL, Container, Engine, Event, EventKind, EventReader,
    Meter, Reading, SERVICE_NAME_LABEL,
};
use jiff::Timestamp;
use telemetry::{ChangeKind, Frame, MemoryGrowth, OomKill, Release, Usage};

use crate::changes::ChangeTracker;
use crate::error::Error;

/// The default period of a CPU quota (sched-bwc.rst of the kernel).
const QUOTA_PERIOD_MS: u64 = 100;

/// Returns the name under which a container is recorded: see [`Frame::services`].
pub fn service_of(container: &Container) -> String {
    service_name(&container.record.spec.container.labels, container.name())
}

fn service_name(labels: &BTreeMap<String, String>, container: &str) -> String {
    let of_project = labels
        .get(COMPOSE_PROJECT_LABEL)
        .zip(labels.get(COMPOSE_SERVICE_LABEL));
    match (labels.get(SERVICE_NAME_LABEL), of_project) {
        (Some(service), _) => service.clone(),
        (None, Some((project, service))) => format!("{project}/{service}"),
        (None, None) => format!("/{container}"),
    }
}

/// Follows the containers. It reads their records only when they change.
pub(crate) struct ContainerSampler {
    engine: Engine,
    events: EventReader,
    known: BTreeMap<String, Known>,
    changes: ChangeTracker,
    /// The time of the first sample. Containers that were started later count from zero.
    began: Timestamp,
}

struct Known {
    /// The change time of its record; `None` if an event says that it has to be read again.
    changed: Option<SystemTime>,
    name: String,
    service: String,
    memory_limit_kib: Option<u64>,
    /// It outlasts the run, because a kill may be reported after that.
    memory: MemorySamples,
    run: Option<Run>,
}

impl Known {
    /// Notes that a process of the container was killed for lack of memory.
    fn note_kill(&mut self, time: Timestamp, frame: &mut Frame) {
        let kill = OomKill {
            time,
            container: self.name.clone(),
            limit_kib: self.memory_limit_kib,
            growth: std::mem::take(&mut self.memory).growth,
        };
        frame.kills.insert(self.service.clone(), kill);
    }
}

/// The memory of one container since its start or its last OOM kill.
#[derive(Default)]
struct MemorySamples {
    /// The lowest sample, and the time since then.
    lowest: Option<(u64, Duration)>,
    growth: Option<MemoryGrowth>,
}

impl MemorySamples {
    fn add(&mut self, kib: u64, elapsed: Duration) {
        let (from_kib, took) = match self.lowest {
            Some((lowest, since)) if lowest <= kib => (lowest, since + elapsed),
            _ => (kib, Duration::ZERO),
        };
        self.lowest = Some((from_kib, took));

        if self.growth.is_none_or(|growth| growth.to_kib < kib) {
            self.growth = Some(MemoryGrowth {
                from_kib,
                to_kib: kib,
                took,
            });
        }
    }
}

struct Run {
    started: Option<Timestamp>,
    meter: Meter,
    last: Option<Reading>,
}

impl ContainerSampler {
    pub(crate) fn new(engine: Engine) -> Result<ContainerSampler, Error> {
        Ok(ContainerSampler {
            events: engine.events(false)?,
            engine,
            known: BTreeMap::new(),
            changes: ChangeTracker::default(),
            began: Timestamp::now(),
        })
    }

    /// Adds what the containers have used since the last call, which was `elapsed` ago.
    pub(crate) fn sample(&mut self, elapsed: Duration, frame: &mut Frame) -> Result<(), Error> {
        for event in self.events.read::<Event>()? {
            if event.kind == EventKind::Container {
                self.count(&event, frame);
            }
        }
        self.refresh(frame)?;

        // A service whose old container was stopped may have a new one.
        let runs = |service: &String| {
            let mut all = self.known.values();
            all.any(|known| known.service == *service && known.run.is_some())
        };
        frame
            .changes
            .retain(|change| change.kind != ChangeKind::Stopped || !runs(&change.service));

        for known in self.known.values_mut() {
            let Some(run) = &mut known.run else { continue };
            let Some(now) = run.meter.read() else {
                continue;
            };
            if let Some(before) = run.last.replace(now) {
                let usage = frame.services.entry(known.service.clone()).or_default();
                // A service has a limit only if each of its containers has one.
                let of_others = if usage.measured_ms == 0 {
                    Some(0)
                } else {
                    usage.memory_limit_kib
                };
                usage.memory_limit_kib = of_others
                    .zip(known.memory_limit_kib)
                    .map(|(sum, own)| sum + own);
                add(usage, &before, &now, elapsed);

                if now.cgroup.oom_kills > before.cgroup.oom_kills {
                    known.note_kill(Timestamp::now(), frame);
                }
                known.memory.add(now.cgroup.memory_bytes >> 10, elapsed);
            }
        }
        Ok(())
    }

    /// Counts what no sample can see, because the container's cgroup is gone by then.
    fn count(&mut self, event: &Event, frame: &mut Frame) {
        let known = self.known.get(&event.id);
        let name = event.attributes.get("name").unwrap_or(&event.id);
        let service = known.map_or_else(
            || service_name(&event.attributes, name),
            |known| known.service.clone(),
        );

        let change = self.changes.follow(event);
        let is_restart = change == Some(ChangeKind::Restarted);
        // A host may run thousands of short commands, each in a container of its own.
        let is_notable = is_restart || known.is_some() || !service.starts_with('/');
        if let Some(mut kind) = change.filter(|_| is_notable) {
            if let ChangeKind::Started(version) = &mut kind {
                *version = self.version_of(&event.id);
            }
            frame.note(event.time, &service, kind);
        }

        match event.action.as_str() {
            "oom" => {
                // This event comes at the exit, also for a kill that a sample has seen long before.
                let last = known.and_then(|known| known.run.as_ref()?.last);
                if last.is_none_or(|last| last.cgroup.oom_kills == 0) {
                    frame.services.entry(service).or_default().oom_kills += 1;
                    self.note_kill_at_exit(event, frame);
                }
            }
            "die" => {}
            "start" => {
                if is_restart {
                    frame.services.entry(service).or_default().restarts += 1;
                }
                if let Some(known) = self.known.get_mut(&event.id) {
                    known.memory = MemorySamples::default();
                }
            }
            _ => return,
        }
        if let Some(known) = self.known.get_mut(&event.id) {
            known.changed = None;
        }
    }

    /// Returns `None` if the container has no version, or is gone already.
    fn version_of(&self, id: &str) -> Option<String> {
        let container = self.engine.containers().get(id).ok()?;
        Some(container.record.spec.release?.version)
    }

    /// A container that dies at once has not been seen by any sample.
    fn note_kill_at_exit(&mut self, event: &Event, frame: &mut Frame) {
        if let Some(known) = self.known.get_mut(&event.id) {
            known.note_kill(event.time, frame);
        } else if let Ok(container) = self.engine.containers().get(&event.id) {
            let kill = OomKill {
                time: event.time,
                container: container.final_name().to_owned(),
                limit_kib: memory_limit_kib(&container),
                growth: None,
            };
            frame.kills.insert(service_of(&container), kill);
        }
    }

    /// Reads the records that have changed, and notes the releases of new containers.
    fn refresh(&mut self, frame: &mut Frame) -> Result<(), Error> {
        let containers = self.engine.containers();
        let existing: BTreeMap<String, SystemTime> =
            containers.change_times()?.into_iter().collect();
        self.known.retain(|id, _| existing.contains_key(id));
        self.changes.retain(|id| existing.contains_key(id));
        for (id, changed) in existing {
            if self
                .known
                .get(&id)
                .is_some_and(|known| known.changed == Some(changed))
            {
                continue;
            }
            // It is being created or removed, or belongs to a build.
            let Ok(container) = containers.get(&id) else {
                continue;
            };
            let service = service_of(&container);
            let spec = &container.record.spec;
            let earlier = self.known.remove(&id);
            if let Some(release) = spec.release.clone().filter(|_| earlier.is_none()) {
                frame.releases.insert(Release {
                    time: release.time,
                    version: release.version,
                    service: service.clone(),
                });
            }
            let started = container.state.started_at;
            let (memory, earlier_run) =
                earlier.map_or_else(Default::default, |known| (known.memory, known.run));
            let last = match earlier_run {
                Some(run) if run.started == started => run.last,
                _ => (started > Some(self.began)).then(Reading::default),
            };
            let meter = containers.meter(&container).ok();
            let known = Known {
                changed: Some(changed),
                name: container.final_name().to_owned(),
                service,
                memory,
                memory_limit_kib: memory_limit_kib(&container),
                run: meter.map(|meter| Run {
                    started,
                    meter,
                    last,
                }),
            };
            self.known.insert(id, known);
        }
        Ok(())
    }
}

fn memory_limit_kib(container: &Container) -> Option<u64> {
    let limit = container.record.spec.container.resources.memory?;
    (limit.0 > 0).then_some(limit.0 >> 10)
}

/// Adds one container to the usage of its service.
fn add(usage: &mut Usage, before: &Reading, now: &Reading, elapsed: Duration) {
    let growth = |counter: fn(&Reading) -> u64| counter(now).saturating_sub(counter(before));
    let elapsed_ms = (elapsed.as_millis() as u64).max(1);
    // The kernel counts no periods while the container is idle.
    let periods =
        growth(|reading| reading.cgroup.periods).max(elapsed_ms.div_ceil(QUOTA_PERIOD_MS));
    let throttled_ms = elapsed_ms * growth(|reading| reading.cgroup.throttled_periods) / periods;
    usage.measured_ms = elapsed_ms;
    usage.cpu_ms += growth(|reading| reading.cgroup.cpu_nanoseconds / 1_000_000);
    usage.peak_millicpus = (usage.cpu_ms * 1000).div_ceil(elapsed_ms);
    usage.throttled_ms = usage.throttled_ms.max(throttled_ms);
    usage.memory_kib += now.cgroup.memory_bytes >> 10;
    usage.peak_memory_kib = usage.memory_kib;
    usage.oom_kills += growth(|reading| reading.cgroup.oom_kills);
    usage.received_bytes += growth(|reading| reading.received_bytes);
    usage.sent_bytes += growth(|reading| reading.sent_bytes);
    usage.read_bytes += growth(|reading| reading.cgroup.read_bytes);
    usage.written_bytes += growth(|reading| reading.cgroup.written_bytes);
}
