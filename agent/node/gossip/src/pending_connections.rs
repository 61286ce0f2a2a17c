//! Limits TCP connections that have not proved yet that they have the key. There is a maximum, and
//! a smaller one for each address. A new connection replaces the oldest, so silent connections
//! can't block others.

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use connections::{Client, Connections};
use tokio::task::{AbortHandle, JoinSet};

/// Maximum number of these connections. Each may send a complete state before it is refused.
const MAX_PENDING: usize = 24;
/// Maximum number for each address.
const MAX_PENDING_PER_ADDRESS: usize = 4;

/// The connections. All are closed when this is dropped.
#[derive(Default)]
pub(crate) struct PendingConnections {
    pending: Connections<Client, PendingConnection>,
    tasks: JoinSet<()>,
}

struct PendingConnection {
    /// Dropped when the connection is authenticated or closed.
    unknown: Weak<()>,
    task: AbortHandle,
}

impl PendingConnections {
    /// Adds a connection from an address. `task` handles it, and has to drop its argument when the
    /// connection is authenticated.
    pub(crate) fn admit<T>(&mut self, from: IpAddr, task: impl FnOnce(Arc<()>) -> T)
    where
        T: Future<Output = ()> + Send + 'static,
    {
        while self.tasks.try_join_next().is_some() {}
        self.pending
            .retain(|connection| connection.unknown.strong_count() > 0);
        let client = Client::from(from);
        let surplus = self
            .pending
            .surplus(&client, MAX_PENDING_PER_ADDRESS, MAX_PENDING);
        if let Some(oldest) = surplus.and_then(|number| self.pending.remove(number)) {
            oldest.task.abort();
        }
        let unknown = Arc::new(());
        let connection = PendingConnection {
            unknown: Arc::downgrade(&unknown),
            task: self.tasks.spawn(task(unknown)),
        };
        self.pending.add(client, connection);
    }
}
