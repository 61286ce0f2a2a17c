//! `minictl system doctor`: finds problems and suggests fixes. Each check returns one sentence per
//! problem. Add new checks to `host`, `containers`, `cluster` or `services`.

pub(crate) mod cluster;
mod containers;
pub(crate) mod finding;
pub(crate) mod host;
mod services;

use serde_json::json;

use self::finding::Finding;
use crate::alert::store;
use crate::context::Context;
use crate::failure::{Outcome, print};

/// Check this host and, on a manager, the cluster for problems, and suggest fixes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl system doctor
  minictl system doctor --format json

Exit codes: 0 no problems found, 1 problems found.")]
pub(crate) struct Args {
    /// Format the output: json, a list of objects with Subject and Problem
    #[arg(short, long, value_name = "FORMAT", value_parser = ["json"])]
    format: Option<String>,
}

/// Runs all checks and prints the problems.
pub(crate) fn doctor(args: &Args, context: &Context) -> Outcome {
    let (subject, mut of_host) = match context.is_local() {
        true => ("this host", host::check(context)),
        false => ("the daemon of the other host", Vec::new()),
    };
    if context.is_local() {
        let undelivered =
            store::problem_of_host(context).unwrap_or_else(|failure| Some(failure.into_message()));
        of_host.extend(undelivered.map(|it| Finding::of(subject, "webhook", it)));
    }
    let (of_cluster, checked) = cluster::check(context, subject);
    let (notes, findings): (Vec<_>, Vec<_>) = of_host
        .into_iter()
        .chain(of_cluster)
        .partition(|it| it.is_note);
    let code = i32::from(!findings.is_empty());
    if args.format.is_some() {
        let objects = findings
            .iter()
            .map(|it| json!({ "Subject": it.subject, "Problem": it.problem }));
        print(&format!("{}\n", json!(objects.collect::<Vec<_>>())))?;
        return Ok(code);
    }
    for Finding {
        subject, problem, ..
    } in findings.iter().chain(&notes)
    {
        print(&format!("{subject}: {problem}\n"))?;
    }
    if findings.is_empty() {
        print(&format!("No problems found. Checked: {subject}{checked}\n"))?;
    }
    Ok(code)
}
