//! Reads and changes mini's cluster by running `minictl`, as a person would do it.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use model::swarm_name;
use rustix::fs::{MemfdFlags, memfd_create};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::docker::Node;
use crate::error::{Error, Result, fail};
use crate::mover::Context;
use crate::object::{Kind, Object};
use crate::{LABEL, json};

pub(super) struct Minictl<'a> {
    pub(super) context: &'a Context,
}

impl Minictl<'_> {
    /// Lists the objects of mini's cluster. Each has the value of its [`LABEL`], if it has one.
    pub(super) fn objects(&self) -> Result<BTreeMap<Object, Option<String>>> {
        let mut objects = BTreeMap::new();
        for kind in [
            Kind::Stack,
            Kind::Service,
            Kind::Network,
            Kind::Secret,
            Kind::Config,
        ] {
            for row in self.rows::<ObjectRow>(&[&kind.to_string(), "ls"])? {
                let object = kind.named(swarm_name(&row.name));
                objects.insert(object, row.label(LABEL).map(str::to_owned));
            }
        }
        Ok(objects)
    }

    pub(super) fn stack_names(&self) -> Result<Vec<String>> {
        let rows: Vec<ObjectRow> = self.rows(&["stack", "ls"])?;
        Ok(rows.into_iter().map(|row| row.name).collect())
    }

    pub(super) fn hostnames(&self) -> Result<Vec<String>> {
        let rows: Vec<NodeRow> = self.rows(&["node", "ls"])?;
        Ok(rows.into_iter().map(|row| row.hostname).collect())
    }

    pub(super) fn node(&self, hostname: &str) -> Result<Option<Node>> {
        let words = ["node", "inspect", hostname];
        let nodes: Vec<Node> = parse_output(&words, &self.run(&words)?)?;
        Ok(nodes.into_iter().next())
    }

    /// Lists the tasks of all services, which are named as in Swarm.
    pub(super) fn tasks(&self) -> Result<Vec<TaskRow>> {
        let services: Vec<ObjectRow> = self.rows(&["service", "ls"])?;
        if services.is_empty() {
            return Ok(Vec::new());
        }

        let mut words = vec!["service", "ps", "--no-trunc"];
        words.extend(services.iter().map(|service| service.name.as_str()));
        let mut tasks: Vec<TaskRow> = self.rows(&words)?;
        for task in &mut tasks {
            task.service = swarm_name(&task.service);
        }
        Ok(tasks)
    }

    fn rows<T: DeserializeOwned>(&self, words: &[&str]) -> Result<Vec<T>> {
        let words = [words, &["--format=json"]].concat();
        let output = self.run(&words)?;
        output
            .lines()
            .map(|row| parse_output(&words, row))
            .collect()
    }

    /// Runs `minictl`, and returns its output. Its warnings and errors go to our caller.
    pub(super) fn run(&self, words: &[&str]) -> Result<String> {
        self.run_with_input(words, &[])
    }

    /// Runs `minictl` as [`Self::run`] does, with these bytes as its standard input.
    pub(super) fn run_with_input(&self, words: &[&str], input: &[u8]) -> Result<String> {
        let line = command_line(words);
        let run = || {
            // Through a pipe, a command that outlives this process could store half of a secret.
            let file = File::from(memfd_create("input", MemfdFlags::CLOEXEC)?);
            file.write_all_at(input, 0)?;
            self.command()
                .args(words)
                .process_group(0)
                .stdin(file)
                .stderr(Stdio::inherit())
                .output()
        };
        let output = run().map_err(Error::io("run", &line))?;
        match output.status.code() {
            Some(0) => {}
            // A dry run exits with 2 if there is something to do.
            Some(2) if words.contains(&"--dry-run") => {}
            _ => fail!("{line} has failed"),
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Returns the command that runs `minictl` for this host. It gets only a few of our variables,
    /// because the others must not reach compose files.
    pub(super) fn command(&self) -> Command {
        let config = self.context.engine.config();
        let mut command = Command::new(&config.minictl);
        let kept = [
            "PATH",
            "HOME",
            "DOCKER_CONFIG",
            "MINI_CONFIG_DIR",
            "MINI_DEBUG_FILE",
        ];
        command.env_clear().envs(
            kept.iter()
                .filter_map(|name| Some((name, std::env::var_os(name)?))),
        );
        command
            .env("MINI_DATA_ROOT", &config.data_root)
            .env("MINI_RUN_ROOT", &config.run_root)
            .env("MINI_CGROUP_PARENT", &config.cgroup_parent)
            .env("MINI_ADOPT_SOCKET", &self.context.docker.socket)
            .arg("--context=default");
        command
    }
}

fn command_line(words: &[&str]) -> String {
    format!("`minictl {}`", words.join(" "))
}

fn parse_output<T: DeserializeOwned>(words: &[&str], text: &str) -> Result<T> {
    let answer = format!("the output of {}", command_line(words));
    json::parse(text).map_err(Error::unreadable(answer))
}

/// Holds a row of the list of stacks, services, networks, secrets or configs.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ObjectRow {
    name: String,
    /// The labels have the form `KEY=VALUE,KEY=VALUE`. A stack has none.
    labels: Option<String>,
}

impl ObjectRow {
    fn label(&self, key: &str) -> Option<&str> {
        let mut labels = self.labels.as_ref()?.split(',');
        labels.find_map(|label| label.strip_prefix(key)?.strip_prefix('='))
    }
}

/// Holds a row of `minictl node ls`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NodeRow {
    hostname: String,
}

/// Holds a row of `minictl service ps`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct TaskRow {
    pub(super) service: String,
    pub(super) node: String,
    /// The state is followed by its age, as in `Running 5 minutes ago`.
    current_state: String,
    health: String,
    error: String,
}

impl TaskRow {
    /// Returns whether the task runs, and is healthy if it has a health check.
    pub(super) fn is_ready(&self) -> bool {
        self.current_state.starts_with("Running")
            && !matches!(self.health.as_str(), "starting" | "unhealthy")
    }

    /// Returns the error of the task if it has one, and its state otherwise.
    pub(super) fn error_or_state(&self) -> &str {
        if self.error.is_empty() {
            &self.current_state
        } else {
            &self.error
        }
    }
}
