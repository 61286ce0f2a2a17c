//! Records what tasks, services, stacks and nodes use, for the plots of the dashboard.

use std::time::{Duration, Instant};

use api::overview::Subject;
use api::v1::{TaskUsage, UsageSample};
use store::View;

use crate::clock::now_ms;
use crate::manager::Manager;

/// The default interval of heartbeats, which carry the usage.
const INTERVAL: Duration = Duration::from_secs(5);

/// Records for as long as this manager leads.
pub(super) async fn record(manager: Manager) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let (view, state, now) = (
            manager.replica().view(),
            manager.dispatcher(),
            Instant::now(),
        );
        let tasks = state.usages().of_tasks(now);
        let hosts = view.nodes().iter().filter_map(|node| {
            let usage = state.usages().of_node(&node.id, now)?;
            let cpus = node.description.resources.nano_cpus as f32 / 1e9;
            let sample = UsageSample {
                cpus: cpus * usage.cpu_percent as f32 / 100.0,
                memory_bytes: usage.memory_bytes as f32,
                ..UsageSample::default()
            };
            Some((Subject::Node(node.id.clone()), sample))
        });
        let hosts: Vec<_> = hosts.collect();
        let samples = tasks
            .iter()
            .flat_map(|usage| samples(&view, usage))
            .chain(hosts);
        state
            .histories()
            .record(now_ms(), samples, |subject| exists(&view, subject));
        state.requests().prune(&view, now_ms());
    }
}

/// The usage of a task, for everything that it is a part of.
fn samples(view: &View, usage: &TaskUsage) -> Vec<(Subject, UsageSample)> {
    let Some(task) = view
        .tasks()
        .get(&usage.task_id)
        .filter(|task| task.is_live())
    else {
        return Vec::new();
    };
    let traffic = UsageSample {
        network_bytes_per_second: usage.network_bytes_per_second as f32,
        requests_per_second: usage.requests_per_second as f32,
        ..UsageSample::default()
    };
    let sample = UsageSample {
        cpus: usage.cpus as f32,
        memory_bytes: usage.memory_bytes as f32,
        ..traffic
    };
    let service = view.services().get(&task.service_id);
    let stack = service.and_then(|service| view.stacks().get(&service.stack_id));
    let mut samples = vec![
        (Subject::Task(task.id.clone()), sample),
        (Subject::Service(task.service_id.clone()), sample),
        (Subject::Node(task.node_id.clone()), traffic),
    ];
    samples.extend(stack.map(|stack| (Subject::Stack(stack.name.clone()), sample)));
    samples
}

fn exists(view: &View, subject: &Subject) -> bool {
    match subject {
        Subject::Node(id) => view.nodes().get(id).is_some(),
        Subject::Stack(name) => view.stacks().named(name).is_some(),
        Subject::Service(id) => view.services().get(id).is_some(),
        Subject::Task(id) => view.tasks().get(id).is_some(),
    }
}
