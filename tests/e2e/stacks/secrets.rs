//! Secrets are only in the memory of the nodes that need them.

use std::fs;
use std::path::Path;

use crate::stacks::stack::{TestStack, stack};

const FIRST: &str = "velvet-harbour-4711";
const SECOND: &str = "copper-lantern-0815";

const TEXT: &str = r#"
services:
  web:
    <<: *task
    command: [sh, -c, 'echo key $$(md5sum </run/secrets/key) >>/flags/log; cat /run/secrets/other >/dev/null; exec sh /flags/run web']
    secrets: [key, {source: key, target: other, mode: 0400}]
    deploy:
      placement: {constraints: ["node.hostname == node2"]}
      update_config: {monitor: 100ms}
secrets:
  key: {environment: KEY}
"#;

fn up(stack: &TestStack, secret: &str, verb: &[&str]) -> tests::Output {
    let file = stack.compose(TEXT);
    let words = [verb, &["-c", &file, "shop"]].concat();
    let mut command = stack.command("node1", "minictl");
    command.env("KEY", secret).args(words);
    tests::Running::start(command).wait()
}

/// Finds the files in a directory that contain any of these words.
fn holding(directory: &Path, words: &[&str], found: &mut Vec<String>) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        let kind = entry.file_type().expect("the type of a file");
        if kind.is_dir() {
            holding(&path, words, found);
        }
        if !kind.is_file() {
            continue;
        }
        let bytes = fs::read(&path).unwrap_or_default();
        let holds = |word: &[u8]| bytes.windows(word.len()).any(|part| part == word);
        if words.iter().any(|word| holds(word.as_bytes())) {
            found.push(path.display().to_string());
        }
    }
}

/// `words`, also in base64 and in hexadecimal digits.
fn spelled(words: &[&str]) -> Vec<String> {
    let base64 = |word: &str| {
        let letters = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
        let (groups, _) = word.as_bytes().as_chunks::<3>();
        let groups = groups.iter().map(|group| {
            let bits = group
                .iter()
                .fold(0_usize, |bits, byte| bits << 8 | usize::from(*byte));
            [18, 12, 6, 0].map(|shift| char::from(letters[bits >> shift & 63]))
        });
        groups.flatten().collect::<String>()
    };
    let hex = |word: &str| {
        word.bytes()
            .map(|byte| format!("{byte:02x}"))
            .collect::<String>()
    };
    let mut all = Vec::new();
    for word in words {
        all.extend([(*word).to_owned(), base64(word), hex(word)]);
    }
    all
}

#[test]
fn secrets_are_only_in_the_memory_of_nodes_that_need_them() {
    let stack = stack!(1, 2);
    let words = spelled(&[FIRST, SECOND]);
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let is_hidden = |text: &str, place: &str| {
        let shown = words.iter().find(|word| text.contains(**word));
        assert_eq!(shown, None, "{place} shows a secret: {text}");
    };
    let planned = up(&stack, FIRST, &["stack", "plan"]).code(2);
    is_hidden(&planned.to_string(), "stack plan");
    let done = up(&stack, FIRST, &["stack", "up"]).ok();
    is_hidden(&done.to_string(), "stack up");
    let sum = |secret: &str| {
        let sum = stack
            .host()
            .sh(&format!("printf %s {secret} | md5sum"))
            .ok();
        format!("key {}", sum.text().split("  ").next().unwrap_or_default())
    };
    stack.wait_until("the container has read it", || {
        stack
            .log_lines()
            .iter()
            .any(|line| line.starts_with(&sum(FIRST)))
    });

    // Only the node that runs the task has it, in a tmpfs.
    let found = |node: &str, word: &str| {
        let script = format!("grep -rlF {word} $MINI_RUN_ROOT $MINI_DATA_ROOT || true");
        stack.sh(node, &script).ok().lines()
    };
    let memory = found("node2", FIRST);
    assert!(!memory.is_empty(), "the node that runs it has it");
    for file in &memory {
        let kind = stack.sh("node2", &format!("stat -f -c %T {file}"));
        assert_eq!(kind.ok().text(), "tmpfs", "{file}");
        let nobody = "setpriv --reuid 65534 --regid 65534 --clear-groups cat";
        let refused = stack.sh("node2", &format!("{nobody} {file}"));
        refused.refused(1, &["permission denied"]);
    }
    for node in ["node1", "node3"] {
        assert_eq!(found(node, FIRST), [""; 0], "{node} does not need it");
    }
    // A new manager gets all data of the cluster, encrypted.
    stack.on("node1", "node promote node3").ok();
    stack.eventually("node3 is a manager", || {
        let status = stack.on("node3", "cluster status");
        status.stdout.contains("2 managers").then_some(())
    });

    // A changed secret replaces the container, and the old value is removed.
    up(&stack, FIRST, &["stack", "plan"]).code(0);
    let planned = up(&stack, SECOND, &["stack", "plan"]).code(2);
    is_hidden(&planned.to_string(), "stack plan");
    assert!(
        planned.stdout.contains("~ update service shop/web"),
        "{planned}"
    );
    up(&stack, SECOND, &["stack", "up"]).ok();
    stack.wait_until("the container has read the new one", || {
        stack
            .log_lines()
            .iter()
            .any(|line| line.starts_with(&sum(SECOND)))
    });
    assert_eq!(found("node2", SECOND).len(), 2, "both files are new");
    stack.wait_until("the node forgets the old one with its task's end", || {
        found("node2", FIRST).is_empty()
    });

    // No command prints it.
    for line in [
        "secret ls",
        "service inspect shop/web",
        "service inspect --pretty shop/web",
        "service logs shop/web",
        "deployments shop",
        "stack ps --no-trunc shop",
    ] {
        is_hidden(&stack.on("node1", line).ok().to_string(), line);
    }
    for line in [
        "for id in $(minictl secret ls -q); do minictl secret inspect $id; done",
        "for id in $(minictl stack ps -q shop); do minictl inspect --type task $id; done",
    ] {
        let told = stack.sh("node1", line).ok();
        assert!(told.stdout.contains("shop"), "{told}");
        is_hidden(&told.to_string(), line);
    }
    let events = stack.spawn("node1", "events --since 1 --format json");
    stack.wait_until("events are printed", || {
        events.stdout().contains("shop_key")
    });
    is_hidden(&events.kill9().to_string(), "events");
    let config = up(&stack, SECOND, &["stack", "config"]).ok();
    is_hidden(&config.to_string(), "stack config");
    let inspected = stack.sh("node2", "minictl inspect $(minictl ps -aq)").ok();
    is_hidden(&inspected.to_string(), "inspect");

    // No file of the hosts contains it: neither data roots, nor logs of daemons, nor Raft's log and
    // snapshots.
    let mut files = Vec::new();
    holding(&stack.host().path("labs"), &words, &mut files);
    assert_eq!(files, [""; 0], "on disk");
    let raft = fs::metadata(stack.host().path("labs"));
    assert!(raft.is_ok(), "the labs are where they were looked for");
    stack.down();
    stack.assert_removed(&["node1", "node2", "node3"]);
    for secret in [FIRST, SECOND] {
        assert_eq!(found("node2", secret), [""; 0]);
    }
}
