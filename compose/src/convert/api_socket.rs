//! `use_api_socket`: the socket of Docker's API and the registry logins, for a container that runs
//! others.

use std::io::ErrorKind;
use std::path::PathBuf;

use model::{ContainerSpec, FileReference, MountKind, MountSpec};
use serde_json::{Value, json};

use super::tables::Tables;
use crate::error::Result;
use crate::view::{Fields, View};

/// The path of the socket in the container.
const SOCKET: &str = "/var/run/docker.sock";
/// The directory of `config.json` in the container.
const CONFIG_DIRECTORY: &str = "/run/secrets/docker";
/// The name of the secret with the logins.
const SECRET: &str = "api-socket-logins";

/// Adds the mount, the secret and the variables. Those that the service sets itself stay.
pub(super) fn provide(
    fields: &Fields<'_>,
    tables: &mut Tables<'_>,
    container: &mut ContainerSpec,
) -> Result<()> {
    let Some(view) = fields.get("use_api_socket") else {
        return Ok(());
    };
    if !view.boolean()? {
        return Ok(());
    }

    if container.mounts.iter().all(|mount| mount.target != SOCKET) {
        let source = spec::API_SOCKET.to_owned();
        // A source that isn't listed there counts as a file of the project.
        let mut written = view.notes.bind_sources.borrow_mut();
        written.insert(source.clone(), source.clone());
        container.mounts.push(MountSpec {
            kind: MountKind::Bind.into(),
            source,
            target: SOCKET.to_owned(),
            ..MountSpec::default()
        });
    }
    if !has_variable(container, "DOCKER_HOST") {
        container.env.push(format!("DOCKER_HOST=unix://{SOCKET}"));
    }

    if !has_variable(container, "DOCKER_CONFIG")
        && let Some(config) = logins(&view)?
    {
        container.secrets.push(FileReference {
            source: tables.secrets.generate(&view, SECRET, config.to_string())?,
            target: format!("{CONFIG_DIRECTORY}/config.json"),
            ..FileReference::default()
        });
        container
            .env
            .push(format!("DOCKER_CONFIG={CONFIG_DIRECTORY}"));
    }
    Ok(())
}

fn has_variable(container: &ContainerSpec, name: &str) -> bool {
    let mut entries = container.env.iter();
    entries.any(|entry| entry.split('=').next() == Some(name))
}

/// Returns a `config.json` with only the caller's logins; `None` if there are none.
fn logins(view: &View<'_>) -> Result<Option<Value>> {
    let directory = |name| view.notes.variable(view.at(), name).map(PathBuf::from);
    let in_home = || Some(directory("HOME")?.join(".docker"));
    let found = directory("DOCKER_CONFIG").or_else(in_home);
    let Some(directory) = found.filter(|_| !view.notes.only_outline) else {
        return Ok(None);
    };

    let path = directory.join("config.json");
    let unreadable =
        |why: String| view.fault(format!("read the logins in {}: {why}", path.display()));
    let config: Value = match view.notes.file_system.read(&path) {
        Ok(text) => serde_json::from_slice(&text).map_err(|error| unreadable(error.to_string()))?,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(unreadable(error.to_string())),
    };

    if config
        .get("credsStore")
        .or(config.get("credHelpers"))
        .is_some()
    {
        view.warn("the container doesn't get the logins that a credential helper keeps");
    }
    let logins = config.get("auths").and_then(Value::as_object);
    Ok(logins
        .filter(|logins| !logins.is_empty())
        .map(|logins| json!({ "auths": logins })))
}
