//! The daemon's socket. Requests about the host are answered here, requests about the cluster by
//! the local manager.

use std::convert::Infallible;
use std::fs::{self, DirBuilder};
use std::future::Future;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::os::unix::net::UnixStream;
use std::pin::Pin;
use std::task::{Context, Poll};

use api::metadata::LocalUser;
use api::v1::host_server::HostServer;
use engine::socket::SocketFile;
use http::{Request, Response};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixListener;
use tokio_stream::Stream;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::server::{Connected, UdsConnectInfo};
use tower::{Service, ServiceExt};

use crate::daemon::Daemon;
use crate::error::{Error, Result};
use crate::host::{Host, HostService};
use crate::options::Options;
use crate::ui::Ui;

pub(crate) struct Socket {
    listener: UnixListener,
    file: SocketFile,
}

impl Socket {
    /// Opens the socket. Replaces that of a dead daemon, but not that of a running one. A socket
    /// with another path than the usual one gets a link there.
    pub(crate) fn take(options: &Options) -> Result<Self> {
        // `minictl` takes the daemon at this path for that of its own host.
        let usual = options.run_root.join("minid.sock");
        let is_moved = options.socket != usual;
        let failed = Error::io("replace", usual.display());
        let is_in_the_way = usual.is_symlink() || (is_moved && usual.exists());
        if is_in_the_way && UnixStream::connect(&usual).is_err() {
            fs::remove_file(&usual).map_err(&failed)?;
        }
        let opened = engine::socket::listen(&options.socket, options.socket_group.as_deref());
        let (listener, file) = opened?;
        let listener = UnixListener::from_std(listener)
            .map_err(Error::io("listen on", options.socket.display()))?;
        if !usual.exists() {
            DirBuilder::new()
                .recursive(true)
                .mode(0o711)
                .create(&options.run_root)
                .and_then(|()| symlink(std::path::absolute(&options.socket)?, &usual))
                .map_err(failed)?;
        }
        Ok(Socket { listener, file })
    }

    pub(crate) async fn serve(self, daemon: Daemon, ui: Option<Ui>) -> Result<()> {
        let _gone_at_the_end = self.file;
        serve(daemon, ui, UnixListenerStream::new(self.listener)).await
    }
}

/// Serves the connections of local clients.
pub(crate) async fn serve<C>(
    daemon: Daemon,
    ui: Option<Ui>,
    clients: impl Stream<Item = std::io::Result<C>>,
) -> Result<()>
where
    C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    let host = HostServer::new(HostService {
        host: Host(daemon.clone()),
        ui,
    })
    .max_decoding_message_size(api::MAX_MESSAGE_BYTES);
    let to_manager = tower::layer::layer_fn(move |routes: Routes| ManagerOrHost {
        daemon: daemon.clone(),
        routes,
    });
    let served = tonic::transport::Server::builder()
        .layer(to_manager)
        .add_service(host)
        .serve_with_incoming(clients)
        .await;
    served.map_err(|error| Error::Serve(error.into()))
}

/// Routes requests about the cluster to the local manager, and others to the host service.
#[derive(Clone)]
struct ManagerOrHost {
    daemon: Daemon,
    routes: Routes,
}

impl Service<Request<Body>> for ManagerOrHost {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let ManagerOrHost { daemon, routes } = self.clone();
        Box::pin(async move {
            let service = request.uri().path().split('/').nth(1);
            if !matches!(service, Some("mini.v1.Control" | "mini.v1.ImageUpload")) {
                return routes.oneshot(request).await;
            }
            let connection = request.extensions().get::<UdsConnectInfo>();
            if let Some(peer) = connection.and_then(|connection| connection.peer_cred) {
                let user = LocalUser(user_name(peer.uid()).await);
                request.extensions_mut().insert(user);
            }
            Ok(match daemon.manager() {
                Ok(manager) => manager.answer(request).await,
                Err(status) => status.into_http(),
            })
        })
    }
}

/// The name of a user, or else the number.
async fn user_name(uid: u32) -> String {
    // Root must be able to work while a directory service hangs.
    if uid == 0 {
        return "root".to_owned();
    }
    match tokio::task::spawn_blocking(move || sys::name_service::user(uid)).await {
        Ok(Ok(Some(user))) => user.name,
        _ => uid.to_string(),
    }
}
