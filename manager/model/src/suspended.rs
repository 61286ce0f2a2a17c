//! What its [suspension](crate::suspension) means for a service.

use crate::{Service, Suspension, SuspensionKind, Task};

impl Service {
    /// Returns how it is suspended, if it is.
    pub fn suspended(&self) -> Option<SuspensionKind> {
        self.suspension.as_ref().map(Suspension::kind)
    }

    /// Whether the operator wants it to have no processes.
    pub fn is_stopped(&self) -> bool {
        self.suspended()
            .is_some_and(|kind| kind != SuspensionKind::Paused)
    }

    /// Whether `compose rm` removes its containers: it is stopped, or all of its `tasks` have ended
    /// for good. A job only counts if it is stopped, because its tasks are the record of its run.
    pub fn has_exited<'a>(&self, tasks: impl IntoIterator<Item = &'a Task>) -> bool {
        let mut tasks = tasks.into_iter().peekable();
        let has_tasks = tasks.peek().is_some();
        let has_finished = !self.spec.is_job() && has_tasks && !tasks.any(Task::is_wanted);
        self.is_stopped() || has_finished
    }
}
