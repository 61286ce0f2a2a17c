//! From the services of a project to the containers that they should have. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;

use compose::{Project, Service};
use engine::{Container, RunSpec};
use model::{Dependency, FileKind, MountedFile, ServiceMode, ServiceSpec, Share};
use serde_json::{Map, Value};
use service_container::{ComposeLabels, Role};
use sha2::{Digest, Sha256};
use spec::mount::MountSource;
use spec::network::{ContainerLink, DEFAULT_NETWORK, NetworkAttach, NetworkEndpoint};
use spec::volume::VolumeSpec;

use crate::error::{Error, Result};
use crate::{hooks, labels, writers};

/// The services with these names, or all if there are no names. With `dependencies`, also those
/// that they depend on.
pub fn select<'a>(
    project: &'a Project,
    names: &[String],
    dependencies: bool,
) -> Result<Vec<&'a Service>> {
    let known: Vec<&str> = project.services.iter().map(|one| &*one.name).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(Error::Invalid(format!(
            "no such service: {name}; the project has {}",
            known.join(", ")
        )));
    }
    let chosen: BTreeSet<String> = if dependencies {
        project.with_dependencies(names)
    } else {
        names.iter().cloned().collect()
    };
    let is_chosen = |service: &&Service| names.is_empty() || chosen.contains(&*service.name);
    Ok(project.services.iter().filter(is_chosen).collect())
}

/// The order in which to build the images of `services`: each after those that it depends on,
/// because its Dockerfile may begin with their image. Services that it names as contexts
/// (`service:NAME`) are added.
pub fn build_order<'a>(project: &'a Project, services: &[&'a Service]) -> Result<Vec<&'a Service>> {
    let contexts = |service: &Service| -> Vec<String> {
        let all = service
            .host
            .build
            .iter()
            .flat_map(|build| build.contexts.values());
        all.filter_map(|context| Some(context.strip_prefix("service:")?.to_owned()))
            .collect()
    };
    let mut all = services.to_vec();
    let mut specs = Vec::new();
    while let Some(&service) = all.get(specs.len()) {
        let mut depends_on = dependencies(project, service);
        for name in contexts(service) {
            if all.iter().all(|known| known.name != name) {
                all.extend(select(project, std::slice::from_ref(&name), false)?);
            }
            depends_on.push(Dependency {
                service: name,
                ..Dependency::default()
            });
        }
        specs.push(ServiceSpec {
            name: service.name.clone(),
            depends_on,
            ..ServiceSpec::default()
        });
    }
    let waves =
        orchestrator::stack::waves(&specs).map_err(|why| Error::Invalid(why.to_string()))?;
    Ok(waves
        .into_iter()
        .flatten()
        .map(|index| all[index])
        .collect())
}

/// The dependencies of a service, with the names that services have in the files.
pub(crate) fn dependencies(project: &Project, service: &Service) -> Vec<Dependency> {
    let shortened = |on: &Dependency| Dependency {
        service: project.short_name(&on.service).to_owned(),
        ..on.clone()
    };
    service.spec.depends_on.iter().map(shortened).collect()
}

/// How many containers the files ask for. One host is one node, so a global service has one.
pub fn replicas(service: &Service) -> u64 {
    match &service.spec.mode {
        Some(ServiceMode::Replicated(mode)) => mode.replicas,
        Some(ServiceMode::ReplicatedJob(mode)) => mode.completions,
        _ => 1,
    }
}

pub(crate) fn container_name(project: &Project, service: &Service, number: u64) -> String {
    let naming = service.spec.task.naming.clone().unwrap_or_default();
    naming.container(&project.name, &service.name, number)
}

/// Refuses several containers for a service that can have only one.
pub(crate) fn check_replicas(service: &Service, replicas: u64) -> Result<()> {
    let obstacle = match replicas {
        0 | 1 => return Ok(()),
        _ if service.spec.task.container_name().is_some() => "a `container_name`",
        _ if has_fixed_address(service) => "a fixed address",
        _ => return Ok(()),
    };
    Err(Error::Invalid(format!(
        "it can't have {replicas} containers, because it has {obstacle}"
    )))
}

/// Whether only one container of the service at a time can be on its networks.
fn has_fixed_address(service: &Service) -> bool {
    service.spec.task.has_fixed_address() || !service.spec.endpoint.addresses.is_empty()
}

/// A secret or config of a service.
pub(crate) struct File<'a> {
    /// Its name in the project's directory. It depends on the content, the owner and the mode.
    pub(crate) name: String,
    pub(crate) mounted: MountedFile,
    pub(crate) data: &'a [u8],
    /// The file or directory to mount in place of a copy, so that the container sees its changes.
    pub(crate) original: Option<&'a Path>,
}

