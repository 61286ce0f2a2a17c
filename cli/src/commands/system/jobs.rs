//! `minictl system jobs`: the work that a cluster repeats by itself.

use std::time::{Duration, SystemTime};

use api::v1::ListPeriodicJobsRequest;
use console::instant::age;
use console::order::natural;
use model::periodic::PeriodicJob;
use serde_json::{Value, json};
use spec::Timestamp;
use spec::duration::rough;

use crate::arguments::system::JobsArgs;
use crate::failure::{Outcome, print};
use crate::invocation::Invocation;
use crate::output::format::{Columns, listing};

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

pub(crate) fn jobs(args: &JobsArgs, invocation: &Invocation) -> Outcome {
    let mut jobs = invocation
        .client()?
        .list_periodic_jobs(ListPeriodicJobsRequest {})?
        .jobs;
    jobs.sort_by_cached_key(|job| (job.work(), natural(&job.subject)));
    let now = SystemTime::now().into();
    let rows: Vec<Value> = jobs.iter().map(|job| row(job, now)).collect();
    print(&listing(&rows, &COLUMNS, args.format.as_deref())?)?;
    Ok(0)
}

fn row(job: &PeriodicJob, now: Timestamp) -> Value {
    let last = job.last.as_ref();
    let next = job.due_at.map(|due_at| {
        if due_at - now >= Duration::from_secs(1) {
            format!("in {}", rough(due_at - now))
        } else if now - due_at > Duration::from_mins(1) {
            format!("{} late", rough(now - due_at))
        } else {
            "now".to_owned()
        }
    });
    let result = last.map(|last| match &last.error {
        Some(error) => format!("failed: {}", error.replace('\n', " ")),
        None => "ok".to_owned(),
    });
    json!({
        "Job": job.work().name(),
        "Of": job.subject,
        "LastRun": last.map_or("not yet".to_owned(), |last| format!("{} ago", age(last.ended_at))),
        "Next": next.as_deref().unwrap_or("-"),
        "Result": result.as_deref().unwrap_or("-"),
    })
}
