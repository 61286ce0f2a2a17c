//! Asks the nodes for their history. The leader keeps none of it.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use api::v1::{HistoryQuery, HistoryReply, node_request};
use futures_util::future::join_all;
use jiff::Timestamp;
use model::http::Site;
use model::{Node, PublishMode};
use store::View;
use telemetry::requests::{GroupBy, HIDDEN_PATH};
use telemetry::{NodeResponse, Query, QueryResponse, Reply, SiteInfo, UnreachableNode};
use tokio_stream::StreamExt;
use tonic::Status;

use super::exec::connect;
use crate::manager::Manager;

/// How long a node may take for frames, and for a search of requests, which it limits to 5 s.
const FRAMES_TIMEOUT: Duration = Duration::from_secs(4);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(9);
/// The most bytes in the answer of one node, and in those of all nodes.
const MAX_ANSWER_BYTES: usize = 8 << 20;
const MAX_TOTAL_BYTES: usize = api::MAX_REPLY_BYTES / 2;

/// Decodes the query of a client.
pub(crate) fn decode(request: &HistoryQuery) -> Result<Query, Status> {
    let too_large = || Status::invalid_argument("the query has too many names or steps");
    if request.encoded.len() > Query::MAX_BYTES {
        return Err(too_large());
    }
    let query: Query = telemetry::decode(&request.encoded)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    query.is_affordable().then_some(query).ok_or_else(too_large)
}

/// Answers `QueryHistory`.
pub(crate) async fn answer(manager: &Manager, query: &Query) -> Result<HistoryReply, Status> {
    Ok(encode(&gather(manager, query).await?))
}

/// Answers `QueryHistory` for a read-only deploy key. It gets neither the addresses of visitors nor
/// the paths, which may contain tokens that give more rights than the key has.
pub(crate) async fn answer_reader(
    manager: &Manager,
    query: &Query,
) -> Result<HistoryReply, Status> {
    if let Some(requests) = &query.requests
        && (requests.path.is_some() || requests.group_by == Some(GroupBy::Path))
    {
        return Err(Status::permission_denied(
            "a read-only deploy key can't see the paths of requests: leave out --path and --by path",
        ));
    }

    let mut reply = gather(manager, query).await?;
    for node in &mut reply.nodes {
        for request in &mut node.answer.requests.listed {
            request.client = None;
            HIDDEN_PATH.clone_into(&mut request.path);
        }
    }
    Ok(encode(&reply))
}

fn encode(reply: &Reply) -> HistoryReply {
    HistoryReply {
        encoded: telemetry::encode(reply).into(),
    }
}

async fn gather(manager: &Manager, query: &Query) -> Result<Reply, Status> {
    let view = manager.read().await?;
    let timeout = if query.requests.is_some() {
        SEARCH_TIMEOUT
    } else {
        FRAMES_TIMEOUT
    };
    let mut reply = ask_nodes(manager, &view, query, timeout).await;
    if query.lists_sites {
        let now = Timestamp::now();
        reply.cluster_sites = sites(&view);
        reply
            .cluster_sites
            .retain(|site| site.is_in(&query.selection, now));
    }
    Ok(reply)
}

/// Asks all nodes at once. Those that don't answer in time are named in the reply.
pub(crate) async fn ask_nodes(
    manager: &Manager,
    view: &View,
    query: &Query,
    timeout: Duration,
) -> Reply {
    let request = HistoryQuery {
        encoded: telemetry::encode(query).into(),
    };
    let mut nodes: Vec<&Node> = view.nodes().iter().map(AsRef::as_ref).collect();
    nodes.retain(|node| !node.pending && query.node.as_ref().is_none_or(|id| *id == node.id));
    nodes.sort_by_key(|node| &node.description.hostname);

    let received = AtomicUsize::new(0);
    let mut asking = Vec::new();
    for node in &nodes {
        asking.push(tokio::time::timeout(
            timeout,
            ask(manager, node, request.clone(), &received),
        ));
    }
    let answers = join_all(asking).await;

    let mut reply = Reply::default();
    for (node, answer) in nodes.into_iter().zip(answers) {
        let name = node.description.hostname.clone();
        match answer.unwrap_or_else(|_| Err(silence())) {
            Ok(answer) => reply.nodes.push(NodeResponse {
                id: node.id.clone(),
                name,
                answer,
            }),
            Err(status) => reply.absent.push(UnreachableNode {
                node: name,
                reason: status.message().to_owned(),
            }),
        }
    }
    reply
}

/// Asks one node. `received` counts the bytes of all nodes.
async fn ask(
    manager: &Manager,
    node: &Node,
    request: HistoryQuery,
    received: &AtomicUsize,
) -> Result<QueryResponse, Status> {
    if node.status.unreachable {
        return Err(silence());
    }

    let what = node_request::What::History(request);
    let mut output = connect(manager, node, what, tokio_stream::pending())
        .ok_or_else(|| Status::unavailable("it is not connected"))?;

    let mut bytes = Vec::new();
    while let Some(message) = output.next().await.transpose()? {
        bytes.extend_from_slice(&message.stdout);
        let total = received.fetch_add(message.stdout.len(), Relaxed);
        if bytes.len() > MAX_ANSWER_BYTES || total > MAX_TOTAL_BYTES {
            return Err(Status::resource_exhausted(
                "the answer is too large; ask for less",
            ));
        }
        if message.exit_code.is_some() {
            return telemetry::decode(&bytes).map_err(|error| Status::internal(error.to_string()));
        }
    }
    Err(silence())
}

fn silence() -> Status {
    Status::unavailable("it does not answer")
}

/// Returns the sites of all services, on the ports that they were given.
fn sites(view: &View) -> Vec<SiteInfo> {
    let mut all = Vec::new();
    for service in view.services().iter().filter(|service| !service.removing) {
        for mut site in Site::served(&service.spec) {
            let ports = service
                .allocation
                .ports
                .iter()
                .filter(|port| port.mode() == PublishMode::Http);
            site.ports.remove(&0);
            site.ports
                .extend(ports.filter_map(|port| u16::try_from(port.published).ok()));
            let mut info = SiteInfo::of(&service.spec.name, &site);
            info.is_in_maintenance |= service.maintenance.is_some();
            all.push(info);
        }
    }
    all
}
