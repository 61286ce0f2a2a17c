//! Failures during a deployment: of the leader, the registry, the image, and the services.

use tests::image::Image;

use crate::stacks::stack::{stack, text};

#[test]
fn latches_and_deadlines_survive_the_leader() {
    let stack = stack!(3, 1);
    let leader = stack.leader("node1");
    let asked = ["node1", "node2", "node3"]
        .into_iter()
        .find(|node| *node != leader);
    let asked = asked.expect("three managers");
    let yaml = r#"
x-deploy: &deploy
  placement: {constraints: [node.role == worker]}
services:
  cache: {<<: *task, command: sh /flags/run cache, deploy: *deploy}
  api:
    <<: *task
    command: sh /flags/run api
    depends_on: [cache]
    deploy: *deploy
  db:
    <<: *task
    command: sh /flags/run db
    healthcheck: {<<: *probe, test: test -e /flags/db}
    deploy: *deploy
  web:
    <<: *task
    command: sh /flags/run web
    depends_on: {db: {condition: service_healthy}}
    x-gate-timeout: 50s
    deploy: *deploy
"#;
    let mut running = stack.spawn_up_on(asked, yaml, &["--wait-timeout", "55s"]);
    let inspect = |service: &str| {
        let told = stack.on(asked, ["service", "inspect", &format!("shop/{service}")]);
        (told.code == 0).then(|| told.json()[0].clone())
    };
    let known = || {
        let api = inspect("api")?;
        let web = inspect("web")?;
        let latches = api["Latches"].clone();
        let wait = web.get("Waiting")?.clone();
        (latches[0].is_object()).then(|| (latches, wait["Since"].clone(), wait["Deadline"].clone()))
    };
    stack.wait_for_log("up api", 1);
    let before = stack.eventually("web waits, api does not", known);
    stack.lab("kill", &leader[..]).ok();
    let next = stack.eventually("another leads", || {
        Some(stack.leader(asked)).filter(|next| *next != leader)
    });
    assert_ne!(next, leader);
    let after = stack.eventually("the next leader knows them", known);
    assert_eq!(before, after);
    assert!(!running.has_ended(), "it waits: {}", running.stderr());
    assert_eq!(stack.log_count("up web"), 0);
    stack.set_flag("db");
    running.wait().ok();
    for service in ["cache", "api", "db", "web"] {
        let times = (
            stack.log_count(&format!("up {service}")),
            stack.log_count(&format!("down {service}")),
        );
        assert_eq!(times, (1, 0), "{service} started once");
    }
    let latches = inspect("api").expect("the service")["Latches"].clone();
    assert_eq!(latches, before.0);
    stack.lab("start", &leader[..]).ok();
    stack.wait_until_ready(asked, &leader);
}

#[test]
fn a_deployment_waits_for_an_unreachable_registry() {
    let stack = stack!(1, 1);
    let directory = stack.host().path("elsewhere");
    let serve = || stack.registry_on("node2", &directory, 5001, None);
    let registry = serve();
    registry.push("late", "latest", &Image::busybox());
    // Freeze the registry, so that it never answers.
    let pid = registry.pid();
    signal(pid, nix::sys::signal::Signal::SIGSTOP);
    let yaml = r#"
services:
  web:
    <<: *task
    image: 127.0.0.1:5001/late
    command: sh /flags/run web
    deploy:
      replicas: 2
      placement: {constraints: [node.hostname == node2]}
      restart_policy: {delay: 100ms}
"#;
    let running = stack.spawn_up(yaml, &["--resolve-image", "never"]);
    stack.wait_for_state("web", 2, "Preparing");
    drop(registry);
    stack.wait_until("it is told why", || {
        let tasks = stack.tasks();
        let told = tasks.iter().map(|task| text(&task["Error"]));
        told.filter(|error| error.contains("127.0.0.1:5001"))
            .count()
            > 0
    });
    let registry = serve();
    running.wait().ok();
    assert_eq!(stack.log_count("up web"), 2);
    drop(registry);
}

fn signal(pid: i32, signal: nix::sys::signal::Signal) {
    let pid = nix::unistd::Pid::from_raw(pid);
    nix::sys::signal::kill(pid, signal).expect("the process is there");
}

/// A stack with two services. `bad` gets these lines and this restart policy.
fn good_and_bad(bad: &str, restart: &str) -> String {
    format!(
        "
services:
  good: {{<<: *task, command: sh /flags/run good}}
  bad:
    <<: *task
    {bad}
    deploy: {{restart_policy: {{delay: 200ms, {restart}}}, update_config: {{monitor: 1s}}}}
"
    )
}

