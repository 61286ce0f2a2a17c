//! Turns the history into lines that can be drawn. Pure.

use std::time::Duration;

use jiff::SignedDuration;
use serde::Serialize;
use spec::units::{binary, decimal};
use telemetry::{Frame, Names, Reply, SiteKey, SiteLoad, Step, Usage, Window, text};

use crate::text::printable;

/// A chart is not cut shorter than this, however young the history is.
const MIN_LENGTH: SignedDuration = SignedDuration::from_mins(5);

/// Plots with the same time axis. Times are seconds since 1970 (UTC).
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Chart {
    /// The start of each step.
    pub times: Vec<i64>,
    /// The length of a step, in seconds.
    pub step: i64,
    /// For each step, whether a node is missing from it.
    pub partial: Vec<bool>,
    /// The deployments.
    pub marks: Vec<Mark>,
    /// The plots.
    pub plots: Vec<Plot>,
}

/// A deployment on the time axis.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Mark {
    time: i64,
    label: String,
}

/// Lines with the same unit.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Plot {
    /// The name of the quantity, such as `Memory`.
    pub title: &'static str,
    /// The unit of the values.
    pub unit: Unit,
    /// The lines, the most important first.
    pub lines: Vec<Series>,
}

/// One line of a plot.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Series {
    /// The name of the line, such as `p99`.
    pub label: &'static str,
    /// The value of each step; `None` where it is not known.
    pub values: Vec<Option<f32>>,
}

/// The unit of a plot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    PerSecond,
    Share,
    Seconds,
    Bytes,
    BytesPerSecond,
    Count,
}

impl Unit {
    /// Formats a value of this unit.
    pub(crate) fn format(self, value: f32) -> String {
        match self {
            Unit::PerSecond => format!("{}/s", text::rate(value.into())),
            Unit::Share => text::percent(value.into()),
            Unit::Seconds => text::latency(Duration::try_from_secs_f32(value).unwrap_or_default()),
            Unit::Bytes => binary(value as u64),
            Unit::BytesPerSecond => format!("{}/s", decimal(value as u64)),
            Unit::Count => value.to_string(),
        }
    }
}

/// The steps of a reply, without those from before the history began.
pub(super) struct Timeline<'a> {
    reply: &'a Reply,
    steps: Vec<Step<'a>>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(reply: &'a Reply, window: &Window) -> Timeline<'a> {
        let mut steps = reply.steps(window);
        if let Some(began) = reply.began().filter(|_| reply.absent.is_empty()) {
            let start = began.min(window.time().end - MIN_LENGTH);
            let first = steps.partition_point(|step| step.time.end <= start);
            steps.drain(..first.saturating_sub(1));
        }
        Timeline { reply, steps }
    }

    pub(super) fn steps(&self) -> &[Step<'a>] {
        &self.steps
    }

    /// Returns a chart with marks for the deployments of some services.
    pub(super) fn chart(&self, plots: Vec<Plot>, services: &Names) -> Chart {
        let releases = self.reply.releases().into_iter();
        let mut marks: Vec<Mark> = releases
            .filter(|release| services.has(&release.service, None))
            .map(|release| Mark {
                time: release.time.as_second(),
                label: printable(&release.version),
            })
            .collect();
        // One deployment may change several services.
        marks.dedup_by(|later, earlier| later.label == earlier.label);
        let length = |step: &Step<'_>| step.time.end.duration_since(step.time.start).as_secs();
        Chart {
            times: self
                .steps
                .iter()
                .map(|step| step.time.start.as_second())
                .collect(),
            step: self.steps.first().map_or(0, length),
            partial: self.steps.iter().map(|step| step.is_partial).collect(),
            marks,
            plots,
        }
    }

    /// Returns the rate, the errors and the latency of some sites.
    pub(super) fn traffic(&self, is_wanted: impl Fn(&SiteKey) -> bool) -> Vec<Plot> {
        let loads: Vec<Option<SiteLoad>> = self
            .steps
            .iter()
            .map(|step| step.load(&is_wanted))
            .collect();
        let line = |label, value: fn(&SiteLoad) -> Option<f64>| {
            Series::new(label, loads.iter().map(|load| value(load.as_ref()?)))
        };
        vec![
            Plot::new(
                "Requests",
                Unit::PerSecond,
                [line("rate", |load| Some(load.per_second))],
            ),
            Plot::new(
                "Errors",
                Unit::Share,
                [line("failed", |load| load.traffic.failed_share())],
            ),
            Plot::new(
                "Latency",
                Unit::Seconds,
                [
                    line("p99", |load| Some(load.traffic.p99()?.as_secs_f64())),
                    line("p50", |load| Some(load.traffic.p50()?.as_secs_f64())),
                ],
            ),
        ]
    }

    /// Returns the plots of the usages that `select` finds in each frame, added up.
    pub(super) fn usage(&self, select: fn(&Frame) -> Vec<&Usage>) -> Vec<Plot> {
        let line =
            |label, value: &dyn Fn(&Frame, &Usage) -> Option<f64>, combine: fn(f64, f64) -> f64| {
                let of_step = |step: &Step<'_>| {
                    let usages = step.frames.iter().flat_map(|frame| {
                        select(frame).into_iter().map(move |usage| (frame, usage))
                    });
                    usages
                        .filter_map(|(frame, usage)| value(frame, usage))
                        .reduce(combine)
                };
                Series::new(label, self.steps.iter().map(of_step))
            };
        let add = |one, other| one + other;
        let sum = |label, value: fn(&Frame, &Usage) -> f64| {
            line(
                label,
                &|frame, usage| (usage.measured_ms > 0).then(|| value(frame, usage)),
                add,
            )
        };
        let count = |label, value: fn(&Usage) -> u64| {
            line(label, &|_, usage| Some(value(usage) as f64), add)
        };
        let memory = [
            sum("peak", |_, usage| usage.peak_memory_kib as f64 * 1024.0),
            // The sum has no limit if one part has none.
            sum("limit", |_, usage| {
                usage
                    .memory_limit_kib
                    .map_or(f64::INFINITY, |kib| kib as f64 * 1024.0)
            }),
        ];
        let cpu = [
            sum("peak", |_, usage| usage.peak_millicpus as f64 / 1000.0),
            sum("mean", |frame, usage| {
                frame.per_second(usage.cpu_ms) / 1000.0
            }),
        ];
        let network = [
            sum("received", |frame, usage| {
                frame.per_second(usage.received_bytes)
            }),
            sum("sent", |frame, usage| frame.per_second(usage.sent_bytes)),
        ];
        let disk = [
            sum("written", |frame, usage| {
                frame.per_second(usage.written_bytes)
            }),
            sum("read", |frame, usage| frame.per_second(usage.read_bytes)),
        ];
        let restarts = [
            count("restarts", |usage| usage.restarts),
            count("OOM kills", |usage| usage.oom_kills),
        ];
        let throttled = [line(
            "time",
            &|_, usage| Some(usage.throttled_share()),
            f64::max,
        )];
        let mut plots = vec![
            Plot::new("Memory", Unit::Bytes, memory),
            Plot::new("CPU", Unit::Share, cpu),
        ];
        let rare = [
            Plot::new("Restarts", Unit::Count, restarts),
            Plot::new("Throttling", Unit::Share, throttled),
        ];
        plots.extend(
            rare.into_iter()
                .filter(|plot| plot.values().any(|value| value > 0.0)),
        );
        plots.extend([
            Plot::new("Network", Unit::BytesPerSecond, network),
            Plot::new("Disk I/O", Unit::BytesPerSecond, disk),
        ]);
        plots
    }

    /// Returns the disk space of the only node.
    pub(super) fn disk_space(&self) -> Plot {
        let disks = self.steps.iter().map(|step| step.frames.first()?.disk);
        let used = disks.clone().map(|disk| Some(disk?.used as f64));
        let size = disks.map(|disk| Some(disk?.used as f64 + disk?.available as f64));
        Plot::new(
            "Disk space",
            Unit::Bytes,
            [Series::new("used", used), Series::new("limit", size)],
        )
    }
}

