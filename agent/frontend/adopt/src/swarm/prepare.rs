//! Copies what the stacks of a group need to mini's cluster, while the Swarm still serves.

use std::path::Path;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use sys::files::Durable;

use super::Swarm;
use super::plan::{External, Group, ImageSource};
use crate::docker::{StoredFile, SwarmService, load_image};
use crate::error::{Error, Result, fail};
use crate::mover::wait;
use crate::object::Kind;
use crate::{LABEL, say};
use engine::journal::Journal;

/// The temporary service gets its secret under this name.
const READER_FILE: &str = "secret";

impl Swarm<'_> {
    pub(super) fn prepare(&self, journal: &Journal<Group>) -> Result<()> {
        let Journal { id, group, .. } = journal;
        let engine = &self.context.engine;
        say("  copying labels, secrets, configs and images");
        for (name, peer) in &self.peers {
            for (key, value) in &peer.node.spec.labels {
                let option = format!("--label-add={key}={value}");
                self.minictl.run(&["node", "update", &option, name])?;
            }
        }
        let taken = self.minictl.objects()?;
        for (id, external) in &group.external {
            let is_copied = taken.values().flatten().any(|label| label == id);
            if !is_copied {
                self.create(id, external, group)?;
            }
        }
        for (name, source) in &group.images {
            let id = load_image(engine, &source.id, || {
                // Sending an image ends a session, so it gets one of its own.
                let session = self.connect(&self.peer(&source.node)?.node)?;
                session.save_image(&source.id)
            })?;
            engine.images().tag(&id, name)?;
            self.minictl.run(&["push", "--cluster", "--quiet", name])?;
        }
        for (stack, text) in &group.files {
            let path = self.file(stack);
            sys::files::replace(&path, text.as_bytes(), Durable::Yes)
                .map_err(Error::io("write", path.display()))?;
            say(format!("  wrote {}", path.display()));
        }
        self.deploy(group, "--dry-run")?;
        say("  copying volumes");
        // Each node that has work must still be in the Swarm.
        for name in group.work.keys() {
            self.peer(name)?;
        }
        self.ask_all(|node| {
            let work = group.work.get(node.name()).cloned().unwrap_or_default();
            node.prepare(id, work)
        })?;
        let stacks = self.minictl.stack_names()?;
        match stacks.iter().find(|stack| journal.names.contains(*stack)) {
            Some(stack) => fail!("mini already has the stack {stack}"),
            None => Ok(()),
        }
    }

    /// Copies a network, secret or config. Its label has Swarm's ID, so later moves can share it.
    fn create(&self, id: &str, external: &External, group: &Group) -> Result<()> {
        let name = &external.name;
        let label = format!("--label={LABEL}={id}");
        let content = match external.kind {
            Kind::Secret => Some(self.read_secret(id, name, group).map_err(|error| {
                Error::Failed(format!(
                    "read secret {name}: {}; or copy it yourself with `minictl secret create {label} {name} FILE`",
                    sys::error::chain(&error)
                ))
            })?),
            Kind::Config => Some(self.read_config(id, name)?),
            _ => None,
        };
        let kind = external.kind.to_string();
        let mut words = vec![kind.as_str(), "create", &label, name];
        words.extend(external.options.iter().map(String::as_str));
        match content {
            Some(content) => {
                words.push("-");
                self.minictl.run_with_input(&words, &content)?
            }
            None => self.minictl.run(&words)?,
        };
        Ok(())
    }

    fn read_config(&self, id: &str, name: &str) -> Result<Vec<u8>> {
        let config: StoredFile = self.context.docker.get(&format!("/configs/{id}"))?;
        BASE64_STANDARD
            .decode(config.spec.data)
            .map_err(|why| Error::Failed(format!("read config {name}: {why}")))
    }

    /// Reads a secret from a task, because Swarm gives it to nobody else. If no task has it, a
    /// temporary service gets it.
    fn read_secret(&self, id: &str, name: &str, group: &Group) -> Result<Vec<u8>> {
        for service in &group.services {
            if let Some(secret) = service.spec.secrets().find(|secret| secret.id == id)
                && let Some((container, node)) = service.tasks.first_key_value()
            {
                return self.read_mounted_secret(node, container, secret.path);
            }
        }
        match group.images.values().next() {
            Some(image) => self.read_secret_with_service(id, name, image),
            None => fail!("no task is running; start one"),
        }
    }

    fn read_secret_with_service(
        &self,
        id: &str,
        name: &str,
        image: &ImageSource,
    ) -> Result<Vec<u8>> {
        let docker = &self.context.docker;
        self.remove_reader(id)?;
        docker.post("/services/create", Some(&reader_spec(id, name, image)))?;
        let reader: SwarmService = docker.get(&format!("/services/{}", reader_name(id)))?;
        let mut content = Vec::new();
        let waited = wait(self.context.options.wait_timeout, Duration::ZERO, || {
            let Some((container, node)) = self.tasks([&reader.id])?.pop_first() else {
                return Ok(Some(format!("`sleep` does not run in image {}", image.id)));
            };
            content = self.read_mounted_secret(&node, &container, Path::new(READER_FILE))?;
            Ok(None)
        });
        self.remove_reader(id).and(waited).map(|()| content)
    }

    fn read_mounted_secret(&self, node: &str, container: &str, path: &Path) -> Result<Vec<u8>> {
        let path = Path::new("/run/secrets").join(path);
        self.session(node)?.read_file(container, &path)
    }

    /// Removes the temporary service for a secret, if there is one.
    pub(super) fn remove_reader(&self, secret: &str) -> Result<()> {
        self.context
            .docker
            .delete(&format!("/services/{}", reader_name(secret)))
    }
}

/// Returns the spec of a temporary service that does nothing but have a secret.
fn reader_spec(id: &str, name: &str, image: &ImageSource) -> Value {
    let file = json!({"Name": READER_FILE, "UID": "0", "GID": "0", "Mode": 0o400});
    json!({
        "Name": reader_name(id),
        "Labels": {LABEL: id},
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": image.id,
                "Command": ["sleep", "3600"],
                "StopSignal": "SIGKILL",
                "Healthcheck": {"Test": ["NONE"]},
                "Secrets": [{"SecretID": id, "SecretName": name, "File": file}],
            },
            "Placement": {"Constraints": [format!("node.hostname=={}", image.node)]},
        },
    })
}

fn reader_name(secret: &str) -> String {
    format!("mini-adopt-{secret}")
}
