//! The leader's loop, without its waiting and committing. Events mark services as dirty, a round
//! makes plans for dirty services, and the caller commits them. This causes new events, until
//! nothing changes any more. Managers and the simulation of services both run it.

mod dirty;
mod pack;
mod timers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use spec::Timestamp;
use store::change::Action;
use store::{Change, Event, Kind, Object, Transaction, View};

use crate::groups::Group;
use crate::scheduler::Scheduler;
use crate::{Acks, Plan, allocator, autoscale, service, stack, volumes};
use dirty::Dirty;
pub use pack::Pack;
use pack::{altered_tasks, pack, service_of, squash};
pub use timers::Key;
use timers::Timers;

/// After this number of changes, the rest waits for the next round, so that commits can begin. Each
/// stack still gets one service planned.
const MAX_CHANGES: usize = 10_000;
/// The minimum delay before something is planned again.
pub const MIN_PAUSE: Duration = Duration::from_millis(10);
/// The maximum delay before a refused plan is made again.
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// A clock that goes back by more than this has jumped.
const CLOCK_JUMP: Duration = Duration::from_secs(5);

/// What a round needs from the leader, besides the state and the time.
pub trait Leader {
    /// An ID for a new object.
    fn new_id(&mut self) -> String;

    /// The usage of a service's tasks, by task ID, if it should be autoscaled in this round.
    fn usage(&self, view: &View, service_id: &str) -> Option<BTreeMap<String, autoscale::Usage>>;

    /// Holds back the nodes' reports on the tasks that a service's plan changes, in place of those
    /// held for it before. Returns false if there are reports that `view` lacks; the plan is then
    /// made again in the next round.
    fn hold_reports(&mut self, view: &View, service_id: &str, task_ids: Vec<String>) -> bool;

    /// Calls `place`, which runs the scheduler and returns how many tasks it has placed.
    fn measure_placement(&self, place: impl FnOnce() -> usize);
}

/// The result of a round.
pub struct Round {
    /// The packs of the round, which may be committed at the same time. Each key must be passed to
    /// [`Planner::settle`] before the next round.
    pub packs: Vec<Pack>,
    /// Whether services are left for another round.
    pub more: bool,
}

/// What became of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It was committed.
    Done,
    /// Another change came first.
    Conflict,
    /// It could not be committed for another reason.
    Failed,
}

/// What a leader remembers between rounds. A new leader can do without it.
#[derive(Default)]
pub struct Planner {
    scheduler: Scheduler,
    dirty: Dirty,
    waiting: bool,
    timers: Timers,
    /// The version that each service waits for nodes to program.
    unacknowledged: BTreeMap<String, u64>,
    /// How many plans in a row were not committed.
    refused: BTreeMap<Key, u32>,
    last_round: Timestamp,
    autoscalers: BTreeMap<String, autoscale::Autoscaler>,
}

impl Planner {
    /// Whether a service waits for nodes to program a change.
    pub fn waits_for_nodes(&self) -> bool {
        !self.unacknowledged.is_empty()
    }

    /// When the next round is due without an event.
    pub fn next_due(&self) -> Option<Timestamp> {
        self.timers.next()
    }

    /// Notes what became of a plan. After repeated refusals, the delay before the next one doubles.
    pub fn settle(&mut self, key: Key, outcome: Outcome, now: Timestamp) {
        if outcome == Outcome::Done {
            self.refused.remove(&key);
            return self.mark_dirty(key);
        }
        let times = self.refused.entry(key.clone()).or_default();
        *times += 1;
        if outcome == Outcome::Conflict && *times == 1 {
            self.mark_dirty(key);
        } else {
            let pause = MIN_PAUSE * 2_u32.pow((*times).min(10));
            self.timers.set(key, Some(now + pause.min(MAX_BACKOFF)));
        }
    }

    fn mark_dirty(&mut self, key: Key) {
        // A plan that was not committed may have assigned tasks.
        self.waiting = true;
        match key {
            Key::Allocation => self.dirty.allocation = true,
            Key::Waiting | Key::Volumes => {}
            Key::Stack(id) => drop(self.dirty.stacks.insert(id)),
            Key::Service(id) => drop(self.dirty.services.insert(id)),
        }
    }

