//! `minictl system jobs`: the work that a host and a cluster repeat by themselves.
//!
//! In a cluster, `minid` does it. For the containers of one host, `mini-jobs.timer` runs
//! `system jobs --run` every minute.

mod host;
mod runner;

use api::v1::ListPeriodicJobsRequest;
use jiff::Timestamp;
use model::periodic::PeriodicJob;
use serde_json::{Value, json};
use spec::duration::rough;

use crate::context::Context;
use crate::failure::{Outcome, print};
use crate::output::format::{Columns, listing};
use crate::output::instant::age;
use crate::output::order::natural;
use crate::remote::manager;
use host::HostJob;

/// List the periodic jobs with their last results: backups, verification, alerts and clean-up
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  minictl system jobs
  minictl system jobs --run

On a manager, the list also has the jobs of the cluster, which minid runs.")]
pub(crate) struct Args {
    /// Run the jobs of this host that are due; mini-jobs.timer does that every minute
    #[arg(long, conflicts_with = "format")]
    run: bool,
    /// Format the output: table, json, or a template such as '{{.Result}}'
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Run only these
    #[arg(value_name = "JOB", requires = "run")]
    jobs: Vec<HostJob>,
}

const COLUMNS: Columns = Columns {
    all: &[
        ("Job", "JOB"),
        ("Of", "OF"),
        ("LastRun", "LAST RUN"),
        ("Next", "NEXT"),
        ("Result", "RESULT"),
    ],
    shown: &["Job", "Of", "LastRun", "Next", "Result"],
};

pub(crate) fn jobs(args: &Args, context: &Context) -> Outcome {
    context.forward_if_remote()?;
    if !args.run {
        return list(args.format.as_deref(), context);
    }
    match &args.jobs[..] {
        [] => runner::run(&HostJob::ALL, context),
        [job] => job.run(context),
        jobs => runner::run(jobs, context),
    }
}

fn list(format: Option<&str>, context: &Context) -> Outcome {
    let mut jobs = Vec::new();
    if let Some(client) = manager(context)? {
        let reply = client.call(ListPeriodicJobsRequest {}, |channel, request| async move {
            api::control(channel).list_periodic_jobs(request).await
        });
        jobs = reply?.jobs;
    }
    if context.is_local() {
        jobs.extend(host::list(context)?);
    }
    jobs.sort_by_cached_key(|job| (job.work(), natural(&job.subject)));
    let now_ms = Timestamp::now().as_millisecond();
    let rows: Vec<Value> = jobs.iter().map(|job| row(job, now_ms)).collect();
    print(&listing(&rows, &COLUMNS, format)?)?;
    Ok(0)
}

fn row(job: &PeriodicJob, now_ms: i64) -> Value {
    let last = job.last.as_ref();
    let next = job.due_ms.map(|due_ms| match due_ms - now_ms {
        ahead_ms @ 1000.. => format!("in {}", rough(ahead_ms)),
        -60_000..1000 => "now".to_owned(),
        behind_ms => format!("{} late", rough(-behind_ms)),
    });
    let result = last.map(|last| match &last.error {
        Some(error) => format!("failed: {}", error.replace('\n', " ")),
        None => "ok".to_owned(),
    });
    json!({
        "Job": job.work().name(),
        "Of": job.subject,
        "LastRun": last.map_or("not yet".to_owned(), |last| format!("{} ago", age(last.ended_ms))),
        "Next": next.as_deref().unwrap_or("-"),
        "Result": result.as_deref().unwrap_or("-"),
    })
}
