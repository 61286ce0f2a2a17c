//! Divides Docker's containers into groups, and plans the move of each. It has no side effects.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use engine::{COMPOSE_SERVICE_LABEL, Driver, RunSpec};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use spec::network_driver::DriverOptions;

use super::request;
use crate::docker::{self, Container};
use crate::files::Files;
use crate::object::{Kind, Object};
use crate::plan::{
    DockerPaths, Loss, MountedPath, Plan, Report, SharedResources, groups, list, own_files, sample,
    waves,
};
use crate::ports::EPHEMERAL_PORTS;
use crate::volumes::Volume;

pub(super) const THIS_HOST: &str = "this host";

/// Holds what was read from Docker and from mini.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) containers: Vec<Observed>,
    /// These are the networks that people have created, by name.
    pub(super) networks: BTreeMap<String, docker::Network>,
    pub(super) volumes: BTreeMap<String, Volume>,
    /// This maps each mounted path of the host to the same path without symbolic links.
    pub(super) real_paths: BTreeMap<String, PathBuf>,
    /// These containers, projects and networks exist in mini.
    pub(super) taken: BTreeSet<Object>,
    pub(super) docker: DockerPaths,
}

/// Holds what was found out about a container of Docker.
pub(super) struct Observed {
    pub(super) inspect: Container,
    pub(super) files: Files,
    /// The container listens on these TCP ports.
    pub(super) listens: BTreeSet<u16>,
    /// This is the name of the container's image, unless that means another image by now.
    pub(super) tag: Option<String>,
}

/// Describes containers that move together.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(super) members: Vec<Member>,
    pub(super) networks: Vec<Network>,
    pub(super) volumes: Vec<Volume>,
    /// Stand-ins serve the group's ports during the move, so that there is no pause.
    pub(super) overlaps: bool,
    /// The copies of the volumes were complete at this time.
    pub(super) completed: Option<Timestamp>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Member {
    pub(super) name: String,
    /// This is what `docker inspect` said before the move.
    pub(super) inspect: Container,
    /// This request creates the container again in Docker.
    pub(super) request: Value,
    pub(super) spec: RunSpec,
    pub(super) tag: Option<String>,
    /// This maps the name of each mounted image to its ID in Docker.
    #[serde(default)]
    pub(super) mounted_images: BTreeMap<String, String>,
    /// The container listens on these TCP ports when it is ready.
    pub(super) listens: BTreeSet<u16>,
    /// These paths of the container's layer had changed when the plan was made.
    pub(super) changes: BTreeSet<PathBuf>,
    /// These containers start before this one. The value says whether it waits until they listen.
    pub(super) needs: BTreeMap<String, bool>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Network {
    pub(super) name: String,
    pub(super) internal: bool,
    pub(super) ipv6: bool,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) options: BTreeMap<String, String>,
}

impl Group {
    /// Returns the running members that must listen before those of a wave start.
    pub(super) fn awaited_by(&self, wave: &[&Member]) -> impl Iterator<Item = &Member> {
        self.running().filter(move |other| {
            wave.iter()
                .any(|waiting| waiting.needs.get(&other.name) == Some(&true))
        })
    }

    /// Returns the members in the order in which they start.
    pub(super) fn waves(&self) -> Vec<Vec<&Member>> {
        waves(&self.members, |one, other| {
            one.needs.contains_key(&other.name)
        })
    }

    pub(super) fn running(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.was_running())
    }
}

impl Member {
    /// Returns the container's ID in Docker.
    pub(super) fn id(&self) -> &str {
        self.inspect.id()
    }

    pub(super) fn was_running(&self) -> bool {
        self.inspect.is_running()
    }

    /// Returns whether Docker removes the container when it stops.
    pub(super) fn is_temporary(&self) -> bool {
        self.was_running() && self.inspect.host_config().auto_remove
    }

    /// Returns whether a second copy can run beside the container, under another name.
    fn can_run_twice(&self) -> bool {
        let namespaces = self.inspect.namespaces();
        !self.inspect.has_writable_mounts()
            && !namespaces.iter().any(|namespace| namespace.is_shared())
            && self.spec.links.is_empty()
            && self.spec.mac_address.is_none()
            && self.spec.container.devices.is_empty()
            && !self.spec.container.privileged
    }
}

impl Observed {
    fn name(&self) -> &str {
        self.inspect.name()
    }

    /// Returns the name that selects the container on the command line.
    fn selector(&self) -> &str {
        self.inspect.project().unwrap_or(self.name())
    }
}

impl Survey {
    pub(super) fn plans(&self, stop_first: bool) -> Vec<Plan<Group>> {
        let mut groups = groups(&self.containers, |container| {
            self.shared_resources(container)
        });
        groups.retain(|group| !group.iter().all(|container| container.inspect.is_task()));
        groups
            .iter()
            .map(|group| self.plan(group, stop_first))
            .collect()
    }

