//! Conditions of dependencies, and dependencies that are refused.

use crate::stacks::stack::{STACK, TestStack, stack};

#[test]
fn each_condition_is_checked() {
    let stack = stack!(1, 0);
    stack.up_detached(
        r#"
services:
  db:
    <<: *task
    command: sh /flags/run db
    environment: {SLOT: "{{.Task.Slot}}"}
    healthcheck: {<<: *probe, test: test -e /flags/db-$$SLOT}
    x-min-healthy: 2
    deploy: {replicas: 3}
  cache:
    <<: *task
    command: sh /flags/run cache
    environment: {SLOT: "{{.Task.Slot}}"}
    healthcheck: {<<: *probe, test: test -e /flags/cache-$$SLOT}
    deploy: {replicas: 2}
  none:
    <<: *task
    command: sh /flags/run none
    deploy: {replicas: 0}
  load:
    <<: *task
    command: sh /flags/work load
    deploy: {mode: replicated-job}
  once:
    <<: *task
    command: sh /flags/work once
    deploy: {restart_policy: {condition: on-failure, delay: 100ms}}
  on-started:
    <<: *task
    command: sh /flags/run on-started
    depends_on: {db: {condition: service_started}}
  on-short:
    <<: *task
    command: sh /flags/run on-short
    depends_on: [load]
  on-none:
    <<: *task
    command: sh /flags/run on-none
    depends_on: {none: {condition: service_healthy}}
  on-some:
    <<: *task
    command: sh /flags/run on-some
    depends_on: {db: {condition: service_healthy}}
  on-all:
    <<: *task
    command: sh /flags/run on-all
    depends_on: {cache: {condition: service_healthy}}
  on-load:
    <<: *task
    command: sh /flags/run on-load
    depends_on: {load: {condition: service_completed_successfully}}
  on-once:
    <<: *task
    command: sh /flags/run on-once
    depends_on: {once: {condition: service_completed_successfully}}
"#,
    );
    for started in ["on-started", "on-short", "on-none"] {
        stack.wait_for_log(&format!("up {started}"), 1);
    }
    let waits = |service: &str, line: &str| {
        stack.wait_for_state(service, 1, &format!("Ready (waiting: {line}, "));
        assert_eq!(stack.log_count(&format!("up {service}")), 0);
    };
    waits("on-some", "db service_healthy 0/2");
    waits("on-all", "cache service_healthy 0/2");
    stack.set_flag("db-3");
    stack.set_flag("cache-1");
    waits("on-some", "db service_healthy 1/2");
    waits("on-all", "cache service_healthy 1/2");
    stack.set_flag("db-1");
    stack.wait_for_log("up on-some", 1);
    stack.set_flag("cache-2");
    stack.wait_for_log("up on-all", 1);

    waits("on-load", "load service_completed_successfully 0/1");
    waits("on-once", "once service_completed_successfully 0/1");
    // A failed task has not completed, and is restarted.
    stack.set_flag_content("work-once", "3\n");
    stack.wait_for_log("end once", 1);
    waits("on-once", "once service_completed_successfully 0/1");
    stack.set_flag_content("work-once", "0\n");
    stack.set_flag_content("work-load", "0\n");
    stack.wait_for_log("up on-once", 1);
    stack.wait_for_log("up on-load", 1);
}

#[test]
fn dependencies_that_can_never_be_met_are_refused() {
    let stack = stack!(1, 0);
    cycles_are_named_by_their_path_and_nothing_is_created(&stack);
    let on = |condition: &str, db: &str| {
        format!(
            "
services:
  db: {{<<: *task, command: sh /flags/run db, {db}}}
  web: {{<<: *task, command: sh /flags/run web, depends_on: {{db: {{condition: {condition}}}}}}}
"
        )
    };
    let check = |text: &str, words: &[&str]| {
        stack.up(text, &[]).refused(1, words);
        assert_eq!(stack.on("node1", "service ls -q").ok().lines(), [""; 0]);
    };
    check(
        &on("service_healthy", "healthcheck: {disable: true}"),
        &["compose.yml:", "`db` can never be healthy"],
    );
    check(
        &on("service_completed_successfully", "restart: always"),
        &["db", "never completes", "restart: on-failure"],
    );
    check(
        &on("service_well", "tty: false"),
        &["compose.yml:", "service_healthy"],
    );
    let told = stack.up(
        &on("service_started", "healthcheck: {test: 'true'}"),
        &["-d"],
    );
    let told = told.ok();
    assert!(
        told.stderr.contains("use `condition: service_healthy`"),
        "a hint, and no other meaning: {told}"
    );
    stack.wait_for_log("up web", 1);
}

#[test]
fn optional_dependencies_may_be_missing_or_fail() {
    let stack = stack!(1, 0);
    let text = r#"
services:
  load:
    <<: *task
    command: sh /flags/work load
    deploy: {restart_policy: {condition: none}, update_config: {monitor: 500ms}}
  debug:
    <<: *task
    command: sh /flags/run debug
    profiles: [debug]
  on-missing:
    <<: *task
    command: sh /flags/run on-missing
    depends_on: {debug: {condition: service_started, required: false}}
  on-failed:
    <<: *task
    command: sh /flags/run on-failed
    depends_on: {load: {condition: service_completed_successfully, required: false}}
  needs-failed:
    <<: *task
    command: sh /flags/run needs-failed
    depends_on: {load: {condition: service_completed_successfully}}
"#;
    stack.up_detached(text);
    stack.wait_for_log("up on-missing", 1);
    stack.wait_for_state(
        "on-failed",
        1,
        "Ready (waiting: load service_completed_successfully 0/1",
    );
    stack.set_flag_content("work-load", "1\n");
    stack.wait_for_log("up on-failed", 1);
    let latch = stack.service("on-failed")["Latches"][0].clone();
    let warning = "started without waiting for load service_completed_successfully 0/1";
    assert_eq!(latch["Warning"], warning);
    stack
        .on(
            "node1",
            ["service", "inspect", "--pretty", "shop_on-failed"],
        )
        .ok()
        .has(warning);
    assert_eq!(stack.log_count("up needs-failed"), 0);
    stack
        .up(text, &[])
        .refused(1, &["load", "stack shop failed"]);
}

fn cycles_are_named_by_their_path_and_nothing_is_created(stack: &TestStack) {
    let text = |edges: &[(&str, &str)]| {
        let services = edges.iter().map(|(name, on)| {
            format!("  {name}: {{<<: *task, command: sh /flags/run {name}, depends_on: [{on}]}}\n")
        });
        format!("\nservices:\n{}", services.collect::<String>())
    };
    let check = |edges: &[(&str, &str)], words: &[&str]| {
        stack.up(&text(edges), &[]).refused(1, words);
        stack.plan(&text(edges)).refused(1, words);
    };
    check(
        &[("a", "b"), ("b", "a")],
        &["dependency cycle detected: a -> b -> a"],
    );
    check(
        &[("web", "a"), ("a", "c"), ("c", "b"), ("b", "a")],
        &["dependency cycle detected: ", "c -> b -> a"],
    );
    check(&[("a", "a")], &["dependency cycle detected: a -> a"]);
    check(&[("a", "b")], &["a", "depends", "b"]);
    let on = |words: &str| stack.on("node1", words).ok().lines();
    assert_eq!(on("stack ls -q"), [""; 0]);
    assert_eq!(on("service ls -q"), [""; 0]);
    assert_eq!(stack.containers("node1"), [""; 0]);
    stack
        .on("node1", ["stack", "down", STACK])
        .refused(1, &["no such stack"]);
}