    /// Makes plans for what has changed or is due. `new_events` are those since the last round, up
    /// to `view`. With `None`, which the first round needs, everything is planned.
    pub fn round(
        &mut self,
        leader: &mut impl Leader,
        view: &View,
        new_events: Option<Vec<Arc<[Event]>>>,
        acks: &Acks,
        now: Timestamp,
    ) -> Round {
        // After the clock has gone back, all timers are too late.
        let has_gone_back = now < std::mem::replace(&mut self.last_round, now) - CLOCK_JUMP;
        self.process_events(view, new_events.filter(|_| !has_gone_back));
        self.process_acks(view, acks.of_all(view));
        for key in self.timers.take(now) {
            self.mark_dirty(key);
        }

        let of_volumes = self.plan_volumes(leader, view, acks, now);
        let shared = self.shared(view, now);
        let mut work = speculate(view, &shared.changes, now).unwrap_or_else(|| view.clone());

        let mut of_services = BTreeMap::<String, Vec<Change>>::new();
        let waiting = self.place_waiting(leader, &work, now);
        if let Some(placed) = speculate(&work, &waiting, now) {
            work = placed;
            for change in waiting {
                if let Some(id) = service_of(&change).map(str::to_owned) {
                    of_services.entry(id).or_default().push(change);
                }
            }
        }

        self.scale(leader, &work, &mut of_services, now);
        let mut count = 0;
        let mut later = Vec::new();
        for (turn, id) in in_turns(&work, std::mem::take(&mut self.dirty.services)) {
            let is_full = turn > 0 && count >= MAX_CHANGES;
            if is_full
                || of_volumes
                    .as_ref()
                    .is_some_and(|pack| is_in_conflict(view, &id, pack))
            {
                later.push(id);
                continue;
            }
            match self.plan_service(leader, view, &work, &id, acks, now) {
                Some(changes) => {
                    count += changes.len();
                    of_services.entry(id).or_default().extend(changes);
                }
                None => later.push(id),
            }
        }
        self.dirty.services.extend(later);

        let mut packs = gather(view, shared, of_services);
        packs.extend(of_volumes);
        Round {
            packs,
            more: !self.dirty.services.is_empty(),
        }
    }

    fn process_events(&mut self, view: &View, new_events: Option<Vec<Arc<[Event]>>>) {
        let Some(batches) = new_events else {
            self.scheduler = Scheduler::new(view);
            self.dirty = Dirty::everything(view);
            self.waiting = true;
            self.timers = Timers::default();
            return;
        };

        // This is needed even without events, to forget discarded plans.
        self.scheduler.observe(view, &[]);
        for batch in batches {
            self.waiting = true;
            self.scheduler.observe(view, &batch);
            for event in batch.iter() {
                self.dirty.note(view, event);
            }
        }
    }

    fn process_acks(&mut self, view: &View, programmed: u64) {
        let dirty = &mut self.dirty.services;
        self.unacknowledged.retain(|id, version| {
            let waits = *version > programmed;
            // A service that names the slow nodes has to notice each one that catches up.
            let service = view.services().get(id);
            if !waits || service.is_some_and(|service| !service.holdup.is_empty()) {
                dirty.insert(id.clone());
            }
            waits
        });
    }

    /// Services are only planned on these changes after they are committed, so that no task can
    /// follow a volume that has not moved.
    fn plan_volumes(
        &mut self,
        leader: &mut impl Leader,
        view: &View,
        acks: &Acks,
        now: Timestamp,
    ) -> Option<Pack> {
        // Whatever may let a task be placed may also concern volumes.
        if !self.waiting {
            return None;
        }
        let plan = volumes::reconcile(view, acks, now, &mut || leader.new_id());
        self.timers.set(Key::Volumes, again(&plan, now));
        (!plan.is_empty()).then(|| Pack {
            keys: vec![Key::Volumes],
            steps: vec![plan.changes],
        })
    }

    /// Plans that concern several services: allocations, and changes of stacks.
    fn shared(&mut self, view: &View, now: Timestamp) -> SharedChanges {
        let mut shared = SharedChanges::default();
        if std::mem::take(&mut self.dirty.allocation) {
            let plan = allocator::allocate(view, now);
            self.timers.set(Key::Allocation, again(&plan, now));
            if !plan.is_empty() {
                shared.keys.push(Key::Allocation);
                shared.changes.extend(plan.changes);
            }
        }

        for id in std::mem::take(&mut self.dirty.stacks) {
            let plan = stack::reconcile(view, &id, now);
            let key = Key::Stack(id);
            self.timers.set(key.clone(), again(&plan, now));
            if !plan.is_empty() {
                shared.keys.push(key);
                shared.changes.extend(plan.changes);
            }
        }

        if speculate(view, &shared.changes, now).is_none() {
            // Both change the same object, so the stack is planned after the allocation is
            // committed.
            let allocation = shared.keys.contains(&Key::Allocation);
            for key in std::mem::take(&mut shared.keys) {
                self.mark_dirty(key);
            }
            shared.changes.clear();
            if allocation {
                self.dirty.allocation = false;
                shared.keys.push(Key::Allocation);
                shared.changes = allocator::allocate(view, now).changes;
            }
        }
        shared
    }

    fn place_waiting(&mut self, leader: &impl Leader, work: &View, now: Timestamp) -> Vec<Change> {
        if !std::mem::take(&mut self.waiting) {
            return Vec::new();
        }
        let mut plan = Plan::default();
        leader.measure_placement(|| {
            plan = self.scheduler.place_pending(work, now);
            plan.changes
                .iter()
                .filter(|change| is_placed(change))
                .count()
        });
        self.timers.set(Key::Waiting, again(&plan, now));
        plan.changes
    }

