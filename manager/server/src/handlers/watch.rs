//! What changes, as it changes.

use std::sync::Arc;

use api::v1::WatchEvent;
use api::v1::watch_event::{Object, What};
use store::{Event, EventKind, EventObject};
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::{cluster, strip};
use crate::manager::Manager;

/// The events after a version; 0 is now.
pub(crate) async fn watch(
    manager: &Manager,
    after: u64,
) -> Result<impl Stream<Item = Result<WatchEvent, Status>> + Send + use<>, Status> {
    let mut after = if after == 0 {
        manager.read().await?.version()
    } else {
        after
    };
    let manager = manager.clone();
    let (tx, rx) = mpsc::channel(64);
    tokio::spawn(async move {
        let mut version = manager.replica().version();
        loop {
            version.borrow_and_update();
            let events = match manager.replica().events_after(after) {
                Ok((events, newest)) => {
                    after = newest.max(after);
                    events
                }
                Err(compacted) => {
                    let _ = tx
                        .send(Err(Status::out_of_range(compacted.to_string())))
                        .await;
                    return;
                }
            };
            for event in events {
                let Some(event) = show(&manager, event) else {
                    continue;
                };
                if tx.send(Ok(event)).await.is_err() {
                    return;
                }
            }
            tokio::select! {
                changed = version.changed() => if changed.is_err() { return },
                () = tx.closed() => return,
            }
        }
    });
    Ok(ReceiverStream::new(rx))
}

pub(super) fn show(manager: &Manager, event: Event) -> Option<WatchEvent> {
    let what = match event.kind {
        EventKind::Created => What::Created,
        EventKind::Updated => What::Updated,
        EventKind::Removed => What::Removed,
    };
    let object = match event.object {
        EventObject::Cluster(_) => Object::Cluster(cluster::show(&manager.replica().view()).ok()?),
        EventObject::Node(node) => Object::Node(Arc::unwrap_or_clone(node)),
        EventObject::Task(task) => Object::Task(Arc::unwrap_or_clone(task)),
        EventObject::Config(config) => Object::Config(strip::config(&config)),
        EventObject::Service(service) => Object::Service(strip::service(&service)),
        EventObject::Stack(stack) => Object::Stack(Arc::unwrap_or_clone(stack)),
        EventObject::Secret(secret) => Object::Secret(strip::secret(&secret)),
        EventObject::Network(network) => Object::Network(Arc::unwrap_or_clone(network)),
        EventObject::ClusterImage(_)
        | EventObject::Alerting(_)
        | EventObject::Following(_)
        | EventObject::Build(_)
        | EventObject::DataClaim(_)
        | EventObject::SiteCertificate(_)
        | EventObject::Volume(_)
        | EventObject::VolumeOperation(_) => return None,
        // Parts of the history of services and stacks, which are not watched separately.
        EventObject::Revision(_) | EventObject::Deployment(_) => return None,
    };
    Some(WatchEvent {
        version: event.version,
        what: what.into(),
        object: Some(object),
        actor: event.actor.as_deref().unwrap_or_default().to_owned(),
        action: event.action.as_deref().unwrap_or_default().to_owned(),
        at_ms: event.at.as_millis(),
        ..WatchEvent::default()
    })
}