pub(crate) fn files<'a>(
    project: &'a Project,
    service: &Service,
    salt: &str,
) -> Result<Vec<File<'a>>> {
    let container = &service.spec.task.container;
    let secrets = container.secrets.iter().map(|one| (FileKind::Secret, one));
    let configs = container.configs.iter().map(|one| (FileKind::Config, one));
    let mut files = Vec::new();
    for (kind, reference) in secrets.chain(configs) {
        let source = &reference.source;
        let secret = project.secrets.iter().find(|one| one.name == *source);
        let config = project.configs.iter().find(|one| one.name == *source);
        let content = match kind {
            FileKind::Secret => secret.map(|secret| (&secret.data, &secret.labels)),
            FileKind::Config => config.map(|config| (&config.data, &config.labels)),
        };
        let (data, labels) =
            content.ok_or_else(|| Error::Invalid(format!("{kind} {source} has no content")))?;
        let original = labels.get(Project::FILE_LABEL).map(Path::new);
        let mounted = reference
            .mounted(kind)
            .map_err(|why| Error::Invalid(why.to_string()))?;
        let mut identity = format!("{source} {} {} {}", mounted.uid, mounted.gid, mounted.mode);
        if matches!(kind, FileKind::Secret) {
            identity += salt;
        }
        files.push(File {
            name: format!("{kind}-{}", &digest(identity.as_bytes())[..24]),
            data,
            original: original.filter(|_| !reference.sets_access()),
            mounted,
        });
    }
    Ok(files)
}

/// What the containers of a service depend on besides the compose files.
pub(crate) struct Template<'a> {
    pub(crate) project: &'a Project,
    pub(crate) service: &'a Service,
    /// The directory with the project's secrets and configs.
    pub(crate) directory: &'a Path,
    /// See [`Runner::salt`](crate::runner::Runner::salt).
    pub(crate) salt: String,
    /// The ID of the container for each namespace or set of volumes that it shares.
    pub(crate) owners: HashMap<Share, String>,
    pub(crate) image_id: String,
    /// Whether the name in the files means another image by now.
    pub(crate) has_tag_moved: bool,
    /// The IDs of the images that it mounts, by their names.
    pub(crate) mounted_images: BTreeMap<String, String>,
}

