//! Settings that Docker's services don't have, as labels `mini.*`. They are named after the options
//! of `minictl service create`, and take the same values.

use std::collections::BTreeMap;

use model::notation::{self, Canaries, Scaling, duration};
use model::{PublishMode, STACK_LABEL, ServiceSpec};
use spec::duration::milliseconds;
use spec::fields::{FieldError, flag};

use crate::error::{Invalid, Result};
use crate::object::some;

/// A label that stands for a setting.
struct Setting {
    label: &'static str,
    read: fn(&mut ServiceSpec, &str) -> Result<(), String>,
    /// `None` for the default.
    show: fn(&ServiceSpec) -> Option<String>,
}

const SETTINGS: [Setting; 14] = [
    Setting {
        label: "mini.depends-on",
        read: read_dependencies,
        show: show_dependencies,
    },
    Setting {
        label: "mini.gate-timeout",
        read: |spec, text| set(&mut spec.gate.timeout_ms, milliseconds(text)),
        show: |spec| some(spec.gate.timeout_ms).map(duration),
    },
    Setting {
        label: "mini.gate-always",
        read: |spec, text| set(&mut spec.gate.always, boolean(text)),
        show: |spec| unless_default(spec.gate.always),
    },
    Setting {
        label: "mini.min-healthy",
        read: |spec, text| set(&mut spec.gate.min_healthy, text.parse()),
        show: |spec| unless_default(spec.gate.min_healthy),
    },
    Setting {
        label: "mini.schedule",
        read: |spec, text| set(&mut spec.schedule, text.parse()),
        show: |spec| some(spec.schedule.clone()),
    },
    Setting {
        label: "mini.autoscale",
        read: |spec, text| {
            if let Scaling::On(autoscale) = notation::scaling(text)? {
                spec.autoscale = Some(autoscale);
            }
            Ok(())
        },
        show: |spec| spec.autoscale.map(|autoscale| autoscale.to_string()),
    },
    Setting {
        label: "mini.canary",
        read: |spec, text| {
            if let Canaries::On(canary) = notation::canary(text)? {
                spec.canary = Some(canary);
            }
            Ok(())
        },
        show: |spec| spec.canary.map(|canary| canary.to_string()),
    },
    Setting {
        label: "mini.prefer-local",
        read: |spec, text| set(&mut spec.endpoint.prefer_local, boolean(text)),
        show: |spec| unless_default(spec.endpoint.prefer_local),
    },
    Setting {
        label: "mini.balance-evenly",
        read: |spec, text| set(&mut spec.endpoint.balance_evenly, boolean(text)),
        show: |spec| unless_default(spec.endpoint.balance_evenly),
    },
    Setting {
        label: "mini.drain-timeout",
        read: |spec, text| set(&mut spec.endpoint.drain_ms, milliseconds(text).map(Some)),
        show: |spec| spec.endpoint.drain_ms.map(duration),
    },
    Setting {
        label: "mini.rebalance",
        read: |spec, text| set(&mut spec.task.placement.rebalance, boolean(text)),
        show: |spec| unless_default(spec.task.placement.rebalance),
    },
    Setting {
        label: "mini.stateless",
        read: |spec, text| set(&mut spec.task.placement.stateless, boolean(text)),
        show: |spec| unless_default(spec.task.placement.stateless),
    },
    Setting {
        label: "mini.at-most-one",
        read: |spec, text| set(&mut spec.task.placement.at_most_one, boolean(text)),
        show: |spec| unless_default(spec.task.placement.at_most_one),
    },
    Setting {
        label: "mini.http-ports",
        read: read_http_ports,
        show: show_http_ports,
    },
];

/// Replaces the labels by their settings.
pub(super) fn read(spec: &mut ServiceSpec) -> Result<()> {
    for Setting { label, read, .. } in SETTINGS {
        if let Some(text) = spec.labels.remove(label) {
            read(spec, &text).map_err(|why| Invalid::new(format!("label {label}: {why}")))?;
        }
    }
    Ok(())
}

