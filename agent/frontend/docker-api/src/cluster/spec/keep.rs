//! Keeps the settings that Docker's form can't express, or spells differently, when a client sends a spec back.

use model::ServiceSpec;

use super::container;

/// Restores from `current` every part that the client has not changed. `seen` is `current` after translating it there and back.
pub(super) fn unchanged(requested: &mut ServiceSpec, seen: &ServiceSpec, current: &ServiceSpec) {
    macro_rules! keep {
        ($how:ident: $($($field:ident).+),+) => {
            $($how(&mut requested.$($field).+, &seen.$($field).+, &current.$($field).+);)+
        };
    }
    keep!(value: labels, mode, depends_on, endpoint.addresses);
    keep!(items: endpoint.ports, task.networks, task.placement.preferences);

    let requested = &mut requested.task.container;
    let (seen, current) = (&seen.task.container, &current.task.container);
    macro_rules! keep_of_container {
        ($how:ident: $($field:ident),+) => {
            $($how(&mut requested.$field, &seen.$field, &current.$field);)+
        };
    }
    keep_of_container!(value: entrypoint, command, domainname, privileged, oom_score_adj, pull);
    keep_of_container!(value: shm_bytes, devices, pid, ipc, cgroup_parent, cpu_shares);
    keep_of_container!(items: mounts, secrets, configs, ulimits, extra_hosts);
    if requested.security_opt == seen.security_opt {
        requested.security_opt.clone_from(&current.security_opt);
    } else {
        let hidden = current
            .security_opt
            .iter()
            .filter(|it| !container::is_shown(it));
        requested.security_opt.extend(hidden.cloned());
    }
}

fn value<T: Clone + PartialEq>(requested: &mut T, seen: &T, current: &T) {
    if requested == seen {
        requested.clone_from(current);
    }
}

/// The same for each item, so that adding a port doesn't publish another one on all addresses. Items that were shown correspond by
/// their position.
fn items<T: Clone + PartialEq>(requested: &mut [T], seen: &[T], current: &[T]) {
    let mut unused: Vec<(&T, &T)> = seen.iter().zip(current).collect();
    for item in requested {
        if let Some(index) = unused.iter().position(|(seen, _)| *seen == item) {
            item.clone_from(unused.remove(index).1);
        }
    }
}
