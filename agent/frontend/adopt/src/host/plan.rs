//! Divides Docker's containers into groups, and plans the move of each. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use engine::{COMPOSE_SERVICE_LABEL, Driver, RunSpec};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use spec::network_driver::DriverOptions;

use super::request::{self, NAMESPACES, project};
use crate::docker::Json;
use crate::files::Files;
use crate::plan::{
    DockerPaths, Loss, Plan, Report, Ties, groups, has_writable_mounts, list, mount_points,
    own_files, sample, waves,
};
use crate::ports::EPHEMERAL_PORTS;
use crate::volumes::Volume;

pub(super) const THIS_HOST: &str = "this host";

/// What was read from Docker and from mini.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) containers: Vec<Observed>,
    /// The networks that people have created, by name.
    pub(super) networks: BTreeMap<String, Value>,
    pub(super) volumes: BTreeMap<String, Volume>,
    /// Mounted paths of the host, and the same without symbolic links.
    pub(super) real_paths: BTreeMap<String, PathBuf>,
    /// The kinds and names of mini's containers, projects and networks.
    pub(super) taken: BTreeSet<(&'static str, String)>,
    pub(super) docker: DockerPaths,
}

/// A container of Docker.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) inspect: Value,
    pub(super) files: Files,
    /// The TCP ports that it listens on.
    pub(super) listens: BTreeSet<u16>,
    /// The name of its image, unless that means another image by now.
    pub(super) tag: Option<String>,
}

/// Containers that move together.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Group {
    pub(super) members: Vec<Member>,
    pub(super) networks: Vec<Network>,
    pub(super) volumes: Vec<Volume>,
    /// Whether stand-ins serve its ports meanwhile, so that there is no pause.
    pub(super) overlaps: bool,
    /// When the copies of the volumes were complete.
    pub(super) completed: Option<Timestamp>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Member {
    pub(super) name: String,
    /// The output of `docker inspect` before the move.
    pub(super) inspect: Value,
    /// The request that creates it again in Docker.
    pub(super) request: Value,
    pub(super) spec: RunSpec,
    pub(super) tag: Option<String>,
    /// The TCP ports that it listens on when it is ready.
    pub(super) listens: BTreeSet<u16>,
    /// The paths of its layer that had changed when the plan was made.
    pub(super) changes: BTreeSet<PathBuf>,
    /// The containers that start before it, and whether it waits until they listen.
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
    /// The running members that must listen before those of a wave start.
    pub(super) fn awaited_by(&self, wave: &[&Member]) -> impl Iterator<Item = &Member> {
        self.running().filter(move |other| {
            wave.iter()
                .any(|waiting| waiting.needs.get(&other.name) == Some(&true))
        })
    }

    /// The members in the order in which they start.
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
    /// Its ID in Docker.
    pub(super) fn id(&self) -> &str {
        self.inspect["Id"].text()
    }

    pub(super) fn was_running(&self) -> bool {
        self.inspect["State"]["Running"] == true
    }

    /// Whether Docker removes it when it stops.
    pub(super) fn is_temporary(&self) -> bool {
        self.was_running() && self.inspect["HostConfig"]["AutoRemove"] == true
    }

    /// Whether a second copy can run beside it, under another name.
    fn can_run_twice(&self) -> bool {
        let host = &self.inspect["HostConfig"];
        let is_shared =
            |field: &&str| host[field] == "host" || host[field].text().starts_with("container:");
        !has_writable_mounts(&self.inspect)
            && !NAMESPACES.iter().any(is_shared)
            && self.spec.links.is_empty()
            && self.spec.mac_address.is_none()
            && self.spec.container.devices.is_empty()
            && !self.spec.container.privileged
    }
}

impl Observed {
    fn name(&self) -> &str {
        self.inspect["Name"].text().trim_start_matches('/')
    }

    /// The name that selects it on the command line.
    fn selector(&self) -> &str {
        project(&self.inspect).unwrap_or(self.name())
    }

    fn label(&self, key: &str) -> &str {
        self.inspect["Config"]["Labels"][key].text()
    }

    fn is_task(&self) -> bool {
        !self.label("com.docker.swarm.task.id").is_empty()
    }
}

impl Survey {
    pub(super) fn plans(&self, stop_first: bool) -> Vec<Plan<Group>> {
        let mut groups = groups(&self.containers, |container| self.ties(container));
        groups.retain(|group| !group.iter().all(|container| container.is_task()));
        groups
            .iter()
            .map(|group| self.plan(group, stop_first))
            .collect()
    }

    fn ties(&self, container: &Observed) -> Ties {
        let mut ties = Ties::default();
        let own = [container.name(), container.selector()].map(str::to_owned);
        ties.objects.extend(
            self.needs(container)
                .into_keys()
                .chain(own)
                .map(|name| ("name", name)),
        );
        let networks = container.inspect["NetworkSettings"]["Networks"].entries();
        ties.objects.extend(
            networks
                .filter(|entry| self.networks.contains_key(entry.0))
                .map(|entry| ("network", entry.0.clone())),
        );
        for mount in container.inspect["Mounts"]
            .items()
            .filter(|mount| mount["Type"] != "tmpfs")
        {
            let volume = self.volumes.get(mount["Name"].text());
            ties.objects
                .extend(volume.map(|volume| ("volume", volume.name.clone())));
            let device = volume
                .and_then(|volume| volume.options.get("device"))
                .filter(|device| device.contains('/'));
            ties.paths.push((
                self.real_path(device.map_or(mount["Source"].text(), |device| device)),
                mount["RW"] == true,
            ));
        }
        ties
    }

