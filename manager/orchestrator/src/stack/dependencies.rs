//! Whether what services wait for can come true.

use std::collections::BTreeMap;

use model::{DependencyCondition, RestartCondition, Service, ServiceSpec, StackSpec};
use store::View;

use super::StackError;
use crate::service::matches_spec;

/// Checks whether dependencies can be met, and returns warnings. `stays` says whether a service
/// outside the deployment will still exist.
pub(super) fn check(
    view: &View,
    spec: &StackSpec,
    stays: impl Fn(&str) -> bool,
) -> Result<Vec<String>, StackError> {
    let own: BTreeMap<&str, &ServiceSpec> = spec
        .services
        .iter()
        .map(|service| (service.name.as_str(), service))
        .collect();
    let mut warnings = Vec::new();
    for service in &spec.services {
        for dependency in &service.depends_on {
            let name = dependency.service.as_str();
            let elsewhere = || {
                let known = view.services().named(name)?;
                (!known.removing && stays(name)).then_some(&known.spec)
            };
            let Some(on) = own.get(name).copied().or_else(elsewhere) else {
                if !dependency.optional {
                    return Err(StackError::UnknownDependency {
                        service: service.name.clone(),
                        dependency: name.to_owned(),
                    });
                }
                warnings.push(format!(
                    "service `{}` depends on `{name}`, which does not exist: it starts without it",
                    service.name
                ));
                continue;
            };
            warnings.extend(judge(service, dependency.condition(), on)?);
        }
    }
    Ok(warnings)
}

/// Checks the services whose namespaces or volumes others share. `orphans` are the services that
/// stay, although the files no longer have them.
pub(super) fn check_owners(
    view: &View,
    spec: &StackSpec,
    orphans: &[&Service],
) -> Result<(), StackError> {
    let in_files = |name: &str| spec.services.iter().find(|other| other.name == name);
    let refuse = |why: String| Err(StackError::Service(why));

    for service in &spec.services {
        let name = &service.name;
        for owner in service.task.owners() {
            match in_files(owner) {
                None => {
                    return refuse(format!(
                        "service `{name}` shares a namespace or the volumes of `{owner}`, which is not deployed; deploy both"
                    ));
                }
                Some(other) if service.is_global() && !other.is_global() => {
                    return refuse(format!(
                        "service `{name}` runs on every node, so `{owner}` needs `mode: global` too"
                    ));
                }
                Some(_) => {}
            }
        }
    }

    // It would get all that the new version of its owner has, whoever has deployed it.
    let changes = |name: &&str| {
        let pair = in_files(name).zip(view.services().named(name));
        pair.is_some_and(|(wanted, known)| !matches_spec(view, known, wanted))
    };
    for orphan in orphans {
        if let Some(owner) = orphan.spec.task.owners().find(changes) {
            return refuse(format!(
                "service `{}` has left the files, but still shares a namespace or the volumes of `{owner}`; add --remove-orphans, or --prune to `stack up`",
                orphan.spec.name
            ));
        }
    }
    Ok(())
}

fn judge(
    service: &ServiceSpec,
    condition: DependencyCondition,
    on: &ServiceSpec,
) -> Result<Option<String>, StackError> {
    let service = service.name.clone();
    let dependency = on.name.clone();
    match condition {
        DependencyCondition::Healthy if has_no_health_check(on) => Err(StackError::NoHealthCheck {
            service,
            dependency,
        }),
        DependencyCondition::CompletedSuccessfully if !can_complete(on) => {
            Err(StackError::NeverCompletes {
                service,
                dependency,
            })
        }
        DependencyCondition::Started if has_health_check(on) => Ok(Some(format!(
            "service `{service}` starts as soon as `{dependency}` has started, healthy or not; use `condition: service_healthy` to wait for its health check"
        ))),
        _ => Ok(None),
    }
}

fn has_no_health_check(spec: &ServiceSpec) -> bool {
    first_word(spec).is_some_and(|word| word == "NONE")
}

fn has_health_check(spec: &ServiceSpec) -> bool {
    first_word(spec).is_some_and(|word| word != "NONE")
}

fn first_word(spec: &ServiceSpec) -> Option<&str> {
    let check = spec.task.container.healthcheck.as_ref()?;
    check.test.first().map(String::as_str)
}

fn can_complete(spec: &ServiceSpec) -> bool {
    spec.is_job() || spec.task.restart.condition() != RestartCondition::Any
}

/// Gives an unchanged service new tasks if it depends with `restart: true` on one of the `revised`
/// services. Returns the name of that one.
pub(super) fn restart_with_revised(
    view: &View,
    known: &Service,
    spec: &mut ServiceSpec,
    revised: &std::collections::BTreeSet<String>,
) -> Option<String> {
    let mut dependencies = spec.depends_on.iter();
    let dependency = dependencies.find(|on| on.restart && revised.contains(&on.service))?;
    let name = dependency.service.clone();

    let runs = !spec.is_job() && known.suspension.is_none();
    if !runs || !crate::service::matches_spec(view, known, spec) {
        return None;
    }
    spec.task.force = known.spec.task.force + 1;
    Some(name)
}
