//! The image store's events, as this crate shows them.

use std::time::Duration;

use engine::{LayerState as Reported, Progress, PullEvent, PushEvent, UploadState};

use super::Reporter;
use super::view::LayerState;

impl Progress for Reporter {
    fn event(&self, event: &PullEvent) {
        match event {
            PullEvent::Resolving { reference } => self.print_line(&format!("Pulling {reference}")),
            PullEvent::Retrying { attempt, wait, why } => {
                self.retrying(*attempt, *wait, why.clone())
            }
            PullEvent::Resolved { layers, .. } => {
                for (digest, _) in layers {
                    self.layer(&digest.to_string(), LayerState::Waiting);
                }
            }
            PullEvent::Layer { digest, state } => self.layer(&digest.to_string(), shown(state)),
            PullEvent::Committing | PullEvent::Done { .. } => {}
        }
    }
}

impl Reporter {
    /// Shows a step of a push.
    pub(crate) fn push_event(&self, event: PushEvent) {
        match event {
            PushEvent::Retrying { attempt, wait, why } => self.retrying(attempt, wait, why),
            PushEvent::Layer { digest, state } => self.layer(&digest.to_string(), of_upload(state)),
        }
    }

    fn retrying(&self, attempt: u32, wait: Duration, why: String) {
        self.print_line(&LayerState::Retrying { attempt, wait, why }.words());
    }
}

fn of_upload(state: UploadState) -> LayerState {
    match state {
        UploadState::Waiting => LayerState::Waiting,
        UploadState::Exists => LayerState::InRegistry,
        UploadState::Mounted { from } => LayerState::Mounted(from),
        UploadState::Uploading { done, total } => LayerState::Uploading { done, total },
        UploadState::Retrying { attempt, wait, why } => LayerState::Retrying { attempt, wait, why },
        UploadState::Pushed => LayerState::Pushed,
    }
}

fn shown(state: &Reported) -> LayerState {
    match state {
        Reported::Waiting => LayerState::Waiting,
        Reported::Shared => LayerState::Shared,
        Reported::Exists => LayerState::Exists,
        Reported::Downloading { done, total } => LayerState::Downloading {
            done: *done,
            total: *total,
        },
        Reported::Extracting { done, total } => LayerState::Extracting {
            done: *done,
            total: *total,
        },
        Reported::Retrying { attempt, wait, why } => LayerState::Retrying {
            attempt: *attempt,
            wait: *wait,
            why: why.clone(),
        },
        Reported::Done => LayerState::Done,
    }
}
