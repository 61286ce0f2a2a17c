//! A simulated worker, and its containers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::node_error::NodeError;
use model::volume::{LEASE, LocalCopies};
use model::{Cause, ContainerSpec, Revision, Task, TaskSpec, TaskState, TaskStatus, Volume};
use orchestrator::volumes::{may_lease, may_lease_volume};
use safeguards::writer::{Verdict, judge};
use scenario::{Container, Link, MIGRATION, Node, Overlap, Row};
use spec::Timestamp;
use store::{Change, View};

use super::disk::Disk;
use super::jobs::Jobs;

/// How long a broken version runs.
const CRASH: Duration = Duration::from_millis(100);

/// How long a migration runs.
const MIGRATE: Duration = Duration::from_secs(2);
/// How long a container takes to stop.
const STOP: Duration = Duration::from_secs(1);

pub(super) struct Host {
    pub(super) node: Node,
    /// Its ID, while it takes itself for a member of the cluster.
    pub(super) id: Option<String>,
    pub(super) link: Link,
    /// When it was last switched off, cut off, or has left.
    pub(super) silent_since: Timestamp,
    /// How far its clock is ahead.
    pub(super) clock_offset_ms: i64,
    pub(super) disk: Disk,
    pub(super) images: BTreeSet<u32>,
    pub(super) jobs: Jobs,
    /// Whether it has to report its volumes.
    pub(super) has_news: bool,
    /// The containers that a person has started.
    pub(super) guests: Vec<Guest>,
    pub(super) overlaps: Vec<Overlap>,
    tasks: BTreeMap<String, TaskContainer>,
    /// The version of the state that its tasks were last compared with.
    seen_version: Option<u64>,
}

/// A container of `run -v`.
pub(super) struct Guest {
    who: Container,
    volume: Volume,
    /// When the lease of its volume expires, if it was started under one.
    lease_end: Option<Timestamp>,
}

struct TaskContainer {
    /// The task, as it was last assigned.
    task: Arc<Task>,
    revision: Arc<Revision>,
    who: Container,
    status: TaskStatus,
    /// When its process exits.
    exits_at: Option<Timestamp>,
    /// When its lease expires, if it needs one.
    lease_end: Option<Timestamp>,
}

/// Returns what the containers of a task say about themselves.
pub(super) fn who(task: &TaskSpec) -> Container {
    let mut variables = task.container.env.iter();
    let text = variables.find_map(|variable| variable.strip_prefix("WHO="));
    text.and_then(Container::parse).expect("the file sets WHO")
}

impl Host {
    pub(super) fn new(node: Node) -> Host {
        Host {
            node,
            id: None,
            link: Link::Up,
            silent_since: Timestamp::EPOCH,
            clock_offset_ms: 0,
            disk: Disk::new(node),
            images: BTreeSet::new(),
            jobs: Jobs::default(),
            has_news: false,
            guests: Vec::new(),
            overlaps: Vec::new(),
            tasks: BTreeMap::new(),
            seen_version: None,
        }
    }

    /// Returns its ID if it talks to the managers.
    pub(super) fn session(&self) -> Option<&String> {
        self.id.as_ref().filter(|_| self.link == Link::Up)
    }

    pub(super) fn join(&mut self, id: String) {
        self.id = Some(id);
        self.reconnect();
    }

    /// Begins a new session, in which it is told and reports everything again.
    pub(super) fn reconnect(&mut self) {
        self.has_news = true;
        self.seen_version = None;
    }

    /// Returns what its own clock shows.
    pub(super) fn clock(&self, now: Timestamp) -> Timestamp {
        Timestamp::from_millis(now.as_millis() + self.clock_offset_ms)
    }

    pub(super) fn leave(&mut self, now: Timestamp) {
        self.id = None;
        self.silent_since = now;
        self.tasks.clear();
        self.jobs.stop();
        self.jobs.orders.leased.clear();
    }

    pub(super) fn set_link(&mut self, link: Link, now: Timestamp) {
        if self.link == Link::Up {
            self.silent_since = now;
            // A real node renews its leases all the time, and a simulated one when it last can.
            let of_tasks = self.tasks.values_mut().map(|task| &mut task.lease_end);
            let of_guests = self.guests.iter_mut().map(|guest| &mut guest.lease_end);
            for lease_end in of_tasks.chain(of_guests).flatten() {
                *lease_end = now + LEASE;
            }
        }
        self.link = link;
        match link {
            Link::Up => self.reconnect(),
            Link::Cut => {}
            Link::Off => {
                self.disk.run += 1;
                self.guests.clear();
                self.jobs.stop();
                for container in self.tasks.values_mut().filter(|found| found.runs()) {
                    container.fail(Cause::Interrupted, "its node went down", now);
                }
            }
        }
    }