    fn real_path(&self, path: &str) -> PathBuf {
        self.real_paths
            .get(path)
            .map_or_else(|| path.into(), Clone::clone)
    }

    fn name_of(&self, id: &str) -> String {
        self.containers
            .iter()
            .find(|container| container.inspect["Id"] == id)
            .map_or(id, Observed::name)
            .to_owned()
    }

    /// See [`Member::needs`].
    fn needs(&self, container: &Observed) -> BTreeMap<String, bool> {
        let host = &container.inspect["HostConfig"];
        let owners = NAMESPACES
            .iter()
            .filter_map(|field| host[field].text().strip_prefix("container:"));
        let linked = host["Links"]
            .items()
            .filter_map(|link| link.text().trim_start_matches('/').split(':').next());
        let mut needs: BTreeMap<_, _> = owners
            .chain(linked)
            .map(|id| (self.name_of(id), false))
            .collect();
        let dependencies = container.label("com.docker.compose.depends_on").split(',');
        for (service, condition) in dependencies.filter_map(|dependency| dependency.split_once(':'))
        {
            for other in &self.containers {
                if other.selector() == container.selector()
                    && other.label(COMPOSE_SERVICE_LABEL) == service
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
            objects.extend(self.ties(container).objects);
            objects.insert(("container", container.name().to_owned()));
            objects.extend(project(&container.inspect).map(|name| ("project", name.to_owned())));
        }
        for (kind, name) in objects.intersection(&self.taken) {
            report.refuse_taken(kind, name);
        }
        for (kind, name) in &objects {
            if *kind == "network" {
                group
                    .networks
                    .push(network(&self.networks[name], &mut report));
            } else if *kind == "volume" {
                report.volume(THIS_HOST, name, &self.volumes[name], &self.docker);
                group.volumes.push(self.volumes[name].clone());
            }
        }
        let is_idle = containers
            .iter()
            .all(|container| container.inspect["State"]["Running"] != true);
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
        let status = inspect["State"]["Status"].text();
        if container.is_task() {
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
        for link in inspect["HostConfig"]["Links"].items() {
            let alias = link.text().rsplit('/').next().unwrap_or_default();
            let prefix = alias.to_uppercase().replace('-', "_");
            report.lose(Loss::Options, format!("{name} loses the variables {prefix}_* of its link; the name {alias} still resolves"));
        }
        let image = container.tag.as_deref().unwrap_or(inspect["Image"].text());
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

        for mount in inspect["Mounts"].items() {
            if mount["Type"] == "bind" {
                report.bind(
                    name,
                    &self.real_path(mount["Source"].text()),
                    mount["RW"] == true,
                    &self.docker,
                );
            } else if mount["Type"] == "volume" && !self.volumes.contains_key(mount["Name"].text())
            {
                report.refuse(format!(
                    "Docker doesn't list the volume {} of {name}; check its driver",
                    mount["Name"].text()
                ));
            }
        }
        for (network, endpoint) in inspect["NetworkSettings"]["Networks"].entries() {
            // Link-local addresses are a list.
            let fixed = endpoint["IPAMConfig"].entries();
            let fixed =
                fixed.flat_map(|setting| setting.1.items().chain([setting.1]).map(Json::text));
            for address in fixed.filter(|address| !address.is_empty()) {
                report.lose(Loss::Addresses, format!("{name} loses its fixed address {address} in {network}, whose subnet stays Docker's"));
            }
        }
        report.files(THIS_HOST, inspect, &container.files);
        let files = own_files(&container.files.changes, &mount_points(inspect));
        if !files.is_empty() {
            report.lose(Loss::Files, format!("{name} starts without what it has written outside its volumes: {} (see `docker diff {name}`)", sample(&files)));
        }
        let mut listens = container.listens.clone();
        listens
            .retain(|port| *port < EPHEMERAL_PORTS || published.iter().any(|pair| pair.1 == *port));
        let member = Member {
            name: name.to_owned(),
            inspect: inspect.clone(),
            request,
            spec,
            tag: container.tag.clone(),
            listens,
            changes: container.files.paths().cloned().collect(),
            needs: self.needs(container),
        };
        if member.is_temporary() {
            report.lose(Loss::Rm, format!("{name} has --rm, so Docker deletes its log and its own files when it stops; its volumes are kept, and it goes on without --rm"));
        }
        Some(member)
    }
}

fn network(inspect: &Value, report: &mut Report) -> Network {
    let name = inspect["Name"].string();
    if inspect["Driver"] != "bridge" {
        report.refuse(format!(
            "network {name} has the driver {}; create its containers by hand",
            inspect["Driver"].text()
        ));
    }
    let subnets = list(
        inspect["IPAM"]["Config"]
            .items()
            .map(|config| config["Subnet"].text()),
    );
    report.line(
        "network",
        format!("{name}: the same names, but another subnet than {subnets}"),
    );
    let mut options = inspect["Options"].strings();
    let mut labels = inspect["Labels"].strings();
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
        internal: inspect["Internal"] == true,
        ipv6: inspect["EnableIPv6"] == true,
        labels,
        options,
    }
}
