//! Large stacks, and files that expand to enormous ones.

use std::fmt::Write as _;

use crate::stacks::stack::{STACK, stack};

/// The number of services.
const MANY: usize = 200;

#[test]
fn a_stack_of_two_hundred_services_converges() {
    let stack = stack!(1, 2);
    let mut yaml = String::from("\nservices:\n");
    for number in 0..MANY {
        let _ = writeln!(
            yaml,
            "  s{number}: {{image: 127.0.0.1:5000/busybox, command: sleep 1000, network_mode: none, stop_signal: SIGKILL, deploy: {{update_config: {{monitor: 100ms}}}}{}}}",
            match number {
                0 => String::new(),
                // A tree: each service depends on an earlier one.
                _ => format!(", depends_on: [s{}]", number / 8),
            }
        );
    }
    let up = stack.spawn_up(&yaml, &["-q", "--wait-timeout", "1h"]);
    let done = up.wait_for(tests::wait::timeout() * 2).ok();
    println!("{MANY} services: up in {:.1?}", done.took);
    let tasks = stack.on("node1", "stack ps --filter desired-state=running -q shop");
    assert_eq!(tasks.ok().lines().len(), MANY);
    let spread = ["node1", "node2", "node3"].map(|node| stack.containers(node).len());
    assert_eq!(spread.iter().sum::<usize>(), MANY, "{spread:?}");
    assert!(spread.iter().all(|count| *count >= MANY / 4), "{spread:?}");
    stack.plan(&yaml).ok().prints("nothing would change");
    let down = stack.down();
    println!("{MANY} services: down in {:.1?}", down.took);
    stack.assert_removed(&["node1", "node2", "node3"]);
}

#[test]
fn compose_files_that_expand_too_much_are_refused() {
    let stack = stack!(1, 0);
    let check = |text: &str, words: &[&str]| {
        let file = stack.host().write_file("laughs.yml", text);
        let file = file.display().to_string();
        for verb in ["config", "plan", "up"] {
            let done = stack.on("node1", ["stack", verb, "-c", &file, STACK]);
            let size = done.stderr.len();
            assert!(size < 4_000, "{verb} says {size} bytes");
            done.refused(1, words);
        }
    };
    let mut laughs = String::from("x-0: &a0 [lol, lol, lol, lol, lol, lol, lol, lol, lol]\n");
    for number in 1..12 {
        let of = format!("*a{}", number - 1);
        let _ = writeln!(
            laughs,
            "x-{number}: &a{number} [{}]",
            vec![of; 9].join(", ")
        );
    }
    laughs.push_str("services: {web: {image: busybox, command: *a11}}\n");
    check(&laughs, &["laughs.yml"]);

    // A file of 1 MB in which every anchor contains all earlier ones.
    let mut anchors = String::new();
    let mut number = 0;
    while anchors.len() < 1_000_000 {
        let _ = match number {
            0 => writeln!(anchors, "x-0: &b0 {{a: b}}"),
            _ => writeln!(
                anchors,
                "x-{number}: &b{number} {{<<: *b{}, c: [*b{}, *b0]}}",
                number - 1,
                number - 1
            ),
        };
        number += 1;
    }
    anchors.push_str("services: {web: {image: busybox}}\n");
    check(&anchors, &["laughs.yml"]);

    // A million levels.
    let deep = format!("services: {}", "[".repeat(1_000_000));
    check(&deep, &["laughs.yml"]);
    let on = |words: &str| stack.on("node1", words).ok().lines();
    assert_eq!(on("stack ls -q"), [""; 0]);
}
