//! `minictl compose ls`.

use std::collections::BTreeMap;

use engine::Container;
use project::{is_active, labels};
use serde_json::{Value, json};

use crate::arguments::compose::information::LsArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::filter;
use crate::output::format::{Columns, listing};

const COLUMNS: Columns = Columns {
    all: &[
        ("Name", "NAME"),
        ("Status", "STATUS"),
        ("ConfigFiles", "CONFIG FILES"),
    ],
    shown: &["Name", "Status", "ConfigFiles"],
};

pub(super) fn list(args: &LsArgs, invocation: &Invocation) -> Outcome {
    let engine = invocation.engine()?;
    let containers = engine.containers().list(true)?;
    let mut projects: BTreeMap<&str, Vec<&Container>> = BTreeMap::new();
    for container in containers.iter().filter(|one| args.all || is_active(one)) {
        let name = labels::get(container, labels::PROJECT);
        projects.entry(name).or_default().push(container);
    }
    projects.remove("");
    let filters = filter::parse_all(&args.filters, &["name"])?;
    projects.retain(|name, _| {
        filter::passes(&filters, |_, value| {
            engine::docker::filter::name_matches(name, value)
        })
    });
    let rows: Vec<Value> = projects.iter().map(|(name, own)| row(name, own)).collect();
    let format = if args.quiet {
        Some("{{.Name}}")
    } else {
        args.format.as_deref()
    };
    print(&match format {
        // Docker Compose prints one list here, not one object for each line.
        Some("json") => format!("{}\n", Value::Array(rows)),
        format => listing(&rows, &COLUMNS, format)?,
    })?;

    Ok(0)
}

/// `containers` has the newest first.
fn row(name: &str, containers: &[&Container]) -> Value {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for container in containers {
        *counts
            .entry(container.state.status.to_string())
            .or_default() += 1;
    }
    let counts = counts
        .iter()
        .map(|(status, count)| format!("{status}({count})"));
    json!({
        "Name": name,
        "Status": counts.collect::<Vec<_>>().join(", "),
        "ConfigFiles": containers.first().map(|newest| labels::get(newest, labels::FILES)),
    })
}
