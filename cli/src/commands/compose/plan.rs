//! `minictl plan` for a project.

use std::sync::{Mutex, PoisonError};

use compose::{Project, Service};
use console::print_stderr;
use engine::Engine;
use project::{Event, Runner, UpOptions};

use super::images::load_to_run;
use super::source::{ProjectSource, report};
use crate::arguments::compose::deployments::PlanArgs;
use crate::commands::stack::plan::{CHANGES, NO_CHANGES};
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;

pub(super) fn plan(args: &PlanArgs, source: &ProjectSource, invocation: &Invocation) -> Outcome {
    let project = load_to_run(source, &[], invocation)?;
    let services = project::select(&project, &[], true)?;
    let engine = invocation.engine()?;
    for service in services.iter().filter(|one| one.host.build.is_some()) {
        print_stderr(&format!(
            "A plan builds no images; if the sources of {} have changed, first run `minictl compose build`\n",
            service.name
        ));
    }
    let options = UpOptions {
        recreate_networks: true,
        remove_orphans: args.remove_orphans || source.removes_orphans()?,
        ..UpOptions::default()
    };
    show(&engine, &project, &services, &options)
}

/// Prints what a deployment would change. The exit code says whether there is anything.
fn show(engine: &Engine, project: &Project, services: &[&Service], options: &UpOptions) -> Outcome {
    let lines = Mutex::new(String::new());
    let collect = |event: Event<'_>| match event {
        Event::Progress { kind, name, text } => {
            let mut lines = lines.lock().unwrap_or_else(PoisonError::into_inner);
            lines.push_str(&format!("{kind} {name}  {text}\n"));
        }
        Event::Warning(_) => report(event),
    };
    if !Runner::new(engine, &project.name, &collect).dry_up(project, services, options)? {
        print(NO_CHANGES)?;
        return Ok(0);
    }
    print(&lines.into_inner().unwrap_or_else(PoisonError::into_inner))?;
    Ok(CHANGES)
}
