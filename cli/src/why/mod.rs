//! `minictl why`: why something doesn't run, or doesn't answer.
//!
//! [`gather`] collects the facts. [`container`] and [`service`] are pure, and turn them into a
//! [`Report`].

mod container;
mod gather;
mod listeners;
mod report;
mod service;

use jiff::Timestamp;
use project::labels;

use crate::compose_files;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::remote::{Client, manager, not_in_cluster};
use report::{Finding, Report};

/// Explain why a container, service or project is not running or not answering
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl why
  minictl why web
  minictl why blog_db.1

Exit codes: 0 no problem found, 1 problems found.")]
pub(crate) struct Args {
    /// A container, compose project or compose service of this host, or a service, task or stack of
    /// the cluster (default: the project of the compose file in this directory)
    #[arg(value_name = "NAME")]
    name: Option<String>,
}

pub(crate) fn why(args: &Args, context: &Context) -> Outcome {
    let reports = match &args.name {
        Some(name) => reports(name, context)?,
        None => of_this_project(context)?,
    };
    let texts: Vec<String> = reports.iter().map(Report::to_string).collect();
    print(&texts.join("\n"))?;
    Ok(i32::from(reports.iter().any(Report::has_problems)))
}

/// What `why` prints about a service, but without its log, which may contain secrets.
pub(crate) fn explain_service(client: &Client, name: &str) -> Result<String, Failure> {
    let found = gather::services(client, None, name)?;
    Ok(found
        .iter()
        .map(|facts| without_log(service::diagnose(facts, Timestamp::now())))
        .collect())
}

/// The same for a container of this host.
pub(crate) fn explain_container(context: &Context, name: &str) -> Result<String, Failure> {
    let found = gather::containers(&context.engine_without_heal()?, name)?;
    Ok(found
        .iter()
        .map(|facts| without_log(container::diagnose(facts, Timestamp::now())))
        .collect())
}

/// Empty if the problem has just gone.
fn without_log(mut report: Report) -> String {
    report.log.clear();
    match report.has_problems() {
        true => report.to_string(),
        false => String::new(),
    }
}

/// One report for each container of the project in the working directory, and one for each of its
/// services that has none.
fn of_this_project(context: &Context) -> Result<Vec<Report>, Failure> {
    if context.ssh_host().is_none() {
        context.require_local()?;
    }
    let mut request = compose_files::request(&[], &[], None)?;
    compose_files::require(&request, "").map_err(|_| {
        Failure::new("there is no compose file here; name a container, project or service, such as `minictl why web`")
    })?;
    request.only_printed = true;
    let (project, _) = compose::load_project(&request).map_err(|error| Failure::of(&error))?;
    let found = gather::project(&context.engine()?, &project.name)?;
    let now = Timestamp::now();
    let mut reports: Vec<Report> = found
        .iter()
        .map(|facts| container::diagnose(facts, now))
        .collect();
    for service in &project.services {
        let is_own = |facts: &container::Facts| labels::service(&facts.container) == service.name;
        if project::replicas(service) > 0 && !found.iter().any(is_own) {
            let advice = format!("create it with `minictl up -d {}`", service.name);
            reports.push(Report {
                title: format!("service {}", service.name),
                findings: vec![Finding::problem("it has no container", advice)],
                log: Vec::new(),
            });
        }
    }
    Ok(reports)
}

/// One report for each object that the name stands for. This host is searched first.
fn reports(name: &str, context: &Context) -> Result<Vec<Report>, Failure> {
    let now = Timestamp::now();
    context.forward_if_remote()?;
    let engine = context.is_local().then(|| context.engine()).transpose();
    let here = engine.as_ref().ok().and_then(Option::as_ref);
    if let Some(engine) = here {
        let found = gather::containers(engine, name)?;
        if !found.is_empty() {
            let diagnose = |facts| container::diagnose(facts, now);
            return Ok(found.iter().map(diagnose).collect());
        }
    }
    if let Some(client) = manager(context)? {
        let found = gather::services(&client, here, name)?;
        if !found.is_empty() {
            let diagnose = |facts| service::diagnose(facts, now);
            return Ok(found.iter().map(diagnose).collect());
        }
    }
    if !context.is_local() {
        return Err(not_in_cluster("service, task or stack", name));
    }
    // Without access to this host's containers, the name may be one of them.
    engine?;
    Err(Failure::new(format!(
        "no container, project, service, task or stack is named {name}; see `minictl ps -a`, or `minictl service ls` on a manager"
    )))
}
