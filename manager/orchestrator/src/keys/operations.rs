//! Decides what a key may do with an application besides deploying it.
//!
//! An administrator may have deployed its services with more rights than the key has. The key gets
//! none of those: it can only start, enter or configure what it could deploy itself.

use std::collections::BTreeMap;

use model::{ContainerSpec, DeployKey, Service, ServiceSpec, StackSpec, Task};
use store::View;

use super::{Intent, KeyError, allows, check_quotas, check_stack, missing, needs, running_spec};

/// The allowance for `port-forward`.
const TUNNEL: &str = "option=tunnel";
/// The allowance for one-off commands.
const RUN: &str = "option=run";

/// How many one-off commands a stack may have before a key can't start another.
pub(super) const MAX_ONE_OFFS: usize = 10;

/// The allowances that are missing, each with the object or the command that needs it.
type Missing = BTreeMap<String, String>;

/// A way into a running task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Session<'a> {
    /// Runs a command, or copies files.
    Shell {
        /// Whether the command gets all capabilities.
        is_privileged: bool,
        /// The image of a debug container.
        image: Option<&'a str>,
    },
    /// Connects to a port.
    Tunnel,
    /// Lists the processes, or sends a signal.
    Processes,
}

/// Checks whether a key may open a session with a `task` of a `service` of this `stack`.
pub fn check_session(
    view: &View,
    key: &DeployKey,
    stack: &str,
    service: &Service,
    task: &Task,
    session: Session<'_>,
) -> Result<(), KeyError> {
    // During an update, the task may have other settings than its service.
    let mut running = service.spec.clone();
    running
        .task
        .clone_from(crate::data::spec_of(view, service, task));
    let mut services = vec![running.clone()];

    let needed = match session {
        Session::Shell {
            is_privileged,
            image,
        } => {
            running.task.container = ContainerSpec {
                image: image.map_or(running.task.container.image, str::to_owned),
                privileged: is_privileged,
                ..ContainerSpec::default()
            };
            running.endpoint.ports.clear();
            services.extend((is_privileged || image.is_some()).then_some(running));
            Some((DeployKey::SHELL, "`exec`, `debug` and `cp`"))
        }
        Session::Tunnel => Some((TUNNEL, "`port-forward`")),
        Session::Processes => None,
    };

    let mut missing = missing(view, key, &stack_with(stack, services));
    if let Some((allowance, commands)) = needed.filter(|(allowance, _)| !allows(key, allowance)) {
        missing.insert(allowance.to_owned(), commands.to_owned());
    }
    refuse(missing)
}

/// Checks whether a key may run the one-off `job`, which has the settings of a `service` of this
/// `stack`. A job of the application that runs as it was deployed needs no allowance of its own.
pub fn check_run(
    view: &View,
    key: &DeployKey,
    stack: &str,
    service: &ServiceSpec,
    job: &ServiceSpec,
    is_unchanged: bool,
) -> Result<(), KeyError> {
    check_stack(view, key, stack, Intent::Change)?;
    check_quotas(view, key, &stack_with(stack, vec![job.clone()]))?;

    // The job has the options of the command. Its ports may also lead it to other networks.
    let mut with_options = service.clone();
    with_options.endpoint.clone_from(&job.endpoint);
    with_options.task.container.clone_from(&job.task.container);
    let mut missing = missing(
        view,
        key,
        &stack_with(stack, vec![service.clone(), with_options]),
    );

    let ends_by_itself =
        service.is_job() || service.task.restart.condition() == model::RestartCondition::None;
    let is_own_job = is_unchanged && ends_by_itself;
    if !is_own_job && !allows(key, RUN) && !key.has_shell() {
        missing.insert(RUN.to_owned(), "`compose run`".to_owned());
    }
    refuse(missing)?;

    let stack = view.stacks().named(stack).into_iter();
    let services = stack.flat_map(|stack| view.services_of(&stack.id));
    if services.filter(|other| other.spec.is_one_off()).count() >= MAX_ONE_OFFS {
        return Err(KeyError::TooManyOneOffs);
    }
    Ok(())
}

/// Checks whether a key may start or restart services of a stack.
pub fn check_start(
    view: &View,
    key: &DeployKey,
    stack: &str,
    services: &[&Service],
) -> Result<(), KeyError> {
    let specs = services.iter().map(|known| known.spec.clone()).collect();
    refuse(missing(view, key, &stack_with(stack, specs)))
}

/// Checks whether a key may give one service of a stack this specification.
pub fn check_service(
    view: &View,
    key: &DeployKey,
    stack: &str,
    spec: &ServiceSpec,
) -> Result<(), KeyError> {
    super::check_spec(view, key, &stack_with(stack, vec![spec.clone()]))
}

/// Checks whether a key may choose what the next deployment of a stack reads: its variables, or the
/// commit of its follower. These can choose the code of any service, with the follower's rights.
pub fn check_inputs(view: &View, key: &DeployKey, stack: &str) -> Result<(), KeyError> {
    check_stack(view, key, stack, Intent::Change)?;

    let mut missing = missing(view, key, &running_spec(view, stack));
    let follower = view.following().and_then(|all| all.followers.get(stack));
    for allowance in follower
        .iter()
        .flat_map(|follower| &follower.spec.allowances)
    {
        if !allows(key, allowance) {
            let user = || "the followed branch, which has it".to_owned();
            missing.entry(allowance.clone()).or_insert_with(user);
        }
    }
    refuse(missing)
}

/// Returns the rights that a deployment adds to its stack, and that a `key` lacks.
/// If that key has set a variable, it may have caused them.
pub fn gained_rights(view: &View, key: Option<&DeployKey>, spec: &StackSpec) -> Vec<String> {
    let running = needs::of(view, &running_spec(view, &spec.name), &[]);

    let mut gained = missing(view, key.unwrap_or(&DeployKey::default()), spec);
    gained.retain(|allowance, _| !running.contains_key(allowance));
    gained.into_keys().collect()
}

fn stack_with(name: &str, services: Vec<ServiceSpec>) -> StackSpec {
    StackSpec {
        name: name.to_owned(),
        services,
        ..StackSpec::default()
    }
}

fn refuse(missing: Missing) -> Result<(), KeyError> {
    if missing.is_empty() {
        Ok(())
    } else {
        Err(KeyError::Missing(missing))
    }
}