#[test]
fn a_missing_image_is_reported_by_name() {
    let stack = stack!(1, 0);
    let image = "127.0.0.1:5000/nosuch:v7";
    let yaml = |restart: &str| {
        good_and_bad(
            &format!("image: {image}\n    command: sh /flags/run bad"),
            restart,
        )
    };
    // The tasks are restarted forever, but the command returns.
    stack
        .up(&yaml("condition: any"), &[])
        .refused(1, &["bad", image, "not found", "stack shop failed"]);
    stack.wait_for_state("good", 1, "Running");
    let tasks = stack.tasks();
    let rejected = |task: &&serde_json::Value| text(&task["CurrentState"]).starts_with("Rejected");
    let rejected = tasks.iter().find(rejected).expect("one that was rejected");
    let error = text(&rejected["Error"]);
    assert!(
        error.contains(image) && error.contains("not found"),
        "{error}"
    );
    stack.down();
    stack.up(&yaml("max_attempts: 1"), &[]).refused(
        1,
        &["bad", image, "restarted 1 of 1 times", "stack shop failed"],
    );
    stack.wait_for_state("bad", 1, "Rejected");
    // Earlier failures do not count for the corrected version.
    let mended = yaml("max_attempts: 1").replace("nosuch:v7", "busybox");
    stack.up(&mended, &["-q"]).ok();
    assert_eq!(
        (stack.log_count("up bad"), stack.log_count("up good")),
        (1, 2)
    );
}

#[test]
fn services_that_never_become_healthy_fail_with_a_reason() {
    let stack = stack!(1, 0);
    let yaml = |restart: &str| {
        let probe = "{test: echo out of order; exit 1, interval: 100ms, retries: 2}";
        good_and_bad(
            &format!("command: sh /flags/run bad\n    healthcheck: {probe}"),
            restart,
        )
    };
    stack
        .up(&yaml("condition: any"), &[])
        .refused(1, &["bad", "unhealthy container: out of order"]);
    assert_eq!(stack.log_count("up good"), 1, "others don't suffer");
    stack.down();
    stack.assert_removed(&["node1"]);
    let before = stack.log_count("up bad");
    stack.up(&yaml("max_attempts: 1"), &[]).refused(
        1,
        &[
            "bad",
            "unhealthy container: out of order",
            "restarted 1 of 1 times",
        ],
    );
    assert_eq!(
        stack.log_count("up bad") - before,
        2,
        "it was tried once more"
    );
    let ids = "stack ps -q --no-trunc --filter name=shop_bad shop";
    let ids = stack.on("node1", ids).ok().lines();
    let inspected = stack
        .on("node1", ["inspect", "--type", "task", &ids[0]])
        .ok();
    assert!(
        inspected
            .stdout
            .contains("unhealthy container: out of order"),
        "{inspected}"
    );
    let mended = yaml("max_attempts: 1").replace("exit 1", "exit 0");
    stack.up(&mended, &["-q"]).ok();
    stack.down();
    stack.assert_removed(&["node1"]);
}

#[test]
fn a_crash_loop_is_slowed_down_and_reported() {
    let stack = stack!(1, 0);
    let yaml = |restart: &str| {
        good_and_bad(
            "command: [sh, -c, 'echo up bad >>/flags/log; exit 3']",
            restart,
        )
    };
    stack
        .up(&yaml("condition: any"), &[])
        .refused(1, &["bad", "non-zero exit (3)", "stack shop failed"]);
    // During each new attempt it is `converging`.
    stack.wait_until("it is listed as degraded", || {
        let state = stack.on("node1", "stack ls --format '{{.State}}'").ok();
        state.text() == "degraded"
    });
    stack.wait_until("it is started again and again", || {
        stack.log_count("up bad") >= 3
    });
    // The delays grow: otherwise there would be at least fifteen.
    let starts = stack.log_count("up bad");
    assert!(starts <= 9, "{starts} starts");
    let tasks = stack.tasks();
    let bad = || tasks.iter().filter(|task| task["Service"] == "shop/bad");
    assert!(bad().count() <= 6, "{tasks:?}");
    let ended = bad().find(|task| text(&task["CurrentState"]).starts_with("Failed"));
    let error = text(&ended.expect("one that failed")["Error"]);
    assert!(error.contains("non-zero exit (3)"), "{error}");
    assert_eq!(stack.log_count("up good"), 1, "others don't suffer");
    stack.down();

    let before = stack.log_count("up bad");
    // After `monitor`, two crashes would end `stack up` before the last attempt.
    let limited = yaml("max_attempts: 2").replace("monitor: 1s", "monitor: 8s");
    stack.up(&limited, &[]).refused(
        1,
        &[
            "bad",
            "non-zero exit (3)",
            "restarted 2 of 2 times",
            "stack shop failed",
        ],
    );
    let tasks = stack.on("node1", ["stack", "ps", "--no-trunc", "shop"]);
    assert_eq!(stack.log_count("up bad") - before, 3, "{tasks}");
    stack.down();
    stack.assert_removed(&["node1"]);
}
