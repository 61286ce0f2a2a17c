//! The ports of the cluster: TLS connections with authenticated peers.

use std::fs::{self, Permissions};
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use api::{HostStream, simulation};
use identity::{Role, peer};
use orchestrator::keys;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixListener};
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

use crate::access::{Connection, is_revoked};
use crate::clock::now;
use crate::replica::Replica;
use crate::tls::Tls;
use crate::unauthenticated::{
    Permit, UnauthenticatedConnections, WorkerConnection, WorkerConnections,
};

/// The timeout of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The most bytes that a peer may have sent while its handshake is unfinished. A node sends about
/// 3 KB. rustls would buffer 64 KiB for each connection.
const MAX_HANDSHAKE_BYTES: usize = 8 << 10;
/// The length of the kernel's queue of new connections (listen(2); limited by
/// `net.core.somaxconn`). If it is full, a client retries after one second, then two, then four.
/// When a manager is lost, thousands of nodes connect to the others at once.
const BACKLOG: u32 = 16_384;

/// The address that stands for both ends of a connection within this host.
const THIS_HOST: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// A port that is bound, but not served yet.
pub struct Listening(Port);

enum Port {
    Tcp(TcpListener),
    Local(UnixListener),
    Simulated(simulation::Listener, SocketAddr),
}

