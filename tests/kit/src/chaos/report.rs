//! What came of the requests, against what the events excuse. Pure.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::cluster_with_client::Phase;

use super::event::{Event, Excused, Service, excused};

/// How soon a question is to be answered with yes, in seconds.
const SOON: f64 = 10.0;
/// How long a task may take to end: 3 s for its connections (`--drain-timeout`), and 8 s for itself
/// (`--stop-grace-period`).
const ENDS: f64 = 11.0;
/// The checks after an event, each with its deadline in seconds. The commands' output can't be
/// right until replaced tasks have ended.
pub const QUESTIONS: [(&str, f64); 4] = [
    ("the commands tell what is so", SOON + ENDS),
    ("every node answers", SOON),
    ("every name resolves", SOON),
    ("every row is there", SOON + ENDS),
];

/// How long one of the [`QUESTIONS`] had to wait for its yes.
#[derive(Debug, Clone, Default)]
pub struct Waited {
    /// The seconds of waiting, counted from the end of the event.
    pub seconds: f64,
    /// What was missing the last time that the answer was no.
    pub missing: String,
}

/// What happened in a phase of the load.
#[derive(Debug, Clone)]
pub struct Span {
    /// The event; none while nothing happened.
    pub event: Option<Event>,
    /// What came of each of the [`QUESTIONS`].
    pub waited: [Waited; QUESTIONS.len()],
}

impl Span {
    /// The [`QUESTIONS`] that were answered too late, with their seconds.
    fn late(&self) -> impl Iterator<Item = String> {
        let asked = QUESTIONS.iter().zip(&self.waited);
        let late = asked.filter(|((_, limit), waited)| waited.seconds > *limit);
        late.map(|((question, limit), Waited { seconds, missing })| {
            format!("{question} after {seconds:.1} s, not within {limit:.0} s: {missing}")
        })
    }

    /// How long each question had to wait, for people.
    pub fn told(&self) -> String {
        let told = QUESTIONS.iter().zip(&self.waited);
        let told = told.map(|((question, limit), Waited { seconds, .. })| {
            let late = if seconds > limit { " (late)" } else { "" };
            format!("{question} after {seconds:.1} s{late}")
        });
        told.collect::<Vec<_>>().join(", ")
    }
}

/// The load on one service by way of one node: a phase for each [`Span`].
#[derive(Debug)]
pub struct LoadResult {
    /// The service that gets the load.
    pub service: Service,
    /// The node that the requests are sent to.
    pub entry: String,
    /// The number of clients.
    pub clients: usize,
    /// What came of it.
    pub phases: Vec<Phase>,
}

/// The sum of a run.
#[derive(Debug, Default, PartialEq)]
pub struct Report {
    /// A row for each kind of event, and one for the time between.
    rows: BTreeMap<String, Row>,
    /// What should not have been, one line each.
    pub broken: Vec<String>,
    /// Checks that passed late, one per line.
    pub late: Vec<String>,
}

#[derive(Debug, Default, PartialEq)]
struct Row {
    times: usize,
    longest: f64,
    late: usize,
    requests: u64,
    excused: u64,
    broken: u64,
}

/// Judges a run.
pub fn evaluate(spans: &[Span], asked: &[LoadResult]) -> Report {
    let mut report = Report::default();
    for (number, span) in spans.iter().enumerate() {
        let row = report.rows.entry(kind(span)).or_default();
        row.times += 1;
        let waited = span.waited.iter().map(|waited| waited.seconds);
        row.longest = waited.fold(row.longest, f64::max);
        let what = match &span.event {
            Some(event) => event.to_string(),
            None => "nothing happened".to_owned(),
        };
        let what = format!("#{} {what}", number / 2 + 1);
        let late = span.late().map(|late| format!("{what}: {late}"));
        let known = report.late.len();
        report.late.extend(late);
        row.late += usize::from(report.late.len() > known);
        for load in asked {
            let Some(phase) = load.phases.get(number) else {
                continue;
            };
            row.requests += phase.requests;
            let by_event = |span: &Span| {
                span.event.as_ref().map_or(Excused::Nothing, |event| {
                    excused(event, load.service, &load.entry)
                })
            };
            // A request that was on its way when something happened began before.
            let next = spans.get(number + 1).map_or(Excused::Nothing, by_event);
            let by = match (by_event(span), next) {
                (Excused::Nothing, Excused::Nothing) => Excused::Nothing,
                (Excused::Nothing, _) => Excused::OnTheirWay(1),
                (by, _) => by,
            };
            if is_excused(by, phase, load.clients) {
                row.excused += phase.failed;
                continue;
            }
            row.broken += phase.failed;
            report.broken.push(format!(
                "{what}: of {} requests for {} by {} {} failed: {}",
                phase.requests,
                load.service.name(),
                load.entry,
                phase.failed,
                phase.reasons
            ));
        }
    }
    report
}

/// Whether an event excuses all requests that failed during a phase with that many clients.
pub fn is_excused(by: Excused, phase: &Phase, clients: usize) -> bool {
    let on_its_way = |reason: &str| {
        ["reset", "ended early", "timed out"]
            .iter()
            .any(|known| reason.ends_with(known))
    };
    match by {
        Excused::Nothing => phase.failed == 0,
        Excused::OnTheirWay(each) => {
            let few = phase.failed <= (each * clients) as u64;
            phase.failed == 0 || few && phase.reasons.split(", ").all(on_its_way)
        }
        Excused::Everything => true,
    }
}

/// The event without its names and numbers.
fn kind(span: &Span) -> String {
    let Some(event) = &span.event else {
        return "nothing happens".to_owned();
    };
    let kind = match event {
        Event::KillTasks(..) => "kill -9 of tasks",
        Event::KillDaemon(..) => "kill -9 of minid",
        Event::KillLeader(..) => "kill -9 of the leader",
        Event::Freeze(..) => "minid stopped",
        Event::LoseHost(..) => "a host is lost",
        Event::Cut(wire, ..) => return format!("{} lost between two nodes", wire.name()),
        Event::Flush(..) => "table flushed",
        Event::DeleteLink(..) => "mini-vx deleted",
        Event::Scale(..) => "scaled",
        Event::Update(..) => "update",
        Event::Broken(..) => "broken update, rolled back",
        Event::Drain(..) => "drain",
        Event::Rejoin(..) => "a node leaves and joins again",
        Event::Readdress(..) => "another address",
        Event::Firewall(..) => "a firewall forwards nothing",
        Event::Unplug(..) => "link down",
        Event::Resolver(..) => "another resolver",
        Event::EndCaller(..) => "a caller ends",
    };
    kind.to_owned()
}

impl Report {
    /// A table for people.
    pub fn table(&self) -> String {
        let mut out = String::new();
        let _ = writeln!(
            out,
            "{:<36} {:>5} {:>9} {:>5} {:>10} {:>8} {:>7}",
            "what happened", "times", "longest s", "late", "requests", "excused", "broken"
        );
        for (name, row) in &self.rows {
            let _ = writeln!(
                out,
                "{name:<36} {:>5} {:>9.1} {:>5} {:>10} {:>8} {:>7}",
                row.times, row.longest, row.late, row.requests, row.excused, row.broken
            );
        }
        out
    }
}
