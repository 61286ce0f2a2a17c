//! Past events. Every manager writes them to its own journal, so that any leader can list them.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use api::v1::watch_event::Object;
use api::v1::{EventRecord, ListEventsReply, ListEventsRequest};
use prost::Message;
use spec::Timestamp;
use store::{Event, EventObject};
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

use super::watch::show;
use crate::clock::now;
use crate::event_journal::EventJournal;
use crate::manager::{Leader, Manager};

/// Events of this time are written together.
const WRITE_PAUSE: Duration = Duration::from_millis(50);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the journal of an idle cluster is pruned.
const PRUNE_INTERVAL: Duration = Duration::from_secs(3600);
/// A page of events from memory ends at this size.
const PAGE_BYTES: usize = 128 << 10;

pub(super) async fn list(
    manager: &Manager,
    request: ListEventsRequest,
) -> Result<ListEventsReply, Status> {
    let newest = manager.read().await?.version();
    let ListEventsRequest {
        after_version,
        since_ms,
    } = request;

    let mut records = with_journal(manager, move |journal| {
        journal.read(after_version, Timestamp::from_millis(since_ms))
    })
    .await?;
    if records.is_empty() {
        records = from_memory(manager, after_version);
    }

    Ok(ListEventsReply {
        has_more: records.last().is_some_and(|record| record.version < newest),
        records,
    })
}

/// Writes the journal for as long as the manager runs.
pub(crate) async fn record(manager: Manager) {
    let mut reported = String::new();
    while let Err(status) = follow(&manager).await {
        if status.code() != Code::Unavailable && status.message() != reported {
            status.message().clone_into(&mut reported);
            tracing::warn!(error = reported, "events are not being recorded");
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn follow(manager: &Manager) -> Result<(), Status> {
    let mut written = with_journal(manager, EventJournal::last_version).await?;
    let mut version = manager.replica().version();
    loop {
        version.borrow_and_update();
        let mut records = from_memory(manager, written);
        if records
            .first()
            .is_some_and(|record| record.after_version > written)
            && let Some(missed) = from_leader(manager, written).await?
        {
            records = missed;
        }

        if let Some(last) = records.last() {
            written = last.version;
            with_journal(manager, move |journal| journal.append(&records, now())).await?;
            continue;
        }

        match timeout(PRUNE_INTERVAL, version.changed()).await {
            Ok(Ok(())) => sleep(WRITE_PAUSE).await,
            Ok(Err(_)) => return Ok(()),
            Err(_) => with_journal(manager, |journal| journal.prune(now())).await?,
        }
    }
}

/// The next records that this manager has missed, because it is new or has caught up by a snapshot.
/// `None` if there is nobody to ask, so that a gap remains.
async fn from_leader(
    manager: &Manager,
    after_version: u64,
) -> Result<Option<Vec<EventRecord>>, Status> {
    let Leader::Other(leader) = manager.leader(LEADER_TIMEOUT, false).await? else {
        return Ok(None);
    };

    let channel = manager.peers().channel(&leader);
    let mut control =
        api::control(channel.map_err(|error| Status::unavailable(error.to_string()))?);
    let request = ListEventsRequest {
        after_version,
        since_ms: 0,
    };

    match timeout(LEADER_TIMEOUT, control.list_events(request)).await {
        Ok(Ok(reply)) => Ok(Some(reply.into_inner().records)),
        Ok(Err(status)) => Err(status),
        Err(_) => Err(Status::unavailable("the leader does not answer")),
    }
}

/// The next records after a version, or the oldest that the replica still has.
fn from_memory(manager: &Manager, asked: u64) -> Vec<EventRecord> {
    // This comes first: a service or a node is either in it, or was created or removed by an event.
    let view = manager.replica().view();
    let mut after_version = asked;
    let (events, newest) = loop {
        match manager.replica().events_after(after_version) {
            Ok(found) => break found,
            Err(compacted) => after_version = compacted.oldest,
        }
    };

    let changed: HashMap<&String, &String> = events
        .iter()
        .filter_map(|event| match &event.object {
            EventObject::Service(service) => Some((&service.id, &service.spec.name)),
            EventObject::Node(node) => Some((&node.id, &node.description.hostname)),
            _ => None,
        })
        .collect();
    let name = |id: &String| {
        let of_service = view.services().get(id).map(|service| &service.spec.name);
        let of_node = view.nodes().get(id).map(|node| &node.description.hostname);
        of_service
            .or(of_node)
            .or(changed.get(id).copied())
            .cloned()
            .unwrap_or_default()
    };

    let with_names = |event: &Event| {
        let mut shown = show(manager, event.clone())?;
        if let Some(Object::Task(task)) = &shown.object {
            (shown.service_name, shown.node_name) = (name(&task.service_id), name(&task.node_id));
        }
        Some(shown)
    };

    let mut records = Vec::new();
    let mut bytes = 0;
    for of_entry in events.chunk_by(|event, next| event.version == next.version) {
        let record = EventRecord {
            after_version,
            version: of_entry[0].version,
            events: of_entry.iter().filter_map(with_names).collect(),
        };

        after_version = record.version;
        bytes += record.encoded_len();
        records.push(record);
        if bytes >= PAGE_BYTES {
            break;
        }
    }

    // Entries without events are recorded too. After a snapshot, they would look like a gap.
    if records.is_empty() && newest > asked {
        records.push(EventRecord {
            after_version,
            version: newest,
            events: Vec::new(),
        });
    }
    records
}

async fn with_journal<T: Send + 'static>(
    manager: &Manager,
    work: impl FnOnce(&EventJournal) -> io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let journal = manager.event_journal().clone();
    let result = api::simulation::spawn_blocking(move || work(&journal)).await;
    result
        .unwrap_or_else(|error| Err(error.into()))
        .map_err(|error| {
            Status::internal(format!(
                "use the journal of events on {}: {error}",
                manager.hostname()
            ))
        })
}
