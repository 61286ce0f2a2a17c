//! The simulated driver of the random operator: see the crate `scenario`.
//!
//! Compose files, the store, the planner and all decisions about volumes are the product's. The
//! rest imitates code that needs a network or a disk, and has to change together with it:
//!
//! | file | imitates |
//! |---|---|
//! | `commands` | the managers' handlers, `cluster leave`, and the waiting of `minictl` |
//! | `host` | the tasks and leases of `worker` |
//! | `jobs`, `orders` | the volumes of `worker` |
//! | `disk` | the volumes and copies of `engine` |
//! | `backups` | the repositories of `backup` |
//! | `migrations` | a job that changes a database over the network |
//! | `observe` | the managers' list of problems |
//!
//! Unlike in [`World`](crate::World), nothing is late or fails at random. All chance is in the
//! script, so a shrunk script fails in the same way every time.

mod backups;
mod commands;
mod disk;
mod host;
mod jobs;
mod migrations;
mod node_error;
mod observe;
mod orders;

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use model::{Cluster, ClusterSpec, NodeRole, NodeState, Platform, Resources};
use orchestrator::stack::Observations;
use orchestrator::volumes::{self, Fences};
use orchestrator::{Acks, data, status};
use scenario::{Action, Driver, Link, Node, Observation, Reply, Stage};
use spec::Timestamp;
use store::{Change, State, Transaction};

use crate::leader::Leader;
use crate::rng::Rng;
use backups::Repositories;
use host::Host;

/// The time at which simulations begin: 2001-09-09.
const START: Timestamp = Timestamp::from_millis(1_000_000_000_000);

/// A node that is silent for this long is down.
const DOWN: Duration = Duration::from_secs(15);

/// How often the leader looks whether the leases of a node that is down have expired.
const FENCE_INTERVAL: Duration = Duration::from_secs(11);

/// The time after each line. It is enough to mark a node as down and to replicate once, but not to
/// fail over, so the next line can get in the way of that.
const REST: Duration = Duration::from_secs(21);

const PAUSE: Duration = Duration::from_secs(40);

/// The time from the first command of a line to the second.
const STAGGER: Duration = Duration::from_millis(300);

/// More turns of the nodes and the leader than any instant needs.
const MAX_TURNS: usize = 500;

/// A cluster in memory for one script.
pub struct Simulation {
    state: State,
    /// The state at the last `cluster backup`.
    saved: Option<State>,
    now: Timestamp,
    rng: Rng,
    leader: Leader,
    fences: Fences,
    /// The version of the state that the nodes have their orders from.
    ordered_version: Option<u64>,
    /// The version of the state at which the planner last had nothing to do.
    planned_version: Option<u64>,
    /// The hosts, in the order of [`Node::ALL`].
    hosts: Vec<Host>,
    repositories: Repositories,
    /// The IDs of the backups that the script has asked for, by their numbers.
    backup_ids: BTreeMap<usize, String>,
    is_registry_away: bool,
}

impl Default for Simulation {
    fn default() -> Simulation {
        let mut simulation = Simulation {
            state: State::default(),
            saved: None,
            now: START,
            rng: Rng::new(0),
            leader: Leader::default(),
            fences: Fences::default(),
            ordered_version: None,
            planned_version: None,
            hosts: Node::ALL.map(Host::new).into(),
            repositories: Repositories::default(),
            backup_ids: BTreeMap::new(),
            is_registry_away: false,
        };
        simulation.commit(vec![Change::create(Cluster {
            id: "scenario".to_owned(),
            spec: ClusterSpec::standard(),
            feature_level: model::FEATURE_LEVEL,
            ..Cluster::default()
        })]);
        for node in Node::ALL {
            simulation.join(node);
        }
        simulation.work();
        simulation
    }
}

impl Driver for Simulation {
    const STAGE: Stage = Stage::Simulation;

    fn perform(&mut self, actions: &[Action]) -> Vec<Reply> {
        let mut commands = Vec::new();
        for action in actions {
            if !commands.is_empty() {
                self.run_for(STAGGER);
            }
            commands.push(self.begin(action));
        }
        loop {
            self.work();
            let version = self.state.version();
            for command in &mut commands {
                self.follow(command);
            }
            if commands.iter().all(commands::Command::has_ended) {
                return commands.into_iter().map(|command| command.reply).collect();
            }
            if self.state.version() == version {
                self.now = self.next_time().min(self.now + commands::POLL);
            }
        }
    }

