//! Reads the ports of running tasks, and the activity of those that have yet to open theirs.

use engine::Activity;
use model::{Listening, TaskState};
use spec::duration::whole_millis;
use tokio::time::{Instant, sleep};

use super::Actor;
use crate::event::Event;

impl Actor {
    /// Ensures that the ports of a task are read again, for as long as it should run.
    pub(super) fn read_ports(&mut self, task: &str) {
        if let Some(entry) = self.entries.get_mut(task).filter(|entry| entry.runs_on())
            && let Some(container) = entry.container.clone()
            && let Some(pause) = entry.ports.begin_reading(entry.status.state())
        {
            let reads_activity = entry.status.state() == TaskState::Starting
                && entry.wanted.awaited_port.is_some()
                && entry.ports.work.is_due(Instant::now());
            let executor = self.executor.clone();
            let id = task.to_owned();

            self.jobs.spawn(async move {
                sleep(pause).await;
                let activity = if reads_activity {
                    executor.activity(container.clone()).await
                } else {
                    None
                };
                Event::Listening(id, executor.listening(container).await, activity)
            });
        }
    }

    pub(super) fn note_ports(
        &mut self,
        task: &str,
        listening: Option<Listening>,
        activity: Option<Activity>,
    ) {
        let Some(entry) = self.entries.get_mut(task) else {
            return;
        };
        entry.ports.end_reading(listening.as_ref());
        let assigned = self.assignments.tasks().get(task);
        let expected = assigned.and_then(|assigned| assigned.expected_ports.as_ref());
        let mut early_ports = expected.map_or_else(Vec::new, |expected| expected.known.clone());
        early_ports.retain(|port| Some(*port) != entry.wanted.awaited_port);
        let busy_for = activity.as_ref().and_then(|activity| {
            entry
                .ports
                .work
                .note(activity, &early_ports, Instant::now())
        });

        let mut status = entry.status.clone();
        status.listening = listening.or(status.listening);
        status.busy_for_ms = busy_for.map_or(status.busy_for_ms, whole_millis);
        status.may_have_changed_data |=
            activity.is_some_and(|activity| activity.may_have_changed_data);
        if entry.runs_on() && status != entry.status {
            status.at = jiff::Timestamp::now().into();
            entry.status = status;
            self.state.report(task, &entry.status);
        }
        self.drive(task);
    }
}
