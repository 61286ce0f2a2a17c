//! Plans, deployments, changes, rollbacks and pruning of a stack.

use crate::stacks::stack::{STACK, stack};

/// A stack with a version of `web`, whose config contains `word`, and optionally another service.
fn version(number: u32, word: &str, beside: bool) -> String {
    let other = "
  other:
    <<: *task
    command: sh /flags/run other
";
    format!(
        "
services:
  web:
    <<: *task
    command: [sh, -c, 'echo has $$(cat /word) >>/flags/log; exec sh /flags/run web{number}']
    configs: [{{source: word, target: /word}}]
    deploy: {{replicas: 2, update_config: {{monitor: 100ms, parallelism: 0}}}}{}
configs:
  word: {{content: {word}}}
",
        if beside { other } else { "" }
    )
}

#[test]
fn a_plan_changes_nothing_and_a_second_deployment_has_nothing_to_do() {
    let stack = stack!(1, 1);
    let first = version(1, "apple", true);
    let planned = stack.plan(&first).code(2);
    for line in [
        "+ create service shop/web",
        "+ create service shop/other",
        "+ create network shop_default",
        "+ create config shop_word",
    ] {
        assert!(planned.stdout.contains(line), "{line:?}: {planned}");
    }
    assert_eq!(stack.plan(&first).code(2).stdout, planned.stdout);
    let on = |words: &str| stack.on("node1", words).ok().lines();
    assert_eq!(on("service ls -q"), [""; 0]);
    assert_eq!(on("config ls -q"), [""; 0]);
    let dry = stack.up(&first, &["--dry-run"]).code(2);
    assert_eq!(dry.stdout, planned.stdout);

    stack
        .up(&first, &["-q"])
        .ok()
        .has("deployed (deployment 1)");
    stack.plan(&first).ok().prints("nothing would change");
    let seen = || (stack.tasks(), stack.service("web"), stack.log_lines().len());
    let before = seen();
    stack
        .up(&first, &["-q"])
        .ok()
        .has("nothing to change (deployment 1)");
    stack.plan(&first).ok().prints("nothing would change");
    let after = seen();
    assert_eq!(before.1["Version"], after.1["Version"]);
    assert_eq!(before.2, after.2, "nothing was started or stopped");

    // Changes that replace no task are marked in the plan.
    let scaled = first.replace("replicas: 2", "replicas: 3");
    stack
        .plan(&scaled)
        .code(2)
        .has("~ adjust service shop/web")
        .has("replicas: 2 -> 3");
    stack.up(&scaled, &["-q"]).ok();
    assert_eq!(stack.log_count("up web1"), 3);
    assert_eq!(stack.log_count("down web1"), 0);
    stack
        .plan(&version(2, "apple", true).replace("replicas: 2", "replicas: 3"))
        .code(2)
        .has("~ update service shop/web");
}

#[testkit::settings(tier = ci)]
#[test]
fn a_stack_can_be_rolled_back_to_any_deployment() {
    let stack = stack!(1, 0);
    stack.up(&version(1, "apple", false), &["-q"]).ok();
    stack.up(&version(2, "pear", false), &["-q"]).ok();
    stack.up(&version(3, "pear", true), &["-q"]).ok();
    assert_eq!(
        stack.log_count("has pear"),
        4,
        "a changed file is a new file"
    );
    let numbers = || {
        let words = "deployments --format '{{.Deployment}}' shop";
        stack.on("node1", words).ok().lines()
    };
    assert_eq!(numbers(), ["3", "2", "1"]);
    let roll_back = |more: &[&str]| {
        let mut words = vec!["stack", "rollback", "-q", "--wait-timeout", "40s"];
        words.extend(more);
        words.push(STACK);
        stack.on("node1", words)
    };
    roll_back(&["--to", "17"]).refused(1, &["17"]);
    roll_back(&["--dry-run"])
        .code(2)
        .has("~ update service shop/web")
        .has("- remove service shop/other");
    assert_eq!(numbers(), ["3", "2", "1"]);

    roll_back(&[]).ok().has("deployment 4");
    stack.wait_for_log("gone other", 1);
    stack.wait_for_log("up web2", 4);
    roll_back(&["--to", "1"]).ok().has("deployment 5");
    stack.wait_for_log("up web1", 4);
    assert_eq!(stack.log_count("has apple"), 4, "the files come back too");
    assert_eq!(numbers(), ["5", "4", "3", "2", "1"]);
    stack
        .plan(&version(1, "apple", false))
        .ok()
        .prints("nothing would change");
    // A rollback can be undone.
    roll_back(&["--to", "3"]).ok();
    stack.wait_for_log("up web3", 4);
    stack.wait_for_log("up other", 2);
    stack.wait_for_state("web", 2, "Running");
    stack.down();
    stack.assert_removed(&["node1"]);
}

#[test]
fn services_missing_in_the_file_are_removed_only_with_prune() {
    let stack = stack!(1, 0);
    stack.up(&version(1, "apple", true), &["-q"]).ok();
    let fewer = version(1, "apple", false);
    stack.up(&fewer, &["-q"]).ok();
    stack.wait_for_state("other", 1, "Running");
    stack.up(&fewer, &["-q", "--prune"]).ok();
    stack.wait_for_log("gone other", 1);
    let services = || {
        let words = "stack services --format '{{.Name}}' shop";
        stack.on("node1", words).ok().lines()
    };
    stack.wait_until("other is gone", || services() == ["shop/web"]);
    assert_eq!(stack.log_count("up web1"), 2, "web was left alone");
}

#[test]
fn the_last_of_several_simultaneous_deployments_wins() {
    let stack = stack!(3, 0);
    let pears = version(1, "pear", false);
    let plums = version(2, "plum", true);
    let first = stack.spawn_up_on("node1", &pears, &["-q"]);
    let second = stack.spawn_up_on("node2", &plums, &["-q"]);
    let third = stack.spawn_up_on("node3", &plums, &["-q"]);
    // One that is overtaken before its result is known exits with 4.
    let ended = [first, second, third].map(|running| running.wait());
    let mut codes = ended.each_ref().map(|output| output.code);
    codes.sort_unstable();
    assert!(
        matches!(codes, [0, 0 | 4, 0 | 4]),
        "{}\n{}\n{}",
        ended[0],
        ended[1],
        ended[2]
    );
    let args = stack.service("web")["Spec"]["TaskTemplate"]["ContainerSpec"]["Args"].to_string();
    let (word, text) = if args.contains("web1") {
        ("web1", &pears)
    } else {
        ("web2", &plums)
    };
    stack.up(text, &["-q"]).ok().has("nothing to change");
    stack.wait_for_state("web", 2, "Running");
    let running = stack.log_count(&format!("up {word}")) - stack.log_count(&format!("down {word}"));
    assert_eq!(running, 2, "{:?}", stack.log_lines());
    let networks = stack.on("node1", "network ls --format '{{.Name}}'").ok();
    let made = networks.lines();
    let made = made.iter().filter(|name| *name == "shop_default");
    assert_eq!(made.count(), 1, "{networks}");
}
