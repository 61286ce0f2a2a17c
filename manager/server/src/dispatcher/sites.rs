//! The last requests of each site on all nodes, to find those that mostly fail. Pure.

use std::collections::BTreeMap;

use api::v1::ServiceRequests;
use diagnosis::requests::{Count, Counters, History};
use model::{ResponseCounts, Service};
use spec::Timestamp;
use store::View;

/// The request histories of sites, by service ID.
#[derive(Default)]
pub(crate) struct SiteHistories(BTreeMap<String, History>);

impl SiteHistories {
    /// Records a node's counters of a site. `began_at` is when this leader began to count.
    pub(super) fn put(
        &mut self,
        service: &Service,
        node_id: &str,
        reported: &ServiceRequests,
        began_at: Timestamp,
        now: Timestamp,
    ) {
        let mut counters = Counters {
            unserved: reported.unserved,
            ..Counters::default()
        };
        for task in &reported.tasks {
            let ResponseCounts {
                total,
                failed,
                recoveries,
                ..
            } = task.answers.unwrap_or_default();
            counters.recoveries = counters.recoveries.saturating_add(recoveries);
            counters
                .tasks
                .insert(task.task_id.clone(), Count { total, failed });
        }
        let history = self.0.entry(service.id.clone()).or_default();
        if service.meta.created_at < began_at {
            history.start_from(node_id, &counters);
        }
        history.record(node_id, counters, now.since_epoch());
    }

    /// Returns the last requests of a service, if it is a site.
    pub(crate) fn of(&self, service_id: &str) -> Option<&History> {
        self.0.get(service_id)
    }

    /// Forgets removed services and nodes.
    pub(super) fn prune(&mut self, view: &View) {
        self.0.retain(|id, _| view.services().get(id).is_some());
        for history in self.0.values_mut() {
            history.retain_proxies(|id| view.nodes().get(id).is_some());
        }
    }
}
