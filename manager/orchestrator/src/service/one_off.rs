//! One-off commands, as `compose run` asks for them.
//!
//! Each is a job of its stack with the settings of another service, so that it is placed with its
//! data and gets its image, secrets and networks like any task. It never gets a second task,
//! because a command such as a migration may not be safe to repeat.
//!
//! The manager that serves the caller removes the job when the command has ended. If either of them
//! is lost, [`reconcile`] does that a little later.

use std::collections::BTreeMap;
use std::time::Duration;

use model::pinning::repository;
use model::{
    CommandLine, EndpointMode, EndpointSpec, HealthCheck, MountSpec, OneOff, PortSpec, PublishMode,
    ReplicatedJob, Resources, RestartCondition, RestartPolicy, STACK_LABEL, Service, ServiceMode,
    ServiceSpec, Task, TaskState,
};
use spec::security::CapabilityName;

use super::draft::Draft;
use super::slots::{NodeCondition, Slots, has_ended, node_condition, node_name};
use crate::allocator::INGRESS;
use crate::data;

/// How long a command waits for a node, and how long it stays after its end.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// A command, and how it differs from its service.
#[derive(Clone, Debug, Default)]
pub struct Command {
    /// Replaces the entrypoint, and with it the command.
    pub entrypoint: Option<CommandLine>,
    /// Replaces the command, unless it is empty.
    pub words: Vec<String>,
    /// Further variables, as `NAME=VALUE`.
    pub env: Vec<String>,
    /// Replaces the user.
    pub user: Option<String>,
    /// Replaces the working directory.
    pub directory: Option<String>,
    /// Whether it has a terminal.
    pub tty: bool,
    /// Whether it gets the caller's input.
    pub stdin: bool,
    /// Replaces the image.
    pub image: Option<String>,
    /// Further labels of the container.
    pub labels: BTreeMap<String, String>,
    /// Further mounts. Each replaces that of the service at the same path.
    pub mounts: Vec<MountSpec>,
    /// Capabilities that are added, even if the service drops them.
    pub cap_add: Vec<String>,
    /// Capabilities that are dropped, even if the service adds them.
    pub cap_drop: Vec<String>,
    /// The ports that its node publishes for it.
    pub ports: Vec<PortSpec>,
    /// What its node needs to know.
    pub one_off: OneOff,
}

impl Command {
    /// Whether it runs what the service itself runs.
    pub fn changes_nothing(&self) -> bool {
        let Command {
            entrypoint,
            words,
            env,
            user,
            directory,
            tty: _,
            stdin: _,
            image,
            labels,
            mounts,
            cap_add,
            cap_drop,
            ports,
            one_off: _,
        } = self;

        entrypoint.is_none()
            && [user, directory, image].iter().all(|text| text.is_none())
            && [words, env, cap_add, cap_drop]
                .iter()
                .all(|list| list.is_empty())
            && labels.is_empty()
            && mounts.is_empty()
            && ports.is_empty()
    }
}

