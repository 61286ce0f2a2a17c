use diagnosis::{Kind, Subject};
use model::following::{Follower, FollowerSpec};

use super::*;

const NOW: Timestamp = Timestamp::from_secs(1_000_000);
const MINUTE: Duration = Duration::from_mins(1);

fn attempt(starts: u32, has_ended: bool, error: Option<&str>) -> DeployAttempt {
    DeployAttempt {
        version: "a".to_owned(),
        starts,
        ended_at: has_ended.then_some(NOW),
        error: error.map(str::to_owned),
        ..DeployAttempt::default()
    }
}

fn follower() -> Follower {
    Follower {
        spec: FollowerSpec {
            interval_ms: 60_000,
            ..FollowerSpec::default()
        },
        ..Follower::default()
    }
}

fn outage(minutes: u32) -> Option<Outage> {
    Some(Outage {
        since: NOW - minutes * MINUTE,
        error: "no route".to_owned(),
    })
}

#[test]
fn a_version_is_tried_once_unless_it_is_interrupted() {
    let start = |starts| Step::Start(attempt(starts, false, None));
    let other_version = DeployAttempt {
        version: "b".to_owned(),
        ..attempt(3, true, Some("broken"))
    };
    let given_up = attempt(3, true, Some("it was interrupted 3 times"));

    for (last, expected) in [
        (None, start(1)),
        (Some(other_version), start(1)),
        (Some(attempt(1, true, None)), Step::Skip),
        (Some(attempt(1, true, Some("broken"))), Step::Skip),
        (Some(attempt(2, false, None)), start(3)),
        (Some(attempt(3, false, None)), Step::GiveUp(given_up)),
    ] {
        assert_eq!(next_step(last.as_ref(), "a", NOW), expected, "{last:?}");
    }
}

#[test]
fn a_branch_is_checked_at_its_interval_and_on_request() {
    for (paused, requested, last_check, expected) in [
        (false, 0, None, Some(NOW)),
        (false, 0, Some(NOW), Some(NOW + MINUTE)),
        (false, 0, Some(NOW + 99 * MINUTE), Some(NOW)),
        (false, 1, Some(NOW), Some(NOW)),
        (true, 1, None, None),
    ] {
        let follower = Follower {
            paused,
            requested,
            ..follower()
        };
        assert_eq!(next_branch_check(&follower, last_check, NOW), expected);
    }
}

fn service(image: &str, policy: &str) -> Option<TaggedService> {
    let mut service = Service::default();
    service.meta.created_at = NOW - 60 * MINUTE;
    service.spec.task.container.image = image.to_owned();
    service.spec.task.container.pull = policy.to_owned();
    TaggedService::of(&service, "shop")
}

#[test]
fn only_a_pinned_tag_of_a_registry_can_move() {
    for (image, can_move) in [
        ("db:17@sha256:a", true),
        ("host:5000/db:17@sha256:a", true),
        ("host:5000/db@sha256:a", false),
        ("db:17", false),
        ("cluster.local/web:2@sha256:a", false),
    ] {
        assert_eq!(service(image, "").is_some(), can_move, "{image}");
    }
}

#[test]
fn a_tag_is_checked_as_its_pull_policy_says() {
    for (policy, minutes_since_check, has_failed, is_due) in [
        ("", None, false, false),
        ("", Some(359), true, false),
        ("", Some(361), false, true),
        ("daily", None, false, true),
        ("daily", Some(1439), false, false),
        ("daily", Some(1441), false, true),
        ("weekly", Some(1441), false, false),
        ("weekly", Some(11), true, true),
        ("every_5m", Some(6), false, true),
    ] {
        let known = minutes_since_check.map(|minutes: u32| TagCheck {
            checked_at: Some(NOW - minutes * MINUTE),
            outage: outage(0).filter(|_| has_failed),
            ..TagCheck::default()
        });
        let service = service("db:17@sha256:a", policy).unwrap();
        assert_eq!(
            service.is_due(known.as_ref(), NOW),
            is_due,
            "{policy} {known:?}"
        );
    }
}

#[test]
fn a_failed_commit_and_a_long_outage_are_problems_unless_paused() {
    for (error, outage, paused, expected) in [
        (None, outage(9), false, &[][..]),
        (None, outage(10), false, &[Kind::Follow]),
        (Some("broken"), None, false, &[Kind::Follow]),
        (Some("broken"), outage(10), true, &[Kind::Detail]),
    ] {
        let follower = Follower {
            attempt: Some(attempt(1, true, error)),
            outage,
            paused,
            ..follower()
        };
        let problems = branch_problems("shop", &follower, &Subject::Host, NOW);
        let kinds: Vec<Kind> = problems.iter().map(|problem| problem.kind).collect();
        assert_eq!(kinds, expected, "{problems:?}");
    }
}

#[test]
fn a_moved_tag_is_a_notice_and_its_failed_update_a_problem() {
    for (running, latest, outage, expected) in [
        ("old", "old", outage(59), &[][..]),
        ("old", "old", outage(60), &[Kind::Follow]),
        ("old", "b", None, &[Kind::Outdated]),
        ("old", "a", None, &[Kind::Follow]),
        ("deployed by hand since", "a", None, &[]),
    ] {
        let check = TagCheck {
            running: "old".to_owned(),
            latest: latest.to_owned(),
            has_moved: latest != "old",
            outage,
            update: Some(attempt(1, true, Some("broken"))),
            ..TagCheck::default()
        };
        let problems = tag_problems(&check, running, &Subject::Host, NOW);
        let kinds: Vec<Kind> = problems.iter().map(|problem| problem.kind).collect();
        assert_eq!(kinds, expected, "{problems:?}");
    }
}