    /// Returns the containers that run.
    pub(super) fn containers(&self) -> impl Iterator<Item = &Container> {
        let running = self.tasks.values().filter(|container| container.runs());
        let guests = self.guests.iter().map(|guest| &guest.who);
        running.map(|container| &container.who).chain(guests)
    }

    /// Starts a container of `run -v`. `view` is the managers' state.
    pub(super) fn run_guest(
        &mut self,
        view: &View,
        name: &str,
        now: Timestamp,
    ) -> Result<(), NodeError> {
        self.disk.require_writable()?;
        let live = self.disk.live(name).filter(|_| self.link != Link::Off);
        let volume = live.ok_or(NodeError::VolumeGone)?.volume.clone();
        let needs_lease = self.jobs.orders.leased.contains(&volume.id);
        let session = self.session();
        if needs_lease && !session.is_some_and(|id| may_lease_volume(view, id, &volume.id)) {
            return Err(NodeError::NoVolumeLease);
        }
        self.guests.push(Guest {
            who: Container::by_hand(name),
            volume,
            lease_end: needs_lease.then_some(now + LEASE),
        });
        self.has_news = true;
        Ok(())
    }

    /// Renews the leases of its guests, and kills those whose lease has ended.
    fn renew_guests(&mut self, view: Option<&View>, now: Timestamp) {
        let session = view.zip(self.id.as_ref());
        self.guests
            .retain_mut(|guest| match (&mut guest.lease_end, session) {
                (None, _) => true,
                (Some(until), None) => *until > now,
                (Some(until), Some((view, id))) => {
                    *until = now + LEASE;
                    may_lease_volume(view, id, &guest.volume.id)
                }
            });
    }

    /// Returns its volumes as a worker reports them.
    pub(super) fn volumes(&self) -> Vec<Volume> {
        self.disk.report(&self.jobs.orders, |volume| {
            let is_leased = self.jobs.orders.leased.contains(&volume.id);
            let is_live = self.disk.get(volume, &scenario::Role::Live).is_ok();
            let is_unleased = |guest: &&Guest| {
                is_leased && guest.volume.id == volume.id && guest.lease_end.is_none()
            };
            let unleased = self.guests.iter().find(is_unleased);
            let has_unleased_task = self.tasks.values().any(|task| {
                task.runs() && task.lease_end.is_none() && task.who.volume() == Some(&volume.name)
            });
            LocalCopies {
                error: self
                    .jobs
                    .errors
                    .get(&volume.id)
                    .cloned()
                    .unwrap_or_default(),
                image_error: self.jobs.image_errors.get(&volume.id).cloned(),
                unleased_writer: unleased.map(|guest| guest.who.service.clone()),
                requires_leases: is_live.then_some(is_leased && !has_unleased_task),
                ..LocalCopies::default()
            }
        })
    }

    /// Whether a running container mounts a volume.
    pub(super) fn writes_to(&self, volume: &str) -> bool {
        let mut containers = self.containers();
        containers.any(|container| container.volume() == Some(volume))
    }

    /// Whether any container mounts a volume, even one that has not started or has ended.
    pub(super) fn mounts(&self, volume: &str) -> bool {
        let created = self.tasks.values();
        let mut created = created.filter(|found| found.status.state() != TaskState::Rejected);
        self.writes_to(volume) || created.any(|found| found.who.volume() == Some(volume))
    }

    /// Returns the migrations whose time is over, by task ID. They fail unless they are completed.
    pub(super) fn due_migrations(&self, now: Timestamp) -> Vec<(String, Arc<Revision>)> {
        let due = self.tasks.iter().filter(|(_, container)| {
            container.runs()
                && container.who.service == MIGRATION
                && !container.who.version.is_broken
                && container.task.desired_state() == TaskState::Running
                && container.exits_at.is_some_and(|time| time <= now)
        });
        due.map(|(id, container)| (id.clone(), container.revision.clone()))
            .collect()
    }

    pub(super) fn complete(&mut self, task_id: &str, now: Timestamp) {
        let container = self.tasks.get_mut(task_id).expect("it runs");
        container.reach(TaskState::Complete, now);
        container.status.exit_code = Some(0);
    }

    pub(super) fn has_living_tasks(&self) -> bool {
        let mut containers = self.tasks.values();
        containers.any(|container| !container.status.state().is_final())
    }

    pub(super) fn write_row(&mut self, line: usize) {
        let writers = self.containers().filter(|found| !found.version.is_broken);
        let volumes = writers.filter_map(Container::volume).map(str::to_owned);
        let node = self.node;
        for volume in volumes.collect::<BTreeSet<_>>() {
            self.disk.append(&volume, Row { line, node });
        }
    }

