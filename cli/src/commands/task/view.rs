//! Tasks as rows of a table: `service ps`, `stack ps` and `node ps` alike.

use api::v1::{ListTasksRequest, TaskView};
use client::Client;
use docker_objects::task::{desired_state, matches};
use jiff::Timestamp;
use model::{Task, TaskState};
use serde_json::{Value, json};

use crate::commands::service::spec::port;
use crate::failure::{Failure, Outcome, for_each, print};
use crate::output::age::ago;
use crate::output::filter::{Filter, parse_all, passes};
use crate::output::format::{Columns, listing};
use crate::output::{ellipsis, short_id};

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("Image", "IMAGE"),
        ("Node", "NODE"),
        ("DesiredState", "DESIRED STATE"),
        ("CurrentState", "CURRENT STATE"),
        ("Error", "ERROR"),
        ("Ports", "PORTS"),
        ("Health", "HEALTH"),
        ("Service", "SERVICE"),
        ("Slot", "SLOT"),
        ("Revision", "REVISION"),
    ],
    shown: &[
        "ID",
        "Name",
        "Image",
        "Node",
        "DesiredState",
        "CurrentState",
        "Error",
        "Ports",
    ],
};
const FILTERS: &[&str] = &["id", "name", "node", "service", "desired-state", "runtime"];
/// Characters of an error that a table shows.
const ERROR_WIDTH: usize = 60;

