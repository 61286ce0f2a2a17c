//! `minictl why`: prints the entries of the lists of problems that concern one thing, with its
//! state and the end of its log.

mod cluster;
mod host;
mod report;
mod timeline;

use std::collections::BTreeSet;

use diagnosis::Subject;
use remote::compose_files;
use telemetry::{Names, Query};

use crate::arguments::standalone::WhyArgs;
use crate::commands::compose::by_name::subject;
use crate::commands::compose::stack_here;
use crate::commands::container::suggest::with_similar_name;
use crate::failure::{Failure, Outcome, or_warn, print};
use crate::invocation::Invocation;
use crate::manager::not_in_cluster;
use crate::problems;
use crate::recorded::Recorded;

pub(crate) use self::report::Report;

/// How many lines of a log are shown.
const LOG_LINES: u64 = 10;

pub(crate) fn why(args: &WhyArgs, invocation: &Invocation) -> Outcome {
    let reports = match subject(&args.application, args.name.clone(), invocation) {
        Some(name) => of_name(&name, args.name.as_ref().unwrap_or(&name), invocation)?,
        None => of_this_application(invocation)?,
    };
    let texts: Vec<String> = reports.iter().map(Report::to_string).collect();
    print(&texts.join("\n"))?;

    let since = args.since.as_deref();
    if since.is_some() {
        print(&timeline::describe(&reports, since, invocation)?)?;
    } else if !reports.iter().all(Report::is_uneventful) {
        let recent = timeline::describe(&reports, None, invocation);
        print(&or_warn("what has happened lately", recent))?;
    }
    Ok(i32::from(!reports.iter().all(Report::is_well)))
}

/// Reports on whatever has the `full_name` for which `name` was typed.
fn of_name(full_name: &str, name: &str, invocation: &Invocation) -> Result<Vec<Report>, Failure> {
    // A service of this directory is not the one that another application has with its name.
    let is_service_here = full_name != name;

    let failure = match reports(full_name, invocation) {
        Ok(found) if !found.is_empty() => return Ok(found),
        Ok(_) if is_service_here => {
            let advice = "if it is not deployed yet, run `minictl up -d`";
            return Err(unknown(full_name, invocation).with_advice(advice));
        }
        Ok(_) => unknown(name, invocation),
        Err(failure) if is_service_here => return Err(failure),
        Err(failure) => failure,
    };

    // If it is no site either, the first failure says more.
    if let Ok(Some(found)) = of_site(name, invocation) {
        return Ok(found);
    }
    Err(with_similar_name(failure, name, invocation))
}

/// Reports on the project or stack in the working directory.
fn of_this_application(invocation: &Invocation) -> Result<Vec<Report>, Failure> {
    let mut request = compose_files::request(&[], &[], None, &invocation.caller)?;
    compose_files::require(&request, "").map_err(|_| {
        Failure::new("there is no compose file here; name a container, project or service, such as `minictl why web`")
    })?;
    if let Some(stack) = stack_here(invocation)? {
        let found = reports(&stack, invocation)?;
        if found.is_empty() {
            return Err(unknown(&stack, invocation));
        }
        return Ok(found);
    }
    request.only_printed = true;
    let (project, _) = compose::load_project(&request).map_err(|error| Failure::of(&error))?;
    let here = problems::of_host(invocation)?;
    host::project(&here.engine?, &here.problems, &project)
}

/// Reports on the services of a site; `None` if there is no such site.
fn of_site(name: &str, invocation: &Invocation) -> Result<Option<Vec<Report>>, Failure> {
    let query = Query {
        selection: Names::Typed(vec![name.to_owned()]).into(),
        lists_sites: true,
        ..Query::default()
    };
    let reply = Recorded::of(invocation)?.ask(&query)?;
    let services: BTreeSet<&String> = reply
        .sites()
        .into_iter()
        .map(|site| &site.key.service)
        .collect();
    let mut found = Vec::new();
    for service in services {
        found.extend(reports(service, invocation)?);
    }
    Ok(Some(found).filter(|found| !found.is_empty()))
}

/// Reports on each object that the name stands for. This host is searched first. Returns no
/// report if nothing has that name, and fails if that can't be known here.
fn reports(name: &str, invocation: &Invocation) -> Result<Vec<Report>, Failure> {
    let here = invocation
        .is_local()
        .then(|| problems::of_host(invocation))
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
    if !is_impaired && let Some(client) = invocation.manager()? {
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
        return Ok(Vec::new());
    };
    // Without access to this host's containers, the name may be one of them.
    here.engine?;
    if let Some(problem) = here.daemon.problem(invocation.is_member()) {
        return Err(format!(
            "nothing on this host is named {name}, and its cluster can't be asked: {problem}"
        )
        .into());
    }
    if matches!(here.daemon, checkup::Daemon::Worker) {
        return Err(Failure::new(format!(
            "nothing on this host is named {name}, and a worker can't look up its cluster's services; run this on a manager"
        )));
    }
    Ok(Vec::new())
}

/// The failure for a name that nothing has.
fn unknown(name: &str, invocation: &Invocation) -> Failure {
    if !invocation.is_local() {
        return not_in_cluster("service, task or stack", name);
    }
    Failure::new(format!(
        "no container, project, service, task or stack is named {name}; see `minictl site ls`, `minictl ps -a`, or `minictl service ls` on a manager"
    ))
}

fn lines(log: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(log)
        .lines()
        .map(str::to_owned)
        .collect()
}
