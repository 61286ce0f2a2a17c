//! The section `jobs`: containers that run to their end when a person or a schedule starts them.
//!
//! A job becomes a service of the mode `replicated-job` that has triggers and is never restarted.

use model::{JobSchedule, ReplicatedJob, ServiceMode, Triggers};
use spec::schedule::Schedule;

use super::needs_server;
use super::service::{self, Service};
use super::tables::Tables;
use crate::error::{Fault, Result};
use crate::tree::{Key, Node};
use crate::view::View;

/// The keys of a service that a job doesn't have.
const SERVICE_KEYS: [&str; 13] = [
    "attach",
    "container_name",
    "deploy",
    "develop",
    "external_links",
    "links",
    "post_start",
    "pre_start",
    "pre_stop",
    "provider",
    "restart",
    "scale",
    "x-schedule",
];

pub(super) fn job(key: &Key, view: &View<'_>, tables: &mut Tables<'_>) -> Result<Service> {
    let fields = view.fields()?;
    fields.refuse(&SERVICE_KEYS.map(|key| (key, "only a service can have this key, not a job")))?;
    let Some(triggers) = fields.maybe("triggers", triggers)? else {
        let why = "must have `triggers`, such as `triggers: {manual: true}`";
        return Err(Fault::new(key.at, &view.path, why));
    };

    let mut keys = view.map()?.clone();
    keys.remove("triggers");
    keys.put("restart", Node::text("no", view.at()));
    let node = Node::map(keys, view.at());
    let mut job = service::service(
        key,
        &View::new(&node, view.path.clone(), view.notes),
        tables,
    )?;

    // A project has no containers for a job but those of `compose run`.
    job.spec.mode = Some(ServiceMode::ReplicatedJob(ReplicatedJob {
        completions: u64::from(!view.on_host()),
        concurrent: 0,
    }));
    job.spec.triggers = Some(triggers);
    Ok(job)
}

fn triggers(view: &View<'_>) -> Result<Triggers> {
    let fields = view.fields()?;
    let manual = fields.maybe("manual", View::boolean)?;
    let schedule = fields.get("schedule");
    fields.finish()?;

    if manual.is_none() && schedule.is_none() {
        return Err(view.fault("must have `manual` or `schedule`"));
    }
    let mut triggers = Triggers {
        manual: manual.unwrap_or(true),
        schedules: Vec::new(),
    };
    if let Some(list) = &schedule {
        for item in list.items()? {
            triggers.schedules.push(self::schedule(&item)?);
        }
    }

    match schedule.filter(|_| !triggers.schedules.is_empty()) {
        Some(list) if view.on_host() => needs_server::warn(&list, needs_server::SCHEDULE),
        None if !triggers.manual => view.warn("nothing starts this job: it has no `schedule`"),
        _ => {}
    }
    Ok(triggers)
}

/// Reads a line of cron, or a mapping with `cron`.
fn schedule(view: &View<'_>) -> Result<JobSchedule> {
    if view.node.as_text().is_some() {
        return Ok(JobSchedule {
            cron: cron(view)?,
            ..JobSchedule::default()
        });
    }

    let fields = view.fields()?;
    let line = fields.maybe("cron", cron)?;
    let zone = fields.get("timezone");
    let queues = fields.or_default("concurrency", |view| {
        view.choice(&[("forbid", false), ("queue", true)])
    })?;
    let skips_missed = fields.or_default("missed_fires", |view| {
        view.choice(&[("one", false), ("skip", true)])
    })?;
    fields.finish()?;

    let line = line.ok_or_else(|| view.fault("must have `cron`, such as \"0 4 * * *\""))?;
    let cron = match zone {
        Some(zone) => in_zone(&line, &zone)?,
        None => line,
    };
    Ok(JobSchedule {
        cron,
        queues,
        skips_missed,
    })
}

fn cron(view: &View<'_>) -> Result<String> {
    view.read(Schedule::parse)?;
    view.string()
}

fn in_zone(line: &str, zone: &View<'_>) -> Result<String> {
    if line.contains("TZ=") {
        return Err(zone.fault("`cron` has a time zone too; remove one of them"));
    }
    let line = format!("CRON_TZ={} {line}", zone.text()?);
    Schedule::parse(&line).map_err(|why| zone.fault(why))?;
    Ok(line)
}
