//! Records what tasks, services, stacks and nodes use, for the plots of the dashboard.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use api::overview::Subject;
use api::v1::{TaskUsage, UsageSample};
use model::Task;
use store::View;

use crate::clock::now_ms;
use crate::manager::Manager;

/// The default interval of heartbeats, which carry the usage.
const INTERVAL: Duration = Duration::from_secs(5);

/// Records for as long as this manager leads.
pub(super) async fn record(manager: Manager) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let view = manager.replica().view();
        let state = manager.dispatcher();
        let now = Instant::now();
        let tasks = state.usages().of_tasks(now);
        let hosts = view.nodes().iter().filter_map(|node| {
            let usage = state.usages().of_node(&node.id, now)?;
            let sample = UsageSample {
                cpus: usage.cpu_percent as f32 / 100.0,
                memory_bytes: usage.memory_bytes as f32,
                ..UsageSample::default()
            };
            Some((Subject::Node(node.id.clone()), sample))
        });
        let hosts: Vec<_> = hosts.collect();
        let samples = counted(&view, &tasks)
            .flat_map(|(task, usage)| samples(&view, task, usage))
            .chain(hosts);
        state
            .histories()
            .record(now_ms(), samples, |subject| exists(&view, subject));
        state.requests().prune(&view, now_ms());
    }
}

/// The reports that count: those of live tasks, and for each live task without a report yet, that
/// of an ended task of its service. Otherwise, each update would look like a drop in usage.
fn counted<'a>(
    view: &'a View,
    reports: &'a [TaskUsage],
) -> impl Iterator<Item = (&'a Task, &'a TaskUsage)> {
    let reported: HashSet<&str> = reports.iter().map(|usage| usage.task_id.as_str()).collect();
    let mut missing: HashMap<&str, usize> = HashMap::new();
    let reports = reports
        .iter()
        .filter_map(|usage| Some((&**view.tasks().get(&usage.task_id)?, usage)));
    reports.filter(move |(task, _)| {
        if task.is_live() {
            return true;
        }
        let missing = missing.entry(&task.service_id).or_insert_with(|| {
            let tasks = view.tasks_of(&task.service_id);
            tasks
                .filter(|task| task.is_live() && !reported.contains(task.id.as_str()))
                .count()
        });
        std::mem::replace(missing, missing.saturating_sub(1)) > 0
    })
}

/// The usage of a task, for everything that it is a part of.
fn samples(view: &View, task: &Task, usage: &TaskUsage) -> Vec<(Subject, UsageSample)> {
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
        (Subject::Service(task.service_id.clone()), sample),
        (Subject::Node(task.node_id.clone()), traffic),
    ];
    samples.extend(
        task.is_live()
            .then(|| (Subject::Task(task.id.clone()), sample)),
    );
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
