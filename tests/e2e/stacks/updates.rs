//! The order in which a stack is updated and stopped, and updates that are refused.

use std::time::Duration;

use crate::stacks::stack::stack;

/// `proxy` depends on `web`, which waits until `db` is healthy. The flag `dbN` makes `db` healthy.
fn version(number: u32, more: &str) -> String {
    format!(
        "
services:
  proxy:
    <<: *task
    command: sh /flags/run proxy{number}
    depends_on: [web]
    deploy: {{update_config: {{monitor: 100ms}}}}
  web:
    <<: *task
    command: sh /flags/run web{number}
    depends_on: {{db: {{condition: service_healthy}}}}
    deploy: {{replicas: 2, update_config: {{monitor: 100ms, parallelism: 1}}}}
  db:
    <<: *task
    command: sh /flags/run db{number}
    healthcheck: {{<<: *probe, test: [CMD, test, -e, /flags/db{number}], {more}}}
    deploy:
      restart_policy: {{delay: 100ms}}
      update_config: {{monitor: 300ms, failure_action: pause}}
      rollback_config: {{monitor: 100ms}}
"
    )
}

#[test]
fn services_are_updated_after_their_dependencies() {
    let stack = stack!(1, 0);
    stack.set_flag("db1");
    stack.up(&version(1, "retries: 2"), &["-q"]).ok();
    stack.assert_log_order(&["up db1", "up web1", "up web1"]);
    let plan = stack.plan(&version(2, "retries: 2")).code(2);
    let lines = plan.lines();
    let place = |words: &str| {
        let found = lines.iter().position(|line| line.contains(words));
        found.unwrap_or_else(|| panic!("{words:?} should be planned: {plan}"))
    };
    let order = ["service shop/db", "service shop/web", "service shop/proxy"].map(place);
    assert!(order.is_sorted(), "{plan}");

    // Dependents wait for the new revision, and are not updated before.
    let running = stack.spawn_up(&version(2, "retries: 2"), &[]);
    stack.wait_for_log("up db2", 1);
    stack.wait_until("web waits for the new db", || {
        let waits = stack.service("web")["Waiting"]["Message"].clone();
        waits == "db service_healthy 0/1 (updating)"
    });
    assert_eq!(stack.log_count("down web1") + stack.log_count("up web2"), 0);
    assert_eq!(stack.service("web")["ServiceStatus"]["RunningTasks"], 2);
    stack.set_flag("db2");
    running.wait().ok();
    stack.assert_log_order(&["up db2", "up web2", "up web2", "up proxy2"]);
    assert_eq!(
        (stack.log_count("up web2"), stack.log_count("up proxy2")),
        (2, 1)
    );

    // If the update of a dependency is paused, its dependents keep running.
    stack
        .up(&version(3, "start_period: 0s"), &[])
        .refused(1, &["db", "stack shop failed"]);
    assert_eq!(stack.log_count("up web3") + stack.log_count("down web2"), 0);
    assert_eq!(stack.service("web")["ServiceStatus"]["RunningTasks"], 2);
    let waits = stack.service("web")["Waiting"]["Message"].clone();
    assert_eq!(waits, "db service_healthy 0/1 (its update is paused)");
    let state = stack.on("node1", "stack ls --format '{{.State}}'").ok();
    state.prints("degraded");

    // The next version succeeds.
    stack.set_flag("db4");
    stack.up(&version(4, "retries: 2"), &["-q"]).ok();
    stack.assert_log_order(&["up db4", "up web4", "up proxy4"]);
    assert_eq!(stack.log_count("up web3"), 0);
}

#[test]
fn dependents_stay_when_a_dependency_is_rolled_back() {
    let stack = stack!(1, 0);
    stack.set_flag("db1");
    stack.up(&version(1, "retries: 2"), &["-q"]).ok();
    let bad = version(2, "start_period: 0s").replace("pause", "rollback");
    stack.up(&bad, &[]).refused(3, &["db", "rolled back"]);
    stack.wait_for_state("db", 1, "Running");
    assert_eq!(stack.log_count("up db1"), 2, "the old one is back");
    assert_eq!(stack.log_count("up web2") + stack.log_count("down web1"), 0);
    let plan = stack.plan(&version(1, "retries: 2"));
    plan.ok().prints("nothing would change");
}

