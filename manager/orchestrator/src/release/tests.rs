//! Tests of the rules that tie a release to its data.

use model::DependencyCondition::{CompletedSuccessfully, Healthy};
use model::{Dependency, ResponseCounts};

use super::*;
use crate::rollout::trial::Verdict;

fn service(name: &str, needs: &[(&str, DependencyCondition)]) -> ServiceSpec {
    let dependency = |(service, condition): &(&str, DependencyCondition)| Dependency {
        service: (*service).to_owned(),
        condition: (*condition).into(),
        ..Dependency::default()
    };
    ServiceSpec {
        name: name.to_owned(),
        depends_on: needs.iter().map(dependency).collect(),
        ..ServiceSpec::default()
    }
}

#[test]
fn a_snapshot_is_due_for_a_new_image_and_for_an_awaited_job() {
    for (released, changes_image, turned_off, expected) in [
        ("db", true, "", "db"),
        ("db", false, "", ""),
        ("db", true, "db", ""),
        ("web", true, "", ""),
        ("migrate", false, "", "db"),
        ("migrate", true, "migrate", ""),
        ("migrate", true, "db", ""),
        ("seed", true, "", "db files"),
        ("seed", true, "files", "db"),
    ] {
        let jobs = ["migrate", "seed"].map(|job| (job, CompletedSuccessfully));
        let mut all = [
            service("db", &[]),
            service("files", &[]),
            service("pool", &[("db", Healthy)]),
            service("migrate", &[("pool", Healthy), ("foreign", Healthy)]),
            service("seed", &[]),
            service("web", &jobs),
        ];
        for spec in all.iter_mut().filter(|spec| spec.name == turned_off) {
            let labels = &mut spec.task.container.labels;
            labels.insert(RELEASE_SNAPSHOTS_LABEL.into(), "false".into());
        }

        let effect = Effect {
            changes_image,
            starts: true,
        };
        let spec = all.iter().find(|spec| spec.name == released).unwrap();
        let has_volumes = |spec: &ServiceSpec| matches!(&*spec.name, "db" | "files");
        let writers = directly_affected(spec, effect, &all.each_ref(), has_volumes);
        let names: Vec<&str> = writers.iter().map(|spec| &*spec.name).collect();
        assert_eq!(names.join(" "), expected, "{released} {turned_off}");
    }
}

#[test]
fn a_deployment_keeps_its_first_snapshot_until_that_is_restored() {
    let named = |name: &str| ReleaseSnapshot {
        name: name.to_owned(),
        ..ReleaseSnapshot::default()
    };
    let mut good = Vec::new();
    note_snapshot(&mut good, &named("first"));
    note_snapshot(&mut good, &named("retry"));
    assert_eq!(good, [named("first")]);

    let mut bad = Vec::new();
    note_restore(&mut good, &named("first"), "kept");
    note_restore(&mut bad, &named("first"), "kept");
    assert_eq!(outstanding(&good).count(), 0);
    assert_eq!(bad, [named("kept")]);

    note_snapshot(&mut good, &named("next"));
    assert_eq!(good, [named("next")]);
}

#[test]
fn snapshots_expire_by_number_age_and_room() {
    let day = |number: i64| Timestamp::from_secs(number * 86_400);
    let names = [1, 2, 3, 4].map(|number| (format!("{BEFORE_RELEASE}{number}"), day(number)));
    for (first_is_needed, lacks_room, today, expected) in [
        (None, false, 5, "2 1"),
        (Some(false), false, 5, "2"),
        (Some(false), true, 5, "4 3 2"),
        (Some(false), false, 10, "3 2 1"),
        (Some(true), true, 99, "4 3 2"),
    ] {
        let rollback_snapshot = first_is_needed.map(|is_needed| RollbackSnapshot {
            name: &names[0].0,
            is_needed,
        });
        let automatic = names.iter().map(|(name, at)| (&**name, Some(*at)));
        let all = automatic.chain([("mine", Some(day(0)))]);
        let found = expired(all, rollback_snapshot, lacks_room, day(today));
        assert_eq!(found.join(" ").replace(BEFORE_RELEASE, ""), expected);
    }
}

#[test]
fn only_new_answers_of_a_front_page_count() {
    let failed = |fault: &str| Verdict::Failed(format!("the front page of web {fault}"));
    for (good, failed_probes, seconds, expected) in [
        (1, 0, 1, Verdict::Ready),
        (0, 1, 1, Verdict::Waiting("web does not answer yet".into())),
        (1, 1, 15, failed("answers with errors")),
        (0, 0, 60, failed("does not answer")),
    ] {
        let mut page = FrontPage::default();
        let mut answers = ResponseCounts {
            good_probes: 9,
            ..ResponseCounts::default()
        };
        page.judge("web", answers, Duration::ZERO);

        answers.good_probes += good;
        answers.failed_probes = failed_probes;
        let waited = Duration::from_secs(seconds);
        assert_eq!(page.judge("web", answers, waited), expected);
    }
}

#[test]
fn only_the_images_of_an_older_release_are_a_revert() {
    let [first, second, third] = ["web:1", "web:2", "web:3"].map(|image| {
        let mut web = service("web", &[]);
        image.clone_into(&mut web.task.container.image);
        web
    });
    let good = |number, rollback_to, web| GoodDeployment {
        number,
        rollback_to,
        services: vec![web],
    };
    let history = [
        good(3, Some(1), &first),
        good(2, None, &second),
        good(1, None, &first),
    ];

    assert_eq!(reverted_to(&[&first], &history[1..]), Some(1));
    assert_eq!(reverted_to(&[&second], &history[1..]), None);
    assert_eq!(reverted_to(&[&third], &history[1..]), None);
    assert_eq!(reverted_to(&[&second], &history), None);
}