    fn shared_resources(&self, container: &Observed) -> SharedResources {
        let mut resources = SharedResources::default();
        resources.objects.insert(Kind::Name.named(container.name()));
        resources
            .objects
            .insert(Kind::Name.named(container.selector()));
        for name in self.needs(container).into_keys() {
            resources.objects.insert(Kind::Name.named(name));
        }

        for name in container.inspect.networks().keys() {
            if self.networks.contains_key(name) {
                resources.objects.insert(Kind::Network.named(name));
            }
        }

        for mount in container.inspect.lasting_mounts() {
            let volume = mount.name().and_then(|name| self.volumes.get(name));
            if let Some(volume) = volume {
                resources.objects.insert(Kind::Volume.named(&volume.name));
            }
            let device = volume
                .and_then(|volume| volume.options.get("device"))
                .filter(|device| device.contains('/'));
            resources.paths.push(MountedPath {
                path: self.real_path(device.map_or(mount.source(), String::as_str)),
                is_writable: mount.is_writable(),
            });
        }
        resources
    }

    fn real_path(&self, path: &str) -> PathBuf {
        self.real_paths
            .get(path)
            .map_or_else(|| path.into(), Clone::clone)
    }

    fn name_of(&self, id: &str) -> String {
        self.containers
            .iter()
            .find(|container| container.inspect.id() == id)
            .map_or(id, Observed::name)
            .to_owned()
    }

    /// Finds the containers that start before this one, in the form of [`Member::needs`].
    fn needs(&self, container: &Observed) -> BTreeMap<String, bool> {
        let inspect = &container.inspect;
        let namespaces = inspect.namespaces().into_iter();
        let owners = namespaces.filter_map(|namespace| namespace.owner());
        let links = inspect.host_config().links.iter();
        let linked = links.filter_map(|link| link.trim_start_matches('/').split(':').next());
        let mut needs: BTreeMap<_, _> = owners
            .chain(linked)
            .map(|id| (self.name_of(id), false))
            .collect();

        let depends_on = inspect.label("com.docker.compose.depends_on");
        let dependencies = depends_on.into_iter().flat_map(|all| all.split(','));
        for (service, condition) in dependencies.filter_map(|dependency| dependency.split_once(':'))
        {
            for other in &self.containers {
                if other.selector() == container.selector()
                    && other.inspect.label(COMPOSE_SERVICE_LABEL) == Some(service)
                {
                    needs.insert(
                        other.name().to_owned(),
                        condition.starts_with("service_healthy"),
                    );
                }
            }
        }
        needs
    }

    fn plan(&self, containers: &[&Observed], stop_first: bool) -> Plan<Group> {
        let mut report = Report::default();
        let mut group = Group::default();
        let mut objects = BTreeSet::new();
        for container in containers {
            group.members.extend(self.member(container, &mut report));
            objects.extend(self.shared_resources(container).objects);
            objects.insert(Kind::Container.named(container.name()));
            if let Some(project) = container.inspect.project() {
                objects.insert(Kind::Project.named(project));
            }
        }

        for object in objects.intersection(&self.taken) {
            report.refuse_taken(object.kind, &object.name);
        }

        for Object { kind, name } in &objects {
            match kind {
                Kind::Network => {
                    let network = network(&self.networks[name], &mut report);
                    group.networks.push(network);
                }
                Kind::Volume => {
                    report.volume(THIS_HOST, name, &self.volumes[name], &self.docker);
                    group.volumes.push(self.volumes[name].clone());
                }
                _ => {}
            }
        }

        let is_idle = containers
            .iter()
            .all(|container| !container.inspect.is_running());
        let publishes = group.running().any(|member| !member.spec.ports.is_empty());
        let overlaps = !stop_first && publishes && group.running().all(Member::can_run_twice);
        if overlaps {
            report.no_pause();
        } else if !is_idle {
            report.pause(group.volumes.iter());
        }

        let names = containers
            .iter()
            .map(|container| container.selector().to_owned())
            .collect();
        Plan {
            names,
            is_idle,
            report,
            group: Group { overlaps, ..group },
        }
    }

