//! Checks whether the history of one register is linearizable (the algorithm of Wing and Gong, with
//! Lowe's cache of configurations).

use std::collections::{BTreeSet, HashSet};

use crate::registers::Action;

/// What a client learnt of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Learned {
    /// A get, or a failed cas: the value that was found.
    Found(u64),
    /// It was done. Contains the previous value, if it was returned.
    Done(Option<u64>),
    /// Unknown: it may take effect at any later time, or never.
    Nothing,
}

/// An operation on one register. Only the order of times matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// When it was invoked.
    pub invoked: u64,
    /// When the reply arrived. Ignored if there was none.
    pub returned: u64,
    /// What was asked for.
    pub action: Action,
    /// What came of it.
    pub learned: Learned,
}

/// The verdict on a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckResult {
    /// There is an order that explains it.
    Linearizable,
    /// There is no valid order. Contains the indexes of the operations that could not be placed
    /// after the longest attempt.
    Wrong(Vec<usize>),
    /// The search was given up.
    Undecided,
}

/// The search is given up after this many configurations.
const LIMIT: usize = 3_000_000;

/// Checks the history of one register that begins at 0.
pub fn check(history: &[Operation]) -> CheckResult {
    let kept = relevant(history);
    let mut search = Search::new(history, &kept);
    search.run()
}

/// Removes operations that don't matter: reads without a reply, and writes without a reply whose
/// value nobody has read. (A valid order stays valid without such a write.)
fn relevant(history: &[Operation]) -> Vec<usize> {
    let mut seen: BTreeSet<u64> = BTreeSet::new();
    for operation in history {
        match (operation.learned, operation.action) {
            (Learned::Found(value) | Learned::Done(Some(value)), _) => {
                seen.insert(value);
            }
            (Learned::Done(None), Action::Cas { expected, .. }) => {
                seen.insert(expected);
            }
            _ => {}
        }
    }
    let unknown_cas = |operation: &&Operation| operation.learned == Learned::Nothing;
    loop {
        let before = seen.len();
        for operation in history.iter().filter(unknown_cas) {
            if let Action::Cas { expected, new } = operation.action
                && seen.contains(&new)
            {
                seen.insert(expected);
            }
        }
        if seen.len() == before {
            break;
        }
    }
    let matters = |operation: &Operation| match (operation.learned, operation.action) {
        (Learned::Nothing, Action::Get) => false,
        (Learned::Nothing, Action::Put(new) | Action::Cas { new, .. }) => seen.contains(&new),
        _ => true,
    };
    (0..history.len())
        .filter(|at| matters(&history[*at]))
        .collect()
}

/// The value after an operation on a register; `None` if the operation is not possible then.
fn step(value: u64, operation: &Operation) -> Option<u64> {
    let told = |before: Option<u64>| before.is_none_or(|before| before == value);
    match (operation.action, operation.learned) {
        (Action::Get, Learned::Found(found)) => (found == value).then_some(value),
        (Action::Put(new), Learned::Done(before)) => told(before).then_some(new),
        (Action::Put(new), Learned::Nothing) => Some(new),
        (Action::Cas { expected, new }, Learned::Done(before)) => {
            (expected == value && told(before)).then_some(new)
        }
        (Action::Cas { expected, .. }, Learned::Found(found)) => {
            (found == value && expected != value).then_some(value)
        }
        (Action::Cas { expected, new }, Learned::Nothing) => {
            Some(if expected == value { new } else { value })
        }
        _ => None,
    }
}

/// The beginning or end of an operation, in a linked list. Operations are removed from the list
/// while they are tried.
#[derive(Clone, Copy)]
struct Event {
    operation: usize,
    is_return: bool,
    next: usize,
    previous: usize,
    /// The other event of the operation.
    twin: usize,
}

struct Search<'a> {
    history: &'a [Operation],
    kept: &'a [usize],
    /// The first entry is the head, which is also the end.
    events: Vec<Event>,
    placed: Vec<u64>,
    known_left: usize,
}

