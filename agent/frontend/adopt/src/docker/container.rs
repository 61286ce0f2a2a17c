//! Describes containers, as `docker inspect` and `docker ps` report them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bollard_stubs::models::{ContainerConfig, PortBinding};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::SERVICE_ID_LABEL;
use super::mount::{Mount, MountSpec};
use super::network::{Endpoint, sorted};
use crate::json::WithJson;

/// Holds the answer to `GET /containers/ID/json`. It is serialized as Docker has sent it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Container {
    fields: WithJson<Fields>,
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Fields {
    id: String,
    image: String,
    #[serde(default)]
    created: Option<jiff::Timestamp>,
    #[serde(default)]
    name: String,
    #[serde(default)]
    state: State,
    #[serde(default)]
    config: WithJson<ContainerConfig>,
    #[serde(default)]
    host_config: WithJson<HostConfig>,
    #[serde(default)]
    mounts: Vec<Mount>,
    #[serde(default)]
    network_settings: NetworkSettings,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct State {
    status: String,
    running: bool,
    restarting: bool,
    pid: i64,
    exit_code: i64,
    started_at: Option<String>,
    health: Health,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Health {
    status: Option<String>,
}

/// Holds the options of a container that depend on its host.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct HostConfig {
    pub(crate) network_mode: String,
    pid_mode: String,
    ipc_mode: String,
    #[serde(rename = "UTSMode")]
    pub(crate) uts_mode: String,
    pub(crate) auto_remove: bool,
    /// Each link has the form `/TARGET:/CONTAINER/ALIAS`.
    pub(crate) links: Vec<String>,
    /// These are only the mounts that were asked for with `--mount`.
    pub(crate) mounts: Vec<WithJson<MountSpec>>,
    tmpfs: BTreeMap<String, String>,
    pub(crate) runtime: Option<String>,
    pub(crate) masked_paths: Option<Vec<String>>,
    pub(crate) readonly_paths: Option<Vec<String>>,
    /// The policy is only given back to Docker, so it stays as Docker has sent it.
    pub(crate) restart_policy: Value,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct NetworkSettings {
    ports: BTreeMap<String, Vec<PortBinding>>,
    networks: BTreeMap<String, Endpoint>,
}

impl Container {
    pub(crate) fn id(&self) -> &str {
        &self.fields.id
    }

    pub(crate) fn name(&self) -> &str {
        self.name_with_slash().trim_start_matches('/')
    }

    /// Returns the name as the API has it, such as `/web`.
    pub(crate) fn name_with_slash(&self) -> &str {
        &self.fields.name
    }

    pub(crate) fn image_id(&self) -> &str {
        &self.fields.image
    }

    pub(crate) fn created(&self) -> Option<jiff::Timestamp> {
        self.fields.created
    }

    /// Returns the tag, digest or ID by which the image was named when the container was created.
    pub(crate) fn image_name(&self) -> Option<&str> {
        self.fields.config.image.as_deref()
    }

    /// Returns Docker's word for the state of the container, such as `paused`.
    pub(crate) fn status(&self) -> &str {
        &self.fields.state.status
    }

    /// Returns whether the container runs, which includes that it is paused or restarting.
    pub(crate) fn is_running(&self) -> bool {
        self.fields.state.running
    }

    /// Returns whether SIGKILL has ended the container.
    pub(crate) fn was_killed(&self) -> bool {
        !self.is_running() && self.fields.state.exit_code == 137
    }

    pub(crate) fn is_restarting(&self) -> bool {
        self.fields.state.restarting
    }

    /// Returns whether the container has a health check, and has not failed it.
    pub(crate) fn is_healthy_or_starting(&self) -> bool {
        let status = self.fields.state.health.status.as_deref();
        matches!(status, Some("healthy" | "starting"))
    }

    /// Returns the main process of the container, if it runs.
    pub(crate) fn pid(&self) -> Option<i32> {
        let pid = i32::try_from(self.fields.state.pid).ok();
        pid.filter(|pid| *pid > 0)
    }

    /// Returns whether the container has not been started again since it was seen `earlier`.
    pub(crate) fn is_same_run(&self, earlier: &Container) -> bool {
        self.fields.state.started_at == earlier.fields.state.started_at
    }

    /// Returns whether all of `HostConfig` is as it was `earlier`, including unknown fields.
    pub(crate) fn has_same_options(&self, earlier: &Container) -> bool {
        let mut options = self.host_config().json.as_object().into_iter().flatten();
        // dockerd lists its default ulimits in a random order.
        options.all(|(name, value)| name == "Ulimits" || *value == earlier.host_config().json[name])
    }

    /// Returns all of `Config`, as Docker has sent it.
    pub(crate) fn config_json(&self) -> &Value {
        &self.fields.config.json
    }

    pub(crate) fn host_config(&self) -> &WithJson<HostConfig> {
        &self.fields.host_config
    }

    pub(crate) fn has_entrypoint(&self) -> bool {
        let entrypoint = self.fields.config.entrypoint.as_ref();
        entrypoint.is_some_and(|words| !words.is_empty())
    }

    pub(crate) fn labels(&self) -> BTreeMap<String, String> {
        sorted(self.fields.config.labels.as_ref())
    }

    pub(crate) fn label(&self, key: &str) -> Option<&str> {
        let labels = self.fields.config.labels.as_ref()?;
        labels.get(key).map(String::as_str)
    }

    /// Returns the compose project of the container. The images that Compose builds have the
    /// project's label too, but not that of the hash.
    pub(crate) fn project(&self) -> Option<&str> {
        self.label("com.docker.compose.config-hash")?;
        self.label(engine::COMPOSE_PROJECT_LABEL)
    }

    /// Returns whether the container is a task of a Swarm.
    pub(crate) fn is_task(&self) -> bool {
        self.label("com.docker.swarm.task.id")
            .is_some_and(|id| !id.is_empty())
    }

    /// Returns the ID of the service that the container is a task of.
    pub(crate) fn service_id(&self) -> Option<&str> {
        self.label(SERVICE_ID_LABEL)
    }

    pub(crate) fn mounts(&self) -> &[Mount] {
        &self.fields.mounts
    }

    /// Returns the mounts with files of the host, which are all but those of a tmpfs or an image.
    pub(crate) fn lasting_mounts(&self) -> impl Iterator<Item = &Mount> {
        self.mounts()
            .iter()
            .filter(|mount| !mount.is_tmpfs() && mount.image().is_none())
    }

    /// Returns whether the container can write to a volume or to a directory of the host.
    pub(crate) fn has_writable_mounts(&self) -> bool {
        self.lasting_mounts().any(Mount::is_writable)
    }

    /// Returns all paths in the container at which something is mounted.
    pub(crate) fn mount_points(&self) -> Vec<PathBuf> {
        let mounts = self.mounts().iter().map(Mount::target);
        let tmpfs = self.host_config().tmpfs.keys().map(Path::new);
        mounts.chain(tmpfs).map(Path::to_owned).collect()
    }

    /// Returns how a mount was asked for, if that was with `--mount`.
    pub(crate) fn spec_of(&self, mount: &Mount) -> Option<&MountSpec> {
        let mut specs = self.host_config().mounts.iter().map(|spec| &spec.view);
        specs.find(|spec| spec.is_at(mount.target()))
    }

    /// Returns the endpoints of the container, by the names of their networks.
    pub(crate) fn networks(&self) -> &BTreeMap<String, Endpoint> {
        &self.fields.network_settings.networks
    }

    /// Returns the addresses of the host that lead to each port, such as `80/tcp`, at present.
    pub(crate) fn port_bindings(&self) -> &BTreeMap<String, Vec<PortBinding>> {
        &self.fields.network_settings.ports
    }

    pub(crate) fn network_namespace(&self) -> Namespace<'_> {
        Namespace {
            field: "NetworkMode",
            mode: &self.host_config().network_mode,
        }
    }

    /// Returns the namespaces that a container can share with another one.
    pub(crate) fn namespaces(&self) -> [Namespace<'_>; 3] {
        let pid = Namespace {
            field: "PidMode",
            mode: &self.host_config().pid_mode,
        };
        let ipc = Namespace {
            field: "IpcMode",
            mode: &self.host_config().ipc_mode,
        };
        [self.network_namespace(), pid, ipc]
    }
}

/// Says whose namespace of one kind a container uses.
#[derive(Clone, Copy)]
pub(crate) struct Namespace<'a> {
    /// This field of `HostConfig` has the mode.
    pub(crate) field: &'static str,
    mode: &'a str,
}

impl<'a> Namespace<'a> {
    /// Returns the ID or name of the other container that the namespace belongs to.
    pub(crate) fn owner(self) -> Option<&'a str> {
        self.mode.strip_prefix("container:")
    }

    pub(crate) fn is_of_host(self) -> bool {
        self.mode == "host"
    }

    /// Returns whether the namespace belongs to the host or to another container.
    pub(crate) fn is_shared(self) -> bool {
        self.is_of_host() || self.owner().is_some()
    }
}

/// Holds an item of the answer to `GET /containers/json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ListedContainer {
    pub(crate) id: String,
    #[serde(default)]
    names: Vec<String>,
    #[serde(default)]
    pub(crate) labels: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) mounts: Vec<Mount>,
}

impl ListedContainer {
    /// Returns the first of the container's names. Each link to it adds one.
    pub(crate) fn name(&self) -> &str {
        self.names().next().unwrap_or_default()
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.names().any(|own| own == name)
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.names.iter().map(|name| name.trim_start_matches('/'))
    }
}

/// Holds an item of the answer to `GET /containers/ID/changes`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Change {
    pub(super) path: PathBuf,
}
