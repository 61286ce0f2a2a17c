//! The namespaces and volumes that a container takes from another one.

use std::fmt;

/// A namespace of another container, or its volumes: `network_mode: service:vpn`.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct Share {
    /// The part that is shared.
    #[prost(enumeration = "ShareKind", tag = "1")]
    pub kind: i32,
    /// The full name of a service of the same stack, or the name or ID of a container.
    #[prost(string, tag = "2")]
    pub owner: String,
    /// Whether the owner is a container of the node, and no service.
    #[prost(bool, tag = "3")]
    pub of_container: bool,
    /// Whether the volumes are mounted read-only; `None` mounts them as the owner does.
    #[prost(bool, optional, tag = "4")]
    pub read_only: Option<bool>,
}

/// The part of a container that another one shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ShareKind {
    /// The network namespace.
    Network = 0,
    /// The PID namespace.
    Pid = 1,
    /// The IPC namespace.
    Ipc = 2,
    /// All volumes and bind mounts.
    Volumes = 3,
}

impl Share {
    /// Returns the full name of the owner, if that is a service.
    pub fn service(&self) -> Option<&str> {
        (!self.of_container).then_some(&self.owner)
    }

    /// Whether it is a namespace, which only lasts while the owner runs.
    pub fn is_namespace(&self) -> bool {
        self.kind() != ShareKind::Volumes
    }
}

impl fmt::Display for ShareKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ShareKind::Network => "network",
            ShareKind::Pid => "PID namespace",
            ShareKind::Ipc => "IPC namespace",
            ShareKind::Volumes => "volumes",
        })
    }
}
