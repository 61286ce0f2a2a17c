//! The usage and the traffic of a host as metrics for Prometheus.

use std::time::Duration;

use crate::frame::{Frame, Traffic, Usage};
use crate::latency::BOUNDS_US;
use crate::metric::{Metric, Value};

/// A metric that both services and hosts have.
struct Family {
    /// The end of its name, which has `_total` if it is a counter.
    name: &'static str,
    help: &'static str,
    value: fn(&Usage) -> Option<f64>,
}

const USAGE: [Family; 10] = [
    Family {
        name: "cpu_seconds_total",
        help: "Processor time used.",
        value: |usage| Some(usage.cpu_ms as f64 / 1000.0),
    },
    Family {
        name: "cpu_throttled_seconds_total",
        help: "Time in which a CPU limit held a container back.",
        value: |usage| Some(usage.throttled_ms as f64 / 1000.0),
    },
    Family {
        name: "memory_bytes",
        help: "Memory in use, without the page cache that can be dropped.",
        value: |usage| (usage.measured_ms > 0).then_some(usage.memory_kib as f64 * 1024.0),
    },
    Family {
        name: "memory_limit_bytes",
        help: "Memory that may be used.",
        value: |usage| Some(usage.memory_limit_kib? as f64 * 1024.0),
    },
    Family {
        name: "oom_kills_total",
        help: "Processes of containers that were killed for lack of memory.",
        value: |usage| Some(usage.oom_kills as f64),
    },
    Family {
        name: "restarts_total",
        help: "Restarts of containers.",
        value: |usage| Some(usage.restarts as f64),
    },
    Family {
        name: "network_receive_bytes_total",
        help: "Bytes received from the network.",
        value: |usage| Some(usage.received_bytes as f64),
    },
    Family {
        name: "network_transmit_bytes_total",
        help: "Bytes sent to the network.",
        value: |usage| Some(usage.sent_bytes as f64),
    },
    Family {
        name: "disk_read_bytes_total",
        help: "Bytes read from disks.",
        value: |usage| Some(usage.read_bytes as f64),
    },
    Family {
        name: "disk_written_bytes_total",
        help: "Bytes written to disks.",
        value: |usage| Some(usage.written_bytes as f64),
    },
];

/// Returns the metrics of a host. Gauges come from its `newest` frame, and counters from the
/// `total` of its frames.
pub fn metrics(newest: &Frame, total: &Frame) -> Vec<Metric> {
    let mut metrics = Vec::new();
    for family in USAGE {
        let frame = if family.is_counter() { total } else { newest };
        metrics.extend(family.metric("host", &frame.host));
        for (service, usage) in &frame.services {
            let metric = family.metric("service", usage);
            metrics.extend(metric.map(|metric| metric.label("service", service)));
        }
    }

    if let Some(disk) = newest.disk {
        metrics.extend([
            Metric::gauge(
                "mini_host_disk_used_bytes",
                "Space in use on the disk of the data root.",
                disk.used as f64,
            ),
            Metric::gauge(
                "mini_host_disk_available_bytes",
                "Free space on the disk of the data root.",
                disk.available as f64,
            ),
        ]);
    }

    for (key, traffic) in &total.sites {
        for metric in [
            Metric::counter(
                "mini_site_requests_total",
                "Requests answered.",
                traffic.requests() as f64,
            ),
            Metric::counter(
                "mini_site_errors_total",
                "Requests that have failed.",
                traffic.failed as f64,
            ),
            Metric::new(
                "mini_site_latency_seconds",
                "Time until the head of a response.",
                latency(traffic),
            ),
        ] {
            metrics.push(
                metric
                    .label("service", &key.service)
                    .label("site", &key.site),
            );
        }
    }
    metrics
}

impl Family {
    fn is_counter(&self) -> bool {
        self.name.ends_with("_total")
    }

    fn metric(&self, subject: &str, usage: &Usage) -> Option<Metric> {
        let name = format!("mini_{subject}_{}", self.name);
        let value = (self.value)(usage)?;
        Some(if self.is_counter() {
            Metric::counter(&name, self.help, value)
        } else {
            Metric::gauge(&name, self.help, value)
        })
    }
}

/// Takes every second bucket from 1 ms to about a minute, because each is a time series.
fn latency(traffic: &Traffic) -> Value {
    let count = traffic.requests();
    let bounds = BOUNDS_US.into_iter().step_by(2);

    let mut buckets = Vec::new();
    let mut remaining = count;
    for micros in bounds.filter(|micros| (1000..=63_000_000).contains(micros)) {
        let above = traffic.latency.count_above(Duration::from_micros(micros));
        buckets.push((micros as f64 / 1e6, remaining - above));
        remaining = above;
    }

    Value::Histogram {
        sum: traffic.latency_sum_us as f64 / 1e6,
        count,
        buckets,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::SiteKey;
    use crate::metric::encode;

    #[test]
    fn a_bucket_includes_its_bound() {
        let mut total = Frame::default();
        let key = SiteKey {
            site: "a".to_owned(),
            service: "w\"b".to_owned(),
        };
        let traffic = total.sites.entry(key).or_default();
        traffic.count(Duration::from_micros(5000), false);
        traffic.count(Duration::from_micros(5001), true);
        let text = encode(metrics(&Frame::default(), &total));
        for line in [
            r#"mini_site_errors_total{service="w\"b",site="a"} 1"#,
            r#"mini_site_latency_seconds_bucket{service="w\"b",site="a",le="0.004"} 0"#,
            r#"mini_site_latency_seconds_bucket{service="w\"b",site="a",le="0.005"} 1"#,
            r#"mini_site_latency_seconds_bucket{service="w\"b",site="a",le="0.0063"} 2"#,
            r#"mini_site_latency_seconds_sum{service="w\"b",site="a"} 0.010001"#,
        ] {
            assert!(
                text.lines().any(|written| written == line),
                "{line}\n{text}"
            );
        }
    }
}
