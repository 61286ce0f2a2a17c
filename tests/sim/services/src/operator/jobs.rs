//! What a simulated worker has to do about volumes.

use std::collections::BTreeMap;

use model::volume::ReplicationOrder;
use model::{StepReport, VolumeOrders};
use spec::Timestamp;

/// The orders of a worker, and how far it has come with them.
#[derive(Default)]
pub(super) struct Jobs {
    pub(super) orders: VolumeOrders,
    /// Why it can't replicate or give up a volume, by the ID of that.
    pub(super) errors: BTreeMap<String, String>,
    /// Why it can't get the image for a replica, by the ID of the volume.
    pub(super) image_errors: BTreeMap<String, String>,
    /// The progress of each step, by the ID of the operation and the phase.
    pub(super) steps: BTreeMap<(String, i32), Progress>,
    /// The replication orders that the worker has begun, each with the time of its next round.
    pub(super) rounds: Vec<(ReplicationOrder, Timestamp)>,
}

pub(super) enum Progress {
    EndsAt(Timestamp),
    Ended(StepReport),
}

impl Jobs {
    pub(super) fn take_orders(&mut self, orders: VolumeOrders) {
        self.steps.retain(|(operation, phase), _| {
            let mut steps = orders.steps.iter();
            steps.any(|step| step.operation == *operation && step.phase == *phase)
        });
        self.rounds
            .retain(|(order, _)| orders.replications.contains(order));
        self.orders = orders;
    }

    /// Ends all work, as the end of the daemon does. What it keeps on the disk stays.
    pub(super) fn stop(&mut self) {
        let orders = std::mem::take(self).orders;
        self.orders.needed = orders.needed;
        self.orders.leased = orders.leased;
    }

    pub(super) fn reports(&self) -> Vec<StepReport> {
        let ended = self.steps.values().filter_map(|progress| match progress {
            Progress::Ended(report) => Some(report.clone()),
            Progress::EndsAt(_) => None,
        });
        ended.collect()
    }

    pub(super) fn add_due_times(&self, times: &mut Vec<Timestamp>) {
        times.extend(self.rounds.iter().map(|(_, due_at)| due_at));
        for progress in self.steps.values() {
            if let Progress::EndsAt(time) = progress {
                times.push(*time);
            }
        }
    }
}
