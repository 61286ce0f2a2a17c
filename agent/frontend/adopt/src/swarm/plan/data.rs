//! Which volumes are copied on which node, how new tasks find them, and which files stay behind.
//! Pure.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use super::{Node, Planner, STACK, Task, add, container_of, task_files};
use crate::docker::Json;
use crate::plan::{Loss, list, sample};
use crate::swarm::node::Work;

impl Planner<'_> {
    /// Plans the volumes of a service, and changes its spec so that new tasks get the same data, in
    /// mini and after an undo. Returns whether it has any.
    pub(super) fn data(&mut self, spec: &mut Value, tasks: &[Task<'_>]) -> bool {
        let name = spec["Name"].string();
        let given = container_of(spec)["Mounts"].clone();
        let mut has_data = false;
        let nodes: BTreeSet<_> = tasks.iter().map(|task| &task.0.name).collect();
        for (node, inspect, _) in tasks {
            self.work(node).images.insert(inspect["Image"].string());
            for mount in inspect["Mounts"].items() {
                let source = Path::new(mount["Source"].text());
                let target = mount["Destination"].text();
                if mount["Type"] == "bind" {
                    self.report
                        .bind(&name, source, mount["RW"] == true, &node.inventory.docker);
                    has_data |= mount["RW"] == true && !spec::mount::is_system_path(source);
                }
                let Some(volume) = mount["Name"].as_str() else {
                    continue;
                };
                let is_here =
                    |mount: &&Value| Path::new(mount["Target"].text()) == Path::new(target);
                let pattern = given
                    .items()
                    .find(is_here)
                    .map_or("", |mount| mount["Source"].text());
                let varies = [".ID", ".Task.Name"]
                    .iter()
                    .any(|variable| pattern.contains(variable))
                    || (pattern.contains(".Task.Slot") && nodes.len() > 1)
                    || (pattern.contains(".Service.") && spec["Labels"][STACK].is_null());
                if varies && pattern.contains("{{") {
                    self.report.refuse(format!("new tasks of {name} might not find their volumes {pattern}; move this service by hand"));
                } else if pattern.is_empty() {
                    self.work(node).held.insert(volume.to_owned());
                    if tasks.len() > 1 {
                        self.report.lose(Loss::Volumes, format!("the tasks of {name} start with other anonymous volumes at {target}, also after --undo; Docker keeps the old ones"));
                        continue;
                    }
                    let named = json!({"Type": "volume", "Source": volume, "Target": target, "ReadOnly": mount["RW"] == false});
                    let mounts = &mut spec["TaskTemplate"]["ContainerSpec"]["Mounts"];
                    *mounts = mounts
                        .items()
                        .filter(|mount| !is_here(mount))
                        .cloned()
                        .chain([named])
                        .collect();
                }
                self.volume(node, volume);
                has_data = true;
            }
        }
        if has_data && spec["Mode"].get("Global").is_none() {
            // Swarm would start a task on any node, with an empty volume.
            let constraints = &mut spec["TaskTemplate"]["Placement"]["Constraints"];
            self.report.line(
                "placement",
                format!(
                    "{name} gets a constraint for {}, also after --undo",
                    list(&nodes)
                ),
            );
            if nodes.len() == 1 {
                add(
                    constraints,
                    json!(format!("node.hostname=={}", list(&nodes))),
                );
            } else {
                self.report.lose(Loss::Volumes, format!("{name} has data on several nodes, and its replicas may be distributed differently among them"));
                for other in self
                    .survey
                    .nodes
                    .iter()
                    .filter(|node| !nodes.contains(&node.name))
                {
                    add(constraints, json!(format!("node.hostname!={}", other.name)));
                }
            }
        }
        has_data
    }

    /// Refuses the volumes of mini, such as those that an undo has kept, which the service `name`
    /// would start with.
    pub(super) fn refuse_old_volumes(&mut self, name: &str, spec: &Value) {
        let mounts = || container_of(spec)["Mounts"].items();
        for node in &self.survey.nodes {
            for volume in &node.inventory.volumes_in_mini {
                if model::is_anonymous_volume_of(name, volume)
                    || mounts().any(|mount| mount["Source"] == *volume)
                {
                    self.report
                        .refuse_taken("volume", &format!("{volume} on {}", node.name));
                }
            }
        }
    }

    /// Reserves room for the images of tasks, and names the files that tasks have written.
    pub(super) fn layers(&mut self, spec: &Value, tasks: &[Task<'_>]) {
        let name = spec["Name"].text();
        for (node, inspect, files) in tasks {
            self.report.files(&node.name, inspect, files);
            // The managers keep the image, and the task may start on any node.
            for other in &self.survey.nodes {
                self.report.room.insert(
                    (other.name.clone(), inspect["Image"].string()),
                    files.image_bytes,
                );
            }
            let files = task_files(spec, inspect, files);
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
    pub(super) fn unused_volumes(&mut self, spec: &Value) {
        for name in container_of(spec)["Mounts"]
            .items()
            .map(|mount| mount["Source"].text())
        {
            let owners = self
                .survey
                .nodes
                .iter()
                .filter(|node| node.inventory.volumes.contains_key(name));
            let (used, unused): (Vec<&Node>, Vec<&Node>) = owners.partition(|node| {
                self.work(node)
                    .volumes
                    .iter()
                    .any(|volume| volume.name == name)
            });
            let text = format!(
                "{name} on {}: not in use, and stays with Docker",
                list(unused.iter().map(|unused_node| &unused_node.name))
            );
            match (&used[..], &unused[..]) {
                (_, []) => {}
                ([], [only]) => self.volume(only, name),
                ([], _) => self.report.lose(Loss::Volumes, format!("volume {text}")),
                _ => self.report.line("volume", text),
            }
        }
    }

    fn volume(&mut self, node: &Node, name: &str) {
        let shown = format!("{name} on {}", node.name);
        let Some(volume) = node.inventory.volumes.get(name) else {
            return self.report.refuse(format!(
                "Docker doesn't list the volume {shown}; check its driver"
            ));
        };
        if self
            .work(node)
            .volumes
            .iter()
            .all(|volume| volume.name != name)
        {
            self.report
                .volume(&node.name, &shown, volume, &node.inventory.docker);
            self.work(node).volumes.push(volume.clone());
        }
        for (_, other, _) in self
            .survey
            .plain_containers()
            .filter(|container| container.0.name == node.name)
        {
            if other["Mounts"].items().any(|mount| mount["Name"] == name) {
                self.report.refuse(format!(
                    "the container {} also uses the volume {shown}; stop it",
                    other["Name"].text()
                ));
            }
        }
    }

    fn work(&mut self, node: &Node) -> &mut Work {
        self.group.work.entry(node.name.clone()).or_default()
    }
}
