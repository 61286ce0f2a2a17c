//! What managers of the previous version, and some nodes, do not support.

use model::{MountSpec, Node, TaskSpec};
use store::View;

/// The feature level from which managers understand node numbers and slices of networks.
pub const SLICES_LEVEL: u32 = 3;
/// The feature level from which managers understand tunnel keys of nodes, and so encrypted networks.
pub const ENCRYPTION_LEVEL: u32 = 4;
/// The feature level from which managers understand settings that depend on hosts: ports on one address, volume options, and ranges that
/// hosts use.
pub const HOST_SETTINGS_LEVEL: u32 = 5;
/// The feature level from which managers and nodes understand CPU shares and the options of a tmpfs.
const CONTAINER_OPTIONS_LEVEL: u32 = 7;
/// The feature level from which managers store where the data of slots is, and nodes report their
/// volumes.
pub const DATA_LEVEL: u32 = 8;

/// The newest feature that a task uses, with its level. An older manager would forget it, and an older node would ignore it.
pub(crate) fn newest_feature(task: &TaskSpec) -> Option<(&'static str, u32)> {
    let container = &task.container;
    let mounts = |has: fn(&MountSpec) -> bool| container.mounts.iter().any(has);
    if task.placement.stateless {
        Some(("a stateless service", DATA_LEVEL))
    } else if mounts(|mount| mount.external) {
        Some(("an external volume", DATA_LEVEL))
    } else if container.cpu_shares > 0 {
        Some(("`cpu_shares`", CONTAINER_OPTIONS_LEVEL))
    } else if mounts(|mount| !mount.tmpfs_options.is_empty()) {
        Some(("a tmpfs with options", CONTAINER_OPTIONS_LEVEL))
    } else if mounts(|mount| !mount.driver_options.is_empty()) {
        Some(("a volume with options", HOST_SETTINGS_LEVEL))
    } else if mounts(|mount| mount.not_recursive) {
        Some((
            "a path without what is mounted below it",
            HOST_SETTINGS_LEVEL,
        ))
    } else {
        None
    }
}

/// Whether every manager understands node numbers and slices of networks.
pub fn supports_slices(view: &View) -> bool {
    view.cluster()
        .is_some_and(|cluster| cluster.feature_level >= SLICES_LEVEL)
}

/// Whether a node can be on an encrypted network.
pub fn can_encrypt(node: &Node) -> bool {
    !node.description.tunnel_key.is_empty()
}
