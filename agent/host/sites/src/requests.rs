//! Follows the counters of the ingress, to find the sites whose requests mostly fail.

use std::collections::BTreeMap;
use std::time::Instant;

use diagnosis::Problem;
use diagnosis::requests::{Count, Counters, History};
use engine::{Container, site_subject};
use ingress::{ServiceStats, Stats};
use model::ResponseCounts;

/// The name of the only proxy of a host.
const PROXY: &str = "ingress";

/// The last requests of each site.
pub(crate) struct SiteRequests {
    began: Instant,
    /// The history of each site, by service.
    histories: BTreeMap<String, History>,
    /// The hints of the last reading.
    notices: Vec<Problem>,
}

impl SiteRequests {
    pub(crate) fn new() -> SiteRequests {
        SiteRequests {
            began: Instant::now(),
            histories: BTreeMap::new(),
            notices: Vec::new(),
        }
    }

    /// Records a reading of the ingress, and forgets the sites that it no longer serves.
    pub(crate) fn record(&mut self, stats: &Stats) {
        let mut earlier = std::mem::take(&mut self.histories);
        self.notices.clear();
        for site in &stats.services {
            self.notices
                .extend(site.hints.notices(&site_subject(&site.service)));
            let mut history = earlier.remove(&site.service).unwrap_or_default();
            history.record(PROXY, counters(site), self.began.elapsed());
            self.histories.insert(site.service.clone(), history);
        }
    }

    /// Returns a problem for each site whose requests mostly fail, and the hints of all.
    pub(crate) fn problems(&self, containers: &[Container]) -> Vec<Problem> {
        let check = |(service, history): (&String, &History)| {
            let serves = |container: &&Container| {
                let site = container.record.spec.http.as_ref();
                site.is_some_and(|site| site.service == *service)
            };
            let container = containers.iter().find(serves)?;
            let logs = format!("minictl logs {}", container.name());
            history.check(site_subject(service), &logs, self.began.elapsed())
        };
        let failing = self.histories.iter().filter_map(check);
        failing.chain(self.notices.iter().cloned()).collect()
    }
}

fn counters(site: &ServiceStats) -> Counters {
    let mut tasks = BTreeMap::new();
    for backend in &site.backends {
        let ResponseCounts { total, failed, .. } = backend.answers;
        tasks.insert(backend.id.clone(), Count { total, failed });
    }
    Counters {
        unserved: site.unserved,
        tasks,
        recoveries: site
            .backends
            .iter()
            .map(|backend| backend.answers.recoveries)
            .sum(),
    }
}
