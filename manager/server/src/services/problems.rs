//! Problems of nodes: what they report themselves, and what only the leader knows. They include
//! nodes that are being removed, wait for approval, were refused or can't be drained, so that
//! people know what to do.

use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::time::Instant;

use api::v1::Problem;
use model::{Availability, NodeState, Service};
use orchestrator::{allocator, data, volumes};
use store::View;

use super::{certificates, nodes};
use crate::clock::now_ms;
use crate::dispatcher::{ACK_DEADLINE, covered};
use crate::manager::Manager;

/// The problems of all nodes. Only the leader knows them, because nodes report them again in every
/// session.
#[derive(Default)]
pub(super) struct Problems {
    of_nodes: Vec<OfNode>,
    /// By service ID: those of its certificate and its volumes, each with its kind.
    of_services: BTreeMap<String, Vec<(&'static str, String)>>,
    /// The version up to which all nodes that answer have reported their problems.
    reported_up_to: u64,
}

#[derive(PartialEq)]
struct OfNode {
    node_id: String,
    hostname: String,
    problem: Problem,
}

impl Problems {
    /// As they are now.
    pub(super) fn of(view: &View, manager: &Manager) -> Problems {
        // This comes first, because a node reports its problems before its version.
        let reported_up_to = covered(manager, view).of_reachable(view);
        let mut found = manager.sessions().problems();
        found.extend(manager.sessions().laggards().overdue(Instant::now()).map(|id| own(id, format!(
"has not applied changes to services for over {} s, so updates no longer wait for it, and requests through it may fail: see the log of its minid", ACK_DEADLINE.as_secs()))));
        found.extend(view.nodes().iter().filter_map(|node| {
            Some(own(
                &node.id,
                format!(
                    "its disk is {}, so it gets no new tasks: run `minictl doctor` there",
                    node.disk_fault()?
                ),
            ))
        }));
        {
            let topology = manager.dispatcher().topology().read();
            let topology = topology.unwrap_or_else(PoisonError::into_inner);
            let displaced = topology.address_owners().displaced();
            found.extend(displaced.filter_map(|(node, other)| {
                Some((node.to_owned(), displaced_by(view, node, other)?))
            }));
        }
        let known = found.into_iter().filter_map(|(node_id, mut problem)| {
            let node = view.nodes().get(&node_id)?;
            problem.services = affected(view, &problem.about);
            let is_there = node.status.state() == NodeState::Ready;
            is_there.then(|| OfNode {
                node_id,
                hostname: node.description.hostname.clone(),
                problem,
            })
        });
        let policies = volumes::Policies::of(view);
        // Whether it is there or not.
        let mut refused = manager.sessions().refused();
        let standing = view.nodes().iter().flat_map(|node| {
            let turned_away = refused.remove(&node.id);
            let texts = [nodes::unfinished(node), nodes::waits(node), turned_away];
            let kept = data::kept_by_drain(view, node);
            texts
                .into_iter()
                .flatten()
                .chain(kept)
                .chain(volumes::node_problems(view, &policies, node, now_ms()))
                .map(move |text| OfNode {
                    node_id: node.id.clone(),
                    hostname: node.description.hostname.clone(),
                    problem: Problem {
                        about: vec![node.id.clone()],
                        text,
                        ..Problem::default()
                    },
                })
        });
        let mut certificates = certificates::summaries(view);
        certificates.retain(|it| !it.problem.is_empty());
        let of_services = view.services().iter().filter_map(|service| {
            let own = certificates
                .iter()
                .filter(|it| it.services.contains(&service.spec.name));
            let mut found = Vec::from_iter(own.map(|it| ("certificate", it.problem.clone())));
            let of_volumes = volumes::service_problems(view, &policies, service, now_ms());
            found.extend(of_volumes.into_iter().map(|text| ("volume", text)));
            (!found.is_empty()).then(|| (service.id.clone(), found))
        });
        Problems {
            of_nodes: known.chain(standing).collect(),
            of_services: of_services.collect(),
            reported_up_to,
        }
    }

    /// Whether both name the same problems.
    pub(super) fn is_same(&self, other: &Problems) -> bool {
        self.of_nodes == other.of_nodes && self.of_services == other.of_services
    }

    /// The alerts of a service that don't keep its tasks from running.
    pub(super) fn alerts_of(&self, service: &Service) -> Vec<(&'static str, String)> {
        self.of_services
            .get(&service.id)
            .cloned()
            .unwrap_or_default()
    }

    /// Whether the nodes have tried to publish the ports of a service as it is now.
    pub(super) fn are_current(&self, service: &Service) -> bool {
        !allocator::publishes(&service.spec) || service.meta.version <= self.reported_up_to
    }

    /// Those of a node.
    pub(super) fn of_node(&self, node_id: &str) -> Vec<Problem> {
        let own = self
            .of_nodes
            .iter()
            .filter(|known| known.node_id == node_id);
        own.map(|known| known.problem.clone()).collect()
    }

    /// The problems that affect a service, one line each; none if it is being removed.
    pub(super) fn of_service(&self, view: &View, service: &Service) -> Vec<String> {
        let concerns = |known: &&OfNode| {
            let is_general = known.problem.about.is_empty();
            if service.removing
                || !(is_general || known.problem.services.contains(&service.spec.name))
            {
                return false;
            }
            let node = view.nodes().get(&known.node_id);
            let is_drained =
                node.is_some_and(|node| node.spec.availability() == Availability::Drain);
            let mut tasks = view.tasks_on(&known.node_id);
            (!is_drained && (!is_general || allocator::publishes(&service.spec)))
                || tasks.any(|task| task.service_id == service.id && task.is_wanted())
        };
        let mut nodes = BTreeMap::<&str, Vec<&str>>::new();
        for known in self.of_nodes.iter().filter(concerns) {
            nodes
                .entry(&known.problem.text)
                .or_default()
                .push(&known.hostname);
        }
        nodes
            .into_iter()
            .map(|(text, nodes)| format!("{}: {text}", nodes.join(", ")))
            .collect()
    }
}

/// A problem that concerns only the node itself.
fn own(node: &str, text: String) -> (String, Problem) {
    let about = vec![node.to_owned()];
    (
        node.to_owned(),
        Problem {
            about,
            text,
            ..Problem::default()
        },
    )
}

fn displaced_by(view: &View, node: &str, other: &str) -> Option<Problem> {
    let (node, other) = (view.nodes().get(node)?, view.nodes().get(other)?);
    Some(Problem {
        about: vec![node.id.clone()],
        text: format!(
            "node {} ({}) has the same address, {}, and is reached there instead: give each node its own address, with \
             --advertise-addr when it joins",
            other.description.hostname, other.id, node.status.address
        ),
        ..Problem::default()
    })
}

/// The names of the services that a problem with services or networks affects.
fn affected(view: &View, about: &[String]) -> Vec<String> {
    let is_concerned = |service: &Service| {
        about.iter().any(|about| match view.networks().get(about) {
            Some(network) => {
                let names = [about.as_str(), network.spec.name.as_str()];
                allocator::attached_networks(&service.spec.task).any(|it| names.contains(&it))
            }
            None => service.id == *about || service.spec.name == *about,
        })
    };
    let services = view.services().iter();
    let services = services.filter(|service| is_concerned(service));
    services.map(|service| service.spec.name.clone()).collect()
}
