//! Decides which volumes are copied on which node, how new tasks find them, and which files stay
//! behind. It has no side effects.

use std::collections::BTreeSet;
use std::path::Path;

use super::Planner;
use super::survey::{Node, Running};
use crate::docker::{Container, Mode, Mount, MountSpec, STACK_LABEL, ServiceSpec};
use crate::files::Files;
use crate::object::Kind;
use crate::plan::{Loss, list, own_files, sample};
use crate::swarm::node::Work;

impl Planner<'_> {
    /// Plans the volumes of a service, and changes its spec so that new tasks get the same data, in
    /// mini and after an undo. Returns whether it has any.
    pub(super) fn add_data(&mut self, spec: &mut ServiceSpec, tasks: &[Running<'_>]) -> bool {
        let given = spec.clone();
        let name = given.name();
        let nodes: BTreeSet<_> = tasks.iter().map(|task| &task.node.name).collect();
        let mut has_data = false;
        for task in tasks {
            let image = task.container.image_id();
            self.work(task.node).images.insert(image.to_owned());
            for mount in task.container.mounts() {
                if mount.is_bind() {
                    let source = Path::new(mount.source());
                    let docker = &task.node.inventory.docker;
                    self.report.bind(name, source, mount.is_writable(), docker);
                    has_data |= mount.is_writable() && !spec::mount::is_system_path(source);
                }
                let Some(volume) = mount.name() else {
                    continue;
                };
                match volume_pattern(&given, mount) {
                    Some(pattern) if may_vary(pattern, &given, nodes.len()) => {
                        self.report.refuse(format!("new tasks of {name} might not find their volumes {pattern}; move this service by hand"));
                    }
                    Some(_) => {}
                    None => {
                        self.work(task.node).held.insert(volume.to_owned());
                        if tasks.len() > 1 {
                            let target = mount.target().display();
                            self.report.lose(Loss::Volumes, format!("the tasks of {name} start with other anonymous volumes at {target}, also after --undo; Docker keeps the old ones"));
                            continue;
                        }
                        spec.mount_volume(volume, mount.target(), !mount.is_writable());
                    }
                }
                self.add_volume(task.node, volume);
                has_data = true;
            }
        }
        if has_data && spec.mode() != Mode::Global {
            self.pin(spec, &nodes);
        }
        has_data
    }

    /// Keeps a service on the nodes that have its data. Otherwise, Swarm would start a task on any
    /// node, with an empty volume.
    fn pin(&mut self, spec: &mut ServiceSpec, nodes: &BTreeSet<&String>) {
        let name = spec.name();
        let listed = list(nodes);
        self.report.line(
            "placement",
            format!("{name} gets a constraint for {listed}, also after --undo"),
        );
        if nodes.len() == 1 {
            spec.add_constraint(format!("node.hostname=={listed}"));
            return;
        }
        self.report.lose(Loss::Volumes, format!("{name} has data on several nodes, and its replicas may be distributed differently among them"));
        for node in &self.survey.nodes {
            if !nodes.contains(&node.name) {
                spec.add_constraint(format!("node.hostname!={}", node.name));
            }
        }
    }

    /// Refuses the volumes of mini, such as those that an undo has kept, which the service `name`
    /// would start with.
    pub(super) fn refuse_old_volumes(&mut self, name: &str, spec: &ServiceSpec) {
        for node in &self.survey.nodes {
            for volume in &node.inventory.volumes_in_mini {
                if model::is_anonymous_volume_of(name, volume)
                    || spec.mounts().any(|mount| mount.source() == Some(volume))
                {
                    self.report
                        .refuse_taken(Kind::Volume, &format!("{volume} on {}", node.name));
                }
            }
        }
    }

    /// Reserves room for the images of tasks, and names the files that tasks have written.
    pub(super) fn add_layers(&mut self, spec: &ServiceSpec, tasks: &[Running<'_>]) {
        let name = spec.name();
        for task in tasks {
            self.report
                .files(&task.node.name, task.container, task.files);
            // The managers keep the image, and the task may start on any node.
            let image = task.container.image_id();
            for node in &self.survey.nodes {
                self.report
                    .reserve(&node.name, image, task.files.image_bytes);
            }
            let files = task_files(spec, task.container, task.files);
            if !files.is_empty() {
                self.report.lose(
                    Loss::Files,
                    format!(
                        "{name} starts without what it has written outside its volumes, also after --undo: {}",
                        sample(&files)
                    ),
                );
            }
            if let Some(limit @ (0 | 1)) = self.survey.task_history {
                self.report.lose(Loss::Files, format!("with a task history of {limit}, Swarm deletes the files that tasks write while they stop; `docker swarm update --task-history-limit 2` keeps them"));
            }
        }
    }

    /// Plans the volumes that no task has mounted. Swarm leaves a volume on each node where a task
    /// has run, so only a single one is certain to have the current data.
    pub(super) fn add_unused_volumes(&mut self, spec: &ServiceSpec) {
        for name in spec.mounts().filter_map(MountSpec::source) {
            let owners = self
                .survey
                .nodes
                .iter()
                .filter(|node| node.inventory.volumes.contains_key(name));
            let (used, unused): (Vec<&Node>, Vec<&Node>) =
                owners.partition(|node| self.work(node).has_volume(name));
            let text = format!(
                "{name} on {}: not in use, and stays with Docker",
                list(unused.iter().map(|node| &node.name))
            );
            match (&used[..], &unused[..]) {
                (_, []) => {}
                ([], [only]) => self.add_volume(only, name),
                ([], _) => self.report.lose(Loss::Volumes, format!("volume {text}")),
                _ => self.report.line("volume", text),
            }
        }
    }

    fn add_volume(&mut self, node: &Node, name: &str) {
        let shown = format!("{name} on {}", node.name);
        let Some(volume) = node.inventory.volumes.get(name) else {
            return self.report.refuse(format!(
                "Docker doesn't list the volume {shown}; check its driver"
            ));
        };
        if !self.work(node).has_volume(name) {
            self.report
                .volume(&node.name, &shown, volume, &node.inventory.docker);
            self.work(node).volumes.push(volume.clone());
        }
        for other in self.survey.plain_containers() {
            let mut mounts = other.container.mounts().iter();
            if other.node.name == node.name && mounts.any(|mount| mount.name() == Some(name)) {
                self.report.refuse(format!(
                    "the container {} also uses the volume {shown}; stop it",
                    other.container.name_with_slash()
                ));
            }
        }
    }

    fn work(&mut self, node: &Node) -> &mut Work {
        self.group.work.entry(node.name.clone()).or_default()
    }
}

/// Returns the name or template by which a spec asks for a task's volume, unless it is anonymous.
fn volume_pattern<'a>(spec: &'a ServiceSpec, mount: &Mount) -> Option<&'a str> {
    spec.mounts()
        .find(|given| given.is_at(mount.target()))?
        .source()
}

/// Returns whether a template may give a new task another volume than the old task had.
fn may_vary(pattern: &str, spec: &ServiceSpec, node_count: usize) -> bool {
    // A service outside any stack gets another name in mini.
    let is_renamed = spec.label(STACK_LABEL).is_none();
    pattern.contains("{{")
        && (pattern.contains(".ID")
            || pattern.contains(".Task.Name")
            || (pattern.contains(".Task.Slot") && node_count > 1)
            || (pattern.contains(".Service.") && is_renamed))
}

/// Lists the files that a task has written outside its volumes.
pub(crate) fn task_files(spec: &ServiceSpec, container: &Container, files: &Files) -> Vec<String> {
    let mut mounted = container.mount_points();
    for reference in spec.secrets().chain(spec.configs()) {
        // A relative name is below `/run/secrets` for a secret, and below `/` for a config.
        mounted.push(Path::new("/").join(reference.path));
        mounted.push(Path::new("/run/secrets").join(reference.path));
    }
    own_files(&files.changes, &mounted)
}
