//! The end of the answer of `why`: what has happened to the applications of its reports.

use std::collections::BTreeSet;

use api::v1::watch_event::Object;
use api::v1::{ListEventsRequest, WatchEvent};
use client::Client;
use jiff::{SignedDuration, Timestamp, ZonedDateTime};
use model::DeploymentOutcome;
use telemetry::timeline::{self, Deployment, Entry};
use telemetry::{Names, Query, Resolution, UsageDetail, Window};

use super::report::Report;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::output::one_line;
use crate::recorded::{Recorded, time_range};

/// How far it goes back without `--since`.
const DEFAULT_TIME: SignedDuration = SignedDuration::from_mins(15);
const MAX_STEPS: u16 = 360;
const MAX_LINES: usize = 40;
/// A longer timeline also groups the entries that repeat in turn, which hides their order.
const MAX_SHORT_LINES: usize = 20;
/// How many different entries may repeat in turn and still be grouped.
const MAX_IN_TURN: usize = 3;
/// After this long, an entry that repeats gets a new line.
const MAX_PAUSE: SignedDuration = SignedDuration::from_mins(10);

/// Returns the timeline as text. Without `since`, that is empty if nothing has happened.
pub(super) fn describe(
    reports: &[Report],
    since: Option<&str>,
    invocation: &Invocation,
) -> Result<String, Failure> {
    let applications: BTreeSet<String> = reports
        .iter()
        .filter_map(|report| report.application.clone())
        .collect();
    if applications.is_empty() {
        return match since {
            Some(_) => Err(Failure::new(
                "--since needs a site, a service or an application; for a node, use `minictl events --since`",
            )),
            None => Ok(String::new()),
        };
    }

    let now = ZonedDateTime::now();
    let time = time_range(since, None, DEFAULT_TIME, Resolution::Coarse.retention())?;
    let start = time.start;
    let window = Window::plotted(time, now.timestamp(), MAX_STEPS);
    let names = Names::Applications(applications.clone());
    let recorded = Recorded::of(invocation)?;
    let reply = recorded.ask_available(&Query {
        selection: names.clone().into(),
        windows: vec![window],
        usage: UsageDetail::All,
        ..Query::default()
    })?;
    if since.is_some() || !reply.absent.is_empty() {
        recorded.warn_of_missing(&reply);
    }

    let mut deployments = Vec::new();
    let mut commands = Vec::new();
    if let Recorded::Cluster(client) = &recorded {
        for application in &applications {
            deployments.extend(of_stack(application, client)?);
        }
        commands = commands_since(start, &applications, client)?;
    }

    let mut entries = timeline::entries(&reply, &window, &names, &deployments);
    entries.extend(commands);
    entries.sort_by_key(|entry| entry.time);

    Ok(match (&entries[..], since) {
        ([], None) => String::new(),
        ([], Some(_)) if reply.frames().next().is_none() => {
            "\nNothing was recorded in that time.\n".to_owned()
        }
        ([], Some(_)) => "\nNo deployment, restart or failed request is recorded.\n".to_owned(),
        _ => lines(&entries, &now),
    })
}

/// Returns the deployments of the stack with that name, if there is one.
fn of_stack(name: &str, client: &Client) -> Result<Vec<Deployment>, Failure> {
    let history = client.find_stack(name)?.unwrap_or_default().deployments;
    let deployments = history.into_iter().map(|known| Deployment {
        application: name.to_owned(),
        number: known.number,
        time: known.meta.created_at.into(),
        ended: (known.outcome() == DeploymentOutcome::Succeeded)
            .then(|| known.meta.updated_at.into()),
        reason: match known.actor.as_str() {
            "" => known.reason,
            actor => format!("{} by {actor}", known.reason),
        },
        commit: Some(known.spec.commit).filter(|commit| !commit.is_empty()),
        changes: known.changes,
        failure: Some(known.error).filter(|error| !error.is_empty()),
    });
    Ok(deployments.collect())
}

