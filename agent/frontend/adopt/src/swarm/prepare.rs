//! Copies what the stacks of a group need to mini's cluster, while the Swarm still serves.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sys::files::Durable;

use super::Swarm;
use super::node::Request;
use super::plan::{External, Group, container_of, secret_path};
use crate::docker::{Json, load_image};
use crate::error::{Error, Result, fail};
use crate::journal::Journal;
use crate::mover::wait;
use crate::{LABEL, say};

impl Swarm<'_> {
    pub(super) fn prepare(&self, journal: &Journal<Group>) -> Result<()> {
        let Journal { id, group, .. } = journal;
        let engine = &self.context.engine;
        say("  copying labels, secrets, configs and images");
        for (name, (node, _)) in &self.nodes {
            for (key, value) in node["Spec"]["Labels"].strings() {
                self.minictl(
                    &[
                        "node",
                        "update",
                        &format!("--label-add={key}={value}"),
                        name,
                    ],
                    &[],
                )?;
            }
        }
        let taken = self.taken()?;
        for (id, external) in group
            .external
            .iter()
            .filter(|entry| !taken.values().any(|label| label == entry.0))
        {
            self.create(id, external, group)?;
        }
        for (name, (node, image)) in &group.images {
            let id = load_image(engine, image, || {
                let session = self.connect(&self.node(node)?.0)?;
                session.send(&Request::Save(image.clone()))?;
                Ok(session)
            })?;
            engine.tag_image(&id, name)?;
            self.minictl(&["push", "--cluster", "--quiet", name], &[])?;
        }
        for (stack, text) in &group.files {
            let path = self.file(stack);
            sys::files::replace(&path, text.as_bytes(), Durable::Yes)
                .map_err(Error::io("write", path.display()))?;
            say(format!("  wrote {}", path.display()));
        }
        self.deploy(group, "--dry-run")?;
        say("  copying volumes");
        group
            .work
            .keys()
            .try_for_each(|name| self.node(name).map(drop))?;
        self.ask_all::<()>(|node| Request::Prepare {
            attempt: id.clone(),
            work: group.work.get(node).cloned().unwrap_or_default(),
        })?;
        match self
            .rows(&["stack", "ls"])?
            .iter()
            .find(|row| journal.names.contains(row["Name"].text()))
        {
            Some(stack) => fail!("mini already has the stack {}", stack["Name"].text()),
            None => Ok(()),
        }
    }

    /// Copies a network, secret or config. Its label has Swarm's ID, so later moves can share it.
    fn create(
        &self,
        id: &str,
        External {
            kind,
            name,
            options,
        }: &External,
        group: &Group,
    ) -> Result<()> {
        let label = format!("--label={LABEL}={id}");
        let content = match kind.as_str() {
            "secret" => self.read_secret(id, name, group).map_err(|error| {
                Error::Failed(format!("read secret {name}: {}; or copy it yourself with `minictl secret create {label} {name} FILE`", sys::error::chain(&error)))
            })?,
            "config" => {
                let config = self.context.docker.get(&format!("/configs/{id}"))?;
                BASE64_STANDARD.decode(config["Spec"]["Data"].text()).map_err(|why| Error::Failed(format!("read config {name}: {why}")))?
            }
            _ => Vec::new(),
        };
        let mut words = vec![kind, "create", &label, name];
        words.extend(options.iter().map(String::as_str));
        words.extend((kind != "network").then_some("-"));
        self.minictl(&words, &content).map(drop)
    }

    /// Swarm only gives a secret to tasks. If none has it, a temporary service gets it.
    fn read_secret(&self, id: &str, name: &str, group: &Group) -> Result<Vec<u8>> {
        let docker = &self.context.docker;
        let read = |(container, node): (&String, &String), reference: &Value| {
            self.node(node)?.1.ask(&Request::Read {
                container: container.clone(),
                path: secret_path(reference),
            })
        };
        for service in &group.services {
            let reference = container_of(&service.spec)["Secrets"]
                .items()
                .find(|secret| secret["SecretID"] == id);
            if let Some((task, reference)) = service.tasks.first_key_value().zip(reference) {
                return read(task, reference);
            }
        }
        let Some((node, image)) = group.images.values().next() else {
            fail!("no task is running; start one");
        };
        let reference = json!({"SecretID": id, "SecretName": name, "File": {"Name": "secret", "UID": "0", "GID": "0", "Mode": 0o400}});
        let reader = reader_name(id);
        let container = json!({
            "Image": image, "Command": ["sleep", "3600"], "StopSignal": "SIGKILL",
            "Healthcheck": {"Test": ["NONE"]}, "Secrets": [reference],
        });
        let task = json!({"ContainerSpec": container, "Placement": {"Constraints": [format!("node.hostname=={node}")]}});
        let path = format!("/services/{reader}");
        self.remove_reader(id)?;
        docker.post(
            "/services/create",
            &json!({"Name": reader, "Labels": {LABEL: id}, "TaskTemplate": task}),
        )?;
        let service = docker.get(&path)?["ID"].string();
        let mut content = Vec::new();
        let waited = wait(self.context.options.wait_timeout, Duration::ZERO, || {
            match self.tasks([&service])?.first_key_value() {
                Some(task) => content = read(task, &reference)?,
                None => return Ok(Some(format!("`sleep` does not run in image {image}"))),
            }
            Ok(None)
        });
        self.remove_reader(id).and(waited).map(|()| content)
    }

    /// Removes the temporary service for a secret, if there is one.
    pub(super) fn remove_reader(&self, secret: &str) -> Result<()> {
        self.context
            .docker
            .delete(&format!("/services/{}", reader_name(secret)))
    }
}

fn reader_name(secret: &str) -> String {
    format!("mini-adopt-{secret}")
}
