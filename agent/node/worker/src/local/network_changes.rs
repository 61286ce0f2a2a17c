//! Detects changes to this node's tables and links at once.

use network::netlink::Monitor;
use tokio::io::unix::AsyncFd;
use tokio::sync::OnceCell;

use super::watch::registered;
use crate::failure::Failure;

/// Subscribes to changes on the first wait.
#[derive(Debug, Default)]
pub(super) struct NetworkChanges(OnceCell<Option<[AsyncFd<Monitor>; 3]>>);

impl NetworkChanges {
    /// Waits for any change. Never returns if the kernel can't report them.
    pub(super) async fn next(&self) {
        let opened = self.0.get_or_init(|| async {
            open()
                .inspect_err(
                    |failure| tracing::warn!(%failure, "what others change is noticed late"),
                )
                .ok()
        });
        let Some([tables, links, addresses]) = opened.await else {
            return std::future::pending().await;
        };
        tokio::select! {
            () = changed(tables) => {}
            () = changed(links) => {}
            () = changed(addresses) => {}
        }
    }
}

/// Reports added and removed host addresses. The default reports none.
#[derive(Debug, Default)]
pub struct AddressChanges(Option<AsyncFd<Monitor>>);

impl AddressChanges {
    /// Starts watching.
    pub fn watch() -> Self {
        let register = |changes| registered(changes).map_err(Failure::io("watch", "addresses"));
        let opened = Monitor::addresses().map_err(Failure::from);
        let opened = opened.and_then(register);
        let opened = opened.inspect_err(
            |failure| tracing::warn!(%failure, "another address of this host is noticed late"),
        );
        AddressChanges(opened.ok())
    }

    /// Waits for a change. Never returns if the kernel can't report them.
    pub async fn changed(&self) {
        match &self.0 {
            Some(changes) => changed(changes).await,
            None => std::future::pending().await,
        }
    }
}

fn open() -> Result<[AsyncFd<Monitor>; 3], Failure> {
    let register =
        |changes| registered(changes).map_err(Failure::io("watch", "tables, links and addresses"));
    Ok([
        register(Monitor::tables()?)?,
        register(Monitor::links()?)?,
        register(Monitor::addresses()?)?,
    ])
}

async fn changed(changes: &AsyncFd<Monitor>) {
    loop {
        let Ok(mut ready) = changes.readable().await else {
            return std::future::pending().await;
        };
        let has_changed = changes.get_ref().drain();
        ready.clear_ready();
        if has_changed {
            return;
        }
    }
}
