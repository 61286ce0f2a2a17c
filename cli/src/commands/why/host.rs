//! The reports on the containers of this host.

use diagnosis::{Advice, Kind, Object, Problem, Subject};
use engine::docker::status::status;
use engine::{Container, Engine, ErrorKind, LogOptions};
use jiff::Timestamp;
use project::labels;

use super::report::Report;
use super::{LOG_LINES, lines};
use crate::failure::Failure;

/// Reports on the container of this name, or on those of a compose project or service. Returns
/// nothing if there are none.
pub(super) fn containers(
    engine: &Engine,
    list: &[Problem],
    name: &str,
) -> Result<Vec<Report>, Failure> {
    let mut found = oldest_first(engine)?;
    // Names come first: `db` may also be the beginning of an ID.
    if found.iter().any(|container| container.name() == name) {
        found.retain(|container| container.name() == name || container.final_name() == name);
    } else {
        found.retain(|container| {
            let project = labels::get(container, labels::PROJECT);
            let service = labels::service(container);
            let is_named = [project, service].contains(&name)
                || ["/", "_"]
                    .map(|joint| format!("{project}{joint}{service}"))
                    .contains(&name.to_owned());
            is_named
                && !name.is_empty()
                && !matches!(name, "/" | "_")
                && !labels::is_one_off(container)
        });
    }
    if found.is_empty() && name.len() >= 4 {
        match engine.containers().get(name) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            other => found.push(other?),
        }
    }
    Ok(found
        .iter()
        .map(|container| report(engine, list, container))
        .collect())
}

/// Reports on each container of a project, and on each of its services that has none.
pub(super) fn project(
    engine: &Engine,
    list: &[Problem],
    project: &compose::Project,
) -> Result<Vec<Report>, Failure> {
    let mut found = oldest_first(engine)?;
    found.retain(|container| {
        labels::get(container, labels::PROJECT) == project.name && !labels::is_one_off(container)
    });
    let mut reports: Vec<Report> = found
        .iter()
        .map(|container| report(engine, list, container))
        .collect();
    for service in &project.services {
        let name = &service.name;
        if project::replicas(service) > 0
            && !found
                .iter()
                .any(|container| labels::service(container) == name)
        {
            let subject = Subject::Service(Object::new(name, name));
            let notice =
                Problem::new(subject.clone(), Kind::Stopped, "it has no container").with_advice(
                    Advice::run("create it with {}", format!("minictl up -d {name}")),
                );
            reports.push(Report::of(subject, &[notice]));
        }
    }
    Ok(reports)
}

fn oldest_first(engine: &Engine) -> Result<Vec<Container>, Failure> {
    Ok(engine.containers().list(true)?.into_iter().rev().collect())
}

fn report(engine: &Engine, list: &[Problem], container: &Container) -> Report {
    let subject = Subject::Container(Object::new(container.id(), container.name()));
    let mut report = Report::of(subject, list);
    report.title += &format!(": {}", status(container, Timestamp::now()));
    let project = container.own_label(labels::PROJECT);
    report.application = Some(project.unwrap_or(container.name()).to_owned());
    report.entries.extend(checkup::details(engine, container));
    let options = LogOptions {
        tail: Some(LOG_LINES),
        ..LogOptions::default()
    };
    let mut log = Vec::new();
    // The report is worth having without a log.
    let _ = engine.logs().read(container.id(), &options, &mut |entry| {
        log.extend_from_slice(entry.bytes);
        true
    });
    report.log = lines(&log);
    report
}
