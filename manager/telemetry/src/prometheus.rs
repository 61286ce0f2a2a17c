//! The same numbers in the text format of Prometheus.

use std::fmt::Write as _;
use std::time::Duration;

use crate::frame::{Frame, SiteKey, Traffic, Usage};
use crate::latency::BOUNDS_US;

/// A metric that both services and hosts have.
struct Family {
    /// Its name for services, which ends with `_total` if it is a counter.
    name: &'static str,
    help: &'static str,
    value: fn(&Usage) -> Option<f64>,
}

const USAGE: [Family; 10] = [
    Family {
        name: "service_cpu_seconds_total",
        help: "Processor time used.",
        value: |usage| Some(usage.cpu_ms as f64 / 1000.0),
    },
    Family {
        name: "service_cpu_throttled_seconds_total",
        help: "Time in which a CPU limit held a container back.",
        value: |usage| Some(usage.throttled_ms as f64 / 1000.0),
    },
    Family {
        name: "service_memory_bytes",
        help: "Memory in use, without the page cache that can be dropped.",
        value: |usage| (usage.measured_ms > 0).then_some(usage.memory_kib as f64 * 1024.0),
    },
    Family {
        name: "service_memory_limit_bytes",
        help: "Memory that may be used.",
        value: |usage| Some(usage.memory_limit_kib? as f64 * 1024.0),
    },
    Family {
        name: "service_oom_kills_total",
        help: "Processes of containers that were killed for lack of memory.",
        value: |usage| Some(usage.oom_kills as f64),
    },
    Family {
        name: "service_restarts_total",
        help: "Restarts of containers.",
        value: |usage| Some(usage.restarts as f64),
    },
    Family {
        name: "service_network_receive_bytes_total",
        help: "Bytes received from the network.",
        value: |usage| Some(usage.received_bytes as f64),
    },
    Family {
        name: "service_network_transmit_bytes_total",
        help: "Bytes sent to the network.",
        value: |usage| Some(usage.sent_bytes as f64),
    },
    Family {
        name: "service_disk_read_bytes_total",
        help: "Bytes read from disks.",
        value: |usage| Some(usage.read_bytes as f64),
    },
    Family {
        name: "service_disk_written_bytes_total",
        help: "Bytes written to disks.",
        value: |usage| Some(usage.written_bytes as f64),
    },
];

/// Formats the metrics of a host. Gauges come from its `newest` frame, and counters from the
/// `total` of its frames.
pub fn text(newest: &Frame, total: &Frame) -> String {
    let mut page = Page::default();
    for Family { name, help, value } in USAGE {
        let (kind, frame) = if name.ends_with("_total") {
            ("counter", total)
        } else {
            ("gauge", newest)
        };
        page.begin(&name.replacen("service_", "host_", 1), kind, help);
        if let Some(value) = value(&frame.host) {
            page.sample("", value);
        }
        page.begin(name, kind, help);
        for (service, usage) in &frame.services {
            if let Some(value) = value(usage) {
                page.sample(&format!("{{service=\"{}\"}}", escaped(service)), value);
            }
        }
    }
    if let Some(disk) = newest.disk {
        page.begin(
            "host_disk_used_bytes",
            "gauge",
            "Space in use on the disk of the data root.",
        );
        page.sample("", disk.used as f64);
        page.begin(
            "host_disk_available_bytes",
            "gauge",
            "Free space on the disk of the data root.",
        );
        page.sample("", disk.available as f64);
    }
    page.begin("site_requests_total", "counter", "Requests answered.");
    for (key, traffic) in &total.sites {
        page.sample(&format!("{{{}}}", labels(key)), traffic.requests() as f64);
    }
    page.begin("site_errors_total", "counter", "Requests that have failed.");
    for (key, traffic) in &total.sites {
        page.sample(&format!("{{{}}}", labels(key)), traffic.failed as f64);
    }
    page.begin(
        "site_latency_seconds",
        "histogram",
        "Time until the head of a response.",
    );
    for (key, traffic) in &total.sites {
        page.histogram(&labels(key), traffic);
    }
    page.text
}

/// Escapes the value of a label.
pub fn escaped(value: &str) -> String {
    value
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n")
}

fn labels(key: &SiteKey) -> String {
    format!(
        "service=\"{}\",site=\"{}\"",
        escaped(&key.service),
        escaped(&key.site)
    )
}

#[derive(Default)]
struct Page {
    text: String,
    /// The name of the metric that is being written.
    name: String,
}

impl Page {
    fn begin(&mut self, name: &str, kind: &str, help: &str) {
        self.name = format!("mini_{name}");
        let _ = writeln!(self.text, "# HELP {0} {help}\n# TYPE {0} {kind}", self.name);
    }

    /// Writes a line. `suffix` follows the metric's name, and has the labels.
    fn sample(&mut self, suffix: &str, value: f64) {
        let _ = writeln!(self.text, "{}{suffix} {value}", self.name);
    }

    /// Writes every second bucket from 1 ms to about a minute, because each is a time series.
    fn histogram(&mut self, labels: &str, traffic: &Traffic) {
        let count = traffic.requests();
        let bounds = BOUNDS_US.into_iter().step_by(2);
        for micros in bounds.filter(|micros| (1000..=63_000_000).contains(micros)) {
            let within = count - traffic.latency.count_above(Duration::from_micros(micros));
            let seconds = micros as f64 / 1e6;
            self.sample(
                &format!("_bucket{{{labels},le=\"{seconds}\"}}"),
                within as f64,
            );
        }
        self.sample(&format!("_bucket{{{labels},le=\"+Inf\"}}"), count as f64);
        self.sample(
            &format!("_sum{{{labels}}}"),
            traffic.latency_sum_us as f64 / 1e6,
        );
        self.sample(&format!("_count{{{labels}}}"), count as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let text = text(&Frame::default(), &total);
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
