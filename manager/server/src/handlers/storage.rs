//! Stores which volumes and paths nodes have, and asks them again before a decision depends on it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use api::refusal;
use api::v1::StorageReport;
use model::{Availability, Node, ServiceSpec, StackSpec, SuspensionKind};
use orchestrator::data;
use prost::Message;
use store::View;
use tonic::Status;

use crate::manager::Manager;

/// The maximum size of a report, in bytes. After a larger one, the node's storage is unknown.
const MAX_BYTES: usize = 256 << 10;
/// How long a request waits for the reports. Clients then repeat it.
const TIMEOUT: Duration = Duration::from_millis(2400);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Stores the report of a node.
pub(super) async fn store(
    manager: &Manager,
    node_id: &str,
    report: StorageReport,
) -> Result<(), Status> {
    let storage = report
        .storage
        .filter(|storage| storage.encoded_len() <= MAX_BYTES);
    let storage = storage.map(model::NodeStorage::sorted);
    let change = |view: &View| Ok(data::report(view, node_id, storage.clone()));
    manager.change("", change).await?;
    if let Some(streams) = manager
        .sessions()
        .streams(node_id)
        .filter(|_| storage.is_some())
    {
        streams.set_storage_answered(report.number);
    }
    Ok(())
}

/// Asks the nodes for their storage if a service is about to mount something new.
///
/// # Errors
/// As [`refresh`], but only if a service mounts something new.
pub(super) async fn refresh_for(manager: &Manager, specs: &[ServiceSpec]) -> Result<(), Status> {
    refresh_if_needed(manager, specs, false).await
}

/// Works like [`refresh_for`]. For a new stack, it also asks whether a project has its name.
///
/// # Errors
/// As [`refresh_for`].
pub(super) async fn refresh_for_stack(manager: &Manager, spec: &StackSpec) -> Result<(), Status> {
    let view = manager.replica().view();
    let is_new = view.stacks().named(&spec.name).is_none();
    refresh_if_needed(manager, &spec.services, is_new).await
}

async fn refresh_if_needed(
    manager: &Manager,
    specs: &[ServiceSpec],
    has_new_name: bool,
) -> Result<(), Status> {
    let view = manager.replica().view();
    let sources = specs.iter().flat_map(|spec| data::new_sources(&view, spec));
    let new: BTreeSet<String> = sources.collect();
    // The claims on volumes that were removed with its containers end with the next report.
    let was_removed = |spec: &ServiceSpec| {
        let known = view.services().named(&spec.name);
        known.is_some_and(|known| known.suspended() == Some(SuspensionKind::Removed))
    };
    if !new.is_empty() || specs.iter().any(was_removed) {
        let paths = new.into_iter().filter(|source| data::is_path(source));
        return refresh(manager, paths.collect()).await;
    }
    if has_new_name && let Err(status) = refresh(manager, Vec::new()).await {
        // No data is at stake, so the last reports are good enough.
        tracing::debug!(reason = status.message(), "projects may be missed");
    }
    Ok(())
}

/// Asks the nodes for their storage, also for these paths, and waits until the answers are stored.
/// For a node that can't be reached, its last report counts.
///
/// # Errors
/// `Unavailable` if an active node doesn't answer in time, because it may have the data.
pub(super) async fn refresh(manager: &Manager, paths: Vec<String>) -> Result<(), Status> {
    let view = manager.replica().view();
    let number = manager.dispatcher().storage().ask(&view, paths);
    let is_awaited = |node: &Node| {
        let streams = manager.sessions().streams(&node.id);
        node.status.gets_traffic()
            && !node.pending
            && !streams.is_some_and(|streams| streams.has_answered_storage(number))
    };
    let deadline = Instant::now() + TIMEOUT;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let view = manager.replica().view();
        let mut awaited = view
            .nodes()
            .iter()
            .filter(|node| is_awaited(node))
            .peekable();
        if awaited.peek().is_some() && Instant::now() < deadline {
            continue;
        }
        let Some(node) = awaited.find(|node| node.spec.availability() == Availability::Active)
        else {
            return Ok(());
        };
        let name = &node.description.hostname;
        return Err(refusal::not_yet(format!(
            "node {name} has not reported its volumes and directories, and may have the data; see the log of its minid, or go on without it after `minictl node update --availability pause {name}`"
        )));
    }
}
