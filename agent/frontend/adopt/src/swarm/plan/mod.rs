//! Divides the services of a Swarm into groups, and plans the move of each. Pure.

mod data;
mod ports;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::compose::{add_service, render};
use super::mesh;
use super::node::{Inventory, SERVICE_ID, Work};
use crate::docker::Json;
use crate::files::Files;
use crate::plan::{Loss, Plan, Report, Ties, groups, list, mount_points, own_files};

pub(super) const STACK: &str = "com.docker.stack.namespace";

/// What was read from the Swarm and from mini's cluster. Objects are in Docker's JSON.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) services: Vec<Value>,
    /// The IDs of the services that have a task which has completed.
    pub(super) completed: BTreeSet<String>,
    /// The IDs of the services that have a task which waits for its restart.
    pub(super) restarting: BTreeSet<String>,
    /// Networks, secrets and configs, by ID.
    pub(super) objects: BTreeMap<String, Value>,
    /// The kinds and IDs of the secrets and configs that no service uses, and that can be copied.
    pub(super) unused: Vec<(&'static str, String)>,
    pub(super) nodes: Vec<Node>,
    /// How many tasks Swarm keeps for each replica, with the current one. Negative means all.
    pub(super) task_history: Option<i64>,
    /// The kinds and names of mini's objects, each with its [`crate::LABEL`].
    pub(super) taken: BTreeMap<(&'static str, String), String>,
}

#[derive(Default)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) in_swarm: Value,
    pub(super) in_mini: Value,
    pub(super) inventory: Inventory,
}

/// Stacks that move together.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Group {
    /// The compose file of each stack.
    pub(super) files: BTreeMap<String, String>,
    /// The services that stop in the Swarm and start in mini.
    pub(super) services: Vec<Service>,
    /// What the files expect to exist, by Swarm's ID.
    pub(super) external: BTreeMap<String, External>,
    /// By their names in the files: the node that has the image, and its ID there.
    pub(super) images: BTreeMap<String, (String, String)>,
    /// By node.
    pub(super) work: BTreeMap<String, Work>,
    /// The ports that pass to mini while both sides run. If there are none, the group pauses.
    pub(super) handed_over: mesh::Ports,
    /// When the copies of each node were complete, by its own clock.
    pub(super) completed: BTreeMap<String, Timestamp>,
}

