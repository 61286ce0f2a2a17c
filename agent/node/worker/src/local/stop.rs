//! Signals a task's container, kills it when its time is over, and tidies up after its end.

use std::time::Duration;

use engine::Status;
use spec::stop::{GRACE_PERIOD, Program};
use tokio::time::timeout;

use super::watch::Process;
use super::{EngineExecutor, Inner};
use crate::executor::{Container, Executor, GraceExtension};
use crate::failure::{Failure, absent, ended_is_fine};

/// How often it is decided again whether a container in overtime may go on.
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
            inner.forget_files(&id)?;
            inner.look(&id)
        };
        self.blocking("waiting for a container", wait).await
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
            let is_worker = grace.is_none() && found.is_worker();
            let signal = &found.record.process.stop_signal;
            ended_is_fine(inner.engine.containers().kill(&id, Some(signal)))?;
            if found.state.status == Status::Paused {
                // A frozen process can't heed the signal.
                ended_is_fine(inner.engine.containers().unpause(&id))?;
            }
            Ok(Some((found, is_worker)))
        };
        let Some((found, is_worker)) = self.blocking("stopping a container", signal).await? else {
            return Ok(());
        };

        let own = found.record.spec.container.stop_timeout;
        let own = own
            .and_then(|seconds| u64::try_from(seconds).ok())
            .map(Duration::from_secs);
        let mut waited = grace.or(own).unwrap_or(GRACE_PERIOD);
        if let Ok(ended) = timeout(waited, process.ended()).await {
            return ended;
        }

        let look = move |inner: &Inner| Ok(inner.engine.containers().handles_stop_signal(&found));
        let program = Program {
            is_worker,
            handles_signal: self.blocking("stopping a container", look).await?,
        };
        while may_go_on(waited, program) {
            if let Ok(ended) = timeout(INTERVAL, process.ended()).await {
                return ended;
            }
            waited += INTERVAL;
        }

        let id = container.to_owned();
        let kill = move |inner: &Inner| ended_is_fine(inner.engine.containers().kill(&id, None));
        self.blocking("killing a container", kill).await
    }
}