/// Returns the job that runs a command with the settings of a service. `suffix` makes its name
/// unique.
pub fn spec(service: &Service, command: Command, suffix: &str) -> ServiceSpec {
    let mut task = service.spec.task.clone();
    task.one_off = Some(OneOff {
        service: service.spec.name.clone(),
        ..command.one_off
    });
    task.restart = RestartPolicy {
        condition: RestartCondition::None.into(),
        ..RestartPolicy::default()
    };
    // It has to run where the data is, even if that node is full.
    task.resources.reservations = Resources::default();
    task.placement.rebalance = false;
    task.placement.at_most_one = false;
    // Requests for the service must not reach it.
    task.networks.retain(|attached| attached.network != INGRESS);
    let of_node = task.node_networks.iter_mut().map(|attached| {
        attached.ipv4_address = None;
        &mut attached.attachment
    });
    for attached in task.networks.iter_mut().chain(of_node) {
        attached.aliases.clear();
        attached.mac_address = None;
        attached.ipv6_address = None;
    }
    task.container.options.mac_address.clear();
    if let Some(naming) = &mut task.naming {
        naming.container_name = None;
    }
    // As in Docker Compose, it only has the hook after its start.
    task.pre_start = None;
    task.pre_stop.clear();

    let container = &mut task.container;
    if !command.words.is_empty() || command.entrypoint.is_some() {
        let words = command.words;
        container.command = Some(CommandLine { words });
    }
    container.entrypoint = command.entrypoint.or(container.entrypoint.take());
    container.env.extend(command.env);
    if let Some(user) = command.user {
        container.user = user;
    }
    if let Some(directory) = command.directory {
        container.dir = directory;
    }
    container.tty = command.tty;
    container.open_stdin = command.stdin;
    container.healthcheck = Some(HealthCheck {
        test: vec!["NONE".to_owned()],
        ..HealthCheck::default()
    });
    if let Some(image) = command.image {
        // The caller must not choose what the credentials of the service fetch, or who gets them.
        if repository(&image) != repository(&container.image) {
            container.registry_auth = None;
        }
        container.image = image;
    }
    container.labels.extend(command.labels);
    remove_capabilities(&mut container.cap_add, &command.cap_drop);
    remove_capabilities(&mut container.cap_drop, &command.cap_add);
    container.cap_add.extend(command.cap_add);
    container.cap_drop.extend(command.cap_drop);
    for mount in command.mounts {
        container.mounts.retain(|own| own.target != mount.target);
        container.mounts.push(mount);
    }

    // Placeholders stand for the first replica of the service, not for this job.
    for mount in &mut container.mounts {
        let options = mount.driver_options.values_mut();
        for text in options.chain([&mut mount.source]) {
            if let Some(expanded) = data::expand(text, service, 1) {
                *text = expanded;
            }
        }
    }

    let mut ports = command.ports;
    for port in &mut ports {
        port.set_mode(PublishMode::Host);
    }

    let mut labels = service.spec.labels.clone();
    labels.retain(|name, _| name == STACK_LABEL);
    ServiceSpec {
        name: format!("{}-run-{suffix}", service.spec.name),
        labels,
        task,
        mode: Some(ServiceMode::ReplicatedJob(ReplicatedJob {
            completions: 1,
            concurrent: 1,
        })),
        endpoint: EndpointSpec {
            mode: EndpointMode::Dnsrr.into(),
            ports,
            ..EndpointSpec::default()
        },
        ..ServiceSpec::default()
    }
}

/// Removes capabilities from a list, however each is spelled.
fn remove_capabilities(list: &mut Vec<String>, removed: &[String]) {
    let parse = |name: &String| name.parse::<CapabilityName>().ok();
    list.retain(|own| removed.iter().all(|name| parse(name) != parse(own)));
}

/// Creates the task of a command, and removes a command that nobody waits for any more.
pub(super) fn reconcile<'a>(draft: &mut Draft<'a, '_>, slots: &Slots<'a>) {
    let Some(&task) = slots.tasks().first() else {
        draft.add(Task {
            slot: 1,
            revision: draft.service.revision,
            job_iteration: draft.service.job_iteration,
            desired_state: TaskState::Running.into(),
            ..Task::default()
        });
        return;
    };
    if !has_ended(task) {
        end_with_node(draft, task);
    }
    let since = if has_ended(task) {
        task.meta.updated_at
    } else if task.status.state() < TaskState::Assigned {
        task.meta.created_at
    } else {
        return;
    };
    if since + IDLE_TIMEOUT <= draft.now {
        draft.service.removing = true;
    } else {
        draft.recheck_at(since + IDLE_TIMEOUT);
    }
}

/// Stops a command whose node is lost, drained or shut down, so that its data can go elsewhere.
fn end_with_node<'a>(draft: &mut Draft<'a, '_>, task: &'a Task) {
    let view = draft.view;
    match node_condition(view, &task.node_id) {
        NodeCondition::Down | NodeCondition::Gone if task.is_wanted() => draft.give_up(task),
        NodeCondition::Down | NodeCondition::Gone => draft.wait_for_end(task),
        _ if let Some(reason) = crate::shutdown::reason_to_stop(view, task) => {
            draft.end(task, TaskState::Shutdown, &reason);
        }
        NodeCondition::Draining if data::ignores_drain(view, &draft.service, task) => {}
        NodeCondition::Draining | NodeCondition::Leaving => {
            let reason = format!("node {} is drained", node_name(view, &task.node_id));
            draft.end(task, TaskState::Shutdown, &reason);
        }
        NodeCondition::Active | NodeCondition::Paused => {}
    }
}
