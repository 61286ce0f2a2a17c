//! The numbers of the first screen: a card for each site, and the usage of each service. Pure.

use std::collections::BTreeMap;

use api::overview::Subject;
use serde::Serialize;
use telemetry::{Names, Reply, SiteInfo, Step, text};

use super::plots::{Chart, Timeline};
use super::scope::{recorded_name, service_named};
use crate::board::Objects;
use crate::text::printable;

/// The part of the first screen that comes from the history.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Trends {
    /// The sites, by name.
    pub sites: Vec<SiteCard>,
    /// The usage of each service in the last minute, by the ID of the service.
    pub usage: BTreeMap<String, ServiceUsage>,
    /// A sentence for each part that is missing.
    pub warnings: Vec<String>,
}

/// A site with its numbers.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SiteCard {
    /// The name of the site.
    pub name: String,
    /// Its URL, which has a `*` if it serves many host names.
    pub url: String,
    /// The name of its service.
    pub service_name: String,
    /// That service, if the board has it.
    pub service: Option<Subject>,
    /// The last minute, such as `12.0/s · 0% errors · p50 3.1ms · p99 40ms`.
    pub summary: String,
    /// The plots of its rate, errors and latency.
    pub chart: Chart,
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
        let card = |site: &SiteInfo| {
            let service = &site.key.service;
            let plots = timeline.traffic(|key| key.site == site.key.site);
            SiteCard {
                name: printable(&site.key.site),
                url: printable(&site.url()),
                service_name: printable(service),
                service: service_named(objects, service)
                    .map(|found| Subject::Service(found.id.clone())),
                summary: summary(site, last_minute),
                chart: timeline.chart(plots, &Names::Services([service.clone()].into())),
            }
        };
        Trends {
            sites: reply.sites().into_iter().map(card).collect(),
            usage: objects
                .services
                .values()
                .filter_map(|service| {
                    Some((
                        service.id.clone(),
                        *usage.get(recorded_name(objects, service))?,
                    ))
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

fn summary(site: &SiteInfo, last_minute: &Step<'_>) -> String {
    let Some(load) = last_minute.load(|key| key.site == site.key.site) else {
        return "no numbers for the last minute".to_owned();
    };
    match (
        load.traffic.failed_share(),
        load.traffic.p50(),
        load.traffic.p99(),
    ) {
        (Some(errors), Some(p50), Some(p99)) => format!(
            "{}/s · {} errors · p50 {} · p99 {}",
            text::rate(load.per_second),
            text::percent(errors),
            text::latency(p50),
            text::latency(p99)
        ),
        _ => "no requests in the last minute".to_owned(),
    }
}