impl Group {
    /// Whether mini's services start before Swarm's stop.
    pub(super) fn overlaps(&self) -> bool {
        !self.handed_over.is_empty()
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Service {
    pub(super) id: String,
    pub(super) stack: String,
    /// Its name in mini.
    pub(super) name: String,
    /// Its spec when the plan was made.
    pub(super) original: Value,
    /// The spec with which it finds its data and its ports again.
    pub(super) spec: Value,
    /// The node of each of its containers.
    pub(super) tasks: BTreeMap<String, String>,
    /// The paths that had changed in their layers when the plan was made.
    pub(super) changes: BTreeSet<PathBuf>,
    pub(super) has_data: bool,
    /// The TCP ports that a task listens on when it is ready.
    pub(super) listens: BTreeSet<u16>,
}

impl Service {
    /// How long its tasks may take to stop.
    pub(super) fn grace_period(&self) -> Duration {
        container_of(&self.spec)["StopGracePeriod"]
            .as_u64()
            .map_or(Duration::from_secs(10), Duration::from_nanos)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct External {
    /// `network`, `secret` or `config`.
    pub(super) kind: String,
    pub(super) name: String,
    /// The options of `minictl KIND create`.
    pub(super) options: Vec<String>,
}

/// The container of a task, with its node and its files.
type Task<'a> = (&'a Node, &'a Value, &'a Files);

/// A service outside any stack becomes a stack of its own.
pub(super) fn stack_of(service: &Value) -> &str {
    service["Spec"]["Labels"][STACK]
        .as_str()
        .unwrap_or(service["Spec"]["Name"].text())
}

pub(super) fn container_of(spec: &Value) -> &Value {
    &spec["TaskTemplate"]["ContainerSpec"]
}

pub(super) fn attachments(spec: &Value) -> impl Iterator<Item = &Value> {
    spec["TaskTemplate"]["Networks"]
        .items()
        .chain(spec["Networks"].items())
}

/// Adds an item to a list, unless it is there.
pub(super) fn add(list: &mut Value, item: Value) {
    *list = list
        .items()
        .filter(|other| **other != item)
        .chain([&item])
        .cloned()
        .collect();
}

/// Whether the spec of a secret or config has neither a template nor a driver.
pub(super) fn is_plain(file: &Value) -> bool {
    file.get("Templating").or(file.get("Driver")).is_none()
}

/// The path of a mounted secret.
pub(super) fn secret_path(reference: &Value) -> PathBuf {
    Path::new("/run/secrets").join(reference["File"]["Name"].text())
}

/// Lists the files that a task has written outside its volumes.
pub(super) fn task_files(spec: &Value, inspect: &Value, files: &Files) -> Vec<String> {
    let references = ["Secrets", "Configs"]
        .into_iter()
        .flat_map(|kind| container_of(spec)[kind].items());
    let mut mounted = mount_points(inspect);
    // A relative name is below `/run/secrets` for a secret, and below `/` for a config.
    mounted.extend(references.flat_map(|reference| {
        ["/", "/run/secrets"].map(|base| Path::new(base).join(reference["File"]["Name"].text()))
    }));
    own_files(&files.changes, &mounted)
}

impl Survey {
    pub(super) fn plans(&self, stop_first: bool) -> Vec<Plan<Group>> {
        let mut unused = &self.unused[..];
        let plan = |services: Vec<&Value>| {
            let mut planner = Planner {
                survey: self,
                report: Report::default(),
                group: Group::default(),
                files: BTreeMap::new(),
            };
            self.nodes.iter().for_each(|node| planner.node(node));
            for service in services.iter() {
                planner.service(service);
            }
            for service in services.iter() {
                planner.unused_volumes(&service["Spec"]);
            }
            // A secret can only be read with an image, so the first group with one takes these.
            if !planner.group.images.is_empty() {
                for (kind, id) in std::mem::take(&mut unused) {
                    planner.external(kind, id, &self.objects[id]["Spec"], Vec::new());
                }
            }
            let Planner {
                mut report,
                mut group,
                files,
                ..
            } = planner;
            let tasks: Vec<_> = services
                .iter()
                .flat_map(|service| self.tasks(service))
                .collect();
            if !stop_first {
                group.handed_over = ports::handed_over(&group, &tasks);
            }
            if group.overlaps()
                && let Some(node) = self
                    .nodes
                    .iter()
                    .find(|node| !node.inventory.can_bypass_mesh)
            {
                report.refuse(format!("`iptables` on {} does not show the rules of Swarm's mesh, so a pause is needed; add --stop-first", node.name));
            }
            if group.overlaps() {
                report.no_pause()
            } else {
                report.pause(group.work.values().flat_map(|work| &work.volumes))
            }
            let names = files.keys().cloned().collect();
            group.files = files
                .into_iter()
                .map(|(stack, file)| (stack, render(&file, 0)))
                .collect();
            Plan {
                names,
                is_idle: tasks.is_empty(),
                report,
                group,
            }
        };
        groups(&self.services, |service| self.ties(service))
            .into_iter()
            .map(plan)
            .collect()
    }

    fn object(&self, id: &Value) -> &Value {
        self.objects.get(id.text()).unwrap_or(&Value::Null)
    }

    fn ties(&self, service: &Value) -> Ties {
        let mut ties = Ties::default();
        ties.objects.insert(("stack", stack_of(service).to_owned()));
        let overlays = attachments(&service["Spec"])
            .filter(|attachment| self.object(&attachment["Target"])["Driver"] == "overlay");
        ties.objects
            .extend(overlays.map(|attachment| ("network", attachment["Target"].string())));
        let mounted = self
            .tasks(service)
            .into_iter()
            .flat_map(|task| task.1["Mounts"].items());
        ties.objects
            .extend(mounted.filter_map(|mount| Some(("volume", mount.get("Name")?.string()))));
        for mount in container_of(&service["Spec"])["Mounts"].items() {
            let device = mount["VolumeOptions"]["DriverConfig"]["Options"]["device"].as_str();
            match device.unwrap_or(mount["Source"].text()) {
                "" | "tmpfs" => {}
                path if path.contains('/') => {
                    ties.paths.push((path.into(), mount["ReadOnly"] != true))
                }
                name => ties.objects.extend([("volume", name.to_owned())]),
            }
        }
        ties
    }

    fn containers(&self) -> impl Iterator<Item = Task<'_>> {
        self.nodes.iter().flat_map(|node| {
            node.inventory
                .containers
                .iter()
                .map(move |container| (node, &container.0, &container.1))
        })
    }

    fn tasks(&self, service: &Value) -> Vec<Task<'_>> {
        self.containers()
            .filter(|container| container.1["Config"]["Labels"][SERVICE_ID] == service["ID"])
            .collect()
    }

    /// The running containers that are not tasks.
    fn plain_containers(&self) -> impl Iterator<Item = Task<'_>> {
        self.containers()
            .filter(|container| container.1["Config"]["Labels"][SERVICE_ID].is_null())
    }
}

