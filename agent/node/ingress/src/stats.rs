//! Request counters, and the statistics that are reported from them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use diagnosis::hints::Hints;
use jiff::Timestamp;
use model::{PageProbes, ResponseCounts};
use serde::{Deserialize, Serialize};
use telemetry::metric::Metric;
use telemetry::{Histogram, Traffic};

use crate::config::Problem;
use crate::evidence::ServiceEvidence;
use crate::mutex::lock;

/// The statistics of an ingress since its process started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Stats {
    /// Version of the configuration that is served.
    pub version: u64,
    /// Connections of clients that are open.
    pub connections: u64,
    /// The parts of the configuration that can't be served.
    pub problems: Vec<Problem>,
    /// The ports that lack a listening socket.
    #[serde(default)]
    pub unbound: Vec<u16>,
    /// Lines of the access log that were lost because the disk was too slow.
    pub lost_log_lines: u64,
    /// The statistics of each service, sorted by name.
    pub services: Vec<ServiceStats>,
}

/// The statistics of a service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ServiceStats {
    /// The name of the service.
    pub service: String,
    /// Requests answered by a task or the ingress.
    pub requests: u64,
    /// Responses with status 500 or above or that a task broke off, and clients that gave up
    /// waiting for a task or for an answer.
    pub errors: u64,
    /// The errors of requests that reached no task.
    #[serde(default)]
    pub unserved: u64,
    /// Requests that wait for a task now.
    #[serde(default)]
    pub waiting: u64,
    /// The number of retries.
    pub retries: u64,
    /// The statistics of the service's tasks.
    pub backends: Vec<BackendStats>,
    /// The patterns in its recent requests.
    #[serde(default)]
    pub hints: Hints,
    /// The routine probes of its tasks on this node.
    #[serde(default)]
    pub probes: Vec<PageProbes>,
}

/// The statistics of a task.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BackendStats {
    /// The task's id.
    pub id: String,
    /// Whether it is given new requests.
    pub ready: bool,
    /// Whether pages may still load their files from it.
    #[serde(default)]
    pub serves_files: bool,
    /// Requests that it was given.
    pub requests: u64,
    /// How it has answered.
    #[serde(default)]
    pub answers: ResponseCounts,
    /// The number of requests in flight.
    pub in_flight: u32,
    /// Requests per second, smoothed over about 5 s.
    pub requests_per_second: f64,
}

impl BackendStats {
    /// Adds the numbers of another port of the same task.
    pub(crate) fn add(&mut self, other: BackendStats) {
        self.id = other.id;
        self.ready |= other.ready;
        self.requests += other.requests;
        self.answers.include(other.answers);
        self.serves_files |= other.serves_files;
        self.in_flight += other.in_flight;
        self.requests_per_second += other.requests_per_second;
    }
}

/// The counters of a service.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    requests: AtomicU64,
    errors: AtomicU64,
    unserved: AtomicU64,
    pub(crate) evidence: ServiceEvidence,
    retries: AtomicU64,
    /// Counts the waiting requests: each holds a reference.
    waiting: Arc<()>,
}

impl Counters {
    /// Counts a request as waiting until the result is dropped.
    pub(crate) fn hold(&self) -> Arc<()> {
        self.waiting.clone()
    }

    pub(crate) fn count(&self, has_failed: bool, retries: u32) {
        self.requests.fetch_add(1, Relaxed);
        if has_failed {
            self.errors.fetch_add(1, Relaxed);
        }
        if retries > 0 {
            self.retries.fetch_add(u64::from(retries), Relaxed);
        }
    }

    pub(crate) fn count_unserved(&self) {
        self.unserved.fetch_add(1, Relaxed);
    }

    pub(crate) fn stats(&self, service: &str, backends: Vec<BackendStats>) -> ServiceStats {
        ServiceStats {
            service: service.to_owned(),
            requests: self.requests.load(Relaxed),
            errors: self.errors.load(Relaxed),
            unserved: self.unserved.load(Relaxed),
            retries: self.retries.load(Relaxed),
            waiting: Arc::strong_count(&self.waiting) as u64 - 1,
            backends,
            hints: Hints::default(),
            probes: Vec::new(),
        }
    }
}

/// The requests of a site since its counters were made.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SiteTraffic {
    /// The time at which this process began to serve the site.
    pub since: Timestamp,
    /// The sum of the requests.
    pub traffic: Traffic,
    /// The last switches of its maintenance page. An ingress outlives the upgrade of its program.
    #[serde(default)]
    pub maintenance: MaintenanceTimes,
}

/// The last times at which the maintenance page of a site was switched on and off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceTimes {
    /// When it was last switched on.
    pub on: Option<Timestamp>,
    /// When it was last switched off.
    pub off: Option<Timestamp>,
}

