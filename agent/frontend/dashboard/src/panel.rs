//! The details of a subject, ready to be drawn. Pure.

use api::overview::Subject;
use api::v1::{DeploymentDiff, Details, Fact, HealthResult, Link, UsageSample};
use serde::Serialize;
use spec::units::{binary, decimal};

use crate::actions::{self, Offer};
use crate::board::Objects;
use crate::text::make_printable;

/// Everything about one node, stack, service or task, except its logs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Panel {
    /// The node, stack, service or task.
    pub subject: Subject,
    /// The title of the panel, such as `Task web.1`.
    pub title: String,
    /// The facts about the subject, as names and values.
    pub facts: Vec<Fact>,
    /// The links to related subjects.
    pub links: Vec<Link>,
    /// The last results of a task's health check, the newest first.
    pub health: Vec<HealthResult>,
    /// The usage of the last hour.
    pub plots: Vec<Plot>,
    /// The deployments, the newest first.
    pub deployments: Vec<DeploymentDiff>,
    /// The actions that the viewer can run.
    pub offers: Vec<Offer>,
    /// The arguments of `minictl` for a shell, if the viewer can open one.
    pub shell: Option<Vec<String>>,
}

/// One quantity over time.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Plot {
    /// The name of the quantity, such as `Memory`.
    pub title: &'static str,
    /// `12MiB (peak 20MiB, last 14 min)`
    pub summary: String,
    /// The points of the plot, the oldest first. Both coordinates go from 0 to 1: from the first
    /// sample to the last, and from zero to the peak.
    pub points: Vec<(f32, f32)>,
}

impl Panel {
    /// Builds the panel of a subject. Without `may_act`, it offers no actions and no shell.
    pub(crate) fn of(
        subject: &Subject,
        mut details: Details,
        objects: &Objects,
        may_act: bool,
    ) -> Panel {
        let noun = match (subject, objects.is_host()) {
            (Subject::Node(_), false) => "Node",
            (Subject::Node(_), true) => "Host",
            (Subject::Stack(_), false) => "Stack",
            (Subject::Stack(_), true) => "Project",
            (Subject::Service(_), _) => "Service",
            (Subject::Task(_), false) => "Task",
            (Subject::Task(_), true) => "Container",
        };
        if let Subject::Node(id) = subject
            && let Some(node) = objects.nodes.get(id)
        {
            let of = |used, total| format!("{} of {}", binary(used), binary(total));
            details.facts.extend(node.usage.iter().flat_map(|usage| {
                [
                    Fact::new("Memory", of(usage.memory_bytes, usage.memory_total_bytes)),
                    Fact::new("Disk", of(usage.disk_bytes, usage.disk_total_bytes)),
                ]
            }));
            if !node.problem.is_empty() {
                details.facts.insert(0, Fact::new("Problem", &node.problem));
            }
        }
        details.health.reverse();
        make_printable([&mut details.title]);
        make_printable(details.facts.iter_mut().map(|fact| &mut fact.value));
        make_printable(details.links.iter_mut().map(|link| &mut link.label));
        make_printable(details.health.iter_mut().map(|health| &mut health.output));
        for deployment in &mut details.deployments {
            deployment.changes.iter_mut().for_each(shorten_digests);
            make_printable(deployment.changes.iter_mut().chain([&mut deployment.title]));
        }
        Panel {
            subject: subject.clone(),
            title: format!("{noun} {}", details.title),
            plots: plots(&details.usage),
            facts: details.facts,
            links: details.links,
            health: details.health,
            deployments: details.deployments,
            offers: if may_act {
                actions::offers(objects, subject)
            } else {
                Vec::new()
            },
            shell: actions::shell_arguments(objects, subject).filter(|_| may_act),
        }
    }
}

/// Keeps 12 of the 64 digits of each digest in a line.
pub(crate) fn shorten_digests(line: &mut String) {
    const PREFIX: &str = "@sha256:";
    let starts: Vec<usize> = line
        .rmatch_indices(PREFIX)
        .map(|(at, _)| at + PREFIX.len())
        .collect();
    for start in starts {
        if line
            .get(start..start + 64)
            .is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
        {
            line.replace_range(start + 12..start + 64, "");
        }
    }
}

fn plots(samples: &[UsageSample]) -> Vec<Plot> {
    let plots = [
        plot(
            "CPU",
            samples,
            |sample| sample.cpus,
            |cpus| format!("{:.1}%", cpus * 100.0),
        ),
        plot(
            "Memory",
            samples,
            |sample| sample.memory_bytes,
            |bytes| binary(bytes as u64),
        ),
        plot(
            "Network",
            samples,
            |sample| sample.network_bytes_per_second,
            |bytes| format!("{}/s", decimal(bytes as u64)),
        ),
        // Requests are only counted on ports that are published over HTTP. Zero would be wrong for
        // all others.
        plot(
            "Requests",
            samples,
            |sample| sample.requests_per_second,
            |rate| format!("{rate:.1}/s"),
        )
        .filter(|plot| plot.points.iter().any(|(_, rate)| *rate > 0.0)),
    ];
    plots.into_iter().flatten().collect()
}

fn plot(
    title: &'static str,
    samples: &[UsageSample],
    value: fn(&UsageSample) -> f32,
    format: fn(f32) -> String,
) -> Option<Plot> {
    let first = samples.first()?;
    let last = samples.last()?;
    let value = |sample| {
        Some(value(sample))
            .filter(|number| number.is_finite() && *number > 0.0)
            .unwrap_or(0.0)
    };
    let peak = samples.iter().map(value).fold(0.0, f32::max);
    let span_ms = (last.at_ms - first.at_ms).max(1);
    let point = |sample| (value(sample) / peak.max(f32::MIN_POSITIVE), sample);
    let points = samples
        .iter()
        .map(point)
        .map(|(y, sample)| ((sample.at_ms - first.at_ms) as f32 / span_ms as f32, y));
    Some(Plot {
        title,
        summary: format!(
            "{} (peak {}, last {} min)",
            format(value(last)),
            format(peak),
            span_ms / 60_000 + 1
        ),
        points: points.collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_shortened() {
        let mut line = format!(
            "a@sha256:{0} -> b@sha256:{0} c@sha256:ü",
            "0123456789abcdef".repeat(4)
        );
        shorten_digests(&mut line);
        assert_eq!(
            line,
            "a@sha256:0123456789ab -> b@sha256:0123456789ab c@sha256:ü"
        );
    }

    #[test]
    fn plots_are_scaled_to_their_peak_and_survive_nonsense() {
        let samples =
            [(0, 0.5), (60_000, f32::NAN), (240_000, 0.25)].map(|(at_ms, cpus)| UsageSample {
                at_ms,
                cpus,
                ..UsageSample::default()
            });
        let found = plots(&samples);
        assert_eq!(
            found.iter().map(|plot| plot.title).collect::<Vec<_>>(),
            ["CPU", "Memory", "Network"]
        );
        assert_eq!(found[0].points, [(0.0, 1.0), (0.25, 0.0), (1.0, 0.5)]);
        assert_eq!(found[0].summary, "25.0% (peak 50.0%, last 5 min)");
        assert_eq!(plots(&[]), []);
    }
}
