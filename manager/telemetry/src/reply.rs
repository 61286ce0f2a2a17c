//! The answers of the nodes, and how they add up.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use jiff::Timestamp;
use model::CertificateSummary;
use model::http::Site;
use serde::{Deserialize, Serialize};

use crate::frame::{Frame, Release, SiteKey, Traffic};
use crate::query::{Names, Selection};
use crate::requests::{Group, Request, RequestPage, merge_groups};
use crate::window::Window;

/// The answer of one host to a [`Query`](crate::Query).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct QueryResponse {
    /// The time at which the host began to record; `None` if it never has.
    pub began: Option<Timestamp>,
    /// Whether the windows of the query begin before the history does.
    pub begins_late: bool,
    /// The reason why the host can't record now.
    pub failure: Option<String>,
    /// A frame for each step in which something was measured, the oldest first.
    pub frames: Vec<Frame>,
    /// The times after `began` that were not measured, or only in part.
    pub gaps: Vec<Range<Timestamp>>,
    /// The requests that were asked for.
    pub requests: RequestPage,
}

/// The answers of all nodes, or of the only host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Reply {
    /// The nodes that have answered.
    pub nodes: Vec<NodeResponse>,
    /// The nodes that have not. All that they have recorded is missing.
    pub absent: Vec<UnreachableNode>,
    /// The sites of the cluster.
    pub cluster_sites: Vec<SiteInfo>,
}

/// An answer with the node that has given it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeResponse {
    /// The ID of the node.
    pub id: String,
    /// The name of the node.
    pub name: String,
    /// The answer of the node.
    pub answer: QueryResponse,
}

/// A node that has not answered. It is displayed as a warning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreachableNode {
    /// The name of the node.
    pub node: String,
    /// The reason, such as `it is down`.
    pub reason: String,
}

/// A time in which a node has not recorded. It is displayed as a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap<'a> {
    /// The name of the node.
    pub node: &'a str,
    /// The time, widened to whole frames.
    pub time: Range<Timestamp>,
}

/// A site that exists now.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SiteInfo {
    /// The names of the site and of its service.
    pub key: SiteKey,
    /// Whether it is served over HTTPS.
    pub has_tls: bool,
    /// The host names that it serves or redirects.
    pub hosts: Vec<String>,
    /// Whether its visitors get a maintenance page.
    pub is_in_maintenance: bool,
}

/// The frames that the nodes have for one step of a window.
#[derive(Clone, Debug)]
pub struct Step<'a> {
    /// The time of the step.
    pub time: Range<Timestamp>,
    /// At most one frame of each node.
    pub frames: Vec<&'a Frame>,
    /// Whether a node is missing, so that sums may be too low.
    pub is_partial: bool,
}

/// The requests of some sites on all nodes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SiteLoad {
    /// The sum of the requests.
    pub traffic: Traffic,
    /// The mean number of requests per second.
    pub per_second: f64,
}

impl Reply {
    /// Returns the sites of the cluster, in order.
    pub fn sites(&self) -> BTreeSet<&SiteInfo> {
        self.cluster_sites.iter().collect()
    }

    /// Returns the time at which the first node began to record.
    pub fn began(&self) -> Option<Timestamp> {
        self.nodes.iter().filter_map(|node| node.answer.began).min()
    }

    /// Returns the frames of all nodes.
    pub fn frames(&self) -> impl Iterator<Item = &Frame> {
        self.nodes.iter().flat_map(|node| &node.answer.frames)
    }

    /// Returns the releases in the frames, the oldest first.
    pub fn releases(&self) -> BTreeSet<&Release> {
        self.frames().flat_map(|frame| &frame.releases).collect()
    }

    /// Returns the gaps of all nodes that have answered.
    pub fn gaps(&self) -> impl Iterator<Item = Gap<'_>> {
        self.nodes.iter().flat_map(|node| {
            let times = node.answer.gaps.iter().cloned();
            times.map(|time| Gap {
                node: &node.name,
                time,
            })
        })
    }

    /// Returns the requests that the nodes have listed, the oldest first, each with its node.
    pub fn requests(&self) -> Vec<(&NodeResponse, &Request)> {
        let mut all = Vec::new();
        for node in &self.nodes {
            let oldest_first = node.answer.requests.listed.iter().rev();
            all.extend(oldest_first.map(|request| (node, request)));
        }
        all.sort_by_key(|(_, request)| request.time);
        all
    }

    /// Returns the groups of requests. Those with the most failures come first, then the slowest.
    pub fn groups(&self) -> Vec<(Group, Traffic)> {
        merge_groups(self.nodes.iter().map(|node| &node.answer.requests))
    }

    /// Returns a sentence for each part that is missing from the reply.
    pub fn warnings(&self) -> Vec<String> {
        /// More gaps than this are only counted.
        const MAX_GAPS: usize = 5;
        let mut warnings: Vec<String> =
            self.absent.iter().map(UnreachableNode::to_string).collect();
        warnings.extend(self.gaps().take(MAX_GAPS).map(|gap| gap.to_string()));
        if let further @ 1.. = self.gaps().skip(MAX_GAPS).count() {
            warnings.push(format!("further gaps in the history: {further}"));
        }

        let began = self.began();
        for node in &self.nodes {
            warnings.extend(node.lateness(began));
            let failure = node.answer.failure.iter();
            warnings.extend(
                failure.map(|why| format!("{} can't record its history: {why}", node.name)),
            );
            let of_requests = node.answer.requests.warning.iter();
            warnings.extend(of_requests.map(|warning| format!("{}: {warning}", node.name)));
        }

        warnings
    }

    /// Returns the steps of a window that the query had.
    pub fn steps(&self, window: &Window) -> Vec<Step<'_>> {
        window.steps().map(|time| self.step(time)).collect()
    }

    fn step(&self, time: Range<Timestamp>) -> Step<'_> {
        let frames = self.nodes.iter().filter_map(|node| {
            let frames = &node.answer.frames;
            let found = frames.binary_search_by_key(&time.start, |frame| frame.start);
            frames.get(found.ok()?)
        });
        let overlaps = |gap: Gap<'_>| gap.time.start < time.end && time.start < gap.time.end;
        Step {
            frames: frames.collect(),
            is_partial: !self.absent.is_empty() || self.gaps().any(overlaps),
            time,
        }
    }
}