    /// Pulls an image unless the host has it.
    pub(super) fn pull(&mut self, spec: &ContainerSpec, is_away: bool) -> Result<(), NodeError> {
        let tag = spec.image.rsplit_once(":v").map(|(_, tag)| tag.parse());
        let number = tag.and_then(Result::ok).expect("an image of the file");
        if !self.images.contains(&number) {
            if is_away {
                return Err(NodeError::RegistryAway);
            }
            self.disk.require_writable()?;
            self.images.insert(number);
        }
        Ok(())
    }

    pub(super) fn add_due_times(&self, times: &mut Vec<Timestamp>) {
        if self.link == Link::Off {
            return;
        }
        for container in self.tasks.values() {
            match container.status.state() {
                TaskState::Ready => times.extend(container.task.not_before),
                TaskState::Running => {
                    times.extend(container.exits_at);
                    times.extend(container.lease_end.filter(|_| self.link == Link::Cut));
                }
                _ => {}
            }
        }
        if self.session().is_some() {
            self.jobs.add_due_times(times);
        } else {
            times.extend(self.guests.iter().filter_map(|guest| guest.lease_end));
        }
    }

    /// Advances its tasks, and returns their new statuses. `view` is `None` without a session.
    pub(super) fn run_tasks(
        &mut self,
        view: Option<&View>,
        is_registry_away: bool,
        now: Timestamp,
    ) -> Vec<Change> {
        if let Some(view) = view
            && self.seen_version.replace(view.version()) != Some(view.version())
        {
            self.take_assignments(view, is_registry_away, now);
        }
        self.renew_guests(view, now);
        let mut starting = Vec::new();
        for (id, container) in &mut self.tasks {
            container.advance(view, now);
            if container.is_due(now) {
                starting.push(id.clone());
            }
        }
        for id in starting {
            let admitted = self.admit(&self.tasks[&id]);
            let container = self.tasks.get_mut(&id).expect("it was just seen");
            match admitted.and_then(|()| container.start(view, now)) {
                Ok(()) => self.take_lock(&id),
                Err(why) => container.fail(Cause::Unspecified, &why.to_string(), now),
            }
        }
        let Some(view) = view else {
            return Vec::new();
        };
        let news = self.tasks.iter().filter_map(|(id, container)| {
            let known = view.tasks().get(id)?;
            let is_new = container.status.state() > known.status.state();
            (is_new && !known.status.state().is_final()).then(|| Task {
                status: container.status.clone().after(&known.status),
                ..Task::clone(known)
            })
        });
        news.map(Change::update).collect()
    }

    fn take_assignments(&mut self, view: &View, is_registry_away: bool, now: Timestamp) {
        self.tasks.retain(|id, container| {
            // Managers that were restored from a backup may not have assigned it yet.
            let known = view.tasks().get(id).filter(|task| !task.node_id.is_empty());
            known.is_some_and(|task| {
                !task.status.state().is_final() || container.status.state().is_final()
            })
        });
        let id = self.id.clone().expect("it has a session");
        for task in view.tasks_on(&id) {
            if let Some(container) = self.tasks.get_mut(&task.id) {
                container.task = task.clone();
                continue;
            }
            let state = task.status.state();
            let revision = view.revision(&task.service_id, task.revision);
            let Some(revision) = revision.filter(|_| state >= TaskState::Assigned) else {
                continue;
            };
            if state.is_final() {
                continue;
            }
            let mut container = TaskContainer {
                task: task.clone(),
                revision: revision.clone(),
                who: who(&revision.task),
                status: task.status.clone(),
                exits_at: None,
                lease_end: None,
            };
            if task.desired_state() > TaskState::Running {
                container.reach(TaskState::Shutdown, now);
            } else if state > TaskState::Ready {
                // Managers that were restored from a backup know a task that has ended since.
                container.fail(Cause::Interrupted, "its container is gone", now);
            } else if let Err(why) = self.prepare(&container, is_registry_away, now) {
                container.reach(TaskState::Rejected, now);
                container.status.error = why.to_string();
            } else {
                container.reach(TaskState::Ready, now);
            }
            self.tasks.insert(task.id.clone(), container);
        }
    }

