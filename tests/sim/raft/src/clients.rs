//! Clients. Each sends one request at a time to the member that it takes for the leader, and
//! records the reply.

use std::collections::BTreeMap;
use std::fmt;

use consensus::Position;

use crate::network::Time;
use crate::registers::{Action, Command, Reply};
use crate::rng::Rng;
use crate::wire::{Address, Body, Message, Outbox};

/// A client's result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Written(Option<Position>, Reply),
    Value(u64),
    /// The request was certainly not carried out.
    Refused,
    /// The client has learnt nothing about the result.
    Unknown,
}

/// One request and its outcome.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) client: u64,
    pub(crate) sequence: u64,
    pub(crate) key: u64,
    pub(crate) action: Action,
    /// The member that was asked.
    pub(crate) member: u64,
    /// Unique numbers of events, in order.
    pub(crate) invoked: u64,
    pub(crate) returned: u64,
    /// The time of the request, in milliseconds.
    pub(crate) requested: Time,
    pub(crate) told: Time,
    pub(crate) end: End,
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Record {
            client,
            sequence,
            key,
            action,
            member,
            requested,
            told,
            end,
            ..
        } = self;
        write!(
            f,
            "[{requested}..{told} ms] client {client} #{sequence} asks {member}: {action:?} register {key} -> {end:?}"
        )
    }
}

enum Doing {
    Resting(Time),
    Waiting {
        id: u64,
        max_wait: Time,
        record: usize,
    },
}

/// A client.
pub(crate) struct Client {
    id: u64,
    rng: Rng,
    doing: Doing,
    sequence: u64,
    believed: Option<u64>,
    seen: BTreeMap<u64, u64>,
    keys: u64,
    /// The maximum time between a reply and the next request, in milliseconds.
    rest: u64,
}

/// What all clients together wrote down.
#[derive(Default)]
pub(crate) struct History {
    pub(crate) records: Vec<Record>,
    events: u64,
}

impl History {
    fn event(&mut self) -> u64 {
        self.events += 1;
        self.events
    }
}

impl Client {
    pub(crate) fn new(id: u64, keys: u64, rest: u64, rng: Rng) -> Self {
        Client {
            id,
            rng,
            doing: Doing::Resting(0),
            sequence: 0,
            believed: None,
            seen: BTreeMap::new(),
            keys,
            rest,
        }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.doing, Doing::Waiting { .. })
    }

    /// Whether its last reply acknowledged a write.
    pub(crate) fn last_written(&self, history: &History) -> bool {
        let mine = history
            .records
            .iter()
            .rev()
            .find(|record| record.client == self.id);
        mine.is_some_and(|record| matches!(record.end, End::Written(Some(_), _)))
    }

    fn next_action(&mut self, key: u64) -> Action {
        let new = self.id * 1_000_000 + self.sequence;
        match self.rng.below(100) {
            0..40 => Action::Get,
            40..75 => Action::Put(new),
            _ => {
                let expected = self.seen.get(&key).copied().unwrap_or(0);
                Action::Cas { expected, new }
            }
        }
    }

    /// Does what is due: a new request, a retry, or giving up.
    pub(crate) fn act(
        &mut self,
        now: Time,
        members: &[u64],
        may_ask: bool,
        history: &mut History,
        outbox: &Outbox,
    ) {
        match self.doing {
            Doing::Waiting {
                max_wait, record, ..
            } if now >= max_wait => {
                self.believed = None;
                self.end(now, record, End::Unknown, history);
            }
            Doing::Resting(until) if may_ask && now >= until && !members.is_empty() => {
                self.sequence += 1;
                let key = self.rng.below(self.keys);
                let action = self.next_action(key);
                self.ask(now, key, action, members, history, outbox);
            }
            _ => {}
        }
    }

    /// Writes now, whatever it would have done.
    pub(crate) fn write(
        &mut self,
        now: Time,
        members: &[u64],
        history: &mut History,
        outbox: &Outbox,
    ) {
        self.sequence += 1;
        let action = Action::Put(self.id * 1_000_000 + self.sequence);
        self.ask(now, 0, action, members, history, outbox);
    }

    fn ask(
        &mut self,
        now: Time,
        key: u64,
        action: Action,
        members: &[u64],
        history: &mut History,
        outbox: &Outbox,
    ) {
        let believed = self.believed.filter(|member| members.contains(member));
        let member = believed.unwrap_or_else(|| self.rng.pick(members));
        let id = outbox.number();
        let client = self.id;
        let sequence = self.sequence;
        let body = match action {
            Action::Get => Body::Read(key),
            _ => Body::Write(Command {
                client,
                sequence,
                key,
                action,
            }),
        };
        outbox.send(Message {
            from: Address::Client(client),
            to: Address::Member(member),
            id,
            body,
        });
        let invoked = history.event();
        let max_wait = now + self.rng.pick(&[150, 400, 1000, 2000]);
        self.doing = Doing::Waiting {
            id,
            max_wait,
            record: history.records.len(),
        };
        history.records.push(Record {
            client,
            sequence,
            key,
            action,
            member,
            invoked,
            returned: u64::MAX,
            requested: now,
            told: now,
            end: End::Unknown,
        });
    }

    fn end(&mut self, now: Time, record: usize, end: End, history: &mut History) {
        let event = history.event();
        let record = &mut history.records[record];
        let seen = match (&end, record.action) {
            (End::Value(value), _) => Some(*value),
            (End::Written(_, reply), Action::Put(new) | Action::Cas { new, .. }) => {
                Some(if reply.done { new } else { reply.found })
            }
            _ => None,
        };
        if let Some(seen) = seen {
            self.seen.insert(record.key, seen);
        }
        let good = matches!(end, End::Value(_) | End::Written(..));
        (record.returned, record.told, record.end) = (event, now, end);
        let pause = if good {
            self.rng.between(2, self.rest)
        } else {
            self.rng.between(10, 100)
        };
        self.doing = Doing::Resting(now + pause);
    }

    /// Handles a reply; late ones are ignored.
    pub(crate) fn hear(&mut self, now: Time, message: Message, history: &mut History) {
        let Doing::Waiting { id, record, .. } = self.doing else {
            return;
        };
        if id != message.id {
            return;
        }
        let requested = history.records[record].member;
        let (end, believed) = match message.body {
            Body::Written(at, reply) => (End::Written(at, reply), Some(requested)),
            Body::Value(value) => (End::Value(value), Some(requested)),
            Body::NotLeader(leader) => (End::Refused, leader),
            Body::Closed => (End::Refused, None),
            _ => (End::Unknown, None),
        };
        self.believed = believed;
        self.end(now, record, end, history);
    }
}
