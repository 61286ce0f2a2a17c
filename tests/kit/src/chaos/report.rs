//! What came of the requests, against what the events excuse. Pure.

use std::collections::BTreeMap;
use std::fmt::Write;

use ::tests::cluster_with_client::Phase;

use crate::event::{Event, Excused, Service, excused};

/// How soon a question is to be answered with yes, in seconds.
const SOON: f64 = 10.0;
/// How long a task may take to end: 3 s for its connections (`--drain-timeout`), and 8 s for itself
/// (`--stop-grace-period`).
const ENDS: f64 = 11.0;
/// The checks after an event, each with its deadline in seconds. The commands' output can't be
/// right until replaced tasks have ended.
pub(crate) const QUESTIONS: [(&str, f64); 4] = [
    ("the commands tell what is so", SOON + ENDS),
    ("every node answers", SOON),
    ("every name resolves", SOON),
    ("every row is there", SOON + ENDS),
];

/// How long one of the [`QUESTIONS`] had to wait for its yes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Waited {
    /// The seconds of waiting, counted from the end of the event.
    pub(crate) seconds: f64,
    /// What was missing the last time that the answer was no.
    pub(crate) missing: String,
}

/// What happened in a phase of the load.
#[derive(Debug, Clone)]
pub(crate) struct Span {
    /// The event; none while nothing happened.
    pub(crate) event: Option<Event>,
    /// What came of each of the [`QUESTIONS`].
    pub(crate) waited: [Waited; QUESTIONS.len()],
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
    pub(crate) fn told(&self) -> String {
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
pub(crate) struct LoadResult {
    /// The service that gets the load.
    pub(crate) service: Service,
    /// The node that the requests are sent to.
    pub(crate) entry: String,
    /// The number of clients.
    pub(crate) clients: usize,
    /// What came of it.
    pub(crate) phases: Vec<Phase>,
}

/// The sum of a run.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Report {
    /// A row for each kind of event, and one for the time between.
    rows: BTreeMap<String, Row>,
    /// What should not have been, one line each.
    pub(crate) broken: Vec<String>,
    /// Checks that passed late, one per line.
    pub(crate) late: Vec<String>,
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
pub(crate) fn evaluate(spans: &[Span], asked: &[LoadResult]) -> Report {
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

fn is_excused(by: Excused, phase: &Phase, clients: usize) -> bool {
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
    pub(crate) fn table(&self) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn phase(failed: u64, reasons: &str) -> Phase {
        Phase {
            name: String::new(),
            requests: 100,
            failed,
            seconds: 1.0,
            p50_ms: 1.0,
            p99_ms: 2.0,
            reasons: reasons.to_owned(),
        }
    }

    #[test]
    fn failures_are_excused_or_not() {
        let check = |by, failed, reasons, expected| {
            let judged = is_excused(by, &phase(failed, reasons), 2);
            assert_eq!(judged, expected, "{by:?} {reasons}");
        };
        check(Excused::Nothing, 0, "", true);
        check(Excused::Nothing, 1, "1 reset", false);
        check(Excused::OnTheirWay(2), 0, "", true);
        check(Excused::OnTheirWay(2), 4, "3 reset, 1 timed out", true);
        check(Excused::OnTheirWay(2), 5, "5 reset", false);
        check(Excused::OnTheirWay(2), 2, "1 refused, 1 reset", false);
        check(Excused::OnTheirWay(2), 1, "1 status 503", false);
        check(Excused::Everything, 90, "90 refused", true);
    }

    #[test]
    fn what_should_not_have_been_is_named() {
        let flushed = Event::Flush("node2".to_owned());
        let none = [0.0; 4];
        let spans = [
            (None, none),
            (Some(flushed), [15.0, 4.0, 12.0, 0.0]),
            (None, none),
        ];
        let spans = spans.map(|(event, waited)| Span {
            event,
            waited: waited.map(|seconds| Waited {
                seconds,
                missing: "a reason".to_owned(),
            }),
        });
        let asked = LoadResult {
            service: Service::Keep,
            entry: "node1".to_owned(),
            clients: 2,
            phases: vec![
                phase(2, "2 timed out"),
                phase(3, "3 refused"),
                phase(1, "1 reset"),
            ],
        };
        let report = evaluate(&spans, &[asked]);
        assert_eq!(
            report.broken,
            ["#2 nothing happened: of 100 requests for keep by node1 1 failed: 1 reset"]
        );
        assert_eq!(
            report.late,
            [
                "#1 table of node2 flushed: every name resolves after 12.0 s, not within 10 s: a reason"
            ]
        );
        let table = report.table();
        let row = |name: &str| {
            let line = table.lines().find(|line| line.starts_with(name));
            let words = line.unwrap_or_default()[name.len()..].split_whitespace();
            words.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(row("table flushed"), "1 15.0 1 100 3 0");
        assert_eq!(row("nothing happens"), "2 0.0 0 200 2 1");
    }
}
