//! The dashboard of a key: its applications, and the nodes on which they run.

use std::collections::{BTreeMap, BTreeSet};

use api::overview::Subject;
use api::v1::{Details, NodeSummary, Overview, SubjectRef, WatchOverviewRequest};
use futures_util::{Stream, StreamExt};
use orchestrator::keys::Intent;
use tonic::{Request, Status};

use super::{KeyApi, redact};
use crate::handlers::overview::{self, Audience};

impl KeyApi {
    pub(super) async fn overview(
        self,
        _: Request<WatchOverviewRequest>,
    ) -> Result<impl Stream<Item = Result<Overview, Status>> + Unpin, Status> {
        let seat = self.budget.take_dashboard()?;
        let messages = overview::watch(&self.manager).await?;

        let mut filter = Filter::default();
        Ok(messages.map(move |message| {
            let _held = &seat;
            Ok(filter.apply(&self.clone().refreshed()?, message?))
        }))
    }

    pub(super) async fn details(self, request: Request<SubjectRef>) -> Result<Details, Status> {
        let request = request.into_inner();
        match &request.subject {
            Some(Subject::Build(id)) if self.key.read_only && self.sees(&request) => {
                self.check(model::Build::stack_of(id), Intent::Change)?;
            }
            Some(Subject::Node(_)) => {
                return Err(Status::permission_denied(
                    "a deploy key sees no details of nodes",
                ));
            }
            _ if self.sees(&request) => {}
            _ => return Err(Status::not_found("this key has no such object")),
        }

        let audience = if self.key.read_only {
            Audience::Reader
        } else {
            Audience::Operator
        };
        let mut details = overview::details(&self.manager, request, audience).await?;
        redact::history(&self.key, &mut details.history);
        details
            .links
            .retain(|link| link.to.as_ref().is_some_and(|to| self.sees(to)));
        Ok(details)
    }

    fn sees(&self, subject: &SubjectRef) -> bool {
        match &subject.subject {
            Some(Subject::Stack(name)) => self.covers(name),
            Some(Subject::Build(id)) => self.covers(model::Build::stack_of(id)),
            Some(Subject::Service(id)) => self.has_service(id),
            Some(Subject::Task(id)) => {
                let task = self.view.tasks().get(id);
                task.is_some_and(|task| self.has_service(&task.service_id))
            }
            Some(Subject::Node(_) | Subject::Site(_) | Subject::Volume(_)) | None => false,
        }
    }
}

/// Turns the messages for an administrator into those for a key.
#[derive(Default)]
struct Filter {
    /// The IDs of all objects that the key was sent.
    sent: BTreeSet<String>,
    /// All nodes by ID, as a key sees them. One is sent when it gets a task of the key.
    nodes: BTreeMap<String, NodeSummary>,
}

impl Filter {
    fn apply(&mut self, api: &KeyApi, message: Overview) -> Overview {
        let Overview {
            complete,
            now_ms,
            nodes,
            mut services,
            mut tasks,
            mut removed,
            requests: _,
            mut volumes,
            mut certificates,
            problems,
        } = message;

        services.retain(|service| api.covers(&service.stack));
        self.sent
            .extend(services.iter().map(|service| service.id.clone()));
        tasks.retain(|task| self.sent.contains(&task.service));
        volumes.retain_mut(|volume| api.keep_volume(volume));
        certificates.retain_mut(|certificate| api.keep_certificate(certificate));

        let mut node_ids: BTreeSet<String> = tasks.iter().map(|task| task.node.clone()).collect();
        node_ids.retain(|id| !self.sent.contains(id));
        for node in nodes {
            node_ids.extend(self.sent.get(&node.id).cloned());
            self.nodes.insert(node.id.clone(), outline(node));
        }
        let nodes: Vec<NodeSummary> = node_ids
            .iter()
            .filter_map(|id| self.nodes.get(id).cloned())
            .collect();

        self.sent.extend(nodes.iter().map(|node| node.id.clone()));
        self.sent.extend(tasks.iter().map(|task| task.id.clone()));
        self.sent
            .extend(volumes.iter().map(|volume| volume.id.clone()));
        self.sent.extend(
            certificates
                .iter()
                .map(|certificate| certificate.id.clone()),
        );
        removed.retain(|id| self.sent.remove(id));

        Overview {
            complete,
            now_ms,
            nodes,
            services,
            tasks,
            removed,
            requests: None,
            volumes,
            certificates,
            problems: problems.map(|list| api.own_problems(list.into())),
        }
    }
}

/// Keeps what explains the state of a node's tasks.
fn outline(node: NodeSummary) -> NodeSummary {
    NodeSummary {
        id: node.id,
        name: node.name,
        reachable: node.reachable,
        condition: node.condition,
        ..NodeSummary::default()
    }
}
