//! Runs the executor's blocking work on threads, each piece in a turn of its party.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};

use super::programmer::NetworkProgrammer;
use super::{EngineExecutor, Inner};
use crate::failure::Failure;
use crate::turns::Party;

impl EngineExecutor {
    /// Queues and runs blocking work.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        party: Party,
        what: &'static str,
        action: impl FnOnce(&Inner) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let inner = self.0.clone();
        let turn = self.0.turns.take(party).await;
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
        let task = self.0.tasks().get(container).cloned();
        let party = task.map_or(Party::Node, |task| self.0.party_of(&task));
        self.blocking(party, what, action).await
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

    /// Returns the party of a task. One that has nothing on this node causes little work.
    pub(super) fn party_of(&self, task: &str) -> Party {
        self.parties().get(task).cloned().unwrap_or(Party::Node)
    }
}