    /// Pulls the image, and creates the volume unless it must exist.
    fn prepare(
        &mut self,
        container: &TaskContainer,
        is_registry_away: bool,
        now: Timestamp,
    ) -> Result<(), NodeError> {
        let spec = &container.revision.task.container;
        self.pull(spec, is_registry_away)?;
        self.disk.require_writable()?;
        let Some(volume) = container.who.volume() else {
            return Ok(());
        };
        if self.disk.live(volume).is_some() {
            return Ok(());
        }
        let mut existing = container.task.existing_data.iter();
        if spec.mounts.iter().any(|mount| mount.external) || existing.any(|name| name == volume) {
            return Err(NodeError::MissingVolume {
                volume: volume.to_owned(),
                node: self.node.to_string(),
            });
        }
        self.disk.create(volume, self.clock(now));
        self.has_news = true;
        Ok(())
    }

    /// Does what the engine does before it starts a container.
    fn admit(&self, container: &TaskContainer) -> Result<(), NodeError> {
        if let Some(volume) = container.who.volume()
            && self.disk.live(volume).is_none()
        {
            return Err(NodeError::RemovedVolume {
                volume: volume.to_owned(),
            });
        }
        if let Some(volume) = container.who.volume() {
            self.disk.require_current(volume, &self.jobs.orders)?;
        }
        for other in self.tasks.values().filter(|other| other.runs()) {
            let mut pair = [&other.task, &container.task];
            pair.sort_by_key(|task| task.meta.created_at);
            let [older, newer] = pair.map(|task| task.writes.first());
            if let (Some(newer), Some(older)) = (newer, older)
                && newer.volume == older.volume
                && let Verdict::Refused(conflict) = judge(&newer.writer(), &older.writer())
            {
                return Err(NodeError::OtherWriter(
                    conflict.explain(&other.task.writes[0].writer()),
                ));
            }
        }
        Ok(())
    }

    /// Notes whether a container that has just started finds another writer.
    fn take_lock(&mut self, task_id: &str) {
        let second = &self.tasks[task_id].who;
        if second.volume().is_none() || second.version.is_broken {
            return;
        }
        for (id, other) in &self.tasks {
            let first = &other.who;
            let has_lock = other.runs() && !first.version.is_broken;
            if id != task_id && has_lock && first.volume() == second.volume() {
                self.overlaps.push(Overlap {
                    first: first.clone(),
                    second: second.clone(),
                });
            }
        }
    }
}

impl TaskContainer {
    fn runs(&self) -> bool {
        self.status.state() == TaskState::Running
    }

    fn advance(&mut self, view: Option<&View>, now: Timestamp) {
        let desired = self.task.desired_state();
        match self.status.state() {
            TaskState::Ready if desired > TaskState::Running => {
                self.reach(TaskState::Shutdown, now);
            }
            TaskState::Running => {
                if self.lease_end.is_some() && self.gets_lease(view, false) {
                    self.lease_end = Some(now + LEASE);
                }
                if desired > TaskState::Running {
                    self.exits_at.get_or_insert(now + STOP);
                }
                let has_exited = self.exits_at.is_some_and(|time| time <= now);
                if self.lease_end.is_some_and(|time| time <= now) {
                    self.fail(Cause::Interrupted, "its lease has expired", now);
                } else if has_exited && desired > TaskState::Running {
                    self.reach(TaskState::Shutdown, now);
                } else if has_exited {
                    self.fail(Cause::ExitCode, "it has exited with code 1", now);
                }
            }
            _ => {}
        }
    }

    /// Whether it is time to start it.
    fn is_due(&self, now: Timestamp) -> bool {
        self.status.state() == TaskState::Ready
            && self.task.desired_state() == TaskState::Running
            && !self.task.is_delayed(now)
    }

    fn start(&mut self, view: Option<&View>, now: Timestamp) -> Result<(), NodeError> {
        if self.task.leased || self.revision.task.placement.at_most_one {
            if !self.gets_lease(view, true) {
                return Err(NodeError::NoTaskLease);
            }
            self.lease_end = Some(now + LEASE);
        }
        self.reach(TaskState::Running, now);
        self.status.running_since = Some(now);
        self.exits_at = self.who.version.is_broken.then_some(now + CRASH);
        if self.who.service == MIGRATION {
            self.exits_at.get_or_insert(now + MIGRATE);
        }
        Ok(())
    }

    fn gets_lease(&self, view: Option<&View>, is_starting: bool) -> bool {
        view.is_some_and(|view| may_lease(view, &self.task.node_id, &self.task.id, is_starting))
    }

    fn reach(&mut self, state: TaskState, now: Timestamp) {
        self.status.set_state(state);
        self.status.at = now;
        self.status.routable = state == TaskState::Running;
    }

    fn fail(&mut self, cause: Cause, error: &str, now: Timestamp) {
        self.reach(TaskState::Failed, now);
        self.status.set_cause(cause);
        self.status.exit_code = Some(if cause == Cause::ExitCode { 1 } else { 137 });
        error.clone_into(&mut self.status.error);
    }
}