/// The labels of a service, with those for its settings.
pub(crate) fn show(spec: &ServiceSpec) -> BTreeMap<String, String> {
    let mut labels = spec.labels.clone();
    for Setting { label, show, .. } in SETTINGS {
        match show(spec) {
            Some(text) => labels.insert(label.to_owned(), text),
            None => labels.remove(label),
        };
    }
    labels
}

/// A warning for each label that looks like a setting but is none. `spec` has been read.
pub fn unknown(spec: &ServiceSpec) -> Vec<String> {
    let known = SETTINGS.map(|setting| setting.label).join(", ");
    let labels = spec.labels.keys();
    labels
        .filter(|label| label.starts_with("mini.") && !label.starts_with(model::http::PREFIX))
        .filter(|label| ![model::GROUP_LABEL, model::IGNORE_DOWN_LABEL].contains(&label.as_str()))
        // The managers set this one, and a client sends it back with each update.
        .filter(|label| *label != "mini.updates.key")
        .map(|label| format!("label {label} has no effect; these have: {known}"))
        .collect()
}

fn set<T>(field: &mut T, parsed: Result<T, impl ToString>) -> Result<(), String> {
    *field = parsed.map_err(|error| error.to_string())?;
    Ok(())
}

fn boolean(text: &str) -> Result<bool, FieldError> {
    flag("its value", Some(text))
}

fn unless_default<T: Default + PartialEq + ToString>(value: T) -> Option<String> {
    some(value).map(|value| value.to_string())
}

fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

/// `blog/` for a service of the stack `blog`; empty outside of stacks.
fn stack_prefix(spec: &ServiceSpec) -> String {
    let stack = spec.labels.get(STACK_LABEL);
    stack.map(|stack| format!("{stack}/")).unwrap_or_default()
}

/// Adds the dependencies in `text` to a spec. In a stack, names are those of its file, and `/NAME`
/// is a service outside of it.
fn read_dependencies(spec: &mut ServiceSpec, text: &str) -> Result<(), String> {
    let prefix = stack_prefix(spec);
    for item in list(text) {
        let mut dependency = notation::dependency(item.trim_start_matches('/'))?;
        if !item.starts_with('/') {
            dependency.service.insert_str(0, &prefix);
        }
        spec.depends_on.push(dependency);
    }
    Ok(())
}

fn show_dependencies(spec: &ServiceSpec) -> Option<String> {
    let prefix = stack_prefix(spec);
    let short = |text: String| match text.strip_prefix(&prefix) {
        Some(short) => short.to_owned(),
        None => format!("/{text}"),
    };
    let items: Vec<String> = spec
        .depends_on
        .iter()
        .map(|dependency| short(dependency.to_string()))
        .collect();
    some(items.join(","))
}

/// The label lists published ports. For one that the managers choose, it has the container's port.
fn http_port_number(port: &model::PortSpec) -> String {
    some(port.published).unwrap_or(port.target).to_string()
}

fn read_http_ports(spec: &mut ServiceSpec, text: &str) -> Result<(), String> {
    for number in list(text) {
        let port = spec.endpoint.ports.iter_mut().find(|port| {
            let is_tcp = port.protocol() == model::PortProtocol::Tcp;
            is_tcp && port.mode() == PublishMode::Ingress && http_port_number(port) == number
        });
        let port =
            port.ok_or_else(|| format!("TCP port {number} is not published on every node"))?;
        port.set_mode(PublishMode::Http);
    }
    Ok(())
}

fn show_http_ports(spec: &ServiceSpec) -> Option<String> {
    let ports = spec.endpoint.ports.iter();
    let ports = ports.filter(|port| port.mode() == PublishMode::Http);
    some(ports.map(http_port_number).collect::<Vec<_>>().join(","))
}
