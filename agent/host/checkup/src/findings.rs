//! The entries that follow from this host's history.

use std::collections::BTreeMap;

use diagnosis::{Object, Problem, Subject};
use engine::{COMPOSE_SERVICE_LABEL, Container, Engine, TASK_LABEL};
use jiff::Timestamp;
use telemetry::Reply;
use telemetry::findings::{self, Findings};

use crate::unchecked;

/// Returns the findings about the host, and about the containers that exist. Those of tasks are
/// left to the leader, which sees all nodes.
pub(crate) fn check(engine: &Engine, containers: &[Container]) -> Vec<Problem> {
    let now = Timestamp::now();
    let mut findings = match recorder::ask_host(engine, &findings::query(now)) {
        Ok(reply) => Findings::of(&without_namesakes(reply, containers), now),
        Err(error) => return vec![unchecked(&error)],
    };
    for finding in findings.of_services.values_mut().flatten() {
        // If the requests can't be read, the problem stays one.
        if let Some(query) = finding.visitors_query()
            && let Ok(reply) = recorder::ask_host(engine, &query)
        {
            finding.check_visitors(&reply);
        }
    }

    let of_host = findings.of_nodes.values().flatten();
    let mut problems: Vec<Problem> = of_host
        .map(|finding| finding.about(Subject::Host))
        .collect();
    let mut services = BTreeMap::<String, Vec<&Container>>::new();
    for container in containers {
        if container.own_label(TASK_LABEL).is_none() {
            services
                .entry(recorder::service_of(container))
                .or_default()
                .push(container);
        }
    }
    for (name, own) in services {
        let subject = match own[0].own_label(COMPOSE_SERVICE_LABEL) {
            Some(_) => Subject::Service(Object::new(&name, &name)),
            None => Subject::Container(Object::new(own[0].id(), own[0].name())),
        };
        for finding in findings.of_services.get(&name).into_iter().flatten() {
            let ids = own.iter().map(|container| container.id().to_owned());
            problems.push(finding.about(subject.clone()).affecting(ids));
        }
    }
    problems
}

/// Leaves out the usage of earlier containers whose names others have now. The history of a service
/// stays, because that outlives its containers.
fn without_namesakes(mut reply: Reply, containers: &[Container]) -> Reply {
    let single = containers
        .iter()
        .filter(|container| container.own_label(COMPOSE_SERVICE_LABEL).is_none());
    for container in single {
        let name = recorder::service_of(container);
        for node in &mut reply.nodes {
            let frames = &mut node.answer.frames;
            let begun = frames.partition_point(|frame| frame.start <= container.record.created);
            // It may have been created during the last of these.
            for frame in &mut frames[..begun.saturating_sub(1)] {
                frame.services.remove(&name);
            }
        }
    }
    reply
}