impl Plot {
    fn new(title: &'static str, unit: Unit, lines: impl Into<Vec<Series>>) -> Plot {
        Plot {
            title,
            unit,
            lines: lines.into(),
        }
    }

    /// Returns the known values of all lines.
    pub(super) fn values(&self) -> impl Iterator<Item = f32> {
        self.lines
            .iter()
            .flat_map(|line| line.values.iter().flatten().copied())
    }
}

impl Series {
    fn new(label: &'static str, values: impl Iterator<Item = Option<f64>>) -> Series {
        let values = values.map(|value| Some(value? as f32).filter(|value| value.is_finite()));
        Series {
            label,
            values: values.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use telemetry::{NodeResponse, QueryResponse, Traffic};

    use super::*;

    fn second(number: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + number).unwrap()
    }

    /// Returns a node with this many requests in each step, or a gap.
    fn node(requests: [Option<u64>; 4]) -> NodeResponse {
        let mut answer = QueryResponse::default();
        for (start, count) in (0..).step_by(10).zip(requests) {
            let Some(count) = count else {
                answer.gaps.push(second(start)..second(start + 10));
                continue;
            };
            let mut frame = Frame::starting_at(second(start));
            frame.host.measured_ms = 10_000;
            let mut traffic = Traffic::default();
            traffic.latency.add(0, count);
            frame.sites.insert(
                SiteKey {
                    site: "a".to_owned(),
                    service: "web".to_owned(),
                },
                traffic,
            );
            answer.frames.push(frame);
        }
        NodeResponse {
            id: String::new(),
            name: String::new(),
            answer,
        }
    }

    #[test]
    fn a_node_that_is_away_leaves_a_gap_and_never_a_zero() {
        let nodes = vec![
            node([Some(10), Some(0), Some(0), Some(10)]),
            node([Some(20), Some(0), None, None]),
        ];
        let reply = Reply {
            nodes,
            ..Reply::default()
        };
        let timeline = Timeline::new(
            &reply,
            &Window::plotted(second(0)..second(40), second(40), 100),
        );
        let chart = timeline.chart(timeline.traffic(|_| true), &Names::All);
        assert_eq!(
            chart.plots[0].lines[0].values,
            [Some(3.0), Some(0.0), None, Some(1.0)]
        );
        assert_eq!(chart.partial, [false, false, true, true]);
    }
}
