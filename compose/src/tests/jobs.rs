//! The section `jobs`.

use model::{JobSchedule, ReplicatedJob, RestartCondition, ServiceMode, Triggers};

use crate::{Document, Request, Source, load, load_project, render};

const SHOP: &str = "
services:
  db: {image: db}
jobs:
  migrate:
    image: shop
    command: [migrate]
    depends_on: [db]
    triggers: {manual: true}
  report:
    extends: migrate
    command: [report]
    triggers:
      manual: false
      schedule:
        - '@daily'
        - {cron: 0 4 * * *, timezone: Europe/Berlin, concurrency: queue, missed_fires: skip}
  seed: {build: ., profiles: [demo], triggers: {manual: true}}
";

fn request(files: &[&str]) -> Request {
    let source = |text: &&str| Source::Stdin((*text).to_owned());
    Request {
        stack: "shop".to_owned(),
        files: files.iter().map(source).collect(),
        directory: "/srv/shop".into(),
        ..Request::default()
    }
}

fn runs(completions: u64) -> Option<ServiceMode> {
    Some(ServiceMode::ReplicatedJob(ReplicatedJob {
        completions,
        concurrent: 0,
    }))
}

#[test]
fn a_job_of_a_stack_has_its_triggers_and_is_never_restarted() {
    let loaded = load(&request(&[SHOP])).unwrap();
    let [_, migrate, report] = &loaded.stack.services[..] else {
        panic!("{:?}", loaded.stack.services);
    };
    assert_eq!(loaded.warnings, []);

    assert!(migrate.is_triggered() && migrate.check_manual_run().is_ok());
    assert_eq!(report.mode, runs(1));
    assert_eq!(report.task.restart.condition(), RestartCondition::None);
    assert_eq!(
        report.task.container.command.as_ref().unwrap().words,
        ["report"]
    );
    assert_eq!(report.depends_on[0].service, "shop/db");

    let schedule = |cron: &str, is_set| JobSchedule {
        cron: cron.to_owned(),
        queues: is_set,
        skips_missed: is_set,
    };
    let triggers = Triggers {
        manual: false,
        schedules: vec![
            schedule("@daily", false),
            schedule("CRON_TZ=Europe/Berlin 0 4 * * *", true),
        ],
    };
    assert_eq!(report.triggers, Some(triggers));

    let rendered = render(&request(&[SHOP])).unwrap();
    assert_eq!(load(&request(&[&rendered])).unwrap().stack, loaded.stack);
}

#[test]
fn a_project_starts_no_job_and_warns_of_schedules() {
    let named = Request {
        services: vec!["seed".to_owned()],
        ..request(&[SHOP])
    };
    let (project, warnings) = load_project(&named).unwrap();

    assert_eq!(project.services[3].spec.task.container.image, "shop-seed");
    assert!(
        project.services[1..]
            .iter()
            .all(|job| job.spec.mode == runs(0))
    );
    let paths: Vec<&str> = warnings
        .iter()
        .map(|warning| &*warning.location.path)
        .collect();
    assert_eq!(paths, ["jobs.report.triggers.schedule"]);

    let document = Document::load(&named).unwrap();
    assert_eq!(document.names("services").len(), 1);
    assert_eq!(document.images().len(), 4);
}

#[test]
fn a_later_file_adds_schedules_and_replaces_the_command() {
    let later = "jobs: {report: {command: [other], triggers: {schedule: ['@daily', '@weekly']}}}";
    let loaded = load(&request(&[SHOP, later])).unwrap();

    let report = &loaded.stack.services[2];
    assert_eq!(report.schedules().len(), 3);
    assert_eq!(
        report.task.container.command.as_ref().unwrap().words,
        ["other"]
    );
}

#[test]
fn mistakes_are_refused_at_their_place() {
    let schedule = |item| format!("jobs: {{migrate: {{triggers: {{schedule: [{item}]}}}}}}");
    for (later, expected) in [
        ("jobs: {new: {image: a}}", "jobs.new: must have `triggers`"),
        (
            "jobs: {new: {image: a, triggers: {}}}",
            "must have `manual` or `schedule`",
        ),
        ("jobs: {db: {image: a}}", "both a service and a job"),
        (
            "jobs: {migrate: {restart: always}}",
            "jobs.migrate.restart: only a service",
        ),
        (
            "jobs: {migrate: {imagee: a}}",
            "jobs.migrate.imagee: unknown key",
        ),
        ("jobs: {new: {extends: db}}", "job `db` does not exist"),
        (
            "services: {web: {image: a, depends_on: [migrate]}}",
            "`migrate` is a job",
        ),
        (&schedule("often"), "schedule[0]: 1 fields instead of five"),
        (&schedule("{timezone: UTC}"), "must have `cron`"),
        (
            &schedule("{cron: '@daily', timezone: Mars}"),
            "timezone: unknown time zone",
        ),
        (
            &schedule("{cron: 'TZ=UTC @daily', timezone: UTC}"),
            "a time zone too",
        ),
    ] {
        let error = load(&request(&[SHOP, later])).expect_err(later).to_string();
        assert!(error.contains(expected), "{later}: {error}");
    }
}
