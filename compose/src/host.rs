//! A project: what compose files describe when they run on one host.
//!
//! Its services are the same [`ServiceSpec`]s that a cluster gets, with the settings beside them
//! that only make sense on one host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use model::{ComposeOrigin, ConfigSpec, DependencyCondition, Hook, SecretSpec, ServiceSpec, Share};
use serde::{Deserialize, Serialize};
use spec::limit::Ulimit;
use spec::network::{ExtraHost, NetworkAttach};
use spec::network_driver::Driver;
use spec::port::PortSpec;
use spec::restart::RestartPolicy;
use spec::size::ByteSize;
use spec::subnet::Subnet;
use spec::volume::VolumeSpec;

use crate::encoded;

/// The services of compose files, and what they use. Its serialized form has all that is needed to
/// run them, also the content of secrets, but not how their images are built.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Project {
    /// The prefix of the names of its containers, networks and volumes.
    pub name: String,
    /// The directory that paths in its files are relative to.
    pub directory: PathBuf,
    /// Its compose files, as absolute paths; `-` is standard input.
    pub files: Vec<PathBuf>,
    /// The files with variables that were named on the command line, as absolute paths.
    pub env_files: Vec<PathBuf>,
    /// The services of the enabled profiles, sorted by name.
    pub services: Vec<Service>,
    /// The names of the other services.
    pub disabled: Vec<String>,
    /// The networks that services use.
    pub networks: Vec<Network>,
    /// The named volumes.
    pub volumes: Vec<Volume>,
    /// The secrets that services use, except external ones. Their names end with a digest of the
    /// content.
    #[serde(with = "encoded::list")]
    pub secrets: Vec<SecretSpec>,
    /// The configs that services use, likewise.
    #[serde(with = "encoded::list")]
    pub configs: Vec<ConfigSpec>,
    /// Whether it also has, creates and removes the networks and volumes that no service uses.
    pub all_resources: bool,
    /// The absolute source of each bind mount, and how the files have written it, such as `./data`.
    pub bind_sources: BTreeMap<String, String>,
}

impl Project {
    /// Returns these names of services, and those of all services that they depend on.
    pub fn with_dependencies(&self, names: &[String]) -> BTreeSet<String> {
        let mut open: Vec<&str> = names.iter().map(String::as_str).collect();
        let mut found = BTreeSet::new();
        while let Some(name) = open.pop() {
            if found.insert(name.to_owned())
                && let Some(service) = self.services.iter().find(|service| service.name == name)
            {
                let needed = service.spec.depends_on.iter();
                open.extend(needed.map(|dependency| self.short_name(&dependency.service)));
            }
        }
        found
    }

    /// Returns its files, as the labels of containers name them.
    pub fn origin(&self) -> ComposeOrigin {
        let text = |path: &PathBuf| path.display().to_string();
        ComposeOrigin {
            directory: text(&self.directory),
            files: self.files.iter().map(text).collect(),
            env_files: self.env_files.iter().map(text).collect(),
        }
    }

    /// The label of a secret or config that has the path of its `file`.
    pub const FILE_LABEL: &str = "mini.compose.file";

    /// The networks that are needed to run these services.
    pub fn networks_of(&self, services: &[&Service]) -> impl Iterator<Item = &Network> {
        self.networks.iter().filter(|network| {
            let all = services.iter().flat_map(|service| service.with_hooks());
            let mut attachments = all.flat_map(|service| &service.spec.task.networks);
            self.all_resources || attachments.any(|on| on.network == network.name)
        })
    }

    /// The named volumes that are needed to run these services.
    pub fn volumes_of(&self, services: &[&Service]) -> impl Iterator<Item = &Volume> {
        self.volumes.iter().filter(|volume| {
            let all = services.iter().flat_map(|service| service.with_hooks());
            let mut mounts = all.flat_map(|service| &service.spec.task.container.mounts);
            self.all_resources || mounts.any(|mount| mount.source == volume.name)
        })
    }

    /// Whether a service waits until the service with this name has completed.
    pub fn is_awaited_job(&self, name: &str) -> bool {
        let mut dependencies = self.services.iter().flat_map(|one| &one.spec.depends_on);
        dependencies.any(|on| {
            self.short_name(&on.service) == name
                && on.condition() == DependencyCondition::CompletedSuccessfully
        })
    }

    /// The name in the files of a service that a dependency refers to: `db` for `shop/db`.
    pub fn short_name<'a>(&self, full: &'a str) -> &'a str {
        model::short_name(&self.name, full)
    }
}

/// The name of the image that is built for a service without `image`.
pub fn built_image(project: &str, service: &str) -> String {
    format!("{project}-{service}").to_lowercase()
}

/// A service of a project.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    /// Its name in the files.
    pub name: String,
    /// What it has in common with a service of a cluster.
    #[serde(with = "encoded::one")]
    pub spec: ServiceSpec,
    /// The settings that only apply on one host.
    pub host: HostOptions,
}

impl Service {
    /// Returns the service, and then its `pre_start` hooks.
    pub fn with_hooks(&self) -> impl Iterator<Item = &Service> {
        std::iter::once(self).chain(&self.host.pre_start)
    }

    /// Returns the namespaces and volumes that it or its hooks take from other containers.
    pub fn shares(&self) -> impl Iterator<Item = &Share> {
        self.with_hooks()
            .flat_map(|service| &service.spec.task.shares)
    }

    /// Whether it takes a namespace or volumes from this service.
    pub fn shares_with(&self, owner: &Service) -> bool {
        self.shares()
            .any(|share| share.service() == Some(&owner.spec.name))
    }
}

