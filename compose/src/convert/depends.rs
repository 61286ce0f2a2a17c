//! What waits for what.

use std::collections::BTreeMap;

use model::{Dependency, DependencyCondition, RestartCondition};
use spec::suggest::did_you_mean;

use super::health;

use super::service::Service;
use crate::error::{Fault, Result};
use crate::host;
use crate::location::{Notes, Path, TextRange};
use crate::view::{Fields, ValueLocation, View};

/// A dependency as it is written.
#[derive(Clone)]
pub(super) struct ServiceDependency {
    /// Short name of the other service.
    pub(super) name: String,
    at: TextRange,
    path: Path,
    condition: DependencyCondition,
    required: bool,
    restart: bool,
}

impl ServiceDependency {
    /// Returns the dependency on a job that has to complete first.
    pub(super) fn on_completion(name: &str, location: ValueLocation) -> Self {
        ServiceDependency {
            name: name.to_owned(),
            at: location.at,
            path: location.path,
            condition: DependencyCondition::CompletedSuccessfully,
            required: true,
            restart: false,
        }
    }

    /// Adds dependencies. Of two on the same service, the one with a further condition stays.
    pub(super) fn add_all(all: &mut Vec<ServiceDependency>, more: &[ServiceDependency]) {
        for new in more {
            match all.iter_mut().find(|known| known.name == new.name) {
                Some(known) => known.condition = known.condition.max(new.condition),
                None => all.push(new.clone()),
            }
        }
    }

    /// Adds that the service `name` must start first, unless there is a dependency on it already.
    /// With `restart`, this service is restarted with that one in either case.
    pub(super) fn imply(
        all: &mut Vec<ServiceDependency>,
        name: &str,
        restart: bool,
        location: ValueLocation,
    ) {
        if let Some(known) = all.iter_mut().find(|known| known.name == name) {
            known.restart |= restart;
        } else {
            all.push(ServiceDependency {
                name: name.to_owned(),
                at: location.at,
                path: location.path,
                condition: DependencyCondition::Started,
                required: true,
                restart,
            });
        }
    }
}

/// The dependencies of a service.
pub(super) fn read(fields: &Fields<'_>) -> Result<Vec<ServiceDependency>> {
    let Some(view) = fields.get("depends_on") else {
        return Ok(Vec::new());
    };
    let conditions = [
        ("service_started", DependencyCondition::Started),
        ("service_healthy", DependencyCondition::Healthy),
        (
            "service_completed_successfully",
            DependencyCondition::CompletedSuccessfully,
        ),
    ];
    let mut dependencies = Vec::new();
    for (key, view) in view.entries()? {
        let fields = view.fields()?;
        let condition = fields.maybe("condition", |view| view.choice(&conditions))?;
        let required = fields.maybe("required", View::boolean)?;
        let restart = fields.or_default("restart", View::boolean)?;
        fields.finish()?;
        dependencies.push(ServiceDependency {
            name: key.text.clone(),
            at: key.at,
            path: view.path,
            condition: condition.unwrap_or(DependencyCondition::Started),
            required: required.unwrap_or(true),
            restart,
        });
    }
    Ok(dependencies)
}

/// Checks the dependencies of all services, and gives them full names. In the order of names,
/// whatever that of the file.
pub(super) fn connect(
    stack: &str,
    mut services: Vec<Service>,
    notes: &Notes,
) -> Result<Vec<host::Service>> {
    let indexes: BTreeMap<String, usize> = services
        .iter()
        .enumerate()
        .map(|(index, service)| (service.short.clone(), index))
        .collect();
    for service in &mut services {
        let dependencies = std::mem::take(&mut service.dependencies);
        service.dependencies = known(dependencies, &indexes, notes)?;
    }
    refuse_cycles(&services, &indexes)?;
    let mut restarts_on_failure = Vec::new();
    for dependency in services.iter().flat_map(|service| &service.dependencies) {
        let index = indexes[&dependency.name];
        if check(dependency, &services[index], notes)? {
            restarts_on_failure.push(index);
        }
    }
    for index in restarts_on_failure {
        services[index].spec.task.restart.condition = RestartCondition::OnFailure as i32;
    }
    let mut connected: Vec<host::Service> = services
        .into_iter()
        .map(|service| {
            let mut spec = service.spec;
            let mut depends_on: Vec<Dependency> = service
                .dependencies
                .into_iter()
                .map(|dependency| Dependency {
                    service: model::full_name(stack, &dependency.name),
                    condition: dependency.condition as i32,
                    optional: !dependency.required,
                    restart: dependency.restart,
                })
                .collect();
            depends_on.sort_by(|a, b| a.service.cmp(&b.service));
            spec.depends_on = depends_on;
            host::Service {
                name: service.short,
                spec,
                host: service.host,
            }
        })
        .collect();
    connected.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(connected)
}