/// Flags of every list of tasks.
#[derive(Debug, clap::Args)]
pub(crate) struct ListingArgs {
    /// Print only IDs
    #[arg(short, long)]
    quiet: bool,
    /// Don't truncate the output
    #[arg(long)]
    no_trunc: bool,
    /// Show IDs instead of names of nodes
    #[arg(long)]
    no_resolve: bool,
    /// Show only tasks that match: id, name, node, service, runtime or desired-state (running,
    /// ready, shutdown, accepted)
    #[arg(short, long = "filter", value_name = "KEY=VALUE")]
    filters: Vec<String>,
    /// Format the output: table, json, or a template such as '{{.Name}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

/// Tasks that fit everything that is not empty.
pub(crate) fn tasks(
    client: &Client,
    node: &str,
    service: &str,
    stack: &str,
) -> Result<Vec<TaskView>, Failure> {
    let request = ListTasksRequest {
        node: node.to_owned(),
        service: service.to_owned(),
        stack: stack.to_owned(),
    };
    let reply = client.list_tasks(request)?;
    Ok(reply.tasks)
}

/// Prints the tasks of all named objects, and an error for each name that doesn't exist. Exit code
/// 1 if there was an error.
pub(crate) fn show_all(
    names: &[String],
    args: &ListingArgs,
    find: impl Fn(&str) -> Result<Vec<TaskView>, Failure>,
) -> Outcome {
    let mut found = Vec::new();
    let mut known = false;
    let code = for_each(names, |name| {
        found.extend(find(name)?);
        known = true;
        Ok(())
    })?;
    if known {
        show(found, args)?;
    }
    Ok(code)
}

pub(crate) fn show(tasks: Vec<TaskView>, args: &ListingArgs) -> Outcome {
    let filters = parse_all(&args.filters, FILTERS)?;
    let tasks = in_order(
        tasks
            .into_iter()
            .filter(|view| fits(&filters, view))
            .collect(),
    );
    if args.quiet {
        for (_, view) in &tasks {
            print(&format!("{}\n", task(view).id))?;
        }
        return Ok(0);
    }
    let now = Timestamp::now();
    let plain = args.format.is_none();
    let rows: Vec<Value> = tasks
        .iter()
        .map(|(newest, view)| row(view, *newest || !plain, args, now))
        .collect();
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(0)
}

fn task(view: &TaskView) -> Task {
    view.task.clone().unwrap_or_default()
}

fn fits(filters: &[Filter], view: &TaskView) -> bool {
    let task = task(view);
    passes(filters, |key, value| match key {
        "node" => view.node_name == value || task.node_id.starts_with(value),
        "service" => {
            model::swarm_name(&view.service_name) == model::swarm_name(value)
                || task.service_id.starts_with(value)
        }
        _ => matches(&task, view, key, value),
    })
}

/// Sorted by name and age; also returns whether a task is the newest of its name.
fn in_order(tasks: Vec<TaskView>) -> Vec<(bool, TaskView)> {
    let mut tasks: Vec<(Task, TaskView)> =
        tasks.into_iter().map(|view| (task(&view), view)).collect();
    tasks.sort_by(|(one, first), (other, second)| {
        let key = |task: &Task, view: &TaskView| {
            (view.service_name.clone(), task.slot, view.name.clone())
        };
        key(one, first).cmp(&key(other, second)).then_with(|| {
            let age = |task: &Task| (task.is_wanted(), task.meta.created_at, task.id.clone());
            age(other).cmp(&age(one))
        })
    });
    let mut before: Option<String> = None;
    let mark = |(_, view): (Task, TaskView)| {
        let newest = before.as_ref() != Some(&view.name);
        before = Some(view.name.clone());
        (newest, view)
    };
    tasks.into_iter().map(mark).collect()
}

fn row(view: &TaskView, newest: bool, args: &ListingArgs, now: Timestamp) -> Value {
    let task = task(view);
    let name = if newest {
        view.name.clone()
    } else {
        format!(" \\_ {}", view.name)
    };
    let image = match view.image.split_once('@') {
        Some((name, _)) if !args.no_trunc => name,
        _ => &view.image,
    };
    // The remedy is at the end of such an error.
    let error = if args.no_trunc || task.status.cause() == model::Cause::CutShort {
        error(&task)
    } else {
        ellipsis(&error(&task), ERROR_WIDTH)
    };
    let waiting = view.waiting.as_ref().map_or("", |waiting| &waiting.detail);
    let ports: Vec<String> = task.ports.iter().map(port::shown).collect();
    json!({
        "ID": short_id(&task.id, args.no_trunc),
        "Name": name,
        "Image": image,
        "Node": if args.no_resolve { &task.node_id } else { &view.node_name },
        "DesiredState": capital(desired_state(&task)),
        "CurrentState": current(&task, waiting, view.node_is_down, now),
        "Error": error,
        "Ports": if task.is_live() { ports.join(",") } else { String::new() },
        "Health": task.status.health().to_string(),
        "Service": view.service_name,
        "Slot": task.slot,
        "Revision": task.revision,
    })
}

/// Why the task failed, or why it was stopped.
fn error(task: &Task) -> String {
    match task.status.error.as_str() {
        "" => String::new(),
        error => format!("{error:?}"),
    }
}

/// `Running 5 minutes ago`, `Draining 2 seconds ago`,
/// `Ready (waiting: db service_healthy 1/2, 00:12, deadline 04:48)`,
/// `Running 5 minutes ago (node is down)`.
pub(crate) fn current(task: &Task, waiting: &str, node_is_down: bool, now: Timestamp) -> String {
    let state = capital(task.status.state());
    if !waiting.is_empty() {
        // The last report of a node that is down says nothing about the present.
        let state = if node_is_down { "Unknown" } else { &state };
        return format!("{state} (waiting: {waiting})");
    }
    let (state, since) = if task.is_live() && task.reserved_until().is_some() {
        ("Reserve".to_owned(), task.status.at)
    } else if task.is_live() && task.status.is_extended {
        ("Finishing".to_owned(), task.status.at)
    } else if let Some(since) = task.draining_since.filter(|_| task.is_live()) {
        ("Draining".to_owned(), since)
    } else if task.is_live() && task.status.paused {
        ("Paused".to_owned(), task.status.at)
    } else if let Some(code) = task.status.exit_code.filter(|_| task.keeps_container) {
        (format!("Exited ({code})"), task.status.at)
    } else {
        (state, task.status.at)
    };
    let since = Timestamp::from(since);
    // Its state since then is unknown.
    let unknown = if node_is_down && !task.status.state().is_final() {
        " (node is down)"
    } else {
        ""
    };
    format!("{state} {}{unknown}", ago(since, now).to_lowercase())
}

fn capital(state: TaskState) -> String {
    format!("{state:?}")
}

#[cfg(test)]
mod tests {
    use model::{Meta, TaskStatus};

