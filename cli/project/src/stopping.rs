//! Stops the containers of a project as Docker Compose does: their `pre_stop` hooks run, they get
//! their signal, and they are killed after their grace period.

use engine::{Container, Engine, ErrorKind};
use safeguards::stop::Loss;

use crate::error::Result;
use crate::labels;
use crate::runner::{Event, Runner};

/// Runs the `pre_stop` hooks of a container that the host stops. A failure is passed to `warn`.
pub fn run_stop_hooks(engine: &Engine, container: &Container, warn: fn(&str)) {
    let report = |event: Event<'_>| {
        if let Event::Warning(text) = event {
            warn(text);
        }
    };
    // Whoever may deploy a task chooses its labels, but must not get a privileged hook.
    if !container.record.spec.of_cluster {
        Runner::new(engine, labels::get(container, labels::PROJECT), &report)
            .before_stop(container);
    }
}

impl Runner<'_> {
    /// Stops a container. One that is gone counts as stopped. `timeout` replaces its grace period.
    pub(crate) fn stop_container(&self, container: &Container, timeout: Option<i64>) -> Result<()> {
        let containers = self.engine.containers();
        let stopped = containers.get(container.id()).and_then(|current| {
            self.before_stop(&current);
            containers.stop(current.id(), timeout)
        });

        match stopped {
            Ok(loss) => self.warn_of_loss(container, loss),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Restarts a container. The engine completes that even if this process is killed.
    pub(crate) fn restart_container(
        &self,
        container: &Container,
        timeout: Option<i64>,
    ) -> Result<()> {
        let containers = self.engine.containers();
        let id = container.id();

        self.before_stop(&containers.get(id)?);
        let loss = containers.restart(id, None, timeout)?;
        self.warn_of_loss(container, loss);
        self.after_start(&containers.get(id)?)
    }

    fn warn_of_loss(&self, container: &Container, loss: Option<Loss>) {
        if let Some(loss) = loss {
            self.warn(&format!("{} {loss}", container.name()));
        }
    }
}
