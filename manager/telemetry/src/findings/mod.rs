//! Turns the last day of history into entries for the list of problems. A host and a cluster use
//! the same rules. An entry states what was measured, and what happened at the same time; it never
//! claims a cause.

mod disk;
mod finding;
#[cfg(test)]
mod tests;
mod traffic;
mod usage;
mod visitors;

use std::collections::{BTreeMap, BTreeSet};

use diagnosis::Kind;
use jiff::{SignedDuration, Timestamp};

pub use finding::Finding;

use crate::query::{Query, UsageDetail};
use crate::reply::{Reply, Step};
use crate::window::{Resolution, Window};

/// The findings of a host or a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The findings of each service, by its name. The service may no longer exist.
    pub of_services: BTreeMap<String, Vec<Finding>>,
    /// The findings of each node, by its ID.
    pub of_nodes: BTreeMap<String, Vec<Finding>>,
}

/// Returns the query that [`Findings::of`] needs: the last day, with finer steps towards `now`.
pub fn query(now: Timestamp) -> Query {
    let coarse = Resolution::Coarse.floor(now - SignedDuration::from_hours(24));
    let medium = Resolution::Coarse.floor(now - SignedDuration::from_hours(1));
    let fine = Resolution::Medium.floor(now - SignedDuration::from_mins(10));
    Query {
        windows: vec![
            Window::of_frames(coarse..medium, Resolution::Coarse),
            Window::of_frames(medium..fine, Resolution::Medium),
            Window::of_frames(fine..Resolution::Fine.floor(now), Resolution::Fine),
        ],
        usage: UsageDetail::UnderPressure,
        ..Query::default()
    }
}

impl Findings {
    /// Examines the reply to the [`query`] for the same time. Anybody can send requests that are
    /// slow or fail, so the caller then has to [check the visitors](Finding::check_visitors).
    pub fn of(reply: &Reply, now: Timestamp) -> Findings {
        let windows = query(now).windows;
        let steps: Vec<Step<'_>> = windows
            .iter()
            .flat_map(|window| reply.steps(window))
            .collect();
        let releases = reply.releases();

        let mut of_services = BTreeMap::<String, Vec<Finding>>::new();
        let mut add = |service: &String, finding: Option<Finding>| {
            if let Some(finding) = finding {
                of_services
                    .entry(service.clone())
                    .or_default()
                    .push(finding);
            }
        };

        let mut slow_services = BTreeSet::new();
        for (key, samples) in traffic::by_site(&steps) {
            let mut slowdown = traffic::slowdown(key, &samples, &releases, now);
            if let Some(slowdown) = &mut slowdown {
                slow_services.insert(&key.service);
                if let Some(throttling) = usage::throttling(&key.service, &steps, now) {
                    slowdown.cause += &format!("; {}", throttling.cause);
                }
            }
            add(&key.service, slowdown);
            add(&key.service, traffic::errors(key, &samples, now));
        }

        let services: BTreeSet<&String> = reply
            .frames()
            .flat_map(|frame| frame.services.keys())
            .collect();
        for service in services {
            add(service, usage::oom_kills(service, reply, now));
            if !slow_services.contains(service) {
                add(service, usage::throttling(service, &steps, now));
            }
        }

        let of_nodes = reply.nodes.iter().map(|node| {
            let failure = node.answer.failure.iter().map(|why| Finding {
                kind: Kind::Incident,
                requests: None,
                cause: format!("it can't record its history: {why}"),
                advice: "recording goes on by itself when the cause is removed".to_owned(),
            });
            let forecast = disk::forecast(&node.answer.frames, &steps, now);
            (node.id.clone(), failure.chain(forecast).collect())
        });
        Findings {
            of_services,
            of_nodes: of_nodes.collect(),
        }
    }
}
