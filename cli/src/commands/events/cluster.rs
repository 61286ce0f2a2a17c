//! Follows the events of a cluster, across changes of its leader.

use api::v1::{ListEventsRequest, ListNodesRequest, ListServicesRequest, WatchRequest};
use client::Client;
use console::warn;
use jiff::Timestamp;
use tonic::{Code, Status};

use super::cluster_event::{Event, Names};
use super::selection::Selection;
use crate::failure::{Failure, Outcome};

const GAP: &str = "the leader no longer has some events of the cluster";

/// Shows the past events that were asked for. Returns the version after which new ones follow;
/// `None` for now.
pub(super) async fn past(
    client: &Client,
    selection: &Selection,
    show: impl Fn(&Event) -> Result<(), Failure>,
) -> Result<Option<u64>, Failure> {
    if selection.since.is_none() && selection.until.is_none() {
        return Ok(None);
    }
    let mut request = ListEventsRequest {
        after_version: selection.version.unwrap_or(0),
        since_ms: selection.since.map_or(0, Timestamp::as_millisecond),
    };
    let mut names = Names::default();
    let mut has_gap = false;
    loop {
        let page = client.connection().list_events(request);
        let page = page.await.map_err(|status| client.error(&status))?;
        for record in page.records {
            has_gap |= record.after_version > request.after_version;
            request.after_version = record.version;
            for event in record
                .events
                .iter()
                .filter_map(|event| Event::of(event, &mut names, Timestamp::now()))
            {
                if std::mem::take(&mut has_gap) && event.time.as_millisecond() > request.since_ms {
                    warn(&format!("{GAP} before {:.0}", event.time));
                }
                if selection.includes(event.time) {
                    show(&event)?;
                }
            }
        }
        if !page.has_more {
            if has_gap {
                warn(GAP);
            }
            return Ok(Some(request.after_version));
        }
    }
}

/// Shows the events after a version of the cluster's state, or from now on. Returns only with an
/// error.
pub(super) async fn follow(
    client: &Client,
    version: Option<u64>,
    show: impl Fn(&Event) -> Result<(), Failure>,
) -> Outcome {
    let failed = |status: Status| client.error(&status);
    let (mut names, now) = names(client).await.map_err(failed)?;
    let mut after_version = version.unwrap_or(now);
    loop {
        // Reconnects with the usual retries if the manager is lost.
        let request = WatchRequest { after_version };
        let stream = client.connection().watch(request);
        let mut stream = stream.await.map_err(failed)?;
        loop {
            match stream.message().await {
                Ok(Some(event)) => {
                    after_version = event.version;
                    if let Some(event) = Event::of(&event, &mut names, Timestamp::now()) {
                        show(&event)?;
                    }
                }
                // There is a new leader: another manager has the next events.
                Ok(None) => break,
                Err(status) if again(&status) => break,
                Err(status) => return Err(failed(status).into()),
            }
        }
    }
}

fn again(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::Unknown | Code::Cancelled
    )
}

/// The names of existing services and nodes, and the version of the state.
async fn names(client: &Client) -> Result<(Names, u64), Status> {
    let mut names = Names::default();
    let services = client
        .connection()
        .list_services(ListServicesRequest::default());
    let services = services.await?;
    for service in services.services {
        let service = service.service.unwrap_or_default();
        names.services.insert(service.id, service.spec.name);
    }
    let nodes = match client.connection().list_nodes(ListNodesRequest {}).await {
        // A deploy key sees no nodes.
        Err(status) if status.code() == Code::PermissionDenied => Vec::new(),
        reply => reply?.nodes,
    };
    for node in nodes {
        let node = node.node.unwrap_or_default();
        names.nodes.insert(node.id, node.description.hostname);
    }
    Ok((names, services.version))
}
