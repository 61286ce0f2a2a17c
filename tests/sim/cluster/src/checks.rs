//! The rules for a cluster whose transition is over.

use std::collections::BTreeSet;

use api::v1::*;
use model::{NodeRole, TaskState};

use crate::operator::{Operator, SERVICE, WORKER, send};
use crate::requests::is_ready;
use crate::runtime;

/// Faults that a retry or a repair would hide, and the words by which the log shows them.
const HIDDEN_FAULTS: [(&str, &str); 3] = [
    (
        "a node that works was marked as down",
        "heartbeat timed out",
    ),
    ("a manager has failed", "this manager had to stop"),
    (
        "a change of the managers has not waited for the previous one",
        "another change of the managers is under way",
    ),
];

pub(crate) async fn after_transition(operator: &Operator<'_>) {
    let cluster = operator.cluster;
    cluster
        .until("each node is ready and has its role", async |_| {
            nodes_have_settled(operator).await
        })
        .await;
    cluster
        .until("each node runs its tasks and no others", async |_| {
            tasks_have_settled(operator).await
        })
        .await;
    assert!(
        cluster.containers(WORKER).contains(&operator.task),
        "a task was replaced without a reason"
    );

    let log = runtime::log();
    for (fault, words) in HIDDEN_FAULTS {
        assert!(!log.contains(words), "{fault}");
    }
}

async fn nodes_have_settled(operator: &Operator<'_>) -> bool {
    let mut managers = BTreeSet::new();
    for view in send!(operator.list_nodes(ListNodesRequest {})).nodes {
        let node = view.node.expect("a node");
        let host = operator.cluster.host(&node.description.hostname).await;
        if !is_ready(&node) || !host.error.is_empty() || host.role() != node.spec.role() {
            return false;
        }
        if host.role() == NodeRole::Manager {
            managers.insert(node.id);
        }
    }

    let members = send!(operator.get_status(GetStatusRequest {})).managers;
    members.len() == managers.len()
        && members
            .iter()
            .all(|member| member.voter && member.reachable && managers.contains(&member.node_id))
}

async fn tasks_have_settled(operator: &Operator<'_>) -> bool {
    let cluster = operator.cluster;
    let views = send!(operator.list_tasks(ListTasksRequest::default())).tasks;
    let tasks = views.into_iter().filter_map(|view| view.task);
    let running: BTreeSet<String> = tasks
        .filter(|task| task.status.state() == TaskState::Running)
        .map(|task| task.id)
        .collect();
    let containers: BTreeSet<String> = cluster
        .names()
        .iter()
        .flat_map(|name| cluster.containers(name))
        .collect();

    // The workloads have removed their own services.
    let request = GetServiceRequest {
        service: SERVICE.into(),
    };
    let service = send!(operator.get_service(request))
        .service
        .expect("a service");
    running == containers
        && running.len() as u64 == service.wanted
        && service.running == service.wanted
}
