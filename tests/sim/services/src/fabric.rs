//! Which endpoints a node has programmed. It sends requests to them, whatever the managers know by
//! now.

use std::time::Duration;

use model::EndpointState;
use orchestrator::endpoints;
use spec::Timestamp;
use store::View;

use crate::rng::Rng;

/// The default time to program a change.
const PROGRAM_MS: u64 = 10;

/// What a node has programmed.
pub(crate) struct Fabric {
    /// It programs none of its assignments.
    pub(crate) deaf: bool,
    /// How long it takes to program something.
    pub(crate) program_ms: u64,
    programmed: Option<View>,
    /// The change that is being programmed, and when it is done.
    coming: Option<(View, Timestamp)>,
    /// The version that was reported in the node's session.
    acked: u64,
}

impl Default for Fabric {
    fn default() -> Self {
        Fabric {
            deaf: false,
            program_ms: PROGRAM_MS,
            programmed: None,
            coming: None,
            acked: 0,
        }
    }
}

impl Fabric {
    /// The node has lost its power.
    pub(crate) fn lose(&mut self) {
        self.programmed = None;
        self.lose_session();
    }

    /// The leader knows nothing of it any more.
    pub(crate) fn lose_session(&mut self) {
        self.coming = None;
        self.acked = 0;
    }

    /// The version that the leader knows to be programmed.
    pub(crate) fn acked(&self) -> u64 {
        self.acked
    }

    /// Sends the node the current state.
    pub(crate) fn listen(&mut self, view: &View, now: Timestamp, rng: &mut Rng) {
        if self.deaf {
            self.coming = None;
        } else if self.coming.is_none() && self.acked < view.version() {
            let takes = Duration::from_millis(rng.about(self.program_ms));
            self.coming = Some((view.clone(), now + takes));
        }
    }

    /// When something is programmed next.
    pub(crate) fn due_at(&self) -> Option<Timestamp> {
        self.coming.as_ref().map(|(_, due_at)| *due_at)
    }

    /// Programs what is due, and reports it. Returns whether there was anything.
    pub(crate) fn advance(&mut self, now: Timestamp) -> bool {
        let Some((view, _)) = self.coming.take_if(|(_, due_at)| *due_at <= now) else {
            return false;
        };
        self.acked = view.version();
        self.programmed = Some(view);
        true
    }

    /// Whether the node sends new connections to a task.
    pub(crate) fn sends_to(&self, task_id: &str) -> bool {
        self.programmed.as_ref().is_some_and(|view| {
            let task = view.tasks().get(task_id);
            task.and_then(|task| endpoints::state(view, task)) == Some(EndpointState::Ready)
        })
    }

    /// The tasks of a service to which the node sends new connections.
    pub(crate) fn sends(&self, service_id: &str) -> Vec<String> {
        let Some(view) = &self.programmed else {
            return Vec::new();
        };
        let tasks = view.tasks_of(service_id).map(|task| task.id.clone());
        tasks.filter(|id| self.sends_to(id)).collect()
    }
}