/// Returns who has restarted, scaled or stopped the services of some applications, and the like.
fn commands_since(
    start: Timestamp,
    applications: &BTreeSet<String>,
    client: &Client,
) -> Result<Vec<Entry>, Failure> {
    let mut request = ListEventsRequest {
        after_version: 0,
        since_ms: start.as_millisecond(),
    };
    let mut entries = Vec::new();
    loop {
        let page = client.list_events(request)?;
        for record in page.records {
            request.after_version = record.version;
            let events = record
                .events
                .iter()
                .filter(|event| event.at_ms >= request.since_ms);
            entries.extend(events.filter_map(|event| command(event, applications)));
        }
        if !page.has_more {
            return Ok(entries);
        }
    }
}

fn command(event: &WatchEvent, applications: &BTreeSet<String>) -> Option<Entry> {
    let (application, name) = match event.object.as_ref()? {
        Object::Service(service) => {
            let name = service.spec.name.as_str();
            (name.split('/').next()?, name)
        }
        Object::Stack(stack) => (stack.name.as_str(), stack.name.as_str()),
        Object::Secret(secret) => {
            let application = model::variables_owner(&secret.spec.name)?;
            (application, application)
        }
        _ => return None,
    };

    (!event.action.is_empty() && applications.contains(application)).then(|| Entry {
        time: spec::Timestamp::from_millis(event.at_ms).into(),
        text: format!("{name}: {} by {}", event.action, event.actor),
    })
}

/// Groups repeated entries. Up to `in_turn` different ones may alternate, as in a crash loop.
fn series(entries: &[Entry], in_turn: usize) -> Vec<Vec<&Entry>> {
    let mut all: Vec<Vec<&Entry>> = Vec::new();
    for entry in entries {
        let is_continued = |series: &&mut Vec<&Entry>| {
            let last = series[series.len() - 1];
            last.text == entry.text && entry.time <= last.time + MAX_PAUSE
        };
        match all.iter_mut().rev().take(in_turn).find(is_continued) {
            Some(series) => series.push(entry),
            None => all.push(vec![entry]),
        }
    }
    all
}

/// Formats the entries in the time zone of `now`. Those that repeat share a line.
fn lines(entries: &[Entry], now: &ZonedDateTime) -> String {
    let clock = |entry: &Entry| {
        let time = entry.time.to_zoned_datetime(now.time_zone().clone());
        let is_today = time.date() == now.date();
        let format = if is_today {
            "%H:%M:%S"
        } else {
            "%b %d %H:%M:%S"
        };
        time.strftime(format).to_string()
    };

    let series = match series(entries, 1) {
        short if short.len() <= MAX_SHORT_LINES => short,
        _ => series(entries, MAX_IN_TURN),
    };
    let left_out = series.len().saturating_sub(MAX_LINES);
    let mut text = format!("\nWhat has happened (times in {}):\n", now.strftime("%Z"));
    if left_out > 0 {
        text += &format!("  {left_out} earlier lines are left out\n");
    }

    for equal in &series[left_out..] {
        let repeated = match equal[..] {
            [_, .., last] => format!(" ({} times, until {})", equal.len(), clock(last)),
            _ => String::new(),
        };
        let first = equal[0];
        text += &format!("  {}  {}{repeated}\n", clock(first), one_line(&first.text));
    }
    text
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use jiff::tz::TimeZone;

    use super::*;

    #[test]
    fn a_crash_loop_has_two_lines_and_a_later_crash_its_own() {
        let entry = |minute, text: &str| Entry {
            time: Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minute),
            text: text.to_owned(),
        };
        let mut entries = Vec::new();
        for minute in 0..30 {
            entries.extend([
                entry(minute, "web exited"),
                entry(minute, "web was restarted"),
            ]);
        }
        entries.push(entry(60, "web exited"));

        let expected = "
What has happened (times in UTC):
  00:00:00  web exited (30 times, until 00:29:00)
  00:00:00  web was restarted (30 times, until 00:29:00)
  01:00:00  web exited
";
        let now = Timestamp::UNIX_EPOCH.to_zoned_datetime(TimeZone::UTC);
        assert_eq!(lines(&entries, &now), expected);
    }
}
