//! Services that wait for their dependencies: what delays a start, what allows it, deadlines, and
//! messages.

use crate::stacks::stack::{stack, text};

/// `web` waits until `db` is healthy. The flag `db` makes it healthy.
const WEB_ON_DB: &str = r#"
services:
  db:
    <<: *task
    command: sh /flags/run db
    healthcheck: {<<: *probe, test: [CMD, test, -e, /flags/db]}
  web:
    <<: *task
    command: sh /flags/run web
    depends_on: {db: {condition: service_healthy}}
    deploy:
      replicas: 2
      restart_policy: {delay: 100ms}
      update_config: {monitor: 500ms}
"#;

#[testkit::settings(tier = quick)]
#[test]
fn a_gate_delays_only_the_start() {
    let stack = stack!(1, 0);
    stack.up_detached(WEB_ON_DB);
    stack.wait_for_state("web", 2, "Ready (waiting: db service_healthy 0/1");
    stack.wait_for_log("up db", 1);
    assert_eq!(stack.log_lines(), ["up db"]);
    let made = stack.containers("node1");
    assert_eq!(made.len(), 3, "its containers are made: {made:?}");
    let before = stack.service("web")["Version"]["Index"].as_u64();
    stack.set_flag("db");
    stack.wait_for_log("up web", 2);
    let mut left = stack.containers("node1");
    left.retain(|id| !made.contains(id));
    assert_eq!(left, [""; 0], "those that were made are those that run");
    let web = stack.service("web");
    let latch = &web["Latches"][0];
    assert_eq!(latch["Dependency"], "shop/db", "{web:#}");
    assert_eq!(latch["DependencyRevision"], 1);
    assert!(
        latch["JudgedAt"].as_u64() > before,
        "it says upon what it was judged: {latch}"
    );
    assert_eq!(web.get("Waiting"), None);
    stack.down();
    stack.assert_removed(&["node1"]);
}

#[test]
fn an_open_gate_stays_open() {
    let stack = stack!(1, 0);
    stack.set_flag("db");
    stack.up(WEB_ON_DB, &["-q"]).ok();
    assert_eq!(stack.service("db")["ServiceStatus"]["Converged"], true);
    // 5: an unhealthy dependency stops nothing, and is shown.
    stack.clear_flag("db");
    stack.wait_until("the illness of db shows at web", || {
        let shown = stack.service("web")["ServiceStatus"]["Reasons"].to_string();
        shown.contains("db service_healthy 0/1")
    });
    assert_eq!(stack.log_count("down web"), 0);
    let status = stack.service("web")["ServiceStatus"].clone();
    assert_eq!(status["RunningTasks"], 2, "{status}");
    // 6: it does not delay replacements and additional tasks either.
    stack.set_flag("crash-web");
    stack.wait_for_log("up web", 3);
    stack.on("node1", "service scale -d shop/web=3").ok();
    stack.wait_for_log("up web", 4);
    stack.wait_for_state("web", 3, "Running");
    assert_eq!(stack.service("db")["ServiceStatus"]["RunningTasks"], 0);
}

#[test]
fn replacements_wait_at_a_gate_that_always_counts() {
    let stack = stack!(1, 0);
    let yaml = &WEB_ON_DB.replace("depends_on:", "x-gate: always\n    depends_on:");
    stack.set_flag("db");
    stack.up(yaml, &["-q"]).ok();
    stack.clear_flag("db");
    stack.wait_until("db is ill", || {
        stack.service("db")["ServiceStatus"]["RunningTasks"] == 0
    });
    stack.set_flag("crash-web");
    stack.wait_until("its successor waits at the gate", || {
        let tasks = stack.tasks_of("web");
        let waits = tasks.iter().map(|task| text(&task["CurrentState"]));
        waits
            .filter(|state| state.starts_with("Ready (waiting: db service_healthy 0/1"))
            .count()
            == 1
    });
    assert_eq!(
        (stack.log_count("up web"), stack.log_count("down web")),
        (2, 0)
    );
    stack.set_flag("db");
    stack.wait_for_log("up web", 3);
}

