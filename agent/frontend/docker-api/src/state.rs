//! The state that all requests share.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use engine::Engine;
use watcher::SharedWatcher;

use crate::container_cache::ContainerCache;
use crate::error::{ApiError, Result};
use crate::event_feed::EventFeed;
use crate::exec_table::Execs;
use crate::pending_attach::PendingAttaches;

/// The shortest time between two repairs.
const HEAL_INTERVAL: Duration = Duration::from_secs(1);

/// The engine, and what this process remembers between requests.
#[derive(Debug)]
pub(crate) struct State {
    /// Most of its methods block: call those through [`State::blocking`].
    pub(crate) engine: Engine,
    /// The socket of `minid`, which may not be running.
    pub(crate) minid_socket: PathBuf,
    /// Whether clients see the containers of all nodes.
    pub(crate) cluster_view: bool,
    pub(crate) containers: ContainerCache,
    pub(crate) events: EventFeed,
    pub(crate) directories: SharedWatcher,
    pub(crate) pending_attaches: PendingAttaches,
    pub(crate) execs: Execs,
    pub(crate) buildkit: buildkit::Server,
    healed: Mutex<Option<Instant>>,
}

impl State {
    pub(crate) fn new(engine: Engine, minid_socket: PathBuf, cluster_view: bool) -> Arc<State> {
        Arc::new(State {
            buildkit: buildkit::Server::new(&engine),
            engine,
            minid_socket,
            cluster_view,
            containers: ContainerCache::default(),
            events: EventFeed::default(),
            directories: SharedWatcher::default(),
            pending_attaches: PendingAttaches::default(),
            execs: Execs::default(),
            healed: Mutex::default(),
        })
    }

    /// Runs `work` on a thread that may block. It runs to its end even if the client goes away, so
    /// nothing stays half done.
    pub(crate) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Engine) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let state = Arc::clone(self);
        // Boxed, so that tokio's task is compiled once for each result instead of once for each
        // caller.
        let work: Box<dyn FnOnce() -> Result<T> + Send> = Box::new(move || {
            state.heal();
            work(&state.engine)
        });
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(ApiError::internal)?
    }

    /// Repairs what killed processes have left, as every command of `minictl` does first.
    fn heal(&self) {
        let Ok(mut healed) = self.healed.try_lock() else {
            return;
        };
        if healed.is_some_and(|last| last.elapsed() < HEAL_INTERVAL) {
            return;
        }
        let problems = match self.engine.heal() {
            Ok(report) => report.problems,
            Err(error) => vec![sys::error::chain(&error)],
        };
        for problem in problems {
            tracing::warn!("{problem}");
        }
        *healed = Some(Instant::now());
    }
}