    /// The changes that a service needs now; `None` if reports have to be written before.
    fn plan_service(
        &mut self,
        leader: &mut impl Leader,
        view: &View,
        work: &View,
        id: &str,
        acks: &Acks,
        now: Timestamp,
    ) -> Option<Vec<Change>> {
        let mut plan = service::reconcile(work, id, acks, now, &mut || leader.new_id());
        match plan.unacknowledged {
            Some(version) => self.unacknowledged.insert(id.to_owned(), version),
            None => self.unacknowledged.remove(id),
        };

        let altered = altered_tasks(view, &plan.changes).map(|(task, _)| task.to_owned());
        if !leader.hold_reports(view, id, altered.collect()) {
            return None;
        }

        if plan.changes.iter().any(is_created_task) {
            leader.measure_placement(|| {
                self.scheduler.place(work, &mut plan, now);
                plan.changes
                    .iter()
                    .filter(|change| is_placed(change))
                    .count()
            });
        } else if !plan.is_empty() {
            self.scheduler.place(work, &mut plan, now);
        }

        self.timers
            .set(Key::Service(id.to_owned()), again(&plan, now));
        Some(plan.changes)
    }

    /// Scales services according to their usage. They are planned again when that is committed.
    fn scale(
        &mut self,
        leader: &impl Leader,
        work: &View,
        of_services: &mut BTreeMap<String, Vec<Change>>,
        now: Timestamp,
    ) {
        let ids: BTreeSet<String> = self.dirty.scaled().cloned().collect();
        self.autoscalers.retain(|id, _| ids.contains(id));
        for id in ids {
            let Some((known, usage)) = work.services().get(&id).zip(leader.usage(work, &id)) else {
                continue;
            };
            let autoscaler = self.autoscalers.entry(id.clone()).or_default();
            let Some(decided) = autoscaler.decide(work, known, &usage, now) else {
                continue;
            };
            self.dirty.services.remove(&id);
            let scaled = autoscale::apply(known, decided);
            of_services.entry(id).or_default().push(scaled);
        }
    }
}

/// Orders services so that stacks take turns, and numbers the turns from 0. Services without a
/// stack count as one stack.
fn in_turns(view: &View, services: BTreeSet<String>) -> BTreeSet<(usize, String)> {
    let mut turns: BTreeMap<Option<&String>, usize> = BTreeMap::new();
    let mut ordered = BTreeSet::new();
    for id in services {
        let stack = view.services().get(&id).map(|service| &service.stack_id);
        let turn = turns.entry(stack).or_default();
        ordered.insert((*turn, id));
        *turn += 1;
    }
    ordered
}

/// Changes that several services share.
#[derive(Default)]
struct SharedChanges {
    keys: Vec<Key>,
    changes: Vec<Change>,
}

/// Adds the plans of services that the shared changes concern to these, and combines everything
/// into transactions.
fn gather(
    view: &View,
    mut shared: SharedChanges,
    mut of_services: BTreeMap<String, Vec<Change>>,
) -> Vec<Pack> {
    let touched: Vec<String> = shared
        .changes
        .iter()
        .filter_map(|change| service_of(change).map(str::to_owned))
        .collect();
    for id in touched {
        if let Some(changes) = of_services.remove(&id) {
            shared.changes.extend(changes);
            shared.keys.push(Key::Service(id));
        }
    }

    let mut plans = vec![(shared.keys, squash(view, shared.changes))];
    for (id, changes) in of_services {
        plans.push((vec![Key::Service(id)], squash(view, changes)));
    }
    plans.retain(|(_, changes)| !changes.is_empty());
    pack(plans)
}

/// The view with these changes; `None` if they contradict each other.
fn speculate(view: &View, changes: &[Change], now: Timestamp) -> Option<View> {
    let mut work = view.clone();
    if changes.is_empty() {
        return Some(work);
    }
    let applied = work.apply(Transaction {
        at: now,
        changes: changes.to_vec(),
        ..Transaction::default()
    });
    applied.reply.refusal.is_none().then_some(work)
}

fn again(plan: &Plan, now: Timestamp) -> Option<Timestamp> {
    plan.next_check.map(|at| at.max(now + MIN_PAUSE))
}

fn is_created_task(change: &Change) -> bool {
    matches!(
        &change.action,
        Some(Action::Create(Object {
            kind: Some(Kind::Task(_)),
        }))
    )
}

/// Whether a change gives a task its node.
fn is_placed(change: &Change) -> bool {
    match &change.action {
        Some(
            Action::Create(Object {
                kind: Some(Kind::Task(task)),
            })
            | Action::Update(Object {
                kind: Some(Kind::Task(task)),
            }),
        ) => task.status.state() == model::TaskState::Assigned,
        _ => false,
    }
}

/// Whether a service has to be planned after the step of the volumes that is in `pack`. That may
/// change the service, or stop another member of its group.
fn is_in_conflict(view: &View, service_id: &str, pack: &Pack) -> bool {
    let service = view.services().get(service_id);
    let mut changes = pack.steps.iter().flatten();
    service.is_some_and(|service| Group::of(view, service).is_some())
        || changes.any(|change| service_of(change) == Some(service_id))
}
