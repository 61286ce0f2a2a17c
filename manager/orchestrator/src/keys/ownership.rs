//! Which names belong to a stack.
//!
//! An object that exists belongs to the stack that has created it, whatever its name is. A free
//! name belongs to the stack that it begins with.

use std::collections::BTreeMap;
use std::net::IpAddr;

use std::collections::BTreeSet;

use model::http::Site;
use model::image::CLUSTER_PREFIX;
use model::{MountKind, NodeStorage, STACK_LABEL, ServiceSpec, is_named_after, swarm_name};
use store::View;

pub(super) type Labels = BTreeMap<String, String>;

/// A stack, which need not exist yet.
pub(super) struct Owner<'a> {
    pub(super) view: &'a View,
    pub(super) name: &'a str,
    id: Option<&'a String>,
}

impl<'a> Owner<'a> {
    pub(super) fn new(view: &'a View, name: &'a str) -> Self {
        let id = view.stacks().named(name).map(|stack| &stack.id);
        Owner { view, name, id }
    }

    pub(super) fn has_service(&self, name: &str) -> bool {
        let known = self.view.service_spelled(name);
        known.map_or(self.is_prefix(&swarm_name(name)), |object| {
            Some(&object.stack_id) == self.id
        })
    }

    pub(super) fn has_network(&self, name: &str) -> bool {
        let known = self.view.networks().named(name);
        known.map_or(self.is_prefix(name), |object| {
            Some(&object.stack_id) == self.id
        })
    }

    pub(super) fn has_secret(&self, name: &str) -> bool {
        let known = self.view.secrets().named(name);
        known.map_or(self.is_prefix(name), |object| {
            self.is_in(&object.spec.labels)
        })
    }

    pub(super) fn has_config(&self, name: &str) -> bool {
        let known = self.view.configs().named(name);
        known.map_or(self.is_prefix(name), |object| {
            self.is_in(&object.spec.labels)
        })
    }

    /// Checks whether the stack owns the volume `source`. Each node can have another volume with
    /// this name, and a placeholder can stand for any text, so all candidates must be the stack's.
    /// A volume with options can be any path of its node.
    pub(super) fn has_volume(&self, source: &str) -> bool {
        let may_be = |name: &str| may_be(source, name);
        let mut existing = self
            .view
            .volumes()
            .iter()
            .filter(|volume| may_be(&volume.name));
        let mut mounts = self.others().flat_map(|spec| &spec.task.container.mounts);
        // Nodes report the name of a new volume before its labels. That of a task has a claim.
        let is_unknown = |name: &str| {
            self.view.volumes_named(name).next().is_none()
                && self.view.claims_to(name).next().is_none()
        };
        let mut reported = self
            .hosts()
            .flat_map(|host| host.local.iter().chain(&host.remote));
        self.is_prefix(source)
            && !reported.any(|name| may_be(name) && is_unknown(name))
            && existing.all(|volume| self.is_in(&volume.labels) && !volume.has_options)
            && !mounts.any(|mount| may_be(&mount.source) && !mount.external)
    }

    /// Returns the paths of the hosts that the volume `source` is, because somebody has typed `up`
    /// on a single server. A service has one before its node reports the volume.
    pub(super) fn folders_of(&self, source: &str) -> BTreeSet<&'a str> {
        let volumes = self.view.volumes().iter();
        let reported = volumes
            .filter(|volume| may_be(source, &volume.name))
            .filter_map(|volume| volume.folder());

