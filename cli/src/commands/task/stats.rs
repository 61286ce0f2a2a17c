//! What tasks use, as their nodes report it to the managers: `service stats` and `node stats`.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use api::v1::{ListNodesRequest, ListServicesRequest, TaskView};
use client::Client;
use model::{Node, Task};
use serde_json::{Value, json};
use spec::units::binary;

use super::view::tasks;
use crate::failure::{Failure, Outcome, refresh};
use crate::output::format::{Columns, listing};
use crate::output::short_id;

/// Nodes report every few seconds, so asking more often shows nothing new.
const INTERVAL: Duration = Duration::from_secs(2);

pub(crate) const OF_TASKS: Columns = Columns {
    all: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("Node", "NODE"),
        ("CPUPerc", "CPU %"),
        ("MemUsage", "MEM USAGE / LIMIT"),
        ("MemPerc", "MEM %"),
        ("Requests", "REQUESTS/S"),
        ("Service", "SERVICE"),
    ],
    shown: &["ID", "Name", "Node", "CPUPerc", "MemUsage", "MemPerc"],
};

pub(crate) const OF_NODES: Columns = Columns {
    all: &[
        ("ID", "ID"),
        ("Name", "HOSTNAME"),
        ("Tasks", "TASKS"),
        ("CPUPerc", "CPU %"),
        ("CPUs", "CPUS"),
        ("MemUsage", "MEM USAGE / TOTAL"),
        ("MemPerc", "MEM %"),
        ("MemAvailable", "MEM AVAILABLE"),
    ],
    shown: &[
        "ID",
        "Name",
        "Tasks",
        "CPUPerc",
        "CPUs",
        "MemUsage",
        "MemPerc",
        "MemAvailable",
    ],
};

/// Flags of both.
#[derive(Debug, clap::Args)]
pub(crate) struct StatsArgs {
    /// Print the current numbers once
    #[arg(long)]
    pub(crate) no_stream: bool,
    /// Don't truncate IDs
    #[arg(long)]
    pub(crate) no_trunc: bool,
    /// Format the output: table, json, or a template such as '{{.Name}} {{.CPUPerc}}'
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<String>,
}

/// Prints the rows again and again until interrupted, or once.
pub(crate) fn watch(
    args: &StatsArgs,
    columns: &Columns,
    rows: impl Fn(&ClusterStats, bool) -> Vec<Value>,
    client: &Client,
) -> Outcome {
    loop {
        let rows = rows(&ClusterStats::fetch(client)?, args.no_trunc);
        let text = listing(&rows, columns, args.format.as_deref())?;
        refresh(&text, !args.no_stream && args.format.is_none())?;
        if args.no_stream {
            return Ok(0);
        }
        sleep(INTERVAL);
    }
}

/// Nodes, tasks and services as the managers know them.
#[derive(Debug, Default)]
pub(crate) struct ClusterStats {
    /// Running tasks, sorted.
    tasks: Vec<(Task, TaskView)>,
    nodes: Vec<Node>,
    /// By service: the memory that a task of it may use.
    limits: BTreeMap<String, u64>,
    /// The bytes of memory that containers can still get, by the ID of the node.
    headroom: BTreeMap<String, u64>,
}

impl ClusterStats {
    fn fetch(client: &Client) -> Result<ClusterStats, Failure> {
        let nodes = client.list_nodes(ListNodesRequest {})?;
        let is_selected = ListServicesRequest::default();
        let services = client.list_services(is_selected)?;
        let services = services
            .services
            .into_iter()
            .filter_map(|view| view.service);
        let tasks = tasks(client, "", "", "")?.into_iter();
        let headroom = nodes
            .nodes
            .iter()
            .filter_map(|view| {
                Some((
                    view.node.as_ref()?.id.clone(),
                    view.usage?.memory_headroom_bytes?,
                ))
            })
            .collect();

        let stats = ClusterStats::of(
            tasks.collect(),
            nodes
                .nodes
                .into_iter()
                .filter_map(|view| view.node)
                .collect(),
            services
                .map(|service| {
                    let limit = service.spec.task.resources.limits.memory_bytes;
                    (service.id, u64::try_from(limit).unwrap_or_default())
                })
                .collect(),
        );
        Ok(ClusterStats { headroom, ..stats })
    }

    fn of(
        tasks: Vec<TaskView>,
        mut nodes: Vec<Node>,
        limits: BTreeMap<String, u64>,
    ) -> ClusterStats {
        let tasks = tasks.into_iter();
        let tasks = tasks.map(|view| (view.task.clone().unwrap_or_default(), view));
        let mut tasks: Vec<_> = tasks.filter(|(task, _)| task.is_live()).collect();
        tasks.sort_by(|(one, first), (other, second)| {
            let first = (&first.service_name, one.slot, &first.name);
            first.cmp(&(&second.service_name, other.slot, &second.name))
        });
        nodes.sort_by(|one, other| one.description.hostname.cmp(&other.description.hostname));
        ClusterStats {
            tasks,
            nodes,
            limits,
            headroom: BTreeMap::new(),
        }
    }

