//! Request counters, and the statistics that are reported from them.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::Problem;

/// Upper bounds of the latency buckets, in seconds.
pub const LATENCY_CLASSES: [f64; 11] = [
    0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];
const CLASSES_US: [u64; 11] = [
    5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000,
    10_000_000,
];

/// The statistics of an ingress since its process started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Stats {
    /// Version of the configuration that is served.
    pub version: u64,
    /// Connections of clients that are open.
    pub connections: u64,
    /// The parts of the configuration that can't be served.
    #[serde(rename = "troubles")]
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
    /// waiting for a task.
    pub errors: u64,
    /// Requests that wait for a task now.
    #[serde(default)]
    pub waiting: u64,
    /// The number of retries.
    pub retries: u64,
    /// Requests per bucket of [`LATENCY_CLASSES`] (not cumulative), plus an overflow bucket.
    /// Latency is measured up to the response head.
    pub latency: Vec<u64>,
    /// The sum of all latencies, in seconds.
    pub latency_sum: f64,
    /// The statistics of the service's tasks.
    pub backends: Vec<BackendStats>,
}

/// The statistics of a task.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BackendStats {
    /// The task's id.
    pub id: String,
    /// Whether it is given new requests.
    pub ready: bool,
    /// Requests that it was given.
    pub requests: u64,
    /// Requests that it has answered well.
    #[serde(default)]
    pub successes: u64,
    /// Requests that have failed after it was tried last.
    #[serde(default)]
    pub errors: u64,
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
        self.successes += other.successes;
        self.errors += other.errors;
        self.in_flight += other.in_flight;
        self.requests_per_second += other.requests_per_second;
    }
}

/// The counters of a service.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    requests: AtomicU64,
    errors: AtomicU64,
    retries: AtomicU64,
    /// Counts the waiting requests: each holds a reference.
    waiting: Arc<()>,
    latency: [AtomicU64; CLASSES_US.len() + 1],
    latency_sum_us: AtomicU64,
}

impl Counters {
    /// Counts a request as waiting until the result is dropped.
    pub(crate) fn hold(&self) -> Arc<()> {
        self.waiting.clone()
    }

    pub(crate) fn count(&self, has_failed: bool, retries: u32, latency: Duration) {
        self.requests.fetch_add(1, Relaxed);
        if has_failed {
            self.errors.fetch_add(1, Relaxed);
        }
        if retries > 0 {
            self.retries.fetch_add(u64::from(retries), Relaxed);
        }
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        let class = CLASSES_US.partition_point(|end| *end < us);
        self.latency[class].fetch_add(1, Relaxed);
        self.latency_sum_us.fetch_add(us, Relaxed);
    }

    pub(crate) fn stats(&self, service: &str, backends: Vec<BackendStats>) -> ServiceStats {
        ServiceStats {
            service: service.to_owned(),
            requests: self.requests.load(Relaxed),
            errors: self.errors.load(Relaxed),
            retries: self.retries.load(Relaxed),
            waiting: Arc::strong_count(&self.waiting) as u64 - 1,
            latency: self
                .latency
                .iter()
                .map(|class| class.load(Relaxed))
                .collect(),
            latency_sum: Duration::from_micros(self.latency_sum_us.load(Relaxed)).as_secs_f64(),
            backends,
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

    /// Formats them for Prometheus.
    pub fn prometheus(&self) -> String {
        let mut text = String::new();
        let mut family = |name: &str, kind: &str, help: &str, lines: &dyn Fn(&mut String)| {
            let _ = writeln!(
                text,
                "# HELP mini_ingress_{name} {help}\n# TYPE mini_ingress_{name} {kind}"
            );
            lines(&mut text);
        };
        family(
            "connections",
            "gauge",
            "Connections of clients that are open.",
            &|text| {
                let _ = writeln!(text, "mini_ingress_connections {}", self.connections);
            },
        );
        type Value = fn(&ServiceStats) -> u64;
        let of_services: [(&str, &str, Value); 3] = [
            ("requests_total", "Requests answered.", |service| {
                service.requests
            }),
            ("errors_total", "Requests that have failed.", |service| {
                service.errors
            }),
            (
                "retries_total",
                "Times that a request was tried again.",
                |service| service.retries,
            ),
        ];
        for (name, help, value) in of_services {
            family(name, "counter", help, &|text| {
                for service in &self.services {
                    let label = escaped(&service.service);
                    let _ = writeln!(
                        text,
                        "mini_ingress_{name}{{service=\"{label}\"}} {}",
                        value(service)
                    );
                }
            });
        }
        family(
            "latency_seconds",
            "histogram",
            "Time until the head of a response.",
            &|text| {
                for service in &self.services {
                    latency(text, service);
                }
            },
        );
        family(
            "backend_requests_total",
            "counter",
            "Requests given to a task.",
            &|text| {
                for service in &self.services {
                    for backend in &service.backends {
                        let _ = writeln!(
                            text,
                            "mini_ingress_backend_requests_total{{service=\"{}\",task=\"{}\"}} {}",
                            escaped(&service.service),
                            escaped(&backend.id),
                            backend.requests
                        );
                    }
                }
            },
        );
        text
    }
}

fn latency(text: &mut String, service: &ServiceStats) {
    let label = escaped(&service.service);
    let mut total = 0;
    for (at, count) in service.latency.iter().enumerate() {
        total += count;
        let end = LATENCY_CLASSES
            .get(at)
            .map_or_else(|| "+Inf".to_owned(), f64::to_string);
        let _ = writeln!(
            text,
            "mini_ingress_latency_seconds_bucket{{service=\"{label}\",le=\"{end}\"}} {total}"
        );
    }
    let _ = writeln!(
        text,
        "mini_ingress_latency_seconds_sum{{service=\"{label}\"}} {}",
        service.latency_sum
    );
    let _ = writeln!(
        text,
        "mini_ingress_latency_seconds_count{{service=\"{label}\"}} {total}"
    );
}

fn escaped(value: &str) -> String {
    value
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_latency() {
        let counters = Counters::default();
        for (status, retries, ms) in [
            (200, 0, 0),
            (200, 0, 5),
            (404, 1, 6),
            (502, 2, 10_001),
            (500, 0, 99),
        ] {
            counters.count(status >= 500, retries, Duration::from_millis(ms));
        }
        let stats = counters.stats("web", Vec::new());
        assert_eq!((stats.requests, stats.errors, stats.retries), (5, 2, 3));
        assert_eq!(stats.latency, [2, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1]);
        assert!((stats.latency_sum - 10.111).abs() < 1e-9);
    }

    #[test]
    fn what_prometheus_reads() {
        let counters = Counters::default();
        counters.count(false, 0, Duration::from_millis(7));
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
        let text = stats.prometheus();
        for line in [
            "mini_ingress_connections 3",
            "# TYPE mini_ingress_latency_seconds histogram",
            "mini_ingress_requests_total{service=\"we\\\"b\"} 1",
            "mini_ingress_latency_seconds_bucket{service=\"we\\\"b\",le=\"0.005\"} 0",
            "mini_ingress_latency_seconds_bucket{service=\"we\\\"b\",le=\"0.01\"} 1",
            "mini_ingress_latency_seconds_bucket{service=\"we\\\"b\",le=\"+Inf\"} 1",
            "mini_ingress_latency_seconds_count{service=\"we\\\"b\"} 1",
            "mini_ingress_backend_requests_total{service=\"we\\\"b\",task=\"t1\"} 1",
        ] {
            assert!(
                text.lines().any(|written| written == line),
                "{line} in\n{text}"
            );
        }
    }
}
