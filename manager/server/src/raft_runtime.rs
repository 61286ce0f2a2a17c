//! A separate thread for Raft. Heartbeats must be sent and answered in time even if the other
//! threads are busy, or the group would elect a new leader just when there is most to do.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use api::simulation;
use rustix::process::setpriority_process;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The nice value of the thread. It needs root, and has little effect.
const NICE: i32 = -15;
/// The nice value of its blocking threads, which apply log entries and plan for services.
/// Everything else waits for them.
const BLOCKING_NICE: i32 = -10;
/// The maximum number of these threads, and how long idle ones are kept.
const BLOCKING_THREADS: usize = 4;
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long these may take to end with it.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(500);

/// A thread with its own runtime. It ends when this is dropped or stopped.
pub(crate) struct RaftRuntime {
    runtime: Handle,
    end: Mutex<Option<oneshot::Sender<()>>>,
}

impl RaftRuntime {
    /// Starts the thread. A simulation has only one, which Raft shares.
    pub(crate) fn start() -> std::io::Result<Self> {
        if simulation::is_active() {
            return Ok(RaftRuntime {
                runtime: Handle::current(),
                end: Mutex::default(),
            });
        }

        let runtime = Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(BLOCKING_THREADS)
            .thread_keep_alive(IDLE_TIMEOUT)
            .thread_name("raft-work")
            .on_thread_start(|| prefer(BLOCKING_NICE))
            .build()?;
        let handle = runtime.handle().clone();
        let (end, ended) = oneshot::channel::<()>();
        std::thread::Builder::new()
            .name("raft".to_owned())
            .spawn(move || {
                prefer(NICE);
                drop(runtime.block_on(ended));
                runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
            })?;
        Ok(RaftRuntime {
            runtime: handle,
            end: Mutex::new(Some(end)),
        })
    }

    /// Runs a future there, and everything that it spawns.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        match self.runtime.spawn(work).await {
            Ok(done) => done,
            Err(error) => match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                Err(_) => std::future::pending().await,
            },
        }
    }

    /// Does beside it what takes long.
    pub(crate) fn beside<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let _inside = self.runtime.enter();
        simulation::spawn_blocking(work)
    }

    /// Leaves something to it.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(work);
    }

    /// Ends it, with what it runs.
    pub(crate) fn end(&self) {
        self.end
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
    }
}

/// Sets the priority of the current thread. Errors are ignored.
fn prefer(nice: i32) {
    if let Err(errno) = setpriority_process(None, nice) {
        tracing::debug!(%errno, "the priority of a thread stays as it is");
    }
}

#[cfg(test)]
mod tests {
    use super::RaftRuntime;

    #[tokio::test]
    async fn work_runs_on_the_raft_thread_until_it_ends() {
        let runtime = RaftRuntime::start().expect("a thread");
        let name = || std::thread::current().name().map(str::to_owned);
        assert_eq!(
            runtime.run(async move { name() }).await.as_deref(),
            Some("raft")
        );
        let (tx, rx) = tokio::sync::oneshot::channel::<()>();
        runtime.spawn(async move {
            std::future::pending::<()>().await;
            drop(tx);
        });
        drop(runtime);
        assert!(rx.await.is_err(), "what it left undone is gone");
    }
}
