//! The connection of a client, as the requests on it see it.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use arc_swap::Guard;
use http::{HeaderValue, Version};

use super::permits::{Activity, Permit};
use super::port::PortContext;
use crate::backend::{Target, lock};
use crate::table::Table;

/// A connection needs one more permit for each this many bytes of buffers.
const BYTES_PER_PERMIT: usize = 12 << 10;
/// The buffers that each concurrent HTTP/2 request leaves behind in its connection, in bytes.
const BYTES_PER_STREAM: usize = 2 << 10;

/// A client's connection.
#[derive(Debug)]
pub(crate) struct ClientConnection {
    port: Arc<PortContext>,
    /// The thread that serves it.
    pub(crate) thread: usize,
    /// The client's address, as sent to tasks.
    pub(crate) address: HeaderValue,
    pub(crate) secure: bool,
    /// The number of requests so far.
    begun: AtomicU64,
    /// It speaks HTTP/2.
    multiplexed: AtomicBool,
    pub(crate) permit: Permit,
    /// For its buffers, which grow and never shrink.
    buffer_permits: Mutex<Vec<Permit>>,
    _counted: Counted,
}

/// Counts a connection as long as it lives.
#[derive(Debug)]
pub(crate) struct Counted(Arc<AtomicUsize>);

impl Counted {
    pub(crate) fn new(connections: &Arc<AtomicUsize>) -> Self {
        connections.fetch_add(1, Relaxed);
        Counted(connections.clone())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl ClientConnection {
    pub(crate) fn new(
        port: Arc<PortContext>,
        thread: usize,
        address: HeaderValue,
        secure: bool,
        permit: Permit,
        counted: Counted,
    ) -> Self {
        Self {
            port,
            thread,
            address,
            secure,
            begun: AtomicU64::new(0),
            multiplexed: AtomicBool::new(false),
            permit,
            buffer_permits: Mutex::default(),
            _counted: counted,
        }
    }

    /// The routes as they are now.
    pub(crate) fn table(&self) -> Guard<Arc<Table<Arc<Target>>>> {
        self.port.table.load()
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

    /// Whether a request has come.
    pub(crate) fn has_served(&self) -> bool {
        self.requests_begun() > 0
    }
}