/// The counters of a site, on all its ports.
#[derive(Debug)]
pub(crate) struct SiteCounters {
    since: Timestamp,
    latency: [AtomicU64; Histogram::BUCKETS],
    latency_sum_us: AtomicU64,
    failed: AtomicU64,
    maintenance: Mutex<MaintenanceTimes>,
}

impl SiteCounters {
    pub(crate) fn new() -> SiteCounters {
        SiteCounters {
            since: Timestamp::now(),
            latency: [const { AtomicU64::new(0) }; Histogram::BUCKETS],
            latency_sum_us: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            maintenance: Mutex::default(),
        }
    }

    /// Notes the time if the maintenance page is switched on or off.
    pub(crate) fn set_maintenance(&self, is_on: bool) {
        let mut times = lock(&self.maintenance);
        match (times.on > times.off, is_on) {
            (false, true) => times.on = Some(Timestamp::now()),
            (true, false) => times.off = Some(Timestamp::now()),
            _ => {}
        }
    }

    pub(crate) fn count(&self, has_failed: bool, latency: Duration) {
        self.latency[usize::from(Histogram::bucket_of(latency))].fetch_add(1, Relaxed);
        let micros = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.latency_sum_us.fetch_add(micros, Relaxed);
        if has_failed {
            self.failed.fetch_add(1, Relaxed);
        }
    }

    pub(crate) fn read(&self) -> SiteTraffic {
        let mut traffic = Traffic {
            latency: Histogram::default(),
            latency_sum_us: self.latency_sum_us.load(Relaxed),
            failed: self.failed.load(Relaxed),
        };
        for (bucket, count) in (0..).zip(&self.latency) {
            traffic.latency.add(bucket, count.load(Relaxed));
        }
        SiteTraffic {
            since: self.since,
            traffic,
            maintenance: *lock(&self.maintenance),
        }
    }
}

impl Stats {
    /// Requests per second by task, across all services and ports.
    pub fn requests_per_second(&self) -> BTreeMap<String, f64> {
        let mut rates = BTreeMap::new();
        for backend in self.services.iter().flat_map(|service| &service.backends) {
            *rates.entry(backend.id.clone()).or_default() += backend.requests_per_second;
        }
        rates
    }

    /// Returns the metrics for Prometheus.
    pub fn metrics(&self) -> Vec<Metric> {
        let mut metrics = vec![Metric::gauge(
            "mini_ingress_connections",
            "Connections of clients that are open.",
            self.connections as f64,
        )];

        for service in &self.services {
            for metric in [
                Metric::counter(
                    "mini_ingress_requests_total",
                    "Requests answered.",
                    service.requests as f64,
                ),
                Metric::counter(
                    "mini_ingress_errors_total",
                    "Requests that have failed.",
                    service.errors as f64,
                ),
                Metric::counter(
                    "mini_ingress_retries_total",
                    "Times that a request was tried again.",
                    service.retries as f64,
                ),
            ] {
                metrics.push(metric.label("service", &service.service));
            }

            for backend in &service.backends {
                let requests = Metric::counter(
                    "mini_ingress_backend_requests_total",
                    "Requests given to a task.",
                    backend.requests as f64,
                );
                metrics.push(
                    requests
                        .label("service", &service.service)
                        .label("task", &backend.id),
                );
            }
        }
        metrics
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counters_of_a_site_give_its_traffic() {
        let counters = SiteCounters::new();
        let mut expected = Traffic::default();
        for (has_failed, ms) in [(false, 0), (false, 5), (true, 5), (true, 10_000_000)] {
            counters.count(has_failed, Duration::from_millis(ms));
            expected.count(Duration::from_millis(ms), has_failed);
        }
        assert_eq!(counters.read().traffic, expected);
    }

    #[test]
    fn counters_are_encoded_for_prometheus() {
        let counters = Counters::default();
        counters.count(false, 0);
        let backend = BackendStats {
            id: "t1".to_owned(),
            requests: 1,
            ..BackendStats::default()
        };
        let stats = Stats {
            connections: 3,
            services: vec![counters.stats("we\"b", vec![backend])],
            ..Stats::default()
        };
        let text = telemetry::metric::encode(stats.metrics());
        for line in [
            "mini_ingress_connections 3",
            "mini_ingress_requests_total{service=\"we\\\"b\"} 1",
            "mini_ingress_backend_requests_total{service=\"we\\\"b\",task=\"t1\"} 1",
        ] {
            assert!(
                text.lines().any(|written| written == line),
                "{line} in\n{text}"
            );
        }
    }
}
