//! Decides which services a deployment has: it completes a selection with the others as they run,
//! and finds those to remove.

use std::collections::BTreeSet;

use model::http::Site;
use model::{MountKind, Service, ServiceMode, ServiceSpec, StackSpec, SuspensionKind};
use store::View;

use super::hooks;
use super::release::members::pending_removals;
use crate::allocator::INGRESS;
use crate::sides::release_of;

/// Adds the `untouched` services to a request, so that its record describes the whole stack. One
/// that shares a volume with edited files sees these anyway, so it gets them and is updated.
pub(super) fn complete(view: &View, spec: &mut StackSpec) {
    let names: BTreeSet<String> = spec.untouched.drain(..).collect();
    let Some(stack) = view
        .stacks()
        .named(&spec.name)
        .filter(|_| !names.is_empty())
    else {
        return;
    };

    let selected = spec.services.clone();
    for known in view.deployed_services_of(&stack.id) {
        let name = &known.spec.name;
        if known.removing
            || !names.contains(name)
            || selected.iter().any(|service| service.name == *name)
        {
            continue;
        }
        let mut service = known.spec.clone();
        share_files(&mut service, &selected);
        if service == known.spec {
            spec.untouched.push(name.clone());
        }
        spec.services.push(as_requested(service));
    }
    spec.services
        .sort_by(|one, other| one.name.cmp(&other.name));
}

/// Replaces the services of a request with `--no-recreate` by those that have containers. Only the
/// number of their replicas follows the request.
pub fn keep_existing(view: &View, spec: &mut StackSpec) {
    let Some(stack) = view
        .stacks()
        .named(&spec.name)
        .filter(|_| spec.keeps_existing)
    else {
        return;
    };

    for requested in &mut spec.services {
        let known = view.services().named(&requested.name).filter(|known| {
            known.stack_id == stack.id && known.suspended() != Some(SuspensionKind::Removed)
        });
        let Some(known) = known else {
            continue;
        };

        let mut existing = as_requested(known.spec.clone());
        if let (Some(ServiceMode::Replicated(own)), Some(ServiceMode::Replicated(asked))) =
            (&mut existing.mode, &requested.mode)
        {
            own.replicas = asked.replicas;
        }
        *requested = existing;
    }
}

/// Returns the names of the services that a deployment removes. A rollback names those that were
/// `added_later`.
pub(super) fn no_longer_named(
    view: &View,
    stack_id: &str,
    spec: &StackSpec,
    added_later: Option<&BTreeSet<String>>,
) -> BTreeSet<String> {
    let interrupted = release_of(view, stack_id);
    let pending: BTreeSet<&String> = interrupted.into_iter().flat_map(pending_removals).collect();
    let goes = |service: &Service| {
        let name = &service.spec.name;
        spec.prune
            || added_later.is_some_and(|later| later.contains(name))
            || pending.contains(name)
            || hooks::is_dropped(service, spec)
            // Only one service can have a site, so this one has been renamed.
            || spec.services.iter().any(|listed| Site::takes_over(listed, &service.spec))
    };

    view.deployed_services_of(stack_id)
        .filter(|service| {
            spec.services
                .iter()
                .all(|named| named.name != service.spec.name)
        })
        .filter(|service| goes(service))
        .map(|service| service.spec.name.clone())
        .collect()
}

/// Removes the network that the managers attach themselves.
fn as_requested(mut service: ServiceSpec) -> ServiceSpec {
    service
        .task
        .networks
        .retain(|attached| attached.network != INGRESS);
    service
}

fn share_files(service: &mut ServiceSpec, selected: &[ServiceSpec]) {
    let mounts = selected
        .iter()
        .flat_map(|other| &other.task.container.mounts);
    for new in mounts.filter(|mount| mount.kind() == MountKind::Volume) {
        for own in &mut service.task.container.mounts {
            if own.source == new.source
                && let (Some(own), Some(new)) = (&mut own.files, &new.files)
            {
                own.content.clone_from(&new.content);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::gate::test_cluster::TestCluster;
    use crate::stack::records::newest;
    use crate::stack::tests::{known, service, stack, up};

    #[test]
    fn other_services_stay_as_they_are_and_are_recorded() {
        let mut cluster = TestCluster::new();
        let mut web = service("web");
        up(&mut cluster, &stack(vec![service("db"), web.clone()]));

        web.task.container.env.push("TOKEN=secret".into());
        let mut spec = stack(vec![web]);
        spec.untouched = vec!["shop_db".into(), "shop_new".into()];
        spec.prune = true;
        assert_eq!(
            up(&mut cluster, &spec),
            ["update service shop_web in wave 1"]
        );

        spec.commit = "1a2b3c4".into();
        assert!(up(&mut cluster, &spec).is_empty());
        let record = newest(&cluster.state, &known(&cluster).id).unwrap();
        assert_eq!((record.number, record.spec.services.len()), (2, 2));
        assert_eq!(record.changes, ["web: env"]);
    }
}