#[test]
fn dependents_restart_after_an_update_but_not_after_a_crash() {
    let stack = stack!(1, 0);
    let text = |number: u32| {
        let text = version(number, "retries: 2").replace("web{number}", "web");
        let text = text.replace(&format!("run web{number}"), "run web");
        let text = text.replace(&format!("run proxy{number}"), "run proxy");
        text.replace(
            "condition: service_healthy",
            "condition: service_healthy, restart: true",
        )
    };
    stack.set_flag("db1");
    stack.set_flag("db2");
    stack.up(&text(1), &["-q"]).ok();
    stack.set_flag("crash-db1");
    stack.wait_for_log("up db1", 2);
    stack.wait_for_state("db", 1, "Running");
    stack.up(&text(1), &["-q"]).ok().has("nothing to change");
    assert_eq!(
        (stack.log_count("up web"), stack.log_count("down web")),
        (2, 0)
    );
    stack.up(&text(2), &["-q"]).ok();
    stack.wait_for_log("up web", 4);
    stack.wait_for_log("down web", 2);
    // After `db`, one at a time, as the update config of `web` says.
    stack.assert_log_order(&["up db2", "up web", "up web"]);
    assert_eq!(stack.log_count("up proxy"), 1, "proxy did not ask for it");
    let web = stack.service("web");
    let latches = web["Latches"].as_array().expect("latches").clone();
    let mut revisions = latches
        .iter()
        .map(|latch| (&latch["Revision"], &latch["DependencyRevision"]));
    assert!(revisions.any(|of| of.0 == 2 && of.1 == 2), "{latches:?}");
    assert_eq!(web["Revision"], 2);
}

#[test]
fn updates_without_room_for_two_tasks_are_refused() {
    let stack = stack!(1, 0);
    let check = |name: &str, limit: &str, reason: &str| {
        let text = |number: u32| {
            format!(
                "
services:
  {name}:
    <<: *task
    command: sh /flags/run {name}{number}
    {limit}
    deploy:
      placement: {{max_replicas_per_node: {}}}
      update_config: {{order: start-first, monitor: 100ms}}
",
                u32::from(limit.is_empty())
            )
        };
        stack.up(&text(1), &["-q"]).ok();
        let words = [
            &format!("service `shop/{name}` can't be updated start-first"),
            reason,
            "--allow-dip",
        ];
        stack.plan(&text(2)).refused(1, &words);
        stack.up(&text(2), &[]).refused(1, &words);
        assert_eq!(stack.log_count(&format!("down {name}1")), 0);
        let done = stack.up(&text(2), &["--allow-dip", "-q"]).ok();
        let warned = format!("service `shop/{name}` is updated stop-first, not start-first");
        assert!(done.stderr.contains(&warned), "{done}");
        stack.assert_log_order(&[&format!("gone {name}1"), &format!("up {name}2")]);
    };
    check("lone", "", "only one task per node is allowed");
    let port = "ports: [{target: 80, published: 8099, mode: host}]";
    check(
        "port",
        port,
        "port 8099 can be used by only one task per node",
    );
}

#[testkit::settings(tier = release)]
#[test]
fn a_stack_stops_in_reverse_order() {
    let stack = stack!(1, 1);
    stack
        .up(
            r#"
services:
  deaf:
    <<: *task
    command: ["sh", "-c", "trap '' TERM; echo up deaf >>/flags/log; sleep 1000"]
    stop_grace_period: 1s
    depends_on: [proxy]
  proxy:
    <<: *task
    command: sh /flags/run proxy 0.5
    depends_on: [web]
  web:
    <<: *task
    command: sh /flags/run web 0.5
    depends_on: [db]
    deploy: {replicas: 3, update_config: {monitor: 500ms}}
  db:
    <<: *task
    command: sh /flags/run db 0.5
    secrets: [key]
    configs: [{source: settings, target: /settings}]
    tmpfs: /scratch
secrets:
  key: {file: ../flags/run}
configs:
  settings: {content: "a = b"}
"#,
            &["-q"],
        )
        .ok();
    stack.assert_log_order(&["up db", "up web", "up proxy", "up deaf"]);
    let down = stack.down();
    assert!(
        down.took > Duration::from_secs(1),
        "what does not listen is given its grace: {down}"
    );
    let ends = [
        "down web", "gone web", "gone web", "gone web", "down db", "gone db",
    ];
    stack.assert_log_order(&["down proxy", "gone proxy"]);
    stack.assert_log_order(&["gone proxy", "down web"]);
    stack.assert_log_order(&ends);
    stack.assert_removed(&["node1", "node2"]);
    stack
        .on("node1", "stack ps shop")
        .refused(1, &["no such stack"]);
}
