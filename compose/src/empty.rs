//! An empty text means that a key is not set, as in `platform: ${PLATFORM:-}`.

use crate::tree::{Map, Node, Value};

/// The keys for which that holds, below each path. `*` is any entry or item. Compose refuses an
/// empty number, size, duration or boolean. An empty `command`, variable or label is a value.
const KEYS: &[(&str, &str)] = &[
    (
        "services.*",
        "cgroup_parent container_name cpuset domainname hostname image ipc isolation \
        mac_address network_mode pid platform restart runtime stop_signal user userns_mode uts \
        working_dir",
    ),
    (
        "services.*.build",
        "context dockerfile dockerfile_inline isolation network target",
    ),
    ("services.*.configs.*", "gid target uid"),
    ("services.*.deploy", "endpoint_mode mode"),
    ("services.*.deploy.restart_policy", "condition"),
    ("services.*.deploy.rollback_config", "failure_action"),
    ("services.*.deploy.update_config", "failure_action"),
    ("services.*.dns", "*"),
    ("services.*.dns_opt", "*"),
    ("services.*.dns_search", "*"),
    ("services.*.logging", "driver"),
    (
        "services.*.networks.*",
        "interface_name ipv4_address ipv6_address mac_address",
    ),
    (
        "services.*.ports.*",
        "app_protocol host_ip mode name protocol published",
    ),
    ("services.*.post_start.*", "user working_dir"),
    ("services.*.pre_stop.*", "user working_dir"),
    ("services.*.secrets.*", "gid target uid"),
    ("services.*.volumes.*", "consistency source"),
    ("services.*.volumes.*.bind", "propagation"),
    ("services.*.volumes.*.volume", "subpath"),
    ("jobs.*.triggers.schedule.*", "timezone"),
    ("networks.*", "driver name"),
    ("networks.*.ipam", "driver"),
    ("networks.*.ipam.config.*", "gateway ip_range subnet"),
    ("volumes.*", "driver name"),
    ("configs.*", "name template_driver"),
    ("secrets.*", "driver name template_driver"),
];

/// Removes those keys if they are empty. Files must be merged first, so that an empty value
/// overrides an earlier one.
pub(crate) fn remove_empty(root: &mut Node) {
    for (path, keys) in KEYS {
        let path: Vec<&str> = path.split('.').collect();
        remove_below(root, &path, keys);
        if let ["services", rest @ ..] = &path[..] {
            remove_below(root, &[&["jobs"], rest].concat(), keys);
        }

        // A `pre_start` hook has the keys of a service.
        if let ["services", "*", rest @ ..] = path.as_slice() {
            let of_hook = [&["services", "*", "pre_start", "*"], rest].concat();
            remove_below(root, &of_hook, keys);
        }
    }
}

fn remove_below(node: &mut Node, path: &[&str], keys: &str) {
    let is_unset = |key: &str, value: &Node| {
        value.as_text() == Some("") && keys.split(' ').any(|listed| listed == key)
    };
    match (&mut node.value, path) {
        (Value::Map(Map(entries)), []) => {
            entries.retain(|(key, value)| !is_unset(&key.text, value))
        }
        (Value::List(items), []) => items.retain(|item| !is_unset("*", item)),
        (Value::Map(Map(entries)), [step, rest @ ..]) => {
            for (key, value) in entries {
                if *step == "*" || key.text == *step {
                    remove_below(value, rest, keys);
                }
            }
        }
        (Value::List(items), ["*", rest @ ..]) => {
            for item in items {
                remove_below(item, rest, keys);
            }
        }
        _ => {}
    }
}
