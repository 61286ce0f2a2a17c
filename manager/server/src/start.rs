//! Starts a manager, and serves the cluster's port.

use std::io;
use std::time::Duration;

use http::{Request, Response};
use tokio::sync::watch;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::Server;
use tower::ServiceExt;

use crate::budget::Budgets;
use crate::forward::{Gateway, Origin};
use crate::listener::{Incoming, Listening};
use crate::manager::{Manager, ManagerError, ManagerSetup};
use crate::{handlers, leader};

/// The maximum number of requests that another manager may cancel at once. It forwards those of
/// many nodes. Clients that cancel more are disconnected, because it may be an attack.
const MAX_RESETS: usize = 100_000;

/// The maximum duration of a connection without a node's certificate. A host that joins sends two
/// requests, and gives up after ten seconds.
const UNAUTHENTICATED_TIMEOUT: Duration = Duration::from_secs(20);
/// How many requests may be under way on it.
const MAX_REQUESTS: u32 = 2;
/// The maximum size of a request's headers on it, in bytes (RFC 9113, section 6.5.2). One byte on
/// the wire can stand for a whole header.
const MAX_HEADER_BYTES: u32 = 1536;
/// The flow-control window of such a connection, in bytes. It can't be smaller (RFC 9113, section
/// 6.9.2).
const WINDOW_BYTES: u32 = 65_535;

impl Manager {
    /// Starts a manager from the data on its disk, and serves others on this port.
    pub async fn start(setup: ManagerSetup, listening: Listening) -> Result<Self, ManagerError> {
        let tls = setup.tls.clone();
        let (open, closed) = watch::channel(());
        let manager = Manager::open(setup, open).await?;
        let connections = listening.connections(tls, manager.replica().clone());
        let unauthenticated = ReceiverStream::new(connections.unauthenticated);
        let nodes = ReceiverStream::new(connections.nodes);
        let managers = ReceiverStream::new(connections.managers);
        let raft = ReceiverStream::new(connections.raft)
            .map(|incoming: io::Result<Incoming>| incoming.and_then(Incoming::move_here));
        let own = manager.clone();
        let server = for_unauthenticated();
        tokio::spawn(serve(own, unauthenticated, server, closed.clone()));
        let own = manager.clone();
        let server = for_nodes();
        tokio::spawn(serve(own, nodes, server, closed.clone()));
        let server = for_nodes().http2_max_pending_accept_reset_streams(Some(MAX_RESETS));
        tokio::spawn(serve(manager.clone(), managers, server, closed.clone()));
        let serving_raft = serve(manager.clone(), raft, for_nodes(), closed);
        manager.raft_runtime().spawn(serving_raft);
        manager.spawn(leader::lead(manager.clone()));
        manager.spawn(handlers::events::record(manager.clone()));
        Ok(manager)
    }

    /// Answers a person's request on the host's socket.
    pub async fn answer(&self, request: Request<Body>) -> Response<Body> {
        let gateway = Gateway {
            manager: self.clone(),
            routes: handlers::routes(self),
            origin: Origin::Socket,
            budgets: Budgets::default(),
        };
        gateway
            .oneshot(request)
            .await
            .unwrap_or_else(|never| match never {})
    }
}

/// How connections of nodes are served.
fn for_nodes() -> Server {
    Server::builder()
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(4 << 20)
        .http2_keepalive_interval(Some(Duration::from_secs(10)))
}

/// The settings for connections without a node's certificate: a short time, and little memory.
fn for_unauthenticated() -> Server {
    Server::builder()
        .max_concurrent_streams(MAX_REQUESTS)
        .http2_max_header_list_size(MAX_HEADER_BYTES)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_connection_age(UNAUTHENTICATED_TIMEOUT)
        .max_connection_age_grace(Duration::ZERO)
}

/// Serves connections until `closed` is.
async fn serve(
    manager: Manager,
    connections: impl Stream<Item = io::Result<Incoming>> + Send,
    server: Server,
    mut closed: watch::Receiver<()>,
) {
    let routes = handlers::routes(&manager);
    let budgets = Budgets::default();
    let gateway = tower::layer::layer_fn(move |routes: Routes| Gateway {
        manager: manager.clone(),
        routes,
        origin: Origin::Network,
        budgets: budgets.clone(),
    });
    let serving = server
        .layer(gateway)
        .add_routes(routes)
        .serve_with_incoming_shutdown(connections, async move { drop(closed.changed().await) });
    if let Err(error) = serving.await {
        tracing::error!(%error, "the cluster's port is not served any more");
    }
}