impl NodeResponse {
    /// Returns a warning if the node lacks a time that the first node has. It may have joined
    /// later, or lost its files.
    fn lateness(&self, first_began: Option<Timestamp>) -> Option<String> {
        let first_began = first_began.filter(|_| self.answer.begins_late)?;
        match self.answer.began {
            Some(began) if began.duration_since(first_began).as_mins() < 1 => None,
            Some(began) => Some(format!(
                "the history of {} begins only at {began:.0}",
                self.name
            )),
            None => Some(format!("{} has no history yet", self.name)),
        }
    }
}

impl Step<'_> {
    /// Adds up the requests of some sites. Returns `None` if that is not known: no node has served
    /// them, or all their requests may have gone to a node that is missing.
    pub fn load(&self, is_wanted: impl Fn(&SiteKey) -> bool) -> Option<SiteLoad> {
        let mut sum: Option<SiteLoad> = None;
        for frame in &self.frames {
            for (_, traffic) in frame.sites.iter().filter(|(key, _)| is_wanted(key)) {
                let load = sum.get_or_insert_default();
                load.traffic.include(traffic);
                load.per_second += frame.per_second(traffic.requests());
            }
        }
        sum.filter(|load| !self.is_partial || load.traffic.requests() > 0)
    }
}

impl SiteInfo {
    /// Describes a site of a service.
    pub fn of(service: &str, site: &Site) -> SiteInfo {
        SiteInfo {
            key: SiteKey {
                site: site.name(),
                service: service.to_owned(),
            },
            has_tls: site.tls_port().is_some(),
            hosts: site.rules.names().cloned().collect(),
            is_in_maintenance: !site.rules.options.maintenance.is_empty(),
        }
    }

    /// Returns whether the site is selected now, by any of its host names.
    pub fn is_in(&self, selection: &Selection, now: Timestamp) -> bool {
        let has = |name: &String| selection.has(&self.key.service, Some(name), now);
        has(&self.key.site)
            || (matches!(selection.names, Names::Typed(_)) && self.hosts.iter().any(has))
    }

    /// Returns the site's URL. It has a `*` if the site serves many host names.
    pub fn url(&self) -> String {
        let scheme = if self.has_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.key.site)
    }

    /// Returns the site's certificate. Of several, it is the one that needs attention first.
    pub fn certificate<'a>(&self, all: &'a [CertificateSummary]) -> Option<&'a CertificateSummary> {
        let covers = |name: &String, host: &String| match name.strip_prefix("*.") {
            Some(parent) => host.split_once('.').is_some_and(|(_, rest)| rest == parent),
            None => name == host,
        };
        let is_for_hosts = |certificate: &CertificateSummary| {
            let mut names = certificate.names.iter();
            names.any(|name| self.hosts.iter().any(|host| covers(name, host)))
        };
        all.iter()
            .filter(|certificate| self.has_tls && certificate.services.contains(&self.key.service))
            .min_by_key(|certificate| {
                (
                    !is_for_hosts(certificate),
                    certificate.problem.is_empty(),
                    certificate.ends_at,
                )
            })
    }
}

impl fmt::Display for UnreachableNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the records of {} are missing: {}",
            self.node, self.reason
        )
    }
}

impl fmt::Display for Gap<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { start, end } = self.time;
        write!(
            f,
            "the history of {} has a gap between {start:.0} and {end:.0}",
            self.node
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_lacks_the_history_of_the_others_is_named() {
        let node = |name: &str, began: Option<i64>| NodeResponse {
            id: name.to_owned(),
            name: name.to_owned(),
            answer: QueryResponse {
                began: began.map(|second| Timestamp::from_second(second).unwrap()),
                begins_late: true,
                failure: began.is_none().then(|| "disk full".to_owned()),
                ..QueryResponse::default()
            },
        };
        let nodes = vec![
            node("a", Some(0)),
            node("b", Some(10)),
            node("c", Some(600)),
            node("d", None),
        ];
        let expected = [
            "the history of c begins only at 1970-01-01T00:10:00Z",
            "d has no history yet",
            "d can't record its history: disk full",
        ];
        assert_eq!(
            Reply {
                nodes,
                ..Reply::default()
            }
            .warnings(),
            expected
        );
    }
}
