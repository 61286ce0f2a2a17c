//! Which faults `make chaos` draws, and which failed requests it excuses.

use tests::chaos::event::{Event, Excused, Return, Service, Wire, draw, excused};
use tests::chaos::report::{LoadResult, Span, Waited, evaluate, is_excused};
use tests::cluster_with_client::Phase;
use tests::random::Random;

fn names(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

#[test]
fn a_seed_draws_the_same_events_and_all_kinds() {
    let drawn = |seed| {
        let mut random = Random::new(seed);
        let next = |_| draw(&mut random, &names("node1"), &names("node2 node3"));
        (0..400).map(next).collect::<Vec<_>>()
    };
    assert_eq!(drawn(1), drawn(1));
    let kinds = |event: &Event| std::mem::discriminant(event);
    let mut seen: Vec<_> = drawn(1).iter().map(kinds).collect();
    seen.dedup();
    let mut all = Vec::new();
    for kind in seen {
        if !all.contains(&kind) {
            all.push(kind);
        }
    }
    assert_eq!(all.len(), 18);
    for event in drawn(1) {
        match event {
            Event::Cut(_, one, other, _) => assert_ne!(one, other),
            Event::LoseHost(node, _) | Event::Rejoin(node, _) => assert_ne!(node, "node1"),
            _ => {}
        }
    }
}

#[test]
fn only_what_cannot_be_helped_is_excused() {
    let check = |event: &Event, service: Service, entry: &str, expected: Excused| {
        assert_eq!(excused(event, service, entry), expected, "{event}");
    };
    let lost = Event::LoseHost("node2".to_owned(), 5);
    let cut = |wire| Event::Cut(wire, "node1".to_owned(), "node2".to_owned(), 5);
    let killed = Event::KillTasks(Service::Keep, 2);
    check(&killed, Service::Keep, "node1", Excused::OnTheirWay(2));
    check(&killed, Service::Once, "node1", Excused::Nothing);
    let by_request = Event::KillTasks(Service::Http, 2);
    check(&by_request, Service::Http, "node1", Excused::Nothing);
    check(&lost, Service::Keep, "node2", Excused::Everything);
    check(&lost, Service::Keep, "node1", Excused::OnTheirWay(1));
    check(
        &cut(Wire::Vxlan),
        Service::Once,
        "node2",
        Excused::Everything,
    );
    check(&cut(Wire::Vxlan), Service::Once, "node3", Excused::Nothing);
    check(
        &cut(Wire::Control),
        Service::Once,
        "node2",
        Excused::Nothing,
    );
    check(&cut(Wire::Gossip), Service::Http, "node1", Excused::Nothing);
    let rejoined = |back| Event::Rejoin("node2".to_owned(), back);
    let back = rejoined(Return::AsItWas);
    check(&back, Service::Keep, "node2", Excused::Everything);
    check(&back, Service::Keep, "node1", Excused::Nothing);
    let moved = rejoined(Return::AnotherAddress);
    check(&moved, Service::Keep, "node1", Excused::Nothing);
    let readdressed = Event::Readdress("node2".to_owned());
    check(&readdressed, Service::Keep, "node1", Excused::OnTheirWay(2));
    let reinstalled = rejoined(Return::AnotherDisk);
    check(&reinstalled, Service::Keep, "node1", Excused::OnTheirWay(1));
    let firewall = Event::Firewall("node1".to_owned(), 3);
    check(&firewall, Service::Once, "node1", Excused::Nothing);
    check(
        &Event::KillLeader(0),
        Service::Keep,
        "node1",
        Excused::Nothing,
    );
    check(
        &Event::Drain("node1".to_owned()),
        Service::Keep,
        "node1",
        Excused::Nothing,
    );
    check(
        &Event::Broken(Service::Http),
        Service::Http,
        "node1",
        Excused::Nothing,
    );
}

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
fn unexpected_failures_are_named() {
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
        ["#1 table of node2 flushed: every name resolves after 12.0 s, not within 10 s: a reason"]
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