impl Listening {
    /// Binds a port.
    ///
    /// # Errors
    /// If it is in use.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn on(address: SocketAddr) -> io::Result<Self> {
        if let Some(host) = simulation::host() {
            let listener = host.listen(address.port())?;
            return Ok(Listening(Port::Simulated(listener, address)));
        }

        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG).map(Port::Tcp).map(Listening)
    }

    /// Binds the [socket](api::connect::is_local) of a closed cluster instead of a port. It
    /// replaces the file of an earlier manager, and only the owner may connect.
    ///
    /// # Errors
    /// If the file can't be created.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn locally(socket: &Path) -> io::Result<Self> {
        sys::files::remove(socket)?;
        let listener = UnixListener::bind(socket)?;
        fs::set_permissions(socket, Permissions::from_mode(0o600))?;
        Ok(Listening(Port::Local(listener)))
    }

    /// The address that was taken.
    pub fn address(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Port::Tcp(listener) => listener.local_addr(),
            Port::Local(_) => Ok(THIS_HOST),
            Port::Simulated(_, address) => Ok(*address),
        }
    }

    /// Waits for a connection, and for room among those whose peer is unknown.
    async fn accept(&mut self, unknown: &UnauthenticatedConnections) -> (Socket, SocketAddr) {
        loop {
            match self.try_accept(unknown).await {
                Ok(accepted) => return accepted,
                Err(error) => {
                    // Probably out of file descriptors, which other connections may free.
                    tracing::warn!(%error, "accept a connection");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    async fn try_accept(
        &mut self,
        unknown: &UnauthenticatedConnections,
    ) -> io::Result<(Socket, SocketAddr)> {
        let (stream, permit, address) = match &mut self.0 {
            Port::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                let same = stream.as_fd().try_clone_to_owned()?;
                let permit = unknown.admit(address.ip(), same).await;
                (HostStream::Tcp(stream), Some(permit), address)
            }
            Port::Local(listener) => {
                let (stream, _) = listener.accept().await?;
                let same = stream.as_fd().try_clone_to_owned()?;
                let permit = unknown.admit(THIS_HOST.ip(), same).await;
                (HostStream::Local(stream), Some(permit), THIS_HOST)
            }
            Port::Simulated(listener, _) => {
                let (stream, address) = listener.recv().await.ok_or(io::ErrorKind::NotConnected)?;
                (HostStream::Simulated(stream), None, address)
            }
        };

        let socket = Socket {
            stream,
            permit,
            received: 0,
        };
        Ok((socket, address))
    }

    /// Returns the connections of nodes after their handshake, and closes all others. Ends when the
    /// receiver is dropped.
    pub(crate) fn connections_of_nodes(mut self, tls: Tls) -> mpsc::Receiver<io::Result<Incoming>> {
        let (queue, connections) = mpsc::channel(64);
        tokio::spawn(async move {
            let unknown = UnauthenticatedConnections::default();
            let nodes = WorkerConnections::default();
            loop {
                let (socket, address) = tokio::select! {
                    accepted = self.accept(&unknown) => accepted,
                    () = queue.closed() => return,
                };
                let tls = tls.clone();
                let nodes = nodes.clone();
                let queue = queue.clone();
                tokio::spawn(async move {
                    let mut incoming = shake_hands(socket, address, &tls).await?;
                    let peer = incoming.connection.peer.as_ref()?;
                    incoming._counted = Some(nodes.admit(peer.node_id.clone())?);
                    incoming.socket().authenticated();
                    queue.send(Ok(incoming)).await.ok()
                });
            }
        });
        connections
    }

    /// Returns connections after their handshake. Ends when the receivers are dropped.
    pub(crate) fn connections(mut self, tls: Tls, replica: Replica) -> Connections {
        let (to_unauthenticated, unauthenticated) = mpsc::channel(64);
        let (to_nodes, nodes) = mpsc::channel(64);
        let (to_managers, managers) = mpsc::channel(64);
        let (to_raft, raft) = mpsc::channel(64);
        tokio::spawn(async move {
            // Peers are unknown until the handshake ends.
            let unknown = UnauthenticatedConnections::default();
            let workers = WorkerConnections::default();
            loop {
                let (socket, address) = tokio::select! {
                    accepted = self.accept(&unknown) => accepted,
                    () = to_nodes.closed() => return,
                };
                let tls = tls.clone();
                let replica = replica.clone();
                let to_unauthenticated = to_unauthenticated.clone();
                let to_nodes = to_nodes.clone();
                let to_managers = to_managers.clone();
                let to_raft = to_raft.clone();
                let workers = workers.clone();
                tokio::spawn(async move {
                    let Some(mut incoming) = shake_hands(socket, address, &tls).await else {
                        return;
                    };
                    let role = incoming.role(&replica);
                    // A node does not count as unauthenticated.
                    if role.is_some() {
                        incoming.socket().authenticated();
                    }
                    let Connection { peer, key, .. } = &incoming.connection;
                    let id = peer.as_ref().map(|peer| &peer.node_id).or(key.as_ref());
                    if let (Some(Role::Worker), Some(id)) = (role, id) {
                        let Some(counted) = workers.admit(id.clone()) else {
                            return;
                        };
                        incoming._counted = Some(counted);
                    }
                    let queue = match role {
                        None => to_unauthenticated,
                        Some(Role::Worker) => to_nodes,
                        Some(Role::Manager) if incoming.is_for_raft() => to_raft,
                        Some(Role::Manager) => to_managers,
                    };
                    // The server has stopped.
                    let _ = queue.send(Ok(incoming)).await;
                });
            }
        });
        Connections {
            unauthenticated,
            nodes,
            managers,
            raft,
        }
    }
}

/// The incoming connections, sorted by the kind of peer.
pub(crate) struct Connections {
    /// Connections without a certificate, or with one of a removed node.
    pub(crate) unauthenticated: mpsc::Receiver<io::Result<Incoming>>,
    /// Connections of workers.
    pub(crate) nodes: mpsc::Receiver<io::Result<Incoming>>,
    /// Connections of managers, which also carry the forwarded requests of many nodes.
    pub(crate) managers: mpsc::Receiver<io::Result<Incoming>>,
    /// Connections of managers, for Raft messages.
    pub(crate) raft: mpsc::Receiver<io::Result<Incoming>>,
}

async fn shake_hands(socket: Socket, address: SocketAddr, tls: &Tls) -> Option<Incoming> {
    if let HostStream::Tcp(stream) = &socket.stream {
        let _ = api::connect::tune(stream);
    }
    let stream = match tokio::time::timeout(HANDSHAKE_TIMEOUT, accept_tls(socket, tls)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => {
            tracing::debug!(%address, %error, "a connection without TLS, or without a valid certificate");
            return None;
        }
        Err(_) => return None,
    };
    let certificate = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(|chain| chain.first());
    let key = certificate.and_then(|certificate| identity::deploy_key_id(certificate));
    let certificate = certificate.filter(|_| key.is_none());
    let peer = match certificate.map(|certificate| peer(certificate)).transpose() {
        Ok(peer) => peer,
        Err(error) => {
            tracing::warn!(%address, %error, "a certificate of this cluster does not name a node");
            return None;
        }
    };
    Some(Incoming {
        stream,
        connection: Connection { peer, key, address },
        _counted: None,
    })
}

/// Does the TLS handshake, unless it is too large.
async fn accept_tls(socket: Socket, tls: &Tls) -> io::Result<TlsStream<Socket>> {
    let mut handshake = TlsAcceptor::from(tls.server()).accept(socket);
    poll_fn(|context| {
        // The size is checked only while more is awaited: requests may arrive together with the
        // end of the handshake.
        let progress = Pin::new(&mut handshake).poll(context);
        let received = handshake.get_ref().map_or(0, |socket| socket.received);
        if progress.is_pending() && received > MAX_HANDSHAKE_BYTES {
            return Poll::Ready(Err(io::Error::other("the handshake is too large")));
        }
        progress
    })
    .await
}

/// A TCP connection. Its traffic is counted until the peer has proved to be a node.
struct Socket {
    stream: HostStream,
    permit: Option<Permit>,
    /// The number of bytes that were read.
    received: usize,
}

impl Socket {
    fn authenticated(&mut self) {
        if let Some(permit) = self.permit.take() {
            permit.authenticated();
        }
    }

    fn count(&self, bytes: usize) -> io::Result<usize> {
        if let Some(permit) = &self.permit {
            permit.count(bytes)?;
        }
        Ok(bytes)
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let read = room - buffer.remaining();
        self.received = self.received.saturating_add(read);
        Poll::Ready(self.count(read).map(drop))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let sent = ready!(Pin::new(&mut self.stream).poll_write_vectored(context, parts))?;
        Poll::Ready(self.count(sent))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// A connection with who is at the other end.
pub(crate) struct Incoming {
    stream: TlsStream<Socket>,
    connection: Connection,
    /// Counts the connection of a worker for as long as it is connected.
    _counted: Option<WorkerConnection>,
}

impl Incoming {
    /// The peer; `None` without a certificate, or with one of a removed node.
    /// A valid deploy key has the same limits on its connections as a worker.
    fn role(&self, replica: &Replica) -> Option<Role> {
        if let Some(id) = &self.connection.key {
            return keys::valid(&replica.view(), id, now())
                .is_ok()
                .then_some(Role::Worker);
        }
        let peer = self.connection.peer.as_ref()?;
        let is_known = !is_revoked(&peer.node_id, &replica.view());
        is_known.then_some(peer.role)
    }

    fn socket(&mut self) -> &mut Socket {
        self.stream.get_mut().0
    }

    /// Whether it is for Raft messages.
    fn is_for_raft(&self) -> bool {
        self.stream.get_ref().1.alpn_protocol() == Some(identity::RAFT_ALPN)
    }

    /// Moves the connection to the current runtime.
    pub(crate) fn move_here(mut self) -> io::Result<Self> {
        if let HostStream::Tcp(socket) = &mut self.socket().stream {
            let same = std::net::TcpStream::from(socket.as_fd().try_clone_to_owned()?);
            *socket = TcpStream::from_std(same)?;
        }
        Ok(self)
    }
}

impl Connected for Incoming {
    type ConnectInfo = Connection;

    fn connect_info(&self) -> Connection {
        self.connection.clone()
    }
}

impl AsyncRead for Incoming {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Incoming {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
