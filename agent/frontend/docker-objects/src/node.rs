//! Nodes.

use api::v1::NodeView;
use model::Node;
use serde_json::{Value, json};
use spec::filter::has_label;

use crate::object::{object, some, without_nulls};

/// The keys of Docker's filters.
pub const FILTERS: &[&str] = &["id", "name", "label", "node.label", "role", "membership"];

/// Whether one of [`FILTERS`] holds.
pub fn matches(node: &Node, key: &str, value: &str) -> bool {
    match key {
        "id" => node.id.starts_with(value),
        "name" => node.description.hostname.starts_with(value),
        "label" => has_label(&node.description.labels, value),
        "node.label" => has_label(&node.spec.labels, value),
        "role" => node.spec.role().to_string() == value,
        _ => value == if node.pending { "pending" } else { "accepted" },
    }
}

/// A node. `roots_pem` has the cluster's root certificates.
pub fn show(node: &Node, view: &NodeView, roots_pem: &str) -> Value {
    let description = &node.description;
    // Docker reports it as `uname -m` does.
    let architecture = match description.platform.architecture.as_str() {
        "amd64" => "x86_64",
        "arm64" => "aarch64",
        other => other,
    };
    let manager = node.member.as_ref().map(|member| {
        json!({
            "Leader": view.leader,
            "Reachability": if view.leader || view.reachable { "reachable" } else { "unreachable" },
            "Addr": member.address,
        })
    });
    let fields = json!({
        "Spec": {
            "Labels": node.spec.labels,
            "Role": node.spec.role().to_string(),
            "Availability": node.spec.availability().to_string(),
        },
        "Description": {
            "Hostname": description.hostname,
            "Platform": { "Architecture": architecture, "OS": description.platform.os },
            "Resources": {
                "NanoCPUs": description.resources.nano_cpus,
                "MemoryBytes": description.resources.memory_bytes,
            },
            "Engine": { "EngineVersion": description.version, "Labels": description.labels },
            "TLSInfo": { "TrustRoot": roots_pem },
        },
        "Status": without_nulls(json!({
            "State": node.status.state().to_string(),
            "Message": node.pending.then_some("waiting for approval").or(some(node.status.message.as_str())),
            "Addr": node.status.address,
        })),
        "ManagerStatus": manager,
    });
    object(&node.id, &node.meta, fields)
}
