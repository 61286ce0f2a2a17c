//! A command reports the result of its own deployment, when that is known.

use crate::stacks::stack::{TestStack, stack};

/// A stack whose `web` logs as `name`. It needs `stop_seconds` to stop, and is healthy if `probe`
/// succeeds.
fn version(name: &str, probe: &str, stop_seconds: u32) -> String {
    format!(
        "
services:
  web:
    <<: *task
    command: sh /flags/run {name} {stop_seconds}
    deploy: {{update_config: {{order: start-first, monitor: 500ms}}}}
    healthcheck: {{<<: *probe, test: [CMD, '{probe}']}}
"
    )
}

fn history(stack: &TestStack) -> Vec<String> {
    let words = "deployments --format '{{.Deployment}} {{.Status}}' shop";
    stack.on("node1", words).ok().lines()
}

#[test]
fn a_command_that_is_overtaken_says_so() {
    let stack = stack!(1, 0);
    let overtaken = stack.spawn_up(&version("bad", "false", 0), &[]);
    stack.wait_for_log("up bad", 1);
    stack.up(&version("good", "true", 0), &[]).ok();
    let ended = overtaken.wait().refused(4, &["replaced by deployment 2"]);
    assert!(!ended.stdout.contains("deployed"), "{ended}");
    assert_eq!(history(&stack), ["2 running", "1 incomplete"]);

    let update = |probe: &'static str| ["service", "update", "--health-cmd", probe, "shop/web"];
    let overtaken = stack.spawn("node1", update("false"));
    stack.wait_for_log("up good", 2);
    stack.on("node1", update("exit 0")).ok();
    overtaken.wait().refused(1, &["changed by a later command"]);
}

#[test]
fn a_command_does_not_report_on_another_stack_of_the_same_name() {
    let stack = stack!(1, 0);
    let frozen = stack.spawn_up(&version("bad", "false", 0), &[]);
    stack.wait_for_log("up bad", 1);
    frozen.signal(libc::SIGSTOP);
    stack.down();
    stack.up(&version("good", "true", 0), &[]).ok();
    frozen.signal(libc::SIGCONT);
    frozen.wait().refused(1, &["was removed"]);
}

#[test]
fn a_command_returns_when_the_old_tasks_are_gone() {
    let stack = stack!(1, 0);
    stack.up(&version("one", "true", 3), &[]).ok();
    stack.up(&version("two", "true", 3), &[]).ok();
    assert_eq!(stack.log_count("gone one"), 1);
    stack.on("node1", "service update --force shop/web").ok();
    assert_eq!(stack.log_count("gone two"), 1);
}

#[test]
fn the_last_good_deployment_is_restored_after_many_bad_ones() {
    let stack = stack!(1, 0);
    stack.up(&version("good", "true", 0), &[]).ok();
    for number in 0..11 {
        stack.up_detached(&version(&format!("bad{number}"), "false", 0));
    }
    stack.on("node1", "rollback -q shop").ok();
    stack
        .plan(&version("good", "true", 0))
        .ok()
        .prints("nothing would change");
}
