//! Questions over TCP (RFC 7766): a thread for each connection, with a bound on how long and how
//! many.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::answer::{Resolution, answer, read_question};
use super::channel::{self, Request};
use super::relay::{answers, server_failure};
use super::shares::Connections;
use super::upstream::Upstream;
use super::zone::{Directory, Zone};

/// What connections share with the server's loop.
#[derive(Default)]
pub(crate) struct Shared {
    pub(crate) directory: Mutex<Arc<Directory>>,
    pub(crate) rotation: AtomicUsize,
    connections: Mutex<Connections>,
}

/// How long a client may be idle.
const IDLE: Duration = Duration::from_secs(10);
/// How long a server is waited for.
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(3);

impl Shared {
    pub(crate) fn directory(&self) -> Arc<Directory> {
        Arc::clone(
            &self
                .directory
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }

    /// What a client sees that asks at `gateway`.
    pub(crate) fn zone(&self, gateway: Ipv4Addr, client: Ipv4Addr) -> Zone {
        let is_own = |address| channel::ask(&Request::IsOwn(address)).unwrap_or(false);
        self.directory().zone(gateway, client, is_own)
    }

    /// The servers to forward a client's queries to, without those that would loop back to us.
    pub(crate) fn upstream(&self, zone: &Zone) -> Upstream {
        let gateways = self.directory().gateways();
        let host = channel::ask(&Request::NameServers).unwrap_or_default();
        let is_ours = |server: &IpAddr| matches!(server, IpAddr::V4(v4) if gateways.contains(v4));
        Upstream::of(zone, is_ours, host)
    }

    pub(crate) fn next_turn(&self) -> usize {
        self.rotation.fetch_add(1, Ordering::Relaxed)
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Serves a connection in a thread of its own. It is closed if its client has too many.
pub(crate) fn accept(stream: TcpStream, gateway: Ipv4Addr, shared: &Arc<Shared>) {
    let Ok(SocketAddr::V4(peer)) = stream.peer_addr() else {
        return;
    };
    let address = *peer.ip();
    let directory = shared.directory();
    let client = directory
        .asking(gateway, address)
        .map_or(0, |endpoint| endpoint.netns);
    if !shared.connections().admit(client) {
        return;
    }

    let owned = Arc::clone(shared);
    let thread = std::thread::Builder::new()
        .name("tcp".into())
        .stack_size(256 * 1024)
        .spawn(move || {
            // If the client disconnects or sends invalid data, the connection is just closed.
            let _ = serve_connection(stream, gateway, address, &owned);
            owned.connections().release(client);
        });
    if thread.is_err() {
        shared.connections().release(client);
    }
}

fn serve_connection(
    mut stream: TcpStream,
    gateway: Ipv4Addr,
    client: Ipv4Addr,
    shared: &Shared,
) -> io::Result<()> {
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(IDLE))?;
    stream.set_write_timeout(Some(IDLE))?;
    loop {
        let bytes = read_message(&mut stream)?;
        let Some(question) = read_question(&bytes) else {
            return Ok(());
        };
        let zone = shared.zone(gateway, client);
        let response = match answer(&question, &zone, shared.next_turn()) {
            Resolution::Answer(response) => response.to_vec().map_err(io::Error::other)?,
            Resolution::Forward => forward(&bytes, &shared.upstream(&zone)),
        };
        write_message(&mut stream, &response)?;
    }
}

/// Asks each server, by TCP and where that fails by UDP.
fn forward(question: &[u8], upstream: &Upstream) -> Vec<u8> {
    for server in &upstream.servers {
        let by_tcp = || by_tcp(question, upstream.tcp(*server, UPSTREAM_TIMEOUT)?);
        let by_udp = || by_udp(question, upstream.udp(*server)?);
        let answered = by_tcp().or_else(|_| by_udp());
        if let Ok(answer) = answered
            && answers(&answer, question)
        {
            return answer;
        }
    }
    server_failure(question)
}

fn by_tcp(question: &[u8], mut stream: TcpStream) -> io::Result<Vec<u8>> {
    stream.set_read_timeout(Some(UPSTREAM_TIMEOUT))?;
    stream.set_write_timeout(Some(UPSTREAM_TIMEOUT))?;
    write_message(&mut stream, question)?;
    read_message(&mut stream)
}

fn by_udp(question: &[u8], socket: UdpSocket) -> io::Result<Vec<u8>> {
    socket.set_nonblocking(false)?;
    socket.set_read_timeout(Some(UPSTREAM_TIMEOUT))?;
    socket.send(question)?;
    let mut buffer = vec![0; 65_535];
    let length = socket.recv(&mut buffer)?;
    buffer.truncate(length);
    Ok(buffer)
}

fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut bytes = vec![0; usize::from(u16::from_be_bytes(length))];
    stream.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn write_message(stream: &mut TcpStream, bytes: &[u8]) -> io::Result<()> {
    let length = u16::try_from(bytes.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), bytes].concat())
}
