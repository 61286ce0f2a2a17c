//! The actions on a task's container that are more than one call of the executor.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::assigned_task::AssignedTask;
use crate::executor::{Container, Executor};
use crate::failure::Failure;

/// The pause before something that failed is tried again: doubled each time.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// Pulls the image of a task and creates its container. Only the pull can be cancelled.
pub(crate) async fn prepare(
    executor: &dyn Executor,
    assigned: &AssignedTask,
    cancelled: oneshot::Receiver<()>,
) -> Result<Container, Failure> {
    tokio::select! {
        biased;
        pulled = executor.pull(assigned) => pulled?,
        _ = cancelled => return Err(Failure::Interrupted("pulling an image")),
    }
    executor.prepare(assigned).await
}

/// Freezes or thaws a container, and returns whether it is paused afterwards. It only tries once,
/// because the task may have to stop meanwhile.
pub(crate) async fn set_paused(executor: &dyn Executor, container: &str, paused: bool) -> bool {
    let Err(failure) = executor.set_paused(container, paused).await else {
        return paused;
    };
    tracing::warn!(%failure, "can't pause or unpause a container; it is tried again");
    sleep(FIRST_PAUSE).await;
    !paused
}

/// Tries until it succeeds.
pub(crate) async fn persist<T, F: Future<Output = Result<T, Failure>>>(
    what: &'static str,
    attempt: impl Fn() -> F,
) -> T {
    let mut pause = FIRST_PAUSE;
    loop {
        match attempt().await {
            Ok(done) => return done,
            Err(failure) => tracing::warn!(%failure, "can't {what}; it is tried again"),
        }
        sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}