/// The settings of a service that say how a project builds, publishes and restarts it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HostOptions {
    /// The ID of the image that it runs whatever its name means now.
    pub image_id: Option<String>,
    /// Whether it is in a stack and has both `build` and `image`, so that somebody pushes that.
    pub is_built_elsewhere: bool,
    /// When its containers are restarted.
    pub restart: RestartPolicy,
    /// Published ports.
    pub ports: Vec<PortSpec>,
    /// Links on the default network: services with their aliases. Other networks have aliases.
    pub links: Vec<(String, String)>,
    /// `os/arch[/variant]` of its image.
    pub platform: Option<String>,
    /// Whether `up` leaves out its output (`attach: false`).
    pub is_detached: bool,
    /// How its image is built.
    #[serde(skip)]
    pub build: Option<Build>,
    /// The containers that run to their end before the service starts. In a stack, they are jobs.
    pub pre_start: Vec<Service>,
    /// What `compose watch` does when files change.
    #[serde(skip)]
    pub watch: Vec<WatchRule>,
}

/// A network of a project.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Network {
    /// Its key in the files.
    pub key: String,
    /// Its name on the host.
    pub name: String,
    /// Whether it must exist already. The project then neither creates nor removes it.
    pub external: bool,
    /// Whether it has no way out.
    pub internal: bool,
    /// The driver of the network, which is never `Overlay`.
    pub driver: Driver,
    /// Its subnets, as far as they are chosen.
    pub subnets: Vec<Subnet>,
    /// Whether it has IPv6.
    pub ipv6: bool,
    /// The labels of the network.
    pub labels: BTreeMap<String, String>,
    /// Options of the driver.
    pub options: BTreeMap<String, String>,
}

/// A named volume of a project.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Volume {
    /// Its key in the files.
    pub key: String,
    /// Its name on the host.
    pub name: String,
    /// Whether it must exist already. The project then neither creates nor removes it.
    pub external: bool,
    /// Its labels and options.
    pub spec: VolumeSpec,
}

/// `build` of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    /// An absolute path, or a URL.
    pub context: String,
    /// The Dockerfile, relative to the context.
    pub dockerfile: Option<PathBuf>,
    /// The text of the Dockerfile.
    pub dockerfile_inline: Option<String>,
    /// The values for `ARG` instructions.
    pub args: BTreeMap<String, String>,
    /// The stage to build.
    pub target: Option<String>,
    /// Names for the image beside the service's `image`.
    pub tags: Vec<String>,
    /// Labels of the image.
    pub labels: BTreeMap<String, String>,
    /// The network of `RUN`.
    pub network: Option<NetworkAttach>,
    /// Whether the Dockerfile may use `RUN --network=host`.
    #[serde(default)]
    pub allow_host_network: bool,
    /// Whether the Dockerfile may use `RUN --security=insecure`.
    #[serde(default)]
    pub allow_privileged: bool,
    /// Lines for /etc/hosts of `RUN`.
    pub extra_hosts: Vec<ExtraHost>,
    /// Size of /dev/shm of `RUN`.
    pub shm_size: Option<ByteSize>,
    /// Limits of the processes of `RUN`.
    pub ulimits: Vec<Ulimit>,
    /// Secrets for `RUN --mount=type=secret`, by ID.
    pub secrets: BTreeMap<String, BuildSecret>,
    /// SSH agents for `RUN --mount=type=ssh`, by ID; `None` is the agent of the caller.
    pub ssh: BTreeMap<String, Option<PathBuf>>,
    /// Further contexts by name: absolute paths, URLs, `docker-image://NAME` or `service:NAME`.
    pub contexts: BTreeMap<String, String>,
    /// Whether to build without the cache.
    pub no_cache: bool,
    /// The stages that are built without the cache.
    pub no_cache_stages: Vec<String>,
    /// Values of `minictl build --cache-from`.
    pub cache_from: Vec<String>,
    /// Values of `minictl build --cache-to`.
    pub cache_to: Vec<String>,
    /// Whether to pull base images even if they are here.
    pub pull: bool,
    /// The platform to build for, as `os/arch[/variant]`.
    pub platform: Option<String>,
    /// Whether `up` builds every time (`pull_policy: build`), not only when the image is missing.
    pub always: bool,
    /// Whether the service has no `image`, so that there is nothing to pull.
    pub is_only_source: bool,
}

/// Where a secret of a build comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BuildSecret {
    /// A file.
    File(PathBuf),
    /// The value of a variable.
    Value(String),
    /// A variable that is not set. Only a build that uses the secret fails.
    Variable(String),
}

/// An item of `develop.watch`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchRule {
    /// The file or directory that is watched; absolute.
    pub path: PathBuf,
    /// What to do when it changes.
    pub action: WatchAction,
    /// Where `path` is in the container, for the actions that copy files.
    pub target: Option<PathBuf>,
    /// Patterns as in .dockerignore, relative to `path`, of files whose changes are ignored.
    pub ignore: Vec<String>,
    /// Patterns of the only files whose changes count. If it is empty, there is no such limit.
    pub include: Vec<String>,
    /// Whether to copy all files when watching begins.
    pub initial_sync: bool,
    /// The command of [`WatchAction::SyncExec`].
    pub exec: Option<Hook>,
}

/// What happens when a watched file changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchAction {
    /// Copy it into the containers.
    Sync,
    /// Copy it, then restart the containers.
    SyncRestart,
    /// Copy it, then run a command in the containers.
    SyncExec,
    /// Restart the containers.
    Restart,
    /// Build the image, and replace the containers.
    Rebuild,
}
