//! The world, as tests talk to it.

mod data;
mod deployments;
mod failures;
pub(crate) mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use model::{
    Autoscaled, Availability, Cluster, ClusterSpec, Network, Node, NodeState, Platform, Replicated,
    Resources, Service, ServiceMode, ServiceSpec, StackSpec, Task, TaskState,
};
use orchestrator::planner::{MIN_PAUSE, Planner};
use orchestrator::status::{self, ServiceStatus};
use orchestrator::{Acks, autoscale, check, service, stack};
use spec::Timestamp;
use store::{Change, Event, EventKind, EventObject, State, Transaction, View};

use crate::leader::{Leader, new_id, next_look};
use crate::machine::{Behaviour, Images, Machine};
use crate::rng::Rng;
use crate::rules::{self, Machines, Rules};

/// The time at which simulations begin: 2001-09-09.
const START: Timestamp = Timestamp::from_millis(1_000_000_000_000);
/// A node that is silent for this long is down: three heartbeats.
const DOWN: Duration = Duration::from_secs(15);
/// The most services with which every step checks that nothing is left to plan.
const FEW: usize = 12;
/// How often this is checked while nothing is committed.
const LOOK: Duration = Duration::from_secs(1);

/// A cluster in memory.
pub struct World {
    state: State,
    now: Timestamp,
    seed: u64,
    rng: Rng,
    machines: Machines,
    images: Images,
    leader: Option<Leader>,
    /// When there is a leader again.
    leads_from: Timestamp,
    /// The leader is lost after this many more commits.
    dies_after: Option<u64>,
    /// Most changes of one transaction.
    step: usize,
    rules: Rules,
    /// The counters of the probes of sites.
    answers: orchestrator::trials::TaskResponses,
    /// The number of slots that have to serve after every commit, by service.
    guarded: BTreeMap<String, usize>,
    term: u64,
    commits: u64,
    /// The number of commits and the time at the last such check.
    looked: (u64, Timestamp),
    /// The number of removed tasks, by the reason why they were stopped.
    ended: BTreeMap<String, u64>,
    /// By the term of the leader and the ID of the service.
    autoscalers: BTreeMap<(u64, String), autoscale::Autoscaler>,
}

impl World {
    /// An empty cluster. The same seed and the same calls give the same run.
    pub fn new(seed: u64) -> Self {
        let mut world = World {
            state: State::default(),
            now: START,
            seed,
            rng: Rng::new(seed),
            machines: BTreeMap::new(),
            images: Images::new(),
            leader: None,
            leads_from: START,
            dies_after: None,
            step: usize::MAX,
            rules: Rules::default(),
            answers: BTreeMap::new(),
            guarded: BTreeMap::new(),
            term: 1,
            commits: 0,
            looked: (0, START),
            ended: BTreeMap::new(),
            autoscalers: BTreeMap::new(),
        };
        world.commit(vec![Change::create(Cluster {
            id: "world".to_owned(),
            spec: ClusterSpec::standard(),
            feature_level: model::FEATURE_LEVEL,
            ..Cluster::default()
        })]);
        world
    }

    /// Adds a node with four CPUs and 8 GiB, linux/amd64. Its name is its ID.
    pub fn node(&mut self, name: &str, labels: &[(&str, &str)]) {
        let mut node = Node {
            id: name.to_owned(),
            ..Node::default()
        };
        node.description.hostname = name.to_owned();
        node.description.platform = Platform {
            os: "linux".to_owned(),
            architecture: "amd64".to_owned(),
        };
        node.description.resources = Resources {
            nano_cpus: 4_000_000_000,
            memory_bytes: 8 << 30,
        };
        node.description.feature_level = model::FEATURE_LEVEL;
        node.status.state = NodeState::Ready.into();
        for (label, value) in labels {
            node.spec
                .labels
                .insert((*label).to_owned(), (*value).to_owned());
        }
        self.commit(vec![Change::create(node)]);
        self.machines.insert(name.to_owned(), Machine::new(name));
    }

    /// A network that services can be attached to.
    pub fn network(&mut self, name: &str) {
        let mut network = Network {
            id: name.to_owned(),
            ..Network::default()
        };
        name.clone_into(&mut network.spec.name);
        self.commit(vec![Change::create(network)]);
    }

    /// Changes the specification or description of a node.
    pub fn change_node(&mut self, name: &str, change: impl FnOnce(&mut Node)) {
        let known = self.state.nodes().get(name).expect("there is such a node");
        let mut node = Node::clone(known);
        change(&mut node);
        self.commit(vec![Change::update(node)]);
    }

    /// Changes the availability of a node.
    pub fn availability(&mut self, name: &str, availability: Availability) {
        self.change_node(name, |node| node.spec.availability = availability.into());
    }

