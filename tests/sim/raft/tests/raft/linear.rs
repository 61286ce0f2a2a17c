//! The check for linearizability, on histories that are written by hand.

use Action::{Get, Put};
use simulation::Action;
use simulation::linear::Learned::{Done, Found, Nothing};
use simulation::linear::{CheckResult, Learned, Operation, check};

type Line = (u64, u64, Action, Learned);

fn cas(expected: u64, new: u64) -> Action {
    Action::Cas { expected, new }
}

fn checker(lines: &[Line]) -> CheckResult {
    let history: Vec<Operation> = lines
        .iter()
        .map(|&(invoked, returned, action, learned)| Operation {
            invoked,
            returned,
            action,
            learned,
        })
        .collect();
    check(&history)
}

#[test]
fn right_histories_are_found_right() {
    let right: [(&str, &[Line]); 10] = [
        ("nothing", &[]),
        (
            "one after the other",
            &[(1, 2, Put(7), Done(None)), (3, 4, Get, Found(7))],
        ),
        (
            "a read beside a write sees the old",
            &[(1, 9, Put(7), Done(None)), (2, 3, Get, Found(0))],
        ),
        (
            "or the new",
            &[(1, 9, Put(7), Done(None)), (2, 3, Get, Found(7))],
        ),
        (
            "a cas in between",
            &[
                (1, 2, Put(1), Done(None)),
                (3, 4, cas(1, 2), Done(Some(1))),
                (5, 6, Get, Found(2)),
            ],
        ),
        (
            "an unknown write takes effect late",
            &[
                (1, 2, Put(7), Nothing),
                (3, 4, Get, Found(0)),
                (5, 6, Put(8), Done(None)),
                (7, 8, Get, Found(7)),
            ],
        ),
        (
            "or never",
            &[
                (1, 2, Put(7), Nothing),
                (3, 4, Get, Found(0)),
                (5, 6, Get, Found(0)),
            ],
        ),
        (
            "an unknown cas on an unknown write",
            &[
                (1, 2, Put(7), Nothing),
                (1, 2, cas(7, 8), Nothing),
                (3, 4, Get, Found(8)),
            ],
        ),
        (
            "a cas that did not fit",
            &[
                (1, 2, Put(1), Done(None)),
                (3, 4, cas(5, 6), Found(1)),
                (5, 6, Get, Found(1)),
            ],
        ),
        (
            "two writes beside each other, seen in one order",
            &[
                (1, 9, Put(1), Done(None)),
                (2, 8, Put(2), Done(None)),
                (10, 11, Get, Found(1)),
                (12, 13, Get, Found(1)),
            ],
        ),
    ];
    for (name, lines) in right {
        assert_eq!(checker(lines), CheckResult::Linearizable, "{name}");
    }
}

#[test]
fn wrong_histories_are_found_wrong() {
    let wrong: [(&str, &[Line]); 11] = [
        (
            "a stale read",
            &[
                (1, 2, Put(1), Done(None)),
                (3, 4, Put(2), Done(None)),
                (5, 6, Get, Found(1)),
            ],
        ),
        (
            "a lost update",
            &[(1, 2, Put(1), Done(None)), (3, 4, Get, Found(0))],
        ),
        (
            "two cas that both found the same",
            &[
                (1, 2, Put(1), Done(None)),
                (3, 4, cas(1, 2), Done(Some(1))),
                (5, 6, cas(1, 3), Done(Some(1))),
            ],
        ),
        (
            "an acknowledged cas is applied again",
            &[
                (1, 2, Put(1), Done(None)),
                (3, 4, cas(1, 2), Done(Some(1))),
                (5, 6, Put(1), Done(Some(2))),
                (7, 8, Get, Found(2)),
            ],
        ),
        (
            "a value that was never written",
            &[(1, 2, Put(1), Done(None)), (3, 4, Get, Found(9))],
        ),
        (
            "a value goes back",
            &[
                (1, 9, Put(1), Done(None)),
                (2, 3, Get, Found(1)),
                (4, 5, Get, Found(0)),
            ],
        ),
        (
            "two readers see two orders",
            &[
                (1, 9, Put(1), Done(None)),
                (1, 9, Put(2), Done(None)),
                (10, 11, Get, Found(1)),
                (12, 13, Get, Found(2)),
            ],
        ),
        (
            "a read before the write was invoked",
            &[(1, 2, Get, Found(7)), (3, 4, Put(7), Nothing)],
        ),
        (
            "a cas that should have fitted",
            &[(1, 2, Put(1), Done(None)), (3, 4, cas(1, 2), Found(1))],
        ),
        (
            "an unknown write takes effect twice",
            &[
                (1, 2, Put(7), Nothing),
                (3, 4, Get, Found(7)),
                (5, 6, Put(8), Done(None)),
                (7, 8, Get, Found(7)),
            ],
        ),
        (
            "a write that lies about what it found",
            &[(1, 2, Put(1), Done(Some(0))), (3, 4, Put(2), Done(Some(0)))],
        ),
    ];
    for (name, lines) in wrong {
        assert!(matches!(checker(lines), CheckResult::Wrong(_)), "{name}");
    }
}

#[test]
fn a_long_history_with_many_unknowns_is_decided() {
    let mut lines: Vec<Line> = Vec::new();
    for round in 0..400_u64 {
        let time = round * 10;
        lines.push((time, time + 1, Put(round * 3 + 1), Nothing));
        lines.push((time + 2, time + 4, Put(round * 3 + 2), Done(None)));
        let seen = if round % 7 == 0 {
            round * 3 + 1
        } else {
            round * 3 + 2
        };
        lines.push((time + 5, time + 6, Get, Found(seen)));
    }
    assert_eq!(checker(&lines), CheckResult::Linearizable);
    lines.push((9000, 9001, Get, Found(1)));
    assert!(matches!(checker(&lines), CheckResult::Wrong(_)));
}
