//! How the networks `host` and `none` are shown.

use engine::predefined::Predefined;
use serde_json::{Value, json};

/// In the shape of `network inspect`.
pub(crate) fn object(network: &Predefined) -> Value {
    json!({
        "Name": network.name,
        "Id": network.id,
        "Scope": "local",
        "Driver": network.driver,
        "Internal": false,
        "IPAM": { "Driver": "default", "Config": [] },
        "Labels": {},
        "Options": {},
        "Containers": {},
    })
}

/// A row for `network ls`.
pub(crate) fn row(network: &Predefined, id: &str) -> Value {
    json!({
        "ID": id,
        "Name": network.name,
        "Driver": network.driver,
        "Scope": "local",
        "Internal": "false",
        "Labels": "",
        "CreatedAt": "",
        "Subnet": "",
    })
}