    /// Removes a node from the cluster. Its containers may still be running.
    pub fn remove_node(&mut self, name: &str) {
        let known = self.state.nodes().get(name).expect("there is such a node");
        let gone = Change::remove(&**known);
        self.machines.remove(name);
        self.commit(vec![gone]);
    }

    /// Sets the behaviour of an image, also for running containers.
    pub fn image(&mut self, image: &str, behaviour: Behaviour) {
        self.images.insert(image.to_owned(), behaviour);
    }

    /// Deploys a stack. Returns warnings, or why it was refused.
    pub fn deploy(&mut self, spec: &StackSpec) -> Result<Vec<String>, Box<dyn Error>> {
        self.report_storage();
        let rng = &mut self.rng;
        let ids = &mut || new_id(rng);
        let mut deploy = stack::deploy(&self.state, spec, "stack up", self.now, ids)?;
        stack::fit_into(&self.state, &mut deploy, &stack::MemoryUse::default());
        self.commit(deploy.changes);
        Ok(deploy.warnings)
    }

    /// Rolls a stack back to a deployment; `None` for the previous one.
    pub fn roll_back_stack(&mut self, name: &str, to: Option<u64>) -> Result<(), Box<dyn Error>> {
        let known = self.state.stacks().named(name).cloned();
        let known = known.ok_or_else(|| format!("there is no stack `{name}`"))?;
        let rng = &mut self.rng;
        let ids = &mut || new_id(rng);
        let deploy = stack::roll_back(&self.state, &known, to, self.now, ids)?;
        self.commit(deploy.changes);
        Ok(())
    }

    /// Removes a stack.
    pub fn remove_stack(&mut self, name: &str) {
        let known = self
            .state
            .stacks()
            .named(name)
            .cloned()
            .expect("there is such a stack");
        let changes = stack::remove(&self.state, &known);
        self.commit(changes);
    }

    /// Creates or updates a service. Returns warnings, or why it was refused.
    pub fn create(&mut self, spec: ServiceSpec) -> Result<Vec<String>, Box<dyn Error>> {
        self.report_storage();
        let warnings = check::service(&self.state, &spec)?;
        let known = self.state.services().named(&spec.name).cloned();
        let stack_id = known
            .as_ref()
            .map_or_else(String::new, |known| known.stack_id.clone());
        let rng = &mut self.rng;
        let ids = &mut || new_id(rng);
        let known = known.as_deref();
        let specified = service::apply_spec(&self.state, known, spec, &stack_id, self.now, ids);
        self.commit(specified.changes);
        Ok(warnings)
    }

    /// Changes what is wanted of a service.
    pub fn update(&mut self, name: &str, change: impl FnOnce(&mut ServiceSpec)) {
        let mut spec = self.service(name).spec.clone();
        change(&mut spec);
        self.create(spec).expect("the changed service can be meant");
    }

    /// Sets the number of replicas of a service.
    pub fn scale(&mut self, name: &str, replicas: u64) {
        self.update(name, |spec| {
            spec.mode = Some(ServiceMode::Replicated(Replicated { replicas }));
        });
    }

    /// Reports the usage of its tasks, so that the leader may scale it. Returns the decision.
    pub fn autoscale(
        &mut self,
        name: &str,
        usage: &BTreeMap<String, autoscale::Usage>,
    ) -> Option<Autoscaled> {
        let known = self.service(name);
        let autoscaler = self
            .autoscalers
            .entry((self.term, known.id.clone()))
            .or_default();
        let decided = autoscaler.decide(&self.state, &known, usage, self.now)?;
        let scaled = autoscale::apply(&known, decided.clone());
        self.commit(vec![scaled]);
        Some(decided)
    }

    /// Rolls a service back.
    pub fn roll_back(&mut self, name: &str) -> Result<(), Box<dyn Error>> {
        let changes = service::roll_back(&self.state, &self.service(name), self.now)?;
        self.commit(changes);
        Ok(())
    }

    /// Approves the canaries of a service.
    pub fn approve(&mut self, name: &str) -> Result<(), Box<dyn Error>> {
        let changes = service::approve(&self.service(name))?;
        self.commit(changes);
        Ok(())
    }

    /// Cancels the update of a service.
    pub fn cancel(&mut self, name: &str) -> Result<(), Box<dyn Error>> {
        let changes = service::cancel(&self.state, &self.service(name), self.now)?;
        self.commit(changes);
        Ok(())
    }

    /// Removes a service.
    pub fn remove(&mut self, name: &str) {
        let changes = service::remove(&self.service(name));
        self.commit(changes);
    }

    /// Demands from now on that this many slots of a service serve at any time, and that nodes only
    /// send requests to tasks that serve.
    pub fn guard(&mut self, name: &str, slots: usize) {
        self.guarded.insert(name.to_owned(), slots);
    }