#[test]
fn a_service_can_start_after_its_deadline() {
    let stack = stack!(1, 0);
    let text = &WEB_ON_DB.replace("depends_on:", "x-gate-timeout: 4s\n    depends_on:");
    let failed = stack.up(text, &[]);
    failed.refused(
        1,
        &[
            "web: gave up waiting after 00:04: db service_healthy 0/1",
            "stack shop failed",
        ],
    );
    stack.wait_for_state(
        "web",
        2,
        "Ready (waiting: gave up waiting after 00:04: db service_healthy 0/1",
    );
    assert_eq!(stack.service("web")["Waiting"]["Expired"], true);
    stack
        .on("node1", "stack ls --format '{{.State}}'")
        .ok()
        .prints("degraded");
    assert_eq!(stack.log_count("up web"), 0);
    stack.set_flag("db");
    stack.wait_for_log("up web", 2);
    // Deploy the same again.
    stack.up(text, &[]).ok().has("nothing to change");
}

#[test]
fn waiting_services_say_what_they_wait_for() {
    let stack = stack!(1, 0);
    let job = "
  load:
    <<: *task
    command: sh /flags/work load
    depends_on: {db: {condition: service_healthy}}
    deploy: {mode: replicated-job}
";
    let text = &format!("{WEB_ON_DB}{job}");
    let running = stack.spawn_up(text, &[]);
    stack.wait_for_state("web", 2, "Ready (waiting: db service_healthy 0/1, 00:0");
    let table = stack.on("node1", "stack ps shop").ok();
    let waits = "Ready (waiting: db service_healthy 0/1, 00:0";
    assert_eq!(table.stdout.matches(waits).count(), 3, "{table}");
    assert!(table.stdout.contains(", deadline 04:5"), "{table}");
    stack.wait_until("who looks on is told", || {
        let told = running.stderr();
        let mut lines = told.lines();
        lines.any(|line| {
            line.starts_with("shop/web: ") && line.contains("waiting: db service_healthy 0/1")
        })
    });
    stack.set_flag("db");
    stack.wait_for_log("up load", 1);
    stack.wait_for_state("web", 2, "Running");
    let mut running = running;
    assert!(!running.has_ended(), "the job is not done");
    stack.set_flag_content("work-load", "0\n");
    let done = running.wait().ok();
    for line in ["db: 1/1 running", "web: 2/2 running", "load: "] {
        assert!(done.stderr.contains(line), "{line:?}: {done}");
    }
    stack.wait_for_state("load", 1, "Complete");
}

#[testkit::settings(tier = ci)]
#[test]
fn exit_codes_say_how_a_deployment_ended() {
    let stack = stack!(1, 0);
    let version = |number: u32, probe: &str| {
        format!(
            "
services:
  web:
    <<: *task
    command: sh /flags/run web{number}
    healthcheck: {{test: [CMD, {probe}], interval: 100ms, retries: 1}}
    deploy:
      restart_policy: {{delay: 100ms}}
      update_config: {{failure_action: FAILURE, monitor: 500ms}}
      rollback_config: {{monitor: 100ms}}
"
        )
    };
    // 0: converged.
    let good = version(1, "'true'").replace("FAILURE", "rollback");
    stack.up(&good, &[]).ok();
    // 3: rolled back.
    let back = version(2, "'false'").replace("FAILURE", "rollback");
    stack
        .up(&back, &[])
        .refused(3, &["stack shop was rolled back"]);
    stack.wait_for_state("web", 1, "Running");
    assert!(stack.log_count("up web2") >= 1);
    let state = || stack.on("node1", "stack ls --format '{{.State}}'").ok();
    state().prints("rolled back");
    let history = || {
        let words = "deployments --format '{{.Deployment}} {{.Status}}' shop";
        stack.on("node1", words).ok().lines()
    };
    assert_eq!(history(), ["2 rolled back", "1 running"]);
    // Deploy the running version again.
    stack.up(&good, &[]).ok();
    state().prints("converged");
    assert_eq!(history(), ["3 running", "2 rolled back", "1 replaced"]);
    let back = stack.on("node1", "rollback --dry-run shop");
    back.ok().prints("nothing would change");
    // 1: failed.
    let paused = version(3, "'false'").replace("FAILURE", "pause");
    stack
        .up(&paused, &[])
        .refused(1, &["unhealthy", "stack shop failed"]);
    // 2: timed out.
    let slow = version(4, "'false'")
        .replace("FAILURE", "continue")
        .replace("retries: 1", "retries: 100");
    stack.up(&slow, &["--wait-timeout", "1500ms"]).refused(
        2,
        &["stack shop timed out after", "s; the deployment continues"],
    );
    // 130: interrupted.
    let running = stack.spawn_up(&slow, &[]);
    stack.wait_until("it stays", || running.stderr().contains("web"));
    running.signal(2);
    running
        .wait()
        .refused(130, &["stopped watching; the deployment continues"]);
}
