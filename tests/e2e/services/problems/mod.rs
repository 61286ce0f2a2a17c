//! There is one list of problems: each kind is planted, found in every view, cured as it advises,
//! and seen to end.
//!
//! [`host::case`] and [`cluster::case`] match on all kinds, so a new one doesn't compile until it
//! has a case or an excuse.

mod cluster;
mod host;
mod lab;

use diagnosis::Kind;

use self::lab::Lab;

testkit::module_settings!(tier = ci);

/// How to cause a problem, and how to end it. Scripts are explained at [`Lab::run`].
struct Case {
    /// The subject, as `doctor` prints it.
    subject: &'static str,
    /// What to ask `why` about.
    why: &'static str,
    /// Words of its cause.
    words: &'static str,
    plant: &'static str,
    /// What the advice asks a person to do, before its command if it has one.
    by_hand: &'static str,
    has_command: bool,
}

enum Plan {
    /// The case is planted together with the others, to save time.
    Together(Case),
    /// It would disturb other cases.
    Alone(Case),
    Excused(#[expect(dead_code, reason = "the reason is for readers")] &'static str),
}

#[test]
fn each_problem_of_a_host_is_in_every_view_until_it_is_cured() {
    if let Some(lab) = Lab::of_host() {
        check_all(&lab, host::case);
    }
}

#[testkit::settings(tier = release)]
#[test]
fn each_problem_of_a_cluster_is_in_every_view_until_it_is_cured() {
    if let Some(lab) = Lab::of_cluster(3) {
        check_all(&lab, cluster::case);
    }
}

fn check_all(lab: &Lab, plan: fn(Kind) -> Plan) {
    let mut together = Vec::new();
    let mut alone = Vec::new();
    for &kind in Kind::ALL {
        match plan(kind) {
            Plan::Together(case) => together.push((kind, case)),
            Plan::Alone(case) => alone.push((kind, case)),
            Plan::Excused(_) => {}
        }
    }
    for cases in [&together[..]].into_iter().chain(alone.chunks(1)) {
        for (_, case) in cases {
            lab.run(case.plant);
        }
        for (kind, case) in cases {
            let command = lab.wait_until_shown(*kind, case);
            assert_eq!(command.is_some(), case.has_command, "{kind}: {command:?}");
            lab.run(case.by_hand);
            if let Some(command) = command {
                lab.run(&command);
            }
        }
        lab.wait_until_well();
        for (_, case) in cases {
            lab.expect_no_explanation(case);
        }
    }
}

#[test]
fn a_service_that_is_well_after_a_rollback_has_a_notice_and_no_problem() {
    let Some(lab) = Lab::of_cluster(0) else {
        return;
    };
    lab.run(
        "$CREATE --name web --update-failure-action rollback $IMAGE sleep 999
        if minictl service update -q --update-monitor 1h --args false web; then exit 1; fi",
    );
    lab.wait_until_well();
    for view in ["doctor", "why web", "ui"] {
        let shown = lab.minictl(view).ok();
        let is_notice = |line: &str| line.contains("note: ") && line.contains("was rolled back");
        assert!(shown.stdout.lines().any(is_notice), "{shown}");
    }
    lab.run("minictl service update -q --args 'sleep 998' web");
    let shown = lab.minictl("doctor").ok();
    assert!(!shown.stdout.contains("rolled back"), "{shown}");
}