impl<'a> Search<'a> {
    fn new(history: &'a [Operation], kept: &'a [usize]) -> Self {
        let mut order: Vec<(u64, bool, usize)> = Vec::new();
        for (place, at) in kept.iter().enumerate() {
            let operation = &history[*at];
            let unknown = operation.learned == Learned::Nothing;
            order.push((operation.invoked, false, place));
            order.push((
                if unknown {
                    u64::MAX
                } else {
                    operation.returned
                },
                true,
                place,
            ));
        }
        order.sort_unstable();
        let head = Event {
            operation: usize::MAX,
            is_return: false,
            next: 1,
            previous: order.len(),
            twin: 0,
        };
        let mut events = vec![head];
        let mut calls = vec![0; kept.len()];
        for (at, (_, is_return, operation)) in order.iter().enumerate() {
            let here = at + 1;
            events.push(Event {
                operation: *operation,
                is_return: *is_return,
                next: (here + 1) % (order.len() + 1),
                previous: here - 1,
                twin: 0,
            });
            if *is_return {
                events[here].twin = calls[*operation];
                events[calls[*operation]].twin = here;
            } else {
                calls[*operation] = here;
            }
        }
        if order.is_empty() {
            events[0].next = 0;
        }
        let known = |at: &&usize| history[**at].learned != Learned::Nothing;
        Search {
            history,
            kept,
            events,
            placed: vec![0; kept.len().div_ceil(64)],
            known_left: kept.iter().filter(known).count(),
        }
    }

    fn unlink(&mut self, event: usize) {
        let Event { next, previous, .. } = self.events[event];
        self.events[previous].next = next;
        self.events[next].previous = previous;
    }

    fn link(&mut self, event: usize) {
        let Event { next, previous, .. } = self.events[event];
        self.events[previous].next = event;
        self.events[next].previous = event;
    }

    fn run(&mut self) -> CheckResult {
        let mut tried: HashSet<(Vec<u64>, u64)> = HashSet::new();
        let mut stack: Vec<(usize, u64)> = Vec::new();
        let mut value = 0;
        let mut at = self.events[0].next;
        let mut fewest = usize::MAX;
        let mut stuck = Vec::new();
        while self.known_left > 0 {
            let event = self.events[at];
            let may_go = at != 0 && !event.is_return;
            if may_go {
                let operation = &self.history[self.kept[event.operation]];
                if let Some(after) = step(value, operation) {
                    self.toggle(event.operation);
                    if tried.insert((self.placed.clone(), after)) {
                        stack.push((at, value));
                        value = after;
                        self.known_left -= usize::from(operation.learned != Learned::Nothing);
                        self.unlink(at);
                        self.unlink(event.twin);
                        at = self.events[0].next;
                        continue;
                    }
                    self.toggle(event.operation);
                }
                at = event.next;
                continue;
            }
            // This operation has ended but was not placed, so an earlier choice was wrong.
            if self.known_left < fewest {
                fewest = self.known_left;
                stuck = self.waiting(at);
            }
            let Some((last, before)) = stack.pop() else {
                return CheckResult::Wrong(stuck);
            };
            if tried.len() > LIMIT {
                return CheckResult::Undecided;
            }
            let event = self.events[last];
            value = before;
            self.toggle(event.operation);
            let operation = &self.history[self.kept[event.operation]];
            self.known_left += usize::from(operation.learned != Learned::Nothing);
            self.link(event.twin);
            self.link(last);
            at = event.next;
        }
        CheckResult::Linearizable
    }

    fn toggle(&mut self, operation: usize) {
        self.placed[operation / 64] ^= 1 << (operation % 64);
    }

    /// The operations that should have been placed before this event.
    fn waiting(&self, end: usize) -> Vec<usize> {
        let mut found = Vec::new();
        let mut at = self.events[0].next;
        while at != 0 && at != end {
            found.push(self.kept[self.events[at].operation]);
            at = self.events[at].next;
        }
        found
    }
}
