//! Stores which nodes have the images of the cluster, removes unused images, and wakes nodes that
//! have to fetch or remove one.

use std::time::{Duration, Instant};

use orchestrator::images;
use store::View;

use crate::clock::now;
use crate::manager::Manager;

/// How often to look for unused images.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after each round, in which further changes are collected.
const PAUSE: Duration = Duration::from_millis(25);

/// Runs until it is stopped, on the leader.
pub(super) async fn keep(manager: Manager) {
    tokio::join!(
        record_copies(&manager),
        expire_tags(&manager),
        wake_nodes(&manager)
    );
}

async fn record_copies(manager: &Manager) {
    let tracker = manager.images();
    loop {
        let changes = |view: &View| Ok(images::reconcile(view, &tracker.inventories(), now()));
        if let Err(status) = manager.change("", changes).await {
            tracing::debug!(error = status.message(), "can't record copies of images");
        }
        tokio::time::sleep(PAUSE).await;
        // After the timeout, look anyway.
        let _ = tokio::time::timeout(CHECK_INTERVAL, tracker.reported()).await;
    }
}

async fn expire_tags(manager: &Manager) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let changes = |view: &View| {
            Ok(images::expire_tags(
                view,
                least_free_bytes(manager, view),
                now(),
            ))
        };
        if let Err(status) = manager.change("", changes).await {
            tracing::debug!(error = status.message(), "can't remove unused images");
        }
    }
}

/// Returns the free space on the fullest disk that keeps all images; `None` if none was measured.
fn least_free_bytes(manager: &Manager, view: &View) -> Option<u64> {
    let usages = manager.dispatcher().usages();
    images::managers(view)
        .filter_map(|node| usages.of_node(&node.id, Instant::now()))
        .filter(|usage| usage.disk_total_bytes > 0)
        .map(|usage| usage.disk_total_bytes.saturating_sub(usage.disk_bytes))
        .min()
}

async fn wake_nodes(manager: &Manager) {
    let mut version = manager.replica().version();
    let mut known = (Vec::new(), None);
    loop {
        version.borrow_and_update();
        let current = {
            let view = manager.replica().view();
            let retention = view
                .cluster()
                .map(|cluster| cluster.spec.effective_retention());
            (causes_of_work(&view), retention)
        };
        if current != known {
            known = current;
            manager.images().work().send_replace(());
        }
        tokio::time::sleep(PAUSE).await;
        if version.changed().await.is_err() {
            return;
        }
    }
}

/// A summary of everything that gives nodes something to fetch: images, managers, and services that
/// roll out an image.
fn causes_of_work(view: &View) -> Vec<String> {
    if view.images().is_empty() {
        return Vec::new();
    }
    let all = view.images().iter();
    let all = all.map(|image| format!("{} {}", image.id, image.manifest()));
    let managers = images::managers(view).map(|node| node.id.clone());
    let rollouts = view.services().iter();
    let rollouts = rollouts.filter(|service| images::rollout_image(view, service).is_some());
    let rollouts = rollouts.map(|service| format!("{} {}", service.id, service.meta.version));
    all.chain(managers).chain(rollouts).collect()
}