    fn write_rows(&mut self, line: usize) {
        self.run_for(REST);
        for host in &mut self.hosts {
            host.write_row(line);
        }
    }

    fn observe(&mut self) -> Observation {
        observe::observe(self)
    }

    fn pause(&mut self) -> Duration {
        self.run_for(PAUSE);
        PAUSE
    }
}

impl Simulation {
    /// Adds a host to the cluster under a new ID.
    fn join(&mut self, name: Node) {
        let mut node = model::Node {
            id: format!("{name}-{}", (self.now - START).as_millis()),
            ..model::Node::default()
        };
        node.spec.set_role(NodeRole::Worker);
        node.description.hostname = name.to_string();
        node.description.platform = Platform {
            os: "linux".to_owned(),
            architecture: "amd64".to_owned(),
        };
        node.description.resources = Resources {
            nano_cpus: 4_000_000_000,
            memory_bytes: 8 << 30,
        };
        node.description.feature_level = model::FEATURE_LEVEL;
        node.status.set_state(NodeState::Ready);
        self.hosts[name.index()].join(node.id.clone());
        self.commit(vec![Change::create(node)]);
    }

    /// Makes the leader plan and give orders again, as it does when a session begins.
    fn wake_leader(&mut self) {
        self.ordered_version = None;
        self.planned_version = None;
    }

    fn run_for(&mut self, duration: Duration) {
        let ends_at = self.now + duration;
        self.work();
        while self.now < ends_at {
            self.now = self.next_time().min(ends_at);
            self.work();
        }
    }

    /// Returns the next time at which something is due.
    fn next_time(&self) -> Timestamp {
        let mut times: Vec<Timestamp> = self.leader.planner.next_due().into_iter().collect();
        times.extend(crate::leader::next_look(&self.state, self.now));
        for host in &self.hosts {
            host.add_due_times(&mut times);
        }
        for node in self.state.nodes().iter() {
            match node.status.state() {
                NodeState::Down if !node.status.fenced => {
                    times.push(self.now + FENCE_INTERVAL);
                }
                NodeState::Ready => times.extend(self.down_at(node)),
                _ => {}
            }
        }
        let later = times.into_iter().filter(|time| *time > self.now);
        later.min().unwrap_or(Timestamp::MAX)
    }

    /// Returns when a node counts as down, or `None` if it answers.
    fn down_at(&self, node: &model::Node) -> Option<Timestamp> {
        let name = Node::named(&node.description.hostname).expect("a worker");
        let host = &self.hosts[name.index()];
        let answers = host.session() == Some(&node.id);
        (!answers).then_some(host.silent_since + DOWN)
    }

    /// Lets the nodes and the leader work in turns, until neither has anything to do now.
    fn work(&mut self) {
        for _ in 0..MAX_TURNS {
            let version = self.state.version();
            self.watch_nodes();
            for index in 0..self.hosts.len() {
                self.let_host_work(index);
            }
            let has_news = |host: &Host| host.has_news && host.session().is_some();
            let is_busy =
                self.plan() || self.state.version() != version || self.hosts.iter().any(has_news);
            // Like a real leader, it does not compute orders for every version.
            if !is_busy && !self.advance_releases() && !self.send_orders() {
                return;
            }
        }
        panic!("the nodes and the leader do not come to rest");
    }

    /// Marks nodes as ready, down or fenced.
    fn watch_nodes(&mut self) {
        for host in &mut self.hosts {
            let session = host.session();
            if session.is_some_and(|id| self.state.nodes().get(id).is_none()) {
                host.leave(self.now);
            }
        }
        let mut changes = Vec::new();
        for known in self.state.nodes().iter() {
            let state = match self.down_at(known) {
                None => NodeState::Ready,
                Some(time) if time <= self.now && !known.status.state().is_away() => {
                    NodeState::Down
                }
                Some(_) => continue,
            };
            if known.status.state() != state {
                let mut node = model::Node::clone(known);
                node.status.set_state(state);
                node.status.fenced = false;
                changes.push(Change::update(node));
            }
        }
        self.commit(changes);
        let fenced = self.fences.check(&self.state, self.now - START);
        self.commit(fenced);
    }