    /// Ends these checks for a service.
    pub fn unguard(&mut self, name: &str) {
        self.guarded.remove(name);
    }

    fn machine(&mut self, name: &str) -> &mut Machine {
        self.machines.get_mut(name).expect("there is such a node")
    }

    /// Lets some time pass.
    pub fn run_for(&mut self, duration: Duration) {
        let ends_at = self.now + duration;
        loop {
            self.step();
            match self.next_time().filter(|next_time| *next_time < ends_at) {
                Some(next_time) => self.now = next_time.max(self.now + Duration::from_millis(1)),
                None => break,
            }
        }
        self.now = ends_at;
        self.step();
    }

    /// Advances the time until every service has converged or failed, for `at_most`.
    /// Returns whether all have converged.
    pub fn settle(&mut self, at_most: Duration) -> bool {
        let ends_at = self.now + at_most;
        loop {
            self.step();
            let statuses = self.statuses();
            if statuses
                .iter()
                .all(|(_, status)| status.converged || status.failed)
            {
                return statuses.iter().all(|(_, status)| status.converged);
            }
            match self.next_time().filter(|next_time| *next_time <= ends_at) {
                Some(next_time) => self.now = next_time.max(self.now + Duration::from_millis(1)),
                None => {
                    self.now = ends_at;
                    return false;
                }
            }
        }
    }

    /// Lets nodes and leader work in turns until neither has anything left to do.
    pub fn step(&mut self) {
        for _ in 0..1000 {
            let worked = self.nodes_work();
            let planned = self.leader_works();
            if !worked && !planned {
                return;
            }
        }
        self.panic("the world does not come to rest");
    }

    /// Nodes do what is due, and report it.
    fn nodes_work(&mut self) -> bool {
        let led = self.now >= self.leads_from;
        let mut news = Vec::new();
        let mut programmed = false;
        for machine in self.machines.values_mut() {
            let heard = led && machine.reaches();
            if heard {
                machine.listen(&self.state, self.now, &mut self.rng);
            }
            programmed |= machine.advance(&self.images, self.now);
            if heard {
                news.extend(machine.news(&self.state).into_iter().map(Change::update));
            }
        }
        if led {
            news.extend(self.sessions());
        }
        let any = !news.is_empty();
        if any {
            self.commit(news);
        }
        any || programmed
    }

    /// What the leader knows about the versions that nodes have programmed.
    fn acks(&self) -> Acks {
        let heard = self.machines.values().filter(|machine| machine.reaches());
        Acks::new(
            heard
                .map(|machine| (machine.id.clone(), machine.fabric.acked()))
                .collect(),
        )
    }

    /// Marks nodes as ready or down.
    fn sessions(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        for machine in self.machines.values_mut() {
            let Some(node) = self.state.nodes().get(&machine.id) else {
                continue;
            };
            let seen = match (machine.reaches(), machine.unheard_since) {
                (true, _) => {
                    machine.unheard_since = None;
                    NodeState::Ready
                }
                (false, Some(since)) if self.now - since >= DOWN => NodeState::Down,
                (false, _) => node.status.state(),
            };
            if node.status.state() != seen {
                let mut node = Node::clone(node);
                node.status.state = seen.into();
                node.status.fenced = false;
                changes.push(Change::update(node));
            }
        }
        changes
    }

    fn leader_works(&mut self) -> bool {
        if self.now < self.leads_from {
            return false;
        }
        let mut any = false;
        let acks = self.acks();
        for _ in 0..Leader::most_rounds(&self.state) {
            let leader = self.leader.get_or_insert_default();
            let Some(round) = leader.round(&self.state, &acks, self.now, &mut self.rng) else {
                self.nothing_is_left();
                return self.advance_releases() || any;
            };
            any = true;
            if !round.into_iter().all(|changes| self.carry_out(changes)) {
                return true;
            }
        }
        self.panic("the leader does not come to rest");
    }

    /// Commits a plan. Returns false if the leader was lost before the end.
    fn carry_out(&mut self, changes: Vec<Change>) -> bool {
        let mut changes = changes.into_iter().peekable();
        while changes.peek().is_some() {
            let step: Vec<_> = changes.by_ref().take(self.step).collect();
            self.commit(step);
            if self.loses_leader() {
                return false;
            }
        }
        true
    }

