//! Answers the leader's queries about this node's history.

use std::sync::Arc;

use engine::Engine;
use telemetry::{Query, QueryResponse};
use tokio::sync::Semaphore;

use crate::failure::Failure;

/// Reads the history on a few threads, so that queries never keep tasks from starting.
#[derive(Debug)]
pub struct HistoryReader {
    engine: Arc<Engine>,
    node_id: String,
    /// The turns of queries for frames, which are quick.
    quick: Arc<Semaphore>,
    /// The turns of searches for requests, which may take seconds.
    slow: Arc<Semaphore>,
}

impl HistoryReader {
    pub(crate) fn new(engine: Arc<Engine>, node_id: String) -> Arc<HistoryReader> {
        Arc::new(HistoryReader {
            engine,
            node_id,
            quick: Arc::new(Semaphore::new(2)),
            slow: Arc::new(Semaphore::new(2)),
        })
    }

    pub(crate) async fn answer(self: Arc<Self>, query: Query) -> Result<QueryResponse, Failure> {
        let permits = if query.requests.is_some() {
            &self.slow
        } else {
            &self.quick
        };
        let permit = permits.clone().acquire_owned().await;
        // The thread keeps the turn, because it goes on if the caller leaves.
        let answer = tokio::task::spawn_blocking(move || {
            let _guard = permit;
            recorder::answer(&self.engine, &self.node_id, &query)
        });
        Ok(answer
            .await
            .map_err(|_| Failure::Interrupted("reading the history"))??)
    }
}
