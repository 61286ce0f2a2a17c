//! The end of the answer of `why`: what has happened to the applications of its reports.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Zoned};
use telemetry::timeline::{self, Entry};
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

    let now = Zoned::now();
    let time = time_range(since, None, DEFAULT_TIME, Resolution::Coarse.retention())?;
    let window = Window::plotted(time, now.timestamp(), MAX_STEPS);
    let names = Names::Typed(applications.into_iter().collect());
    let recorded = Recorded::of(invocation)?;
    let reply = recorded.ask_available(&Query {
        selection: names.clone().into(),
        windows: vec![window],
        usage: UsageDetail::All,
        ..Query::default()
    })?;
    if since.is_some() {
        recorded.warn_of_missing(&reply);
    }

    let entries = timeline::entries(&reply, &window, &names);
    Ok(match (&entries[..], since) {
        ([], None) => String::new(),
        ([], Some(_)) if reply.frames().next().is_none() => {
            "\nNothing was recorded in that time.\n".to_owned()
        }
        ([], Some(_)) => "\nNo deployment, restart or failed request is recorded.\n".to_owned(),
        _ => lines(&entries, &now),
    })
}

/// Formats the entries in the time zone of `now`. Equal ones in a row share a line.
fn lines(entries: &[Entry], now: &Zoned) -> String {
    let clock = |entry: &Entry| {
        let time = entry.time.to_zoned(now.time_zone().clone());
        let is_today = time.date() == now.date();
        let format = if is_today {
            "%H:%M:%S"
        } else {
            "%b %d %H:%M:%S"
        };
        time.strftime(format).to_string()
    };

    let series: Vec<&[Entry]> = entries
        .chunk_by(|one, next| one.text == next.text)
        .collect();
    let left_out = series.len().saturating_sub(MAX_LINES);
    let mut text = format!("\nWhat has happened (times in {}):\n", now.strftime("%Z"));
    if left_out > 0 {
        text += &format!("  {left_out} earlier lines are left out\n");
    }

    for equal in &series[left_out..] {
        let repeated = match equal {
            [_, .., last] => format!(" ({} times, until {})", equal.len(), clock(last)),
            _ => String::new(),
        };
        let first = &equal[0];
        text += &format!("  {}  {}{repeated}\n", clock(first), one_line(&first.text));
    }
    text
}