    /// Planning again changes nothing.
    fn nothing_is_left(&mut self) {
        if self.state.services().len() > FEW && !self.commits.is_multiple_of(64) {
            return;
        }
        let planner = self.leader.as_ref().map(|leader| &leader.planner);
        let due_at = planner.and_then(Planner::next_due);
        if due_at.is_some_and(|due_at| due_at < self.now + MIN_PAUSE) {
            return;
        }
        let waits = planner.is_some_and(Planner::waits_for_nodes);
        let (commits, at) = self.looked;
        if commits == self.commits && self.now - at < LOOK && !waits {
            return;
        }
        self.looked = (self.commits, self.now);
        let acks = self.acks();
        let rng = &mut self.rng.clone();
        let left = Leader::left_over(&self.state, &acks, self.now, rng);
        if !left.is_empty() {
            self.panic(&format!(
                "the leader rests, and this is left to do: {left:#?}"
            ));
        }
    }

    fn next_time(&self) -> Option<Timestamp> {
        let machines = self.machines.values();
        let containers = machines
            .clone()
            .filter_map(|machine| machine.next_time(&self.images));
        let silent = machines
            .filter(|machine| {
                let node = self.state.nodes().get(&machine.id);
                node.is_some_and(|node| node.status.state() != NodeState::Down)
            })
            .filter_map(|machine| Some(machine.unheard_since? + DOWN));
        let leader = match &self.leader {
            Some(leader) => leader.planner.next_due(),
            None => Some(self.leads_from),
        };
        let next = containers
            .chain(silent)
            .chain(leader)
            .chain(next_look(&self.state, self.now));
        next.filter(|at| *at > self.now).min()
    }

    fn commit(&mut self, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        self.commits += 1;
        self.state.advance(self.term, self.state.version() + 1);
        let applied = self.state.apply(Transaction {
            at: self.now,
            changes,
            ..Transaction::default()
        });
        if let Some(refusal) = applied.reply.refusal {
            self.panic(&format!("a transaction is refused: {refusal}"));
        }
        self.hear(&applied.events);
    }

    fn hear(&mut self, events: &[Event]) {
        for event in events
            .iter()
            .filter(|event| event.kind == EventKind::Removed)
        {
            if let EventObject::Task(task) = &event.object {
                *self.ended.entry(task.reason.clone()).or_default() += 1;
            }
        }
        if let Some(leader) = &mut self.leader {
            leader.observe(events);
        }
        if let Err(broken) = self.rules.check(&self.state, events, &self.machines) {
            self.panic(&broken.to_string());
        }
        for (name, least) in &self.guarded {
            let served = rules::serves(&self.state, &self.service(name), *least, &self.machines);
            if let Err(broken) = served {
                self.panic(&broken.to_string());
            }
        }
    }

    pub(crate) fn panic(&self, what: &str) -> ! {
        panic!(
            "seed {}, {} ms after the beginning, commit {}: {what}",
            self.seed,
            (self.now - START).as_millis(),
            self.commits
        );
    }

    /// How many tasks were stopped for this reason.
    pub(crate) fn ended_because(&self, reason: &str) -> u64 {
        self.ended.get(reason).copied().unwrap_or(0)
    }

    /// Everything that the cluster knows.
    pub fn view(&self) -> &View {
        &self.state
    }

    /// The current time.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// How many transactions there were.
    pub fn commits(&self) -> u64 {
        self.commits
    }

    /// The service with this name, which must exist.
    pub fn service(&self, name: &str) -> Arc<Service> {
        let known = self.state.services().named(name);
        known
            .unwrap_or_else(|| panic!("there is no service `{name}`"))
            .clone()
    }

    /// Returns a service's tasks, including ended ones, by slot and age.
    pub fn tasks(&self, name: &str) -> Vec<Arc<Task>> {
        let mut tasks: Vec<_> = self
            .state
            .tasks_of(&self.service(name).id)
            .cloned()
            .collect();
        tasks.sort_by_key(|task| (task.slot, task.node_id.clone(), task.meta.created_at));
        tasks
    }

    /// Returns the tasks of a service that run and are wanted.
    pub fn running(&self, name: &str) -> Vec<Arc<Task>> {
        let mut tasks = self.tasks(name);
        tasks.retain(|task| task.status.state() == TaskState::Running && task.is_wanted());
        tasks
    }

    /// How many of its slots serve.
    pub fn serving(&self, name: &str) -> usize {
        let ready = rules::ready(&self.state, &self.service(name));
        let slots: BTreeSet<_> = ready.iter().map(|task| rules::slot(task)).collect();
        slots.len()
    }

    /// How many processes run on a node, whatever the managers know.
    pub fn processes(&self, node: &str) -> usize {
        self.machines.get(node).map_or(0, Machine::processes)
    }

    /// How far a service has come.
    pub fn status(&self, name: &str) -> ServiceStatus {
        status::of(&self.state, &self.service(name), self.now)
    }

    /// How far each service has come, by name.
    pub fn statuses(&self) -> Vec<(String, ServiceStatus)> {
        let services = self.state.services().iter();
        services
            .map(|service| {
                let status = status::of(&self.state, service, self.now);
                (service.spec.name.clone(), status)
            })
            .collect()
    }
}
