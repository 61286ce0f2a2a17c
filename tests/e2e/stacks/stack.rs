//! A stack on a test cluster. All containers share the directory `/flags`.
//!
//! Tests control containers by files in that directory, the *flags*: they make a container healthy,
//! crash it, or end a job. Containers append what they do to `/flags/log`. So no test depends on
//! timing.

use std::fs;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::Value;
use tests::{Cluster, Output, Running};

/// The name of the stack.
pub(crate) const STACK: &str = "shop";

/// The start of every compose file. `FLAGS` is replaced by the shared directory.
const HEAD: &str = r#"
x-task: &task
  image: 127.0.0.1:5000/busybox
  volumes: ["FLAGS:/flags"]
  x-stateless: true
  stop_grace_period: 5s
  deploy: {update_config: {monitor: 500ms}}
x-probe: &probe
  interval: 200ms
  retries: 2
  start_period: 100s
  start_interval: 100ms
"#;

/// `run NAME [SECONDS]` logs `up NAME` when it starts, `down NAME` at SIGTERM, and `gone NAME` when
/// it ends, SECONDS later. The flag `crash-NAME` makes it exit with 1.
const RUN: &str = r#"
trap 'echo "down $1" >>/flags/log; sleep "${2:-0}"; echo "gone $1" >>/flags/log; exit 0' TERM
echo "up $1" >>/flags/log
until rm "/flags/crash-$1" 2>/dev/null; do sleep 0.1; done
echo "crash $1" >>/flags/log
exit 1
"#;

/// `work NAME` waits for the flag `work-NAME` and exits with the code in that file.
const WORK: &str = r#"
echo "up $1" >>/flags/log
until read -r code <"/flags/work-$1"; do sleep 0.1; done 2>/dev/null
echo "end $1" >>/flags/log
exit "$code"
"#;

/// A cluster with one stack.
#[derive(Debug)]
pub(crate) struct TestStack {
    cluster: Cluster,
    /// The number of compose files so far.
    files: AtomicU32,
}

impl Deref for TestStack {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl TestStack {
    /// Starts a cluster with a registry on every node. `None` without root.
    pub(crate) fn start(managers: usize, workers: usize) -> Option<TestStack> {
        let mut cluster = Cluster::start(managers, workers)?;
        let nodes: Vec<String> = (1..=managers + workers)
            .map(|number| format!("node{number}"))
            .collect();
        let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
        cluster.registry(&nodes);
        cluster.host().write_file("flags/run", RUN);
        cluster.host().write_file("flags/work", WORK);
        cluster.host().write_file("flags/log", "");
        Some(TestStack {
            cluster,
            files: AtomicU32::new(0),
        })
    }

    /// Writes a compose file and returns its path.
    pub(crate) fn compose(&self, text: &str) -> String {
        let flags = self.path("flags").display().to_string();
        let text = format!("{HEAD}{text}").replace("FLAGS", &flags);
        let number = self.files.fetch_add(1, Ordering::Relaxed);
        let file = self
            .host()
            .write_file(&format!("{number}/compose.yml"), text);
        file.display().to_string()
    }

    /// Runs `stack up` on `node1`, with a `--wait-timeout` unless `more` contains one.
    #[track_caller]
    pub(crate) fn up(&self, text: &str, more: &[&str]) -> Output {
        self.spawn_up(text, more).wait()
    }

    /// Runs `stack up --detach`, which must succeed.
    #[track_caller]
    pub(crate) fn up_detached(&self, text: &str) {
        self.up(text, &["--detach"]).ok();
    }

    /// Starts `stack up` in the background.
    #[track_caller]
    pub(crate) fn spawn_up(&self, text: &str, more: &[&str]) -> Running {
        self.spawn_up_on("node1", text, more)
    }

    /// Starts `stack up` on another node.
    #[track_caller]
    pub(crate) fn spawn_up_on(&self, node: &str, text: &str, more: &[&str]) -> Running {
        let file = self.compose(text);
        let limit = wait_limit();
        let mut words = vec!["stack", "up", "-c", &file];
        if !more.contains(&"--wait-timeout") {
            words.extend(["--wait-timeout", &limit]);
        }
        words.extend(more);
        words.push(STACK);
        self.spawn(node, words)
    }

    /// Runs `stack plan`.
    #[track_caller]
    pub(crate) fn plan(&self, text: &str) -> Output {
        let file = self.compose(text);
        self.on("node1", ["stack", "plan", "-c", &file, STACK])
    }

    /// Runs `stack down`, which must succeed.
    #[track_caller]
    pub(crate) fn down(&self) -> Output {
        let words = ["stack", "down", "--wait-timeout", &wait_limit(), STACK];
        self.on("node1", words).ok()
    }

    /// Sets a flag, which is an empty file.
    pub(crate) fn set_flag(&self, name: &str) {
        self.set_flag_content(name, "");
    }

    /// Sets a flag with this content.
    pub(crate) fn set_flag_content(&self, name: &str, content: &str) {
        // Rename it, so that containers never see a part of the content.
        let whole = self.host().write_file(&format!("flags/.{name}"), content);
        fs::rename(whole, self.path("flags").join(name)).expect("set a flag");
    }

