//! Problems of nodes: what they report themselves, and what only the leader knows. They include nodes that are being removed, wait for
//! approval, were refused or can't be drained, so that people know what to do.

use std::sync::PoisonError;

use api::v1::Problem;
use model::{NodeState, Service};
use orchestrator::{allocator, data};
use store::View;

use super::nodes;
use crate::manager::Manager;

/// The problems of all nodes. Only the leader knows them, because nodes report them again in every session.
#[derive(Default, PartialEq)]
pub(super) struct Problems(Vec<OfNode>);

#[derive(PartialEq)]
struct OfNode {
    node_id: String,
    hostname: String,
    problem: Problem,
}

impl Problems {
    /// As they are now.
    pub(super) fn of(view: &View, manager: &Manager) -> Problems {
        let mut found = manager.sessions().problems();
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
        Problems(known.chain(standing).collect())
    }

    /// Those of a node.
    pub(super) fn of_node(&self, node_id: &str) -> Vec<Problem> {
        let own = self.0.iter().filter(|known| known.node_id == node_id);
        own.map(|known| known.problem.clone()).collect()
    }

    /// The problems that affect a service, one line each; none if it is being removed.
    pub(super) fn of_service(&self, service: &Service) -> Vec<String> {
        let concerns = |known: &&OfNode| {
            let problem = &known.problem;
            !service.removing
                && (problem.about.is_empty() || problem.services.contains(&service.spec.name))
        };
        let own = self.0.iter().filter(concerns);
        own.map(|known| format!("{}: {}", known.hostname, known.problem.text))
            .collect()
    }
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
