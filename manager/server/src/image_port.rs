//! The image port, which every node serves, whether it is a manager or not.

use std::time::Duration;

use api::connect::TRANSFER_WINDOW;
use api::metadata::CallingNode;
use http::Request;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::Server;
use tower::util::MapRequestLayer;

use crate::access::Connection;
use crate::listener::Listening;
use crate::tls::Tls;

/// Serves `routes` to hosts with a certificate of this cluster, until it is dropped. Each request
/// has a [`CallingNode`].
///
/// A certificate may be that of a removed node, so a service has to ask the leader before it
/// answers.
///
/// # Errors
/// If the server fails.
pub async fn serve_nodes(
    listening: Listening,
    tls: Tls,
    routes: Routes,
) -> Result<(), tonic::transport::Error> {
    Server::builder()
        .max_concurrent_streams(1)
        .initial_stream_window_size(TRANSFER_WINDOW)
        .initial_connection_window_size(TRANSFER_WINDOW)
        .http2_keepalive_interval(Some(Duration::from_secs(10)))
        .layer(MapRequestLayer::new(name_caller))
        .add_routes(routes)
        .serve_with_incoming(ReceiverStream::new(listening.connections_of_nodes(tls)))
        .await
}

fn name_caller(mut request: Request<Body>) -> Request<Body> {
    let connection = request.extensions().get::<Connection>();
    if let Some(peer) = connection.and_then(|connection| connection.peer.clone()) {
        request.extensions_mut().insert(CallingNode(peer.node_id));
    }
    request
}
