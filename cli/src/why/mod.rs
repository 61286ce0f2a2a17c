//! `minictl why`: prints the entries of the lists of problems that concern one thing, with its
//! state and the end of its log.

mod cluster;
mod host;
mod report;

use diagnosis::Subject;

pub(crate) use self::report::Report;
use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::remote::{manager, not_in_cluster};
use crate::{compose_files, problems};

/// How many lines of a log are shown.
const LOG_LINES: u64 = 10;

/// Explain why a container, service or project is not running or not answering
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl why
  minictl why web
  minictl why blog_db.1

Exit codes: 0 no problem found, 1 it has a problem, is stopped or is still starting.")]
pub(crate) struct Args {
    /// A container, compose project or compose service of this host, the host's name, or a service,
    /// task, stack or node of the cluster (default: the project of the compose file in this
    /// directory)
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
    Ok(i32::from(!reports.iter().all(Report::is_well)))
}

/// Reports on the project in the working directory.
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
    context.forward_if_remote()?;
    let here = problems::of_host(context)?;
    host::project(&here.engine?, &here.problems, &project)
}

/// Reports on each object that the name stands for. This host is searched first.
fn reports(name: &str, context: &Context) -> Result<Vec<Report>, Failure> {
    context.forward_if_remote()?;
    let here = context
        .is_local()
        .then(|| problems::of_host(context))
        .transpose()?;
    let mut found = Vec::new();
    if let Some(here) = &here
        && let Ok(engine) = &here.engine
    {
        found = host::containers(engine, &here.problems, name)?;
    }
    if !found.is_empty() {
        return Ok(found);
    }
    let this_host = here.as_ref().filter(|_| name == engine::system::name());
    // A manager without a leader knows no services, but has a problem of its own.
    let is_impaired =
        this_host.is_some_and(|here| matches!(here.daemon, checkup::Daemon::Impaired(_)));
    if !is_impaired && let Some(client) = manager(context)? {
        found = cluster::services(&client, here.as_ref(), name)?;
        if !found.is_empty() {
            return Ok(found);
        }
        found = cluster::nodes(&client, name)?;
    }
    if let Some(here) = this_host {
        let mut report = Report::of(Subject::Host, &here.problems);
        report
            .entries
            .extend(Report::of(Subject::Cluster, &here.problems).entries);
        found.push(report);
    }
    if !found.is_empty() {
        return Ok(found);
    }
    let Some(here) = here else {
        return Err(not_in_cluster("service, task or stack", name));
    };
    // Without access to this host's containers, the name may be one of them.
    here.engine?;
    Err(Failure::new(format!(
        "no container, project, service, task or stack is named {name}; see `minictl ps -a`, or `minictl service ls` on a manager"
    )))
}

fn lines(log: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(log)
        .lines()
        .map(str::to_owned)
        .collect()
}
