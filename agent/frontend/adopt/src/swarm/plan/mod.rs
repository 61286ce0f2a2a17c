//! Divides the services of a Swarm into groups, and plans the move of each. It has no side effects.

mod data;
mod group;
mod networks;
mod ports;
mod survey;

use std::collections::BTreeMap;

pub(super) use self::data::task_files;
pub(super) use self::group::{External, Group, ImageSource, Service};
use self::survey::Running;
pub(super) use self::survey::{Node, Survey, UnusedFile};
use super::compose::ComposeFile;
use crate::docker::{STACK_LABEL, ServiceSpec, StoredFileSpec, SwarmService};
use crate::json::quoted;
use crate::object::Kind;
use crate::plan::{Loss, Plan, Report, groups, list};

impl Survey {
    pub(super) fn plans(&self, stop_first: bool) -> Vec<Plan<Group>> {
        let mut unused = &self.unused[..];
        let mut plans = Vec::new();
        for services in groups(&self.services, |service| self.shared_resources(service)) {
            let mut planner = Planner {
                survey: self,
                report: Report::default(),
                group: Group::default(),
                files: BTreeMap::new(),
            };

            for node in &self.nodes {
                planner.add_node(node);
            }
            for service in &services {
                planner.add_service(service);
            }
            for service in &services {
                planner.add_unused_volumes(&service.spec);
            }

            // A secret can only be read with an image, so the first group with one takes these.
            if !planner.group.images.is_empty() {
                for UnusedFile { kind, id } in std::mem::take(&mut unused) {
                    planner.add_file(*kind, id, &self.files[id]);
                }
            }
            plans.push(planner.finish(&services, stop_first));
        }
        plans
    }
}

/// Collects the plan for one group.
struct Planner<'a> {
    survey: &'a Survey,
    report: Report,
    group: Group,
    /// This maps each stack to its compose file.
    files: BTreeMap<String, ComposeFile>,
}

