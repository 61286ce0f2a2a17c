//! Runs the executor's blocking work on threads, each piece in a turn of its party.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::timeout;

use super::programmer::NetworkProgrammer;
use super::{EngineExecutor, Inner};
use crate::failure::Failure;
use crate::turns::{Party, Turn};

/// How many short reads run at once, and how long a further one waits for them.
pub(super) const READS_AT_ONCE: usize = 4;
const READ_QUEUE_TIMEOUT: Duration = Duration::from_secs(1);

impl EngineExecutor {
    /// Queues and runs blocking work.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        party: Party,
        what: &'static str,
        action: impl FnOnce(&Inner) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let turn = self.0.turns.take(party).await;
        self.in_turn(turn, what, action).await
    }

    async fn in_turn<T: Send + 'static>(
        &self,
        turn: Turn,
        what: &'static str,
        action: impl FnOnce(&Inner) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let inner = self.0.clone();
        // The thread keeps the turn, because it goes on if the caller leaves.
        let done = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            action(&inner)
        });
        done.await.map_err(|_| Failure::Interrupted(what))?
    }

    /// Queues and runs blocking work for the party of a container.
    pub(super) async fn for_container<T: Send + 'static>(
        &self,
        container: &str,
        what: &'static str,
        action: impl FnOnce(&Inner) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let party = self.0.party_of_container(container);
        self.blocking(party, what, action).await
    }

    /// Runs a short read for the party of a container. The reads of all tasks are often due at the
    /// same time, and a thread for each would leave tens of megabytes of scattered memory behind.
    pub(super) async fn read_container<T: Send + 'static>(
        &self,
        container: &str,
        what: &'static str,
        action: impl FnOnce(&Inner) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let party = self.0.party_of_container(container);
        let turn = self.0.turns.take(party).await;

        // After the timeout it goes on without a permit, so slow reads can't hold up the others.
        let _permit = timeout(READ_QUEUE_TIMEOUT, self.0.reading.acquire()).await;
        self.in_turn(turn, what, action).await
    }

    /// Programs kernel or resolver, or reads from them. Doesn't wait for containers that are made.
    pub(super) async fn with_programmer<T: Send + 'static>(
        &self,
        what: &'static str,
        action: impl FnOnce(&NetworkProgrammer) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let programmer = self.0.programmer.clone();
        let _permit = self.0.programming.acquire().await;
        let done = tokio::task::spawn_blocking(move || action(&programmer)).await;
        done.map_err(|_| Failure::Interrupted(what))?
    }
}

impl Inner {
    pub(super) fn parties(&self) -> MutexGuard<'_, BTreeMap<String, Party>> {
        self.parties.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn party_of_container(&self, container: &str) -> Party {
        let task = self.tasks().get(container).cloned();
        task.map_or(Party::Node, |task| self.party_of(&task))
    }

    /// Returns the party of a task. One that has nothing on this node causes little work.
    pub(super) fn party_of(&self, task: &str) -> Party {
        self.parties().get(task).cloned().unwrap_or(Party::Node)
    }
}
