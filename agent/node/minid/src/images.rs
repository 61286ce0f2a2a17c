//! Connects the worker's images and volumes to the network: the image port, and the connections to
//! those of other nodes.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use api::IMAGE_PORT;
use api::v1::DownloadSource;
use server::{Listening, Tls};
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Channel;

use crate::member::Member;

/// The pause before the port is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Keeps this node's images and volumes, and exchanges them with other nodes, for as long as the
/// host is this node.
pub(crate) fn start(member: &Member, bandwidth: Option<NonZeroU64>) {
    let Some(distribution) = member.worker().distribution() else {
        return;
    };
    member.spawn(distribution.clone().keep_in_sync());
    member.spawn(distribution.clone().keep_disk_clean());

    let mut routes = distribution.blob_service(bandwidth);
    if let Some(volumes) = member.worker().volumes() {
        member.spawn(volumes.clone().run());
        routes = volumes.add_service(routes);
    }
    let tls = member.tls().clone();
    member.spawn_unless_alone(move || serve(tls.clone(), routes.clone()));
}

/// Passes on the channel of a new session.
pub(crate) fn connect(member: &Member, managers: &Channel) {
    let tls = member.tls().clone();
    let dial = Arc::new(move |source: &DownloadSource| dial(tls.clone(), source));
    if let Some(volumes) = member.worker().volumes() {
        volumes.connect(managers.clone(), dial.clone());
    }
    if let Some(distribution) = member.worker().distribution() {
        distribution.connect(managers.clone(), dial);
    }
}

/// The service that receives pushed images, for this node's manager to serve.
pub(crate) fn upload_service(member: &Member) -> Routes {
    let distribution = member.worker().distribution();
    distribution.map_or_else(Routes::default, |images| images.upload_service())
}

/// Opens a channel that only accepts the certificate of that node.
fn dial(tls: Tls, source: &DownloadSource) -> Result<Channel, Status> {
    let name = source.node_id.clone().try_into();
    let name = name.map_err(|_| Status::internal("the leader has sent an invalid node ID"))?;
    let address = match source.address.parse() {
        Ok(address) => SocketAddr::new(address, IMAGE_PORT).to_string(),
        Err(_) => format!("{}:{IMAGE_PORT}", source.address),
    };
    Ok(api::connect::tls_for_transfers(
        &address,
        move || tls.client(),
        name,
    ))
}

async fn serve(tls: Tls, routes: Routes) {
    let mut has_warned = false;
    loop {
        let listening = Listening::on((Ipv6Addr::UNSPECIFIED, IMAGE_PORT).into())
            .or_else(|_| Listening::on((Ipv4Addr::UNSPECIFIED, IMAGE_PORT).into()));
        let served = match listening {
            Ok(listening) => server::serve_nodes(listening, tls.clone(), routes.clone())
                .await
                .map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        if let (Err(error), false) = (served, has_warned) {
            tracing::warn!(
                port = IMAGE_PORT,
                error,
                "this node sends no layers to others: is the port taken?"
            );
            has_warned = true;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
