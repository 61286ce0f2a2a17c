//! The numbers of the first screen: a row for each site, and the usage of each service. Pure.

use std::collections::BTreeMap;

use diagnosis::Problem;
use serde::Serialize;
use telemetry::{Reply, Step};

use super::plots::Timeline;
use super::scope::recorded_name;
use super::sites::SiteRow;
use crate::board::Objects;
use crate::text::printable;

/// The part of the first screen that comes from the history.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Trends {
    /// The sites, the worst first, and then by name.
    pub sites: Vec<SiteRow>,
    /// The usage of each service in the last minute, by the ID of the service.
    pub usage: BTreeMap<String, ServiceUsage>,
    /// A sentence for each part that is missing.
    pub warnings: Vec<String>,
}

/// The mean usage of all tasks of a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct ServiceUsage {
    /// The number of processors.
    pub cpus: f64,
    /// The memory.
    pub memory_bytes: f64,
}

impl Trends {
    /// `timeline` is that of `reply`, which also lists the sites.
    pub(super) fn of(
        objects: &Objects,
        problems: &[&Problem],
        reply: &Reply,
        timeline: &Timeline<'_>,
        last_minute: &Step<'_>,
    ) -> Trends {
        let mut usage = BTreeMap::<&str, ServiceUsage>::new();
        for (name, own) in last_minute.frames.iter().flat_map(|frame| &frame.services) {
            if own.measured_ms > 0 {
                let sum = usage.entry(name).or_default();
                sum.cpus += own.cpus();
                sum.memory_bytes += own.memory_kib as f64 * 1024.0;
            }
        }

        let row = |site| SiteRow::of(site, objects, problems, timeline.steps(), last_minute);
        let mut sites: Vec<SiteRow> = reply.sites().into_iter().map(row).collect();
        sites.sort_by_key(|site| site.status);

        Trends {
            sites,
            usage: objects
                .services
                .values()
                .filter_map(|service| {
                    Some((service.id.clone(), *usage.get(recorded_name(service))?))
                })
                .collect(),
            warnings: warnings(reply),
        }
    }
}

/// Returns what is missing from a reply, ready to be shown.
pub(super) fn warnings(reply: &Reply) -> Vec<String> {
    reply
        .warnings()
        .iter()
        .map(|warning| printable(warning))
        .collect()
}