    use super::*;

    fn view(
        id: &str,
        slot: u64,
        state: TaskState,
        desired: TaskState,
        created_ms: i64,
    ) -> TaskView {
        TaskView {
            task: Some(Task {
                id: id.to_owned(),
                slot,
                desired_state: desired.into(),
                meta: Meta {
                    created_at: spec::Timestamp::from_millis(created_ms),
                    ..Meta::default()
                },
                status: TaskStatus {
                    state: state.into(),
                    at: spec::Timestamp::from_secs(1),
                    ..TaskStatus::default()
                },
                ..Task::default()
            }),
            name: format!("web.{slot}"),
            service_name: "web".to_owned(),
            image: "nginx:1@sha256:aa".to_owned(),
            ..TaskView::default()
        }
    }

    #[test]
    fn former_tasks_stand_below_the_one_that_is_wanted() {
        use TaskState::{Failed, Running, Shutdown};
        let ordered = in_order(vec![
            view("old", 2, Failed, Shutdown, 9),
            view("now", 2, Running, Running, 8),
            view("ten", 10, Running, Running, 1),
            view("older", 2, Failed, Shutdown, 3),
        ]);
        let shown: Vec<(bool, String)> = ordered
            .iter()
            .map(|(newest, view)| (*newest, task(view).id))
            .collect();
        let expected = [
            (true, "now"),
            (false, "old"),
            (false, "older"),
            (true, "ten"),
        ];
        assert_eq!(shown, expected.map(|(newest, id)| (newest, id.to_owned())));
    }

    #[test]
    fn a_state_tells_why_it_lasts() {
        fn check(state: TaskState, draining_ms: i64, waiting: &str, expected: &str) {
            let task = Task {
                draining_since: spec::Timestamp::from_field(draining_ms),
                ..task(&view("a", 1, state, TaskState::Running, 0))
            };
            let now = Timestamp::from_millisecond(61_000).unwrap();
            assert_eq!(current(&task, waiting, false, now), expected);
            if waiting.is_empty() && state == TaskState::Running {
                let unknown = format!("{expected} (node is down)");
                assert_eq!(current(&task, waiting, true, now), unknown);
            }
        }
        check(TaskState::Running, 0, "", "Running about a minute ago");
        check(TaskState::Running, 56_000, "", "Draining 5 seconds ago");
        check(
            TaskState::Complete,
            56_000,
            "",
            "Complete about a minute ago",
        );
        check(
            TaskState::Ready,
            0,
            "db service_healthy 1/2, 00:12, deadline 04:48",
            "Ready (waiting: db service_healthy 1/2, 00:12, deadline 04:48)",
        );
    }

    #[test]
    fn rows_have_all_their_fields() {
        let args = ListingArgs {
            quiet: false,
            no_trunc: false,
            no_resolve: false,
            filters: Vec::new(),
            format: None,
        };
        let view = view(
            "0123456789abcdef",
            1,
            TaskState::Running,
            TaskState::Running,
            0,
        );
        let row = row(&view, false, &args, Timestamp::now());
        for (field, _) in COLUMNS.all {
            assert!(row.get(field).is_some(), "{field}");
        }
        assert_eq!(row["ID"], "0123456789ab");
        assert_eq!(row["Name"], " \\_ web.1");
        assert_eq!(row["Image"], "nginx:1");
    }
}
