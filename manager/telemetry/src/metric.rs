//! Metrics that are read when Prometheus asks for them, and encoded by `prometheus-client`.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

pub use prometheus_client::encoding::prometheus_text::CONTENT_TYPE;

/// The current value of one time series.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    name: String,
    help: &'static str,
    labels: Vec<(&'static str, String)>,
    value: Value,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Gauge(f64),
    Counter(f64),
    Histogram {
        sum: f64,
        count: u64,
        /// The upper bound of each bucket, and its count without the lower buckets.
        buckets: Vec<(f64, u64)>,
    },
}

impl Metric {
    /// Creates a metric whose value goes up and down.
    pub fn gauge(name: &str, help: &'static str, value: f64) -> Metric {
        Metric::new(name, help, Value::Gauge(value))
    }

    /// Creates a metric whose value only grows. Its name ends with `_total`.
    pub fn counter(name: &str, help: &'static str, value: f64) -> Metric {
        // The encoder appends the suffix.
        Metric::new(name.trim_end_matches("_total"), help, Value::Counter(value))
    }

    pub(crate) fn new(name: &str, help: &'static str, value: Value) -> Metric {
        Metric {
            name: name.to_owned(),
            help,
            labels: Vec::new(),
            value,
        }
    }

    /// Adds a label.
    pub fn label(mut self, name: &'static str, value: impl fmt::Display) -> Metric {
        self.labels.push((name, value.to_string()));
        self
    }

    /// A gauge and a counter may have the same name, except for the suffix.
    fn has_family_of(&self, other: &Metric) -> bool {
        self.name == other.name && self.value.kind().as_str() == other.value.kind().as_str()
    }
}

/// Encodes metrics in the text format of Prometheus. They may come in any order.
pub fn encode(metrics: Vec<Metric>) -> String {
    let mut families: Vec<Vec<Metric>> = Vec::new();
    for metric in metrics {
        match families
            .iter_mut()
            .rfind(|family| family[0].has_family_of(&metric))
        {
            Some(family) => family.push(metric),
            None => families.push(vec![metric]),
        }
    }

    let mut registry = Registry::default();
    registry.register_collector(Box::new(Families(families)));

    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry).expect("writing to a string can't fail");
    text
}

/// Metrics, grouped by their names. No group is empty.
#[derive(Debug)]
struct Families(Vec<Vec<Metric>>);

impl Collector for Families {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for family in &self.0 {
            let first = &family[0];
            let mut encoder =
                encoder.encode_descriptor(&first.name, first.help, None, first.value.kind())?;
            for metric in family {
                metric
                    .value
                    .encode(encoder.encode_family(&metric.labels)?)?;
            }
        }
        Ok(())
    }
}

impl Value {
    fn kind(&self) -> MetricType {
        match self {
            Value::Gauge(_) => MetricType::Gauge,
            Value::Counter(_) => MetricType::Counter,
            Value::Histogram { .. } => MetricType::Histogram,
        }
    }

    /// Whole numbers are written as `1`, not as `1.0`.
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        match self {
            Value::Gauge(value) if is_whole(*value) => encoder.encode_gauge(&(*value as u64)),
            Value::Gauge(value) => encoder.encode_gauge(value),
            Value::Counter(value) if is_whole(*value) => {
                encoder.encode_counter::<NoLabelSet, _, u64>(&(*value as u64), None)
            }
            Value::Counter(value) => encoder.encode_counter::<NoLabelSet, _, u64>(value, None),
            Value::Histogram {
                sum,
                count,
                buckets,
            } => encoder.encode_histogram::<NoLabelSet>(*sum, *count, buckets, None),
        }
    }
}

fn is_whole(value: f64) -> bool {
    value as u64 as f64 == value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_is_described_once() {
        let text = encode(vec![
            Metric::gauge("a", "Now.", 1.0).label("site", "x"),
            Metric::counter("a_total", "Ever.", 1.5),
            Metric::gauge("a", "Now.", 0.0).label("site", "y"),
        ]);

        let expected = r#"# HELP a Now.
# TYPE a gauge
a{site="x"} 1
a{site="y"} 0
# HELP a_total Ever.
# TYPE a_total counter
a_total 1.5
"#;
        assert_eq!(text, expected);
    }
}
