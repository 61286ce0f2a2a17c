//! Finds the services that form a pod.

use model::{Service, TaskSpec};
use store::View;

/// Returns the other services in the pod of a service whose tasks run `spec`; none if it shares
/// nothing. A one-off command follows its pod, but the pod doesn't follow the command.
pub(crate) fn others<'a>(view: &'a View, service: &Service, spec: &TaskSpec) -> Vec<&'a Service> {
    if service.stack_id.is_empty() {
        return Vec::new();
    }

    let all = view.services_of(&service.stack_id).map(AsRef::as_ref);
    let mut rest: Vec<&Service> = all
        .filter(|other: &&Service| other.id != service.id)
        .filter(|other| !other.removing && !other.spec.is_one_off())
        .collect();
    let mut found = Vec::new();
    let mut open = vec![(service.spec.name.as_str(), spec)];

    while let Some((name, spec)) = open.pop() {
        let is_connected = |other: &mut &Service| {
            spec.owners().any(|owner| owner == other.spec.name)
                || other.spec.task.owners().any(|owner| owner == name)
        };
        for other in rest.extract_if(.., is_connected) {
            open.push((&other.spec.name, &other.spec.task));
            found.push(other);
        }
    }
    found
}

/// Returns the services that share a namespace or the volumes of a service.
pub(crate) fn sharers<'a>(
    view: &'a View,
    service: &'a Service,
) -> impl Iterator<Item = &'a Service> {
    let in_stack = (!service.stack_id.is_empty()).then(|| view.services_of(&service.stack_id));
    let all = in_stack.into_iter().flatten().map(AsRef::as_ref);
    all.filter(|other: &&Service| {
        other
            .spec
            .task
            .owners()
            .any(|owner| owner == service.spec.name)
    })
}

/// Whether another service shares a namespace or the volumes of a service.
pub(crate) fn is_owner(view: &View, service: &Service) -> bool {
    sharers(view, service).any(|other| !other.spec.is_one_off())
}