    /// A row for each task of these services; of all services where none is given.
    pub(crate) fn of_services(&self, services: &[String], full: bool) -> Vec<Value> {
        let is_selected = |task: &Task| services.is_empty() || services.contains(&task.service_id);
        let tasks = self.tasks.iter().filter(|(task, _)| is_selected(task));
        tasks
            .map(|(task, view)| {
                let limit = self.limits.get(&task.service_id).copied();
                let limit = limit.filter(|limit| *limit > 0);
                let total = || {
                    self.nodes
                        .iter()
                        .find(|node| node.id == task.node_id)
                        .map_or(0, memory)
                };
                let usage = view.usage.as_ref();
                let used = usage.map(|usage| (usage.cpus, usage.memory_bytes));
                let mut row = figures(used, limit.unwrap_or_else(total));
                row["ID"] = json!(short_id(&task.id, full));
                row["Name"] = json!(view.name);
                row["Node"] = json!(view.node_name);
                row["Service"] = json!(view.service_name);
                row["Requests"] = json!(usage.map_or_else(
                    || "--".to_owned(),
                    |usage| format!("{:.1}", usage.requests_per_second)
                ));
                row
            })
            .collect()
    }

    /// A row for each of these nodes, with what all its tasks use; for all nodes where none is
    /// given.
    pub(crate) fn of_nodes(&self, nodes: &[String], full: bool) -> Vec<Value> {
        let is_selected = |node: &&Node| nodes.is_empty() || nodes.contains(&node.id);
        let nodes = self.nodes.iter().filter(is_selected);
        nodes
            .map(|node| {
                let tasks = self
                    .tasks
                    .iter()
                    .filter(|(task, _)| task.node_id == node.id);
                let usages = tasks.clone().filter_map(|(_, view)| view.usage.as_ref());
                let used = usages.fold((0.0, 0), |(cpus, memory), usage| {
                    (cpus + usage.cpus, memory + usage.memory_bytes)
                });
                let mut row = figures(Some(used), memory(node));
                row["ID"] = json!(short_id(&node.id, full));
                row["Name"] = json!(node.description.hostname);
                row["MemAvailable"] = json!(match self.headroom.get(&node.id) {
                    Some(&bytes) if node.status.short_of_memory =>
                        format!("{} (low)", binary(bytes)),
                    Some(&bytes) => binary(bytes),
                    None => "--".to_owned(),
                });
                row["Tasks"] = json!(tasks.count());
                row["CPUs"] = json!(node.description.resources.nano_cpus / 1_000_000_000);
                row
            })
            .collect()
    }
}

fn memory(node: &Node) -> u64 {
    u64::try_from(node.description.resources.memory_bytes).unwrap_or_default()
}

/// Processors and memory, written as `stats` writes them for containers.
fn figures(used: Option<(f64, u64)>, limit: u64) -> Value {
    let Some((cpus, memory)) = used else {
        return json!({ "CPUPerc": "--", "MemUsage": "-- / --", "MemPerc": "--" });
    };
    json!({
        "CPUPerc": format!("{:.2}%", 100.0 * cpus),
        "MemUsage": format!("{} / {}", binary(memory), binary(limit)),
        "MemPerc": format!("{:.2}%", 100.0 * memory as f64 / limit.max(1) as f64),
    })
}

#[cfg(test)]
mod tests {
    use api::v1::TaskUsage;
    use model::TaskState;

    use super::*;

    fn task(id: &str, service: &str, node: &str, usage: Option<(f64, u64)>) -> TaskView {
        let mut task = Task {
            id: id.to_owned(),
            service_id: service.to_owned(),
            node_id: node.to_owned(),
            ..Task::default()
        };
        task.status.state = TaskState::Running.into();
        TaskView {
            task: Some(task),
            name: format!("{service}.{id}"),
            service_name: service.to_owned(),
            usage: usage.map(|(cpus, memory_bytes)| TaskUsage {
                cpus,
                memory_bytes,
                ..TaskUsage::default()
            }),
            ..TaskView::default()
        }
    }

    fn known() -> ClusterStats {
        let mut node = Node {
            id: "n1".to_owned(),
            ..Node::default()
        };
        node.description.resources.memory_bytes = 1 << 30;
        node.description.resources.nano_cpus = 2_000_000_000;
        let mut ended = task("4", "web", "n1", Some((1.0, 1)));
        ended.task.as_mut().unwrap().status.state = TaskState::Complete.into();
        let tasks = vec![
            task("2", "web", "n1", None),
            task("1", "web", "n1", Some((0.5, 64 << 20))),
            task("3", "db", "n1", Some((1.25, 192 << 20))),
            ended,
        ];
        ClusterStats::of(tasks, vec![node], [("web".to_owned(), 128 << 20)].into())
    }

    #[test]
    fn tasks_are_shown_with_what_they_use() {
        let known = known();
        let shown = |services: &[String]| {
            let rows = known.of_services(services, false);
            let text = |row: &Value| {
                ["Name", "CPUPerc", "MemUsage", "MemPerc"]
                    .map(|field| row[field].as_str().unwrap().to_owned())
                    .join(" ")
            };
            rows.iter().map(text).collect::<Vec<_>>()
        };
        let web = ["web.1 50.00% 64MiB / 128MiB 50.00%", "web.2 -- -- / -- --"];
        assert_eq!(shown(&["web".to_owned()]), web);
        assert_eq!(shown(&[])[0], "db.3 125.00% 192MiB / 1GiB 18.75%");
    }

    #[test]
    fn nodes_are_shown_with_what_all_their_tasks_use() {
        let rows = known().of_nodes(&[], false);
        assert_eq!(rows.len(), 1);
        assert_eq!(rows[0]["CPUPerc"], "175.00%");
        assert_eq!(rows[0]["MemUsage"], "256MiB / 1GiB");
        assert_eq!(rows[0]["Tasks"], 3);
    }

    #[test]
    fn rows_have_all_their_fields() {
        for (columns, row) in [
            (OF_TASKS, known().of_services(&[], false).remove(0)),
            (OF_NODES, known().of_nodes(&[], false).remove(0)),
        ] {
            for (field, _) in columns.all {
                assert!(row.get(field).is_some(), "{field}");
            }
        }
    }
}