struct Planner<'a> {
    survey: &'a Survey,
    report: Report,
    group: Group,
    files: BTreeMap<String, Value>,
}

impl Planner<'_> {
    fn node(&mut self, node: &Node) {
        let name = &node.name;
        let theirs = &node.in_swarm["Spec"];
        let ours = &node.in_mini["Spec"];
        if node.in_mini["Status"]["State"] != "ready" {
            return self.report.refuse(format!(
                "{name} is not a ready node of mini's cluster; see `minictl node add`"
            ));
        }
        for field in ["Role", "Availability"]
            .into_iter()
            .filter(|key| theirs[key] != ours[key])
        {
            self.report.lose(
                Loss::Options,
                format!(
                    "{name} is {} in the Swarm but {} in mini; see `minictl node update`",
                    theirs[field], ours[field]
                ),
            );
        }
        for (key, value) in theirs["Labels"].entries() {
            match ours["Labels"].get(key) {
                None => self.report.line("label", format!("{key}={} of {name}", value.text())),
                Some(other) if other == value => {}
                Some(other) => self.report.refuse(format!("the label {key} of {name} is {value} in the Swarm but {other} in mini; change one")),
            }
        }
    }

    fn service(&mut self, service: &Value) {
        let stack = stack_of(service);
        let theirs = service["Spec"]["Name"].text();
        let key = theirs.strip_prefix(&format!("{stack}_")).unwrap_or(theirs);
        let name = format!("{stack}_{key}");
        let tasks = self.survey.tasks(service);
        let mut spec = service["Spec"].clone();
        self.require_free("stack", stack, None);
        self.require_free("service", &name, None);
        let is_job = spec["Mode"].entries().any(|entry| entry.0.ends_with("Job"));
        let stays_down = ["none", "on-failure"]
            .contains(&spec["TaskTemplate"]["RestartPolicy"]["Condition"].text());
        let has_ended = tasks.is_empty()
            && (is_job || (stays_down && self.survey.completed.contains(service["ID"].text())));
        if has_ended {
            self.report.line(
                "job",
                format!("{theirs}: not run again; the compose file has it in the profile jobs"),
            );
        } else if is_job
            || service["ServiceStatus"]["DesiredTasks"] != tasks.len()
            // For a global service, Swarm does not count such a task as desired.
            || self.survey.restarting.contains(service["ID"].text())
        {
            self.report.refuse(format!("{theirs} is a running job, or lacks tasks; wait for it, repair it, or scale it to 0"));
        } else {
            self.report.line(
                "service",
                format!(
                    "{theirs}: becomes {name}, with tasks on [{}]",
                    list(tasks.iter().map(|task| &task.0.name))
                ),
            );
        }
        // These have the ports that Swarm has chosen.
        spec["EndpointSpec"]["Ports"] = service["Endpoint"]["Ports"].clone();
        let has_data = self.data(&mut spec, &tasks);
        self.refuse_old_volumes(&name, &spec);
        self.mounted_files(&spec);
        self.layers(&spec, &tasks);

        let ours = self.for_mini(spec.clone(), &tasks);
        let mut file = self.files.remove(stack).unwrap_or_default();
        for field in add_service(&mut file, key, ours) {
            self.report
                .lose(Loss::Options, format!("{theirs} loses {field}"));
        }
        for attachment in attachments(&spec) {
            self.network(&mut file, key, service, attachment);
        }
        if has_ended {
            file["services"][key]["profiles"] = json!(["jobs"]);
        } else {
            let listens = ports::listening(&spec, &tasks);
            let changes = tasks
                .iter()
                .flat_map(|task| task.2.paths())
                .cloned()
                .collect();
            let tasks = tasks
                .iter()
                .map(|task| (task.1["Id"].string(), task.0.name.clone()))
                .collect();
            self.group.services.push(Service {
                id: service["ID"].string(),
                stack: stack.to_owned(),
                name,
                original: service["Spec"].clone(),
                spec,
                tasks,
                changes,
                has_data,
                listens,
            });
        }
        self.files.insert(stack.to_owned(), file);
    }

    /// Replaces what only the Swarm understands: the IDs of nodes, and digests of images that no
    /// registry may have any more.
    fn for_mini(&mut self, mut spec: Value, tasks: &[Task<'_>]) -> Value {
        let name = spec["Name"].string();
        for constraint in spec["TaskTemplate"]["Placement"]["Constraints"]
            .as_array_mut()
            .into_iter()
            .flatten()
        {
            for node in &self.survey.nodes {
                *constraint = json!(
                    constraint
                        .text()
                        .replace(node.in_swarm["ID"].text(), node.in_mini["ID"].text())
                );
            }
            if constraint.text().contains("engine.labels.") {
                self.report.refuse(format!(
                    "{name} has the constraint {constraint}; use a label of the node"
                ));
            }
        }
        let driver = spec["TaskTemplate"]["LogDriver"]["Name"].as_str();
        if let Some(Err(why)) = driver.map(str::parse::<spec::log::LogDriver>) {
            self.report.lose(Loss::Options, format!("{name}: {why}"));
        }
        let image = &mut spec["TaskTemplate"]["ContainerSpec"]["Image"];
        match tasks
            .first()
            .filter(|first| tasks.iter().all(|task| task.1["Image"] == first.1["Image"]))
        {
            Some((node, inspect, _)) => {
                let id = inspect["Image"].text();
                let repository = image
                    .text()
                    .rsplit('/')
                    .next()
                    .and_then(|name| name.split([':', '@']).next());
                let copy = format!(
                    "adopted/{}:{:.12}",
                    repository.unwrap_or_default(),
                    id.trim_start_matches("sha256:")
                );
                if self
                    .group
                    .images
                    .insert(copy.clone(), (node.name.clone(), id.to_owned()))
                    .is_none()
                {
                    self.report.line(
                        "image",
                        format!("{}: copied to the cluster as {copy}", image.text()),
                    );
                }
                *image = json!(format!("cluster.local/{copy}"));
            }
            None => self.report.line(
                "image",
                format!("{}: {name} gets it from its registry", image.text()),
            ),
        }
        spec
    }

    /// Plans the secrets and configs.
    fn mounted_files(&mut self, spec: &Value) {
        for (kind, field, id) in [
            ("secret", "Secrets", "SecretID"),
            ("config", "Configs", "ConfigID"),
        ] {
            for reference in container_of(spec)[field].items() {
                let file = &self.survey.object(&reference[id])["Spec"];
                if !is_plain(file) {
                    self.report.refuse(format!(
                        "{kind} {} is a template or has a driver; use a plain one",
                        file["Name"].text()
                    ));
                }
                self.external(kind, reference[id].text(), file, Vec::new());
            }
        }
    }

    fn network(&mut self, file: &mut Value, key: &str, service: &Value, attachment: &Value) {
        let id = &attachment["Target"];
        let stack = stack_of(service);
        let network = self.survey.object(id);
        let name = network["Name"].text();
        if network["Driver"] == "host" {
            file["services"][key]["network_mode"] = json!("host");
            return;
        } else if network["Driver"] != "overlay" {
            return self.report.refuse(format!(
                "network {name} is not an overlay; move its services by hand"
            ));
        }
        for (node, other, _) in self.survey.plain_containers().filter(|container| {
            container.1["NetworkSettings"]["Networks"]
                .get(name)
                .is_some()
        }) {
            self.report.lose(
                Loss::Addresses,
                format!(
                    "the container {} on {} stays with Docker, cut off from the services in {name}",
                    other["Name"].text(),
                    node.name
                ),
            );
        }
        let mut options = network["Options"].strings();
        options.remove("com.docker.network.driver.overlay.vxlanid_list");
        let short = name.strip_prefix(&format!("{stack}_")).filter(|_| {
            let mut users = self
                .survey
                .services
                .iter()
                .filter(|service| attachments(&service["Spec"]).any(|on| on["Target"] == *id));
            network["Labels"][STACK] == stack && users.all(|service| stack_of(service) == stack)
        });
        // Two networks must not share a key.
        let short = short.filter(|short| {
            self.survey
                .objects
                .values()
                .all(|object| object["Name"] != *short)
        });
        file["networks"][short.unwrap_or(name)] = if short.is_some() {
            self.require_free("network", name, None);
            self.report.line("network", name);
            json!({
                "internal": network["Internal"], "attachable": network["Attachable"],
                "enable_ipv6": network["EnableIPv6"], "driver_opts": options, "labels": labels(network),
            })
        } else {
            let flags = [
                ("Internal", "--internal"),
                ("Attachable", "--attachable"),
                ("EnableIPv6", "--ipv6"),
            ];
            let flags = flags
                .iter()
                .filter(|flag| network[flag.0] == true)
                .map(|flag| flag.1)
                .chain(["--driver=overlay"]);
            let options = options
                .iter()
                .map(|(key, value)| format!("--opt={key}={value}"));
            self.external(
                "network",
                id.text(),
                network,
                flags.map(str::to_owned).chain(options).collect(),
            );
            json!({"external": true})
        };
        let mut aliases = attachment["Aliases"].clone();
        add(&mut aliases, json!(key));
        file["services"][key]["networks"][short.unwrap_or(name)]["aliases"] = aliases;
    }

    fn external(&mut self, kind: &'static str, id: &str, spec: &Value, mut options: Vec<String>) {
        let name = spec["Name"].string();
        self.require_free(kind, &name, Some(id));
        self.report.line(kind, &name);
        options.extend(
            labels(spec)
                .iter()
                .map(|(key, value)| format!("--label={key}={value}")),
        );
        self.group.external.insert(
            id.to_owned(),
            External {
                kind: kind.to_owned(),
                name,
                options,
            },
        );
    }

    /// Refuses a name that mini has, unless that is a copy of Swarm's object `id`.
    fn require_free(&mut self, kind: &'static str, name: &str, id: Option<&str>) {
        if self
            .survey
            .taken
            .get(&(kind, name.to_owned()))
            .is_some_and(|label| Some(label.as_str()) != id)
        {
            self.report.refuse_taken(kind, name);
        }
    }
}

fn labels(object: &Value) -> BTreeMap<String, String> {
    let mut labels = object["Labels"].strings();
    labels.remove(STACK);
    labels
}
