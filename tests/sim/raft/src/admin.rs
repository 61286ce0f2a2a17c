//! The administrator adds, promotes and removes members, one after another. Each request is
//! repeated until it is done or given up.

use std::collections::VecDeque;

use crate::network::Time;
use crate::rng::Rng;
use crate::wire::{Address, AdminOperation, Body, Message, Outbox};

/// How often an operation is tried.
const MAX_ATTEMPTS: u32 = 25;

/// The administrator.
pub(crate) struct Admin {
    rng: Rng,
    operations: VecDeque<AdminOperation>,
    requested: Option<(u64, Time)>,
    believed: Option<u64>,
    rests_until: Time,
    tries: u32,
}

impl Admin {
    pub(crate) fn new(rng: Rng) -> Self {
        Admin {
            rng,
            operations: VecDeque::new(),
            requested: None,
            believed: None,
            rests_until: 0,
            tries: 0,
        }
    }

    pub(crate) fn queue(&mut self, operation: AdminOperation) {
        self.operations.push_back(operation);
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.operations.is_empty()
    }

    /// Leaves what is not done.
    pub(crate) fn stop(&mut self) {
        self.operations.clear();
    }

    /// Asks when there is something to ask for.
    pub(crate) fn act(&mut self, now: Time, members: &[u64], outbox: &Outbox) {
        if let Some((_, max_wait)) = self.requested {
            if now >= max_wait {
                self.believed = None;
                self.failed(now);
            }
            return;
        }
        let Some(operation) = self.operations.front() else {
            return;
        };
        if now < self.rests_until || members.is_empty() {
            return;
        }
        let believed = self.believed.filter(|member| members.contains(member));
        let member = believed.unwrap_or_else(|| self.rng.pick(members));
        let id = outbox.number();
        outbox.send(Message {
            from: Address::Admin,
            to: Address::Member(member),
            id,
            body: Body::AdminOperation(*operation),
        });
        self.requested = Some((id, now + 3000));
    }

    fn failed(&mut self, now: Time) {
        self.requested = None;
        self.rests_until = now + self.rng.between(20, 200);
        self.tries += 1;
        if self.tries > MAX_ATTEMPTS {
            self.tries = 0;
            // A member that could not be added is not promoted.
            if let Some(AdminOperation::Learner(_)) = self.operations.pop_front()
                && matches!(self.operations.front(), Some(AdminOperation::Promote(_)))
            {
                self.operations.pop_front();
            }
        }
    }

    /// Handles a reply, and returns the request that is done.
    pub(crate) fn hear(&mut self, now: Time, message: &Message) -> Option<AdminOperation> {
        if self.requested?.0 != message.id {
            return None;
        }
        match &message.body {
            Body::AdminOperationDone => {
                self.requested = None;
                self.tries = 0;
                return self.operations.pop_front();
            }
            Body::NotLeader(leader) => self.believed = *leader,
            Body::AdminOperationFailed(_) => {}
            _ => self.believed = None,
        }
        self.failed(now);
        None
    }
}
