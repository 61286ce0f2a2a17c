//! The connection of a client, as the requests on it see it.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::Guard;
use http::{HeaderValue, Version};

use super::interim::Interim;
use super::permits::{Activity, Permit};
use super::port::PortContext;
use crate::backend::Target;
use crate::mutex::lock;
use crate::table::Table;

/// A connection needs one more permit for each this many bytes of buffers.
const BYTES_PER_PERMIT: usize = 12 << 10;
/// The buffers that each concurrent HTTP/2 request leaves behind in its connection, in bytes.
const BYTES_PER_STREAM: usize = 2 << 10;

/// The sender of a request.
#[derive(Debug)]
pub(crate) struct Visitor {
    pub(crate) ip: IpAddr,
    /// The IP address as text.
    pub(crate) address: HeaderValue,
    /// Whether it uses TLS.
    pub(crate) secure: bool,
}

impl Visitor {
    pub(crate) fn new(ip: IpAddr, secure: bool) -> Self {
        let address = ip.to_string().try_into().expect("an address is plain text");
        Visitor {
            ip,
            address,
            secure,
        }
    }
}

/// A client's connection.
#[derive(Debug)]
pub(crate) struct ClientConnection {
    port: Arc<PortContext>,
    /// The thread that serves it.
    pub(crate) thread: usize,
    /// The visitor at the other end of the socket.
    pub(crate) peer: Visitor,
    /// The client that the peer has named with the PROXY protocol. It may have lied.
    pub(crate) announced: Option<IpAddr>,
    /// The number of requests so far.
    begun: AtomicU64,
    /// Whether the connection speaks HTTP/2.
    multiplexed: AtomicBool,
    pub(crate) permit: Permit,
    /// Whether more has arrived, or is to come, than the head of the last request.
    pub(crate) has_input: AtomicBool,
    /// Whether its socket has not taken the last write.
    pub(crate) has_output: AtomicBool,
    pub(crate) interim: Interim,
    /// The longest timeout of the sites that it has asked for, in milliseconds.
    timeout_ms: AtomicU64,
    /// The permits for the connection's buffers, which grow and never shrink.
    buffer_permits: Mutex<Vec<Permit>>,
    _counted: ConnectionGuard,
}

/// Counts a connection as long as it lives.
#[derive(Debug)]
pub(crate) struct ConnectionGuard(Arc<AtomicUsize>);

impl ConnectionGuard {
    pub(crate) fn new(connections: &Arc<AtomicUsize>) -> Self {
        connections.fetch_add(1, Relaxed);
        ConnectionGuard(connections.clone())
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl ClientConnection {
    pub(crate) fn new(
        port: Arc<PortContext>,
        thread: usize,
        peer: Visitor,
        announced: Option<IpAddr>,
        permit: Permit,
        counted: ConnectionGuard,
    ) -> Self {
        Self {
            port,
            thread,
            peer,
            announced,
            begun: AtomicU64::new(0),
            multiplexed: AtomicBool::new(false),
            permit,
            interim: Interim::default(),
            timeout_ms: AtomicU64::new(0),
            buffer_permits: Mutex::default(),
            has_input: AtomicBool::new(false),
            has_output: AtomicBool::new(false),
            _counted: counted,
        }
    }

    /// The routes as they are now.
    pub(crate) fn table(&self) -> Guard<Arc<Table<Arc<Target>>>> {
        self.port.table.load()
    }

    /// The routes of any port.
    pub(crate) fn table_of(&self, port: u16) -> Option<Arc<Table<Arc<Target>>>> {
        Some(
            self.port
                .all
                .load()
                .get(&port)?
                .upgrade()?
                .table
                .load_full(),
        )
    }

    /// Notes the timeout of a site that it has asked for.
    pub(crate) fn allow_for(&self, timeout: Duration) {
        if timeout > self.longest_timeout() {
            self.timeout_ms.store(timeout.as_millis() as u64, Relaxed);
        }
    }

    pub(super) fn longest_timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.load(Relaxed))
    }

    /// What it is doing.
    pub(crate) fn activity(&self) -> &Activity {
        &self.permit.activity
    }

    pub(crate) fn begin_request(&self, version: Version) {
        self.activity().begin_request();
        if self.begun.fetch_add(1, Relaxed) == 0 {
            self.multiplexed.store(version == Version::HTTP_2, Relaxed);
        }
        // If no permit is left, the request is refused later: it needs one too.
        self.reserve(self.activity().requests() as usize * BYTES_PER_STREAM);
    }

    /// Counts buffers of this many bytes against the client's share. Returns `false` if there is no
    /// room for them.
    pub(crate) fn reserve(&self, bytes: usize) -> bool {
        let needed = bytes / BYTES_PER_PERMIT;
        if needed == 0 {
            return true;
        }
        let mut permits = lock(&self.buffer_permits);
        while permits.len() < needed
            && let Some(permit) = self.permit.for_buffer()
        {
            permits.push(permit);
        }
        permits.len() >= needed
    }

    /// The number of requests so far.
    pub(crate) fn requests_begun(&self) -> u64 {
        self.begun.load(Relaxed)
    }

    /// Whether it accepts no more requests.
    pub(crate) fn is_closing(&self) -> bool {
        self.port.is_closing()
    }

    pub(crate) fn is_multiplexed(&self) -> bool {
        self.multiplexed.load(Relaxed)
    }

    /// Whether it is certainly between two requests, and has been for so long.
    pub(crate) fn has_rested(&self, time: Duration) -> bool {
        self.activity()
            .idle_ms()
            .is_some_and(|ms| Duration::from_millis(ms) >= time)
            && !self.has_input.load(Relaxed)
            && !self.has_output.load(Relaxed)
    }

    /// Whether a request has come.
    pub(crate) fn has_served(&self) -> bool {
        self.requests_begun() > 0
    }
}
