//! Turns the specs of Swarm's services into a compose file. It has no side effects.
//!
//! This works on the JSON of a spec, and not on its typed view. Each field is taken out when it is
//! translated, so what is left can be named, even if this crate has never heard of it.

mod fields;

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use self::fields::{Field, take, translate};
use crate::docker::{Mode, ServiceSpec};
use crate::json::{entry, quoted};

/// Holds the compose file of a stack.
#[derive(Default, Serialize)]
pub(crate) struct ComposeFile {
    services: BTreeMap<String, ComposeService>,
    networks: BTreeMap<String, ComposeNetwork>,
    volumes: BTreeMap<String, Value>,
    secrets: BTreeMap<String, Value>,
    configs: BTreeMap<String, Value>,
}

/// Holds a service of a compose file.
#[derive(Default, Serialize)]
pub(crate) struct ComposeService {
    #[serde(flatten)]
    translated: Value,
    pub(crate) profiles: Vec<&'static str>,
    pub(crate) network_mode: Option<&'static str>,
    networks: BTreeMap<String, Connection>,
}

#[derive(Serialize)]
struct Connection {
    aliases: Vec<String>,
}

/// Holds a network of a compose file.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum ComposeNetwork {
    /// The network exists before the stack is deployed.
    External { external: bool },
    /// The network is created with the stack.
    Own {
        internal: bool,
        attachable: bool,
        enable_ipv6: bool,
        driver_opts: BTreeMap<String, String>,
        labels: BTreeMap<String, String>,
    },
}

impl ComposeFile {
    /// Adds the service `key`, without its networks. Returns the fields of the spec that the file
    /// doesn't have.
    pub(crate) fn add_service(&mut self, key: &str, spec: &ServiceSpec) -> Vec<String> {
        let mut rest = spec.json().clone();
        let mut service = json!({"deploy": {"mode": mode_name(spec.mode())}});
        drop_implied_concurrency(&mut rest);
        translate(&mut rest, &mut service, fields::SERVICE);
        translate(&mut rest["TaskTemplate"], &mut service, fields::TASK);
        let update = entry(&mut service, "deploy/update_config");
        translate(&mut rest["UpdateConfig"], update, fields::UPDATE);
        let rollback = entry(&mut service, "deploy/rollback_config");
        translate(&mut rest["RollbackConfig"], rollback, fields::UPDATE);
        let ports = items_mut(entry(&mut rest, "EndpointSpec/Ports"));
        service["ports"] = ports.map(|port| translated(port, fields::PORT)).collect();

        let container = entry(&mut rest, "TaskTemplate/ContainerSpec");
        translate(container, &mut service, fields::CONTAINER);
        service["secrets"] = translate_files(&mut container["Secrets"], &mut self.secrets);
        service["configs"] = translate_files(&mut container["Configs"], &mut self.configs);
        let mounts = items_mut(&mut container["Mounts"]);
        service["volumes"] = mounts.map(|mount| self.translate_mount(mount)).collect();

        let service = ComposeService {
            translated: service,
            ..ComposeService::default()
        };
        self.services.insert(key.to_owned(), service);
        left_over("Spec", &rest)
    }

    /// Translates a mount, and defines its volume in this file if that has a name.
    fn translate_mount(&mut self, rest: &mut Value) -> Value {
        let mut mount = translated(rest, fields::MOUNT);
        if mount["type"] == "bind" {
            let creates = take(rest, "BindOptions/CreateMountpoint") == true;
            *entry(&mut mount, "bind/create_host_path") = json!(creates);
        } else if let Some(name) = mount["source"].as_str() {
            let key = name.replace(['{', '}', ' '], "");
            let volume = self.volumes.entry(key.clone()).or_default();
            volume["name"] = json!(name);
            translate(&mut rest["VolumeOptions"], volume, fields::VOLUME);
            mount["source"] = json!(key);
        } else {
            take(rest, "VolumeOptions/Labels");
        }
        mount
    }

    /// Returns the service `key`, to which more can be added after [`Self::add_service`].
    pub(crate) fn service(&mut self, key: &str) -> &mut ComposeService {
        self.services.entry(key.to_owned()).or_default()
    }

    pub(crate) fn add_network(&mut self, key: &str, network: ComposeNetwork) {
        self.networks.insert(key.to_owned(), network);
    }

    pub(crate) fn to_yaml(&self) -> String {
        render(&json!(self), 0)
    }
}

impl ComposeService {
    /// Connects the service to the network that has the key `network` in its file.
    pub(crate) fn connect(&mut self, network: &str, aliases: Vec<String>) {
        self.networks
            .insert(network.to_owned(), Connection { aliases });
    }
}

/// Returns the word for a mode in a compose file, unless it is the default.
fn mode_name(mode: Mode) -> Option<&'static str> {
    match mode {
        Mode::Replicated => None,
        Mode::Global => Some("global"),
        Mode::ReplicatedJob => Some("replicated-job"),
        Mode::GlobalJob => Some("global-job"),
    }
}

/// Takes `MaxConcurrent` out of the spec of a job that runs all its tasks at once, as a job of a
/// compose file does.
fn drop_implied_concurrency(spec: &mut Value) {
    let job = entry(spec, "Mode/ReplicatedJob");
    if job["MaxConcurrent"] == job["TotalCompletions"] {
        take(job, "MaxConcurrent");
    }
}

/// Translates references to secrets or to configs, and adds each to the `definitions` of the file.
fn translate_files(references: &mut Value, definitions: &mut BTreeMap<String, Value>) -> Value {
    let mut all = Vec::new();
    for rest in items_mut(references) {
        let reference = translated(rest, fields::FILE);
        let name = reference["source"].as_str().unwrap_or_default();
        definitions.insert(name.to_owned(), json!({"external": true}));
        all.push(reference);
    }
    all.into()
}

/// Takes these fields out of an item of a list, and returns their translation.
fn translated(item: &mut Value, fields: &[Field]) -> Value {
    let mut translation = Value::Null;
    translate(item, &mut translation, fields);
    translation
}

fn items_mut(list: &mut Value) -> impl Iterator<Item = &mut Value> {
    list.as_array_mut().into_iter().flatten()
}

/// Returns the paths of the fields in `value` that are set to something.
fn left_over(path: &str, value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items
            .iter()
            .flat_map(|item| left_over(path, item))
            .collect(),
        Value::Object(object) => object
            .iter()
            .filter(|(key, _)| !fields::IGNORED.contains(&key.as_str()))
            .flat_map(|(key, value)| left_over(&format!("{path}.{key}"), value))
            .collect(),
        _ if value.is_null() || *value == false || *value == 0 || *value == "" => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

/// Writes a mapping as YAML, without its empty parts. Scalars and the items of lists are written as
/// JSON, and `$` is doubled, because Swarm's values have no variables.
fn render(mapping: &Value, indent: usize) -> String {
    let inline = |value: &Value| value.to_string().replace('$', "$$");
    let mut text = String::new();
    for (key, value) in mapping.as_object().into_iter().flatten() {
        let body = match value {
            Value::Null | Value::Object(_) => render(value, indent + 2),
            Value::Array(items) => items
                .iter()
                .map(|item| format!("{:indent$}  - {}\n", "", inline(item)))
                .collect(),
            _ => inline(value) + "\n",
        };
        if body.is_empty() {
            continue;
        }
        let is_plain = key
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte == b'_');
        let key = if is_plain { key.clone() } else { quoted(key) };
        let is_block = value.is_object() || value.is_array();
        let separator = if is_block { '\n' } else { ' ' };
        text += &format!("{:indent$}{key}:{separator}{body}", "");
    }
    text
}
