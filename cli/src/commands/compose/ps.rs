//! `minictl compose ps`.

use std::collections::BTreeSet;

use engine::Container;
use jiff::Timestamp;
use project::{is_active, labels};
use serde_json::{Value, json};

use crate::arguments::compose::information::{PsArgs, STATES};
use crate::commands::compose::source::ProjectSource;
use crate::commands::container::view;
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::filter;
use crate::output::format::{Columns, listing};

pub(super) const COLUMNS: Columns = Columns {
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
        ("Node", "NODE"),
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

pub(super) fn list(mut args: PsArgs, project: &ProjectSource, invocation: &Invocation) -> Outcome {
    args.read_filters()?;
    let opened = project.open(invocation)?;
    let mut containers = opened.runner().containers()?;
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

impl PsArgs {
    /// Adds the states of `--filter` to those of `--status`.
    pub(super) fn read_filters(&mut self) -> Result<(), Failure> {
        let filters = filter::parse_all(&self.filters, &["status"])?;
        filter::check_values(&filters, "status", &STATES)?;
        let states = filters.into_iter().map(|filter| filter.value);
        self.status.extend(states);
        Ok(())
    }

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
    row["Node"] = json!("");
    row["ExitCode"] = json!(container.state.exit_code.unwrap_or(0));
    row
}