        let services = self.view.services().iter();
        let planned = services
            .flat_map(|service| &service.spec.task.container.mounts)
            .filter(|mount| mount.kind() == MountKind::Volume && may_be(source, &mount.source))
            .filter(|mount| self.view.volumes_named(&mount.source).next().is_none())
            .filter_map(|mount| Some(mount.files.as_ref()?.folder.as_ref()?.path.as_str()));
        reported.chain(planned).collect()
    }

    /// Checks whether the stack owns the name of a container, which begins with that of the stack
    /// as in Docker Compose. If that fits several applications, the longest name wins.
    pub(super) fn has_container_name(&self, name: &str) -> bool {
        let stacks = self.view.stacks().iter().map(|stack| &stack.name);
        let mut others = stacks
            .chain(self.view.deploy_keys().iter().flat_map(|key| &key.stacks))
            .chain(self.hosts().flat_map(|host| &host.projects));

        is_named_after(name, self.name)
            && !others.any(|other| other.len() > self.name.len() && is_named_after(name, other))
            && !self
                .others()
                .filter_map(|spec| spec.task.naming.as_ref()?.container_name.as_deref())
                .any(|theirs| theirs == name)
    }

    /// Checks whether the stack owns a volume that stands for a directory, which needs an allowance
    /// of its own.
    pub(super) fn has_directory_volume(&self, name: &str) -> bool {
        let mut existing = self.view.volumes_named(name);
        self.is_prefix(name) && existing.all(|volume| self.is_in(&volume.labels))
    }

    /// The anonymous volumes that an earlier service with this name has left, unless that was the
    /// stack's own. A new service would mount them: see [`model::anonymous_volume`].
    pub(super) fn foreign_volumes_of(&self, service: &str) -> Vec<&'a str> {
        let deployments = self
            .id
            .into_iter()
            .flat_map(|id| self.view.deployments_of(id));
        let mut deployed = deployments.flat_map(|deployment| &deployment.spec.services);
        if self.view.services().named(service).is_some()
            || deployed.any(|spec| spec.name == service)
        {
            return Vec::new();
        }
        let names = self
            .view
            .volumes()
            .iter()
            .map(|volume| volume.name.as_str());
        names
            .filter(|name| name.rsplitn(3, '.').nth(2) == Some(&swarm_name(service)))
            .collect()
    }

    /// `stack up` names its images `cluster.local/STACK-SERVICE`. If that fits several stacks, such
    /// as `shop` and `shop-test`, the longest name wins. An image that others run is never its own.
    pub(super) fn has_image(&self, name: &str) -> bool {
        let fits =
            |stack: &str| name.starts_with(&format!("{CLUSTER_PREFIX}{}-", stack.to_lowercase()));
        let stacks = self.view.stacks().iter().map(|stack| &stack.name);
        let mut stacks = stacks.chain(self.view.deploy_keys().iter().flat_map(|key| &key.stacks));
        // With a slash, it could stand in for an image of an organisation on Docker Hub.
        fits(self.name)
            && !name[CLUSTER_PREFIX.len()..].contains('/')
            && !stacks
                .any(|other| other != self.name && other.len() >= self.name.len() && fits(other))
            && !self
                .others()
                .flat_map(|spec| spec.task.container.named_images())
                .any(|image| repository(image) == name)
    }

    /// Whether the stack may run images of this repository. Nodes run an image that they already
    /// have without asking for credentials, and also find it by the beginning of its ID.
    pub(super) fn may_run(&self, name: &str) -> bool {
        if name.starts_with(CLUSTER_PREFIX) {
            return self.has_image(name);
        }
        // The manager that an image was pushed to also has it under its short name.
        let pushed = format!("{CLUSTER_PREFIX}{name}");
        let mut images = self.view.images().iter();
        if images.any(|image| repository(&image.id) == pushed) && !self.has_image(&pushed) {
            return false;
        }
        let is_id = name == "sha256" || name.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut others = self.others().map(|spec| &spec.task.container);
        !is_id
            && !others.any(|container| {
                container.registry_auth.is_some()
                    && container
                        .named_images()
                        .any(|image| repository(image) == name)
            })
    }

    /// Whether a service outside the stack serves this host name too; `*` is for any name.
    pub(super) fn shares_host(&self, host: &str) -> bool {
        self.others()
            .flat_map(Site::served)
            .any(|site| host.starts_with('*') || site.rules.names().any(|name| name == host))
    }

    fn others(&self) -> impl Iterator<Item = &ServiceSpec> {
        let all = self.view.services().iter();
        all.filter(|service| Some(&service.stack_id) != self.id)
            .map(|service| &service.spec)
    }

    /// Returns what the nodes have reported about their own volumes and projects.
    fn hosts(&self) -> impl Iterator<Item = &NodeStorage> {
        self.view
            .nodes()
            .iter()
            .filter_map(|node| node.storage.as_ref())
    }

    /// Checks whether a free name is the stack's. Beside a project `shop_eu`, the name
    /// `shop_eu_data` is not that of the stack `shop`.
    fn is_prefix(&self, name: &str) -> bool {
        let begins_with = |owner: &str| {
            name.strip_prefix(owner)
                .is_some_and(|rest| rest.starts_with('_'))
        };
        let mut projects = self.hosts().flat_map(|host| &host.projects);
        begins_with(self.name)
            && !name.contains('/')
            && !projects.any(|project| project.len() > self.name.len() && begins_with(project))
    }

    fn is_in(&self, labels: &Labels) -> bool {
        labels
            .get(STACK_LABEL)
            .is_some_and(|stack| stack == self.name)
    }
}

/// Whether the source of a mount can mean this volume. A placeholder can stand for any text.
fn may_be(source: &str, volume: &str) -> bool {
    match source.split_once("{{") {
        Some((start, _)) => volume.starts_with(start),
        None => volume == source,
    }
}

/// The name of an image without its tag and digest, in its shortest spelling.
pub(super) fn repository(image: &str) -> String {
    let image = image.trim().to_lowercase();
    let mut name = model::pinning::repository(&image);
    for implied in ["index.docker.io/", "docker.io/", "library/"] {
        // `docker.io/example.org/web` is not `example.org/web`.
        let names_no_host = |rest: &&str| {
            rest.split_once('/')
                .is_none_or(|(first, _)| !first.contains('.') && first != "localhost")
        };
        name = name
            .strip_prefix(implied)
            .filter(names_no_host)
            .unwrap_or(name);
    }
    name.to_owned()
}

/// Returns the registry of an image if that is an address of the node itself or of its link. Nodes
/// speak plain HTTP to those, so the name of an image would be a request to any of their services.
pub(super) fn registry_on_node(image: &str) -> Option<&str> {
    let (registry, _) = image.split_once('/')?;
    let host = match registry.strip_prefix('[') {
        Some(rest) => rest.split(']').next()?,
        None => registry.split(':').next()?.trim_end_matches('.'),
    };

    let is_local = match host.parse().map(|address: IpAddr| address.to_canonical()) {
        // A connection to 0.0.0.0 or :: goes to loopback.
        Ok(address) if address.is_unspecified() => true,
        Ok(IpAddr::V4(address)) => address.is_loopback() || address.is_link_local(),
        Ok(IpAddr::V6(address)) => address.is_loopback() || address.is_unicast_link_local(),
        // URLs have more ways to write an address, and all of these end in a number.
        Err(_) => {
            let last = host.rsplit('.').next()?;
            let is_host = registry.contains(['.', ':']);
            last == "localhost"
                || (is_host && last.starts_with(|first: char| first.is_ascii_digit()))
        }
    };
    is_local.then_some(registry)
}
