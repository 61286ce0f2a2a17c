//! Signals a task's container, kills it when its time is over, and tidies up after its end.

use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::Status;
use safeguards::stop::{GRACE_PERIOD, HandlerWatch, Program};
use tokio::time::timeout;

use super::names::Transition;
use super::watch::Process;
use super::{EngineExecutor, Inner};
use crate::executor::{Container, Executor, GraceExtension};
use crate::failure::{Failure, absent, ended_is_fine};

/// How often it is decided again whether a container with an extended grace period may go on.
const INTERVAL: Duration = Duration::from_millis(500);

impl EngineExecutor {
    /// Withdraws a container as soon as its process has exited. One that we stopped already gets no
    /// new connections, and its last bytes may still be in flight.
    pub(super) async fn ended(&self, container: &str) {
        if self.0.stopping().contains(container) {
            return;
        }
        let Some(task) = self.0.tasks().get(container).cloned() else {
            return;
        };
        if let Err(failure) = self.withdraw(&task).await {
            tracing::warn!(task, %failure, "a task that has ended may still be sent to");
        }
    }

    /// Waits until a container's exit is recorded, and returns its state.
    pub(super) async fn end_of(&self, container: &str) -> Result<Container, Failure> {
        let id = container.to_owned();
        let wait = move |inner: &Inner| {
            absent(inner.engine.containers().wait(&id))?;
            inner.programmer.leave(&id);
            inner.forget_files(&id)?;
            inner.names.update(&inner.engine, &id, Transition::Exited);
            inner.look(&id)
        };
        self.for_container(container, "waiting for a container", wait)
            .await
    }

    /// Carries out [`Executor::kill`].
    pub(super) async fn kill_at_once(&self, container: &str) -> Result<Container, Failure> {
        self.0.stopping().insert(container.to_owned());
        let id = container.to_owned();
        let kill = move |inner: &Inner| ended_is_fine(inner.engine.containers().kill(&id, None));
        self.for_container(container, "killing a container", kill)
            .await?;
        self.end_of(container).await
    }

    /// Carries out [`Executor::set_paused`].
    pub(super) async fn freeze_or_thaw(
        &self,
        container: &str,
        paused: bool,
    ) -> Result<(), Failure> {
        let id = container.to_owned();
        let change = move |inner: &Inner| {
            let containers = inner.engine.containers();
            ended_is_fine(if paused {
                containers.pause(&id)
            } else {
                containers.unpause(&id)
            })
        };
        self.for_container(container, "pausing a container", change)
            .await
    }

    /// Carries out [`Executor::stop`] for a container that runs.
    pub(super) async fn terminate(
        &self,
        container: &str,
        process: &Process,
        grace: Option<Duration>,
        may_go_on: GraceExtension<'_>,
    ) -> Result<(), Failure> {
        let id = container.to_owned();
        let signal = move |inner: &Inner| {
            let Some(found) = absent(inner.engine.containers().get(&id))? else {
                return Ok(None);
            };
            let program = Program {
                is_worker: grace.is_none() && found.is_worker(),
                handles_signal: inner.engine.containers().handles_stop_signal(&found),
            };
            inner.send_stop_signal(&found)?;
            inner.names.update(&inner.engine, &id, Transition::Stops);
            if found.state.status == Status::Paused {
                // A frozen process can't heed the signal.
                ended_is_fine(inner.engine.containers().unpause(&id))?;
            }
            Ok(Some((Arc::new(found), program)))
        };
        let Some((found, mut program)) = self
            .for_container(container, "stopping a container", signal)
            .await?
        else {
            return Ok(());
        };

        let own = found.record.spec.container.stop_timeout;
        let own = own
            .and_then(|seconds| u64::try_from(seconds).ok())
            .map(Duration::from_secs);
        let mut waited = grace.or(own).unwrap_or(GRACE_PERIOD);
        let signalled_at = Instant::now();
        let mut handler = HandlerWatch::new(program.handles_signal);
        while let Some(left) = waited.checked_sub(signalled_at.elapsed()) {
            if let Ok(ended) = timeout(left.min(HandlerWatch::INTERVAL), process.ended()).await {
                return ended;
            }

            let stopping = Arc::clone(&found);
            let look = move |inner: &Inner| {
                let handles_signal = inner.engine.containers().handles_stop_signal(&stopping);
                if handler.must_repeat_signal(handles_signal) {
                    inner.send_stop_signal(&stopping)?;
                }
                Ok((handler, handles_signal))
            };
            (handler, program.handles_signal) = self
                .for_container(container, "stopping a container", look)
                .await?;
        }

        while may_go_on(waited, program) {
            if let Ok(ended) = timeout(INTERVAL, process.ended()).await {
                return ended;
            }
            waited += INTERVAL;
        }

        let id = container.to_owned();
        let kill = move |inner: &Inner| ended_is_fine(inner.engine.containers().kill(&id, None));
        self.for_container(container, "killing a container", kill)
            .await
    }
}

impl Inner {
    fn send_stop_signal(&self, container: &engine::Container) -> Result<(), Failure> {
        let signal = &container.record.process.stop_signal;
        ended_is_fine(self.engine.containers().kill(container.id(), Some(signal)))
    }
}
