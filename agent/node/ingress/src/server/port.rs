//! The shared state of a port: its routes, its certificates, and whether it is closing.

use std::sync::Arc;
use std::sync::atomic::{
    AtomicBool,
    Ordering::{Relaxed, SeqCst},
};

use arc_swap::{ArcSwap, ArcSwapOption};
use rustls::ServerConfig;
use tokio::sync::watch;

use crate::backend::Target;
use crate::table::Table;

/// The state that a port's connections share.
#[derive(Debug)]
pub(crate) struct PortContext {
    pub(crate) table: ArcSwap<Table<Arc<Target>>>,
    pub(crate) tls: ArcSwapOption<ServerConfig>,
    /// Certificates are configured. If none is usable, the port refuses clients instead of using
    /// clear text.
    pub(crate) secure: AtomicBool,
    closed: AtomicBool,
    closing: watch::Sender<bool>,
}

impl PortContext {
    pub(crate) fn new() -> Self {
        Self {
            table: ArcSwap::default(),
            tls: ArcSwapOption::empty(),
            secure: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            closing: watch::Sender::new(false),
        }
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.closed.load(Relaxed)
    }

    pub(crate) fn closing(&self) -> watch::Receiver<bool> {
        self.closing.subscribe()
    }

    /// Stops accepting requests on open connections.
    pub(crate) fn close(&self) {
        self.closed.store(true, Relaxed);
        self.closing.send_replace(true);
    }

    /// Sets the TLS configuration. A TLS port without a usable certificate refuses all clients.
    pub(crate) fn set_tls(&self, wanted: bool, tls: Option<Arc<ServerConfig>>) {
        self.tls.store(tls);
        self.secure.store(wanted, SeqCst);
    }

    /// Whether it speaks TLS.
    pub(crate) fn is_secure(&self) -> bool {
        self.secure.load(SeqCst)
    }
}