    fn member(&self, container: &Observed, report: &mut Report) -> Option<Member> {
        let name = container.name();
        let inspect = &container.inspect;
        let status = inspect.status();
        if inspect.is_task() {
            report.refuse(format!("{name} is a task of a Swarm; see --swarm"));
        } else if !["running", "exited", "created"].contains(&status) {
            report.refuse(format!("{name} is {status}; let it run, or stop it"));
        }

        let request = request::of(inspect, |id| self.name_of(id));
        let translated = docker_api::translate_container(&request);
        let (spec, warnings) = translated
            .map_err(|why| report.refuse(format!("{name}: {why}")))
            .ok()?;
        for warning in warnings {
            report.lose(Loss::Options, format!("{name}: {warning}"));
        }

        // Docker adds these at each start, so `inspect` does not show them.
        for link in &inspect.host_config().links {
            let alias = link.rsplit('/').next().unwrap_or_default();
            let prefix = alias.to_uppercase().replace('-', "_");
            report.lose(Loss::Options, format!("{name} loses the variables {prefix}_* of its link; the name {alias} still resolves"));
        }

        let image = container.tag.as_deref().unwrap_or(inspect.image_id());
        let mut facts = vec![format!(
            "{name}: {status}, image {image}, restart {}",
            spec.restart
        )];
        let published: Vec<_> = spec.ports.iter().flat_map(|port| port.pairs()).collect();
        facts.extend(
            published
                .iter()
                .map(|(outer, inner)| format!("port {outer}:{inner}")),
        );
        report.line("container", list(facts));

        self.report_mounts(inspect, report);
        for (network, endpoint) in inspect.networks() {
            for address in endpoint.fixed_addresses() {
                report.lose(Loss::Addresses, format!("{name} loses its fixed address {address} in {network}, whose subnet stays Docker's"));
            }
        }

        report.files(THIS_HOST, inspect, &container.files);
        let files = own_files(&container.files.changes, &inspect.mount_points());
        if !files.is_empty() {
            report.lose(Loss::Files, format!("{name} starts without what it has written outside its volumes: {} (see `docker diff {name}`)", sample(&files)));
        }

        let mut listens = container.listens.clone();
        listens.retain(|port| {
            *port < EPHEMERAL_PORTS || published.iter().any(|(_outer, inner)| inner == port)
        });
        let member = Member {
            name: name.to_owned(),
            inspect: inspect.clone(),
            request,
            spec,
            tag: container.tag.clone(),
            mounted_images: mounted_images(container, report),
            listens,
            changes: container.files.paths().cloned().collect(),
            needs: self.needs(container),
        };

        if member.is_temporary() {
            report.lose(Loss::Rm, format!("{name} has --rm, so Docker deletes its log and its own files when it stops; its volumes are kept, and it goes on without --rm"));
        }
        Some(member)
    }

    /// Describes the bind mounts of a container, and refuses volumes that Docker doesn't list.
    fn report_mounts(&self, container: &Container, report: &mut Report) {
        let name = container.name();
        for mount in container.mounts() {
            if mount.is_bind() {
                let source = self.real_path(mount.source());
                report.bind(name, &source, mount.is_writable(), &self.docker);
            } else if mount.is_volume() {
                let volume = mount.name().unwrap_or_default();
                if !self.volumes.contains_key(volume) {
                    report.refuse(format!(
                        "Docker doesn't list the volume {volume} of {name}; check its driver"
                    ));
                }
            }
        }
    }
}

/// Plans the images that a container mounts, in the form of [`Member::mounted_images`].
fn mounted_images(container: &Observed, report: &mut Report) -> BTreeMap<String, String> {
    let name = container.name();
    let mut ids = BTreeMap::new();
    for mount in container.inspect.mounts() {
        let Some(image) = mount.image() else {
            continue;
        };
        let Some(found) = container.files.mounted_images.get(image) else {
            report.refuse(format!("{name} mounts the image {image}, which Docker no longer has; pull or build it again"));
            continue;
        };

        if container.inspect.spec_of(mount).is_none() {
            report.refuse(format!("{name} has the image {image} from --volumes-from, and Docker doesn't say which part of it; give it a --mount of its own"));
        }
        if found.is_newer {
            report.lose(Loss::Files, format!("{name} gets the image that is called {image} now, which was pulled or tagged after the container was created"));
        }
        report.line(
            "image",
            format!("{image}: mounted by {name} at {}", mount.target().display()),
        );
        ids.insert(image.to_owned(), found.id.clone());
    }
    ids
}

fn network(theirs: &docker::Network, report: &mut Report) -> Network {
    let name = theirs.name().to_owned();
    if theirs.driver() != "bridge" {
        report.refuse(format!(
            "network {name} has the driver {}; create its containers by hand",
            theirs.driver()
        ));
    }

    let subnets = list(theirs.subnets());
    report.line(
        "network",
        format!("{name}: the same names, but another subnet than {subnets}"),
    );

    let mut options = theirs.options();
    let mut labels = theirs.labels();
    options.retain(|key, value| {
        // Docker's bridge keeps its name.
        let is_kept = !key.ends_with(".bridge.name")
            && DriverOptions::default().set(Driver::Bridge, key, value) == Ok(true);
        if !is_kept {
            report.lose(
                Loss::Options,
                format!("network {name} loses the option {key}"),
            );
        }
        is_kept
    });

    // `minictl up` would take Docker Compose's hash for a change.
    labels.remove("com.docker.compose.config-hash");
    Network {
        name,
        internal: theirs.is_internal(),
        ipv6: theirs.has_ipv6(),
        labels,
        options,
    }
}
