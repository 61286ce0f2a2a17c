//! Describes the services of a Swarm, and changes their specs without losing unknown fields.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use bollard_stubs::models::{
    NetworkAttachmentConfig, ServiceServiceStatus, TaskSpecContainerSpecConfigs,
    TaskSpecContainerSpecSecrets, TaskSpecLogDriver,
};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::STACK_LABEL;
use super::mount::MountSpec;
use crate::json::{WithJson, entry};

/// Holds the answer to `GET /services/ID`, or an item of the list of services.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct SwarmService {
    #[serde(rename = "ID")]
    pub(crate) id: String,
    version: Version,
    pub(crate) spec: ServiceSpec,
    #[serde(default)]
    previous_spec: PreviousSpec,
    #[serde(default)]
    endpoint: Endpoint,
    #[serde(default)]
    service_status: ServiceServiceStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    index: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct PreviousSpec {
    labels: BTreeMap<String, String>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Endpoint {
    ports: WithJson<Vec<Port>>,
}

impl SwarmService {
    /// Returns the number that an update must name, and that grows with each change.
    pub(crate) fn version(&self) -> u64 {
        self.version.index
    }

    /// Returns the stack of the service. A service outside any stack becomes a stack of its own.
    pub(crate) fn stack(&self) -> &str {
        self.spec.label(STACK_LABEL).unwrap_or(self.spec.name())
    }

    /// Returns a label of the spec that `docker service rollback` would bring back.
    pub(crate) fn previous_label(&self, key: &str) -> Option<&str> {
        self.previous_spec.labels.get(key).map(String::as_str)
    }

    /// Returns how many tasks should run. Docker only reports this in a list with `status=true`.
    pub(crate) fn desired_tasks(&self) -> Option<u64> {
        self.service_status.desired_tasks
    }

    /// Returns the spec with the ports that are published, including those that Swarm has chosen.
    pub(crate) fn spec_with_actual_ports(&self) -> ServiceSpec {
        let mut spec = self.spec.clone();
        spec.set_ports(self.endpoint.ports.clone());
        spec
    }
}

/// Holds the spec of a service. It is compared and serialized with all that Docker has sent.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct ServiceSpec {
    fields: WithJson<Fields>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Fields {
    name: String,
    labels: BTreeMap<String, String>,
    task_template: TaskTemplate,
    mode: Modes,
    /// Older clients put the networks here instead of into the task template.
    networks: Vec<Attachment>,
    endpoint_spec: Endpoint,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct TaskTemplate {
    container_spec: ContainerSpec,
    restart_policy: RestartPolicy,
    placement: Placement,
    networks: Vec<Attachment>,
    log_driver: TaskSpecLogDriver,
    force_update: u64,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ContainerSpec {
    image: String,
    mounts: Vec<WithJson<MountSpec>>,
    secrets: Vec<TaskSpecContainerSpecSecrets>,
    configs: Vec<TaskSpecContainerSpecConfigs>,
    stop_grace_period: Option<i64>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct RestartPolicy {
    condition: Option<String>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Placement {
    constraints: Vec<String>,
}

/// Docker sets one of these fields.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Modes {
    replicated: Option<Replicated>,
    global: Option<IgnoredAny>,
    replicated_job: Option<IgnoredAny>,
    global_job: Option<IgnoredAny>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Replicated {
    replicas: Option<u64>,
}

/// Says how many tasks a service has, and whether they are meant to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Replicated,
    Global,
    ReplicatedJob,
    GlobalJob,
}

impl ServiceSpec {
    /// Returns the whole spec, as it is sent to Docker.
    pub(crate) fn json(&self) -> &Value {
        &self.fields.json
    }

    pub(crate) fn name(&self) -> &str {
        &self.fields.name
    }

    pub(crate) fn label(&self, key: &str) -> Option<&str> {
        self.fields.labels.get(key).map(String::as_str)
    }

    pub(crate) fn mode(&self) -> Mode {
        let modes = &self.fields.mode;
        if modes.global_job.is_some() {
            Mode::GlobalJob
        } else if modes.replicated_job.is_some() {
            Mode::ReplicatedJob
        } else if modes.global.is_some() {
            Mode::Global
        } else {
            Mode::Replicated
        }
    }

    pub(crate) fn is_job(&self) -> bool {
        matches!(self.mode(), Mode::ReplicatedJob | Mode::GlobalJob)
    }

    /// Returns the number of replicas, if the service is replicated.
    pub(crate) fn replicas(&self) -> Option<u64> {
        self.fields.mode.replicated.as_ref()?.replicas
    }

    /// Returns whether Swarm replaces a task that has exited without an error.
    pub(crate) fn restarts_after_success(&self) -> bool {
        let condition = self.task().restart_policy.condition.as_deref();
        !matches!(condition, Some("none" | "on-failure"))
    }

    /// Returns how long a task may take to stop, if the spec says so.
    pub(crate) fn stop_grace_period(&self) -> Option<Duration> {
        let nanos = u64::try_from(self.container().stop_grace_period?).ok()?;
        Some(Duration::from_nanos(nanos))
    }

    pub(crate) fn image(&self) -> &str {
        &self.container().image
    }

    pub(crate) fn log_driver(&self) -> Option<&str> {
        self.task().log_driver.name.as_deref()
    }

    pub(crate) fn constraints(&self) -> &[String] {
        &self.task().placement.constraints
    }

    pub(crate) fn mounts(&self) -> impl Iterator<Item = &MountSpec> {
        self.container().mounts.iter().map(|mount| &mount.view)
    }

    pub(crate) fn networks(&self) -> impl Iterator<Item = &Attachment> {
        self.task().networks.iter().chain(&self.fields.networks)
    }

    pub(crate) fn ports(&self) -> &[Port] {
        &self.fields.endpoint_spec.ports
    }

    pub(crate) fn secrets(&self) -> impl Iterator<Item = FileReference<'_>> {
        self.container().secrets.iter().map(|secret| {
            let path = secret.file.as_ref().and_then(|file| file.name.as_deref());
            FileReference::new(secret.secret_id.as_deref(), path)
        })
    }

    pub(crate) fn configs(&self) -> impl Iterator<Item = FileReference<'_>> {
        self.container().configs.iter().map(|config| {
            let path = config.file.as_ref().and_then(|file| file.name.as_deref());
            FileReference::new(config.config_id.as_deref(), path)
        })
    }

    fn task(&self) -> &TaskTemplate {
        &self.fields.task_template
    }

    fn container(&self) -> &ContainerSpec {
        &self.task().container_spec
    }
}

/// Each of these methods changes the JSON and the typed view alike.
impl ServiceSpec {
    pub(crate) fn set_label(&mut self, key: &str, value: &str) {
        let WithJson { view, json } = &mut self.fields;
        entry(json, "Labels")[key] = json!(value);
        view.labels.insert(key.to_owned(), value.to_owned());
    }

    pub(crate) fn set_image(&mut self, image: String) {
        let WithJson { view, json } = &mut self.fields;
        *entry(json, "TaskTemplate/ContainerSpec/Image") = json!(image);
        view.task_template.container_spec.image = image;
    }

    /// Mounts a named volume, in place of whatever the spec mounts at `target`.
    pub(crate) fn mount_volume(&mut self, name: &str, target: &Path, read_only: bool) {
        let WithJson { view, json } = &mut self.fields;
        let mounts = &mut view.task_template.container_spec.mounts;
        mounts.retain(|mount| !mount.is_at(target));
        mounts.push(WithJson {
            view: MountSpec::of_volume(name, target, read_only),
            json: json!({"Type": "volume", "Source": name, "Target": target, "ReadOnly": read_only}),
        });
        *entry(json, "TaskTemplate/ContainerSpec/Mounts") = json!(mounts);
    }

    /// Makes a constraint the last one, without having it twice.
    pub(crate) fn add_constraint(&mut self, constraint: String) {
        let mut constraints = self.constraints().to_vec();
        constraints.retain(|other| *other != constraint);
        constraints.push(constraint);
        self.set_constraints(constraints);
    }

    pub(crate) fn set_constraints(&mut self, constraints: Vec<String>) {
        let WithJson { view, json } = &mut self.fields;
        *entry(json, "TaskTemplate/Placement/Constraints") = json!(constraints);
        view.task_template.placement.constraints = constraints;
    }

    pub(crate) fn remove_ports(&mut self) {
        self.set_ports(WithJson::default());
    }

    fn set_ports(&mut self, ports: WithJson<Vec<Port>>) {
        let WithJson { view, json } = &mut self.fields;
        *entry(json, "EndpointSpec/Ports") = ports.json.clone();
        view.endpoint_spec.ports = ports;
    }

    /// Sets the number of replicas to 0. A service in another mode stays as it is.
    pub(crate) fn scale_to_zero(&mut self) {
        let WithJson { view, json } = &mut self.fields;
        if let Some(replicated) = &mut view.mode.replicated {
            *entry(json, "Mode/Replicated/Replicas") = json!(0);
            replicated.replicas = Some(0);
        }
    }

    /// Makes Swarm replace all tasks, as `docker service update --force` does.
    pub(crate) fn force_update(&mut self) {
        let WithJson { view, json } = &mut self.fields;
        view.task_template.force_update += 1;
        *entry(json, "TaskTemplate/ForceUpdate") = json!(view.task_template.force_update);
    }

    /// Makes an update stop all old tasks at once, whether or not new ones start.
    pub(crate) fn update_all_at_once(&mut self) {
        *entry(&mut self.fields.json, "UpdateConfig") =
            json!({"Parallelism": 0, "Order": "stop-first", "FailureAction": "continue"});
    }
}

/// Says how a service is connected to one network.
#[derive(Clone, Deserialize)]
#[serde(transparent)]
pub(crate) struct Attachment {
    fields: NetworkAttachmentConfig,
}

impl Attachment {
    pub(crate) fn network_id(&self) -> &str {
        self.fields.target.as_deref().unwrap_or_default()
    }

    pub(crate) fn aliases(&self) -> &[String] {
        self.fields.aliases.as_deref().unwrap_or_default()
    }
}

/// Describes a port that a service publishes.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Port {
    pub(crate) protocol: String,
    target_port: Option<u32>,
    published_port: Option<u32>,
    publish_mode: Option<String>,
}

impl Port {
    /// Returns the number of the port in the tasks.
    pub(crate) fn target(&self) -> Option<u16> {
        u16::try_from(self.target_port?).ok()
    }

    /// Returns the number of the port on the nodes, unless each node chooses its own.
    pub(crate) fn published(&self) -> Option<u16> {
        u16::try_from(self.published_port?).ok()
    }

    /// Returns whether each task has the port on its own node, without the routing mesh.
    pub(crate) fn is_in_host_mode(&self) -> bool {
        self.publish_mode.as_deref() == Some("host")
    }
}

/// Says which secret or config the tasks of a service get, and where.
pub(crate) struct FileReference<'a> {
    pub(crate) id: &'a str,
    /// A relative path is below `/run/secrets` for a secret, and below `/` for a config.
    pub(crate) path: &'a Path,
}

impl<'a> FileReference<'a> {
    fn new(id: Option<&'a str>, path: Option<&'a str>) -> Self {
        FileReference {
            id: id.unwrap_or_default(),
            path: Path::new(path.unwrap_or_default()),
        }
    }
}