impl Planner<'_> {
    /// Compares a node of the Swarm with the same host in mini's cluster.
    fn add_node(&mut self, node: &Node) {
        let name = &node.name;
        let Some(in_mini) = node.in_mini.as_ref().filter(|in_mini| in_mini.is_ready()) else {
            return self.report.refuse(format!(
                "{name} is not a ready node of mini's cluster; see `minictl node add`"
            ));
        };

        let theirs = &node.in_swarm.spec;
        let ours = &in_mini.spec;
        self.compare_setting(name, &theirs.role, &ours.role);
        self.compare_setting(name, &theirs.availability, &ours.availability);

        for (key, value) in &theirs.labels {
            match ours.labels.get(key) {
                None => self
                    .report
                    .line("label", format!("{key}={value} of {name}")),
                Some(other) if other == value => {}
                Some(other) => self.report.refuse(format!(
                    "the label {key} of {name} is {} in the Swarm but {} in mini; change one",
                    quoted(value),
                    quoted(other)
                )),
            }
        }
    }

    fn compare_setting(&mut self, node: &str, in_swarm: &str, in_mini: &str) {
        if in_swarm != in_mini {
            let text = format!(
                "{node} is {} in the Swarm but {} in mini; see `minictl node update`",
                quoted(in_swarm),
                quoted(in_mini)
            );
            self.report.lose(Loss::Options, text);
        }
    }

    fn add_service(&mut self, service: &SwarmService) {
        let stack = service.stack();
        let theirs = service.spec.name();
        let key = theirs.strip_prefix(&format!("{stack}_")).unwrap_or(theirs);
        let name = format!("{stack}_{key}");
        let tasks = self.survey.tasks(service);

        self.require_free(Kind::Stack, stack);
        self.require_free(Kind::Service, &name);

        let has_ended = tasks.is_empty() && self.stays_down(service);
        if has_ended {
            self.report.line(
                "job",
                format!("{theirs}: not run again; the compose file has it in the profile jobs"),
            );
        } else {
            self.report_tasks(service, &name, &tasks);
        }

        let mut spec = service.spec_with_actual_ports();
        let has_data = self.add_data(&mut spec, &tasks);
        self.refuse_old_volumes(&name, &spec);
        self.add_mounted_files(&spec);
        self.add_layers(&spec, &tasks);

        let ours = self.for_mini(spec.clone(), &tasks);
        let mut file = self.files.remove(stack).unwrap_or_default();
        for field in file.add_service(key, &ours) {
            self.report
                .lose(Loss::Options, format!("{theirs} loses {field}"));
        }
        for attachment in spec.networks() {
            self.add_network(&mut file, stack, key, attachment);
        }

        if has_ended {
            file.service(key).profiles.push("jobs");
        } else {
            self.group.services.push(Service {
                id: service.id.clone(),
                stack: stack.to_owned(),
                name,
                original: service.spec.clone(),
                tasks: tasks
                    .iter()
                    .map(|task| (task.container.id().to_owned(), task.node.name.clone()))
                    .collect(),
                changes: tasks
                    .iter()
                    .flat_map(|task| task.files.paths())
                    .cloned()
                    .collect(),
                has_data,
                listens: ports::listening(&spec, &tasks),
                spec,
            });
        }
        self.files.insert(stack.to_owned(), file);
    }

    /// Returns whether Swarm would leave a service without tasks, because its work is done.
    fn stays_down(&self, service: &SwarmService) -> bool {
        let has_completed = self.survey.completed.contains(&service.id);
        service.spec.is_job() || (has_completed && !service.spec.restarts_after_success())
    }

    /// Says where a service runs and that it gets `name`, or refuses it if its tasks may change.
    fn report_tasks(&mut self, service: &SwarmService, name: &str, tasks: &[Running<'_>]) {
        let theirs = service.spec.name();
        if service.spec.is_job()
            || service.desired_tasks() != Some(tasks.len() as u64)
            // For a global service, Swarm does not count such a task as desired.
            || self.survey.restarting.contains(&service.id)
        {
            self.report.refuse(format!("{theirs} is a running job, or lacks tasks; wait for it, repair it, or scale it to 0"));
        } else {
            let nodes = list(tasks.iter().map(|task| &task.node.name));
            self.report.line(
                "service",
                format!("{theirs}: becomes {name}, with tasks on [{nodes}]"),
            );
        }
    }

    /// Replaces what only the Swarm understands: the IDs of nodes, and digests of images that no
    /// registry may have any more.
    fn for_mini(&mut self, mut spec: ServiceSpec, tasks: &[Running<'_>]) -> ServiceSpec {
        let name = spec.name().to_owned();
        let mut constraints = spec.constraints().to_vec();
        for constraint in &mut constraints {
            for node in &self.survey.nodes {
                if let Some(in_mini) = &node.in_mini {
                    *constraint = constraint.replace(&node.in_swarm.id, &in_mini.id);
                }
            }
            if constraint.contains("engine.labels.") {
                self.report.refuse(format!(
                    "{name} has the constraint {}; use a label of the node",
                    quoted(constraint)
                ));
            }
        }
        spec.set_constraints(constraints);

        if let Some(Err(why)) = spec.log_driver().map(str::parse::<spec::log::LogDriver>) {
            self.report.lose(Loss::Options, format!("{name}: {why}"));
        }

        match common_image(tasks) {
            Some(source) => {
                let copy = self.add_image(spec.image(), source);
                spec.set_image(format!("cluster.local/{copy}"));
            }
            None => self.report.line(
                "image",
                format!("{}: {name} gets it from its registry", spec.image()),
            ),
        }
        spec
    }

    /// Plans the copy of an image to mini's cluster, and returns the name of the copy.
    fn add_image(&mut self, image: &str, source: ImageSource) -> String {
        let last_part = image.rsplit('/').next().unwrap_or(image);
        let repository = last_part.split([':', '@']).next().unwrap_or(last_part);
        let digest = source.id.trim_start_matches("sha256:");
        let copy = format!("adopted/{repository}:{digest:.12}");
        if self.group.images.insert(copy.clone(), source).is_none() {
            self.report
                .line("image", format!("{image}: copied to the cluster as {copy}"));
        }
        copy
    }

    /// Plans the secrets and configs of a service.
    fn add_mounted_files(&mut self, spec: &ServiceSpec) {
        for secret in spec.secrets() {
            self.add_mounted_file(Kind::Secret, secret.id);
        }
        for config in spec.configs() {
            self.add_mounted_file(Kind::Config, config.id);
        }
    }

    fn add_mounted_file(&mut self, kind: Kind, id: &str) {
        let file = self.survey.files.get(id).cloned().unwrap_or_default();
        if !file.is_plain() {
            self.report.refuse(format!(
                "{kind} {} is a template or has a driver; use a plain one",
                file.name
            ));
        }
        self.add_file(kind, id, &file);
    }

    fn add_file(&mut self, kind: Kind, id: &str, file: &StoredFileSpec) {
        let external = External {
            kind,
            name: file.name.clone(),
            options: label_options(&file.labels).collect(),
        };
        self.add_external(id, external);
    }

    /// Plans the copy of Swarm's object `id`. Its name must be free in mini, unless an earlier move
    /// has copied the same object.
    fn add_external(&mut self, id: &str, external: External) {
        let kind = external.kind;
        let name = &external.name;
        if let Some(label) = self.survey.taken.get(&kind.named(name))
            && label.as_deref() != Some(id)
        {
            self.report.refuse_taken(kind, name);
        }
        self.report.line(&kind.to_string(), name);
        self.group.external.insert(id.to_owned(), external);
    }

    /// Refuses a name that mini has.
    fn require_free(&mut self, kind: Kind, name: &str) {
        if self.survey.taken.contains_key(&kind.named(name)) {
            self.report.refuse_taken(kind, name);
        }
    }

    /// Decides whether the group pauses, and writes its compose files.
    fn finish(self, services: &[&SwarmService], stop_first: bool) -> Plan<Group> {
        let Planner {
            survey,
            mut report,
            mut group,
            files,
        } = self;
        let tasks: Vec<_> = services
            .iter()
            .flat_map(|service| survey.tasks(service))
            .collect();

        if !stop_first {
            group.handed_over = ports::handed_over(&group, &tasks);
        }
        if group.overlaps() {
            let mut nodes = survey.nodes.iter();
            if let Some(node) = nodes.find(|node| !node.inventory.can_bypass_mesh) {
                report.refuse(format!("`iptables` on {} does not show the rules of Swarm's mesh, so a pause is needed; add --stop-first", node.name));
            }
            report.no_pause();
        } else {
            report.pause(group.work.values().flat_map(|work| &work.volumes));
        }

        group.files = files
            .into_iter()
            .map(|(stack, file)| (stack, file.to_yaml()))
            .collect();
        Plan {
            names: group.files.keys().cloned().collect(),
            is_idle: tasks.is_empty(),
            report,
            group,
        }
    }
}

/// Returns where the image of these tasks can be copied from, if they all have the same one.
fn common_image(tasks: &[Running<'_>]) -> Option<ImageSource> {
    let first = tasks.first()?;
    let id = first.container.image_id();
    let is_common = tasks.iter().all(|task| task.container.image_id() == id);
    is_common.then(|| ImageSource {
        node: first.node.name.clone(),
        id: id.to_owned(),
    })
}

/// Returns the options of `minictl KIND create` that set these labels, except that of the stack.
fn label_options(labels: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    labels
        .iter()
        .filter(|(key, _)| *key != STACK_LABEL)
        .map(|(key, value)| format!("--label={key}={value}"))
}
