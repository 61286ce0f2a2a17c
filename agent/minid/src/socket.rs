//! The daemon's socket. Requests about the host are answered here, requests about the cluster by the local manager.

use std::convert::Infallible;
use std::future::Future;
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};

use api::v1::host_server::HostServer;
use http::{Request, Response};
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::body::Body;
use tonic::service::Routes;
use tower::{Service, ServiceExt};

use crate::daemon::Daemon;
use crate::host::Host;
use crate::options::Options;

const GROUP: &str = "mini";

pub(crate) struct Socket {
    listener: UnixListener,
    path: PathBuf,
}

impl Socket {
    /// Opens the socket. Replaces that of a dead daemon, but not that of a running one.
    pub(crate) fn take(options: &Options) -> Result<Self, String> {
        let path = options.socket.clone();
        let failed = |what: &str, error: &dyn std::fmt::Display| {
            format!("{what} {}: {error}", path.display())
        };
        if let Some(parent) = path.parent() {
            // Members of the socket's group must traverse it.
            std::fs::DirBuilder::new()
                .recursive(true)
                .mode(0o711)
                .create(parent)
                .map_err(|error| failed("create the directory of", &error))?;
        }
        if let Ok(found) = std::fs::symlink_metadata(&path) {
            if !found.file_type().is_socket() {
                return Err(format!("{} exists and is not a socket", path.display()));
            }
            if std::os::unix::net::UnixStream::connect(&path).is_ok() {
                return Err(format!(
                    "another minid is already running on {}",
                    path.display()
                ));
            }
            std::fs::remove_file(&path).map_err(|error| failed("remove the old socket", &error))?;
        }
        let listener = UnixListener::bind(&path).map_err(|error| failed("listen on", &error))?;
        let group = group(options)?;
        let mode = if group.is_some() { 0o660 } else { 0o600 };
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode))
            .map_err(|error| failed("set the mode of", &error))?;
        if let Some(group) = group {
            nix::unistd::chown(&path, None, Some(group))
                .map_err(|error| failed("give to its group", &error))?;
        }
        Ok(Socket { listener, path })
    }

    pub(crate) async fn serve(self, daemon: Daemon) -> Result<(), String> {
        let _gone_at_the_end = Remove(self.path);
        let host =
            HostServer::new(Host(daemon.clone())).max_decoding_message_size(api::MAX_MESSAGE_BYTES);
        let to_manager = tower::layer::layer_fn(move |routes: Routes| ManagerOrHost {
            daemon: daemon.clone(),
            routes,
        });
        let served = tonic::transport::Server::builder()
            .layer(to_manager)
            .add_service(host)
            .serve_with_incoming(UnixListenerStream::new(self.listener))
            .await;
        served.map_err(|error| format!("serve the socket: {error}"))
    }
}

struct Remove(PathBuf);

impl Drop for Remove {
    fn drop(&mut self) {
        // Otherwise the next daemon removes it.
        let _ = std::fs::remove_file(Path::new(&self.0));
    }
}

fn group(options: &Options) -> Result<Option<nix::unistd::Gid>, String> {
    let name = options.socket_group.as_deref().unwrap_or(GROUP);
    let found = nix::unistd::Group::from_name(name)
        .map_err(|error| format!("look up the group {name}: {error}"))?;
    match (found, &options.socket_group) {
        (Some(group), _) => Ok(Some(group.gid)),
        (None, Some(_)) => Err(format!(
            "group {name} does not exist: create it with `groupadd --system {name}`"
        )),
        (None, None) => Ok(None),
    }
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

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let ManagerOrHost { daemon, routes } = self.clone();
        Box::pin(async move {
            if !request.uri().path().starts_with("/mini.v1.Control/") {
                return routes.oneshot(request).await;
            }
            Ok(match daemon.manager() {
                Ok(manager) => manager.answer(request).await,
                Err(status) => status.into_http(),
            })
        })
    }
}