    fn let_host_work(&mut self, index: usize) {
        if self.hosts[index].link == Link::Off {
            return;
        }
        self.end_migrations(index);
        let session = self.hosts[index].session().cloned();
        let view = session.is_some().then_some(&self.state);
        let statuses = self.hosts[index].run_tasks(view, self.is_registry_away, self.now);
        // Its report says whether its tasks have leases.
        self.hosts[index].has_news |= !statuses.is_empty();
        self.commit(statuses);
        if let Some(id) = &session {
            self.hosts[index].has_news |= self.obey(index);
            if std::mem::take(&mut self.hosts[index].has_news) {
                self.report(index, id);
            }
        }
    }

    /// Gives every node that has a session its current orders. Returns whether any are new.
    fn send_orders(&mut self) -> bool {
        let version = Some(self.state.version());
        if std::mem::replace(&mut self.ordered_version, version) == version {
            return false;
        }
        let mut all = volumes::orders(&self.state);
        let mut has_sent = false;
        for host in &mut self.hosts {
            let Some(id) = host.session() else {
                continue;
            };
            let orders = all.remove(id).unwrap_or_default();
            if orders != host.jobs.orders {
                host.jobs.take_orders(orders);
                host.has_news = true;
                has_sent = true;
            }
        }
        has_sent
    }

    fn report(&mut self, index: usize, id: &str) {
        let storage = self.hosts[index].disk.storage();
        self.commit(data::report(&self.state, id, Some(storage)));
        let host = &self.hosts[index];
        let listed = host.volumes();
        let steps = host.jobs.reports();
        self.commit(volumes::report(&self.state, id, &listed, &steps));
    }

    /// Runs one round of the planner, and returns whether it has more to do.
    fn plan(&mut self) -> bool {
        let version = self.state.version();
        let is_due = self
            .leader
            .planner
            .next_due()
            .is_some_and(|time| time <= self.now);
        if self.planned_version == Some(version) && !is_due {
            return false;
        }
        let sessions = self.hosts.iter().filter_map(Host::session);
        let acks = Acks::new(sessions.map(|id| (id.clone(), version)).collect());
        let round = self
            .leader
            .round(&self.state, &acks, self.now, &mut self.rng);
        self.planned_version = round.is_none().then_some(version);
        let Some(transactions) = round else {
            return false;
        };
        for (index, changes) in transactions.into_iter().enumerate() {
            // The plan for volumes may be overtaken by that of a service, and is then made again.
            if let Err(refusal) = self.try_commit(changes) {
                assert!(index > 0, "a plan is refused: {refusal}");
            }
        }
        true
    }

    /// Lets the leader move the releases on, and returns whether any has taken a step. The
    /// simulated services are no sites.
    fn advance_releases(&mut self) -> bool {
        let view = &self.state;
        let now = self.now;
        let observed = Observations {
            status_of: &|service| status::of(view, service, now),
            answers: &BTreeMap::new(),
            acks: &Acks::all(),
            now,
        };
        let ids = &mut || crate::leader::new_id(&mut self.rng);
        let steps = self.leader.releases.advance(view, &observed, ids);

        let has_steps = !steps.is_empty();
        for step in steps {
            self.commit(step);
        }
        has_steps
    }

    fn commit(&mut self, changes: Vec<Change>) {
        if let Err(refusal) = self.try_commit(changes) {
            panic!("a transaction is refused: {refusal}");
        }
    }

    fn try_commit(&mut self, changes: Vec<Change>) -> Result<(), Box<dyn Error>> {
        if changes.is_empty() {
            return Ok(());
        }
        self.state.advance(1, self.state.version() + 1);
        let applied = self.state.apply(Transaction {
            at: self.now,
            changes,
            ..Transaction::default()
        });
        if let Some(refusal) = applied.reply.refusal {
            return Err(refusal.into());
        }
        self.leader.observe(&applied.events);
        Ok(())
    }
}
