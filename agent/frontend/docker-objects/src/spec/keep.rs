//! Keeps the settings that Docker's form can't express, or spells differently, when a client sends
//! a spec back.

use model::{ContainerSpec, EndpointSpec, GateSpec, Placement, ServiceSpec, TaskSpec};

use super::container;

/// Restores from `current` every part that the client has not changed. `seen` is `current` after
/// translating it there and back.
pub(super) fn unchanged(requested: &mut ServiceSpec, seen: &ServiceSpec, current: &ServiceSpec) {
    // Names every field of a struct, so that a new one doesn't compile until it is listed here.
    macro_rules! keep {
        ($type:ident $(.$part:ident)*; $($how:ident: $($field:ident),+;)+) => {{
            let (seen, current) = (&seen$(.$part)*, &current$(.$part)*);
            let $type { $($($field,)+)+ } = &mut (*requested)$(.$part)*;
            $($($how($field, &seen.$field, &current.$field);)+)+
        }};
    }
    keep! { ServiceSpec;
        value: labels, mode, depends_on, volumes, triggers, base_image;
        as_sent: name, task, endpoint, update, rollback, gate, autoscale, schedule, canary, spelling;
    }
    keep! { EndpointSpec.endpoint;
        value: addresses;
        items: ports;
        as_sent: mode, prefer_local, balance_evenly, drain_ms;
    }
    keep! { TaskSpec.task;
        value: one_off, node_networks, shares, pre_start, post_start, pre_stop, naming;
        items: networks;
        as_sent: container, placement, resources, restart, force;
    }
    keep! { Placement.task.placement;
        items: preferences;
        as_sent: constraints, max_replicas_per_node, platforms, rebalance, stateless, at_most_one;
    }
    keep! { ContainerSpec.task.container;
        value: entrypoint, command, domainname, privileged, oom_score_adj, pull, shm_bytes, devices,
            pid, ipc, cgroup_parent, cpu_shares, options;
        items: mounts, secrets, configs, ulimits, extra_hosts;
        security_options: security_opt;
        as_sent: image, env, hostname, labels, dir, user, groups, stop_grace_ms, stop_signal, tty,
            open_stdin, healthcheck, read_only, init, sysctls, cap_add, cap_drop, dns, dns_search,
            dns_options, log_driver, log_options, registry_auth, memory_swap_bytes;
    }
    keep! { GateSpec.gate;
        as_sent: always, timeout_ms, min_healthy;
    }
}

/// Leaves a field as the client sent it. This suits a field that clients can express completely, or
/// whose own fields are listed.
fn as_sent<T>(_requested: &mut T, _seen: &T, _current: &T) {}

fn security_options(requested: &mut Vec<String>, seen: &[String], current: &[String]) {
    if requested == seen {
        *requested = current.to_vec();
    } else {
        let hidden = current.iter().filter(|entry| !container::is_shown(entry));
        requested.extend(hidden.cloned());
    }
}

fn value<T: Clone + PartialEq>(requested: &mut T, seen: &T, current: &T) {
    if requested == seen {
        requested.clone_from(current);
    }
}

/// Keeps the current value of each item that the client sent back unchanged, so that adding a port
/// doesn't publish another one on all addresses. Items that were shown correspond by their
/// position.
fn items<T: Clone + PartialEq>(requested: &mut [T], seen: &[T], current: &[T]) {
    let mut unused: Vec<(&T, &T)> = seen.iter().zip(current).collect();
    for item in requested {
        if let Some(index) = unused.iter().position(|(seen, _)| *seen == item) {
            item.clone_from(unused.remove(index).1);
        }
    }
}
