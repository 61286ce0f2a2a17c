//! `minictl why`: why something doesn't run, or doesn't answer.
//!
//! [`gather`] collects the facts. [`container`] and [`service`] are pure, and turn them into a [`Report`].

mod container;
mod gather;
mod listeners;
mod report;
mod service;

use jiff::Timestamp;

use crate::context::Context;
use crate::failure::{Failure, Outcome, print};
use crate::remote::manager;
use report::Report;

/// Explain why a container, service or project is not running or not answering
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl why web
  minictl why blog_db.1

Exit codes: 0 no problem found, 1 problems found.")]
pub(crate) struct Args {
    /// A container, compose project or compose service of this host, or a service, task or stack of the cluster
    #[arg(value_name = "NAME")]
    name: String,
}

pub(crate) fn why(args: &Args, context: &Context) -> Outcome {
    let reports = reports(&args.name, context)?;
    let texts: Vec<String> = reports.iter().map(Report::to_string).collect();
    print(&texts.join("\n"))?;
    Ok(i32::from(reports.iter().any(Report::has_problems)))
}

/// One report for each object that the name stands for. This host is searched first.
fn reports(name: &str, context: &Context) -> Result<Vec<Report>, Failure> {
    let now = Timestamp::now();
    let engine = context.is_local()?.then(|| context.engine()).transpose();
    let here = engine.as_ref().ok().and_then(Option::as_ref);
    if let Some(engine) = here {
        let found = gather::containers(engine, name)?;
        if !found.is_empty() {
            let diagnose = |facts| container::diagnose(facts, now);
            return Ok(found.iter().map(diagnose).collect());
        }
    }
    if let Some(client) = manager(context) {
        let found = gather::services(&client, here, name)?;
        if !found.is_empty() {
            let diagnose = |facts| service::diagnose(facts, now);
            return Ok(found.iter().map(diagnose).collect());
        }
    }
    // Without access to this host's containers, the name may be one of them.
    engine?;
    Err(Failure::new(format!(
        "no container, project, service, task or stack is named {name}; see `minictl ps -a`, or `minictl service ls` on a manager"
    )))
}
