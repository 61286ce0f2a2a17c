//! The connection of a client, as the requests on it see it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use arc_swap::Guard;
use http::{HeaderValue, Version};

use super::permits::{Activity, Permit};
use super::port::PortContext;
use crate::backend::Target;
use crate::table::Table;

/// A client's connection.
#[derive(Debug)]
pub(crate) struct ClientConnection {
    port: Arc<PortContext>,
    /// The thread that serves it.
    pub(crate) thread: usize,
    /// The client's address, as sent to tasks.
    pub(crate) address: HeaderValue,
    pub(crate) secure: bool,
    served: AtomicBool,
    /// It speaks HTTP/2.
    multiplexed: AtomicBool,
    pub(crate) permit: Permit,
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
            served: AtomicBool::new(false),
            multiplexed: AtomicBool::new(false),
            permit,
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
        if !self.served.load(Relaxed) {
            self.served.store(true, Relaxed);
            self.multiplexed.store(version == Version::HTTP_2, Relaxed);
        }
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
        self.served.load(Relaxed)
    }
}