    /// Removes a flag.
    pub(crate) fn clear_flag(&self, name: &str) {
        fs::remove_file(self.path("flags").join(name)).expect("the flag is set");
    }

    /// The lines that containers have logged.
    pub(crate) fn log_lines(&self) -> Vec<String> {
        let log = fs::read_to_string(self.path("flags/log")).expect("the log");
        log.lines().map(str::to_owned).collect()
    }

    /// How many times a line has been logged.
    pub(crate) fn log_count(&self, line: &str) -> usize {
        self.log_lines()
            .iter()
            .filter(|logged| *logged == line)
            .count()
    }

    /// Waits until a line has been logged so many times.
    #[track_caller]
    pub(crate) fn wait_for_log(&self, line: &str, times: usize) {
        self.wait_until(&format!("{line:?} is logged {times} times"), || {
            self.log_count(line) >= times
        });
    }

    /// Asserts that these lines were logged in this order, with any lines between them.
    #[track_caller]
    pub(crate) fn assert_log_order(&self, lines: &[&str]) {
        let log = self.log_lines();
        let mut left = log.iter();
        for line in lines {
            assert!(
                left.any(|logged| logged == line),
                "{line:?} should be logged in the order of {lines:?}: {log:?}"
            );
        }
    }

    /// The output of `stack ps`: one object for each task, the newest of a slot first.
    #[track_caller]
    pub(crate) fn tasks(&self) -> Vec<Value> {
        let told = self.on("node1", ["stack", "ps", "--format", "{{json .}}", STACK]);
        let lines = told.lines();
        lines
            .iter()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    }

    /// The newest task of each slot of a service.
    #[track_caller]
    pub(crate) fn tasks_of(&self, service: &str) -> Vec<Value> {
        let mut tasks = self.tasks();
        let mut seen = Vec::new();
        tasks.retain(|task| {
            let new = !seen.contains(&task["Name"]);
            seen.push(task["Name"].clone());
            new && task["Service"] == format!("{STACK}/{service}")
        });
        tasks
    }

    /// Waits until a service has `count` slots, and the state of each starts with `state`.
    #[track_caller]
    pub(crate) fn wait_for_state(&self, service: &str, count: usize, state: &str) {
        self.wait_until(&format!("{count} of {service} show {state:?}"), || {
            let tasks = self.tasks_of(service);
            let shows = |task: &Value| text(&task["CurrentState"]).starts_with(state);
            tasks.len() == count && tasks.iter().all(shows)
        });
    }

    /// The output of `service inspect`.
    #[track_caller]
    pub(crate) fn service(&self, service: &str) -> Value {
        let name = format!("{STACK}/{service}");
        let told = self.on("node1", ["service", "inspect", &name]).ok();
        told.json()[0].clone()
    }

    /// Waits until `is` returns true. Panics with the tasks and the log if it never does.
    #[track_caller]
    pub(crate) fn wait_until(&self, what: &str, mut is: impl FnMut() -> bool) {
        if tests::wait::until(|| is().then_some(())).is_some() {
            return;
        }
        let tasks = self.on("node1", ["stack", "ps", "--no-trunc", STACK]);
        let log = self.log_lines();
        panic!("timed out: {what}\n{tasks}\n{log:?}");
    }

    /// The IDs of all containers on a node, running or not.
    #[track_caller]
    pub(crate) fn containers(&self, node: &str) -> Vec<String> {
        self.on(node, ["ps", "-aq"]).ok().lines()
    }

    /// Asserts that no tasks, containers, networks, secrets and configs are left on these nodes.
    #[track_caller]
    pub(crate) fn assert_removed(&self, nodes: &[&str]) {
        let on = |words: &str| self.on("node1", words).ok().lines();
        assert_eq!(on("stack ls -q"), [""; 0]);
        assert_eq!(on("service ls -q"), [""; 0]);
        assert_eq!(on("secret ls -q"), [""; 0]);
        assert_eq!(on("config ls -q"), [""; 0]);
        for node in nodes {
            // Nodes report the end of a task before they clean up.
            self.wait_until(&format!("nothing is left on {node}"), || {
                let links = self.sh(node, "ip -br link show type bridge").ok().text();
                let secrets = "find $MINI_RUN_ROOT/secrets -type f 2>/dev/null || true";
                self.containers(node).is_empty()
                    && links.is_empty()
                    && self.sh(node, secrets).ok().text().is_empty()
            });
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.host().path(name)
    }
}

/// The text of a JSON string; empty for other values.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Starts a [`TestStack`]. Without root, it returns from the test.
macro_rules! stack {
    ($managers:expr, $workers:expr) => {
        match $crate::stacks::stack::TestStack::start($managers, $workers) {
            Some(stack) => stack,
            None => return,
        }
    };
}
pub(crate) use stack;

/// Returns a `--wait-timeout` that ends a command before the test gives it up, so that it can say
/// what it was waiting for.
fn wait_limit() -> String {
    format!("{}s", tests::wait::timeout().as_secs() * 2 / 3)
}
