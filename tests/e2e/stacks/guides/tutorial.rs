//! The tutorial, from its first deployment to its end.

use std::fs;

use tests::images::repository;
use tests::{Cluster, Running, wait};

/// A command of the tutorial.
struct Step<'a> {
    is_on_server: bool,
    command: &'a str,
    /// The lines that the page shows as its output.
    output: Vec<&'a str>,
}

/// Returns the commands in the blocks of a text that have no language.
fn steps(text: &str) -> Vec<Step<'_>> {
    let blocks = text.split("```").skip(1).step_by(2);
    let mut steps: Vec<Step<'_>> = Vec::new();

    for line in blocks
        .filter_map(|block| block.strip_prefix('\n'))
        .flat_map(str::lines)
    {
        match line.split_once("# ") {
            Some((prompt @ ("" | "node1"), command)) => steps.push(Step {
                is_on_server: !prompt.is_empty(),
                command,
                output: Vec::new(),
            }),
            _ => steps.last_mut().expect("a command").output.push(line),
        }
    }
    steps
}

#[test]
fn the_tutorial_works_as_it_is_written() {
    let Some(mut cluster) = Cluster::unjoined_hosts(3) else {
        return;
    };
    let registry = cluster.registry(&["node1", "node2", "node3"]);
    registry.serve("blog-app");
    registry.serve("redis");
    let page = fs::read_to_string(repository().join("docs/guides/tutorial.md")).unwrap();
    let file = fs::read_to_string(repository().join("tests/demo/blog/compose.yaml")).unwrap();
    assert!(page.contains(&file), "the page shows another compose file");
    let host = cluster.host();
    host.write_file("blog/compose.yaml", file);

    // The test has a lab of its own, in place of the first section.
    let (_, rest) = page.split_once("\n## Deploy\n").unwrap();
    for step in steps(rest) {
        let lab = format!("minictl lab $1 --name {} ", cluster.lab_name());
        let command = ["exec", "partition", "heal"].into_iter().fold(
            step.command.to_owned(),
            |command, verb| {
                command.replace(&format!("minictl lab {verb}"), &lab.replace("$1", verb))
            },
        );
        let script = format!("cd {:?}; {command}", host.path("blog"));

        let running = if step.is_on_server {
            let mut shell = cluster.command("node1", "bash");
            shell.args(["-o", "pipefail", "-ec", &script]);
            Running::start(shell)
        } else {
            host.spawn_script(&script)
        };
        let mut done = running.wait_for(wait::timeout() * 3);
        println!("$ {}\n{}{}", step.command, done.stderr, done.stdout);

        let is_to_fail = step.command.contains("# this fails");
        assert_eq!(done.code != 0, is_to_fail, "{done}");

        for line in step.output {
            done = done.has(line);
        }
    }
}