impl Template<'_> {
    /// The container of a replica, with its name and labels. `number` counts from 1.
    pub(crate) fn replica(&self, number: u64) -> Result<RunSpec> {
        let project = self.project;
        let service = self.service;
        let name = container_name(project, service, number);
        let mut spec = self.configuration(&name)?;
        for mount in &mut spec.container.mounts {
            if let MountSource::Image { name, id } = &mut mount.source {
                *id = self.mounted_images.get(name).cloned();
            }
        }
        let hash = hash(&spec);
        if self.has_tag_moved {
            let name = std::mem::replace(&mut spec.container.image, self.image_id.clone());
            spec.container
                .labels
                .insert(labels::IMAGE_NAME.to_owned(), name);
        }

        let of_compose = ComposeLabels {
            application: &project.name,
            service: &service.name,
            role: Role::Replica(number),
            origin: &project.origin(),
            dependencies: &service.spec.depends_on,
            image_id: &self.image_id,
            hash: &hash,
        };
        let all = &mut spec.container.labels;
        all.extend(of_compose.to_map());
        all.extend(labels::of_optional(&dependencies(project, service)));

        spec.name = Some(name);
        // Another deployment may move the tag before the container is created.
        spec.image_id = Some(self.image_id.clone());
        spec.write_access = writers::write_access(project, service);
        Ok(spec)
    }

    /// Whether a container has the image, and the configuration of the replica `spec`.
    pub(crate) fn matches(&self, spec: &RunSpec, container: &Container) -> bool {
        container.record.labels.get(labels::HASH) == spec.container.labels.get(labels::HASH)
            && container.record.image_id == self.image_id
    }

    /// Everything whose change needs a new container, except the content of the image.
    fn configuration(&self, name: &str) -> Result<RunSpec> {
        let service = self.service;
        let mut spec = self.container(service)?;

        let labels = &mut spec.container.labels;
        labels.extend(hooks::labels(&service.spec.task));
        for network in &mut spec.networks {
            if let NetworkAttach::Network(endpoint) = network {
                self.complete_endpoint(endpoint, name)?;
            }
        }

        let hooks = service.host.pre_start.iter();
        Ok(RunSpec {
            pre_start: hooks
                .map(|hook| self.container(hook))
                .collect::<Result<_>>()?,
            restart: service.host.restart,
            ports: service.host.ports.clone(),
            ..spec
        })
    }

    /// Returns the container of the service or of one of its hooks, with its secrets and configs.
    fn container(&self, service: &Service) -> Result<RunSpec> {
        let id_of = |share: &Share| self.owners.get(share).cloned().unwrap_or_default();
        let mut spec = service_container::run_spec(&service.spec.task, id_of)
            .map_err(|why| Error::Invalid(why.to_string()))?;
        spec.platform.clone_from(&service.host.platform);

        let container = &mut spec.container;
        for file in files(self.project, service, &self.salt)? {
            let source = match file.original {
                Some(original) => {
                    // The name follows the content, so `up` replaces the container after a change.
                    let names = container.labels.entry(labels::MOUNTED_FILES.to_owned());
                    names
                        .and_modify(|names| names.push(','))
                        .or_default()
                        .push_str(&file.name);
                    original.to_owned()
                }
                None => self.directory.join(file.name),
            };
            let mount = MountedFile::mount(source, file.mounted.target);
            container.mounts.push(mount);
        }
        Ok(spec)
    }

    /// Gives the container with this name its links, or else its name and its address.
    fn complete_endpoint(&self, endpoint: &mut NetworkEndpoint, name: &str) -> Result<()> {
        if endpoint.network == DEFAULT_NETWORK {
            for (service, alias) in &self.service.host.links {
                let linked = select(self.project, std::slice::from_ref(service), false)?;
                endpoint
                    .links
                    .extend(linked.iter().map(|target| ContainerLink {
                        container: container_name(self.project, target, 1),
                        alias: alias.clone(),
                    }));
            }
            return Ok(());
        }

        // A successor has a temporary name until its predecessor is removed.
        if !endpoint.aliases.iter().any(|alias| alias == name) {
            endpoint.aliases.push(name.to_owned());
        }
        let address = self.service.spec.endpoint.addresses.get(&endpoint.network);
        endpoint.ip = address.and_then(|address| address.parse().ok());
        Ok(())
    }
}

/// Returns the SHA-256 of `bytes` in hexadecimal.
pub(crate) fn digest(bytes: &[u8]) -> String {
    let digest = Sha256::digest(bytes);
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Settings with their default value don't count, so a new version with more settings doesn't
/// replace all containers.
fn hash(spec: &RunSpec) -> String {
    // A named volume is created once, so a new container would not apply its changed settings.
    let mut spec = spec.clone();
    for mount in &mut spec.container.mounts {
        if let MountSource::Volume {
            name: Some(_),
            made,
            ..
        } = &mut mount.source
        {
            *made = VolumeSpec::default();
        }
        // Its ID counts, which a build may have put in place of the name.
        if let MountSource::Image { name, .. } = &mut mount.source {
            name.clear();
        }
    }
    // For the other drivers, the derived fields say everything.
    if !spec.container.log.driver.forwards() {
        spec.container.log = spec::log::LogConfig::default();
    }
    let value = |spec: &RunSpec| serde_json::to_value(spec).unwrap_or_default();
    let given = without_defaults(value(&spec), &value(&RunSpec::default()));
    digest(given.to_string().as_bytes())
}

fn without_defaults(value: Value, defaults: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let given = fields
                .into_iter()
                .filter(|(name, field)| !field.is_null() && *field != defaults[name])
                .map(|(name, field)| {
                    let field = without_defaults(field, &defaults[&name]);
                    (name, field)
                });
            Value::Object(given.collect::<Map<_, _>>())
        }
        Value::Array(items) => {
            let items = items.into_iter();
            items
                .map(|item| without_defaults(item, &Value::Null))
                .collect()
        }
        other => other,
    }
}

/// Whether a service mounts the volumes of another container.
pub(crate) fn has_volumes_from(service: &Service) -> bool {
    !service.spec.task.shares.iter().all(Share::is_namespace)
}

#[cfg(test)]
mod tests;