/// Drops dependencies on missing optional services.
fn known(
    dependencies: Vec<ServiceDependency>,
    indexes: &BTreeMap<String, usize>,
    notes: &Notes,
) -> Result<Vec<ServiceDependency>> {
    let mut known = Vec::new();
    for dependency in dependencies {
        if indexes.contains_key(&dependency.name) {
            known.push(dependency);
            continue;
        }
        let why = format!("service `{}` does not exist", dependency.name);
        if dependency.required {
            let hint = did_you_mean(&dependency.name, indexes.keys().map(String::as_str));
            return Err(Fault::new(dependency.at, &dependency.path, why + &hint));
        }
        notes.warn(dependency.at, &dependency.path, why + "; it is ignored");
    }
    Ok(known)
}

/// Checks a dependency. Returns whether the other service must only restart on failure, which the
/// file doesn't say.
fn check(dependency: &ServiceDependency, other: &Service, notes: &Notes) -> Result<bool> {
    let name = &dependency.name;
    let fault = |why: String| Err(Fault::new(dependency.at, &dependency.path, why));
    let hint = |why: String| notes.warn(dependency.at, &dependency.path, why);
    let check = other.spec.task.container.healthcheck.as_ref();
    let disabled = check.is_some_and(health::is_disabled);
    if other.spec.triggers.is_some() {
        return fault(format!(
            "`{name}` is a job, which only its triggers start; to wait for it, move it to `services` and depend on it with `condition: service_completed_successfully`"
        ));
    }
    match dependency.condition {
        DependencyCondition::Started => {}
        DependencyCondition::Healthy if disabled => {
            return fault(format!(
                "`{name}` can never be healthy: its `healthcheck` is disabled"
            ));
        }
        DependencyCondition::Healthy if check.is_none_or(|check| check.test.is_empty()) => {
            hint(format!(
                "`{name}` has no `healthcheck` in this file: its image must have one"
            ));
        }
        DependencyCondition::Healthy => {}
        DependencyCondition::CompletedSuccessfully => {
            let again = other.spec.task.restart.condition == RestartCondition::Any as i32;
            let job = other.spec.is_job();
            if again && !job {
                if other.has_restart_condition {
                    return fault(format!(
                        "`{name}` never completes, because it is restarted whenever it exits; set `restart: on-failure` there, or make it a job"
                    ));
                }
                hint(format!(
                    "`{name}` must complete first, so it is restarted only on failure; set `restart: on-failure` there to make this explicit"
                ));
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn refuse_cycles(services: &[Service], indexes: &BTreeMap<String, usize>) -> Result<()> {
    let mut state = vec![State::New; services.len()];
    for start in 0..services.len() {
        // A stack of our own: a chain may be as long as the file has services.
        let mut stack = vec![(start, 0)];
        while let Some((index, next)) = stack.pop() {
            if next == 0 && state[index] == State::Done {
                continue;
            }
            state[index] = State::Open;
            let Some(dependency) = services[index].dependencies.get(next) else {
                state[index] = State::Done;
                continue;
            };
            stack.push((index, next + 1));
            let target = indexes[&dependency.name];
            match state[target] {
                State::Done => {}
                State::New => stack.push((target, 0)),
                State::Open => {
                    let from = stack.iter().position(|(index, _)| *index == target);
                    let chain = stack[from.unwrap_or(0)..].iter().map(|(index, _)| *index);
                    let names: Vec<&str> = chain
                        .chain([target])
                        .map(|index| services[index].short.as_str())
                        .collect();
                    let why = format!("dependency cycle detected: {}", names.join(" -> "));
                    return Err(Fault::new(dependency.at, &dependency.path, why));
                }
            }
        }
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    New,
    Open,
    Done,
}
