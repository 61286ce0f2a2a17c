//! Keeps the nodes' orders for their volumes up to date, and notes when leases have expired.

use std::sync::Arc;
use std::time::Instant;

use orchestrator::volumes::{self, Fences};

use super::CHECK_INTERVAL;
use crate::manager::Manager;

/// Computes the orders from the current state.
pub(super) fn publish_orders(manager: &Manager) {
    let orders = volumes::orders(&manager.replica().view());
    manager.volume_orders().send_if_modified(|known| {
        let is_new = **known != orders;
        *known = Arc::new(orders);
        is_new
    });
}

/// Publishes the orders after each change, with at most a fifth of a processor.
pub(super) async fn follow(manager: Manager) {
    let mut version = manager.replica().version();
    loop {
        let started = Instant::now();
        version.mark_unchanged();
        publish_orders(&manager);
        tokio::time::sleep(started.elapsed() * 4).await;
        if version.changed().await.is_err() {
            return;
        }
    }
}

/// Marks lost nodes whose leases have expired.
pub(super) async fn fence(manager: Manager, term: u64) {
    let mut fences = Fences::default();
    let began = Instant::now();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let view = manager.replica().view();
        let changes = fences.check(&view, began.elapsed());
        if !changes.is_empty()
            && let Err(status) = manager.propose(term, changes).await
        {
            tracing::debug!(
                error = status.message(),
                "can't note that leases have expired"
            );
        }
    }
}
