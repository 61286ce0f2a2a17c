//! `minictl compose ps`.

use std::collections::BTreeSet;

use engine::Container;
use jiff::Timestamp;
use project::{is_active, labels};
use serde_json::{Value, json};

use super::source::ProjectArgs;
use crate::container::view;
use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::output::filter;
use crate::output::format::{Columns, listing};

/// List the containers of the project
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: minictl compose ps -a --format '{{.Service}}: {{.State}}'")]
pub(crate) struct Args {
    /// Also show stopped containers, and those of compose run
    #[arg(short, long)]
    all: bool,
    /// Print only IDs
    #[arg(short, long)]
    quiet: bool,
    /// Print only the names of services
    #[arg(long = "services", conflicts_with = "quiet")]
    only_services: bool,
    /// Show only containers in this state
    #[arg(long, value_name = "STATE", value_parser = STATES)]
    status: Vec<String>,
    /// Show only containers that match: status=STATE
    #[arg(long = "filter", value_name = "FILTER")]
    filters: Vec<String>,
    /// Show containers of services that are not in the files, or not enabled
    #[arg(long, value_name = "BOOL", default_value = "true", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", action = clap::ArgAction::Set, hide_possible_values = true)]
    orphans: bool,
    /// Don't truncate the output
    #[arg(long)]
    no_trunc: bool,
    /// Format the output: table, json, or a template such as '{{.Name}} {{.Health}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Services (default: all)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
}

const STATES: [&str; 7] = [
    "created",
    "running",
    "paused",
    "restarting",
    "exited",
    "removing",
    "dead",
];

const COLUMNS: Columns = Columns {
    all: &[
        ("ID", "CONTAINER ID"),
        ("Name", "NAME"),
        ("Image", "IMAGE"),
        ("Command", "COMMAND"),
        ("Project", "PROJECT"),
        ("Service", "SERVICE"),
        ("CreatedAt", "CREATED AT"),
        ("RunningFor", "CREATED"),
        ("Status", "STATUS"),
        ("State", "STATE"),
        ("Health", "HEALTH"),
        ("ExitCode", "EXIT CODE"),
        ("Ports", "PORTS"),
        ("Labels", "LABELS"),
        ("Mounts", "MOUNTS"),
        ("Networks", "NETWORKS"),
    ],
    shown: &[
        "Name",
        "Image",
        "Command",
        "Service",
        "RunningFor",
        "Status",
        "Ports",
    ],
};

pub(super) fn list(mut args: Args, project: &ProjectArgs, context: &Context) -> Outcome {
    let filters = filter::parse_all(&args.filters, &["status"])?;
    filter::check_values(&filters, "status", &STATES)?;
    args.status
        .extend(filters.into_iter().map(|filter| filter.value));
    let mut containers = project.open(context)?.runner().containers()?;
    project.check(&args.services, &containers)?;
    containers.retain(|container| args.shows(container));
    if !args.orphans
        && let Some(files) = project.selection(&args.services)?.files
    {
        containers.retain(|one| {
            files
                .services
                .iter()
                .any(|service| service.name == labels::service(one))
        });
    }
    let text = if args.only_services {
        let services: BTreeSet<&str> = containers.iter().map(labels::service).collect();
        services.iter().map(|name| format!("{name}\n")).collect()
    } else if args.quiet {
        containers
            .iter()
            .map(|one| format!("{}\n", one.id()))
            .collect()
    } else {
        let now = Timestamp::now();
        let rows: Vec<Value> = containers
            .iter()
            .map(|one| row(one, args.no_trunc, now))
            .collect();
        listing(&rows, &COLUMNS, args.format.as_deref())?
    };
    print(&text)?;
    Ok(0)
}

impl Args {
    fn shows(&self, container: &Container) -> bool {
        let service = labels::service(container);
        let is_named = self.services.is_empty() || self.services.iter().any(|one| one == service);
        let has_state = if self.status.is_empty() {
            self.all || is_active(container)
        } else {
            self.status.contains(&container.state.status.to_string())
        };
        is_named && has_state && (self.all || !labels::is_one_off(container))
    }
}

fn row(container: &Container, full: bool, now: Timestamp) -> Value {
    let mut row = view::row(container, full, now);
    let health = container.state.health.as_ref();
    row["Name"] = json!(container.name());
    row["Project"] = json!(labels::get(container, labels::PROJECT));
    row["Service"] = json!(labels::service(container));
    row["Health"] = json!(
        health
            .map(|health| health.status.to_string())
            .unwrap_or_default()
    );
    row["ExitCode"] = json!(container.state.exit_code.unwrap_or(0));
    row
}
