//! `minictl compose history` for a project.

use std::collections::BTreeSet;

use jiff::Timestamp;
use project::Deployment;
use serde_json::{Value, json};

use super::source::ProjectSource;
use crate::arguments::compose::deployments::HistoryArgs;
use crate::commands::stack::history::{COLUMNS, changes};
use crate::failure::{Failure, Outcome, print};
use crate::invocation::Invocation;
use crate::output::age::{ago, moment_of};
use crate::output::format::listing;

pub(super) fn list(args: &HistoryArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let opened = source.open(invocation)?;
    let runner = opened.runner();
    let current = runner.versions()?;
    if current.is_empty() {
        return Err(Failure::new(format!(
            "{} is not deployed; run `minictl up -d` first",
            opened.name
        )));
    }
    let history = runner.history()?;
    let runs = |known: &&Deployment| known.error.is_none() && known.versions == current;
    let running = history.iter().find(runs).map(|known| known.number);
    let mut rows = Vec::new();
    for (index, deployment) in history.iter().enumerate() {
        let is_running = Some(deployment.number) == running;
        let status = match &deployment.error {
            Some(_) => "failed",
            None if is_running => "running",
            None if index == 0 => "changed",
            None => "replaced",
        };
        rows.push(row(deployment, status, is_running, args.format.is_none()));
    }
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(0)
}

fn row(deployment: &Deployment, status: &str, is_running: bool, is_for_people: bool) -> Value {
    let star = if is_running && is_for_people {
        " *"
    } else {
        ""
    };
    let services = &deployment.project.services;
    let names = services.iter().map(|one| &one.spec.task.container.image);
    let images: BTreeSet<String> = names.cloned().collect();
    json!({
        "Deployment": format!("{}{star}", deployment.number),
        "CreatedAt": ago(deployment.time, Timestamp::now()),
        "By": "",
        "Reason": deployment.reason,
        "Commit": deployment.project.commit.as_deref().unwrap_or_default(),
        "Changes": changes(&deployment.changes, is_for_people),
        "Services": services.len(),
        "Status": status,
        "Images": images.into_iter().collect::<Vec<_>>().join(","),
        "Error": deployment.error.as_deref().unwrap_or_default(),
        "Current": is_running,
        "Time": moment_of(spec::Timestamp::from(deployment.time)),
    })
}
