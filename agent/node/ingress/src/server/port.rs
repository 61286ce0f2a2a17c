//! The shared state of a port: its routes, its certificates, and whether it is closing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::watch;

use crate::backend::Target;
use crate::table::Table;
use crate::tls::TlsServer;

/// The ports of a process, by number.
pub(crate) type Ports = Arc<ArcSwap<BTreeMap<u16, Weak<PortContext>>>>;

/// The state that a port's connections share.
#[derive(Debug)]
pub(crate) struct PortContext {
    pub(crate) table: ArcSwap<Table<Arc<Target>>>,
    pub(crate) tls: ArcSwapOption<TlsServer>,
    /// Whether certificates are configured. If none is usable, the port refuses clients instead of
    /// using clear text.
    pub(crate) secure: AtomicBool,

    /// Whether connections may begin with a header of the PROXY protocol.
    pub(crate) proxy_protocol: AtomicBool,
    /// All ports of the process, for forward authentication.
    pub(crate) all: Ports,
    /// Once it closes: the time that open requests still get.
    finish: OnceLock<Duration>,
    closing: watch::Sender<bool>,
}

impl PortContext {
    pub(crate) fn new(all: Ports) -> Self {
        Self {
            all,
            proxy_protocol: AtomicBool::new(false),
            table: ArcSwap::default(),
            tls: ArcSwapOption::empty(),
            secure: AtomicBool::new(false),
            finish: OnceLock::new(),
            closing: watch::Sender::new(false),
        }
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.finish.get().is_some()
    }

    /// Returns the time that open requests get once it closes.
    pub(crate) fn finish(&self) -> Duration {
        self.finish.get().copied().unwrap_or_default()
    }

    pub(crate) fn closing(&self) -> watch::Receiver<bool> {
        self.closing.subscribe()
    }

    /// Stops accepting requests on open connections. Those under way get the time `finish`.
    pub(crate) fn close(&self, finish: Duration) {
        self.finish.get_or_init(|| finish);
        self.closing.send_replace(true);
    }

    /// Sets the TLS configuration. A TLS port without a usable certificate refuses all clients.
    pub(crate) fn set_tls(&self, wanted: bool, tls: Option<Arc<TlsServer>>) {
        self.tls.store(tls);
        self.secure.store(wanted, SeqCst);
    }

    /// Whether it speaks TLS.
    pub(crate) fn is_secure(&self) -> bool {
        self.secure.load(SeqCst)
    }
}
